/* keys: remembers which messages of a table have the same subject, to guess which ones are
 * displaced. Owns reader.keys. Must never count a message as removed: only the source knows. */
#include "copier/nats/private.h"

enum {
    MESSAGES_MAX = 2 << 20, /* a larger table gets no guesses */
    ITEMS_MAX = 2 * MESSAGES_MAX,
    ITEMS_MIN = 64,
};

struct key_item {
    uint64_t offset;
    uint32_t hash; /* of its subject */
    bool replaces;
};

void keys_release(struct keys *self)
{
    mem_free(self->items);
    *self = (struct keys){0};
}

bool keys_are_kept(const struct reader *reader)
{
    return reader->traits.is_table && reader->messages <= MESSAGES_MAX;
}

static bool is_gone(const struct reader *reader, const struct key_item *item)
{
    return item->offset < reader->first || offset_set_has(&reader->removed, item->offset);
}

/* Drop what is gone, and grow unless half is free then. Returns false if that is not possible. */
static bool make_room(struct reader *reader)
{
    struct keys *self = &reader->keys;
    size_t kept = 0;
    for (size_t i = 0; i < self->count; i++) {
        if (!is_gone(reader, &self->items[i])) {
            self->items[kept++] = self->items[i];
        }
    }
    self->count = kept;
    size_t capacity = max_u64(2 * kept, ITEMS_MIN);
    struct key_item *items =
        capacity <= ITEMS_MAX ? mem_try_resize(self->items, capacity, sizeof(*items)) : NULL;
    if (items == NULL) {
        return false;
    }
    self->items = items;
    self->capacity = capacity;
    return true;
}

void keys_note(struct reader *reader, const struct page *page)
{
    struct keys *self = &reader->keys;
    if (!keys_are_kept(reader)) {
        keys_release(self);
        return;
    }
    if (page->from > max_u64(self->end, reader->first)) {
        return;
    }
    struct span rest = buf_span(&page->batch);
    struct batch_record record;
    for (uint32_t i = 0; batch_next(&rest, &record) == 1; i++) {
        if (page_offset(page, i) < self->end) {
            continue;
        }
        if (self->count == self->capacity && !make_room(reader)) {
            keys_release(self);
            return;
        }
        self->items[self->count++] = (struct key_item){
            page_offset(page, i), (uint32_t) hash_bytes(record.key, 0), record.replaces};
    }
    self->end = max_u64(self->end, page->next);
}

void keys_find_displaced(const struct reader *reader, uint64_t from, struct offset_set *displaced)
{
    uint64_t per_key = stream_spec_view(buf_span(&reader->spec)).per_key;
    struct hash64 *rooms = hash64_new(); /* for how many older messages each subject has room */
    for (size_t i = reader->keys.count; i != 0; i--) {
        const struct key_item *item = &reader->keys.items[i - 1];
        uint64_t *room = hash64_get(rooms, item->hash);
        if (room == NULL && item->offset >= from && item->offset < reader->end) {
            room = MEM_NEW(uint64_t);
            *room = per_key != 0 ? per_key : UINT64_MAX;
            (void) hash64_put(rooms, item->hash, room);
        }
        if (room == NULL || is_gone(reader, item)) {
            continue;
        }
        if (*room == 0) {
            (void) offset_set_add(displaced, item->offset, item->offset);
        } else {
            *room = item->replaces ? 0 : *room - 1;
        }
    }
    hash64_destroy_all(&rooms);
}
