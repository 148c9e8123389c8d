/* jobs: see the header. Owns the running commands, and copies of their messages. Never settles a
 * message, and never waits for one command alone. */
#include "adminctl/messages/jobs.h"

#include <errno.h>
#include <signal.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/wait.h>

#include "client/consume/wakeup.h"
#include "common/base/invariant.h"
#include "common/base/list.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/base/str.h"
#include "common/show/words.h"

#include "adminctl/records/exec.h"
#include "adminctl/records/guard.h"
#include "adminctl/records/message.h"

enum { LOOK_MS = 100, START_AGAIN_MS = 1000, AHEAD_MS = 1000 };

/* One for each lane of the member. */
struct supply {
    uint64_t asked_ms;
    bool is_held;        /* strict order, and a job runs */
    bool has_given_back; /* since its last turn */
};

struct place {
    struct job job;
    struct list of_jobs;
    struct supply *supply;
    struct exec exec; /* pid 0: it is reaped */
    int status;       /* from waitpid */
    uint64_t stamp;
    uint64_t begun_ms;
    struct buf payload;
    struct buf key;
    struct buf raw;
    struct buf reason;
};

struct jobs {
    struct member *member;
    struct jobs_options options;
    struct list places; /* those in use, oldest first */
    uint64_t place_count;
    struct place *returned; /* the caller has its job; not in the list */
    struct pollfd *waits;
    struct supply *supplies;
    uint32_t turn; /* the lane that is asked first */
    uint64_t begun;
    uint64_t started_ms;
    uint64_t paused_until_ms;
    uint64_t busy_ms;  /* the last time that it was not idle */
    uint64_t asked_ms; /* the last time that it has looked */
    int error;         /* of the consumer */
};

static int wakeup_of_signal;

static void on_child(int number)
{
    int error = errno;
    (void) number;
    (void) eventfd_write(wakeup_of_signal, 1); /* it fails only far above 0 */
    errno = error;
}

struct jobs *jobs_new(struct member *member, struct jobs_options options)
{
    const struct sigaction action = {.sa_handler = on_child, .sa_flags = SA_RESTART};
    struct jobs *self = MEM_NEW(struct jobs);
    self->member = member;
    self->options = options;
    self->waits = MEM_NEW_ARRAY(1 + options.places * EXEC_PIPES, struct pollfd);
    self->supplies = MEM_NEW_ARRAY(member->lane_count, struct supply);
    list_init(&self->places);
    wakeup_of_signal = member->wakeup;
    (void) sigaction(SIGCHLD, &action, NULL); /* cannot fail */
    if (!guard_start()) {
        ctl_note("warning: cannot start " GUARD_NAME ", so commands run on if adminctl is killed");
    }
    self->started_ms = self->busy_ms = ctl_now_ms();
    for (uint32_t i = 0; i < member->lane_count; i++) {
        self->supplies[i].asked_ms = self->started_ms;
    }
    return self;
}

/* --- ending --- */

/* Kills the command if it still runs. Does not wait for it, because it may hang in the kernel. */
static void end(struct place *place, enum job_outcome outcome, const char *reason)
{
    if (place->job.outcome != JOB_RUNNING) {
        return;
    }
    if (place->exec.pid > 0) {
        guard_kill(place->exec.pid);
        place->exec.pid = 0;
    }
    exec_close(&place->exec);
    buf_append_text(&place->reason, reason);
    place->job.outcome = outcome;
}

static void judge(struct place *place)
{
    const struct exec *exec = &place->exec;
    int status = place->status;
    /* Ctrl-C ends the command, too */
    enum job_outcome failed = message_is_stopped() ? JOB_INTERRUPTED : JOB_FAILED;
    if (place->job.output.size > exec->output_max) {
        end(place, failed,
            STR_FORMAT(64, "the command printed more than %zu MiB", exec->output_max >> 20));
    } else if (status == 0) {
        end(place, JOB_DONE, "");
    } else {
        end(place, failed,
            WIFEXITED(status)
                ? STR_FORMAT(64, "the command failed with exit code %d", WEXITSTATUS(status))
                : STR_FORMAT(96, "the command failed with signal %d (%s)", WTERMSIG(status),
                             strsignal(WTERMSIG(status))));
        buf_append_text(&place->reason, exec->line_size != 0 ? ": " : "");
        words_escape(&place->reason, span_make(exec->line, exec->line_size), "");
    }
}

static void reap(struct jobs *self)
{
    int status = 0;
    for (pid_t pid; (pid = waitpid(-1, &status, WNOHANG)) > 0;) {
        LIST_EACH (struct place, place, &self->places, of_jobs) {
            if (place->exec.pid == pid) {
                guard_forget(pid);
                place->exec.pid = 0;
                place->status = status;
            }
        }
    }
}

/* Serve the commands, until one is found that has ended. */
static struct place *find_ended(struct jobs *self)
{
    uint64_t limit_ms = self->member->max_work_ms;
    uint64_t now_ms = ctl_now_ms();
    reap(self);
    LIST_EACH (struct place, place, &self->places, of_jobs) {
        if (place->job.outcome == JOB_RUNNING && !exec_pump(&place->exec) && place->exec.pid == 0) {
            judge(place);
        }
        if (place->job.outcome == JOB_RUNNING && limit_ms != 0 &&
            now_ms - place->begun_ms >= limit_ms) {
            end(place, JOB_FAILED, "the handler took too long");
            ctl_note("DEADLINE: the command for offset %llu took longer than --max-work, and was "
                     "killed",
                     (unsigned long long) place->job.record.offset);
        }
        if (place->job.outcome != JOB_RUNNING) {
            return place;
        }
    }
    return NULL;
}

/* These messages are delivered again, so their commands must not run on. */
static void interrupt(struct jobs *self, const struct member_lane *lane, uint64_t first,
                      uint64_t last, const char *why)
{
    LIST_EACH (struct place, place, &self->places, of_jobs) {
        struct job *job = &place->job;
        if (job->lane == lane && job->record.offset >= first && job->record.offset <= last &&
            job->outcome == JOB_RUNNING) {
            end(place, JOB_INTERRUPTED, "");
            job->is_stale = true;
            ctl_note("the command for offset %llu was killed: %s",
                     (unsigned long long) job->record.offset, why);
        }
    }
}

/* If we are killed before the commands end, the group then knows that this was no crash. */
static void drain(struct jobs *self)
{
    for (uint32_t i = 0; i < self->member->lane_count; i++) {
        const struct member_lane *lane = &self->member->lanes[i];
        struct rg_record none;
        if (rg_consumer_drain(lane->consumer, 0) == 0 &&
            rg_consumer_next(lane->consumer, 0, &none) == RG_ERR_CLOSED) {
            interrupt(self, lane, 0, UINT64_MAX,
                      "the drain is over (see the group's drain_timeout)");
        }
    }
}

static void place_free(struct place *place)
{
    if (place != NULL) {
        end(place, JOB_INTERRUPTED, "");
        rg_job_end(place->job.lane->consumer);
        place->supply->is_held = false;
        buf_release(&place->job.output);
        buf_release(&place->payload);
        buf_release(&place->key);
        buf_release(&place->raw);
        buf_release(&place->reason);
        mem_free(place);
    }
}

void jobs_destroy(struct jobs **self)
{
    if (*self != NULL) {
        place_free((*self)->returned);
        LIST_POP_EACH (struct place, place, &(*self)->places, of_jobs) {
            place_free(place);
        }
        (void) signal(SIGCHLD, SIG_DFL); /* cannot fail */
        guard_stop();
        mem_free((*self)->waits);
        mem_free((*self)->supplies);
        MEM_FREE(*self);
    }
}

/* --- beginning --- */

/* The copy ends with a NUL. */
static void keep(struct buf *copy, struct rg_bytes *bytes)
{
    buf_set(copy, span_make(bytes->data, bytes->size));
    bytes->data = buf_text(copy);
}

static void start_command(struct jobs *self, struct place *place)
{
    const struct rg_record *record = &place->job.record;
    const struct exec_variable variables[] = {
        {"RAILGUN_OFFSET", STR_FORMAT(32, "%llu", (unsigned long long) record->offset)},
        {"RAILGUN_PARTITION", STR_FORMAT(32, "%u", (unsigned) place->job.lane->partition)},
        {"RAILGUN_ATTEMPT", STR_FORMAT(32, "%u", record->attempt)},
        {"RAILGUN_EPOCH", STR_FORMAT(32, "%llu", (unsigned long long) record->epoch)},
        {"RAILGUN_NULL", rg_record_is_null(record) ? "true" : ""},
        {"RAILGUN_KEY", record->key.data}};
    place->exec = (struct exec){.input = record->payload,
                                .output = self->options.output_max != 0 ? &place->job.output : NULL,
                                .output_max = self->options.output_max,
                                .is_guarded = true,
                                .wants_error = true};
    int error =
        exec_start(&place->exec, self->member->command, variables, OPTIONS_COUNT(variables));
    place->begun_ms = ctl_now_ms();
    if (error != 0) {
        end(place, JOB_INTERRUPTED, "");
        ctl_note("cannot start the command: %s; its message comes again", strerror(error));
        jobs_pause(self, START_AGAIN_MS);
    }
}

/* Each lane fetches ahead, although the places may be filled from others. */
static void give_back_unasked(struct jobs *self, uint64_t now_ms)
{
    for (uint32_t i = 0; i < self->member->lane_count; i++) {
        if (now_ms >= self->supplies[i].asked_ms + AHEAD_MS) {
            consumer_give_back_ahead(self->member->lanes[i].consumer);
            self->supplies[i].has_given_back = true;
        }
    }
}

/* Ask the lanes in turn. Returns the one that has a message, or NULL. */
static const struct member_lane *take(struct jobs *self, uint64_t now_ms,
                                      struct rg_record *ret_record)
{
    uint32_t count = self->member->lane_count;
    bool has_waited = false;
    for (uint32_t i = 0; i < count; i++) {
        const struct member_lane *lane = &self->member->lanes[self->turn];
        struct supply *supply = &self->supplies[self->turn];
        int result =
            supply->is_held ? RG_ERR_AGAIN : rg_consumer_next(lane->consumer, 0, ret_record);
        /* It keeps its turn until the answer is due, or the nearest leader would always win. */
        bool keeps_turn = result == RG_ERR_AGAIN && supply->has_given_back && !has_waited &&
                          consumer_expects_us(lane->consumer) != 0;
        has_waited |= supply->has_given_back && now_ms < supply->asked_ms + AHEAD_MS;
        supply->asked_ms = now_ms;
        if (keeps_turn) {
            self->busy_ms = now_ms;
            return NULL;
        }
        supply->has_given_back = false;
        self->turn = (self->turn + 1) % count;
        if (result != RG_ERR_AGAIN) {
            self->error = result;
            return result == 0 ? lane : NULL;
        }
    }
    return NULL;
}

/* Returns whether a job has begun. */
static bool begin(struct jobs *self, uint64_t now_ms)
{
    const struct member *member = self->member;
    struct rg_record record;
    const struct member_lane *lane = take(self, now_ms, &record);
    if (lane == NULL) {
        return false;
    }
    struct place *place = MEM_NEW(struct place);
    rg_job_begin(lane->consumer);
    interrupt(self, lane, record.offset, record.offset, "its message has come again");
    keep(&place->payload, &record.payload);
    keep(&place->key, &record.key);
    keep(&place->raw, &record.raw);
    record.id = (struct rg_bytes){0};
    place->job = (struct job){.record = record, .lane = lane};
    place->stamp = consumer_stamp(lane->consumer);
    place->supply = &self->supplies[lane - member->lanes];
    place->supply->is_held = consumer_is_cumulative(lane->consumer);
    list_push_back(&self->places, &place->of_jobs);
    self->place_count++;
    INVARIANT(self->place_count <= self->options.places);
    if (member->rate != 0) {
        self->paused_until_ms = self->started_ms + ++self->begun * 1000 / member->rate;
    }
    if (self->options.skips != NULL && self->options.skips(self->options.ud, &record)) {
        place->job.outcome = JOB_SKIPPED;
    } else {
        start_command(self, place);
    }
    return true;
}

/* --- waiting --- */

static void wait_for_news(struct jobs *self, uint64_t now_ms)
{
    uint64_t wait_ms = self->paused_until_ms > now_ms ? self->paused_until_ms - now_ms : LOOK_MS;
    nfds_t count = 1;
    eventfd_t wakeups = 0;
    self->waits[0] = (struct pollfd){.fd = self->member->wakeup, .events = POLLIN};
    LIST_EACH (struct place, place, &self->places, of_jobs) {
        count += exec_waits(&place->exec, self->waits + count);
    }
    /* whatever the results, the next turn looks at everything */
    (void) poll(self->waits, count, (int) min_u64(wait_ms, LOOK_MS));
    (void) eventfd_read(self->member->wakeup, &wakeups);
}

int jobs_next(struct jobs *self, uint64_t wanted, const struct job **ret_job)
{
    place_free(self->returned);
    if (message_is_stopped()) {
        drain(self);
        wanted = 0;
    }
    struct place *place = self->returned = find_ended(self);
    uint64_t now_ms = ctl_now_ms();
    bool may_begin = self->error == 0 && now_ms >= self->paused_until_ms &&
                     self->place_count < min_u64(wanted, self->options.places);
    bool has_begun = place == NULL && may_begin && begin(self, now_ms);
    give_back_unasked(self, now_ms);
    self->asked_ms = now_ms;
    if (!may_begin || self->place_count != 0) {
        self->busy_ms = now_ms;
    }
    if (place != NULL) {
        struct job *job = &place->job;
        list_remove(&place->of_jobs);
        self->place_count--;
        job->is_stale |= consumer_is_stale(job->lane->consumer, job->record.offset, place->stamp);
        job->reason = buf_text(&place->reason);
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
