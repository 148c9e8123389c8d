/* subscription_queue: the queue of one slow subscriber: pieces of runs in order, limited in
 * messages and bytes. Drops messages by policy and remembers them as a gap until the client is
 * told. Created when needed, destroyed when empty.
 *
 * All queues share a pool that counts their memory. A copy of a run counts once, however many
 * queues refer to it. Each queue may use a quarter of what is free in the pool. So a few slow
 * subscribers get much room, many get little each, and there is always some left for the next one.
 * @thread loop */
#ifndef FRONTD_TOPICS_SWITCH_SUBSCRIPTION_QUEUE_H
#define FRONTD_TOPICS_SWITCH_SUBSCRIPTION_QUEUE_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/payload.h"
#include "common/base/span.h"

#include "frontd/topics/switch/subscription.h"

struct subscription_queue_pool;

/* `bytes_max` is read at each use. `on_request_dropped` is called when a queued request is dropped;
 * may be NULL. */
struct subscription_queue_pool *
subscription_queue_pool_new(const uint64_t *bytes_max,
                            void (*on_request_dropped)(void *ud, unsigned origin, uint64_t request),
                            void *ud);
/* All queues and copies must be gone. */
void subscription_queue_pool_destroy(struct subscription_queue_pool **self);
uint64_t subscription_queue_pool_bytes(const struct subscription_queue_pool *self);
/* How many bytes one queue may hold now. */
uint64_t subscription_queue_pool_share(const struct subscription_queue_pool *self);
/* Make a copy that counts in the pool. Returns NULL if there is no memory. */
struct payload *subscription_queue_pool_copy(struct subscription_queue_pool *self,
                                             struct span bytes);

/* The same values as in client.proto. */
enum subscription_policy {
    SUBSCRIPTION_DROP_OLD,
    SUBSCRIPTION_DROP_NEW,
    SUBSCRIPTION_CONFLATE,
    /* the queue drops new messages, and the subscription closes the connection */
    SUBSCRIPTION_DISCONNECT,
    SUBSCRIPTION_WAIT, /* has a queue only until it is confirmed */
    SUBSCRIPTION_POLICY_COUNT,
};

struct subscription_queue_limits {
    uint32_t messages_max;
    uint64_t bytes_max;
    enum subscription_policy policy;
};

struct subscription_queue;
struct subscription_queue *subscription_queue_new(struct subscription_queue_pool *pool);
/* Drops what is queued. Only dropped requests are reported. */
void subscription_queue_destroy(struct subscription_queue **self);

/* Queue `messages`, which are the last `count` messages of `run`. Returns how many are queued. All
 * that were dropped are added to the gap: new messages, and older ones that made room for new ones.
 * *ret_dropped_old is the number of the older ones. */
uint32_t subscription_queue_offer(struct subscription_queue *self,
                                  const struct subscription_queue_limits *limits, struct run *run,
                                  struct span messages, uint32_t count, uint32_t *ret_dropped_old);

uint32_t subscription_queue_messages(const struct subscription_queue *self);
uint64_t subscription_queue_bytes(const struct subscription_queue *self);
/* Nothing is queued, and there is no gap to tell. */
bool subscription_queue_is_empty(const struct subscription_queue *self);

/* The next messages to send: a part of one entry. */
struct subscription_queue_part {
    struct payload *owner;
    struct span messages;
    uint32_t count;
    uint64_t request; /* 0: not a request; else count is 1 */
    unsigned origin;
    uint32_t timeout_ms;
};
/* Get the next messages, within these limits. Returns false if the queue is empty, its first
 * message is larger, or the gap comes first. The result is valid until subscription_queue_taken. */
bool subscription_queue_next(const struct subscription_queue *self, uint32_t count_max,
                             uint64_t bytes_max, struct subscription_queue_part *ret_part);
/* Remove messages that were sent. */
void subscription_queue_taken(struct subscription_queue *self,
                              const struct subscription_queue_part *part);

/* Dropped messages that the client was not told of. */
struct subscription_gap {
    uint64_t count;
    uint8_t first_size;
    uint8_t last_size;
    char first_topic[255];
    char last_topic[255];
};
/* The gap, if all messages before it were sent; otherwise NULL. */
const struct subscription_gap *subscription_queue_gap_due(const struct subscription_queue *self);
/* The client was told of the gap. */
void subscription_queue_gap_told(struct subscription_queue *self);

#endif
