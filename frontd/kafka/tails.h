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

/* Wait until the stream has the record with this offset, which is its end. */
void kafka_tails_wait(struct kafka *kafka, const struct catalog_stream *stream, uint64_t offset,
                      struct kafka_waiter *waiter);
void kafka_tails_forget(struct kafka_waiter *waiter);
void kafka_tails_destroy(struct hash64 **tails);

#endif
