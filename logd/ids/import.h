/* ids_import: takes the message IDs that a mirror has read at its source (export.h). */
#ifndef LOGD_IDS_IMPORT_H
#define LOGD_IDS_IMPORT_H

#include "logd/ids/ids.h"

/* Hash as this IdsCursor says; if it is empty, with the stream's own ID. `is_live`: drop the IDs
 * that were hashed in another way. */
void ids_import_salt(struct ids *self, struct span cursor, bool is_live);
/* Append an EntryIds with what is new in this CopiedIds, if anything is. Returns 0 or
 * ERR_BAD_REQUEST. */
int ids_import_prepare(struct ids *self, struct span copied, struct buf *entry);
/* Apply EntryIds.rows. */
void ids_import_rows(struct ids *self, struct span rows);

#endif
