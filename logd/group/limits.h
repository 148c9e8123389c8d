/* group_limits: the part of a group's configuration (GroupSpec of common/wire/client.proto) that
 * delivery needs. Absent fields get their defaults, as do zeros where 0 is not valid. */
#ifndef LOGD_GROUP_LIMITS_H
#define LOGD_GROUP_LIMITS_H

#include "common/base/span.h"
#include "logd/group/rate.h"

enum { GROUP_BACKOFF_MAX = 16 }; /* number of steps; more are ignored */
enum { GROUP_WEIGHTS_MAX = 16, GROUP_PRIORITY_MAX = 255 };
/* The longest delay, except in a JetStream consumer: 7 days. */
#define GROUP_DELAY_MS_MAX (UINT64_C(7) * 24 * 3600 * 1000)

struct group_dlq_limits {
    bool is_on; /* a dead-letter stream is set: group_limits_dlq_stream */
    bool park;  /* if that stream refuses a message, the group continues; false: it waits */
    uint32_t max_failed;            /* 0: not used */
    uint64_t max_distance;          /* 0: not used */
    uint64_t max_age_ms;            /* 0: not used */
    uint64_t ready_below;           /* 0: not used */
    uint32_t breaker_ratio_percent; /* 0: not used */
    uint64_t breaker_window_ms;
    uint32_t breaker_min;
};

/* The numbers are those of GroupSpec.OnCrash. */
enum group_on_crash { GROUP_CRASH_ISOLATE, GROUP_CRASH_COUNT, GROUP_CRASH_IGNORE };

struct group_limits {
    bool is_exclusive;
    bool is_relaxed; /* exclusive groups: ORDER_RELAXED */
    bool is_keyed;
    bool has_priorities;
    bool scans;   /* one of these two: it reads ahead, and passes messages over (behind.h) */
    bool is_push; /* these three choose its rules (rules.h) */
    bool is_share;
    bool is_queue;
    bool has_one_active; /* a queue has this instead of is_exclusive */
    bool has_gaps;       /* it scans or has a filter: deliveries have `skips` */
    bool is_slow;        /* its rate is below one message a second */
    uint64_t in_flight_max;
    uint64_t member_in_flight_max;
    uint64_t holes_max;
    uint64_t dying_max; /* ranges */
    uint64_t delayed_max;
    uint64_t delay_ms_max;
    uint64_t deliveries_max; /* JetStream's max_deliver; 0: none */
    uint64_t waiting_max;
    uint64_t ack_wait_ms; /* 0: no deadline */
    uint64_t backoff_ms[GROUP_BACKOFF_MAX];
    uint32_t backoff_count; /* > 0 */
    uint32_t jitter_percent;
    uint64_t drain_timeout_ms;
    enum group_on_crash on_crash;
    uint64_t isolate_ms;
    uint64_t inactive_ttl_ms; /* 0: never */
    struct group_dlq_limits dlq;
    uint16_t weights[GROUP_WEIGHTS_MAX]; /* by priority; each > 0 */
    uint32_t weight_count;               /* 0: strict priorities */
    struct group_rate rate;
};

/* The limits of an empty GroupSpec. */
void group_limits_default(struct group_limits *self);
/* Read an encoded GroupSpec. Returns 0, or ERR_BAD_FORMAT with nothing changed. */
int group_limits_read(struct span spec, struct group_limits *ret_limits);
/* The name of the dead-letter stream, inside `spec`; empty: none. */
struct span group_limits_dlq_stream(struct span spec);

#endif
