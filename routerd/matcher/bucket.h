/* matcher_bucket: the matchers with the same anchor, in blocks of 64. For each sign that matchers
 * of a block need, the block has a 64-bit word with the bits of these matchers. So if a topic lacks
 * a sign, one step rules out all matchers that need it. */
#ifndef ROUTERD_MATCHER_BUCKET_H
#define ROUTERD_MATCHER_BUCKET_H

#include "routerd/matcher/marks.h"
#include "routerd/matcher/text.h"

enum {
    MATCHER_BLOCK = 64,
    /* A block keeps up to MATCHER_BLOCK_CODES codes of signs. Beyond that, each new matcher adds at
     * most two, up to MATCHER_BLOCK_CODES_MAX. Signs without a code are left to the exact test. */
    MATCHER_BLOCK_CODES = 64,
    MATCHER_BLOCK_CODES_MAX = 192,
};

struct matcher_block {
    struct matcher_group *groups;
    uint16_t count; /* number of codes in use */
    uint16_t room;  /* allocated codes */
};

struct matcher_bucket {
    struct matcher_entry entry; /* has is_bucket set */
    uint32_t count;
    uint32_t capacity;
    struct matcher_text **texts; /* borrowed; 64 in a row form a block */
    struct matcher_block first;
    struct matcher_block *more; /* the blocks after the first */
    uint32_t more_count;
    uint32_t more_room;
    size_t code_bytes; /* heap size of the codes of all blocks */
};

struct matcher_bucket *matcher_bucket_new(void);
void matcher_bucket_destroy(struct matcher_bucket **self);
/* Add a matcher, and set text->place. */
void matcher_bucket_add(struct matcher_bucket *self, struct matcher_text *text,
                        const uint64_t *signs, size_t sign_count);
void matcher_bucket_remove(struct matcher_bucket *self, struct matcher_text *text);
size_t matcher_bucket_memory(const struct matcher_bucket *self);

/* The matchers of block `block` that are not ruled out: bit i stands for texts[block * 64 + i].
 * Adds the work to `*steps`. */
uint64_t matcher_bucket_left(const struct matcher_bucket *self, size_t block,
                             const struct matcher_marks *marks, uint64_t *steps);
size_t matcher_bucket_blocks(const struct matcher_bucket *self);
/* Prefetch the memory that matcher_bucket_left reads first. */
void matcher_bucket_prefetch(const struct matcher_bucket *self);

#endif
