/* deleted: removes this node's replica of a stream that the catalogue has deleted for good.
 *
 * The stream's leader writes the deletion to the log, as for a stream with one replica. But there
 * may be no leader any more, or this replica may have left the group while its node was down. So
 * after a moment each replica applies the deletion by itself, and then leaves Raft. Only what is
 * needed to find the stream's objects in the store stays in the database. */
#ifndef LOGD_CATALOG_DELETED_H
#define LOGD_CATALOG_DELETED_H

struct deleted;
struct logd;
struct stream;

struct deleted *deleted_new(struct logd *logd);

/* The catalogue has deleted the stream for good. May be called again. */
void deleted_add(struct deleted *self, struct stream *stream);

#endif
