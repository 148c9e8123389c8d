/* ids_copy: copies message IDs to a replica on another node that cannot get them from the log,
 * because their records were removed. All these IDs are in runs in the database (cold.h), which are
 * copied as they are.
 *
 * The other node keeps the copied runs apart. If it then loads a snapshot of the stream, also after
 * a restart, the copy was complete, and the copied runs replace the stream's own runs. Otherwise
 * they are dropped. @thread loop */
#ifndef LOGD_IDS_COPY_H
#define LOGD_IDS_COPY_H

#include "common/wire/log.view.h"

struct ids;
struct ids_pool;

/* An IdsPlace is the next row to copy. At first everything is 0. Only the node that has the IDs
 * changes it. `forgotten`: the number of IDs that were forgotten before the first row was copied.
 * `below`: copy the IDs of all records below this offset; 0: below the stream's first offset. */
void ids_place_append(const struct ids_place_view *place, uint32_t field, struct buf *out);

/* On the node that has the IDs: append the next rows, about 256 KiB. Appends nothing while IDs of
 * removed records are still being written to the database. `first_offset` is the stream's. Returns
 * 0; ERR_AGAIN if an ID was forgotten since the first row was copied, so that the copy must begin
 * again; or an error of the database, which ends the daemon. *ret_is_last: there are no more
 * rows. */
int ids_copy_read(struct ids *ids, uint64_t first_offset, struct ids_place_view *place,
                  struct buf *out, bool *ret_is_last);

/* On the other node: store these rows. Returns 0 or ERR_BAD_FORMAT. This function and the next ones
 * may also return an error of the database: then the daemon ends. */
int ids_copy_write(struct ids_pool *pool, uint64_t log_group, struct span rows);
/* Write everything that was copied to stable storage. */
int ids_copy_save(struct ids_pool *pool);
/* Drop the copied runs of this log group; 0: of all. */
int ids_copy_drop(struct ids_pool *pool, uint64_t log_group);
/* When a snapshot was loaded: let the copied runs replace the stream's own, if
 * there are any. */
int ids_copy_take(struct ids *ids);

#endif
