/* group_limits: reads a GroupSpec. Owns nothing. */
#include "logd/group/limits.h"

#include "common/base/err.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "common/wire/settings.h"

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
    self->delayed_max = or_default(self->delayed_max, SPEC_GROUP_MAX_DELAYED_DEFAULT);
    self->waiting_max = or_default(self->waiting_max, SPEC_GROUP_MAX_WAITING_DEFAULT);
    self->drain_timeout_ms = or_default(self->drain_timeout_ms, SPEC_GROUP_DRAIN_TIMEOUT_DEFAULT);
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
static void limits_read_backoff(struct group_limits *limits, struct span spec)
{
    struct pb_field field;
    while (limits->backoff_count < GROUP_BACKOFF_MAX && pb_next(&spec, &field) > 0) {
        if (field.number == GROUP_SPEC__BACKOFF_MS && field.type == PB_VARINT) {
            limits->backoff_ms[limits->backoff_count++] =
                field.value < GROUP_DELAY_MS_MAX ? field.value : GROUP_DELAY_MS_MAX;
        }
    }
}

int group_limits_read(struct span spec, struct group_limits *ret_limits)
{
    struct group_limits limits = {.jitter_percent = SPEC_GROUP_BACKOFF_JITTER_DEFAULT,
                                  .dlq.max_failed = SPEC_GROUP_DLQ_MAX_FAILED_DEFAULT};
    struct group_dlq_limits *dlq = &limits.dlq;
    struct span dlq_spec = {0};
    struct span dlq_stream = {0};
    uint64_t mode = 0;
    int error = PB_READ(spec, PB_TO(GROUP_SPEC__MODE, &mode),
                        PB_TO(GROUP_SPEC__MAX_IN_FLIGHT, &limits.in_flight_max),
                        PB_TO(GROUP_SPEC__MAX_IN_FLIGHT_MEMBER, &limits.member_in_flight_max),
                        PB_TO(GROUP_SPEC__MAX_HOLES, &limits.holes_max),
                        PB_TO(GROUP_SPEC__ACK_WAIT_MS, &limits.ack_wait_ms),
                        PB_TO(GROUP_SPEC__ORDER, &limits.is_relaxed),
                        PB_TO(GROUP_SPEC__MAX_DELAYED, &limits.delayed_max),
                        PB_TO(GROUP_SPEC__BACKOFF_JITTER_PERCENT, &limits.jitter_percent),
                        PB_TO(GROUP_SPEC__DRAIN_TIMEOUT_MS, &limits.drain_timeout_ms),
                        PB_TO(GROUP_SPEC__INACTIVE_TTL_MS, &limits.inactive_ttl_ms),
                        PB_TO(GROUP_SPEC__DLQ, &dlq_spec));
    if (error == 0) {
        error = PB_READ(dlq_spec, PB_TO(DLQ_SPEC__STREAM, &dlq_stream),
                        PB_TO(DLQ_SPEC__MAX_FAILED, &dlq->max_failed),
                        PB_TO(DLQ_SPEC__MAX_DISTANCE, &dlq->max_distance),
                        PB_TO(DLQ_SPEC__MAX_AGE_MS, &dlq->max_age_ms),
                        PB_TO(DLQ_SPEC__ON_ERROR, &dlq->park),
                        PB_TO(DLQ_SPEC__BREAKER_RATIO_PERCENT, &dlq->breaker_ratio_percent),
                        PB_TO(DLQ_SPEC__BREAKER_WINDOW_MS, &dlq->breaker_window_ms),
                        PB_TO(DLQ_SPEC__BREAKER_MIN, &dlq->breaker_min));
    }
    if (error != 0) {
        return ERR_BAD_FORMAT;
    }
    limits.is_keyed = mode == RAILGUN__GROUP_SPEC__MODE__MODE_KEYED;
    limits.is_exclusive = mode != RAILGUN__GROUP_SPEC__MODE__MODE_SHARED && !limits.is_keyed;
    limits.has_gaps = limits.is_keyed || group_spec_view(spec).filter.size > 0;
    limits.waiting_max = group_spec_view(spec).max_waiting;
    dlq->max_distance = limits.is_keyed ? 0 : dlq->max_distance;
    dlq->is_on = dlq_stream.size > 0;
    limits.is_push = group_spec_view(spec).push.size > 0;
    /* pushd limits each request itself. If it hangs, that says nothing about the records. */
    limits.ack_wait_ms = limits.is_push ? 0 : limits.ack_wait_ms;
    limits.jitter_percent = limits.jitter_percent < 100 ? limits.jitter_percent : 100;
    limits_read_backoff(&limits, spec);
    limits_complete(&limits);
    *ret_limits = limits;
    return 0;
}

struct span group_limits_dlq_stream(struct span spec)
{
    return dlq_spec_view(group_spec_view(spec).dlq).stream;
}
