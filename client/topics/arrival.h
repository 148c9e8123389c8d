/* arrival: deliveries and events of subscriptions, and results of requests, that wait for a
 * callback, in the order in which they arrived. */
#ifndef CLIENT_TOPICS_ARRIVAL_H
#define CLIENT_TOPICS_ARRIVAL_H

#include "common/wire/es.h"

#include "client/base/client.h"

struct ask;

/* No limits, because the server has checked the messages. */
extern const struct es_limits es_limits_none;

enum arrival_kind { ARRIVAL_MESSAGES, ARRIVAL_EVENT, ARRIVAL_RESULT };

struct arrival {
    struct list of_arrivals; /* in subscriptions.arrivals or spare, or in a subscription's queue */
    enum arrival_kind kind;
    struct rg_subscription *subscription; /* set for MESSAGES and EVENT */
    struct slice body;                    /* for MESSAGES: an EsDeliver; for RESULT: an EsMessage */
    size_t count;                         /* for MESSAGES that are pulled: their number */
    uint64_t origin_us;                   /* for MESSAGES: as in struct triage */
    struct rg_es_event event;
    char *texts; /* the texts of the event */
    struct ask *ask;
    int result;
    bool more;
    bool has_message;
};

static inline struct arrival *arrival_of(struct list *node)
{
    return LIST_ENTRY(node, struct arrival, of_arrivals);
}

void arrivals_init(struct rg_client *client);
void arrivals_release(struct rg_client *client);

/* --- lock held --- */

struct arrival *arrival_messages(struct rg_subscription *subscription);
void arrival_free(struct rg_client *client, struct arrival *arrival);
/* Add an event. Copies the texts. */
void arrival_event(struct rg_subscription *subscription, struct rg_es_event event);
/* Add a result for a caller that does not wait. `more`: further results will come. If it is false,
 * the arrival takes ownership of the ask. `message` points into the inbox. */
void arrival_result(struct rg_client *client, struct ask *ask, int result, bool more,
                    struct span message, bool has_message);
/* Drop everything that has arrived for this subscription. */
void arrivals_drop(struct rg_client *client, const struct rg_subscription *subscription);
/* Call the callbacks for all arrivals (callbacks.c). Releases the lock while they run. */
void arrivals_call_back(struct rg_client *client);
bool arrivals_are_waiting(const struct rg_client *client);

struct rg_es_delivery delivery_of(const struct es_message *message);

#endif
