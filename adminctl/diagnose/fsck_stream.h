/* fsck_stream: which records a data directory should have of one stream, and which of them were
 * found intact. Learns it from the entries of the stream's log. */
#ifndef ADMINCTL_DIAGNOSE_FSCK_STREAM_H
#define ADMINCTL_DIAGNOSE_FSCK_STREAM_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/name.h"
#include "common/base/ranges.h"
#include "common/base/uuid.h"
#include "common/store/journal.h"
#include "common/wire/offset_set.h"

struct fsck_stream {
    uint64_t log_group;
    struct uuid id;                    /* nil: not known */
    char name[NAME_PATH_SIZE_MAX + 1]; /* the path; "": not known */
    bool is_gone;                      /* deleted, or its replica was removed from this disk */
    bool has_replicas;                 /* on other nodes */
    uint32_t incarnation;              /* of the replica */
    uint64_t last_index;               /* of the last entry */
    uint64_t copied_from;  /* the entries from this index on belong to a copy that is not complete;
                           * 0: no copy */
    uint64_t first;        /* older records were removed */
    uint64_t end;          /* the offset after the last record */
    uint64_t stored;       /* the object store has all records below this offset, except `lost` */
    struct ranges *lost;   /* offsets of records that were lost before they could be uploaded */
    struct ranges *intact; /* offsets */
    struct range run;      /* not in `intact` yet; value 0: empty */
    struct offset_set removed;
    struct buf snapshot; /* its first parts, until they contain the stream's state */
    uint32_t parts;      /* their number */
    /* used by fsck.c to find out where missing records were: the end of the last extent */
    uint64_t position;
    uint64_t offset;
};

struct fsck_stream *fsck_stream_new(uint64_t log_group);
void fsck_stream_free(struct fsck_stream *self);

/* Learn from an intact entry. Call it in the order of the journal. */
void fsck_stream_take(struct fsck_stream *self, const struct journal_entry *entry);
/* These records are intact. */
void fsck_stream_has(struct fsck_stream *self, uint64_t first, uint64_t count);
/* These records are not, whatever was said before. */
void fsck_stream_forget(struct fsck_stream *self, uint64_t first, uint64_t count);
/* Find the next records from `from` to `last` that are needed, but not intact. Returns false if
 * there are none. */
bool fsck_stream_lacks(struct fsck_stream *self, uint64_t from, uint64_t last,
                       struct range *ret_range);
/* Does the object store have these records? If the answer is not the same for all, because some are
 * lost, the range is shortened to the first ones with the same answer. */
bool fsck_stream_is_stored(const struct fsck_stream *self, struct range *range);

#endif
