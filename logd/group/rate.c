/* rate: see the header. A token has `per_ms` parts, and each millisecond adds `count` parts, so
 * nothing is rounded. Must never read a clock. */
#include "logd/group/rate.h"

#include <stdbool.h>

#include "common/base/invariant.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"

enum { BURST_MS = 20, LATE_MS = 250, SLOTS = 128 };

struct group_bucket {
    struct group_rate rate;
    uint64_t parts; /* at `at_ms`, which may lie ahead */
    uint64_t at_ms;
    /* The window: a ring of the deliveries in equal spans of time, oldest first. */
    struct slot {
        uint64_t count;
        uint64_t last_ms; /* all count as if they were as late as the last one */
    } slots[SLOTS];
    uint64_t first, end; /* modulo SLOTS */
    uint64_t total;      /* of these slots */
};

static bool has_rate(const struct group_bucket *self, struct group_rate rate)
{
    return self != NULL && self->rate.count == rate.count && self->rate.per_ms == rate.per_ms;
}

static uint64_t idle_parts(struct group_rate rate)
{
    return max_u64(rate.per_ms, rate.count * min_u64(BURST_MS, rate.per_ms));
}

static uint64_t parts_at(const struct group_bucket *self, struct group_rate rate, uint64_t now_ms)
{
    uint64_t idle = idle_parts(rate);
    if (self == NULL || now_ms > self->at_ms + rate.per_ms + LATE_MS) {
        return idle;
    }
    uint64_t added = (now_ms - min_u64(now_ms, self->at_ms)) * rate.count;
    if (!has_rate(self, rate)) {
        uint64_t kept = min_u64(self->parts, self->rate.per_ms) * rate.per_ms / self->rate.per_ms;
        return min_u64(kept + added, idle);
    }
    return self->parts + added <= idle + LATE_MS * rate.count ? self->parts + added : idle;
}

static uint64_t slot_end_ms(const struct group_bucket *self, uint64_t slot)
{
    return self->slots[slot % SLOTS].last_ms + self->rate.per_ms;
}

static uint64_t window_room(const struct group_bucket *self, struct group_rate rate,
                            uint64_t now_ms)
{
    if (!has_rate(self, rate)) {
        return rate.count;
    }
    uint64_t room = rate.count - self->total;
    for (uint64_t at = self->first; at < self->end && slot_end_ms(self, at) <= now_ms; at++) {
        room += self->slots[at % SLOTS].count;
    }
    return room;
}

static void window_add(struct group_bucket *self, uint64_t now_ms, uint64_t count)
{
    uint64_t span_ms = self->rate.per_ms / (SLOTS - 1) + 1;
    while (self->first < self->end && slot_end_ms(self, self->first) <= now_ms) {
        self->total -= self->slots[self->first++ % SLOTS].count;
    }
    struct slot *last = &self->slots[(self->end + SLOTS - 1) % SLOTS];
    if (self->first == self->end || last->last_ms / span_ms < now_ms / span_ms) {
        last = &self->slots[self->end++ % SLOTS];
        last->count = 0;
    }
    last->count += count;
    last->last_ms = now_ms;
    self->total += count;
    INVARIANT(self->total <= self->rate.count && self->end - self->first <= SLOTS);
}

static void renew(struct group_bucket **self, struct group_rate rate)
{
    mem_free(*self);
    *self = MEM_NEW(struct group_bucket);
    (*self)->rate = rate;
}

uint64_t group_rate_burst(struct group_rate rate)
{
    return idle_parts(rate) / rate.per_ms;
}

uint64_t group_bucket_tokens(const struct group_bucket *self, struct group_rate rate,
                             uint64_t now_ms)
{
    return min_u64(parts_at(self, rate, now_ms) / rate.per_ms, window_room(self, rate, now_ms));
}

uint64_t group_bucket_wait_ms(const struct group_bucket *self, struct group_rate rate,
                              uint64_t now_ms)
{
    if (self == NULL) {
        return 0;
    }
    uint64_t missing = rate.per_ms - min_u64(rate.per_ms, parts_at(self, rate, now_ms));
    uint64_t at_ms = max_u64(now_ms, self->at_ms) + (missing + rate.count - 1) / rate.count;
    if (window_room(self, rate, now_ms) == 0) {
        at_ms = max_u64(at_ms, slot_end_ms(self, self->first));
    }
    return at_ms - now_ms;
}

void group_bucket_take(struct group_bucket **self, struct group_rate rate, uint64_t now_ms,
                       uint64_t tokens)
{
    uint64_t parts = parts_at(*self, rate, now_ms);
    INVARIANT(tokens * rate.per_ms <= parts);
    if (!has_rate(*self, rate)) {
        renew(self, rate);
    }
    (*self)->parts = parts - tokens * rate.per_ms;
    (*self)->at_ms = now_ms;
    window_add(*self, now_ms, tokens);
}

/* The other leader's window is not known. A pause makes up for all that it can have saved. */
void group_bucket_restart(struct group_bucket **self, struct group_rate rate, uint64_t now_ms,
                          uint64_t ago_ms)
{
    uint64_t paused_ms = min_u64(ago_ms, BURST_MS + LATE_MS);
    renew(self, rate);
    (*self)->at_ms = now_ms + BURST_MS + LATE_MS - paused_ms;
    (*self)->parts = min_u64(min_u64(ago_ms - paused_ms, rate.per_ms) * rate.count, rate.per_ms);
}
