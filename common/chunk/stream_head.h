/* stream_head: an object with the state of a stream: its configuration, its groups and their
 * positions, and the key for its other objects. With these objects and the master key, all that is
 * in the store can be read without the cluster. */
#ifndef COMMON_CHUNK_STREAM_HEAD_H
#define COMMON_CHUNK_STREAM_HEAD_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/span.h"
#include "common/base/uuid.h"
#include "common/chunk/object.h"

/* h/<stream>/<time>-<random>.rgh, hexadecimal: the last name is the newest. */
void stream_head_name(const struct uuid *stream, uint64_t now_us,
                      char ret_name[CHUNK_OBJECT_NAME_BYTES]);

/* raftd's copy of the catalogue has the same format, and two names: catalogue/<cluster>, and the
 * same with `.2`. `number` is 0 or 1. */
enum { STREAM_HEAD_COPIES = 2 };
void stream_head_copy_name(const struct uuid *cluster, unsigned number,
                           char ret_name[CHUNK_OBJECT_NAME_BYTES]);

/* Append the object. `state` is an encoded StateContent (log.proto). `wrapped` is the key of the
 * stream; `masters`: see key.h. Returns 0, ERR_NO_MEMORY, or ERR_CORRUPT: the master key is another
 * one. */
int stream_head_write(struct span masters, const struct uuid *key_id, struct span wrapped,
                      struct span state, struct buf *out);
/* Append the state to `out`. Returns 0, ERR_BAD_FORMAT, ERR_CORRUPT, ERR_NO_MEMORY, or ERR_DENIED:
 * it needs another master key, or the name of its master key is damaged. */
int stream_head_read(struct span masters, struct span object, struct buf *out);

/* Does one of these master keys open the object? Its first two fields are enough. */
bool stream_head_opens(struct span masters, struct span object);

#endif
