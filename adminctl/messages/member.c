/* member: a consumer of a group for `consume` and `pipe`. Owns the consumer; never acknowledges. */
#include "adminctl/messages/member.h"

#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <sys/eventfd.h>

#include "client/consume/wakeup.h"
#include "common/base/backoff.h"
#include "common/base/hash.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/base/str.h"
#include "common/store/fs.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/message.h"

#include "adminctl/base/partitions.h"
#include "adminctl/base/request.h"
#include "adminctl/records/message.h"

enum { RETRY_FIRST_MS = 100, RETRY_MAX_MS = 60000 };
enum { TURN_MESSAGES = 256, TOPIC_PREFETCH_BYTES = 16 << 20 };

/* What happens to all partitions is said once. */
static void tell(struct member *self, const char *text)
{
    uint64_t hash = hash_bytes(span_of(text), 0);
    if (self->lane_count == 1 || hash != self->last_event) {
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
    struct member_lane *lane = ud;
    struct member *self = lane->member;
    (void) consumer;
    if (event->type == RG_EVENT_CLOSED && event->code != 0) {
        atomic_store(&self->closed_code, event->code); /* printed once, when the command ends */
    }
    if (event->type == RG_EVENT_UP || event->type == RG_EVENT_DOWN) {
        lane->is_down = event->type == RG_EVENT_DOWN;
        lane->is_paused = false; /* a pause that lasts is announced again */
    } else if (event->type == RG_EVENT_PAUSED || event->type == RG_EVENT_RESUMED) {
        lane->is_paused = event->type == RG_EVENT_PAUSED;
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
    if (event->first != 0) {
        buf_printf(&text, " [%llu, %llu]", (unsigned long long) event->first,
                   (unsigned long long) event->last);
    }
    if (event->first != 0 && self->lane_count > 1) {
        buf_printf(&text, " of partition %u", (unsigned) lane->partition);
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
    options->strict = true;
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

static int join_lane(struct member_lane *lane, const char *stream, unsigned flags)
{
    struct member *self = lane->member;
    struct rg_client *client = self->ctl->client;
    self->options.on_event = on_event;
    self->options.ud = lane;
    int result = rg_consume_with(client, stream, self->group, &self->options, self->filter, flags,
                                 &lane->consumer);
    if (result == RG_OK && self->command == NULL) { /* jobs.c limits commands */
        result = rg_consumer_limit_work(lane->consumer, (uint32_t) self->max_work_ms);
    }
    if (result == RG_ERR_DIFFERS && self->group != NULL) {
        return ctl_fail_with(result, rg_last_error(client),
                             "compare with `adminctl group info`; leave the option out, or use "
                             "another group",
                             "cannot join group '%s' of stream '%s'", self->group, stream);
    }
    if (result < 0) {
        return ctl_fail(self->ctl, result, rg_last_error(client),
                        "cannot join group '%s' of stream '%s'", or_empty(self->group), stream);
    }
    if (self->lane_count > 1 || self->command != NULL) {
        consumer_set_wakeup(lane->consumer, on_arrival, self);
    }
    return 0;
}

/* The library's default suits all but commands in an exclusive group, where each nack or takeover
 * would cost thousands of messages an attempt. Partitions share what is fetched ahead. */
static void choose_prefetch(struct member *self, const char *stream)
{
    struct rg_consume_options *options = &self->options;
    if (options->prefetch_messages != 0) {
        options->prefetch_messages = (uint32_t) max_u64(self->prefetch / self->lane_count, 1);
    } else if (self->command != NULL) {
        self->is_exclusive = strcmp(or_empty(self->mode), "exclusive") == 0; /* if it is new */
        member_describe(self, stream);
        options->prefetch_messages = self->is_exclusive ? 1 : 0;
    }
    if (self->lane_count > 1) {
        options->prefetch_bytes = TOPIC_PREFETCH_BYTES / max_u64(self->lane_count, 4);
    }
}

struct backlog {
    bool is_known;
    uint64_t waiting; /* messages that no member has */
    uint64_t dead;
};

static struct backlog count_backlog(const struct member *self)
{
    const struct partitions *chosen = self->ctl->partitions;
    struct backlog sum = {.is_known = self->group != NULL};
    for (uint32_t i = 0; self->group != NULL && i < self->lane_count; i++) {
        LOCAL_MESSAGE(Railgun__DescribeOk, answer);
        if (ask_describe(self->ctl, PARTITION_NAME(chosen->topic, chosen->current + i), self->group,
                         NULL, &answer) != 0) {
            sum.is_known = false;
            continue;
        }
        sum.waiting += answer->group->lag - min_u64(answer->group->in_flight, answer->group->lag);
        sum.dead += answer->group->dead;
    }
    return sum;
}

int member_join(struct member *self, const char *stream, unsigned flags)
{
    const struct partitions *chosen = self->ctl->partitions;
    self->wakeup = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (self->wakeup < 0) {
        return ctl_refuse(RG_ERR_IO, "cannot wait for messages: %s", strerror(errno));
    }
    self->lane_count = chosen->is_whole ? chosen->count : 1;
    self->lanes = MEM_NEW_ARRAY(self->lane_count, struct member_lane);
    self->dead_before = self->idle_ms != 0 ? count_backlog(self).dead : 0;
    choose_prefetch(self, stream);
    for (uint32_t i = 0; i < self->lane_count; i++) {
        self->lanes[i] = (struct member_lane){.member = self, .partition = chosen->current + i};
        int result = join_lane(
            &self->lanes[i],
            chosen->count > 1 ? PARTITION_ADDRESS(chosen->topic, chosen->count, chosen->current + i)
                              : stream,
            flags);
        if (result != 0) {
            member_leave(self, result);
            return result;
        }
    }
    message_catch_stop();
    return 0;
}

static int take_next(struct member *self, uint32_t timeout_ms, struct rg_record *ret_record)
{
    int result = RG_ERR_AGAIN;
    for (uint32_t i = 0; i < self->lane_count && result == RG_ERR_AGAIN; i++) {
        self->current = &self->lanes[self->lane];
        result = rg_consumer_next(self->current->consumer, timeout_ms, ret_record);
        if (result != 0 || ++self->taken == TURN_MESSAGES) {
            self->lane = (self->lane + 1) % self->lane_count;
            self->taken = 0;
        }
    }
    return result;
}

int member_next(struct member *self, uint32_t timeout_ms, struct rg_record *ret_record)
{
    struct pollfd arrival = {.fd = self->wakeup, .events = POLLIN};
    eventfd_t wakeups = 0;
    if (self->lane_count == 1 || timeout_ms == 0) {
        return take_next(self, timeout_ms, ret_record);
    }
    (void) eventfd_read(self->wakeup, &wakeups); /* there may be none */
    int result = take_next(self, 0, ret_record);
    return result == RG_ERR_AGAIN && poll(&arrival, 1, (int) timeout_ms) > 0
               ? take_next(self, 0, ret_record)
               : result;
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
    for (uint32_t i = 0; i < self->lane_count; i++) {
        const struct member_lane *lane = &self->lanes[i];
        self->obstacle = lane->is_down     ? RG_ERR_CLOSED
                         : lane->is_paused ? RG_ERR_PAUSED
                                           : self->obstacle;
    }
    /* If the server has closed one partition's consumer, the others still leave in order. */
    bool drains = result == 0 || (result == RG_ERR_CLOSED && self->lane_count > 1);
    for (uint32_t i = 0; i < self->lane_count; i++) {
        if (!drains || rg_consumer_drain(self->lanes[i].consumer, 0) != 0) {
            rg_consumer_close(&self->lanes[i].consumer);
        }
    }
    for (uint32_t i = 0; i < self->lane_count; i++) {
        struct rg_record record;
        int error = self->lanes[i].consumer != NULL ? 0 : RG_ERR_CLOSED;
        while (error == 0 || error == RG_ERR_AGAIN) {
            error = rg_consumer_next(self->lanes[i].consumer, 100, &record);
        }
        rg_consumer_close(&self->lanes[i].consumer);
    }
    fs_close(self->wakeup);
    MEM_FREE(self->lanes);
    self->current = NULL;
}

/* That no message has come for a while does not prove that none is left. */
static int report_idle(const struct member *self)
{
    if (self->obstacle == RG_ERR_PAUSED) {
        return ctl_fail_with(self->obstacle, "the group is paused", "see `adminctl group info`",
                             "messages may be left");
    }
    if (self->obstacle != 0) {
        return ctl_fail_with(self->obstacle, "the connection or the stream's leader is lost",
                             "see `adminctl cluster status`", "messages may be left");
    }
    if (!self->has_failed) {
        return CTL_OK;
    }
    struct backlog left = count_backlog(self);
    if (!left.is_known) {
        return ctl_refuse(RG_ERR_IO, "some messages have failed, and may be left");
    }
    uint64_t died = left.dead - min_u64(self->dead_before, left.dead);
    return left.waiting + died == 0
               ? CTL_OK
               : ctl_refuse(RG_ERR_IO,
                            "not done: after failures, %" PRIu64
                            " messages still wait, and %" PRIu64 " have become dead letters",
                            left.waiting, died);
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
