/* group_scan: fills the queues of a keyed group (keys.h), passes messages over, and resumes them.
 * Must never let a message count as done that nobody has processed: whatever it passes over lies at
 * or above the offset that its key is behind. With priorities, lane_scan.c decides instead. */
#include "logd/group/private.h"

enum {
    BUSY_KEYS_MAX = 8,
    PASS_AGAIN_MS = 100,
    PAGE_RECORDS = 4096,
    BACKED_UP_MS = 5,
    LOOK_RECORDS = 1024, /* a scan checks this often whether its changes still fit */
};

enum fate { FATE_WAITS, FATE_READY, FATE_DONE };

/* How many more messages fit into the window. A key that is behind takes at least one. */
static uint64_t window_room(const struct group *self)
{
    uint64_t used = self->held + ranges_total(self->ready) + ranges_total(self->delayed) +
                    self->keys->waiting + self->keys->empty;
    return group_window(self) - min_u64(used, group_window(self));
}

/* --- passing over --- */

static bool was_delivered(const struct group *self, uint64_t offset)
{
    struct range tried;
    uint64_t until;
    return ranges_find(self->tries, offset, &tried) ||
           group_is_reopened(self, offset, offset, &until);
}

/* Pass over at most `max` of the key's newest messages. Returns how many. */
static uint64_t pass_key(struct group *self, struct key *key, uint64_t max)
{
    uint32_t end = key->end;
    while (end > key->at && key->end - end < max && !was_delivered(self, key->waiting[end - 1])) {
        end--;
        group_count_as_acked(self, key->waiting[end], key->waiting[end]);
    }
    uint64_t count = key->end - end;
    if (count > 0) {
        keys_set_behind(self, key, key->waiting[end]);
        keys_shorten(self, key, end);
    }
    return count;
}

/* The window is full. Long queues alone are no reason to pass over: each record would be read many
 * times. Returns how many messages were passed over. */
static uint64_t make_room(struct group *self)
{
    struct group_keys *keys = self->keys;
    uint64_t window = group_window(self);
    uint64_t most = keys_changes_max(self) / 2;
    uint64_t passed = 0;
    KEY_EACH (key, keys) {
        uint64_t waiting = passed < most ? key->end - key->at : 0;
        if (waiting > 0 && keys_is_blocked(self, key)) {
            passed += pass_key(self, key, most - passed);
        } else if (waiting > 1 && waiting >= window / 4 &&
                   (key->is_busy || keys->busy < BUSY_KEYS_MAX)) {
            passed += pass_key(self, key, min_u64(waiting / 2, most - passed));
            keys->busy += !key->is_busy && key->behind != 0 ? 1 : 0;
            key->is_busy = key->behind != 0;
        }
    }
    /* Looking at all keys takes time: do it again at once only if it was worth it. */
    keys->pass_at_ms = passed > min_u64(window, most) / 8 ? 0 : self->now_ms + PASS_AGAIN_MS;
    return passed;
}

/* --- the second scan --- */

/* The keys that were served up to here have no further message before page_at. A key that has
 * reached the first scan stays behind for now if the next log entry has no room for it. */
static void page_end(struct group *self)
{
    struct group_keys *keys = self->keys;
    uint64_t lowest = UINT64_MAX;
    LIST_EACH (struct key, key, &keys->behind, of_behind) {
        uint64_t behind = key->is_served ? max_u64(key->behind, keys->page_at) : key->behind;
        bool stays = behind < self->cursor || keys_are_backed_up(self);
        lowest = stays ? min_u64(lowest, behind) : lowest;
        keys_set_behind(self, key, stays ? behind : 0);
    }
    keys->behind_lowest = lowest;
    keys->page_at = 0;
}

/* Begin at the lowest offset of the keys whose queues are empty. */
static void page_begin(struct group *self)
{
    struct group_keys *keys = self->keys;
    const struct key *lowest = NULL;
    LIST_FOREACH (&keys->behind, node) {
        const struct key *key = LIST_ENTRY(node, struct key, of_behind);
        lowest = key->first == 0 && (lowest == NULL || key->behind < lowest->behind) ? key : lowest;
    }
    INVARIANT(lowest != NULL);
    keys->page_at = lowest->behind;
    /* A page looks at each key that is behind, so it is the longer the more there are. */
    keys->page_last =
        keys->page_at + min_u64(PAGE_RECORDS, group_window(self)) + 4 * keys->behind_count;
    keys->served = 0;
    LIST_EACH (struct key, key, &keys->behind, of_behind) {
        key->is_served = key->behind >= keys->page_at && key->behind <= keys->page_last &&
                         (keys->served < keys_changes_max(self) / 2 || key == lowest);
        keys->served += key->is_served ? 1 : 0;
    }
    if (keys->page_at >= self->cursor) {
        page_end(self);
    }
}

static void add_behind(struct group *self, uint64_t offset, uint64_t hash)
{
    struct group_keys *keys = self->keys;
    struct key *key = keys_find(keys, hash);
    if (key == NULL || key->behind == 0 || !key->is_served || offset < key->behind ||
        !group_is_settled(self, offset)) { /* it was damaged at the first scan */
        return;
    }
    uint64_t share = group_window(self) / 2 / keys->behind_count;
    if (key->first != 0 && (key->end - key->at + 1 >= share || window_room(self) == 0)) {
        key->is_served = false;
        keys->served--;
        keys_set_behind(self, key, offset);
        return;
    }
    group_resume(self, offset, offset);
    keys_set_behind(self, key, offset + 1);
    if (keys_put(self, key, offset)) {
        group_make_ready(self, offset, offset, self->clock_ms, 0);
    }
}

/* --- pending messages --- */

void group_unread_all(struct group *self)
{
    RANGE_EACH (run, self->ready) {
        ranges_set(group_unread(self), run.first, run.last, 0);
    }
    RANGE_EACH (run, self->delayed) {
        ranges_set(group_unread(self), run.first, run.last, 0);
    }
}

static bool settle_if_done(struct group *self, uint64_t offset, uint64_t hash)
{
    if (ranges_clear_range(self->keys->said_done, offset, offset) == 0 ||
        was_delivered(self, offset) || keys_find(self->keys, hash) != NULL) {
        return false;
    }
    group_filter_out(self, offset, offset);
    return true;
}

static void add_pending(struct group *self, struct group_scan *scan, uint64_t hash)
{
    uint64_t offset = scan->at;
    struct range range;
    uint64_t until;
    if (ranges_clear_range(self->keys->unread, offset, offset) == 0 ||
        settle_if_done(self, offset, hash) || hash == GROUP_KEY_NONE) {
        return;
    }
    if (hash == GROUP_KEY_FILTERED) {
        group_filter_out(self, offset, offset);
        scan->filtered++;
        return;
    }
    struct key *key = keys_get(self, hash);
    bool is_delayed = ranges_find(self->delayed, offset, &range);
    bool is_held = !is_delayed && !ranges_find(self->ready, offset, &range);
    if (key->first != 0 && ranges_find(self->ready, key->first, &range) &&
        (is_held || is_delayed) && group_is_reopened(self, key->first, key->first, &until)) {
        is_held = false;
        offset = keys_swap_first(self, key, offset); /* the one that was begun goes on */
    } else if (key->first > offset && !is_held && !is_delayed &&
               ranges_find(self->ready, key->first, &range) && !was_delivered(self, key->first)) {
        offset = keys_swap_first(self, key, offset); /* it became first while a replay was read */
    }
    if (keys_put(self, key, offset)) {
        return;
    }
    if (is_held) { /* the acknowledgement of the key's first message was lost */
        MEMBER_EACH (self, member) {
            member->is_stale |= ranges_find(member->held, offset, &range);
        }
    }
    group_take_out(self, offset, offset);
}

/* --- new messages --- */

static void run_end(struct group *self, struct group_scan *scan)
{
    self->cursor = scan->at;
    if (scan->run_first < scan->at && scan->run_fate == FATE_READY) {
        group_make_ready(self, scan->run_first, scan->at - 1, self->clock_ms, 0);
    } else if (scan->run_first < scan->at && scan->run_fate == FATE_DONE) {
        group_count_as_acked(self, scan->run_first, scan->at - 1);
    }
    scan->run_first = scan->at;
}

static inline void run_add(struct group *self, struct group_scan *scan, enum fate fate)
{
    if ((int) fate != scan->run_fate) {
        run_end(self, scan);
        scan->run_fate = (int) fate;
    }
}

static void add_new(struct group *self, struct group_scan *scan, uint64_t hash)
{
    struct key *key = hash > GROUP_KEY_FILTERED ? keys_get(self, hash) : NULL;
    enum fate fate = FATE_DONE;
    if (hash == GROUP_KEY_FILTERED) {
        scan->filtered++;
    } else if (key != NULL && key->behind != 0) {
        scan->passed++;
    } else {
        fate = key == NULL || keys_put(self, key, scan->at) ? FATE_READY : FATE_WAITS;
        scan->room--;
    }
    run_add(self, scan, fate);
}

static void add_to_lane(struct group *self, struct group_scan *scan, uint64_t key)
{
    bool is_done = lane_scan_add(self, scan, key);
    if (scan->kind == GROUP_SCAN_NEW) {
        run_add(self, scan, is_done ? FATE_DONE : FATE_WAITS);
    }
}

/* Is there room for new messages, if need be after passing some over? */
static bool new_begin(struct group *self, uint64_t end, struct group_scan *scan)
{
    struct group_keys *keys = self->keys;
    if (self->cursor >= end || group_holds_up_new(self)) {
        return false;
    }
    if (window_room(self) == 0 && keys->waiting > 0 && keys->page_at == 0 &&
        self->now_ms >= keys->pass_at_ms) {
        scan->passed = make_room(self);
    }
    scan->room = window_room(self);
    if (scan->room == 0 && keys->waiting + keys->empty + self->held == 0 && !self->is_full) {
        self->is_full = true; /* all that is in the window is delayed */
        self->tell_full = true;
    } else if (scan->room > group_window(self) / 2) {
        self->is_full = false;
    }
    return scan->room > 0;
}

/* --- for the caller --- */

bool group_scan_begin(struct group *self, uint64_t end, struct group_scan *ret_scan)
{
    struct group_keys *keys = self->keys;
    struct group_scan *scan = ret_scan;
    struct range lowest;
    struct range highest;
    *scan = (struct group_scan){0};
    /* With priorities, it scans while the members work, so that they need not wait for it. */
    bool is_paused = self->paused != 0 && !self->state.limits.is_queue; /* its head expires */
    if (keys != NULL ? !group_may_deliver(self)
                     : self->priorities == NULL || is_paused || keys_are_backed_up(self)) {
        return false;
    }
    if (ranges_lowest(group_unread(self), &lowest) &&
        ranges_highest(group_unread(self), &highest)) {
        *scan = (struct group_scan){
            .kind = GROUP_SCAN_PENDING, .at = lowest.first, .last = highest.last};
        return true;
    }
    if (keys == NULL) {
        return lane_scan_begin(self, end, scan);
    }
    bool has_new = new_begin(self, end, scan);
    keys->is_new_first = !keys->is_new_first;
    if (!has_new || !keys->is_new_first) {
        if (keys->page_at == 0 && keys->empty > 0) {
            page_begin(self);
            has_new = has_new || (keys->page_at == 0 && new_begin(self, end, scan));
            scan->room = window_room(self);
        }
        if (keys->page_at != 0) {
            scan->kind = GROUP_SCAN_BEHIND;
            scan->at = keys->page_at;
            scan->last = min_u64(keys->page_last, self->cursor - 1);
            return true;
        }
    }
    scan->kind = GROUP_SCAN_NEW;
    scan->at = self->cursor;
    scan->run_first = self->cursor;
    scan->last = end - 1;
    return has_new;
}

bool group_scan_add(struct group *self, struct group_scan *scan, uint64_t key)
{
    bool wants_more = true;
    if (self->keys == NULL) {
        add_to_lane(self, scan, key);
    } else if (scan->kind == GROUP_SCAN_PENDING) {
        add_pending(self, scan, key);
    } else if (scan->kind == GROUP_SCAN_NEW) {
        add_new(self, scan, key);
        wants_more = scan->room > 0;
    } else {
        add_behind(self, scan->at, key);
        wants_more = self->keys->served > 0;
    }
    return ++scan->at <= scan->last && wants_more &&
           (scan->at % LOOK_RECORDS != 0 || !keys_are_backed_up(self));
}

bool group_scan_pass(struct group *self, struct group_scan *scan, uint64_t last)
{
    struct range unread;
    last = min_u64(last, scan->kind == GROUP_SCAN_NEW ? scan->last : self->cursor - 1);
    if (scan->kind == GROUP_SCAN_NEW) {
        add_new(self, scan, GROUP_KEY_FILTERED);
    }
    while (scan->kind == GROUP_SCAN_PENDING &&
           ranges_find_from(group_unread(self), scan->at, &unread) && unread.first <= last) {
        group_filter_out(self, unread.first, min_u64(unread.last, last));
    }
    scan->at = last + 1;
    return scan->at <= scan->last && !keys_are_backed_up(self);
}

void group_scan_skip(struct group *self, struct group_scan *scan, uint64_t last)
{
    struct range unread;
    last = min_u64(last, scan->last);
    if (scan->kind == GROUP_SCAN_PENDING && ranges_find(group_unread(self), scan->at, &unread)) {
        last = min_u64(last, unread.last);
        ranges_clear_range(group_unread(self), scan->at, last);
        group_take_out(self, scan->at, last);
    }
    if (scan->kind != GROUP_SCAN_BEHIND) {
        ranges_set(self->skipped, scan->at, last, 0);
    }
    scan->at = last + 1;
    scan->run_first = scan->at;
}

void group_scan_end(struct group *self, struct group_scan *scan)
{
    struct group_keys *keys = self->keys;
    if (scan->kind == GROUP_SCAN_NEW) {
        run_end(self, scan);
    }
    if (keys == NULL) {
        lane_scan_end(self, scan);
    } else if (scan->kind == GROUP_SCAN_BEHIND) {
        keys->page_at = scan->at;
        if (scan->at > scan->last || keys->served == 0) {
            page_end(self);
        }
    }
    INVARIANT_SLOW(group_check_step(self));
}

bool keys_want_scan(const struct group *self, uint64_t end)
{
    return self->keys->empty > 0 ||
           (self->cursor < end && window_room(self) > 0 && !group_holds_up_new(self));
}

uint64_t keys_next_ms(const struct group *self)
{
    if (keys_are_backed_up(self)) {
        return self->now_ms + BACKED_UP_MS;
    }
    return self->keys != NULL && self->keys->pass_at_ms > self->now_ms ? self->keys->pass_at_ms
                                                                       : UINT64_MAX;
}
