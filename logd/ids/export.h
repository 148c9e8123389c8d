/* ids_export: gives a mirror the message IDs that it cannot learn from records: those of removed
 * records, those whose window was restarted, and those that were forgotten on request. */
#ifndef LOGD_IDS_EXPORT_H
#define LOGD_IDS_EXPORT_H

#include "common/wire/offset_set.h"
#include "logd/ids/ids.h"

struct ids_wish {
    struct span cursor;    /* an IdsCursor */
    uint64_t below;        /* the copy's end */
    uint64_t first_offset; /* these two are the stream's own */
    const struct offset_set *removed;
};

/* Append the next CopiedIds. Returns 0, or an error of the database. */
int ids_export(struct ids *ids, const struct ids_wish *wish, struct buf *out);

#endif
