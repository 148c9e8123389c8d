/* source_group: the state of one group, as a mirror reads it. */
#ifndef LOGD_CONSUMERS_SOURCE_GROUP_H
#define LOGD_CONSUMERS_SOURCE_GROUP_H

#include "common/wire/log.view.h"
#include "logd/stream/removal.h"

struct hosted;

enum { SOURCE_PART_BYTES = REMOVAL_ENTRY_BYTES - 64 }; /* the last run of a set may exceed it */

struct source_wish {
    bool is_floor_only;
    uint64_t patch_after; /* by the clock of news.h; 0: the whole state */
};

/* Append the CopiedGroup that `at` and `sum` of the cursor name to `part`, and advance them: `at`
 * is 0 after the last one. Append what the group needs to the SourceState `state`. */
void source_group_append(struct hosted *hosted, struct source_wish wish,
                         struct state_cursor_view *cursor, struct buf *part, struct buf *state);

#endif
