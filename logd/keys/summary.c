/* summary: see the header. Must never trust a page: a bad one breaks the summary. */
#include "logd/keys/summary.h"

#include <openssl/sha.h>

#include "common/base/bytes.h"
#include "common/base/hash.h"
#include "common/base/invariant.h"
#include "common/base/mem.h"
#include "common/base/search.h"
#include "common/wire/pb.h"

enum {
    PAGE_WORDS = SUMMARY_CONTENT_BYTES / 8,
    WORD_KEYS = 4, /* so the Bloom filter errs for about 1 key in 200 */
    KEY_BITS = 5,
    DENSE_ENTRIES = 3,   /* walking over so many costs as much as a lookup with the Bloom filter */
    ENTRY_BYTES_MAX = 8, /* with one offset, without the key */
};

struct span summary_fold(struct span key, uint8_t room[SUMMARY_KEY_BYTES])
{
    if (key.size < SUMMARY_KEY_BYTES) {
        return key;
    }
    memcpy(room, key.data, SUMMARY_PLAIN_BYTES);
    INVARIANT(SHA256(key.data, key.size, room + SUMMARY_PLAIN_BYTES) != NULL);
    return span_make(room, SUMMARY_KEY_BYTES);
}

uint64_t summary_hash(struct span key)
{
    return hash_bytes(key, UINT64_C(0x243f6a8885a308d3)); /* none of its own constants */
}

bool kept_has(const struct kept *self, uint64_t offset)
{
    return self->first <= offset && offset < self->end &&
           (self->removed->total == 0 || !offset_set_has(self->removed, offset));
}

/* A key's bits in the Bloom filter. They are all in one word. */
struct mark {
    uint32_t page;
    size_t at;
    uint64_t bits;
};

static inline struct mark mark_of(const struct summary *self, uint64_t hash)
{
    uint64_t word = (hash >> 32) * (self->pages - self->key_pages) * PAGE_WORDS >> 32;
    struct mark mark = {self->key_pages + (uint32_t) (word / PAGE_WORDS), word % PAGE_WORDS * 8, 0};
    for (int i = 0; i < KEY_BITS; i++, hash /= 64) {
        mark.bits |= UINT64_C(1) << hash % 64;
    }
    return mark;
}

/* --- writing --- */

static void add_page(struct summary_writer *self)
{
    memset(buf_reserve(&self->pages, SUMMARY_PAGE_BYTES), 0, SUMMARY_PAGE_BYTES);
    buf_advance(&self->pages, SUMMARY_PAGE_BYTES);
    self->key.size = 0;
    self->made->pages++;
    self->used = 0;
}

/* Returns where its offsets begin. */
static uint8_t *begin_entry(struct summary_writer *self, uint8_t *out, struct span key)
{
    uint64_t hash = summary_hash(key);
    size_t shared = 0;
    while (shared < self->key.size && self->key.data[shared] == key.data[shared]) {
        shared++;
    }
    out = pb_put_varint(pb_put_varint(out, key.size - shared), shared);
    span_copy(out, span_after(key, shared));
    span_copy(self->key_bytes + shared, span_after(key, shared));
    self->key = span_make(self->key_bytes, key.size);
    buf_append(&self->hashes, span_make(&hash, sizeof(hash)));
    self->last = self->made->first - 1;
    return out + key.size - shared;
}

void summary_add(struct summary_writer *self, struct span key, uint64_t offset)
{
    INVARIANT(key.size <= SUMMARY_KEY_BYTES);
    int order = span_compare(key, self->key);
    if (order < 0 || (order == 0 && offset <= self->last)) {
        self->made->is_broken = true;
        return;
    }
    if (self->made->pages == 0 || self->used + key.size + ENTRY_BYTES_MAX > SUMMARY_CONTENT_BYTES) {
        add_page(self);
    }
    uint8_t *page = self->pages.data + self->pages.size - SUMMARY_PAGE_BYTES;
    uint8_t *out = order != 0 || self->used == 0 ? begin_entry(self, page + self->used, key)
                                                 : page + self->used - 1;
    self->used = (size_t) (pb_put_varint(out, offset - self->last) - page) + 1; /* with a zero */
    self->last = offset;
    self->made->records++;
}

void summary_finish(struct summary_writer *self)
{
    struct summary *made = self->made;
    size_t keys = self->hashes.size / sizeof(uint64_t);
    size_t size;
    made->key_pages = made->pages;
    while (made->key_pages > 1 &&
           (size_t) (made->pages - made->key_pages) * PAGE_WORDS * WORD_KEYS < keys) {
        add_page(self);
    }
    for (size_t i = 0; i < keys && made->pages != made->key_pages; i++) {
        struct mark mark = mark_of(made, bytes_load_u64(self->hashes.data + i * sizeof(uint64_t)));
        uint8_t *word = self->pages.data + (size_t) mark.page * SUMMARY_PAGE_BYTES + mark.at;
        bytes_put_u64(word, bytes_get_u64(word) | mark.bits);
    }
    made->content = buf_detach(&self->pages, &size);
    made->content = mem_resize(made->content, size + 1, 1);
    buf_release(&self->hashes);
}

void summary_join(struct summary *made, struct summary *earlier, struct summary *later,
                  const struct kept *kept)
{
    struct summary_writer writer = {.made = made};
    struct summary_walk walks[2];
    bool has[2] = {summary_seek(&walks[0], earlier, span_of("")),
                   later != NULL && summary_seek(&walks[1], later, span_of(""))};
    while (has[0] || has[1]) {
        size_t i = has[0] && (!has[1] || span_compare(walks[0].key, walks[1].key) <= 0) ? 0 : 1;
        while (summary_next_offset(&walks[i])) {
            if (kept_has(kept, walks[i].offset)) {
                summary_add(&writer, walks[i].key, walks[i].offset);
            }
        }
        has[i] = summary_next(&walks[i]);
    }
    summary_finish(&writer);
    made->is_broken |= earlier->is_broken || (later != NULL && later->is_broken);
}

/* --- reading --- */

static struct span page_of(struct summary *self, size_t page)
{
    const uint8_t *data = self->content != NULL ? self->content + page * SUMMARY_PAGE_BYTES
                                                : self->fetch(self, (uint32_t) page);
    self->is_broken |= data == NULL;
    return span_make(data, data != NULL ? SUMMARY_CONTENT_BYTES : 0);
}

/* As pb_take_varint, but faster for the numbers in an entry, which have at most three bytes. */
static inline bool take_number(struct span *rest, uint64_t *ret_number)
{
    uint64_t number = 0;
    for (size_t i = 0; i < 3 && i < rest->size; i++) {
        number |= (uint64_t) (rest->data[i] & INT8_MAX) << 7 * i;
        if (rest->data[i] <= INT8_MAX) {
            *ret_number = number;
            *rest = span_after(*rest, i + 1);
            return true;
        }
    }
    return pb_take_varint(rest, ret_number);
}

/* Take the bytes in which an entry's key differs from the one before. */
static inline bool take_key(struct span *rest, uint64_t *ret_shared, struct span *ret_own)
{
    uint64_t size;
    if (rest->size == 0 || !take_number(rest, &size) || !take_number(rest, ret_shared) ||
        size == 0 || size > rest->size || size > SUMMARY_KEY_BYTES ||
        *ret_shared > SUMMARY_KEY_BYTES - size) {
        return false;
    }
    *ret_own = span_make(rest->data, size);
    *rest = span_after(*rest, size);
    return true;
}

static int compare_first_key(struct summary *self, size_t page, struct span key)
{
    struct span rest = page_of(self, page);
    struct span first = {0};
    uint64_t shared;
    self->is_broken |= !take_key(&rest, &shared, &first);
    return span_compare(first, key);
}

bool summary_has_several(const struct summary_walk *self)
{
    struct span offsets = self->offsets;
    uint64_t step;
    return offsets.size > 1 && take_number(&offsets, &step) && offsets.size != 0;
}

bool summary_next(struct summary_walk *self)
{
    struct summary *summary = self->summary;
    struct span own;
    uint64_t shared;
    if (summary_may_go_on(self)) {
        if (self->next_page == summary->key_pages) {
            return false;
        }
        struct span page = page_of(summary, self->next_page++);
        span_copy(self->page, page);
        self->rest = span_make(self->page, page.size);
        self->key.size = 0;
    }
    if (!take_key(&self->rest, &shared, &own) || shared > self->key.size) {
        summary->is_broken = true;
        return false;
    }
    span_copy(self->key_bytes + shared, own);
    self->key = span_make(self->key_bytes, shared + own.size);
    self->offsets = span_make(self->rest.data, span_find(self->rest, 0));
    self->offset = summary->first - 1;
    summary->is_broken |= self->offsets.size == self->rest.size;
    self->rest = span_after(self->rest, summary->is_broken ? 0 : self->offsets.size + 1);
    return !summary->is_broken;
}

/* With -fPIC, the compiler inlines no public function. */
static inline bool next_offset(struct summary_walk *self)
{
    uint64_t step;
    if (self->offsets.size == 0) {
        return false;
    }
    if (!take_number(&self->offsets, &step) || step >= self->summary->end - self->offset) {
        self->summary->is_broken = true;
        return false;
    }
    self->offset += step;
    return true;
}

bool summary_next_offset(struct summary_walk *self)
{
    return next_offset(self);
}

uint64_t summary_last_offset(struct summary_walk *self, const struct kept *kept)
{
    struct span offsets = self->offsets;
    uint64_t before = self->offset;
    uint64_t last = 0;
    while (next_offset(self)) {
        last = self->offset < kept->end ? self->offset : last;
    }
    if (last == 0 || kept_has(kept, last)) {
        return last;
    }
    self->offsets = offsets; /* walk again, and check each */
    self->offset = before;
    last = 0;
    while (next_offset(self)) {
        last = kept_has(kept, self->offset) ? self->offset : last;
    }
    return last;
}

static bool walk_to(struct summary_walk *self, struct span key)
{
    while (summary_next(self)) {
        if (span_compare(self->key, key) >= 0) {
            return true;
        }
    }
    return false;
}

static bool seek_from(struct summary_walk *self, struct summary *summary, size_t page,
                      struct span key)
{
    self->summary = summary;
    self->next_page = (uint32_t) page;
    self->rest = (struct span){0};
    return walk_to(self, key);
}

bool summary_seek(struct summary_walk *self, struct summary *summary, struct span key)
{
    size_t page;
    SEARCH_SORTED(page, summary->key_pages, compare_first_key(summary, page, key) < 0);
    return seek_from(self, summary, page != 0 ? page - 1 : 0, key);
}

bool summary_may_have(struct summary *self, uint64_t hash)
{
    if (self->pages == self->key_pages) {
        return self->pages != 0;
    }
    struct mark mark = mark_of(self, hash);
    struct span page = page_of(self, mark.page);
    return page.size != 0 && (bytes_get_u64(page.data + mark.at) & mark.bits) == mark.bits;
}

uint64_t summary_newest(struct summary *self, struct span key, const struct kept *kept)
{
    struct summary_walk walk;
    uint64_t offset = 0;
    size_t page;
    SEARCH_SORTED(page, self->key_pages, compare_first_key(self, page, key) <= 0);
    for (; offset == 0 && page != 0 && seek_from(&walk, self, page - 1, key) &&
           walk.next_page == page && span_equal(walk.key, key);
         page--) {
        offset = summary_last_offset(&walk, kept);
    }
    return offset;
}

void summary_finder_begin(struct summary_finder *self, struct summary *summary, size_t count)
{
    self->summary = summary;
    self->is_dense = count * DENSE_ENTRIES >= summary->records;
    self->has_begun = self->has_ended = false;
}

/* Go on to the first entry that is not before the key. Returns false if there is none. */
static bool finder_advance(struct summary_finder *self, struct span key)
{
    struct summary_walk *walk = &self->walk;
    bool is_far =
        !self->has_begun || (!self->is_dense && walk->next_page < self->summary->key_pages &&
                             compare_first_key(self->summary, walk->next_page, key) < 0);
    self->has_begun = true;
    self->has_ended = !(is_far ? summary_seek(walk, self->summary, key) : walk_to(walk, key));
    return !self->has_ended;
}

uint64_t summary_finder_newest(struct summary_finder *self, struct span key,
                               const struct kept *kept)
{
    struct summary_walk *walk = &self->walk;
    if (self->has_ended) {
        return 0;
    }
    int order = self->has_begun ? span_compare(walk->key, key) : -1;
    if (order < 0 && (self->is_dense || summary_may_have(self->summary, summary_hash(key))) &&
        finder_advance(self, key)) {
        order = span_compare(walk->key, key);
    }
    if (order != 0) {
        return 0;
    }
    return summary_may_go_on(walk) ? summary_newest(self->summary, key, kept)
                                   : summary_last_offset(walk, kept);
}
