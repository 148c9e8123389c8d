/* summary: the keys of a range of offsets, sorted, each with the offsets of all its records. A
 * summary never changes: whoever reads it leaves out the records that were removed since. Pure.
 * docs/internals/disk-format.md describes its pages. */
#ifndef LOGD_KEYS_SUMMARY_H
#define LOGD_KEYS_SUMMARY_H

#include "common/wire/offset_set.h"

enum {
    SUMMARY_PAGE_BYTES = 2048,
    SUMMARY_CONTENT_BYTES = SUMMARY_PAGE_BYTES - 8, /* the rest is for a checksum */
    SUMMARY_OFFSETS_MAX = 1 << 20,
    /* A key of this size or more is folded: a hash replaces all but its beginning. */
    SUMMARY_KEY_BYTES = 256,
    SUMMARY_PLAIN_BYTES = SUMMARY_KEY_BYTES - 32,
};

struct summary {
    uint64_t first;
    uint64_t end;
    uint64_t records;      /* that have keys */
    uint64_t record_bytes; /* about how much there is to read in the range */
    uint32_t pages;
    uint32_t key_pages; /* the others are a Bloom filter */
    uint8_t *content;   /* all pages; NULL: `fetch` gets them */
    /* Returns the page, valid until the next call; NULL: it cannot be read. */
    const uint8_t *(*fetch)(struct summary *self, uint32_t page);
    bool is_broken; /* a page was unusable, so results may be incomplete */
};

/* The key as summaries and drafts have it. It may point into `room`. */
struct span summary_fold(struct span key, uint8_t room[SUMMARY_KEY_BYTES]);
uint64_t summary_hash(struct span key);

/* The records that count. */
struct kept {
    uint64_t first;
    uint64_t end;
    const struct offset_set *removed;
};
bool kept_has(const struct kept *self, uint64_t offset);

/* --- writing --- */

/* Begin with `made` set: a summary that has only its range. */
struct summary_writer {
    struct summary *made;
    struct buf pages;
    struct buf hashes;
    struct span key; /* of the last entry of the last page */
    uint8_t key_bytes[SUMMARY_KEY_BYTES];
    size_t used;   /* of the last page */
    uint64_t last; /* offset */
};
/* Add records in the order of their folded keys, and then of their offsets. */
void summary_add(struct summary_writer *self, struct span key, uint64_t offset);
void summary_finish(struct summary_writer *self);
/* Fill `made` with the kept records of two summaries. `later` may be NULL. */
void summary_join(struct summary *made, struct summary *earlier, struct summary *later,
                  const struct kept *kept);

/* --- reading --- */

/* Walks over entries. An entry has offsets of one key; the next entry may have more of them. */
struct summary_walk {
    struct summary *summary;
    uint32_t next_page;
    struct span rest;
    struct span key;
    struct span offsets;
    uint64_t offset;
    uint8_t key_bytes[SUMMARY_KEY_BYTES];
    uint8_t page[SUMMARY_CONTENT_BYTES];
};
/* Go to the first entry whose key is not before `key`. These return false at the end. */
bool summary_seek(struct summary_walk *self, struct summary *summary, struct span key);
bool summary_next(struct summary_walk *self);
bool summary_next_offset(struct summary_walk *self);
/* Take all offsets of the entry, and return the last kept one; 0: none. */
uint64_t summary_last_offset(struct summary_walk *self, const struct kept *kept);
/* Before its offsets are taken: has the entry more than one? */
bool summary_has_several(const struct summary_walk *self);
/* May the next entry have the same key? */
static inline bool summary_may_go_on(const struct summary_walk *self)
{
    return self->rest.size == 0 || self->rest.data[0] == 0;
}

bool summary_may_have(struct summary *self, uint64_t hash);
/* The offset of the key's last kept record; 0: none. */
uint64_t summary_newest(struct summary *self, struct span key, const struct kept *kept);

/* Looks up many different keys in rising order, so that each page is decoded about once. */
struct summary_finder {
    struct summary *summary;
    bool is_dense; /* walking over all entries is cheaper than asking the Bloom filter */
    bool has_begun;
    bool has_ended;
    struct summary_walk walk; /* at the first entry that is not before the last key found */
};
/* `count` is about how many keys will be looked up. */
void summary_finder_begin(struct summary_finder *self, struct summary *summary, size_t count);
/* As summary_newest. */
uint64_t summary_finder_newest(struct summary_finder *self, struct span key,
                               const struct kept *kept);

#endif
