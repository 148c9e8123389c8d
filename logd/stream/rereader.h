/* rereader: reads every stored record once in 30 days, slowly and in the background
 * (chunk/reread.h). If a file seems damaged, its records are read again as for a client. This
 * repairs them from another replica or the object store, or reports them as lost.
 *
 * After a start, it reads the *suspects* in the same way: records that were damaged before, and
 * uploaded ones that are in no file. Only that read counts, so a wrong suspect does no harm. */
#ifndef LOGD_STREAM_REREADER_H
#define LOGD_STREAM_REREADER_H

#include <stdint.h>

#include "common/base/buf.h"

struct logd;
struct rereader;

/* Call it when the data are recovered. `saved` is from rereader_save, or empty. */
struct rereader *rereader_new(struct logd *logd, struct span saved);
/* Append the suspects for the next start. */
void rereader_save(const struct rereader *self, struct buf *out);

/* When the last complete round ended, by the wall clock; 0: never. */
uint64_t rereader_ended_us(const struct rereader *self);

#endif
