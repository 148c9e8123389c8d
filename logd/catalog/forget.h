/* forget: takes a stream that has no replica here any more out of memory and out of the database.
 *
 * So a pointer to a stream may be kept beyond a turn only if stream_destroy or forget.c knows of
 * it, or if it counts in the stream's `holds`. Everybody else keeps the log group. */
#ifndef LOGD_CATALOG_FORGET_H
#define LOGD_CATALOG_FORGET_H

#include <stdbool.h>

struct hash64;
struct logd;
struct stream;

/* Does a job still work with the stream? */
bool forget_must_wait(const struct stream *stream);
/* Destroy the streams in this table by log group. Their replicas are durably listed as removed, and
 * none must wait. */
void forget_streams(struct logd *logd, const struct hash64 *streams);

#endif
