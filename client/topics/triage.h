/* triage: decides whether the program gets a request. An expired request is dropped.
 *
 * That alone would not help an overloaded responder: it would begin each request just before the
 * deadline, and answer all of them too late. So a request is also dropped if another message waits
 * behind it, and too little of its time is left. To know how much time a reply needs, the library
 * measures one request of the client at a time: the *probe*. */
#ifndef CLIENT_TOPICS_TRIAGE_H
#define CLIENT_TOPICS_TRIAGE_H

#include <stdatomic.h>

#include "common/wire/es.h"

#include "client/base/client.h"

/* Part of struct rg_subscription. It belongs to the thread that takes the messages. */
struct triage {
    uint64_t origin_us;        /* server_clock_origin_us when the current delivery arrived */
    uint64_t probe_us;         /* no probe begins before this time */
    _Atomic uint64_t reply_us; /* the usual time from taking a request to replying; 0: unknown */
};

/* May the program get this message of the current delivery? `has_more`: further messages wait,
 * besides those in the subscription's queue. Lock not held. */
bool triage_admits_request(struct rg_subscription *subscription, const struct es_message *message,
                           bool has_more);
static inline bool triage_admits(struct rg_subscription *subscription,
                                 const struct es_message *message, bool has_more)
{
    return message->reply_to.size == 0 || triage_admits_request(subscription, message, has_more);
}
/* The program replies to this address. Lock held. */
void triage_note_reply(struct rg_client *client, struct span reply_to);

#endif
