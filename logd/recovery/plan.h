/* plan: which records of a stream go into its next chunk (common/chunk). Pure.
 *
 * The journal releases its files from the oldest on, so one old record keeps all newer files. A
 * stream is due when its oldest record outside of chunks is in a file that should be released. Then
 * newer records go along, as many as fit: a stream with few records needs one chunk, and not one
 * for each file of the journal. */
#ifndef LOGD_RECOVERY_PLAN_H
#define LOGD_RECOVERY_PLAN_H

#include "logd/records/extents.h"

enum { PLAN_BYTES = 16 << 20 }; /* of journal frames */

struct plan {
    uint64_t first; /* offset of the first record */
    uint64_t end;   /* offset after the last one */
    uint64_t bytes; /* size in the journal */
};

/* `due`: the journal should be released up to this position. `most`: the largest size, but a larger
 * batch is planned alone. Returns false if the stream has no record there that is needed. */
bool plan_chunk(const struct extents *extents, uint64_t due, uint64_t most, struct plan *ret_plan);
/* The size of the needed records that are in the journal before this position. */
uint64_t plan_bytes_below(const struct extents *extents, uint64_t position);

#endif
