/* belonging: see the header. Owns one round of questions at a time. Must never stop the node: its
 * data may be the only copy of some records. */
#include "raftd/cluster/belonging.h"

#include <stdio.h>

#include "common/run/log.h"
#include "raftd/base/raftd.h"
#include "raftd/join/seeds.h"

/* The pause between two rounds. Each node makes it longer, because all ask the same seeds. */
enum { PAUSE_MS = 4000, PAUSE_NODE_MS = 500 };
enum { PROBLEM_SIZE = 512 };

struct belonging {
    struct belonging_options options;
    struct seeds named;
    struct seeds_round *round; /* NULL: none is under way */
    struct wheel_timer timer;  /* the next round */
    char problem[PROBLEM_SIZE];
    bool is_stray;
};

static void judge(struct belonging *self, const struct seeds *seeds)
{
    LOCAL_BUF(problem);
    self->is_stray = seeds_judge_member(seeds, catalog_cluster(raftd_catalog(self->options.raftd)),
                                        &self->options.cluster, &problem);
    if (problem.size != 0 && !span_is(buf_span(&problem), self->problem)) {
        log_warn("there are two clusters", "reason=\"%s\" ready=%s", buf_text(&problem),
                 self->is_stray ? "no" : "yes");
    }
    (void) snprintf(self->problem, PROBLEM_SIZE, "%s", buf_text(&problem)); /* the text fits */
}

static void rest(struct belonging *self)
{
    const struct cluster_table *table = catalog_nodes(raftd_catalog(self->options.raftd));
    loop_timer_start(self->options.loop, &self->timer,
                     PAUSE_MS + (table != NULL ? table->node_count : 0) * PAUSE_NODE_MS);
}

static void on_seeds(void *ud, const struct seeds *seeds)
{
    struct belonging *self = ud;
    self->round = NULL;
    judge(self, seeds);
    rest(self);
}

static void on_timer(struct wheel_timer *timer, void *ud)
{
    struct belonging *self = ud;
    (void) timer;
    self->round = seeds_ask(self->options.loop, &self->named, self->options.secret, on_seeds, self);
    if (self->round == NULL) { /* there are no free descriptors or threads */
        rest(self);
    }
}

const char *belonging_problem(const struct belonging *self)
{
    return self->problem;
}

bool belonging_is_stray(const struct belonging *self)
{
    return self->is_stray;
}

static void on_end(void *ud)
{
    struct belonging *self = ud;
    seeds_cancel(&self->round);
}

struct belonging *belonging_new(struct owner *owner, const struct belonging_options *options)
{
    struct belonging *self = OWNER_NEW(owner, struct belonging);
    owner_on_end(owner, on_end, self);
    owner_timer(owner, &self->timer, on_timer, self);
    self->options = *options;
    judge(self, &self->named); /* no seed has answered yet */
    (void) seeds_read(options->seeds, options->cluster_port, &self->named); /* it was checked */
    if (self->named.count != 0) {
        loop_timer_start(options->loop, &self->timer, 0);
    }
    return self;
}
