/* rewind: how far a group must go back if its stream continues from a state in the object store.
 * The targets of its transactions were uploaded at other moments. The state may also lack the
 * outputs that waited: if they were too many, or an earlier release has saved it. So the inputs of
 * outputs that may be missing are processed again. The caller must deliver the outputs that it
 * has. */
#ifndef COMMON_WIRE_REWIND_H
#define COMMON_WIRE_REWIND_H

#include <stdint.h>

#include "common/base/span.h"

/* Returns the next offset of the target with this stream ID; 0: it is not known. */
typedef uint64_t rewind_end_fn(void *ud, struct span stream_id);

/* `state` is a StreamState. Returns the highest floor that is safe for the group; UINT64_MAX: any.
 * `end_of` is NULL if the targets have lost nothing. */
uint64_t rewind_floor(struct span state, uint64_t group_id, rewind_end_fn *end_of, void *ud);

#endif
