/* tails: tells when a stream has new records. One Read waits at the end of each stream, for all
 * clients together. It belongs to no session, and its record reaches no client. */
#ifndef FRONTD_KAFKA_TAILS_H
#define FRONTD_KAFKA_TAILS_H

#include "frontd/kafka/call.h"

/* Zeroed memory is a waiter that does not wait. */
struct kafka_waiter {
    struct list link;
    /* Called once, when the waiting ends. `has_grown` is false after a failure or a long time. */
    void (*wake)(struct kafka_waiter *waiter, bool has_grown);
    void *ud;
};

/* A Read has just found these offsets of the stream: wait until it has more records. */
void kafka_tails_wait(struct kafka *kafka, const struct catalog_stream *stream, uint64_t first,
                      uint64_t end, struct kafka_waiter *waiter);
/* If a Read waits at this end of the stream, returns the first offset that came with it; else 0. */
uint64_t kafka_tails_first(const struct kafka *kafka, const struct catalog_stream *stream,
                           uint64_t end);
void kafka_tails_forget(struct kafka_waiter *waiter);
void kafka_tails_destroy(struct hash64 **tails);

#endif
