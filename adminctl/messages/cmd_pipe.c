/* pipe: one stage of a pipeline. Acknowledges each message of a group together with the outputs
 * that it gives, so that they are stored exactly once. Never repeats a commit. */
#include <poll.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>

#include "common/base/causes.h"
#include "common/base/clock.h"
#include "common/base/hint.h"
#include "common/base/minmax.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/scan.h"

#include "adminctl/base/command.h"
#include "adminctl/base/partitions.h"
#include "adminctl/base/progress.h"
#include "adminctl/base/request.h"
#include "adminctl/messages/jobs.h"
#include "adminctl/records/message.h"

enum { OUTPUT_BYTES_MAX = 4 << 20, WAIT_MS = 100, NOTE_PAUSE_MS = 10000 };

struct stage {
    struct member member;
    const char *source;
    const char *target;
    const char *first_target; /* the stream of partition 0, by whose name frontd knows the topic */
    bool by_lines;
    bool drops_ttl;
    bool has_lifetimes;  /* some outputs need a table */
    struct buf headers;  /* struct rg_header */
    uint64_t event_ms;   /* of the current input */
    uint64_t ttl_ms;     /* what is left of its lifetime */
    struct buf messages; /* struct rg_message */
    uint64_t begun;      /* commits */
    uint64_t failed_commands;
    /* set by the library's thread */
    _Atomic uint64_t committed;
    _Atomic uint64_t refused;
    _Atomic uint64_t unknown;
    _Atomic uint64_t next_note_ms;
    _Atomic int error; /* that ends the stage */
    char detail[512];  /* of that error; read it only when no commit is open */
};

static uint64_t open_commits(const struct stage *self)
{
    return self->begun - self->committed - self->refused - self->unknown;
}

/* Would every message fail like this? Going on would only make dead letters of them all. */
static bool ends_the_stage(int error, const char *detail)
{
    switch (error) {
    case RG_ERR_FENCED: /* the target has a fence; otherwise another member has become active */
        return cause_is(CAUSE_OF_OUTPUT, span_of(detail));
    case RG_ERR_AUTH_FAILED:
    case RG_ERR_BAD_CONFIG:
    case RG_ERR_BAD_REQUEST:
    case RG_ERR_DENIED:
    case RG_ERR_ENSURE_FIRST:
    case RG_ERR_NOT_FOUND:
    case RG_ERR_STREAM_CHANGED:
    case RG_ERR_STREAM_DELETED:
    case RG_ERR_UNSUPPORTED:
    case RG_ERR_USAGE:
        return true;
    default:
        return false;
    }
}

/* Runs on the library's thread, or on ours if a commit was refused at once. */
static void on_committed(void *ud, int result)
{
    struct stage *self = ud;
    if (result == 0) {
        self->committed++;
        return;
    }
    const char *detail = rg_last_error(self->member.ctl->client);
    uint64_t now_ms = ctl_now_ms();
    int none = 0;
    if (ends_the_stage(result, detail)) {
        if (atomic_compare_exchange_strong(&self->error, &none, result)) {
            (void) snprintf(self->detail, sizeof(self->detail), "%s", detail);
        }
    } else if (now_ms >= self->next_note_ms) {
        self->next_note_ms = now_ms + NOTE_PAUSE_MS;
        if (result == RG_ERR_TIMEOUT) {
            ctl_note("a commit has no answer: it is stored, or its messages come again. Do "
                     "not repeat it. See `%s`",
                     HINT("adminctl stream info %s", self->source));
        } else {
            ctl_note("a commit was refused, and its messages come again: %s: %s",
                     rg_error_name(result), detail);
        }
    }
    atomic_fetch_add(result == RG_ERR_TIMEOUT ? &self->unknown : &self->refused, 1);
}

static void add_output(struct stage *self, struct rg_message message, const void *data, size_t size)
{
    message.payload = (struct rg_bytes){data, size};
    buf_append(&self->messages, (struct span){(const uint8_t *) &message, sizeof(message)});
}

static void add_header(struct stage *self, struct rg_header header)
{
    buf_append(&self->headers, span_make(&header, sizeof(header)));
}

/* The output expires when its input does. */
static void copy_lifetime(struct stage *self, const struct rg_record *record)
{
    self->has_lifetimes |= rg_record_ttl_ms(record, NULL) || rg_record_replaces(record);
    if (rg_record_ttl_ms(record, &self->ttl_ms)) {
        uint64_t age_ms = (max_u64(clock_real_us(), record->ts_us) - record->ts_us) / 1000;
        self->ttl_ms -= self->ttl_ms != 0 ? min_u64(age_ms, self->ttl_ms - 1) : 0; /* 0: never */
        add_header(self, rg_with_ttl_ms(&self->ttl_ms));
    }
    if (rg_record_replaces(record)) {
        add_header(self, rg_with_replaces());
    }
}

/* Collect the headers and the other fields that outputs take from their input. */
static void copy_fields(struct stage *self, const struct rg_record *record)
{
    struct rg_header header;
    buf_reset(&self->headers);
    for (size_t cursor = 0; rg_record_header(record, &cursor, &header);) {
        add_header(self, header);
    }
    if (rg_record_event_ms(record, &self->event_ms)) {
        add_header(self, rg_with_event_ms(&self->event_ms));
    }
    if (rg_record_priority(record) != 0) {
        add_header(self, rg_with_priority(rg_record_priority(record)));
    }
    if (!self->drops_ttl) {
        copy_lifetime(self, record);
    }
}

static struct rg_output outputs_of(struct stage *self, const struct rg_record *record,
                                   struct span printed)
{
    /* A command cannot print a tombstone. Without one, the target would keep the deleted value. */
    bool is_copy = self->member.command == NULL ||
                   (rg_record_is_null(record) && record->key.size != 0 && printed.size == 0);
    copy_fields(self, record);
    if (is_copy && rg_record_is_null(record)) {
        add_header(self, rg_with_null());
    }
    const struct rg_message model = {.key = record->key,
                                     .headers = (const void *) self->headers.data,
                                     .header_count = self->headers.size / sizeof(struct rg_header)};
    buf_reset(&self->messages);
    if (is_copy) {
        add_output(self, model, record->payload.data, record->payload.size);
    }
    for (size_t at = 0; at < printed.size;) {
        const uint8_t *begin = printed.data + at;
        size_t size = printed.size - at;
        const uint8_t *end = self->by_lines ? memchr(begin, '\n', size) : NULL;
        size = end != NULL ? (size_t) (end - begin) : size;
        add_output(self, model, begin, size);
        at += size + 1;
    }
    return (struct rg_output){self->first_target, (const void *) self->messages.data,
                              self->messages.size / sizeof(model)};
}

/* `printed`: the output of the record's command. */
static void commit(struct stage *self, const struct rg_record *record, struct span printed)
{
    const struct rg_output output = outputs_of(self, record, printed);
    const struct rg_txn txn = {&record->offset, 1, &output, output.count > 0 ? 1 : 0};
    self->begun++;
    int result = rg_commit_async(self->member.consumer, &txn, on_committed, self);
    if (result != 0) {
        on_committed(self, result);
    }
}

static int settle(struct stage *self, const struct job *job)
{
    const struct rg_record *record = &job->record;
    struct rg_nack nack = {.uncounted = true};
    self->member.has_failed |= job->task.outcome != TASK_DONE;
    if (job->is_stale) {
        return 0;
    }
    if (job->task.outcome == TASK_DONE) {
        commit(self, record, buf_span(&job->task.output));
        return 0;
    }
    if (job->task.outcome == TASK_FAILED) {
        nack = (struct rg_nack){.delay_ms = member_retry_ms(&self->member, record),
                                .reason = job->reason};
        self->failed_commands++;
        if (record->attempt <= 1 || self->failed_commands == 1) {
            ctl_note("offset %llu: %s; the message comes again%s",
                     (unsigned long long) member_place(&self->member, record->offset).offset,
                     nack.reason, self->member.is_ordered ? ", and later ones wait for it" : "");
        }
    }
    return rg_nack_with(self->member.consumer, record->offset, record->offset, &nack);
}

static bool is_over(const struct stage *self)
{
    return self->error != 0 || message_is_stopped() || self->committed >= self->member.count;
}

/* The open commits may be enough for --count. */
static bool wants_more(const struct stage *self)
{
    return self->member.count == UINT64_MAX ||
           self->begun - self->refused - self->unknown < self->member.count;
}

/* One command runs at a time, so that the outputs keep the order of their messages. */
static int run_all(struct stage *self)
{
    const struct jobs_options options = {.output_max = OUTPUT_BYTES_MAX};
    struct jobs *jobs = jobs_new(&self->member, options);
    int result = 0;
    while (result == 0 && !jobs_are_idle(jobs) && (!is_over(self) || jobs_are_running(jobs))) {
        const struct job *job = NULL;
        result = jobs_next(jobs, wants_more(self) ? 1 : 0, &job);
        if (result == 0) {
            result = settle(self, job);
        }
        if (open_commits(self) > 0) { /* their messages may come again */
            jobs_pause(jobs, 0);
        }
        result = result == RG_ERR_AGAIN ? 0 : result;
    }
    self->member.was_idle = jobs_are_idle(jobs);
    jobs_destroy(&jobs);
    return result;
}

static int copy_all(struct stage *self)
{
    struct member *member = &self->member;
    struct progress progress;
    uint64_t now_ms = ctl_now_ms();
    uint64_t busy_ms = now_ms;
    int result = 0;
    progress_start(&progress, "processed", 0, member->rate);
    while (result == 0 && !is_over(self)) {
        struct rg_record record;
        result = RG_ERR_AGAIN;
        if (wants_more(self)) {
            result = rg_consumer_next(member->consumer, WAIT_MS, &record);
        } else {
            (void) poll(NULL, 0, 1);
        }
        bool has_record = result == 0;
        if (has_record) {
            commit(self, &record, (struct span){0});
            progress_step(&progress, 1);
        }
        now_ms = ctl_now_ms();
        result = result == RG_ERR_AGAIN ? 0 : result;
        if (has_record || open_commits(self) > 0) {
            busy_ms = now_ms;
        } else if (member->idle_ms > 0 && now_ms - busy_ms >= member->idle_ms) {
            member->was_idle = true;
            break;
        }
    }
    (void) progress_stop(&progress);
    return result;
}

/* Without this check, each start with a mistyped or forbidden target would count as a failure of
 * the first messages. Other errors are ignored: who may only publish to it cannot describe it. */
static int check_target(struct stage *self)
{
    struct ctl *ctl = self->member.ctl;
    struct rg_stream_info info;
    LOCAL_BUF(resource);
    LOCAL_MESSAGE(Railgun__AccessOk, answer);
    buf_printf(&resource, "stream:%s", self->first_target);
    Railgun__Access request = {MESSAGE(access), WITH(op, RAILGUN__ACCESS__OP__CAN),
                               .verb = borrowed("pub"), .resource = borrowed(buf_text(&resource))};
    (void) ASK(ctl, &request, NULL, &answer);
    bool is_denied = answer != NULL && !answer->allowed;
    int error =
        is_denied ? RG_ERR_DENIED : rg_stream_describe(ctl->client, self->first_target, &info);
    int code = 0;
    if (is_denied || error == RG_ERR_NOT_FOUND || error == RG_ERR_STREAM_DELETED ||
        error == RG_ERR_BAD_REQUEST) {
        code = ctl_fail(ctl, error, is_denied ? answer->reason : rg_last_error(ctl->client),
                        "cannot publish to stream '%s'", self->target);
    }
    return code;
}

/* --partition is about the source. Outputs go to the whole target. */
static int check_loop(struct stage *self)
{
    struct ctl *ctl = self->member.ctl;
    const struct partitions *source = ctl->partitions;
    uint32_t at = 0;
    uint32_t count = 0;
    int result = partitions_count(ctl, self->target, &count);
    if ((source->is_whole && partitions_number(source->topic, self->target, &at) &&
         at < source->count) ||
        (partitions_number(self->target, self->source, &at) && at < count)) {
        return ctl_usage("pipe: the target must not be the source");
    }
    return result;
}

/* Returns an exit code. */
static int run(struct stage *self)
{
    struct member *member = &self->member;
    struct ctl *ctl = member->ctl;
    int result = ctl_connect(ctl);
    if (result != 0) {
        return result;
    }
    result = check_loop(self);
    if (result != 0) {
        return result;
    }
    result = check_target(self);
    if (result != 0) {
        return result;
    }
    result = member_join(member, RG_CONSUME_TRANSACTIONAL);
    if (result != 0) {
        return result;
    }
    if (member->command != NULL) {
        member_describe(member);
    }
    result = member->command != NULL ? run_all(self) : copy_all(self);
    while (open_commits(self) > 0) { /* each has a deadline */
        (void) poll(NULL, 0, 1);
    }
    member_leave(member, result);
    ctl_note("committed %llu, refused %llu, unknown %llu, failed commands %llu",
             (unsigned long long) self->committed, (unsigned long long) self->refused,
             (unsigned long long) self->unknown, (unsigned long long) self->failed_commands);
    if (self->error != 0) {
        bool may_lack_table = self->error == RG_ERR_BAD_REQUEST && self->has_lifetimes;
        return ctl_fail_with(self->error, self->detail,
                             may_lack_table ? "only in a table can records expire. To keep them "
                                              "in another stream, add --drop-ttl"
                                            : NULL,
                             "the stage cannot commit");
    }
    member->has_failed |= self->refused + self->unknown != 0;
    return member_report(member, result);
}

static struct stage stage = {.member = {.verb = "pipe", .count = UINT64_MAX, .needs_all = true}};
static const struct option_spec pipe_specs[] = {
    {"to", 0, OPTION_TEXT, &stage.target, "TARGET", "the stream for the outputs; it must exist"},
    {"exec", 'e', OPTION_TEXT, &stage.member.command, "CMD",
     "run CMD for each message (payload on its input); what it prints becomes one record, and "
     "no output only acknowledges the message"},
    {"lines", 0, OPTION_FLAG, &stage.by_lines, NULL,
     "with --exec: each printed line becomes a record, without its line end"},
    {"drop-ttl", 0, OPTION_FLAG, &stage.drops_ttl, NULL,
     "outputs do not expire with their messages; needed for these if TARGET is no table"},
    MEMBER_OPTIONS(&stage.member),
};

static int cmd_pipe(struct ctl *ctl)
{
    stage.member.ctl = ctl;
    stage.source = ctl->arguments[0];
    if (stage.member.group == NULL || stage.target == NULL) {
        return ctl_usage("pipe: %s is missing", stage.target == NULL ? "--to TARGET" : "-g GROUP");
    }
    static char first[NAME_SIZE_MAX + 1];
    stage.first_target = strlen(stage.target) <= NAME_SIZE_MAX
                             ? partitions_name(stage.target, 0, first)
                             : stage.target;
    if (strcmp(stage.source, stage.first_target) == 0) {
        return ctl_usage("pipe: the target must not be the source");
    }
    int code = member_check(&stage.member) != 0 ? CTL_USAGE : run(&stage);
    buf_release(&stage.headers);
    buf_release(&stage.messages);
    return code;
}

const struct command pipe_commands[] = {
    {.usage = "adminctl pipe SOURCE -g GROUP --to TARGET [--exec CMD [--lines]] [options]",
     .summary = "consume from one stream and publish to another, exactly once",
     .help = "Copy the messages of a group to another stream, or what a command prints for each of "
             "them. A message is acknowledged together with its outputs, so they are stored "
             "exactly once, even if this program or a server is killed. Outputs have the key, the "
             "headers, the priority and the expiry of their message. A tombstone stays one, unless "
             "the command prints something for it. Runs until Ctrl-C.\nThe command may run more "
             "than once for a message. If it fails or takes longer than --max-work, the message is "
             "delivered again later. With --idle, the exit code is 1 if such a message is left, or "
             "has become a dead letter.",
     OPTIONS(pipe_specs),
     .needs = "lines:exec",
     PARTITIONS(.runs_once = true, .positions = "from"),
     .run = cmd_pipe},
    {0},
};
