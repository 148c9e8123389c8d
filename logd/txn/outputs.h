/* outputs: the leader of a stream empties its outbox (logd/records/outbox.h). It forwards each
 * target's oldest outputs, one batch at a time, and logs what the target has stored.
 * @thread loop */
#ifndef LOGD_TXN_OUTPUTS_H
#define LOGD_TXN_OUTPUTS_H

#include "common/base/buf.h"

struct groups;
struct hosted;
struct logd;
struct stream;
struct uuid;

/* Returns the loop time of the next call; UINT64_MAX: after the next event. */
uint64_t outputs_turn(struct groups *groups, uint64_t now_ms);
/* Stop or continue the deliveries of a group, by how many of its outputs wait. */
void outputs_hold_group(struct groups *groups, struct hosted *hosted);
/* May a transaction add outputs for this target? */
bool outputs_have_room(const struct stream *stream, uint64_t log_group);
/* Find a stream of the same namespace. *log_group is tried first, and updated. */
bool outputs_find_target(struct stream *stream, struct span name, uint64_t *log_group,
                         struct uuid *ret_id);
/* Another replica leads. */
void outputs_follow(struct stream *stream);
/* logd has started; or targets may have been undeleted, removed, moved or changed. */
void outputs_catalog_changed(struct logd *logd);

/* Append the fields of a StreamInfo. */
void outputs_append_info(const struct stream *stream, struct buf *info);
/* Why a target does not take its outputs, for people; NULL: none has refused them. */
const char *outputs_why_waiting(const struct stream *stream);
/* Append DaemonReport.refusing. */
void outputs_report_refusing(struct logd *logd, struct buf *out);
/* Does this replica lead, and has a target refused its outputs for long? Timers report that
 * themselves. */
bool outputs_are_stuck(const struct stream *stream);

#endif
