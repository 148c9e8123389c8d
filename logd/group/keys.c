/* group_keys: the queues of a keyed group's keys. Owns the table of keys. Must never make a message
 * ready while an earlier one of its key is unfinished. */
#include <string.h>

#include "common/base/invariant.h"
#include "common/base/mem.h"
#include "common/base/search.h"
#include "logd/group/private.h"

enum { BLOCKED_MS = 1000, CHANGES_MAX = 65536, DEATHS_BYTES_MAX = 256 << 10 };

static struct key *key_of(const struct range *first)
{
    return (struct key *) (uintptr_t) first->value; /* NOLINT(performance-no-int-to-ptr) */
}

void keys_new(struct group *self)
{
    struct group_keys *keys = MEM_NEW(struct group_keys);
    keys->by_hash = hash64_new();
    keys->firsts = ranges_new();
    keys->unread = ranges_new();
    keys->resumed_new = ranges_new();
    keys->behind_new = ranges_new();
    keys->behind_lowest = UINT64_MAX;
    list_init(&keys->behind);
    self->keys = keys;
}

void keys_start(struct group *self)
{
    const struct ranges *behind = self->state.behind.offsets;
    struct range range;
    keys_new(self);
    for (uint64_t at = 0; ranges_find_from(self->ready, at, &range); at = range.last + 1) {
        ranges_set(self->keys->unread, range.first, range.last, 0);
    }
    for (uint64_t at = 0; ranges_find_from(self->delayed, at, &range); at = range.last + 1) {
        ranges_set(self->keys->unread, range.first, range.last, 0);
    }
    for (uint64_t at = 0; behind != NULL && ranges_find_from(behind, at, &range);
         at = range.last + 1) {
        keys_set_behind(self, keys_get(self, range.first), range.value);
    }
    ranges_clear(self->keys->behind_new);
}

void keys_destroy(struct group *self)
{
    struct group_keys *keys = self->keys;
    struct key *key;
    for (size_t cursor = 0; (key = hash64_next(keys->by_hash, &cursor)) != NULL;) {
        mem_free(key->waiting);
        mem_free(key);
    }
    hash64_destroy(&keys->by_hash);
    ranges_destroy(&keys->firsts);
    ranges_destroy(&keys->unread);
    ranges_destroy(&keys->resumed_new);
    ranges_destroy(&keys->behind_new);
    MEM_FREE(self->keys);
}

/* --- queues --- */

struct key *keys_get(struct group *self, uint64_t hash)
{
    struct key *key = hash64_get(self->keys->by_hash, hash);
    if (key == NULL) {
        key = MEM_NEW(struct key);
        key->hash = hash;
        hash64_put(self->keys->by_hash, hash, key);
    }
    return key;
}

static void key_remove(struct group *self, struct key *key)
{
    hash64_remove(self->keys->by_hash, key->hash);
    mem_free(key->waiting);
    mem_free(key);
}

static void key_set_first(struct group *self, struct key *key, uint64_t offset)
{
    key->first = offset;
    key->since_ms = self->now_ms;
    ranges_set(self->keys->firsts, offset, offset, (uintptr_t) key);
}

/* Move the queue to the beginning of its memory, and free what it no longer needs. */
static void key_compact(struct key *key)
{
    key->end -= key->at;
    memmove(key->waiting, key->waiting + key->at, key->end * sizeof *key->waiting);
    key->at = 0;
    if (key->capacity > 4 * ((size_t) key->end + 1)) {
        key->capacity = 2 * ((size_t) key->end + 1);
        key->waiting = mem_resize(key->waiting, key->capacity, sizeof *key->waiting);
    }
}

bool keys_put(struct group *self, struct key *key, uint64_t offset)
{
    if (key->first == 0) {
        self->keys->empty -= key->behind != 0 ? 1 : 0;
        key_set_first(self, key, offset);
        return true;
    }
    MEM_GROW(key->waiting, key->end, key->capacity, 2);
    size_t at;
    const uint64_t *queue = key->waiting + key->at;
    size_t count = key->end - key->at;
    if (count == 0 || queue[count - 1] < offset) {
        at = count;
    } else { /* a replayed message: it is older than those that were never delivered */
        SEARCH_SORTED(at, count, queue[at] < offset);
        memmove(key->waiting + key->at + at + 1, queue + at, (count - at) * sizeof *queue);
    }
    key->waiting[key->at + at] = offset;
    key->end++;
    self->keys->waiting++;
    return false;
}

uint64_t keys_swap_first(struct group *self, struct key *key, uint64_t offset)
{
    uint64_t former = key->first;
    ranges_clear_range(self->keys->firsts, former, former);
    key_set_first(self, key, offset);
    return former;
}

void keys_shorten(struct group *self, struct key *key, uint32_t end)
{
    self->keys->waiting -= key->end - end;
    key->end = end;
    key_compact(key);
}

static void key_go_on(struct group *self, struct key *key)
{
    if (key->at < key->end) {
        key_set_first(self, key, key->waiting[key->at++]);
        self->keys->waiting--;
        group_make_ready(self, key->first, key->first, self->clock_ms, 0);
        if (key->at > key->end / 2) {
            key_compact(key);
        }
    } else if (key->behind != 0) {
        key->first = 0;
        self->keys->empty++;
    } else {
        key_remove(self, key);
    }
}

void keys_go_on(struct group *self, uint64_t first, uint64_t last)
{
    struct group_keys *keys = self->keys;
    struct range found;
    uint64_t highest = 0;
    if (ranges_count(keys->unread) > 0) {
        ranges_clear_range(keys->unread, first, last);
    }
    for (uint64_t at = first;
         at <= last && ranges_find_from(keys->firsts, at, &found) && found.first <= last;
         at = found.first + 1) {
        highest = found.first;
        key_go_on(self, key_of(&found));
    }
    if (highest != 0) {
        ranges_clear_range(keys->firsts, first, highest);
    }
}

void keys_set_behind(struct group *self, struct key *key, uint64_t offset)
{
    struct group_keys *keys = self->keys;
    if (offset == key->behind) {
        return;
    }
    ranges_set(keys->behind_new, key->hash, key->hash, offset);
    if (key->behind == 0) {
        list_init(&key->of_behind);
        list_push_back(&keys->behind, &key->of_behind);
        keys->behind_count++;
        keys->empty += key->first == 0 ? 1 : 0;
    }
    key->behind = offset;
    if (offset != 0) {
        keys->behind_lowest = min_u64(keys->behind_lowest, offset);
        return;
    }
    list_remove(&key->of_behind);
    keys->behind_count--;
    keys->busy -= key->is_busy ? 1 : 0;
    key->is_busy = false;
    if (key->first == 0) {
        keys->empty--;
        key_remove(self, key);
    }
}

void keys_trim(struct group *self, uint64_t last)
{
    struct group_keys *keys = self->keys;
    struct key *key;
    if (last <= keys->trimmed) {
        return;
    }
    keys->trimmed = last;
    keys->page_at = 0;
    keys->behind_lowest = max_u64(keys->behind_lowest, last + 1);
    for (size_t cursor = 0; (key = hash64_next(keys->by_hash, &cursor)) != NULL;) {
        if (key->behind != 0 && key->behind <= last) {
            keys_set_behind(self, key, last + 1);
        }
        if (key->at == key->end || key->waiting[key->at] > last) {
            continue;
        }
        uint32_t end = key->at;
        for (uint32_t i = key->at; i < key->end; i++) {
            uint64_t offset = key->waiting[i];
            uint64_t until;
            if (offset > last || group_is_reopened(self, offset, offset, &until)) {
                key->waiting[end++] = offset;
            }
        }
        keys_shorten(self, key, end);
    }
}

/* --- questions --- */

bool keys_is_blocked(const struct group *self, const struct key *key)
{
    struct range range;
    return key->first != 0 && (self->now_ms - key->since_ms > BLOCKED_MS ||
                               ranges_find(self->delayed, key->first, &range));
}

bool keys_are_backed_up(const struct group *self)
{
    return group_changes_count(self) >= CHANGES_MAX || self->deaths.news.size >= DEATHS_BYTES_MAX;
}

bool keys_are_worth_keeping(const struct group *self)
{
    return self->keys->waiting > 0 || self->keys->behind_count > 0 ||
           ranges_count(self->delayed) > 0;
}

static bool is_worse(const struct group_blocked *one, const struct group_blocked *other)
{
    if ((one->behind != 0) != (other->behind != 0)) {
        return one->behind != 0;
    }
    return one->waiting != other->waiting ? one->waiting > other->waiting
                                          : one->offset < other->offset;
}

static void info_add(struct group_keys_info *info, const struct group_blocked *blocked)
{
    size_t at = info->blocked_count;
    info->blocked_count += at < GROUP_BLOCKED_MAX ? 1 : 0;
    for (; at > 0 && is_worse(blocked, &info->blocked[at - 1]); at--) {
        if (at < GROUP_BLOCKED_MAX) {
            info->blocked[at] = info->blocked[at - 1];
        }
    }
    if (at < GROUP_BLOCKED_MAX) {
        info->blocked[at] = *blocked;
    }
}

void group_keys_info(const struct group *self, struct group_keys_info *ret_info)
{
    const struct key *key;
    *ret_info = (struct group_keys_info){0};
    if (self->keys == NULL) {
        return;
    }
    ret_info->keys = hash64_count(self->keys->by_hash);
    ret_info->waiting = self->keys->waiting;
    for (size_t cursor = 0; (key = hash64_next(self->keys->by_hash, &cursor)) != NULL;) {
        struct range range;
        uint64_t until;
        if (keys_is_blocked(self, key) && !ranges_find(self->ready, key->first, &range)) {
            info_add(ret_info,
                     &(struct group_blocked){
                         .offset = key->first,
                         .is_delayed = ranges_find(self->delayed, key->first, &range),
                         .failed = group_tries_at(self, key->first, key->first, &until).failed,
                         .waiting = key->end - key->at,
                         .behind = key->behind});
        }
    }
}

bool keys_invariant(const struct group *self)
{
    const struct group_keys *keys = self->keys;
    struct group_keys sum = {0};
    const struct key *key;
    for (size_t cursor = 0; (key = hash64_next(keys->by_hash, &cursor)) != NULL;) {
        struct range first;
        bool is_sound = key->first == 0
                            ? key->behind != 0 && key->at == key->end
                            : ranges_find(keys->firsts, key->first, &first) &&
                                  key_of(&first) == key && !group_is_settled(self, key->first);
        if (!is_sound || (key->behind != 0 && key->behind < keys->behind_lowest)) {
            return false;
        }
        sum.waiting += key->end - key->at;
        sum.behind_count += key->behind != 0 ? 1 : 0;
        sum.empty += key->first == 0 ? 1 : 0;
    }
    return sum.waiting == keys->waiting && sum.behind_count == keys->behind_count &&
           sum.empty == keys->empty &&
           ranges_total(keys->firsts) + sum.empty == hash64_count(keys->by_hash);
}
