/* rereader: reads every stored record once in 30 days, slowly and in the background
 * (chunk/reread.h). If a file seems damaged, its records are read again as for a client. This
 * repairs them from another replica or the object store, or reports them as lost. */
#ifndef LOGD_STREAM_REREADER_H
#define LOGD_STREAM_REREADER_H

#include <stdint.h>

struct logd;
struct rereader;

/* Call it when the data are recovered. */
struct rereader *rereader_new(struct logd *logd);

/* When the last complete round ended, by the wall clock; 0: never. */
uint64_t rereader_ended_us(const struct rereader *self);

#endif
