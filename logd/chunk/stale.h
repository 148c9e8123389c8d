/* stale: marks the chunk files that may have bytes of erased records. The sealer stores the other
 * records of a stale file again (waste_find_stale), and the file is then deleted. The marks are not
 * saved. */
#ifndef LOGD_CHUNK_STALE_H
#define LOGD_CHUNK_STALE_H

#include "common/wire/offset_set.h"
#include "logd/chunk/chunks.h"

struct stale_stream {
    const struct uuid *id;
    const struct offset_set *removed;
    uint64_t first_offset;
    uint64_t end; /* chunks that begin here or later have no erased record */
};

/* Mark the files whose chunks of this stream have more records than the stream keeps of them. */
void stale_mark_stream(struct chunks *self, const struct stale_stream *stream);
/* Mark the files that still have replaced, trimmed or disowned chunks of these streams. */
void stale_mark_leftovers(struct chunks *self, bool (*counts)(void *ud, const struct uuid *stream),
                          void *ud);
/* Let the sealer try again all files that it has not got rid of. */
void stale_retry(struct chunks *self);
/* The number of marked files. */
size_t stale_count(const struct chunks *self);
/* Call it when no marked file is left. Returns 0 when their deletion is on stable storage;
 * ERR_CORRUPT: a file that cannot be read or deleted may have erased records; or an error of the
 * file system. */
int stale_finish(struct chunks *self);

#endif
