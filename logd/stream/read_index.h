/* read_index: a leader that was cut off does not know it at once, and another one may have accepted
 * records meanwhile. So an answer that says where the stream ends, or what it lacks, is sent only
 * after a majority has confirmed that this replica still leads (Raft's read index). One round of
 * messages serves all that wait. If the replica does not lead, the answer is NOT_LEADER, and frontd
 * asks the next leader. A stream without other replicas answers at once. @thread loop */
#ifndef LOGD_STREAM_READ_INDEX_H
#define LOGD_STREAM_READ_INDEX_H

#include "common/base/payload.h"
#include "logd/base/request.h"

struct answer_error;
struct read_index;
struct logd;
struct stream;

struct read_index *read_index_new(struct logd *logd);

/* Like answer_ok and answer_error, but confirmed. */
void read_index_answer(struct stream *stream, uint64_t ticket, uint16_t type, struct span meta,
                       const struct slice *body);
void read_index_error(struct stream *stream, uint64_t ticket, const struct answer_error *error);

/* Let a request about the stream wait before it is handled. Returns false if it need not wait, or
 * has waited. Otherwise it is passed to logd_dispatch again, or refused. Reads and publishes never
 * wait here: they call the functions above where it is needed. */
bool read_index_request(struct stream *stream, const struct bus_link *link,
                        const struct bus_message *message);
/* The same for BUS_LOG_COUNTS, which is about many streams and never refused. */
bool read_index_counts(const struct request *request);

/* A round has ended (replica_handlers.confirmed). */
void read_index_done(void *group_ud, uint64_t round);
/* End all waits for this stream with the error. 0: without an answer. */
void read_index_refuse(struct stream *stream, int error);

#endif
