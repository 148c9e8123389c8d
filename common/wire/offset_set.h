/* offset_set: a set of offsets that needs about four bytes for each run of consecutive offsets.
 * It holds the removed offsets of a stream, so its size follows the records that are kept between
 * them. A zeroed struct is an empty set. Offsets are at most INT64_MAX. */
#ifndef COMMON_WIRE_OFFSET_SET_H
#define COMMON_WIRE_OFFSET_SET_H

#include "common/base/buf.h"
#include "common/base/ranges.h"

struct offset_set {
    uint64_t total; /* the number of offsets */
    struct offset_page *pages;
    size_t page_count;
    size_t page_capacity;
};
#define LOCAL_OFFSET_SET(name)                                                                     \
    struct offset_set name __attribute__((cleanup(offset_set_release))) = {0}

/* Free the memory. The set is then empty. */
void offset_set_release(struct offset_set *self);
/* The memory that the set takes. Looks at every page. */
uint64_t offset_set_bytes(const struct offset_set *self);

/* Add the offsets from `first` to `last`, inclusive. Returns how many were new. */
uint64_t offset_set_add(struct offset_set *self, uint64_t first, uint64_t last);
/* Add the offsets of another set from `first` to before `end`. Returns how many were new. */
uint64_t offset_set_add_from(struct offset_set *self, const struct offset_set *other,
                             uint64_t first, uint64_t end);
void offset_set_drop_below(struct offset_set *self, uint64_t offset);

/* Find the first run of offsets from `from` on; it never begins below `from`. The offset after the
 * run is not in the set. Returns false if there is no such run. */
bool offset_set_find_from(const struct offset_set *self, uint64_t from, struct range *ret_run);
/* The first offset from `from` on that is not in the set. */
uint64_t offset_set_skip(const struct offset_set *self, uint64_t from);
bool offset_set_has(const struct offset_set *self, uint64_t offset);
/* How many of the offsets from `first` to before `end` are in the set? */
uint64_t offset_set_count(const struct offset_set *self, uint64_t first, uint64_t end);
/* Pass `count` offsets that are not in the set, from `from` on. Returns the next such offset. */
uint64_t offset_set_pass(const struct offset_set *self, uint64_t from, uint64_t count);

/* Encode the offsets from `first` to before `end`. Each run is two varints: the distance of its
 * first offset from the last offset of the run before (or from 0), and its length minus 1. Equal
 * sets have equal bytes. Stops after the run that reaches `bytes_max`. Returns the offset at which
 * another call must continue; `end` if nothing is left. */
uint64_t offset_set_write(const struct offset_set *self, uint64_t first, uint64_t end,
                          size_t bytes_max, struct buf *out);
/* Add encoded offsets. Returns 0, or ERR_BAD_FORMAT: then some may have been added. */
int offset_set_read(struct offset_set *self, struct span bytes);

/* Append an OffsetRange (client.proto) as field `number` of a message. */
void range_append(struct buf *out, uint32_t number, uint64_t first, uint64_t last);

#endif
