/* pauses: finds the partitions in which the Kafka groups of one namespace are paused. No member is
 * assigned such a partition (closed.h).
 *
 * Only the leader of a stream knows whether the native group is paused. So a member's request
 * starts a *round* of questions now and then, and waits a moment for the answers.
 * - A partition that lacks the native group is paused if all that have it are.
 * - The last answer of a leader holds. Before its first one, the partition is paused if the group
 *   has withheld any: a new coordinator must not end a pause. */
#ifndef FRONTD_KAFKA_GROUPS_PAUSES_H
#define FRONTD_KAFKA_GROUPS_PAUSES_H

#include "frontd/kafka/core/call.h"
#include "frontd/kafka/groups/coordinator.h"

struct pauses;

/* Borrows everything. */
struct pauses *pauses_new(struct frontd *frontd, struct span namespace_,
                          struct coordinator *coordinator);
void pauses_destroy(struct pauses **self);
/* Call it several times a second. Returns false if no group is watched. */
bool pauses_tick(struct pauses *self);

/* Like groups_await, but first wait for a round if one is due. call->on_end must not be set. */
void pauses_await(struct kafka_call *call, const struct group_caller *who, kafka_step_fn *next);

bool pauses_has(const struct pauses *self, struct span group, struct span topic, int64_t partition);
/* A hash of the topic's paused partitions; 0: there are none. */
uint64_t pauses_of_topic(const struct pauses *self, struct span group, struct span topic);

#endif
