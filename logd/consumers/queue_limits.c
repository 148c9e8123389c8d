/* queue_limits: drops the head of a queue while it has expired, or while too much waits. Counts
 * what waits for the limits that refuse publishes. Must never drop a message that is held, that a
 * waiting member can take on its arrival, or because of a count that may be too high. */
#include "common/wire/batch.h"
#include "common/wire/log.pb-c.h"
#include "logd/consumers/body.h"
#include "logd/group/head.h"
#include "logd/stream/pick.h"
#include "logd/stream/removal.h"
#include "logd/stream/size.h"

enum {
    STEPS_MAX = 256, /* in one call */
    PAGE_STEPS = 16, /* reading a whole page counts as so many */
    LOOK_MS = 10,    /* deliveries check the age themselves */
    STUCK_MS = 1000,
    SLEEP_MS_MAX = 3600000,
};

static const struct group_dlq_limits *limits_of(const struct groups *self)
{
    return &group_replicated(self->queue->hosted->group)->limits.dlq;
}

/* --- the length --- */

/* A group learns of removed records only when it reaches them, but the stream knows at once. */
uint64_t queue_waiting(const struct groups *self)
{
    struct queue *queue = self->queue;
    struct group_numbers numbers = group_numbers(queue->hosted->group);
    uint64_t known = numbers.ready + numbers.passed;
    uint64_t kept = known != 0 ? removal_kept(self->stream, numbers.floor + 1, numbers.cursor) : 0;
    kept -= min_u64(kept, numbers.in_flight + numbers.delayed + numbers.skipped);
    queue->doubts_count = known != 0 && (queue->doubts_count || kept < known);
    return min_u64(known, kept) +
           removal_kept(self->stream, numbers.cursor, stream_stable_offset(self->stream));
}

void queue_note_offers(struct groups *self)
{
    struct queue *queue = queue_of(self);
    uint64_t end = stream_stable_offset(self->stream);
    if (queue != NULL && queue->offered_end != end && queue->hosted->awaited_count == 0 &&
        (!group_has_taker(queue->hosted->group) || queue_waiting(self) == 0)) {
        queue->offered_end = end;
    }
}

/* Does the stream keep no record that is settled? */
static bool is_swept(const struct groups *self)
{
    const struct group *group = self->queue->hosted->group;
    return !group_has_changes(group) && self->acks_applied >= self->acks_proposed &&
           group_dying_count(group) == 0 && finished_are_judged(&self->finished);
}

/* Call queue_waiting first. */
static bool may_count_removed(const struct groups *self)
{
    return self->queue->doubts_count && !is_swept(self);
}

/* What waits beyond the limits that drop the head. */
struct excess {
    uint64_t messages;
    uint64_t bytes;
    bool is_counting; /* the bytes are not known yet */
};

static bool is_any(struct excess excess)
{
    return excess.messages != 0 || excess.bytes != 0 || excess.is_counting;
}

static uint64_t above(uint64_t amount, uint64_t allowed)
{
    return amount - min_u64(amount, allowed);
}

static struct excess count_excess(struct groups *self)
{
    uint64_t below = limits_of(self)->ready_below;
    const struct stream_settings *settings = stream_settings(self->stream);
    uint64_t bytes_below = settings->refuse_when_full ? 0 : settings->ready_bytes_below;
    bool may_exceed_bytes = bytes_below != 0 && size_at_most(self->stream) >= bytes_below;
    if ((below == 0 && !may_exceed_bytes) || !stream_may_expire(self->stream)) {
        return (struct excess){0};
    }
    uint64_t offered = self->queue->offered_end;
    uint64_t end = stream_stable_offset(self->stream);
    uint64_t waiting = queue_waiting(self);
    if (may_count_removed(self)) {
        return (struct excess){0};
    }
    struct excess excess = {.messages = below != 0 ? above(waiting, below - 1 + end - offered) : 0};
    enum queue_tidiness reading = may_exceed_bytes ? queue_bodies_read(self) : QUEUE_STUCK;
    excess.is_counting = reading == QUEUE_BUSY;
    if (reading == QUEUE_TIDY) {
        uint64_t bytes = queue_bodies_waiting(self);
        excess.bytes = above(bytes, bytes_below - 1 + queue_bodies_between(self, offered, end - 1));
    }
    return excess;
}

struct queue_load queue_load(struct groups *self, bool counts_bytes)
{
    struct queue_load load = {.messages = removal_kept(self->stream, 0, UINT64_MAX),
                              .bytes = size_at_most(self->stream)};
    struct queue *queue = queue_of(self);
    if (queue == NULL) { /* its group may be getting a position */
        load.may_fall = self->attach_count != 0 || self->starts_at_ms != UINT64_MAX;
        return load;
    }
    struct group *group = queue->hosted->group;
    bool is_running = queue_is_running(self);
    uint64_t waiting = queue_waiting(self);
    load.messages = waiting + group_numbers(group).delayed +
                    removal_kept(self->stream, stream_stable_offset(self->stream), UINT64_MAX);
    load.may_fall = !is_running || groups_now_ms(self) < queue->gathers_until_ms ||
                    may_count_removed(self) || (waiting != 0 && group_has_taker(group));
    if (counts_bytes && queue_bodies_read(self) == QUEUE_TIDY) {
        load.bytes = queue_bodies_waiting(self);
    } else {
        load.may_fall |= counts_bytes;
    }
    struct waiting_letters_view letters = queue_letters(self);
    load.letters = letters.count;
    load.letter_bytes = letters.bytes;
    return load;
}

/* --- the age --- */

static struct queue_head head_of(const struct page_walk *walk)
{
    struct span bytes = walk->bytes;
    struct batch_record record;
    return (struct queue_head){walk->offset, walk->ts_us,
                               batch_next(&bytes, &record) == 1 ? record.ttl_ms : 0};
}

/* UINT64_MAX: it never expires. The shortest limit is over at once, however fast the disk is. */
static uint64_t left_ms(const struct groups *self, struct queue_head head)
{
    uint64_t ttl_ms = limits_of(self)->max_age_ms;
    ttl_ms = head.ttl_ms != 0 && (ttl_ms == 0 || head.ttl_ms < ttl_ms) ? head.ttl_ms : ttl_ms;
    if (ttl_ms == 0 || !stream_may_expire(self->stream)) {
        return UINT64_MAX;
    }
    return ttl_ms == 1 ? 0
                       : ttl_ms - min_u64(ttl_ms, stream_age_us(self->stream, head.ts_us) / 1000);
}

bool queue_has_expired(const struct groups *self, const struct page_walk *record)
{
    return record->offset < self->queue->offered_end && left_ms(self, head_of(record)) == 0;
}

uint32_t queue_cut_expired(const struct groups *self, struct stream_page *read)
{
    uint32_t expired = 0;
    struct page_walk walk = page_walk_begin(read);
    while (page_walk_next(&walk) && queue_has_expired(self, &walk)) {
        expired++;
    }
    while (expired == 0 && walk.offset < self->queue->offered_end && page_walk_next(&walk)) {
        if (queue_has_expired(self, &walk)) {
            read->count = (uint32_t) (walk.offset - read->base_offset);
            read->batch.bytes.size = (size_t) (walk.bytes.data - read->batch.bytes.data);
            break;
        }
    }
    while (read->times[read->time_count - 1].after >= read->count) {
        read->time_count--;
    }
    return expired;
}

/* --- dropping the head --- */

struct tidying {
    struct groups *groups;
    struct hosted *hosted;
    unsigned steps;
    uint64_t expired; /* so far; it reads ahead no further than that */
    struct excess excess;
    uint64_t wait_ms; /* until the head expires */
};

static void drop(struct tidying *self, uint64_t first, uint64_t count, uint32_t reason)
{
    group_die_waiting(self->hosted->group, first, first + count - 1, reason);
    self->excess.messages = above(self->excess.messages, count);
    if (self->excess.bytes != 0) {
        uint64_t bytes = queue_bodies_between(self->groups, first, first + count - 1);
        self->excess.bytes = above(self->excess.bytes, bytes);
    }
}

/* How many messages at the front of the run must go, so that the limits allow the rest? */
static uint64_t count_to_drop(const struct tidying *self, struct range run)
{
    uint64_t high = run.last - run.first + 1;
    uint64_t low = min_u64(max_u64(self->excess.messages, 1), high);
    while (self->excess.bytes != 0 && low < high) {
        uint64_t middle = low + (high - low) / 2;
        if (queue_bodies_between(self->groups, run.first, run.first + middle - 1) <
            self->excess.bytes) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

/* Drop the expired records at the front of the run, and remember the next one. */
static enum queue_tidiness read_head(struct tidying *self, struct range run)
{
    struct groups *groups = self->groups;
    struct stream_page read = {0};
    uint64_t last = run.first;
    uint64_t count = 0;
    run.last = min_u64(run.last, run.first + self->expired);
    int error =
        groups_read(groups, self->hosted, run.first, run.last, GROUP_PAGE_BYTES_MAX, &read, &last);
    if (error == ERR_CORRUPT) {
        group_skip_head(self->hosted->group, run.first, min_u64(last, run.last));
        groups_tell_skipped(groups, self->hosted, NULL, run.first, min_u64(last, run.last));
        return QUEUE_BUSY;
    }
    if (error != 0) {
        return QUEUE_STUCK;
    }
    struct page_walk walk = page_walk_begin(&read);
    for (; page_walk_next(&walk) && walk.offset == run.first + count && walk.offset <= run.last;
         count++) {
        groups->queue->head = head_of(&walk);
        if (left_ms(groups, groups->queue->head) != 0) {
            break;
        }
    }
    self->steps += (unsigned) (read.batch.bytes.size * PAGE_STEPS / GROUP_PAGE_BYTES_MAX);
    stream_page_release(&read);
    if (count != 0) {
        drop(self, run.first, count, RAILGUN__DEAD__REASON__MAX_AGE);
        self->expired += count;
    }
    return QUEUE_BUSY;
}

static enum queue_tidiness judge_head(struct tidying *self, struct range run)
{
    const struct queue *queue = self->groups->queue;
    struct range removed;
    if (run.first >= queue->offered_end) {
        return QUEUE_TIDY;
    }
    run.last = min_u64(run.last, queue->offered_end - 1);
    if (offset_set_find_from(removal_hidden(self->groups->stream), run.first, &removed)) {
        if (removed.first <= run.first) {
            group_filter_out(self->hosted->group, run.first, min_u64(run.last, removed.last));
            return QUEUE_BUSY;
        }
        run.last = min_u64(run.last, removed.first - 1);
    }
    if (queue->head.offset != run.first || left_ms(self->groups, queue->head) == 0) {
        return read_head(self, run);
    }
    if (is_any(self->excess)) {
        drop(self, run.first, count_to_drop(self, run), RAILGUN__DEAD__REASON__MAX_READY);
        return QUEUE_BUSY;
    }
    self->wait_ms = left_ms(self->groups, queue->head);
    return QUEUE_TIDY;
}

static enum queue_tidiness step(struct tidying *self)
{
    struct range run;
    bool is_readable = true;
    if (group_is_backed_up(self->hosted->group)) {
        groups_propose_soon(self->groups, self->hosted);
        return groups_propose_changes(self->groups) == 0 ? QUEUE_BUSY : QUEUE_STUCK;
    }
    enum group_head head =
        group_find_head(self->hosted->group, stream_stable_offset(self->groups->stream), &run);
    if (head == HEAD_UNREAD) {
        self->steps += PAGE_STEPS;
        return groups_scan(self->groups, self->hosted, &is_readable) && is_readable ? QUEUE_BUSY
                                                                                    : QUEUE_STUCK;
    }
    return head == HEAD_FOUND  ? judge_head(self, run)
           : head == HEAD_NONE ? QUEUE_TIDY
                               : QUEUE_STUCK;
}

static enum queue_tidiness tidy(struct groups *self, uint64_t *ret_wait_ms)
{
    struct hosted *hosted = self->queue->hosted;
    enum queue_tidiness result = QUEUE_BUSY;
    group_tick(hosted->group, stream_wait_ms(self->stream), groups_now_ms(self));
    struct tidying tidying = {self, hosted, .excess = count_excess(self), .wait_ms = UINT64_MAX};
    tidying.steps = tidying.excess.is_counting ? STEPS_MAX : 0;
    for (; result == QUEUE_BUSY && tidying.steps < STEPS_MAX; tidying.steps++) {
        result = step(&tidying);
    }
    groups_propose_soon(self, hosted);
    *self->count->discarded += group_take_discarded(hosted->group);
    *ret_wait_ms = result == QUEUE_TIDY ? tidying.wait_ms : result == QUEUE_BUSY ? 1 : STUCK_MS;
    return result;
}

enum queue_tidiness queue_tidy(struct groups *self)
{
    uint64_t wait_ms;
    if (queue_of(self) == NULL || !queue_is_running(self)) {
        return QUEUE_STUCK;
    }
    queue_note_offers(self);
    enum queue_tidiness result = tidy(self, &wait_ms);
    if (group_has_changes(self->queue->hosted->group)) {
        logd_mark_dirty(stream_logd(self->stream), self->stream);
    }
    return result;
}

bool queue_shorten(struct groups *self)
{
    uint64_t wait_ms;
    bool is_busy = is_any(count_excess(self)) && tidy(self, &wait_ms) == QUEUE_BUSY;
    self->deliver_more |= is_busy;
    return !is_busy;
}

uint64_t queue_limits_turn(struct groups *self)
{
    struct queue *queue = self->queue;
    uint64_t now_ms = groups_now_ms(self);
    uint64_t wait_ms;
    queue_bodies_turn(self);
    if (!queue_is_running(self)) {
        return UINT64_MAX;
    }
    queue_note_offers(self);
    /* With strict priorities, the next record could hide a head that has expired. */
    const struct group_limits *limits = &group_replicated(queue->hosted->group)->limits;
    if ((!limits->has_priorities || limits->weight_count != 0) &&
        group_member_count(queue->hosted->group) != 0 && now_ms < queue->look_at_ms &&
        !is_any(count_excess(self))) {
        return queue_waiting(self) != 0 ? queue->look_at_ms : UINT64_MAX;
    }
    queue->look_at_ms = tidy(self, &wait_ms) != QUEUE_BUSY ? now_ms + LOOK_MS : 0;
    uint64_t at_ms = wait_ms != UINT64_MAX ? now_ms + min_u64(wait_ms, SLEEP_MS_MAX) : UINT64_MAX;
    return group_numbers(queue->hosted->group).delayed != 0 ? min_u64(at_ms, now_ms + STUCK_MS)
                                                            : at_ms;
}
