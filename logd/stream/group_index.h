/* group_index: finds the stream of a consumer group by the group's id. The index is a hash64; free
 * it with hash64_destroy_all. */
#ifndef LOGD_STREAM_GROUP_INDEX_H
#define LOGD_STREAM_GROUP_INDEX_H

#include "common/base/buf.h"

struct hash64;
struct stream;

/* `version` is that of its settings in the catalogue; 0: the group comes from the log. */
void group_index_put(struct hash64 *self, uint64_t group_id, struct stream *stream,
                     uint64_t version);
void group_index_remove(struct hash64 *self, uint64_t group_id);
/* The stream's log no longer shows the group. It stays if the catalogue has named it. */
void group_index_unload(struct hash64 *self, uint64_t group_id);
/* returns NULL if there is none */
struct stream *group_index_find(const struct hash64 *self, uint64_t group_id);
uint64_t group_index_version(const struct hash64 *self, uint64_t group_id);
/* Append a copy of all ids, 8 bytes each, little-endian. The index may change while the caller goes
 * through the copy. */
void group_index_list(const struct hash64 *self, struct buf *out);
/* Remove the groups of the streams in this table by log group. */
void group_index_forget(struct hash64 *self, const struct hash64 *streams);

#endif
