/* outlet: how a protocol sends to its clients. All other parts of frontd send messages of
 * client.proto. The outlet of our own protocol passes them on as they are. Other outlets translate
 * them. */
#ifndef FRONTD_SESSION_OUTLET_H
#define FRONTD_SESSION_OUTLET_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/payload.h"
#include "common/base/span.h"

struct session;

struct outlet {
    const char *protocol; /* its name in lists of connections */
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
    bool checks_limits; /* the protocol has checked its batches: the large limits apply to them */
    bool knows_packed;  /* it makes and reads packed batches (common/wire/packed_summary.h) */
    bool checks_expiry; /* it starts no work for an expired login, so the connection may stay */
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
