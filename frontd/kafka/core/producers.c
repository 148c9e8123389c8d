/* producers: see the header. Owns client->producers. Must never forget a batch that may still be
 * repeated: a later one would overtake it. */
#include "frontd/kafka/core/producers.h"

#include "frontd/kafka/core/brokers.h"

enum {
    PRODUCERS_MAX = 65536,
    /* A batch that has not come again for so long was stored through another broker, or given up.
     * This must be less than the time after which a stream forgets a producer. */
    OPEN_MS_MAX = 15 * 60 * 1000,
};

/* The open batches of one producer in one partition. */
struct producer {
    struct kafka_sequences open;
    uint64_t until_ms;
    bool has_gap; /* the oldest one has failed for good */
};

/* Sequences have 31 bits, and wrap. */
static bool is_after(uint32_t a, uint32_t b)
{
    uint32_t distance = (a - b) & INT32_MAX;
    return distance != 0 && distance <= INT32_MAX / 2;
}

static void forget(struct kafka_client *client, struct producer *producer)
{
    (void) hash64_remove(client->producers, producer->open.key); /* returns `producer` */
    client->kept_bytes -= sizeof(*producer);
    mem_free(producer);
}

static void forget_expired(struct kafka_client *client, uint64_t now_ms)
{
    HASH64_EACH (struct producer, each, client->producers) {
        if (each->until_ms <= now_ms) {
            forget(client, each);
        }
    }
}

int kafka_producers_open(struct kafka_client *client, struct kafka_sequences *batch)
{
    uint64_t now_ms = loop_now_ms(client->kafka->frontd->loop);
    struct producer *producer = hash64_get(client->producers, batch->key);
    if (producer == NULL && hash64_count(client->producers) == PRODUCERS_MAX) {
        forget_expired(client, now_ms);
        if (hash64_count(client->producers) > PRODUCERS_MAX - PRODUCERS_MAX / 8) {
            return ERR_OVERLOADED;
        }
    }
    if (producer == NULL) {
        producer = MEM_NEW(struct producer);
        (void) hash64_put(client->producers, batch->key, producer); /* the key is new */
        client->kept_bytes += sizeof(*producer);
    }
    if (producer->until_ms <= now_ms) {
        /* Java sends new batches to a new leader at once, but repeats only its oldest one. */
        batch->may_overtake = batch->first != 0 && kafka_is_in_cluster(client->kafka->frontd);
        producer->open = *batch;
    }
    if (is_after(batch->end, producer->open.end)) {
        producer->open.end = batch->end;
    }
    if (is_after(batch->first, producer->open.first)) {
        return 0;
    }
    producer->open.first = batch->first;
    producer->until_ms = now_ms + OPEN_MS_MAX;
    return !batch->may_overtake;
}

static bool is_retried(enum kafka_error error)
{
    return error == KAFKA_CORRUPT_MESSAGE || error == KAFKA_UNKNOWN_TOPIC_OR_PARTITION ||
           error == KAFKA_NOT_LEADER_OR_FOLLOWER || error == KAFKA_REQUEST_TIMED_OUT ||
           error == KAFKA_STORAGE_ERROR;
}

enum kafka_error kafka_producers_end(struct kafka_client *client,
                                     const struct kafka_sequences *batch, enum kafka_error error)
{
    struct producer *producer = batch->key != 0 ? hash64_get(client->producers, batch->key) : NULL;
    if (producer == NULL || !is_after(batch->end, producer->open.first)) {
        return error;
    }
    if (error == KAFKA_OK && !is_after(producer->open.end, batch->end)) {
        forget(client, producer);
    } else if (error == KAFKA_OK) {
        producer->open.first = batch->end;
        producer->until_ms = loop_now_ms(client->kafka->frontd->loop) + OPEN_MS_MAX;
        producer->has_gap = false;
    } else if (!is_after(batch->first, producer->open.first)) {
        if (error == KAFKA_OUT_OF_ORDER_SEQUENCE_NUMBER && batch->may_overtake) {
            return KAFKA_NOT_ENOUGH_REPLICAS;
        }
        producer->has_gap = !is_retried(error);
    } else if (error == KAFKA_OUT_OF_ORDER_SEQUENCE_NUMBER && !producer->has_gap) {
        /* The missing batch comes again. Told of a gap, librdkafka would send all its open batches
         * under a new epoch, also those that are stored. */
        return KAFKA_NOT_ENOUGH_REPLICAS;
    }
    return error;
}

void kafka_producers_free(struct kafka_client *client)
{
    forget_expired(client, UINT64_MAX);
    hash64_destroy(&client->producers);
}
