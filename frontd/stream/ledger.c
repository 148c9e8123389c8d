/* ledger: see the header. Ranges come from clients and may contain any numbers. Must never count a
 * message as acknowledged that was given back, taken back or delivered again. */
#include "frontd/stream/ledger.h"

#include "common/base/err.h"
#include "common/base/minmax.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/fields.h"
#include "common/wire/offset_set.h"

enum { HELD_RANGES_MAX = 16384, DONE_RANGES_MAX = 1024 };

/* The values in `done`. A delay adds its due time, multiplied by DONE_KIND_COUNT. */
enum { DONE_ACKED, DONE_REJECTED, DONE_DELAYED, DONE_DELAYED_UNCOUNTED, DONE_KIND_COUNT };

#define EVENT(name) RAILGUN__GROUP_EVENT__TYPE__EVENT_##name

static struct ranges *ranges_of(struct view_list list)
{
    struct ranges *ranges = ranges_new();
    VIEW_EACH (offset_range, run, list) {
        if (run.first <= run.last && run.last != UINT64_MAX) {
            ranges_set(ranges, run.first, run.last, 0);
        }
    }
    return ranges;
}

void ledger_init(struct ledger *self, const struct comeback_view *comeback)
{
    *self = (struct ledger){.held = ranges_of(comeback->held),
                            .done = {ranges_new(), ranges_of(comeback->done)}};
}

void ledger_release(struct ledger *self)
{
    ranges_destroy(&self->held);
    ranges_destroy(&self->done[0]);
    ranges_destroy(&self->done[1]);
}

static void undo(struct ledger *self, uint64_t first, uint64_t last)
{
    ranges_clear_range(self->done[0], first, last);
    ranges_clear_range(self->done[1], first, last);
}

/* Call it when `held` may have more ranges than before. */
static void bound(struct ledger *self)
{
    struct range lowest;
    while (ranges_count(self->held) > HELD_RANGES_MAX && ranges_lowest(self->held, &lowest)) {
        self->forgotten += ranges_clear_range(self->held, lowest.first, lowest.last);
    }
}

/* Returns how many of these messages were held. */
static uint64_t let_go(struct ledger *self, uint64_t first, uint64_t last)
{
    if (first > last) {
        return 0;
    }
    uint64_t known = ranges_clear_range(self->held, first, last);
    self->forgotten -= min_u64(self->forgotten, last - first + 1 - known);
    bound(self);
    return known;
}

void ledger_delivered(struct ledger *self, const struct hot_delivery *delivery)
{
    struct hot_runs runs = hot_runs_of(delivery);
    for (struct hot_range run; hot_runs_next(&runs, &run);) {
        undo(self, run.first, run.last);
        ranges_set(self->held, run.first, run.last, 0);
    }
    bound(self);
}

/* Move the held ones of these messages to `done`. Returns their number. */
static uint64_t note_done(struct ledger *self, uint64_t first, uint64_t last, uint64_t value)
{
    struct range held;
    for (uint64_t at = first;
         at <= last && ranges_find_from(self->held, at, &held) && held.first <= last;
         at = held.last + 1) {
        ranges_set(self->done[0], max_u64(at, held.first), min_u64(last, held.last), value);
    }
    if (ranges_count(self->done[0]) >= DONE_RANGES_MAX) {
        ranges_destroy(&self->done[1]);
        self->done[1] = self->done[0];
        self->done[0] = ranges_new();
    }
    return let_go(self, first, last);
}

static void acknowledge(struct ledger *self, uint64_t first, uint64_t last)
{
    self->finished += note_done(self, first, last, DONE_ACKED);
}

/* Only rejections and explicit delays are repeated. If another nack is lost, logd takes the message
 * back at once, and counts no failure. A repeat could count that failure twice. */
static void note_nack(struct ledger *self, const struct nack_view *nack, uint64_t now_ms)
{
    struct offset_range_view range = offset_range_view(nack->range);
    if (nack->reject) {
        self->finished += note_done(self, range.first, range.last, DONE_REJECTED);
    } else if (nack->delay_ms != 0) {
        uint64_t due_ms = now_ms + min_u64(nack->delay_ms, UINT32_MAX);
        uint64_t kind = nack->no_count ? DONE_DELAYED_UNCOUNTED : DONE_DELAYED;
        note_done(self, range.first, range.last, due_ms * DONE_KIND_COUNT + kind);
    } else {
        let_go(self, range.first, range.last);
    }
}

static bool holds_some(const struct ledger *self, uint64_t first, uint64_t last)
{
    struct range held;
    return first != 0 && first <= last && ranges_find_from(self->held, first, &held) &&
           held.first <= last;
}

/* logd refuses such an Ack as a whole. */
static bool is_refused(const struct ledger *self, const struct ack_view *ack)
{
    return (ack->has_up_to && self->is_transactional) ||
           (uint64_t) ack->ranges.count + ack->nacks.count > HOT_ACK_RANGES_MAX;
}

void ledger_ack(struct ledger *self, const struct ack_view *ack, uint64_t now_ms)
{
    struct hot_range run;
    if (is_refused(self, ack)) {
        return;
    }
    VIEW_EACH (nack, nack, ack->nacks) {
        note_nack(self, &nack, now_ms);
        self->is_rewinding = self->is_strict;
    }
    for (struct view_list rest = ack->ranges; hot_range_next(&rest, &run);) {
        bool covers_earlier =
            self->is_strict && !self->is_transactional && holds_some(self, run.first, run.last);
        if (self->is_rewinding) { /* logd may refuse it */
            let_go(self, covers_earlier ? 1 : run.first, run.last);
        } else if (run.first != 0) {
            acknowledge(self, covers_earlier ? 1 : run.first, run.last);
        }
    }
    if (!self->is_rewinding) {
        acknowledge(self, 1, ack->up_to);
    }
}

/* Hold those of these messages again that are in `done` with this value. */
static void hold_again(struct ledger *self, uint64_t first, uint64_t last, uint64_t value)
{
    for (size_t i = 0; i < 2; i++) {
        struct range part;
        for (uint64_t at = first;
             at <= last && ranges_find_from(self->done[i], at, &part) && part.first <= last;
             at = part.last + 1) {
            if (part.value == value) {
                ranges_clear_range(self->done[i], max_u64(part.first, at),
                                   min_u64(part.last, last));
                ranges_set(self->held, max_u64(part.first, at), min_u64(part.last, last), 0);
            }
        }
    }
}

void ledger_unack(struct ledger *self, const struct ack_view *ack)
{
    struct hot_range run;
    if (is_refused(self, ack)) {
        return;
    }
    for (struct view_list rest = ack->ranges; hot_range_next(&rest, &run);) {
        hold_again(self, run.first, run.last, DONE_ACKED);
    }
    VIEW_EACH (nack, nack, ack->nacks) {
        struct offset_range_view range = offset_range_view(nack.range);
        if (nack.reject) { /* the Ack has the reason */
            hold_again(self, range.first, range.last, DONE_REJECTED);
        } else if (ack->late && !nack.no_count && range.first != 0 && range.first == range.last &&
                   range.last != UINT64_MAX) {
            /* This nack is repeated too, and a new leader may not know of the delivery. */
            undo(self, range.first, range.last);
            ranges_set(self->held, range.first, range.last, 0);
        }
    }
    bound(self);
}

void ledger_answered(struct ledger *self, struct span ack_ok)
{
    VIEW_EACH (ack_result, result, ack_ok_view(ack_ok).results) {
        if (result.code == (uint32_t) -ERR_BAD_CONFIG && result.first <= result.last) {
            undo(self, result.first, result.last);
            ranges_set(self->held, result.first, result.last, 0);
        }
    }
    bound(self);
}

void ledger_commit(struct ledger *self, struct view_list ranges)
{
    for (struct hot_range run; hot_range_next(&ranges, &run);) {
        self->finished += let_go(self, run.first, run.last);
    }
}

void ledger_event(struct ledger *self, const struct group_event_view *event)
{
    struct offset_range_view range = offset_range_view(event->range);
    if (event->type == EVENT(SEEK) || event->type == EVENT(STANDBY) ||
        event->type == EVENT(ACTIVE)) {
        ledger_clear(self);
    } else if (event->type == EVENT(REWOUND)) {
        ranges_clear_range(self->held, range.first, UINT64_MAX);
        undo(self, range.first, UINT64_MAX);
        self->is_rewinding = false;
    } else if (event->type == EVENT(DEADLINE) && range.first <= range.last) {
        let_go(self, range.first, range.last);
        undo(self, range.first, range.last);
    }
}

void ledger_drop_held(struct ledger *self)
{
    ranges_clear(self->held);
    self->is_rewinding = false;
    self->forgotten = 0;
}

void ledger_clear(struct ledger *self)
{
    ledger_drop_held(self);
    undo(self, 0, UINT64_MAX);
}

bool ledger_has_reports(const struct ledger *self)
{
    return ranges_count(self->done[0]) + ranges_count(self->done[1]) != 0;
}

bool ledger_is_sure(const struct ledger *self)
{
    return !self->is_rewinding && self->forgotten == 0;
}

static void append_done(const struct ranges *done, struct buf *out, uint64_t now_ms)
{
    RANGE_EACH (run, done) {
        uint64_t kind = run.value % DONE_KIND_COUNT;
        uint64_t delay_ms = max_u64(run.value / DONE_KIND_COUNT, now_ms) - now_ms;
        if (kind == DONE_ACKED) {
            range_append(out, COMEBACK__DONE, run.first, run.last);
        } else if (kind == DONE_REJECTED || delay_ms != 0) {
            size_t nack = pb_begin(out, COMEBACK__NACKS);
            range_append(out, NACK__RANGE, run.first, run.last);
            VIEW_WRITE(out, nack, .reject = kind == DONE_REJECTED, .delay_ms = delay_ms,
                       .no_count = kind == DONE_DELAYED_UNCOUNTED);
            pb_end(out, nack);
        }
    }
}

void ledger_append(const struct ledger *self, struct buf *out, uint64_t now_ms)
{
    RANGE_EACH (run, self->held) {
        range_append(out, COMEBACK__HELD, run.first, run.last);
    }
    append_done(self->done[0], out, now_ms);
    append_done(self->done[1], out, now_ms);
}
