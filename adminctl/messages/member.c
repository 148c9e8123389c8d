/* member: a consumer of a group for `consume` and `pipe`. Owns the consumer; never acknowledges. */
#include "adminctl/messages/member.h"

#include <errno.h>
#include <inttypes.h>
#include <sys/eventfd.h>

#include "client/consume/wakeup.h"
#include "common/base/backoff.h"
#include "common/base/hash.h"
#include "common/base/minmax.h"
#include "common/base/str.h"
#include "common/store/fs.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/message.h"

#include "adminctl/base/partitions.h"
#include "adminctl/base/request.h"
#include "adminctl/records/message.h"

enum { RETRY_FIRST_MS = 100, RETRY_MAX_MS = 60000 };

struct rg_place member_place(const struct member *self, uint64_t position)
{
    const struct partitions *chosen = self->ctl->partitions;
    return chosen->wants_whole ? rg_place_of(self->ctl->client, self->stream, position)
                               : (struct rg_place){chosen->current, position};
}

/* What happens to all partitions is said once. */
static void tell(struct member *self, const char *text)
{
    uint64_t hash = hash_bytes(span_of(text), 0);
    if (!self->ctl->partitions->is_whole || hash != self->last_event) {
        ctl_note("%s", text);
    }
    self->last_event = hash;
}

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
    if (event->type == RG_EVENT_CLOSED && event->code != 0) {
        atomic_store(&self->closed_code, event->code); /* printed once, when the command ends */
    }
    if (event->type == RG_EVENT_UP || event->type == RG_EVENT_DOWN) {
        self->is_down = event->type == RG_EVENT_DOWN;
        self->is_paused = false; /* a pause that lasts is announced again */
    } else if (event->type == RG_EVENT_PAUSED || event->type == RG_EVENT_RESUMED) {
        self->is_paused = event->type == RG_EVENT_PAUSED;
    } else if (event->type == RG_EVENT_CORRUPT) {
        self->has_skipped = true;
    }
    if (event->type == RG_EVENT_UP || (size_t) event->type >= sizeof(names) / sizeof(names[0]) ||
        names[event->type] == NULL) {
        return;
    }
    if (event->type == RG_EVENT_DOWN && event->code == RG_ERR_GOING_AWAY) {
        tell(self, STR_FORMAT(512, "reconnecting: %s", event->detail)); /* planned, so no error */
        return;
    }
    LOCAL_BUF(text);
    buf_append_text(&text, names[event->type]);
    struct rg_place first = member_place(self, event->first);
    if (event->first != 0) {
        buf_printf(&text, " [%" PRIu64 ", %" PRIu64 "]", first.offset,
                   member_place(self, event->last).offset);
    }
    if (event->first != 0 && self->ctl->partitions->is_whole) {
        buf_printf(&text, " of partition %" PRIu32, first.partition);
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
    tell(self, buf_text(&text));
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
    if (self->from != NULL && ctl_start_parse(self->from, &options->start) < 0) {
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
    options->prefetch_messages = (uint32_t) self->prefetch;
    if (self->command != NULL && self->max_work_ms == 0 && options_has(span_of("timeout"))) {
        ctl_note(
            "--timeout is the wait for a server's answer. To limit the command, use --max-work");
    }
    return 0;
}

static void on_arrival(void *ud)
{
    const struct member *self = ud;
    (void) eventfd_write(self->wakeup, 1); /* it fails only far above 0 */
}

/* The library's default suits all but commands in an exclusive group, where each nack or takeover
 * would cost thousands of messages an attempt. */
static void choose_prefetch(struct member *self)
{
    const struct partitions *chosen = self->ctl->partitions;
    if (self->prefetch == 0 && self->command != NULL) {
        self->is_exclusive = strcmp(or_empty(self->mode), "exclusive") == 0; /* if it is new */
        member_describe(self);
        uint64_t partitions = chosen->is_whole ? chosen->count : 1;
        self->options.prefetch_messages =
            self->is_exclusive ? (uint32_t) min_u64(partitions, max_u64(self->concurrency, 1)) : 0;
    }
}

/* For a topic, the answer has sums. Returns NULL after any error. */
static Railgun__DescribeOk *describe(const struct member *self, bool only_settings)
{
    Railgun__DescribeOk *answer = NULL;
    Railgun__Describe request = {MESSAGE(describe),
                                 WITH(kind, RAILGUN__KIND__KIND_GROUP),
                                 .name = borrowed(self->stream),
                                 .group = borrowed(self->group),
                                 WITH(scope, RAILGUN__SCOPE__SCOPE_TOPIC),
                                 UNLESS_0(only_settings, only_settings)};
    if (self->group != NULL && ASK_QUIETLY(self->ctl, &request, &answer, NULL) == 0 &&
        answer->group == NULL) {
        SCAN_FREE(&answer);
    }
    return answer;
}

static int open_consumer(struct member *self, const char *stream, unsigned flags)
{
    struct rg_client *client = self->ctl->client;
    const char *name = self->ctl->arguments[0];
    self->options.on_event = on_event;
    self->options.ud = self;
    int result = rg_consume_pinned(client, stream, self->stream_id, self->group, &self->options,
                                   self->filter, flags, &self->consumer);
    if (result == RG_OK && self->command == NULL) { /* jobs.c limits commands */
        result = rg_consumer_limit_work(self->consumer, (uint32_t) self->max_work_ms);
    }
    if (result == RG_ERR_DIFFERS && self->group != NULL) {
        return ctl_fail_with(result, rg_last_error(client),
                             "compare with `adminctl group info`; leave the option out, or use "
                             "another group",
                             "cannot join group '%s' of stream '%s'", self->group, name);
    }
    if (result < 0) {
        return CTL_FAIL_CALL(self->ctl, result, "cannot join group '%s' of stream '%s'",
                             or_empty(self->group), name);
    }
    if (self->command != NULL) {
        consumer_set_wakeup(self->consumer, on_arrival, self);
    }
    return 0;
}

/* Only in an exclusive group do members wait for their turn. Returns 0 or an exit code. */
static int check_priority(const struct member *self)
{
    LOCAL_MESSAGE(Railgun__DescribeOk, answer);
    answer = self->priority != 0 ? describe(self, true) : NULL;
    const Railgun__GroupSpec *spec = answer != NULL ? answer->group->spec : NULL;
    return spec != NULL && spec->mode != RAILGUN__GROUP_SPEC__MODE__MODE_EXCLUSIVE
               ? ctl_usage("%s: --priority needs an exclusive group", self->verb)
               : 0;
}

static void close_consumer(struct member *self, int result)
{
    struct rg_record record;
    int error = result == 0 ? rg_consumer_drain(self->consumer, 0) : result;
    while (error == 0 || error == RG_ERR_AGAIN) {
        error = rg_consumer_next(self->consumer, 100, &record);
    }
    rg_consumer_close(&self->consumer);
}

/* The last N records count in each partition, so a new group is started in each of them. */
static int start_in_each(struct member *self, unsigned flags)
{
    const struct partitions *chosen = self->ctl->partitions;
    if (!chosen->is_whole || self->options.start.at != RG_START_LAST_N || self->group == NULL) {
        return 0;
    }
    int result = 0;
    for (uint32_t i = 0; result == 0 && i < chosen->count; i++) {
        result = open_consumer(self, PARTITION_ADDRESS(chosen->topic, chosen->count, i), flags);
        close_consumer(self, result);
    }
    self->options.start = (struct rg_start){0};
    return result;
}

int member_join(struct member *self, unsigned flags)
{
    LOCAL_MESSAGE(Railgun__DescribeOk, before);
    static char address[PARTITIONS_ADDRESS_SIZE];
    const struct partitions *chosen = self->ctl->partitions;
    /* A plain stream may get more partitions, of which --partition 0 wants none. */
    self->stream = chosen->exists || !chosen->wants_whole
                       ? partitions_address(chosen->topic, chosen->wants_whole ? 1 : UINT32_MAX,
                                            chosen->current, address)
                       : chosen->topic;
    self->wakeup = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (self->wakeup < 0) {
        return ctl_refuse(RG_ERR_IO, "cannot wait for messages: %s", strerror(errno));
    }
    before = self->needs_all && self->idle_ms != 0 ? describe(self, false) : NULL;
    self->dead_before = before != NULL ? before->group->dead : 0;
    choose_prefetch(self);
    int result = start_in_each(self, flags);
    result = result != 0 ? result : open_consumer(self, self->stream, flags);
    if (result != 0) {
        member_leave(self, result);
        return result;
    }
    result = check_priority(self);
    if (result != 0) {
        member_leave(self, 0);
        return result;
    }
    message_catch_stop();
    return 0;
}

void member_describe(struct member *self)
{
    LOCAL_MESSAGE(Railgun__DescribeOk, answer);
    answer = !self->options.ephemeral ? describe(self, true) : NULL;
    if (answer == NULL) {
        return;
    }
    const Railgun__GroupSpec *spec = answer->group->spec;
    if (spec != NULL) {
        self->is_exclusive = spec->mode == RAILGUN__GROUP_SPEC__MODE__MODE_EXCLUSIVE;
        self->is_ordered =
            self->is_exclusive && spec->order == RAILGUN__GROUP_SPEC__ORDER__ORDER_STRICT;
        self->has_backoff = spec->n_backoff_ms > 0;
        self->lacks_dead_letters =
            or_empty(spec->gateway)[0] == '\0' && /* a gateway may discard what is rejected */
            (spec->dlq == NULL || or_empty(spec->dlq->stream)[0] == '\0');
    }
}

uint64_t member_retry_ms(const struct member *self, const struct rg_record *record)
{
    unsigned failures_before = record->attempt > 0 ? record->attempt - 1 : 0;
    return self->has_backoff ? RG_BACKOFF
                             : backoff_after(failures_before, RETRY_FIRST_MS, RETRY_MAX_MS);
}

void member_leave(struct member *self, int result)
{
    self->obstacle = self->is_down ? RG_ERR_CLOSED : self->is_paused ? RG_ERR_PAUSED : 0;
    close_consumer(self, result);
    fs_close(self->wakeup);
}

/* That no message has come for a while does not prove that none is left. */
static int report_idle(const struct member *self)
{
    LOCAL_MESSAGE(Railgun__DescribeOk, answer);
    if (self->obstacle == RG_ERR_CLOSED) {
        return ctl_fail_with(self->obstacle, "the connection or the stream's leader is lost",
                             "see `adminctl cluster status`", "messages may be left");
    }
    if (self->obstacle == 0 && !self->has_failed) {
        return CTL_OK;
    }
    answer = describe(self, false);
    const Railgun__GroupInfo *info = answer != NULL ? answer->group : NULL;
    if (self->obstacle == RG_ERR_PAUSED && (info == NULL || info->lag != 0)) {
        return ctl_fail_with(self->obstacle, "the group is paused", "see `adminctl group info`",
                             "messages are left");
    }
    if (info == NULL) {
        return ctl_refuse(RG_ERR_IO, "some messages have failed, and may be left");
    }
    uint64_t waiting = info->lag - min_u64(info->in_flight, info->lag);
    if (waiting != 0) {
        return ctl_refuse(RG_ERR_IO, "not done: after failures, %" PRIu64 " messages still wait",
                          waiting);
    }
    if (self->needs_all && info->dead > self->dead_before) {
        return ctl_refuse(RG_ERR_IO, "not done: %" PRIu64 " messages have become dead letters",
                          info->dead - self->dead_before);
    }
    return CTL_OK;
}

int member_report(struct member *self, int result)
{
    int closed_code = atomic_load(&self->closed_code);
    if (closed_code == RG_ERR_TIMEOUT) {
        return ctl_fail_with(closed_code, "the server was lost during the drain",
                             "consume again: finished messages may come again",
                             "the acknowledgements are not confirmed");
    }
    if (result == RG_ERR_CLOSED && closed_code < 0) {
        return ctl_fail(self->ctl, closed_code,
                        closed_code == RG_ERR_TOO_LARGE
                            ? "the next record is larger than limits.frame of frontd"
                            : "the server closed the consumer: was the group or stream deleted?",
                        "consuming ended");
    }
    if (result < 0) {
        return CTL_FAIL_CALL(self->ctl, result, "consuming ended");
    }
    if (self->has_skipped) {
        return ctl_fail(self->ctl, RG_ERR_CORRUPT, NULL, "damaged records were skipped");
    }
    return self->was_idle ? report_idle(self) : CTL_OK;
}
