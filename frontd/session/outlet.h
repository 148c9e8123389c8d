/* outlet: all that the rest of frontd knows about a client's protocol: how to send to the client,
 * and what the protocol's gateway does itself. The other parts of frontd send messages of
 * client.proto. The native outlet passes them on as they are, and a gateway's outlet translates
 * them. Code must decide by these abilities, never by the protocol's name. */
#ifndef FRONTD_SESSION_OUTLET_H
#define FRONTD_SESSION_OUTLET_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/payload.h"
#include "common/base/span.h"

struct session;

struct outlet {
    const char *protocol; /* the name, only for lists of connections */
    /* Answers, errors and events. `type` is the message's number in Frame.body. */
    void (*send)(struct session *session, uint32_t channel, uint64_t corr, uint32_t type,
                 struct span body);
    /* Records (Deliver, ReadOk) and replies (Result). `batch` is the last field of the message,
     * number 15, and is not copied. `meta` has all other fields. */
    void (*send_batch)(struct session *session, uint32_t channel, uint64_t corr, uint32_t type,
                       struct span meta, const struct slice *batch);
    /* The messages of an EsDeliver. They are copied unless they have an `owner`. */
    void (*send_messages)(struct session *session, uint32_t channel, struct span messages,
                          struct payload *owner);
    /* The gateway has checked the sizes of its batches, so the large limits apply to them. */
    bool checks_limits;
    /* The gateway makes and reads packed batches (common/wire/packed_summary.h). */
    bool knows_packed;
    /* The gateway starts no work for an expired login, so the connection may stay. */
    bool checks_expiry;
    /* The gateway has its own budget for the memory of reads (see stream/crowd.h). */
    bool limits_own_reads;
    /* The gateway chooses partitions itself: a topic's name means only partition 0. */
    bool chooses_partitions;
    /* The gateway coordinates Kafka's groups and transactions. So it may commit offsets while
     * members run, and may open and end transactions without the role operator. */
    bool is_coordinator;
    /* The gateway checks each NATS subject against the user's rules (subject_rights.h), also before
     * it folds a long subject into a topic. */
    bool checks_subjects;
    /* The gateway applies JetStream's rules: for sealed streams, for consumers that only read
     * (readers.h), for a queue's dead letters, and for the names of partitions. */
    bool serves_jetstream;
    /* The gateway batches its client's ephemeral messages, so each message needs its own result. */
    bool batches_messages;
    /* The gateway checks whose a direct reply is (SIEVE_AMQP_REPLIES), so it may receive them. */
    bool checks_direct_replies;
    /* A client of this protocol closes its connection when it stops waiting for an answer. */
    bool closes_when_it_gives_up;
    uint32_t message_bytes_max; /* of its ephemeral messages; 0: the setting for records */
    /* The words with which all keys begin that a new subscription wants. May be NULL. */
    struct span (*key_start)(const struct session *session, uint32_t channel);
    /* The NATS subject of a subscription. May be NULL. */
    struct span (*subject_of)(const struct session *session, uint32_t channel);
    /* Has it read publishes that are not stored, and that no client will repeat? May be NULL. */
    bool (*has_publishes)(const struct session *session);
    /* End what the gateway has allowed by itself, if it is no longer allowed. It is called before
     * the session's channels are checked, and must not pass frames. May be NULL. */
    void (*on_rights_changed)(struct session *session);
};

#endif
