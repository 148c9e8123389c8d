/* member: a consumer of a group for `consume` and `pipe`. Owns the consumer; never acknowledges. */
#include "adminctl/messages/member.h"

#include "common/base/backoff.h"
#include "common/base/str.h"
#include "common/wire/client.pb-c.h"

#include "adminctl/base/request.h"
#include "adminctl/records/exec.h"
#include "adminctl/records/message.h"

enum { RETRY_FIRST_MS = 100, RETRY_MAX_MS = 60000, USUAL_PREFETCH = 4096 };
enum { COMMAND_DRAIN_MS = 600 * 1000 }; /* the longest that a server allows */

static void on_event(void *ud, struct rg_consumer *consumer, const struct rg_event *event)
{
    static const char *const names[] = {
        [RG_EVENT_UP] = "attached again",
        [RG_EVENT_DOWN] = "connection lost; reconnecting",
        [RG_EVENT_GAP] = "GAP: offsets were removed",
        [RG_EVENT_CORRUPT] = "CORRUPT: offsets are damaged and skipped",
        [RG_EVENT_FULL] = "FULL: no new messages because of max_holes, max_delayed or max_waiting",
        [RG_EVENT_ACTIVE] = "ACTIVE: this consumer gets the messages",
        [RG_EVENT_STANDBY] = "STANDBY: another consumer is active",
        [RG_EVENT_LOST] = "LOST: the in-memory group was lost and is created again",
        [RG_EVENT_DEADLINE] = "DEADLINE: not acknowledged in time, taken back",
        [RG_EVENT_PAUSED] = "PAUSED: nothing is delivered until the group is resumed",
        [RG_EVENT_RESUMED] = "RESUMED",
        [RG_EVENT_SEEK] = "SEEK: the position of the group was changed",
    };
    struct member *self = ud;
    (void) consumer;
    if (event->type == RG_EVENT_CLOSED) {
        atomic_store(&self->closed_code, event->code); /* printed once, when the command ends */
    }
    if (event->type == RG_EVENT_DIFFERS) { /* another filter is refused */
        ctl_note("warning: group '%s' exists and %s, so --mode %s%s%s has no effect", self->group,
                 event->detail, self->mode, self->order != NULL ? " --order " : "",
                 or_empty(self->order));
    }
    if (event->type == RG_EVENT_UP || (size_t) event->type >= sizeof(names) / sizeof(names[0]) ||
        names[event->type] == NULL) {
        return;
    }
    if (event->type == RG_EVENT_DOWN && event->code == RG_ERR_GOING_AWAY) {
        ctl_note("reconnecting: %s", event->detail); /* planned, so no error */
        return;
    }
    LOCAL_BUF(text);
    buf_append_text(&text, names[event->type]);
    if (event->first != 0) {
        buf_printf(&text, " [%llu, %llu]", (unsigned long long) event->first,
                   (unsigned long long) event->last);
    }
    if (event->epoch != 0) {
        buf_printf(&text, " (epoch %llu)", (unsigned long long) event->epoch);
    }
    if (event->code != 0) {
        buf_printf(&text, ": %s", rg_error_name(event->code));
    }
    if (event->detail != NULL && event->detail[0] != 0) {
        buf_printf(&text, ": %s", event->detail);
    }
    ctl_note("%s", buf_text(&text));
}

static int check_mode(struct member *self)
{
    const char *mode = or_empty(self->mode);
    const char *order = self->order;
    bool is_relaxed = order != NULL && strcmp(order, "relaxed") == 0;
    if (order != NULL && !is_relaxed && strcmp(order, "strict") != 0) {
        return ctl_usage("%s: --order is strict or relaxed, not '%s'", self->verb, order);
    }
    if (strcmp(mode, "exclusive") == 0) {
        self->options.mode = is_relaxed ? RG_MODE_EXCLUSIVE_RELAXED : RG_MODE_EXCLUSIVE;
    } else if (strcmp(mode, "shared") == 0 && order == NULL) {
        self->options.mode = RG_MODE_SHARED;
    } else if (strcmp(mode, "keyed") == 0 && order == NULL) {
        self->options.mode = RG_MODE_KEYED;
    } else if (self->mode != NULL || order != NULL) {
        return ctl_usage(
            "%s: --mode is shared, exclusive or keyed; --order is for exclusive groups",
            self->verb);
    }
    return 0;
}

int member_check(struct member *self)
{
    struct rg_consume_options *options = &self->options;
    if (check_mode(self) != 0) {
        return CTL_USAGE;
    }
    if (self->from != NULL && ctl_start_parse_group(self->from, &options->start) < 0) {
        return ctl_usage("%s: --from is " CTL_START_FORMS ", not '%s'", self->verb, self->from);
    }
    if (self->prefetch > UINT32_MAX || self->priority > UINT32_MAX) {
        return ctl_usage("%s: --prefetch and --priority are at most 4294967295", self->verb);
    }
    if (self->max_work_ms > UINT32_MAX) {
        return ctl_usage("%s: --max-work is at most 49 days", self->verb);
    }
    options->on_gap = (enum rg_on_gap) self->on_gap;
    options->priority = (uint32_t) self->priority;
    options->strict |= self->filter != NULL; /* a filter must never be ignored */
    if (self->prefetch > 0) {
        options->prefetch_messages = (uint32_t) self->prefetch;
    } else if (self->command != NULL) {
        options->prefetch_messages = 1;
    } else if (self->rate > 0 && self->rate < USUAL_PREFETCH) {
        options->prefetch_messages = (uint32_t) self->rate / 10 + 1;
    }
    return 0;
}

int member_join(struct member *self, const char *stream, unsigned flags)
{
    struct rg_client *client = self->ctl->client;
    self->options.on_event = on_event;
    self->options.ud = self;
    int result = rg_consume_with(client, stream, self->group, &self->options, self->filter, flags,
                                 &self->consumer);
    if (result == RG_OK) {
        result = rg_consumer_limit_work(self->consumer, (uint32_t) self->max_work_ms);
    }
    if (result == RG_ERR_DIFFERS && self->group != NULL) {
        return ctl_fail_with(result, "it exists with another filter or mode",
                             "compare with `adminctl group info`; leave the option out, or use "
                             "another group",
                             "cannot join group '%s' of stream '%s'", self->group, stream);
    }
    if (result < 0) {
        return ctl_fail(self->ctl, result, rg_last_error(client),
                        "cannot join group '%s' of stream '%s'", or_empty(self->group), stream);
    }
    message_catch_stop();
    return 0;
}

void member_describe(struct member *self, const char *stream)
{
    LOCAL_MESSAGE(Railgun__DescribeOk, answer);
    if (self->group == NULL || self->options.ephemeral ||
        ask_describe(self->ctl, stream, self->group, NULL, &answer) != 0) {
        return;
    }
    const Railgun__GroupSpec *spec = answer->group->spec;
    if (spec != NULL) {
        self->is_ordered = spec->mode == RAILGUN__GROUP_SPEC__MODE__MODE_EXCLUSIVE &&
                           spec->order == RAILGUN__GROUP_SPEC__ORDER__ORDER_STRICT;
        self->has_backoff = spec->n_backoff_ms > 0;
        self->lacks_dead_letters =
            spec->dlq == NULL || spec->dlq->stream == NULL || spec->dlq->stream[0] == 0;
    }
}

/* If we are killed before the command ends, the group must know that this was no crash. */
static void drain_if_stopped(void *consumer)
{
    if (message_is_stopped()) {
        (void) rg_consumer_drain(consumer, COMMAND_DRAIN_MS); /* member_leave gets the result */
    }
}

bool member_exec(const struct member *self, const struct rg_record *record, struct buf *output,
                 size_t output_max)
{
    LOCAL_BUF(key);
    const char *offset = STR_FORMAT(32, "%llu", (unsigned long long) record->offset);
    const char *attempt = STR_FORMAT(32, "%u", record->attempt);
    const char *epoch = STR_FORMAT(32, "%llu", (unsigned long long) record->epoch);
    buf_append(&key, (struct span){record->key.data, record->key.size});
    const struct exec_variable variables[] = {
        {"RAILGUN_OFFSET", offset},
        {"RAILGUN_ATTEMPT", attempt},
        {"RAILGUN_EPOCH", epoch},
        {"RAILGUN_NULL", rg_record_is_null(record) ? "true" : ""},
        {"RAILGUN_KEY", buf_text(&key)}};
    exec_on_signal(drain_if_stopped, self->consumer);
    bool is_done = exec_run(self->command, record->payload, variables, OPTIONS_COUNT(variables),
                            output, output_max);
    exec_on_signal(NULL, NULL);
    return is_done;
}

uint64_t member_retry_ms(const struct member *self, const struct rg_record *record)
{
    unsigned failures_before = record->attempt > 0 ? record->attempt - 1 : 0;
    return self->has_backoff ? RG_BACKOFF
                             : backoff_after(failures_before, RETRY_FIRST_MS, RETRY_MAX_MS);
}

void member_leave(struct member *self, int result)
{
    if (result == 0) {
        struct rg_record record;
        result = rg_consumer_drain(self->consumer, 0);
        while (result == 0 || result == RG_ERR_AGAIN) {
            result = rg_consumer_next(self->consumer, 100, &record);
        }
    }
    rg_consumer_close(&self->consumer);
}

int member_report(struct member *self, int result)
{
    int closed_code = atomic_load(&self->closed_code);
    if (result == RG_ERR_CLOSED && closed_code < 0) {
        return ctl_fail(self->ctl, closed_code,
                        closed_code == RG_ERR_TOO_LARGE
                            ? "the next record is larger than limits.frame of frontd"
                            : "the server closed the consumer: was the group or stream deleted?",
                        "consuming ended");
    }
    return result < 0 ? CTL_FAIL_CALL(self->ctl, result, "consuming ended") : CTL_OK;
}
