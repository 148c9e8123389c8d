/* pack: makes an encrypted object for the object store from chunks on this disk, in a thread of its
 * own unless it is small. */
#ifndef LOGD_CHUNK_PACK_H
#define LOGD_CHUNK_PACK_H

#include "common/base/payload.h"
#include "common/chunk/object.h"
#include "common/chunk/writer.h"
#include "logd/chunk/chunks.h"

struct pack;

/* An object with the stream's records from `from` on. In the object, the stream has the ID of the
 * options. */
struct pack *pack_new(const struct chunks *chunks, const struct uuid *stream,
                      const struct chunk_options *options, uint64_t from);
/* Waits for the thread. Accepts NULL. */
void pack_destroy(struct pack **self);

/* Choose the chunks: until they have so many bytes before compression, up to the record before
 * `end`, or up to one that is not on this disk. */
void pack_fill(struct pack *self, uint64_t end, uint64_t bytes);

/* Join the chunks until the object is full, which may be before the last place. `done` is called at
 * the end, perhaps in the thread. Returns 0; or ERR_NO_MEMORY: no thread can be started now. */
int pack_start(struct pack *self, void (*done)(void *ud), void *ud);
bool pack_is_done(const struct pack *self);
/* Get the object; the caller fills in its mark and random number. May return an error of
 * chunks_read_file, chunk_open or chunk_writer_join; or ERR_AGAIN: a chunk was replaced meanwhile,
 * so make a new pack. */
int pack_take(struct pack *self, struct slice *ret_content, struct chunk_object *ret_object);
/* After ERR_CORRUPT or ERR_IO of pack_take: the first record that could not be read. */
uint64_t pack_damaged(const struct pack *self);

#endif
