/* timers: the leader of a table of timers fires them (docs/internals/timers.md). All functions
 * accept any stream, except timers_add. @thread loop */
#ifndef LOGD_TIMERS_TIMERS_H
#define LOGD_TIMERS_TIMERS_H

#include "common/wire/client.view.h"
#include "logd/stream/listeners.h"

extern const struct stream_events TIMER_EVENTS;

/* The table's index gets this record. Returns true if it is a schedule. */
bool timers_add(struct stream *stream, const struct batch_record *record, uint64_t offset);
/* The table's index is forgotten. */
void timers_forget(struct stream *stream);

/* Call it in the leader's turn, after its readers were woken and before table_turn. */
void timers_turn(struct stream *stream);
/* A frontd says whether the namespace is at its quota. */
void timers_note_quota(struct stream *stream, bool is_reached);

/* Valid until the stream's next turn. Zeroed unless this replica leads a table of timers. */
struct timers_state_view timers_state(const struct stream *stream);
/* Append it as this field, if the stream is a table of timers. */
void timers_append_state(const struct stream *stream, uint32_t field, struct buf *out);

#endif
