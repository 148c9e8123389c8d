/* wanted: what the catalogue says about the erasures that the cluster has not finished. */
#ifndef LOGD_ERASE_WANTED_H
#define LOGD_ERASE_WANTED_H

#include "common/base/uuid.h"

struct logd;
struct stream;
struct wanted;

struct wanted *wanted_new(struct logd *logd);

/* As eraser_take_stream and eraser_take_nodes. */
void wanted_take_stream(struct wanted *self, uint64_t log_group, const struct uuid *id,
                        uint64_t number);
void wanted_take_nodes(struct wanted *self, struct span table);
/* Forget the erasures that are done, and those of deleted streams. Call it before the questions. */
void wanted_update(struct wanted *self);

/* The number of the newest erasure of this stream in the catalogue; 0: none. */
uint64_t wanted_of_log_group(const struct wanted *self, uint64_t log_group);
/* The same for a replica. Erasures of the streams that it has sent outputs to count, too, and so
 * does the newest one in its log. */
uint64_t wanted_of(const struct wanted *self, const struct stream *stream);

/* The callbacks of struct sweep_erasure; `wanted` is their `ud`. */
uint64_t wanted_of_id(void *wanted, const struct uuid *id);
bool wanted_has_disk(void *wanted, const struct uuid *disk);

#endif
