/* page: converts the pages of a source (source.h) from and to Railgun's messages. */
#ifndef COPIER_PAGE_H
#define COPIER_PAGE_H

#include "copier/source.h"

#define LOCAL_PAGE(name, offset)                                                                   \
    struct page name __attribute__((cleanup(page_release))) = {.from = (offset), .next = (offset)}
void page_release(struct page *self);

/* The offset of a record; `next` if the page has no more than `index` records. */
uint64_t page_offset(const struct page *self, uint32_t index);
/* The records from `first` to before `end`, as a batch. */
struct span page_bytes(const struct page *self, uint32_t first, uint32_t end);
/* Are two records equal, whatever sizes they count, and apart from derived fields? */
bool page_has_same(const struct page *self, uint32_t index, const struct page *other,
                   uint32_t other_index);
/* Let the records of a complete page count at most this size together. */
void page_set_size(struct page *self, uint64_t size);
/* Let the page end before an offset that is at most `next`. */
void page_cut(struct page *self, uint64_t end);
/* The index of the first record at or above the offset. */
uint32_t page_find(const struct page *self, uint64_t offset);

/* Add what a ReadOk has from `next` to before `below`. The read must have begun at `next` or
 * below it. Returns 0 or ERR_PROTOCOL. */
int page_take(struct page *self, struct span answer, uint64_t below);
/* Append a Restore for the offsets from `from` to before the record with the index `end`. */
void page_write(const struct page *self, uint64_t from, uint32_t end, struct buf *out);

#endif
