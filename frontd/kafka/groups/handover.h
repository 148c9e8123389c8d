/* handover: keeps the members of one namespace's groups in the catalogue, so that a new coordinator
 * goes on where the old one has stopped or died. A group with members has one roster there: its
 * generation, members, assignments and positions (saved.h), and the node of its coordinator.
 *
 * 1. A roster only changes from the version that the writer knows to a new, random one. A write
 *    without an outcome is repeated unchanged. Only the catalogue shows that a write is stored.
 * 2. A coordinator begins with the roster, and claims the group by writing it again. All sessions
 *    and deadlines begin anew.
 * 3. A coordinator that finds a version of another one forgets the group, and writes nothing. Those
 *    who wait get NOT_COORDINATOR. So one line of versions has all generations that were told.
 * 4. A member learns its ID, generation and assignment only when they are stored. Other changes are
 *    stored within a second; losing one of them only delays a rebalance.
 * 5. Until its claim is stored, a coordinator confirms its copy of the catalogue before it judges a
 *    member. So a move never makes a member unknown.
 * 6. A member's commit changes a position only from an expected value. That is the value which this
 *    coordinator's members have read or committed. After any other value is found, the catalogue is
 *    confirmed and the member is checked again (offsets.c). So a coordinator that has not noticed
 *    its successor never overwrites a position that a newer generation has moved.
 * 7. Any broker takes the commit of a member that the roster has, always with the checks of rule 6.
 *    It writes no roster. So a client loses no commit before it has found its new coordinator.
 *    A commit without a member therefore waits until the roster has no members either.
 * 8. Mirrors and backups have no rosters, but their records may name generations, as those of
 *    Kafka Connect do. So new generations are above the StreamSpec.epochs_above of the namespace's
 *    streams, taken as seconds since 2020. Each promotion or restore raises that to the present
 *    time, and by over an hour. This suffices for one generation a second, on average.
 *
 * A roster that is too large lacks the members: they join again after a move. A roster
 * outlives the members (empty.h). */
#ifndef FRONTD_KAFKA_GROUPS_HANDOVER_H
#define FRONTD_KAFKA_GROUPS_HANDOVER_H

#include "frontd/kafka/core/call.h"
#include "frontd/kafka/groups/coordinator.h"

struct handover;

/* Writes a reply with this error, and calls kafka_reply. */
typedef void handover_fail_fn(struct kafka_call *call, int error);

/* Borrows everything. */
struct handover *handover_new(struct frontd *frontd, struct span namespace_,
                              struct coordinator *coordinator);
/* The rosters stay. */
void handover_destroy(struct handover **self);
/* Call it several times a second. Returns false if no group is held. */
bool handover_tick(struct handover *self);

/* Append Kafka's name of the roster's group. */
void handover_name(const struct roster *roster, struct buf *out);
/* The node that has last coordinated the group; 0: it has no members. */
uint32_t handover_node(const struct frontd *frontd, struct span namespace_, struct span group);

/* This node coordinates the group: load its newest roster, unless the coordinator has that. */
void handover_take(struct handover *self, struct span group);
/* A member is about to join, after handover_take. Returns group_join.empty_generation. */
int32_t handover_begin(struct handover *self, struct span group);
/* Store that a group without members exists, or that it is deleted. */
void handover_set_exists(struct handover *self, struct span group, bool exists);
/* Another node coordinates the group: forget it. */
void handover_drop(struct handover *self, struct span group);
/* Another node coordinates the group: load its roster only to look at it, until handover_drop.
 * Returns false if it has no members. */
bool handover_borrow(struct handover *self, struct span group);
/* Has this node claimed the group? Forgets a group that it has lost. */
bool handover_is_claimed(struct handover *self, struct span group);
/* Store a change of the group now. Not for a waiter's `done`. */
void handover_hurry(struct handover *self, struct span group);
/* call->out is complete: reply when the present state of the group is stored. If that fails, the
 * bytes from `begin` on are removed, and `fail` is called. Replaces call->on_end and call->state;
 * `fail` gets the old state. */
void handover_reply(struct handover *self, struct span group, struct kafka_call *call, size_t begin,
                    handover_fail_fn *fail);
/* Wait in the same way, but do not reply: `done` is always called, and only calls kafka_then. */
void handover_await(struct handover *self, struct span group, struct kafka_call *call,
                    handover_fail_fn *done);

#endif
