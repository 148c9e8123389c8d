/* remove_request: answers Remove. The requests of a stream are served one after the other. Each
 * request finds its offsets, and proposes one entry (removal.h). */
#ifndef LOGD_READERS_REMOVE_REQUEST_H
#define LOGD_READERS_REMOVE_REQUEST_H

#include "logd/base/request.h"

#define REMOVE_NOT_PROPOSED UINT64_MAX /* in place of an entry's index */

void remove_request_handle(const struct request *request);
/* Call it in the leader's turn. */
void remove_requests_turn(struct stream *stream);
/* An entry was applied, and has removed this many records. */
void remove_requests_applied(struct stream *stream, uint64_t index, uint64_t count);
/* End the requests whose entry is `from` or a later one: with this error, or without an answer if
 * `error` is 0. */
void remove_requests_refuse(struct stream *stream, uint64_t from, int error);

#endif
