/* group_keys: the queues of a keyed group's keys. Owns the table of keys. Must never make a message
 * ready while an earlier one of its key is unfinished. */

#include "common/base/chore.h"
#include "common/base/mem.h"
#include "common/base/search.h"
#include "logd/group/private.h"

enum {
    BLOCKED_MS = 1000,
    CHANGES_MAX = 65536,
    CHANGE_ROOM_BYTES = 128, /* leaves room in the entry for one more step, and for late acks */
    MESSAGE_BYTES = 32,      /* for the changes of one unfinished message */
    PREFETCH_AHEAD = 8,
    SLAB_KEYS_MAX = 1024,
};

/* --- the table --- */

static size_t bucket_of(const struct group_keys *keys, uint64_t hash)
{
    return (hash >> 1) & (keys->buckets - 1); /* hashes are even */
}

static struct key **firsts_at(const struct group_keys *keys, uint64_t offset)
{
    return &keys->by_first[offset & (keys->buckets - 1)];
}

static void link_by_hash(struct group_keys *keys, struct key *key)
{
    key->next_by_hash = keys->by_hash[bucket_of(keys, key->hash)];
    keys->by_hash[bucket_of(keys, key->hash)] = key;
}

static void link_by_first(struct group_keys *keys, struct key *key)
{
    key->next_by_first = *firsts_at(keys, key->first);
    *firsts_at(keys, key->first) = key;
}

/* The table is larger than the processor's caches, so most of the time would be spent waiting for
 * memory. Accepts NULL. */
static void key_prefetch(const struct key *key)
{
    if (key != NULL) {
        __builtin_prefetch(key);
        __builtin_prefetch(&key->behind);
    }
}

void group_scan_expect(const struct group *self, const uint64_t *hashes, size_t count)
{
    const struct group_keys *keys = self->keys;
    if (keys == NULL) {
        return;
    }
    for (size_t i = 0; i < count; i++) {
        __builtin_prefetch(&keys->by_hash[bucket_of(keys, hashes[i])]);
    }
    for (size_t i = 0; i < count; i++) {
        key_prefetch(keys->by_hash[bucket_of(keys, hashes[i])]);
    }
}

struct key *keys_find(const struct group_keys *keys, uint64_t hash)
{
    struct key *key = keys->by_hash[bucket_of(keys, hash)];
    while (key != NULL && key->hash != hash) {
        key = key->next_by_hash;
    }
    return key;
}

static void table_resize(struct group_keys *keys, size_t buckets)
{
    chore_free(keys->by_hash, keys->buckets * sizeof(struct key *));
    chore_free(keys->by_first, keys->buckets * sizeof(struct key *));
    keys->buckets = buckets;
    keys->by_hash = MEM_NEW_ARRAY(buckets, struct key *);
    keys->by_first = MEM_NEW_ARRAY(buckets, struct key *);
    KEY_EACH (key, keys) {
        INVARIANT(!key->is_spare); /* there have never been more keys */
        link_by_hash(keys, key);
        if (key->first != 0) {
            link_by_first(keys, key);
        }
    }
}

static struct key *slab_take(struct group_keys *keys)
{
    if (keys->slab == NULL || keys->slab->used == keys->slab->capacity) {
        size_t capacity = min_u64(keys->count / 8 + 2, SLAB_KEYS_MAX);
        struct key_slab *slab = mem_new(sizeof(*slab) + capacity * sizeof(struct key));
        slab->older = keys->slab;
        slab->capacity = capacity;
        keys->slab = slab;
    }
    return &keys->slab->keys[keys->slab->used++];
}

struct key *keys_get(struct group *self, uint64_t hash)
{
    struct group_keys *keys = self->keys;
    struct key *key = keys_find(keys, hash);
    if (key != NULL) {
        return key;
    }
    if (++keys->count > keys->buckets / 2) {
        table_resize(keys, 2 * keys->buckets);
    }
    if (keys->spare_count > PREFETCH_AHEAD) {
        key_prefetch(keys->spares[keys->spare_count - PREFETCH_AHEAD]);
    }
    key = keys->spare_count > 0 ? keys->spares[--keys->spare_count] : slab_take(keys);
    *key = (struct key){.hash = hash};
    link_by_hash(keys, key);
    return key;
}

/* It must not be in by_first. */
static void key_remove(struct group *self, struct key *key)
{
    struct group_keys *keys = self->keys;
    struct key **link = &keys->by_hash[bucket_of(keys, key->hash)];
    while (*link != key) {
        link = &(*link)->next_by_hash;
    }
    *link = key->next_by_hash;
    keys->count--;
    mem_free(key->waiting);
    *key = (struct key){.is_spare = true};
    MEM_GROW(keys->spares, keys->spare_count, keys->spare_capacity, 16);
    keys->spares[keys->spare_count++] = key;
}

void keys_new(struct group *self)
{
    struct group_keys *keys = MEM_NEW(struct group_keys);
    table_resize(keys, 4);
    keys->unread = ranges_new();
    keys->said_done = ranges_new();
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
    group_unread_all(self);
    for (uint64_t at = 0; behind != NULL && ranges_find_from(behind, at, &range);
         at = range.last + 1) {
        keys_set_behind(self, keys_get(self, range.first), range.value);
    }
    ranges_clear(self->keys->behind_new);
}

static bool keys_free_some(void *ud)
{
    struct group_keys *keys = ud;
    for (size_t freed = 0; freed < CHORE_ITEMS && keys->slab != NULL;) {
        struct key_slab *slab = keys->slab;
        for (size_t i = 0; i < slab->used; i++, freed++) {
            mem_free(slab->keys[i].waiting);
        }
        keys->slab = slab->older;
        mem_free(slab);
    }
    if (keys->slab != NULL) {
        return true;
    }
    mem_free(keys->spares);
    mem_free(keys->by_hash);
    mem_free(keys->by_first);
    ranges_destroy(&keys->unread);
    ranges_destroy(&keys->said_done);
    ranges_destroy(&keys->behind_new);
    mem_free(keys);
    return false;
}

void keys_destroy(struct group *self)
{
    chore_discard(keys_free_some, self->keys);
    self->keys = NULL;
}

/* --- queues --- */

static void key_set_first(struct group *self, struct key *key, uint64_t offset)
{
    key->first = offset;
    key->since_ms = self->now_ms;
    link_by_first(self->keys, key);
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
    struct key **link = firsts_at(self->keys, former);
    while (*link != key) {
        link = &(*link)->next_by_first;
    }
    *link = key->next_by_first;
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
    if (ranges_count(keys->unread) > 0) {
        ranges_clear_range(keys->unread, first, last);
    }
    for (uint64_t at = first; at <= last && at - first < keys->buckets; at++) {
        /* Acks mostly come in order of offset. */
        const struct key *soon = *firsts_at(keys, at + PREFETCH_AHEAD);
        key_prefetch(*firsts_at(keys, at + PREFETCH_AHEAD + PREFETCH_AHEAD));
        if (soon != NULL) {
            __builtin_prefetch(&keys->by_hash[bucket_of(keys, soon->hash)]);
        }
        for (struct key **link = firsts_at(keys, at); *link != NULL;) {
            struct key *key = *link;
            if (key->first < first || key->first > last) {
                link = &key->next_by_first;
            } else {
                *link = key->next_by_first;
                key_go_on(self, key);
            }
        }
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
    if (last <= keys->trimmed) {
        return;
    }
    keys->trimmed = last;
    keys->page_at = 0;
    keys->behind_lowest = max_u64(keys->behind_lowest, last + 1);
    KEY_EACH (key, keys) {
        if (key->behind != 0 && key->behind <= last) {
            /* This needs no log entry: the trim raises the replicated offsets, too. */
            struct range unproposed;
            key->behind = last + 1;
            if (ranges_find(keys->behind_new, key->hash, &unproposed)) {
                ranges_set(keys->behind_new, key->hash, key->hash, key->behind);
            }
        }
        if (key->waiting == NULL || key->at == key->end || key->waiting[key->at] > last) {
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

void group_limit_entries(struct group *self, uint64_t bytes_max)
{
    self->entry_bytes_max = bytes_max;
}

uint64_t group_window(const struct group *self)
{
    uint64_t fitting = self->entry_bytes_max / MESSAGE_BYTES;
    return min_u64(self->state.limits.waiting_max, fitting != 0 ? fitting : UINT64_MAX);
}

uint64_t keys_changes_max(const struct group *self)
{
    uint64_t fitting = self->entry_bytes_max / CHANGE_ROOM_BYTES;
    return fitting != 0 ? min_u64(fitting, CHANGES_MAX) : CHANGES_MAX;
}

bool keys_are_backed_up(const struct group *self)
{
    uint64_t max = keys_changes_max(self);
    return group_changes_count(self) >= max || self->deaths.news.size >= 4 * max;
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
    *ret_info = (struct group_keys_info){0};
    if (self->keys == NULL) {
        return;
    }
    ret_info->keys = self->keys->count;
    ret_info->waiting = self->keys->waiting;
    KEY_EACH (key, self->keys) {
        struct range range;
        uint64_t until;
        struct group_blocked blocked = {
            .offset = key->first, .waiting = key->end - key->at, .behind = key->behind};
        bool is_among_worst = ret_info->blocked_count < GROUP_BLOCKED_MAX ||
                              is_worse(&blocked, &ret_info->blocked[GROUP_BLOCKED_MAX - 1]);
        if (is_among_worst && keys_is_blocked(self, key) &&
            !ranges_find(self->ready, key->first, &range)) {
            blocked.is_delayed = ranges_find(self->delayed, key->first, &range);
            blocked.failed = group_tries_at(self, key->first, key->first, &until).failed;
            info_add(ret_info, &blocked);
        }
    }
}

bool keys_invariant(const struct group *self)
{
    const struct group_keys *keys = self->keys;
    struct group_keys sum = {0};
    KEY_EACH (key, keys) {
        if (key->is_spare) {
            continue;
        }
        bool is_sound = key->first == 0 ? key->behind != 0 && key->at == key->end
                                        : !group_is_settled(self, key->first);
        if (!is_sound || keys_find(keys, key->hash) != key ||
            (key->behind != 0 && key->behind < keys->behind_lowest)) {
            return false;
        }
        sum.waiting += key->end - key->at;
        sum.behind_count += key->behind != 0 ? 1 : 0;
        sum.empty += key->first == 0 ? 1 : 0;
        sum.count++;
    }
    return sum.waiting == keys->waiting && sum.behind_count == keys->behind_count &&
           sum.empty == keys->empty && sum.count == keys->count;
}
