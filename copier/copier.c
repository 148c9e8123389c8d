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
#include "common/base/minmax.h"
#include "common/gateways/amqp_names.h"
#include "common/run/log.h"
#include "common/wire/mirror.h"
#include "common/wire/mirror_problem.h"
#include "common/wire/scan.h"
#include "copier/due.h"
#include "copier/entries.h"

enum {
    ROUND_US = 250000,
    STREAM_US = 200,       /* with thousands of streams, a round takes this long for each */
    IDLE_US = 400000,      /* a copy without news reports only so often */
    QUIET_US = 5000000,    /* after so long without news, many streams get less attention: */
    QUIET_ROUND_US = 1000, /* each adds so much to a round, */
    QUIET_ROUND_US_MAX = 1000000,
    QUIET_IDLE_US = 5000, /* and to the time between reports */
    QUIET_IDLE_US_MAX = 5000000,
    QUIET_STATE_STREAMS = 50, /* so many add STATE_US, if the source shows no activity */
    QUIET_STATES_MAX = 6,
    RETRY_US_MIN = 100000,
    RETRY_US_MAX = 4000000,
    HUNG_US = 600000000,
    ENTRY_BYTES_MAX = 1 << 20,
    KEPT_BYTES = 32 << 20,
    HOME_RECONNECT_MS = 250,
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
    LOCAL_BUF(refusal);
    LOCAL_BUF(bindings);
    buf_append(&refusal, buf_span(&entry->refusal));
    buf_append(&bindings, buf_span(&entry->bindings));
    lock_give(&self->lock);
    if (is_new) {
        copy_reset(copy);
    }
    buf_set(&copy->refusal, buf_span(&refusal));
    buf_set(&copy->bindings, buf_span(&bindings));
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
    buf_set(&entry->remarks, buf_span(&copy->remarks));
    entry->tried_us = sight.since_us;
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

struct round {
    uint64_t node;
    struct list_item_view own; /* the mirror's stream, if this node leads it */
    uint64_t since_us;
    bool has_source;
    bool lacks_outcomes;
    bool is_hung;
    bool has_copies;
    bool has_originals; /* at the source, or promoted here */
    bool has_news;      /* an entry is not quiet */
    size_t streams;     /* at home */
    unsigned jobs;
    unsigned missing; /* streams that have no copy yet */
    unsigned refused; /* those of them with a problem */
    struct buf why;
};

static bool has_other_bindings(const struct entry *entry)
{
    return entry->source.name != NULL &&
           !span_equal(entry->source.bindings, stream_spec_view(entry->item.spec).bindings);
}

/* Without IDs, only a shorter stream is known to be another one. */
static bool has_other_source(const struct entry *entry)
{
    struct copy_info_view info = copy_info_view(entry->item.copy);
    if (!uuid_is_nil(&entry->source.id) && info.source_id.size != 0) {
        return !span_equal(uuid_span(&entry->source.id), info.source_id);
    }
    return entry->source.end != 0 ? entry->source.end < info.fork
                                  : entry->source.name != NULL && entry->is_replaced;
}

/* A table of timers is created after the copy of its stream. */
static bool may_create(const struct source_list *self, const struct entry *entry)
{
    if (!entry->is_table) {
        return !entry->is_routed || !self->vhost.is_unsure;
    }
    const struct entry *stream = hash_get(self->entries, entry->source.timers_of);
    return stream != NULL && span_equal(stream->item.copy_of, self->mirror.name);
}

static enum job job_of(const struct source_list *self, const struct round *round,
                       const struct entry *entry)
{
    const struct list_item_view *item = &entry->item;
    struct copy_info_view info = copy_info_view(item->copy);
    bool leads = item->has_copy && item->leader == round->node;
    if (span_equal(item->copy_of, self->mirror.name)) {
        bool is_over = entry->source.name == NULL ? info.orphaned : info.diverged && !info.orphaned;
        return leads && !is_over ? JOB_FILL : JOB_NONE;
    }
    if (entry_is_promoted(self, item) && leads && info.has_fork && info.source_end > info.fork &&
        (entry->source.name == NULL || entry->is_replaced)) {
        return JOB_WATCH; /* a split is over */
    }
    if (entry_is_promoted(self, item) && !entry->is_replaced) {
        bool has_news = entry->source.end > max_u64(info.fork, info.source_end);
        enum job job = has_news ? JOB_WATCH : info.erasure != 0 ? JOB_CONFIRM : JOB_NONE;
        return leads && info.has_fork ? job : JOB_NONE;
    }
    if (!round->own.has_name || entry->source.name == NULL ||
        (entry->is_replaced && !entry->is_chosen) ||
        (!item->has_name && !may_create(self, entry))) {
        return JOB_NONE;
    }
    return !item->has_name ? JOB_CREATE : item->has_next_offset ? JOB_ADOPT : JOB_WAIT;
}

/* A pause that grows with the number of streams, but never makes the mirror count as behind. */
static uint64_t quiet_pause_us(const struct source_list *self, uint64_t wanted_us, uint64_t most_us)
{
    return min_u64(min_u64(wanted_us, most_us), self->spec->max_lag_ms * 1000 / 4);
}

/* If Kafka or NATS cannot tell what has changed, the clock stands in. */
static uint64_t activity_of(const struct source_list *self, const struct round *round,
                            const struct entry *entry)
{
    uint64_t states = min_u64(self->mirror.jobs / QUIET_STATE_STREAMS, QUIET_STATES_MAX);
    states = min_u64(states, self->spec->max_lag_ms * 1000 / 2 / STATE_US);
    return entry->source.activity != 0 || self->mirror.type->shows_activity || states <= 1
               ? entry->source.activity
               : round->since_us / (states * STATE_US) + 1;
}

static bool entry_is_quiet(const struct entry *entry)
{
    return entry->sight.since_us >= max_u64(entry->changed_us, entry->sight.asked_us) + QUIET_US;
}

static bool entry_is_due(const struct source_list *self, const struct entry *entry)
{
    const struct sight *sight = &entry->sight;
    const struct copy *copy = &entry->copy;
    if (entry_has_new_job(entry) || sight->job == JOB_NONE) {
        return entry_has_new_job(entry);
    }
    if (sight->change != copy->sight.change || copy->failures != 0) {
        return sight->change != copy->sight.change || sight->since_us >= entry->retry_us ||
               sight->asked_us > entry->tried_us;
    }
    uint64_t quiet_us = entry_is_quiet(entry) ? (uint64_t) self->mirror.jobs * QUIET_IDLE_US : 0;
    uint64_t idle_us = max_u64(IDLE_US, quiet_pause_us(self, quiet_us, QUIET_IDLE_US_MAX));
    return (sight->end != 0 && sight->end != copy->next) || copy->attempt.has_state ||
           sight->since_us >= copy->sight.since_us + idle_us || due_has_state(copy, sight);
}

/* Does the list show what the stream here does not show yet? A promotion must not miss it. */
static bool entry_is_outdated(const struct source_list *self, const struct entry *entry)
{
    struct copy_info_view info = copy_info_view(entry->item.copy);
    if (span_equal(entry->item.copy_of, self->mirror.name)) {
        return (entry->source.name != NULL && info.orphaned) ||
               (has_other_bindings(entry) && info.problem.size == 0);
    }
    bool may_be_split = entry_is_promoted(self, &entry->item) && !entry->is_replaced &&
                        entry->source.end > info.fork && info.source_end <= info.fork;
    return may_be_split && (self->mirror.type->find_client == NULL ||
                            (entry->sight.job == JOB_WATCH && entry->tried_us < self->asked_us));
}

static void entry_plan(struct source_list *self, struct round *round, struct entry *entry)
{
    entry->is_replaced = entry_is_promoted(self, &entry->item) && has_other_source(entry);
    enum job job = job_of(self, round, entry);
    if (job != entry->sight.job) {
        buf_reset(&entry->problem);
    }
    uint64_t news = entry->source.end != 0 ? entry->source.end + entry->source.change : entry->news;
    if (job != entry->sight.job || news != entry->news) {
        entry->news = news;
        entry->changed_us = round->since_us;
    }
    entry->sight =
        (struct sight){.job = job,
                       .version = entry->item.version,
                       .stamp_us = copy_info_view(entry->item.copy).now_us,
                       .since_us = round->since_us,
                       .end = entry->source.end,
                       .change = entry->source.change,
                       .activity = activity_of(self, round, entry),
                       .asked_us = self->asked_us,
                       .empty_end = entry->item.records == 0 ? entry->item.next_offset : 0,
                       .is_replaced = entry->is_replaced,
                       .is_queue = stream_spec_view(entry->item.spec).queue,
                       .has_other_bindings = job == JOB_FILL && has_other_bindings(entry),
                       .is_unlisted = entry->source.name == NULL};
    (void) uuid_from_bytes(entry->item.stream_id, &entry->sight.id); /* or it stays nil */
    if (entry->period.since_us / STATE_US != round->since_us / STATE_US ||
        entry->period.since_us < self->asked_us) {
        entry->period = entry->sight;
    }
    if (entry->source.name != NULL && (entry->is_chosen || entry->item.copy_of.size != 0) &&
        !(entry->sight.is_queue && has_other_source(entry))) { /* that copy waits for the lap */
        lap_visit(&self->mirror.lap, &entry->goal, &entry->sight, &entry->item);
        if (entry->source.is_frozen) {
            lap_visit(&self->mirror.frozen_lap, &entry->frozen_goal, &entry->sight, &entry->item);
        }
    }
    round->jobs += job != JOB_NONE;
    round->has_news |= !entry_is_quiet(entry);
    round->has_copies |= span_equal(entry->item.copy_of, self->mirror.name);
    round->has_originals |= entry->source.name != NULL || entry_is_promoted(self, &entry->item);
    round->missing += entry_is_outdated(self, entry);
    if (job == JOB_CREATE || job == JOB_ADOPT || job == JOB_WAIT) {
        round->missing++;
        if (entry->problem.size != 0 && entry->tried_us >= self->asked_us &&
            round->refused++ == 0) {
            mirror_problem_blame(&round->why, entry->name, buf_text(&entry->problem));
        }
    }
    if (entry->began_us != 0 || list_is_linked(&entry->queued)) {
        return;
    }
    if (entry_is_due(self, entry)) {
        entry_queue(self, entry);
    } else if (!entry->item.has_name && entry->source.name == NULL) {
        entry_remove(self, entry);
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
            uint64_t ask = copy_info_view(item.copy).asked_us;
            if (ask != 0 && ask != self->ask) {
                self->ask = ask;
                self->asked_us = client_now_us();
            }
        } else if (span_equal(copy_info_view(item.copy).mirror, self->mirror.name) ||
                   mirror_takes(&self->mirror, mirror_chosen_as(item.name, item.timers_of)) ||
                   (span_is(item.name, AMQP_RELAY_STREAM) && !item.has_next_offset)) {
            entry_get(self, item.name, item.timers_of)->item = item;
        }
        has_work |= leads;
        round->streams++;
    }
    return has_work;
}

/* The mirror is complete when each stream of the source has a copy, and no outcomes lack. It
 * *agrees* with the source already when the remarks name each stream that has none. */
static void report(struct source_list *self, struct round *round)
{
    LOCAL_BUF(body);
    if (round->has_copies && !round->has_originals && round->why.size == 0) {
        buf_append_text(&round->why,
                        "the source has none of the copied streams. Check the address "
                        "and the login. If the source was wiped, only the copies have the data");
    }
    if (round->refused > 1) {
        buf_printf(&round->why, " (and %u more streams)", round->refused - 1);
    }
    struct span problem = copy_problem(&round->why);
    if (problem.size != 0 && !span_equal(problem, buf_span(&self->problem))) {
        log_warn("a mirror has a problem", "mirror=%s problem=\"%s\" action=\"it tries again\"",
                 (const char *) self->mirror.name.data, buf_text(&round->why));
    }
    buf_set(&self->problem, buf_span(&round->why));
    self->has_listed = round->own.has_name && (self->has_listed || round->has_source);
    struct copy_info_view info = copy_info_view(round->own.copy);
    struct copy_view request = {.stream = round->own.name, .stream_id = round->own.stream_id};
    LOCAL_BUF(remarks);
    if (self->has_listed) {
        entries_remark(self, &remarks);
        site_put_remarks(self->mirror.home, &info, &remarks, &request);
    }
    if (round->own.has_name && round->missing == round->refused) {
        uint64_t stamp_us = round->has_source && !round->lacks_outcomes ? info.now_us : 0;
        request.has_problem = true;
        request.problem = buf_span(&round->why);
        request.complete_us = round->why.size == 0 ? stamp_us : 0;
        request.agreed_us = stamp_us;
        request.has_warning = self->outcomes.warning != NULL;
        request.warning = span_of_text(self->outcomes.warning);
    }
    if (request.has_problem || request.has_remarks) {
        copy_view_write(&body, &request);
        (void) SITE_ASK(self->mirror.home, COPY, &body); /* the next round tries again */
    }
}

static void round_run(struct source_list *self, struct round *round)
{
    struct mirror *mirror = &self->mirror;
    LOCAL_BUF(listed);
    bool has_work = list_home(self, round, &listed);
    round->since_us = client_now_us();
    if (has_work && entries_list_source(self, &round->why) == 0) {
        lock_take(&self->lock);
        HASH_EACH (struct entry, entry, self->entries) {
            entry_plan(self, round, entry);
        }
        lock_give(&self->lock);
        lap_end_round(&mirror->lap, round->since_us);
        lap_end_round(&mirror->frozen_lap, round->since_us);
        round->has_source = true;
        mirror->jobs = round->jobs;
    }
    pthread_t thread;
    while (self->threads < min_u64(round->jobs, mirror->type->threads) &&
           thread_start_masked(&thread, work, self) == 0) {
        self->threads++;
    }
    if (round->has_source && round->own.has_name && mirror->type->listed != NULL) {
        uint64_t until_us =
            client_now_us() + min_u64(max_u64(ROUND_US, round->streams * STREAM_US), RETRY_US_MAX);
        round->lacks_outcomes =
            !outcomes_turn(&self->outcomes, mirror, buf_span(&listed), until_us, &round->why);
        round->missing += !vhost_turn(self, until_us, &round->why);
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
                   order->name != NULL && order->spec != NULL && order->spec->from != NULL;
    return is_good ? order : NULL;
}

int copier_main(int argc, char **argv, const struct source_type *type)
{
    static struct source_list self = {.lock = PTHREAD_MUTEX_INITIALIZER,
                                      .has_work = PTHREAD_COND_INITIALIZER};
    bool is_dry = argc == 2 && strcmp(argv[1], "--dry-run") == 0;
    Railgun__MirrorEntry *order = is_dry || (argc == 2 && argv[1][0] != '-') ? read_order() : NULL;
    if (order == NULL || !mirror_choice_set(&self.mirror.choice, span_of_text(order->spec->streams),
                                            span_of_text(order->spec->exclude))) {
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
    self.mirror.type = type;
    self.mirror.name = span_of(order->name);
    self.spec = order->spec;
    self.entries = hash_new();
    list_init(&self.queue);
    list_init(&self.doubtful);
    if (is_dry) {
        _exit(dry_run(&self));
    }
    log_start_writer();
    self.has_parent = true;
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
        uint64_t quiet_us = round.has_news ? 0 : round.streams * QUIET_ROUND_US;
        pause_us = max_u64(pause_us, quiet_pause_us(&self, quiet_us, QUIET_ROUND_US_MAX));
        pause_us = min_u64(pause_us - min_u64(pause_us, client_now_us() - began_us), RETRY_US_MAX);
    }
    (void) log_flush(); /* there is no other place to report it */
    _exit(0);           /* the other threads still use everything */
}
