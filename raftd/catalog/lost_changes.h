/* lost_changes: what a catalogue that was set back lacks of a newer one, which the object store has
 * saved. Pure.
 *
 * Of two settings, the higher version counts, and else the saved one. Objects that were made since
 * the loss stay as they are, and streams that were deleted since stay deleted. The store has no say
 * about streams that were repaired without it: their records are not the store's either. */
#ifndef RAFTD_CATALOG_LOST_CHANGES_H
#define RAFTD_CATALOG_LOST_CHANGES_H

#include "raftd/catalog/catalog.h"

/* Read the content of a copy (raftd/store/copy.h). *ret_saved is NULL unless the copy is from after
 * the moment to which `own` was set back. Returns 0 or ERR_BAD_FORMAT. */
int lost_changes_read(const struct catalog *own, struct span content, struct catalog **ret_saved);

struct lost_change {
    uint64_t log_group;  /* 0: it is not about a stream */
    const char *text;    /* for people; NULL: the command belongs to the previous change */
    struct span command; /* a CatalogCommand; empty: none makes up for it */
};

struct lost_changes {
    const struct catalog *own;
    const struct catalog *saved;
    void (*visit)(void *ud, const struct lost_change *change); /* must not change `own` */
    void *ud;
};

/* Visit all, in the order in which they must be applied. */
void lost_changes_visit(const struct lost_changes *self);
/* Visit those of one stream. If `own` lacks it, they are for the time after it is entered. */
void lost_changes_visit_stream(const struct lost_changes *self, uint64_t log_group);

/* Is this stream of the saved catalogue one that a repair has to enter? */
bool lost_changes_has_stream(const struct catalog *own, const struct catalog_stream *saved);
/* Is the stream or group of this request still to be entered, or the stream's newer settings? */
bool lost_changes_concern(const struct catalog *own, const struct catalog *saved,
                          const struct ensure_request *request);

#endif
