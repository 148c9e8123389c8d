/* journal_guest: lets another thread than the owner read extents of a journal, with a descriptor
 * and a buffer of its own. If a file is reused meanwhile, its frames seem damaged. So only the
 * owner can tell what an error means. journal_read.c has the functions. */
#ifndef COMMON_STORE_JOURNAL_GUEST_H
#define COMMON_STORE_JOURNAL_GUEST_H

#include "common/store/extent.h"
#include "common/store/journal.h"

struct journal_guest;

/* Destroy it before the journal is closed, and soon: a file that it has open keeps its disk
 * space. */
struct journal_guest *journal_guest_new(struct journal *journal);
void journal_guest_destroy(struct journal_guest **self); /* accepts NULL */

/* Open the extent's file, and allocate room for the extent. A later journal_guest_read of it then
 * takes no lock, unless another file was opened in between. Errors as journal_read. */
int journal_guest_prepare(struct journal_guest *self, const struct extent *extent);

/* Like journal_read. The entries' bytes are valid until the next call; take no reference to
 * them. */
int journal_guest_read(struct journal_guest *self, const struct extent *extent,
                       journal_visit_fn *visit, void *ud);

/* Does this frame of its group belong to the extent, or was it replaced? *next is an index, at
 * first extent->first_index. */
static inline bool extent_takes(const struct extent *extent, const struct journal_entry *entry,
                                uint64_t *next)
{
    if (entry->type != JOURNAL_ENTRY || entry->term != extent->term || entry->index < *next ||
        entry->index > extent->last_index) {
        return false;
    }
    *next = entry->index + 1;
    return true;
}

#endif
