/* arrival: see the header. Owns the arrivals. */
#include "client/topics/arrival.h"

#include "common/base/mem.h"

#include "client/topics/subscription.h"

enum { SPARE_MAX = 2048 }; /* arrivals kept for reuse, because malloc would take longer */

const struct es_limits es_limits_none = {.message_bytes_max = UINT64_MAX,
                                         .messages_max = UINT32_MAX,
                                         .key_bytes_max = UINT32_MAX,
                                         .headers_max = UINT32_MAX,
                                         .header_bytes_max = UINT32_MAX};

void arrivals_init(struct rg_client *client)
{
    list_init(&client->subs.arrivals);
    list_init(&client->subs.spare);
}

void arrivals_release(struct rg_client *client)
{
    LIST_POP_EACH (struct arrival, arrival, &client->subs.spare, of_arrivals) {
        mem_free(arrival);
    }
}

static struct arrival *arrival_new(struct rg_client *client, enum arrival_kind kind,
                                   struct rg_subscription *subscription)
{
    struct list *node = list_pop_front(&client->subs.spare);
    struct arrival *arrival = node != NULL ? arrival_of(node) : MEM_NEW(struct arrival);
    client->subs.spare_count -= node != NULL;
    *arrival = (struct arrival){.kind = kind, .subscription = subscription};
    list_init(&arrival->of_arrivals);
    return arrival;
}

struct arrival *arrival_messages(struct rg_subscription *subscription)
{
    return arrival_new(subscription->client, ARRIVAL_MESSAGES, subscription);
}

void arrival_free(struct rg_client *client, struct arrival *arrival)
{
    slice_release(&arrival->body);
    mem_free(arrival->texts);
    if (client->subs.spare_count == SPARE_MAX) {
        mem_free(arrival);
        return;
    }
    list_push_front(&client->subs.spare, &arrival->of_arrivals);
    client->subs.spare_count++;
}

static const char *text_keep(char **at, const char *text)
{
    size_t size = strlen(text) + 1;
    char *kept = *at;
    memcpy(kept, text, size);
    *at += size;
    return kept;
}

void arrival_event(struct rg_subscription *subscription, struct rg_es_event event)
{
    struct rg_client *client = subscription->client;
    if (subscription->options.on_event == NULL || subscription->channel.is_leaving) {
        return;
    }
    const char *first = or_empty(event.first_topic);
    const char *last = or_empty(event.last_topic);
    const char *detail = or_empty(event.detail);
    struct arrival *arrival = arrival_new(client, ARRIVAL_EVENT, subscription);
    arrival->texts = mem_new(strlen(first) + strlen(last) + strlen(detail) + 3);
    char *at = arrival->texts;
    event.first_topic = text_keep(&at, first);
    event.last_topic = text_keep(&at, last);
    event.detail = text_keep(&at, detail);
    arrival->event = event;
    list_push_back(&client->subs.arrivals, &arrival->of_arrivals);
}

void arrival_result(struct rg_client *client, struct ask *ask, int result, bool more,
                    struct span message, bool has_message)
{
    struct arrival *arrival = arrival_new(client, ARRIVAL_RESULT, NULL);
    arrival->ask = ask;
    arrival->result = result;
    arrival->more = more;
    arrival->has_message = has_message;
    if (message.size != 0) {
        arrival->body = slice_make(client->conn.inbox.chunk, message);
    }
    list_push_back(&client->subs.arrivals, &arrival->of_arrivals);
}

void arrivals_drop(struct rg_client *client, const struct rg_subscription *subscription)
{
    LIST_EACH (struct arrival, arrival, &client->subs.arrivals, of_arrivals) {
        if (arrival->kind != ARRIVAL_RESULT && arrival->subscription == subscription) {
            list_remove(&arrival->of_arrivals);
            arrival_free(client, arrival);
        }
    }
}

bool arrivals_are_waiting(const struct rg_client *client)
{
    return !list_is_empty(&client->subs.arrivals);
}

struct rg_es_delivery delivery_of(const struct es_message *message)
{
    return (struct rg_es_delivery){
        .topic = {message->topic.data, message->topic.size},
        .payload = {message->payload.data, message->payload.size},
        .key = {message->key.data, message->key.size},
        .reply_to = {message->reply_to.data, message->reply_to.size},
        .raw = {message->raw.data, message->raw.size},
    };
}
