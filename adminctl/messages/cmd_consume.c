/* consume: joins a group, prints its messages or runs a command for each of them, and acknowledges
 * those that succeeded. */
#include <string.h>
#include <unistd.h>

#include "common/base/buf.h"
#include "common/base/hint.h"
#include "common/base/minmax.h"

#include "adminctl/base/command.h"
#include "adminctl/base/partitions.h"
#include "adminctl/base/progress.h"
#include "adminctl/messages/jobs.h"
#include "adminctl/records/format.h"
#include "adminctl/records/message.h"

enum {
    PAUSE_STEP_MS = 50,
    PAUSE_MAX_MS = 1000,
    FLUSH_MS = 100,
};
#define RETRY_USUAL (UINT64_MAX - 1) /* the delay of member_retry_ms */

struct consuming {
    struct member member;
    const char *format;
    uint64_t nack_every;
    bool rejects_all;
    struct rg_nack nack;
    uint64_t received;
    uint64_t acked;
    uint64_t nacked;
    uint64_t redelivered;
    struct buf out;
    /* offsets printed, but not yet flushed to standard output; 0: none */
    uint64_t unacked_first;
    uint64_t unacked_last;
    bool cannot_print;
    uint64_t failures; /* consecutive failures of the command */
};

/* Flush standard output, then acknowledge what it contained. Messages that cannot be printed are
 * not to blame, so they go back without a failure. */
static int flush(struct consuming *self)
{
    static const struct rg_nack unprinted = {.uncounted = true};
    uint64_t first = self->unacked_first;
    self->cannot_print |= self->out.size > 0 && output_write(buf_span(&self->out)) != 0;
    buf_reset(&self->out);
    self->unacked_first = 0;
    if (first == 0) {
        return 0;
    }
    if (!self->cannot_print) {
        return rg_ack(self->member.consumer, first, self->unacked_last);
    }
    self->acked -= self->unacked_last - first + 1;
    return rg_nack_with(self->member.consumer, first, self->unacked_last, &unprinted);
}

static int mark_done(struct consuming *self, uint64_t offset)
{
    int result = 0;
    if (self->unacked_first != 0 && offset != self->unacked_last + 1) {
        result = flush(self);
    }
    self->unacked_first = self->unacked_first == 0 ? offset : self->unacked_first;
    self->unacked_last = offset;
    self->acked++;
    return result;
}

/* Is this message nacked unseen, because of --reject or --nack-every? */
static bool is_refused(const void *ud, const struct rg_record *record)
{
    const struct consuming *self = ud;
    return self->rejects_all ||
           (self->nack_every > 0 && record->attempt <= 1 &&
            member_place(&self->member, record->offset).offset % self->nack_every == 0);
}

static int take(struct consuming *self, const struct rg_record *record)
{
    const struct ctl *ctl = self->member.ctl;
    self->received++;
    self->redelivered += record->attempt > 1;
    if (is_refused(self, record)) {
        self->nacked++;
        return rg_nack_with(self->member.consumer, record->offset, record->offset, &self->nack);
    }
    int result = mark_done(self, record->offset);
    const struct rg_place at = member_place(&self->member, record->offset);
    struct rg_record shown = *record;
    shown.offset = at.offset;
    format_record_in(&self->out, ctl->format == OUTPUT_JSON ? NULL : self->format, &shown,
                     ctl->partitions->count > 1 || at.partition != 0 ? &at.partition : NULL);
    return result;
}

static int print_all(struct consuming *self, uint64_t count, uint64_t idle_ms, uint64_t rate)
{
    struct progress progress;
    uint64_t last_ms = ctl_now_ms();
    uint64_t flushed_ms = 0;
    int result = 0;
    progress_start(&progress, "consumed", 0, rate);
    /* the line would get between the messages */
    progress.on_terminal &= isatty(STDOUT_FILENO) == 0;
    while (result == 0 && !message_is_stopped() && !self->cannot_print &&
           self->acked + (self->rejects_all ? self->nacked : 0) < count) {
        struct rg_record record;
        result = rg_consumer_next(self->member.consumer, 0, &record);
        if (result == RG_ERR_AGAIN) {
            /* no message is waiting: flush, and acknowledge the messages printed so far */
            result = flush(self);
            if (result == 0) {
                result = rg_consumer_next(self->member.consumer, 100, &record);
            }
        }
        if (result == RG_ERR_AGAIN) {
            result = 0;
            if (idle_ms > 0 && ctl_now_ms() - last_ms >= idle_ms) {
                self->member.was_idle = true;
                break;
            }
            continue;
        }
        if (result == 0) {
            last_ms = ctl_now_ms();
            result = take(self, &record);
            if (result == 0 && (self->out.size >= 64 << 10 || last_ms - flushed_ms >= FLUSH_MS)) {
                result = flush(self);
                flushed_ms = last_ms;
            }
            progress_step(&progress, 1);
        }
    }
    int flushed = flush(self);
    (void) progress_stop(&progress);
    return result < 0 ? result : flushed;
}

static struct rg_nack nack_of(struct consuming *self, struct jobs *jobs, const struct job *job)
{
    struct rg_nack nack = self->nack;
    if (job->task.outcome == TASK_INTERRUPTED) {
        return (struct rg_nack){.uncounted = true};
    }
    if (nack.delay_ms == RETRY_USUAL) {
        nack.delay_ms = member_retry_ms(&self->member, &job->record);
    }
    if (job->task.outcome == TASK_SKIPPED) {
        return nack;
    }
    nack.reason = nack.reason != NULL ? nack.reason : job->reason;
    if (++self->failures == 1 && self->member.is_ordered && !nack.reject) {
        ctl_note("the command failed on offset %llu. This group has strict order, so later "
                 "messages wait until it succeeds. To get past it, use --reject or configure a "
                 "dead-letter stream",
                 (unsigned long long) member_place(&self->member, job->record.offset).offset);
    }
    if (nack.delay_ms == 0) {
        /* the message is delivered again at once: avoid a busy loop if the command always fails */
        jobs_pause(jobs, min_u64(self->failures * PAUSE_STEP_MS, PAUSE_MAX_MS));
    }
    return nack;
}

static int settle(struct consuming *self, struct jobs *jobs, const struct job *job)
{
    uint64_t offset = job->record.offset;
    self->received++;
    self->redelivered += job->record.attempt > 1;
    self->member.has_failed |=
        job->task.outcome == TASK_INTERRUPTED || job->task.outcome == TASK_FAILED;
    if (job->task.outcome == TASK_DONE) {
        self->acked++;
        self->failures = 0;
        return job->is_stale ? 0 : rg_ack(self->member.consumer, offset, offset);
    }
    const struct rg_nack nack = nack_of(self, jobs, job);
    self->nacked++;
    return job->is_stale ? 0 : rg_nack_with(self->member.consumer, offset, offset, &nack);
}

static int run_all(struct consuming *self)
{
    struct member *member = &self->member;
    const struct jobs_options options = {.skips = is_refused, .ud = self};
    struct jobs *jobs = jobs_new(member, options);
    int result = 0;
    const struct partitions *chosen = member->ctl->partitions;
    if (member->is_ordered && member->concurrency > (chosen->is_whole ? chosen->count : 1)) {
        ctl_note("this group has strict order, so its commands run one at a time%s",
                 chosen->is_whole ? " in each partition" : "");
    }
    while (result == 0 && self->acked < member->count && !jobs_are_idle(jobs) &&
           (!message_is_stopped() || jobs_are_running(jobs))) {
        const struct job *job = NULL;
        result = jobs_next(jobs, member->count - self->acked, &job);
        if (result == 0) {
            result = settle(self, jobs, job);
        }
        result = result == RG_ERR_AGAIN ? 0 : result;
    }
    member->was_idle = jobs_are_idle(jobs);
    jobs_destroy(&jobs);
    return result;
}

/* Join, consume, leave. Returns an exit code. */
static int run(struct consuming *self, const char *stream)
{
    struct member *member = &self->member;
    int result = ctl_connect(member->ctl);
    if (result == 0) {
        result = member_join(member, 0);
    }
    if (result != 0) {
        return result;
    }
    if (member->command != NULL || self->nack.reject) {
        member_describe(member);
    }
    if (self->nack.reject && member->lacks_dead_letters) {
        member_leave(member, 0);
        return ctl_refuse(
            RG_ERR_USAGE, "--reject: group '%s' has no dead-letter stream. To set one: %s",
            member->group, HINT("adminctl group set %s %s dlq.stream=NAME", stream, member->group));
    }
    result = member->command != NULL
                 ? run_all(self)
                 : print_all(self, member->count, member->idle_ms, member->rate);
    member_leave(member, result);
    buf_release(&self->out);
    ctl_note("received %llu, acknowledged %llu, nacked %llu, redelivered %llu",
             (unsigned long long) self->received, (unsigned long long) self->acked,
             (unsigned long long) self->nacked, (unsigned long long) self->redelivered);
    if (self->cannot_print && output_is_lost()) { /* main prints the error */
        return CTL_FAILED;
    }
    if (self->cannot_print) {
        return ctl_refuse(RG_ERR_IO, "standard output was closed, so its reader may have missed "
                                     "acknowledged messages. To take only some, use --count");
    }
    return member_report(member, result);
}

/* Returns 0, or another exit code after printing the error. */
static int check(struct consuming *self, const char *nack_delay)
{
    if (member_check(&self->member) != 0) {
        return CTL_USAGE;
    }
    if (format_check(self->format) != NULL) {
        return ctl_usage("consume: --format: %s", format_check(self->format));
    }
    bool has_command = self->member.command != NULL;
    if (self->member.concurrency == 0 || self->member.concurrency > TASKS_MAX) {
        return ctl_usage("consume: --concurrency is between 1 and %d", TASKS_MAX);
    }
    self->rejects_all = self->nack.reject && !has_command && self->nack_every == 0;
    if (nack_delay == NULL) {
        self->nack.delay_ms = has_command ? RETRY_USUAL : 0;
    } else if (strcmp(nack_delay, "backoff") == 0) {
        self->nack.delay_ms = RG_BACKOFF;
    } else if (options_duration(span_of(nack_delay), &self->nack.delay_ms) < 0) {
        return ctl_usage("consume: --nack-delay is a time with a unit, or backoff, not '%s'",
                         nack_delay);
    }
    return 0;
}

static struct consuming consuming = {
    .member = {.verb = "consume", .count = UINT64_MAX, .concurrency = 1}, .format = "%p\\n"};
static const char *given_nack_delay;
static const char *given_stream_id;
static const struct option_spec consume_specs[] = {
    MEMBER_OPTIONS(&consuming.member),
    {"stream-id", 0, OPTION_TEXT, &given_stream_id, "ID",
     "fail if the stream has another ID. With --from OFFSET, continue at that saved offset: also a "
     "group that exists moves there, but not forward while it has other members"},
    {"exec", 'e', OPTION_TEXT, &consuming.member.command, "CMD",
     "run CMD for each message (payload on its input): exit code 0 acknowledges it, any other "
     "returns it to the group"},
    {"concurrency", 0, OPTION_NUMBER, &consuming.member.concurrency, "N",
     "with --exec: run up to N commands at once (default 1)"},
    {"ephemeral", 0, OPTION_FLAG, &consuming.member.options.ephemeral, NULL,
     "join an in-memory group, deleted 5 s after its last consumer left; -g is optional"},
    {"nack-every", 0, OPTION_NUMBER, &consuming.nack_every, "N",
     "nack every Nth message once, to test redelivery"},
    {"nack-delay", 0, OPTION_TEXT, &given_nack_delay, "TIME",
     "delay before a nacked message is delivered again: 0 (at once), 250ms, 5s, ... (at most "
     "7d), or backoff (as the group is configured). Default: 0; with --exec the group's "
     "back-off if one is configured, else 100ms, doubled with each attempt, at most 1m"},
    {"reject", 0, OPTION_FLAG, &consuming.nack.reject, NULL,
     "make nacked messages dead letters at once; without --exec and --nack-every: all "
     "messages"},
    {"reason", 0, OPTION_TEXT, &consuming.nack.reason, "TEXT",
     "reason of the nacks, for people (default: how the command has failed)"},
    {"format", 'f', OPTION_TEXT, &consuming.format, "TEXT",
     "as for `read`, and %a attempt %e epoch; default '%p\\n'"},
};

static int cmd_consume(struct ctl *ctl)
{
    static struct uuid stream_id;
    consuming.member.ctl = ctl;
    if (message_stream_id(given_stream_id, &stream_id, &consuming.member.stream_id) != 0) {
        return CTL_USAGE;
    }
    if (consuming.member.group == NULL && !consuming.member.options.ephemeral) {
        return ctl_usage("consume: -g GROUP is missing (to read without a group: %s)",
                         HINT("adminctl read %s", ctl->arguments[0]));
    }
    return check(&consuming, given_nack_delay) != 0 ? CTL_USAGE
                                                    : run(&consuming, ctl->arguments[0]);
}

const struct command consume_commands[] = {
    {.usage = "adminctl consume STREAM -g GROUP [options]",
     .summary = "consume messages as a member of a group",
     .help =
         "Join a group and print its messages, or run a command for each. Messages are "
         "acknowledged when they are printed, or when the command ends with exit code 0. Runs "
         "until Ctrl-C or SIGTERM, and then waits for the running commands, which get Ctrl-C too. "
         "A second signal kills them.\n"
         "If the command fails, the message is delivered again later. Other "
         "messages are delivered in the meantime, except in an exclusive group with strict order.\n"
         "A command's time limit is --max-work.\n"
         "With --idle, exit code 0 means that no message waits after a failure, and "
         "that the group was neither paused nor out of reach.",
     OPTIONS(consume_specs),
     .needs = "concurrency:exec nack-delay:exec,nack-every reason:exec,nack-every,reject",
     .excludes = "format:exec,json reject:nack-delay,ephemeral stream-id:on-gap",
     PARTITIONS(.runs_once = true, .offsets = "stream-id", .positions = "from"),
     .run = cmd_consume},
    {0},
};
