/* dead_elsewhere: dead letters in a stream that another node leads. That node reads them.
 * @thread loop */
#ifndef LOGD_CONSUMERS_DEAD_ELSEWHERE_H
#define LOGD_CONSUMERS_DEAD_ELSEWHERE_H

#include "common/base/payload.h"
#include "logd/consumers/remote.h"

struct dead_answers;
struct stream;

struct dead_answers *dead_answers_new(struct logd *logd);

/* Both return ERR_AGAIN until the answer is here. Then `source`, the stream that has the dead
 * letters, gets a turn. */

/* Read the record at `offset`, as a batch. Returns 0, or ERR_NOT_FOUND if it is gone. */
int dead_read(struct dead_answers *self, const struct remote_stream *dlq, uint64_t offset,
              struct stream *source, struct slice *ret_record);
/* Find the record with this message ID. *ret_offset: 0 if there is none. */
int dead_find(struct dead_answers *self, const struct remote_stream *dlq, struct span id,
              struct stream *source, uint64_t *ret_offset);

#endif
