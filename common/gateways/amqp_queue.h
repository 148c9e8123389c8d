/* amqp_queue: a queue of AMQP is a stream with the group AMQP_GROUP. Its dead letters go to the
 * relay's stream, with a note that says where they belong. No I/O. */
#ifndef COMMON_GATEWAYS_AMQP_QUEUE_H
#define COMMON_GATEWAYS_AMQP_QUEUE_H

#include "common/gateways/amqp_declared.h"

/* A quorum queue has two priorities. A message above this one has the higher Record.priority 1. */
enum { AMQP_NORMAL_PRIORITY_MAX = 4 };
/* A queue that depends on a connection outlives that one's gateway by so long. */
enum { AMQP_ORPHAN_MS = 15000 };
/* The relay tries a queue's waiting dead letters again only for so long after it has asked the
 * queue which of them are purged. */
enum { AMQP_PERMIT_MS = 2000 };

/* Returns false if the StreamSpec is no queue's. For `room`, see amqp_declared_read. */
bool amqp_queue_read(struct span native, struct span spec, struct buf *room,
                     struct amqp_declared *ret_queue);

/* If these return false, they have appended the words for code 406. The first one also refuses what
 * we cannot do with the queue's policy. The second one does not compare the owners. */
bool amqp_queue_check(const struct amqp_declared *self, struct buf *problem);
bool amqp_queue_agrees(const struct amqp_declared *wanted, const struct amqp_declared *stored,
                       struct buf *problem);

/* What the arguments and the policy say together. */
bool amqp_queue_is_quorum(const struct amqp_declared *self);
bool amqp_queue_has_single_consumer(const struct amqp_declared *self);
uint8_t amqp_queue_priority_max(const struct amqp_declared *self);
uint64_t amqp_queue_consumer_timeout_ms(const struct amqp_declared *self); /* 0: none is given */
/* `data` is NULL if it has no dead-letter exchange. */
struct span amqp_queue_dead_exchange(const struct amqp_declared *self);
struct span amqp_queue_dead_key(const struct amqp_declared *self); /* likewise */
/* The bodies that wait must have fewer bytes than this; 0: no limit, or the queue refuses all
 * publishes. logd reads this limit from `gateway`, because `max_bytes` can neither drop the head
 * nor stand for 0 bytes. */
uint64_t amqp_queue_ready_bytes_below(const struct amqp_declared *self);
/* Does a publish become a dead letter if the full queue refuses it? */
bool amqp_queue_dead_letters_refused(const struct amqp_declared *self);
/* Do its dead letters wait for a route? */
bool amqp_queue_keeps_dead_letters(const struct amqp_declared *self);
/* Can it end without being deleted? */
bool amqp_queue_may_end(const struct amqp_declared *self);
/* Mirrors need the relay's stream, too: it outlasts the durable queues that end. */
bool amqp_queue_needs_relay(const struct amqp_declared *self);

/* Append the fields of a checked queue's StreamSpec, without `bindings`, and of its GroupSpec. They
 * give all that a policy decides, so with higher versions they also change a queue. */
void amqp_queue_put_stream(struct buf *spec, const struct amqp_declared *self);
void amqp_queue_put_group(struct buf *spec, const struct amqp_declared *self);
/* Append the fields of a GroupSpec that only a new queue can get. */
void amqp_queue_put_new_group(struct buf *spec, const struct amqp_declared *self);
/* Append all these to an EnsureAll, without versions: another queue is a VERSION_CONFLICT. */
void amqp_queue_put_ensures(struct buf *ensure_all, const struct amqp_declared *self);

/* Append what creates the relay's stream, with timers, and its group. It changes nothing that
 * exists. It must come before the queues that need it. */
void amqp_relay_put_ensures(struct buf *ensure_all);
/* A line of that stream's `gateway`. Without it, a stream of the same name is a user's own. */
#define AMQP_RELAY_MARK "amqp.relay=true"
bool amqp_relay_is_marked(struct span gateway);
bool amqp_is_relay(struct span stream, struct span gateway);

/* dlq.note: `queue=jobs exchange="" key=failed`, with the clients' names. */
struct amqp_note {
    struct span queue;
    struct span exchange;
    struct span key; /* `data` is NULL if a message keeps its own */
};
/* Append the note of a queue with a dead-letter exchange. */
void amqp_note_put(struct buf *out, const struct amqp_declared *queue);
/* Returns false if it is no note. The result borrows from `room`, whose content is replaced. */
bool amqp_note_read(struct span text, struct buf *room, struct amqp_note *ret_note);

#endif
