/* group_limits: reads a GroupSpec. Owns nothing. */
#include "logd/group/limits.h"

#include "common/base/err.h"
#include "common/base/minmax.h"
#include "common/gateways/jet_config.h"
#include "common/gateways/kafka_share.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/client.view.h"
#include "common/wire/settings.h"

enum { ISOLATE_MS_DEFAULT = 20000, RATE_PER_MS_DEFAULT = 1000 };
enum { QUEUE_DYING_MAX = 8192 }; /* not max_holes: each change of that list moves all its ranges */
enum { RATE_MAX = 1000000000, RATE_PER_MS_MAX = 86400000 }; /* so the bucket cannot overflow */

static const uint64_t backoff_default_ms[] = SPEC_GROUP_BACKOFF_DEFAULT;

static uint64_t or_default(uint64_t value, uint64_t standard)
{
    return value != 0 ? value : standard;
}

static void limits_complete(struct group_limits *self)
{
    self->in_flight_max = or_default(self->in_flight_max, SPEC_GROUP_MAX_IN_FLIGHT_DEFAULT);
    self->member_in_flight_max = or_default(self->member_in_flight_max, self->in_flight_max);
    self->holes_max = or_default(self->holes_max, SPEC_GROUP_MAX_HOLES_DEFAULT);
    self->dying_max = self->holes_max;
    self->delay_ms_max = GROUP_DELAY_MS_MAX;
    self->delayed_max = or_default(self->delayed_max, SPEC_GROUP_MAX_DELAYED_DEFAULT);
    self->waiting_max = or_default(self->waiting_max, SPEC_GROUP_MAX_WAITING_DEFAULT);
    self->drain_timeout_ms = or_default(self->drain_timeout_ms, SPEC_GROUP_DRAIN_TIMEOUT_DEFAULT);
    self->isolate_ms = or_default(self->isolate_ms, ISOLATE_MS_DEFAULT);
    if (self->backoff_count == 0) {
        self->backoff_count = sizeof backoff_default_ms / sizeof backoff_default_ms[0];
        for (uint32_t i = 0; i < self->backoff_count; i++) {
            self->backoff_ms[i] = backoff_default_ms[i];
        }
    }
    struct group_dlq_limits *dlq = &self->dlq;
    dlq->breaker_window_ms =
        or_default(dlq->breaker_window_ms, SPEC_GROUP_DLQ_BREAKER_WINDOW_DEFAULT);
    dlq->breaker_min = (uint32_t) or_default(dlq->breaker_min, SPEC_GROUP_DLQ_BREAKER_MIN_DEFAULT);
}

void group_limits_default(struct group_limits *self)
{
    *self = (struct group_limits){.jitter_percent = SPEC_GROUP_BACKOFF_JITTER_DEFAULT,
                                  .dlq.max_failed = SPEC_GROUP_DLQ_MAX_FAILED_DEFAULT};
    limits_complete(self);
}

/* The steps of the back-off. */
static void limits_read_backoff(struct group_limits *limits, struct view_list steps)
{
    for (uint64_t ms; limits->backoff_count < GROUP_BACKOFF_MAX && view_next_number(&steps, &ms);) {
        limits->backoff_ms[limits->backoff_count++] = min_u64(ms, GROUP_DELAY_MS_MAX);
    }
}

static void limits_read_weights(struct group_limits *limits, struct view_list weights)
{
    for (uint64_t weight;
         limits->weight_count < GROUP_WEIGHTS_MAX && view_next_number(&weights, &weight);) {
        limits->weights[limits->weight_count++] =
            (uint16_t) min_u64(max_u64(weight, 1), UINT16_MAX);
    }
}

static void limits_read_rate(struct group_limits *limits, const struct group_spec_view *group)
{
    limits->rate.count = min_u64(group->rate, RATE_MAX);
    limits->rate.per_ms =
        min_u64(or_default(group->rate_per_ms, RATE_PER_MS_DEFAULT), RATE_PER_MS_MAX);
    limits->is_slow = group->rate != 0 && limits->rate.count * 1000 < limits->rate.per_ms;
    /* After a slow answer, pushd would post all that it has got meanwhile without a pause. */
    if (group->rate != 0 &&
        push_spec_view(group->push).format == RAILGUN__PUSH_SPEC__FORMAT__FORMAT_SINGLE) {
        limits->member_in_flight_max =
            min_u64(limits->member_in_flight_max, group_rate_burst(limits->rate));
    }
}

/* Only max_ack_pending stops a JetStream consumer, also one that an earlier release has made. A
 * limit that an operator has set to another value stays. */
static void limits_lift(struct group_limits *self, struct span spec)
{
    LOCAL_OBJECT(config);
    jet_settings_read(&config, GATEWAY_GROUP, spec);
    struct span policy = jet_text(&config, "ack_policy");
    if (policy.size == 0 || span_is(policy, "none")) {
        return;
    }
    self->deliveries_max = jet_number(&config, "max_deliver");
    self->delay_ms_max = JET_DELAY_MS_MAX;
    if (self->holes_max == SPEC_GROUP_MAX_HOLES_DEFAULT) {
        self->holes_max = JET_PENDING_MAX;
    }
    if (self->delayed_max == SPEC_GROUP_MAX_DELAYED_DEFAULT) {
        self->delayed_max = JET_PENDING_MAX;
    }
    if (self->ack_wait_ms == JET_SPEC_WAIT_MS_MAX) {
        self->ack_wait_ms = max_u64(self->ack_wait_ms, jet_ms(&config, "ack_wait"));
    }
}

/* Dead letters are ordinary in a queue, and nothing may change its order. */
static void limits_for_queue(struct group_limits *self, const struct dlq_spec_view *dlq)
{
    self->is_queue = true;
    self->has_one_active = self->is_exclusive;
    self->is_exclusive = false;
    self->on_crash = self->on_crash == GROUP_CRASH_COUNT ? GROUP_CRASH_COUNT : GROUP_CRASH_IGNORE;
    self->dlq.ready_below = dlq->ready_below;
    self->dying_max = QUEUE_DYING_MAX;
    self->dlq.max_distance = 0;
    self->dlq.breaker_ratio_percent = 0;
}

int group_limits_read(struct span spec, struct group_limits *ret_limits)
{
    struct group_spec_view group;
    struct dlq_spec_view dlq;
    if (group_spec_view_read(spec, &group) != 0 || dlq_spec_view_read(group.dlq, &dlq) != 0) {
        return ERR_BAD_FORMAT;
    }
    bool is_keyed = group.mode == RAILGUN__GROUP_SPEC__MODE__MODE_KEYED;
    bool has_priorities =
        group.priorities && !is_keyed &&
        (group.mode == RAILGUN__GROUP_SPEC__MODE__MODE_SHARED || group.order != 0);
    bool scans = is_keyed || has_priorities;
    struct group_limits limits = {
        .is_keyed = is_keyed,
        .has_priorities = has_priorities,
        .scans = scans,
        .is_exclusive = group.mode != RAILGUN__GROUP_SPEC__MODE__MODE_SHARED && !is_keyed,
        .is_relaxed = group.order != 0,
        .is_push = group.push.size > 0,
        .is_share = kafka_is_share_group(group.gateway),
        .has_gaps = scans || group.filter.size > 0,
        .in_flight_max = group.max_in_flight,
        .member_in_flight_max = group.max_in_flight_member,
        .holes_max = group.max_holes,
        .delayed_max = group.max_delayed,
        .waiting_max = group.max_waiting,
        /* pushd limits each request itself. If it hangs, that says nothing about the records. */
        .ack_wait_ms = group.push.size > 0 ? 0 : group.ack_wait_ms,
        .jitter_percent = group.has_backoff_jitter_percent ? group.backoff_jitter_percent
                                                           : SPEC_GROUP_BACKOFF_JITTER_DEFAULT,
        .drain_timeout_ms = group.drain_timeout_ms,
        .inactive_ttl_ms = group.inactive_ttl_ms,
        .on_crash = (enum group_on_crash) group.on_crash,
        .isolate_ms = group.isolate_ms,
        .dlq.is_on = dlq.stream.size > 0,
        .dlq.max_failed = dlq.has_max_failed ? dlq.max_failed : SPEC_GROUP_DLQ_MAX_FAILED_DEFAULT,
        .dlq.max_distance = scans ? 0 : dlq.max_distance,
        .dlq.max_age_ms = dlq.max_age_ms,
        .dlq.park = dlq.on_error != 0,
        .dlq.breaker_ratio_percent = dlq.breaker_ratio_percent,
        .dlq.breaker_window_ms = dlq.breaker_window_ms,
        .dlq.breaker_min = dlq.breaker_min,
    };
    limits.jitter_percent = limits.jitter_percent < 100 ? limits.jitter_percent : 100;
    limits_read_backoff(&limits, group.backoff_ms);
    limits_complete(&limits);
    limits_read_weights(&limits, group.weights);
    limits_read_rate(&limits, &group);
    limits_lift(&limits, spec);
    if (group.queue && !is_keyed) {
        limits_for_queue(&limits, &dlq);
    }
    *ret_limits = limits;
    return 0;
}

struct span group_limits_dlq_stream(struct span spec)
{
    return dlq_spec_view(group_spec_view(spec).dlq).stream;
}
