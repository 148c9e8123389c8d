/* jobs: see the header. Owns the tasks, and copies of their messages. Never settles a message. */
#include "adminctl/messages/jobs.h"

#include <string.h>

#include "client/consume/wakeup.h"
#include "common/base/invariant.h"
#include "common/base/list.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/base/str.h"

#include "adminctl/records/message.h"

enum { LOOK_MS = 100, START_AGAIN_MS = 1000 };

/* A job, with its command and the copy of its message. */
struct place {
    struct job job;
    struct list of_jobs;
    bool is_queued; /* strict order: it waits for an earlier job of its partition */
    uint64_t stamp;
    struct buf payload;
    struct buf key;
    struct buf raw;
};

struct jobs {
    struct member *member;
    struct jobs_options options;
    struct list places; /* those in use, oldest first */
    uint64_t place_count;
    uint64_t places_max;
    struct place *returned; /* the caller has its job; not in the list */
    struct tasks *tasks;
    uint64_t begun;
    uint64_t started_ms;
    uint64_t paused_until_ms;
    uint64_t busy_ms;  /* the last time that it was not idle */
    uint64_t asked_ms; /* the last time that it has looked */
    int error;         /* of the consumer */
};

struct jobs *jobs_new(struct member *member, struct jobs_options options)
{
    struct jobs *self = MEM_NEW(struct jobs);
    self->member = member;
    self->options = options;
    self->places_max = max_u64(member->concurrency, 1);
    self->tasks = tasks_new(self->places_max, member->max_work_ms, member->wakeup);
    list_init(&self->places);
    self->started_ms = self->busy_ms = ctl_now_ms();
    return self;
}

/* --- ending --- */

/* Serve the commands, until one is found that has ended. */
static struct place *find_ended(struct jobs *self)
{
    tasks_reap(self->tasks);
    LIST_EACH (struct place, place, &self->places, of_jobs) {
        if (!task_serve(&place->job.task)) {
            continue;
        }
        if (place->job.task.is_overdue) {
            ctl_note(
                "DEADLINE: the command for offset %llu took longer than --max-work, and was "
                "killed",
                (unsigned long long) member_place(self->member, place->job.record.offset).offset);
        }
        return place;
    }
    return NULL;
}

/* Kill the commands for the offsets from `first` to `last`, and mark their jobs as stale. These
 * messages are delivered again. */
static void interrupt(struct jobs *self, uint64_t first, uint64_t last, const char *why)
{
    LIST_EACH (struct place, place, &self->places, of_jobs) {
        struct job *job = &place->job;
        if (job->record.offset >= first && job->record.offset <= last &&
            job->task.outcome == TASK_RUNNING) {
            task_end(&place->job.task, TASK_INTERRUPTED, "");
            job->is_stale = true;
            if (!place->is_queued) {
                ctl_note("the command for offset %llu was killed: %s",
                         (unsigned long long) member_place(self->member, job->record.offset).offset,
                         why);
            }
        }
    }
}

/* Tell the group that this member is leaving, and interrupt all jobs when the drain is over. If
 * adminctl is killed meanwhile, the group knows that no message has crashed it. */
static void drain(struct jobs *self)
{
    struct rg_record none;
    if (rg_consumer_drain(self->member->consumer, 0) == 0 &&
        rg_consumer_next(self->member->consumer, 0, &none) == RG_ERR_CLOSED &&
        consumer_drain_left_us(self->member->consumer) == 0) {
        interrupt(self, 0, UINT64_MAX, "the drain is over (see the group's drain_timeout)");
    }
}

static void place_free(struct jobs *self, struct place *place)
{
    if (place != NULL) {
        task_release(&place->job.task);
        rg_job_end(self->member->consumer);
        buf_release(&place->payload);
        buf_release(&place->key);
        buf_release(&place->raw);
        mem_free(place);
    }
}

void jobs_destroy(struct jobs **self)
{
    if (*self != NULL) {
        place_free(*self, (*self)->returned);
        LIST_POP_EACH (struct place, place, &(*self)->places, of_jobs) {
            place_free(*self, place);
        }
        tasks_destroy(&(*self)->tasks);
        MEM_FREE(*self);
    }
}

/* --- beginning --- */

/* Copy the bytes into `copy`, with a NUL after them, and let `bytes` point there. */
static void keep(struct buf *copy, struct rg_bytes *bytes)
{
    buf_set(copy, span_make(bytes->data, bytes->size));
    bytes->data = buf_text(copy);
}

static void start_command(struct jobs *self, struct place *place)
{
    const struct rg_record *record = &place->job.record;
    const struct rg_place at = member_place(self->member, record->offset);
    const struct exec_variable variables[] = {
        {"RAILGUN_OFFSET", STR_FORMAT(32, "%llu", (unsigned long long) at.offset)},
        {"RAILGUN_PARTITION", STR_FORMAT(32, "%u", (unsigned) at.partition)},
        {"RAILGUN_ATTEMPT", STR_FORMAT(32, "%u", record->attempt)},
        {"RAILGUN_EPOCH", STR_FORMAT(32, "%llu", (unsigned long long) record->epoch)},
        {"RAILGUN_NULL", rg_record_is_null(record) ? "true" : ""},
        {"RAILGUN_KEY", record->key.data}};
    struct task *task = &place->job.task;
    task->exec = (struct exec){.input = record->payload,
                               .message = buf_span(&place->raw),
                               .output_max = self->options.output_max};
    int error =
        task_start(self->tasks, task, self->member->command, variables, OPTIONS_COUNT(variables));
    if (error != 0) {
        task_end(task, TASK_INTERRUPTED, "");
        ctl_note("cannot start the command: %s; its message comes again", strerror(error));
        jobs_pause(self, START_AGAIN_MS);
    }
}

static void start(struct jobs *self, struct place *place)
{
    if (self->options.skips != NULL && self->options.skips(self->options.ud, &place->job.record)) {
        place->job.task.outcome = TASK_SKIPPED;
    } else {
        place->is_queued = false;
        start_command(self, place);
    }
}

/* Return the oldest job that is not stale, and shares a strict order with this offset; or NULL. */
static struct place *find_in_order(struct jobs *self, uint64_t offset)
{
    struct rg_consumer *consumer = self->member->consumer;
    LIST_EACH (struct place, place, &self->places, of_jobs) {
        if (consumer_is_cumulative(consumer) && !place->job.is_stale &&
            consumer_orders_together(consumer, place->job.record.offset, offset)) {
            return place;
        }
    }
    return NULL;
}

/* Start the job that waits for the job which the caller has settled. After a nack, interrupt the
 * waiting jobs instead, because their messages come again. */
static void start_successor(struct jobs *self, const struct job *settled)
{
    struct place *next = NULL;
    while ((next = find_in_order(self, settled->record.offset)) != NULL && next->is_queued &&
           next->job.task.outcome == TASK_RUNNING) {
        bool was_nacked = settled->task.outcome != TASK_DONE && !settled->is_stale;
        next->job.is_stale = was_nacked || consumer_is_stale(self->member->consumer,
                                                             next->job.record.offset, next->stamp);
        if (next->job.is_stale || message_is_stopped()) {
            task_end(&next->job.task, TASK_INTERRUPTED, "");
        } else {
            start(self, next);
        }
    }
}

/* Take the next message, and start or queue its job. Returns false if there was no message. */
static bool begin(struct jobs *self)
{
    const struct member *member = self->member;
    struct rg_record record;
    int result = rg_consumer_next(member->consumer, 0, &record);
    if (result != 0) {
        self->error = result != RG_ERR_AGAIN ? result : 0;
        return false;
    }
    struct place *place = MEM_NEW(struct place);
    rg_job_begin(member->consumer);
    /* in strict order, all later messages come again, too */
    for (struct place *old; (old = find_in_order(self, record.offset)) != NULL &&
                            old->job.record.offset >= record.offset;) {
        interrupt(self, old->job.record.offset, old->job.record.offset,
                  "its message has come again");
        old->job.is_stale = true;
    }
    interrupt(self, record.offset, record.offset, "its message has come again");
    keep(&place->payload, &record.payload);
    keep(&place->key, &record.key);
    keep(&place->raw, &record.raw);
    record.id = (struct rg_bytes){0};
    place->job = (struct job){.record = record};
    place->stamp = consumer_stamp(member->consumer);
    place->is_queued = true;
    bool must_wait = find_in_order(self, record.offset) != NULL;
    list_push_back(&self->places, &place->of_jobs);
    self->place_count++;
    INVARIANT(self->place_count <= self->places_max);
    if (member->rate != 0) {
        self->paused_until_ms = self->started_ms + ++self->begun * 1000 / member->rate;
    }
    if (!must_wait) {
        start(self, place);
    }
    return true;
}

/* --- waiting --- */

static void wait_for_news(struct jobs *self, uint64_t now_ms)
{
    uint64_t wait_ms = self->paused_until_ms > now_ms ? self->paused_until_ms - now_ms : LOOK_MS;
    tasks_wait(self->tasks, min_u64(wait_ms, LOOK_MS));
}

int jobs_next(struct jobs *self, uint64_t wanted, const struct job **ret_job)
{
    if (self->returned != NULL) {
        start_successor(self, &self->returned->job);
    }
    place_free(self, self->returned);
    if (message_is_stopped()) {
        drain(self);
        wanted = 0;
    }
    struct place *place = self->returned = find_ended(self);
    uint64_t now_ms = ctl_now_ms();
    bool may_begin = self->error == 0 && now_ms >= self->paused_until_ms &&
                     self->place_count < min_u64(wanted, self->places_max);
    bool has_begun = place == NULL && may_begin && begin(self);
    self->asked_ms = now_ms;
    if (!may_begin || self->place_count != 0) {
        self->busy_ms = now_ms;
    }
    if (place != NULL) {
        struct job *job = &place->job;
        list_remove(&place->of_jobs);
        self->place_count--;
        job->is_stale |=
            consumer_is_stale(self->member->consumer, job->record.offset, place->stamp);
        job->reason = buf_text(&job->task.reason);
        *ret_job = job;
        return 0;
    }
    if (self->error != 0 && self->place_count == 0) {
        return self->error;
    }
    if (!has_begun) {
        wait_for_news(self, now_ms);
    }
    return RG_ERR_AGAIN;
}

bool jobs_are_running(const struct jobs *self)
{
    return self->place_count != 0;
}

void jobs_pause(struct jobs *self, uint64_t pause_ms)
{
    self->busy_ms = ctl_now_ms();
    self->paused_until_ms = max_u64(self->paused_until_ms, self->busy_ms + pause_ms);
}

bool jobs_are_idle(const struct jobs *self)
{
    uint64_t idle_ms = self->member->idle_ms;
    return idle_ms != 0 && self->asked_ms >= self->busy_ms + max_u64(idle_ms, LOOK_MS);
}
