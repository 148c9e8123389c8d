/* forming: see the header. Asks the seeds again and again, and answers the other nodes that do the
 * same. While this node joins or founds a cluster, it answers nobody, because it no longer counts
 * as empty. */
#include "raftd/join/forming.h"

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/bus/join.h"
#include "common/bus/keys.h"
#include "common/daemon/admission.h"
#include "common/run/log.h"
#include "common/store/fs.h"
#include "common/wire/catalog.view.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "raftd/join/seeds.h"

/* The pause between two rounds. Each seed makes it longer, because all nodes ask each other. */
enum { PAUSE_MS = 200, PAUSE_SEED_MS = 100 };

struct forming {
    struct forming_options options;
    struct join_port *port;
    uint8_t public_key[CLUSTER_KEY_SIZE];
    struct seeds_seen view; /* what this node saw last */
    struct seeds_round *round;
    struct wheel_timer timer; /* the next round */
    struct buf signs;
    struct buf reason; /* the last reason passed to on_wait */
};

/* --- answering --- */

static void on_question(void *ud, uint64_t asker, struct span question)
{
    struct forming *self = ud;
    struct cluster_join_view join = cluster_join_view(question);
    LOCAL_BUF(answer);
    LOCAL_BUF(seed);
    if (!span_equal(join.secret, span_make(self->options.secret->token, CLUSTER_KEY_SIZE))) {
        pb_append_varint(&answer, CLUSTER_JOIN_OK__ERROR, (uint64_t) -ERR_DENIED);
    } else if (join.node.size != 0) {
        /* there is no cluster here yet: ask again */
        pb_append_varint(&answer, CLUSTER_JOIN_OK__ERROR, (uint64_t) -ERR_NO_QUORUM);
    } else if (self->signs.size != 0) { /* so that it does not count towards cluster.expect */
        pb_append_varint(&answer, CLUSTER_JOIN_OK__ERROR, (uint64_t) -ERR_WRONG_CLUSTER);
    } else {
        VIEW_WRITE(&seed, cluster_seed,
                   WITH(public_key, span_make(self->public_key, CLUSTER_KEY_SIZE)),
                   WITH(sees, span_make(self->view.keys[0], self->view.count * CLUSTER_KEY_SIZE)));
        pb_append_bytes(&answer, CLUSTER_JOIN_OK__SEED, buf_span(&seed));
    }
    join_port_answer(self->port, asker, buf_span(&answer));
}

/* --- asking --- */

/* Ask the seeds that are in the cluster, until one admits this node. Blocks the loop, so that this
 * node does not call itself empty meanwhile. */
static int join(const struct forming *self, const struct seeds *seeds, struct buf *reason)
{
    const struct forming_options *options = &self->options;
    LOCAL_BUF(place);
    struct invitation invitation = {0};
    keys_derive(options->secret->port_key, invitation.public_key);
    memcpy(invitation.secret, options->secret->token, CLUSTER_KEY_SIZE);
    for (size_t i = 0; i < seeds->count && invitation.host_count < INVITATION_HOSTS_MAX; i++) {
        const struct seed *seed = &seeds->items[i];
        if (!uuid_is_nil(&seed->cluster)) {
            size_t at = invitation.host_count++;
            invitation.cluster = seed->cluster;
            invitation.ports[at] = (uint16_t) (seed->port + CLUSTER_JOINING_PORT);
            memcpy(invitation.hosts[at], seed->host, CLUSTER_HOST_SIZE);
        }
    }
    int error = admission_ask(options->data_dir, &invitation, options->cluster_port,
                              options->advertise, options->machine, &place);
    if (error != 0) {
        buf_printf(reason, "there is a cluster, but this node cannot join it: %s %s",
                   buf_text(&place), admission_reason(error));
    }
    return error;
}

static void on_seeds(void *ud, const struct seeds *answers)
{
    struct forming *self = ud;
    struct seeds copy = *answers;
    struct seeds *seeds = &copy;
    LOCAL_BUF(reason);
    self->round = NULL;
    seeds_see(seeds, self->public_key, &self->view);
    enum seeds_advice advice =
        self->signs.size != 0
            ? seeds_advise_return(seeds, &self->options.cluster, buf_text(&self->signs), &reason)
            : seeds_advise(seeds, self->public_key, self->options.expect, &reason);
    if (advice == SEEDS_FOUND || (advice == SEEDS_JOIN && join(self, seeds, &reason) == 0)) {
        struct forming_options options = self->options;
        log_info(advice == SEEDS_FOUND ? "founding a cluster" : "joined a cluster", "seeds=%zu",
                 seeds->count);
        buf_release(&reason);
        forming_close(&self);
        options.on_done(options.ud);
        return;
    }
    if (!span_equal(buf_span(&reason), buf_span(&self->reason))) {
        buf_set(&self->reason, buf_span(&reason));
        self->options.on_wait(self->options.ud, buf_text(&reason));
    }
    loop_timer_start(self->options.loop, &self->timer, PAUSE_MS + seeds->count * PAUSE_SEED_MS);
}

static void on_timer(struct wheel_timer *timer, void *ud)
{
    struct forming *self = ud;
    struct seeds seeds;
    if (seeds_read(self->options.seeds, self->options.cluster_port, &seeds) == 0) {
        self->round = seeds_ask(self->options.loop, &seeds, self->options.secret, on_seeds, self);
    }
    if (self->round == NULL) { /* there are no free descriptors or threads: try again */
        loop_timer_start(self->options.loop, timer, PAUSE_MS);
    }
}

/* --- life --- */

int forming_open(const struct forming_options *options, struct forming **ret_forming)
{
    uint16_t port = (uint16_t) (options->cluster_port + CLUSTER_JOINING_PORT);
    struct forming *self = MEM_NEW(struct forming);
    self->options = *options;
    buf_append_text(&self->signs, options->signs);
    wheel_timer_init(&self->timer, on_timer, self);
    int error = fs_make_dirs(options->data_dir);
    error = error != 0 ? error : admission_key(options->data_dir, self->public_key);
    if (error != 0) {
        log_error("the data directory cannot be used", "dir=\"%s\" error=%s reason=\"%s\"",
                  options->data_dir, err_name(error), err_reason(error));
    } else if ((error = join_port_open(options->loop, port, cluster_is_local(options->advertise),
                                       options->secret->port_key, on_question, self,
                                       &self->port)) != 0) {
        log_error("the port for joining cannot be used",
                  "port=%u error=%s remedy=\"free it, or use another cluster.port\"",
                  (unsigned) port, err_name(error));
    }
    if (error != 0) {
        forming_close(&self);
        return error;
    }
    seeds_see(&(struct seeds){0}, self->public_key, &self->view);
    loop_timer_start(options->loop, &self->timer, 0);
    *ret_forming = self;
    return 0;
}

void forming_close(struct forming **self)
{
    if (*self != NULL) {
        seeds_cancel(&(*self)->round);
        wheel_cancel(loop_wheel((*self)->options.loop), &(*self)->timer);
        join_port_close(&(*self)->port);
        buf_release(&(*self)->signs);
        buf_release(&(*self)->reason);
        MEM_FREE(*self);
    }
}
