/* relatives: a stream that is restored from the object store gets a new ID, which begins with the
 * same 8 bytes as that of its origin. So a stream, the ones that it comes from, and those that
 * drills have made of it follow each other in a list of the store. They share one key. */
#ifndef COMMON_CHUNK_RELATIVES_H
#define COMMON_CHUNK_RELATIVES_H

#include <stdbool.h>

#include "common/base/span.h"
#include "common/base/uuid.h"
#include "common/chunk/object.h"

enum { RELATIVES_BYTES = 8 };

/* A new ID for a stream that is restored from this one. */
struct uuid relatives_new(const struct uuid *origin);
/* Also true for the same ID. */
bool relatives_are(const struct uuid *a, const struct uuid *b);
/* The lowest ID that a relative can have. */
struct uuid relatives_first(const struct uuid *stream);

/* Find the stream of an object in `h/` or `s/`. Returns false for any other name. */
bool relatives_stream_of(struct span name, struct uuid *ret_stream);
/* A name behind all objects of this stream in the folder `h` or `s`. */
void relatives_behind(const struct uuid *stream, char folder,
                      char ret_name[CHUNK_OBJECT_NAME_BYTES]);

#endif
