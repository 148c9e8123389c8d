/* info: reports the numbers of streams. */
#ifndef LOGD_READERS_INFO_H
#define LOGD_READERS_INFO_H

#include "logd/base/request.h"

struct buf;
struct stream;

/* Returns how many records can be read. */
uint64_t info_records(const struct stream *stream);
/* Append this field, a ReplicaBehind, for each replica. */
void info_put_behind(struct buf *meta, uint32_t field, const struct stream *stream);

/* Answer BUS_LOG_STREAM_INFO with a StreamInfo, without name, id and specification, which the
 * sender knows. `pinned_bytes`: see release_pinned_bytes. */
void info_answer_stream(struct stream *stream, struct bus_message *message, uint64_t pinned_bytes);
/* Answer BUS_LOG_COUNTS: a few numbers of many streams or groups, none for unknown ones. */
void info_answer_counts(const struct request *request);

#endif
