/* copier: the main loop. Each round lists the streams at home and at the source, and gives those
 * with work to a pool of threads. It stores nothing, so it may end at any moment. */
#include <malloc.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <unistd.h>

#include "client/base/to_wire.h"
#include "common/base/backoff.h"
#include "common/base/bytes.h"
#include "common/base/key_filter.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/run/log.h"
#include "common/wire/mirror.h"
#include "common/wire/scan.h"
#include "copier/outcomes.h"

enum {
    ROUND_US = 250000,
    STREAM_US = 200,  /* with thousands of streams, a round takes this long for each */
    IDLE_US = 400000, /* a copy without news reports only so often */
    RETRY_US_MIN = 100000,
    RETRY_US_MAX = 4000000,
    HUNG_US = 600000000,
    ENTRY_BYTES_MAX = 1 << 20,
    KEPT_BYTES = 32 << 20,
    HOME_RECONNECT_MS = 250,
};

/* A stream that either list has named. */
struct entry {
    char *name;
    /* only for the main thread */
    struct list_item_view item; /* at home, in this round */
    struct source_item source;  /* in this round; no name: it is not listed */
    /* under the lock */
    struct sight sight, period;
    struct list queued;
    uint64_t began_us; /* of the turn that now owns `copy`; 0: there is none */
    uint64_t retry_us;
    struct buf problem; /* why it has no copy */
    struct copy copy;
};

struct source_list {
    struct mirror mirror;
    const Railgun__MirrorSpec *spec;
    struct hash *entries; /* by name */
    struct buf problem;   /* of the last round */
    struct buf remarks;   /* of the last list */
    uint64_t asked_us;
    struct outcomes outcomes;
    pthread_mutex_t lock;
    pthread_cond_t has_work;
    struct list queue;
    struct list doubtful; /* those that may hang; they get at most half of the threads */
    unsigned doubtful_running;
    unsigned threads;
};

/* --- the threads --- */

static void entry_queue(struct source_list *self, struct entry *entry)
{
    bool is_doubtful = entry->copy.failures != 0 || entry->sight.end == 0;
    list_push_back(is_doubtful ? &self->doubtful : &self->queue, &entry->queued);
    (void) pthread_cond_signal(&self->has_work);
}

static bool entry_has_new_job(const struct entry *entry)
{
    const struct sight *old = &entry->copy.sight;
    return old->job != entry->sight.job || !uuid_equal(&old->id, &entry->sight.id);
}

/* The lock is released meanwhile. */
static void entry_turn(struct source_list *self, struct entry *entry)
{
    struct copy *copy = &entry->copy;
    struct sight sight = entry->sight;
    bool is_new = entry_has_new_job(entry);
    copy->period = entry->period;
    entry->began_us = client_now_us();
    lock_give(&self->lock);
    if (is_new) {
        copy_reset(copy);
    }
    copy->sight = sight;
    if (sight.job != JOB_NONE) {
        copy_turn(copy);
    }
    if (copy->failures == 3) {
        (void) copy_problem(&copy->why);
        log_info("a copy is interrupted", "stream=%s reason=\"%s\"", copy->name,
                 buf_text(&copy->why));
    }
    lock_take(&self->lock);
    entry->began_us = 0;
    entry->retry_us = client_now_us() + backoff_after(copy->failures, RETRY_US_MIN, RETRY_US_MAX);
    buf_reset(&entry->problem);
    if (copy->failures > 1) { /* once, the stream may just have come or gone */
        buf_append(&entry->problem, buf_span(&copy->why));
    }
    if (copy->is_behind) {
        entry_queue(self, entry);
    }
}

static void *work(void *ud)
{
    struct source_list *self = ud;
    lock_take(&self->lock);
    for (;;) {
        bool is_doubtful = !list_is_empty(&self->doubtful) &&
                           2 * self->doubtful_running < self->mirror.type->threads;
        struct list *node = list_pop_front(is_doubtful ? &self->doubtful : &self->queue);
        if (node == NULL) {
            (void) pthread_cond_wait(&self->has_work, &self->lock);
            continue;
        }
        self->doubtful_running += is_doubtful;
        entry_turn(self, LIST_ENTRY(node, struct entry, queued));
        self->doubtful_running -= is_doubtful;
    }
    return NULL;
}

/* --- a round --- */

static struct entry *entry_get(struct source_list *self, struct span name)
{
    struct entry *entry = hash_get(self->entries, name);
    if (entry == NULL) {
        entry = MEM_NEW(struct entry);
        entry->name = mem_text(name.data, name.size);
        entry->copy = (struct copy){.mirror = &self->mirror, .name = entry->name};
        list_init(&entry->queued);
        (void) hash_put(self->entries, span_of(entry->name), entry);
    }
    return entry;
}

bool source_list_wants(const struct source_list *list, const char *name)
{
    const struct entry *entry = hash_get(list->entries, span_of(name));
    return (entry != NULL && entry->item.has_name) ||
           mirror_matches(list->mirror.filter, span_of(name));
}

void source_list_add(struct source_list *list, const struct source_item *item)
{
    if (source_list_wants(list, item->name) && pb_is_text(span_of(item->name))) {
        struct entry *entry = entry_get(list, span_of(item->name));
        entry->source = *item;
        entry->source.name = entry->name;
    }
}

const char *source_list_matchers(const struct source_list *list)
{
    return list->mirror.filter != NULL ? list->spec->streams : "#";
}

uint64_t source_list_asked_us(const struct source_list *list)
{
    return list->asked_us;
}

struct buf *source_list_remarks(struct source_list *list)
{
    return &list->remarks;
}

struct round {
    uint64_t node;
    struct list_item_view own; /* the mirror's stream, if this node leads it */
    uint64_t since_us;
    bool has_source;
    bool lacks_outcomes;
    bool is_hung;
    size_t streams; /* at home */
    unsigned jobs;
    unsigned missing; /* streams that have no copy yet */
    unsigned refused; /* those of them with a problem */
    struct buf why;
};

static enum job job_of(const struct source_list *self, const struct round *round,
                       const struct entry *entry)
{
    const struct list_item_view *item = &entry->item;
    struct copy_info_view info = copy_info_view(item->copy);
    bool leads = item->has_copy && item->leader == round->node;
    if (span_equal(item->copy_of, self->mirror.name)) {
        return leads && !info.diverged ? JOB_FILL : JOB_NONE;
    }
    /* Only a frozen Railgun stream can become a copy again. */
    if (item->copy_of.size == 0 && span_equal(info.mirror, self->mirror.name) &&
        (item->frozen == 0 || !self->mirror.type->is_railgun)) {
        bool has_news = entry->source.end > max_u64(info.fork, info.source_end);
        has_news |= entry->source.name == NULL && info.source_end > info.fork; /* a split is over */
        return leads && info.has_fork && has_news ? JOB_WATCH : JOB_NONE;
    }
    if (!round->own.has_name || entry->source.name == NULL) {
        return JOB_NONE;
    }
    return !item->has_name ? JOB_CREATE : item->has_next_offset ? JOB_ADOPT : JOB_WAIT;
}

static bool entry_is_due(const struct entry *entry)
{
    const struct sight *sight = &entry->sight;
    const struct copy *copy = &entry->copy;
    if (entry_has_new_job(entry) || sight->job == JOB_NONE) {
        return entry_has_new_job(entry);
    }
    if (sight->change != copy->sight.change || copy->failures != 0) {
        return sight->change != copy->sight.change || sight->since_us >= entry->retry_us;
    }
    return sight->end != copy->next ||
           sight->since_us >= min_u64(copy->sight.since_us + IDLE_US, copy->attempt.state_due_us);
}

static void entry_plan(struct source_list *self, struct round *round, struct entry *entry)
{
    enum job job = job_of(self, round, entry);
    if (job != entry->sight.job) {
        buf_reset(&entry->problem);
    }
    entry->sight = (struct sight){.job = job,
                                  .version = entry->item.version,
                                  .stamp_us = copy_info_view(entry->item.copy).now_us,
                                  .since_us = round->since_us,
                                  .end = entry->source.end,
                                  .change = entry->source.change};
    (void) uuid_from_bytes(entry->item.stream_id, &entry->sight.id); /* or it stays nil */
    if (entry->period.since_us / STATE_US != round->since_us / STATE_US) {
        entry->period = entry->sight;
    }
    round->jobs += job != JOB_NONE;
    if (job == JOB_CREATE || job == JOB_ADOPT || job == JOB_WAIT) {
        round->missing++;
        if (entry->problem.size != 0 && round->refused++ == 0) {
            buf_printf(&round->why, "stream '%s': %s", entry->name, buf_text(&entry->problem));
        }
    }
    if (entry->began_us != 0 || list_is_linked(&entry->queued)) {
        return;
    }
    if (entry_is_due(entry)) {
        entry_queue(self, entry);
    } else if (!entry->item.has_name && entry->source.name == NULL) {
        (void) hash_remove(self->entries, span_of(entry->name));
        buf_release(&entry->problem);
        mem_free(entry->name);
        mem_free(entry);
    }
}

/* Returns false if this node has nothing to do. */
static bool list_home(struct source_list *self, struct round *round, struct buf *listed)
{
    struct rg_client *home = self->mirror.home;
    bool has_work = false;
    lock_take(&self->lock);
    HASH_EACH (struct entry, entry, self->entries) {
        entry->item = (struct list_item_view){0};
        entry->source = (struct source_item){0};
        has_work |= entry->sight.job != JOB_NONE;
        round->is_hung |= entry->began_us != 0 && round->since_us > entry->began_us + HUNG_US;
    }
    lock_give(&self->lock);
    if (site_explain(site_list(home, span_of(""), listed), "at this site", &round->why) != 0) {
        return false;
    }
    client_lock(home);
    round->node = home->scout.reach.node;
    client_unlock(home);
    VIEW_EACH (list_item, item, list_ok_view(buf_span(listed)).items) {
        bool leads = item.has_copy && item.leader == round->node;
        if (span_equal(mirror_name(item.name), self->mirror.name)) {
            round->own = leads ? item : round->own;
        } else if (span_equal(copy_info_view(item.copy).mirror, self->mirror.name) ||
                   mirror_matches(self->mirror.filter, item.name)) {
            entry_get(self, item.name)->item = item;
        }
        has_work |= leads;
        round->streams++;
    }
    return has_work;
}

/* The mirror is complete when each stream of the source has a copy, and no outcomes lack. */
static void report(struct source_list *self, struct round *round)
{
    LOCAL_BUF(body);
    if (round->refused > 1) {
        buf_printf(&round->why, " (and %u more streams)", round->refused - 1);
    }
    struct span problem = copy_problem(&round->why);
    if (problem.size != 0 && !span_equal(problem, buf_span(&self->problem))) {
        log_warn("a mirror has a problem", "mirror=%s problem=\"%s\" action=\"it tries again\"",
                 (const char *) self->mirror.name.data, buf_text(&round->why));
    }
    buf_set(&self->problem, buf_span(&round->why));
    if (round->own.has_name && round->missing == round->refused) {
        uint64_t stamp_us = copy_info_view(round->own.copy).now_us;
        VIEW_WRITE(&body, copy, .stream = round->own.name, .stream_id = round->own.stream_id,
                   WITH(problem, buf_span(&round->why)),
                   .complete_us = round->why.size == 0 && !round->lacks_outcomes ? stamp_us : 0);
        if (self->outcomes.warning != NULL) {
            VIEW_WRITE(&body, copy, WITH(warning, span_of(self->outcomes.warning)));
        }
        (void) SITE_ASK(self->mirror.home, COPY, &body); /* the next round tries again */
    }
}

static void round_run(struct source_list *self, struct round *round)
{
    struct mirror *mirror = &self->mirror;
    LOCAL_BUF(listed);
    bool has_work = list_home(self, round, &listed);
    round->since_us = client_now_us();
    buf_reset(&self->remarks);
    const char *secret = self->spec->secret != NULL ? self->spec->secret : "";
    if (has_work &&
        (mirror->source != NULL ||
         mirror->type->connect(self->spec->from, secret, &mirror->source, &round->why) == 0) &&
        mirror->type->list(mirror->source, self, &round->why) == 0) {
        lock_take(&self->lock);
        HASH_EACH (struct entry, entry, self->entries) {
            entry_plan(self, round, entry);
        }
        lock_give(&self->lock);
        round->has_source = true;
        mirror->jobs = round->jobs;
    }
    pthread_t thread;
    while (self->threads < min_u64(round->jobs, mirror->type->threads) &&
           thread_start_masked(&thread, work, self) == 0) {
        self->threads++;
    }
    if (round->has_source && round->own.has_name && mirror->type->is_railgun) {
        uint64_t until_us =
            client_now_us() + min_u64(max_u64(ROUND_US, round->streams * STREAM_US), RETRY_US_MAX);
        round->lacks_outcomes =
            !outcomes_turn(&self->outcomes, mirror, buf_span(&listed), until_us, &round->why);
    }
    report(self, round);
    buf_release(&round->why);
}

/* --- the program --- */

/* Returns NULL if the standard input has no MirrorEntry after four bytes with its length. */
static Railgun__MirrorEntry *read_order(void)
{
    static uint8_t bytes[ENTRY_BYTES_MAX];
    Railgun__MirrorEntry *order = NULL;
    size_t size = fread(bytes, 4, 1, stdin) == 1 ? bytes_get_u32(bytes) : 0;
    bool is_good = size <= sizeof(bytes) && fread(bytes, size, 1, stdin) == 1 &&
                   SCAN_UNPACK(span_make(bytes, size), railgun__mirror_entry, &order) == 0 &&
                   order->name != NULL && order->spec != NULL && order->spec->from != NULL &&
                   key_filter_check(span_of_text(order->spec->streams)) == NULL;
    return is_good ? order : NULL;
}

int copier_main(int argc, char **argv, const struct source_type *type)
{
    static struct source_list self = {.lock = PTHREAD_MUTEX_INITIALIZER,
                                      .has_work = PTHREAD_COND_INITIALIZER};
    Railgun__MirrorEntry *order = argc == 2 && argv[1][0] != '-' ? read_order() : NULL;
    if (order == NULL) {
        (void) fputs("pushd starts this program for a mirror: see `adminctl mirror`.\n", stderr);
        return 2;
    }
    LOCAL_BUF(address);
    const struct rg_options options = {.name = "railgun-copier",
                                       .namespace_ = order->namespace_,
                                       .reconnect_max_ms = HOME_RECONNECT_MS};
    buf_printf(&address, "unix:%s/clients-0.sock", argv[1]);
    log_setup("copier", LOG_LEVEL_INFO);
    /* Pages come and go quickly, and fresh memory is slow. */
    (void) mallopt(M_MMAP_THRESHOLD, KEPT_BYTES);
    (void) mallopt(M_TRIM_THRESHOLD, KEPT_BYTES);
    (void) mallopt(M_ARENA_MAX, 1);
    (void) signal(SIGPIPE, SIG_IGN);
    self.mirror = (struct mirror){.type = type, .name = span_of(order->name)};
    self.spec = order->spec;
    self.mirror.filter = key_filter_new(span_of_text(order->spec->streams));
    self.entries = hash_new();
    list_init(&self.queue);
    list_init(&self.doubtful);
    struct pollfd input = {.fd = STDIN_FILENO, .events = POLLIN};
    for (uint64_t pause_us = 0; poll(&input, 1, (int) (pause_us / 1000)) <= 0;) {
        uint64_t began_us = client_now_us();
        struct round round = {.since_us = began_us};
        if (self.mirror.home != NULL ||
            client_connect(buf_text(&address), &options, order->name, &self.mirror.home) == 0) {
            round_run(&self, &round);
        }
        if (!round.is_hung && write(STDOUT_FILENO, ".", 1) != 1) {
            break;
        }
        pause_us = max_u64(round.has_source || self.problem.size == 0 ? ROUND_US : 4 * ROUND_US,
                           round.streams * STREAM_US);
        pause_us = min_u64(pause_us - min_u64(pause_us, client_now_us() - began_us), RETRY_US_MAX);
    }
    _exit(0); /* the other threads still use everything */
}
