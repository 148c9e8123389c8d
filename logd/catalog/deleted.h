/* deleted: ends what this node has of a stream that was deleted for good, or has moved away.
 *
 * 1. The stream's leader writes the deletion to the log. But there may be no leader any more, or
 *    this replica may have left the group while its node was down. So after a moment each replica
 *    applies the deletion by itself.
 * 2. When the database has that, the replica is listed as removed (cluster/removed.h), and closed.
 * 3. Meanwhile, the stream's objects in the store are deleted (ship/clean.h).
 * 4. The stream is forgotten (forget.h). Only its number stays, in that list.
 *
 * A replica that has moved away needs only the last step. */
#ifndef LOGD_CATALOG_DELETED_H
#define LOGD_CATALOG_DELETED_H

#include <stdbool.h>
#include <stdint.h>

struct deleted;
struct logd;
struct stream;

/* Continues with the deleted streams that recovery has found. */
struct deleted *deleted_new(struct logd *logd);

/* The catalogue has deleted the stream for good. May be called again. */
void deleted_add(struct deleted *self, struct stream *stream);
/* The catalogue has this stream. `has_left`: it names no replica here, except removed ones. */
void deleted_note_place(struct deleted *self, uint64_t log_group, bool has_left);
/* The catalogue has changed. */
void deleted_look(struct deleted *self);

#endif
