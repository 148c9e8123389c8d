/* producers: the batches of idempotent producers that one connection has sent without success so
 * far. Such a batch is *open*: the client repeats it, but may send later ones before it reads the
 * error. */
#ifndef FRONTD_KAFKA_CORE_PRODUCERS_H
#define FRONTD_KAFKA_CORE_PRODUCERS_H

#include "frontd/kafka/core/errors.h"
#include "frontd/kafka/core/private.h"

struct kafka_sequences {
    uint64_t key; /* of the producer and the partition; 0: the batch is not idempotent */
    uint32_t first;
    uint32_t end;      /* the sequence after the last one */
    bool may_overtake; /* earlier batches may be on their way through another broker */
};

/* Note a batch, also one that is refused. Returns 1 if it is surely the oldest open one, else 0;
 * or ERR_OVERLOADED if too many are open. */
int kafka_producers_open(struct kafka_client *client, struct kafka_sequences *batch);
/* Note the outcome of a batch, in the order of the requests. Returns the error for the client. */
enum kafka_error kafka_producers_end(struct kafka_client *client,
                                     const struct kafka_sequences *batch, enum kafka_error error);
void kafka_producers_free(struct kafka_client *client);

#endif
