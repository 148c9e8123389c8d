/* share: divides the client's window and the server's among the streams, so that one stream
 * that does not answer holds up no other. Must keep the order of the packs of each stream, and
 * must never exceed the server's window. */
#include "client/queue/pack.h"
#include "common/base/minmax.h"

enum {
    SEND_BYTES_MAX = 1 << 20, /* largest size of one write */
    /* A stream may have this many times as much unanswered as is free in the server's window. */
    SHARE_FACTOR = 3,
    /* The same for the number of packs, because the server reads nothing more from a connection
     * with 16,384 open requests. */
    PACKS_MAX = 12288,
    STALLED_US = 500 * 1000, /* the age of a pack from which the reserve may be used */
};

/* --- the server's window --- */

static bool pack_fits(const struct rg_client *client, const struct pack *pack)
{
    uint64_t window = client->limits.publish_window;
    uint64_t used = client->pub.unanswered_bytes;
    bool is_within = used <= window && pack->frame_bytes <= window - used;
    return (is_within || (pack->is_large && used == 0)) &&
           (pack->pin == NULL || !pack->pin->ask.is_open);
}

static bool pack_is_in_share(const struct rg_client *client, const struct pack *pack)
{
    const struct publishing *self = &client->pub;
    const struct lane *lane = pack->share;
    return lane->unanswered_count == 0 ||
           (lane->unanswered_bytes / SHARE_FACTOR + self->unanswered_bytes <
                client->limits.publish_window &&
            lane->unanswered_count / SHARE_FACTOR + self->unanswered_count < PACKS_MAX);
}

static bool pack_may_go(const struct rg_client *client, const struct pack *pack)
{
    return pack_fits(client, pack) && pack_is_in_share(client, pack);
}

/* Must the pack step aside? It must if its own stream is in its way. Otherwise it waits in the
 * queue, so that smaller packs cannot overtake it for ever. */
static bool pack_must_wait(const struct rg_client *client, const struct pack *pack)
{
    const struct lane *lane = pack->share;
    return !list_is_empty(&lane->waiting) ||
           (!pack_may_go(client, pack) &&
            (lane->unanswered_count != 0 || (pack->pin != NULL && pack->pin->ask.is_open)));
}

void share_put_waiting(struct rg_client *client, struct pack *pack)
{
    struct lane *lane = pack->share;
    struct list *at = &lane->waiting;
    while (pack->is_unsure && at->previous != &lane->waiting &&
           pack_of(at->previous)->serial > pack->serial) {
        at = at->previous;
    }
    list_move_back(at, &pack->of_queue);
    list_push_once(&client->pub.limited, &lane->of_limited);
}

/* The first waiting pack of a stream that may send again; NULL: there is none. */
static struct pack *waiting_next(const struct rg_client *client)
{
    LIST_EACH (struct lane, lane, &client->pub.limited, of_limited) {
        if (!list_is_empty(&lane->waiting) && pack_may_go(client, pack_of(lane->waiting.next))) {
            return pack_of(lane->waiting.next);
        }
    }
    return NULL;
}

bool publish_may_send(const struct rg_client *client)
{
    const struct list *queue = &client->pub.queue;
    return waiting_next(client) != NULL ||
           (!list_is_empty(queue) && (pack_must_wait(client, pack_of(queue->next)) ||
                                      pack_may_go(client, pack_of(queue->next))));
}

/* The pack to send next, which is still in its list; NULL: none may be sent now. */
static struct pack *share_next(struct rg_client *client)
{
    struct list *queue = &client->pub.queue;
    while (!list_is_empty(queue) && pack_must_wait(client, pack_of(queue->next))) {
        share_put_waiting(client, pack_of(queue->next));
    }
    struct pack *pack = waiting_next(client);
    if (pack != NULL) { /* the streams take turns */
        list_move_back(&client->pub.limited, &pack->share->of_limited);
        return pack;
    }
    return !list_is_empty(queue) && pack_may_go(client, pack_of(queue->next)) ? pack_of(queue->next)
                                                                              : NULL;
}

void publish_take(struct rg_client *client, struct list *sending)
{
    struct pack *pack = NULL;
    uint64_t taken = 0;
    while (taken < SEND_BYTES_MAX && (pack = share_next(client)) != NULL) {
        list_remove(&pack->of_queue);
        pack->state = PACK_SENDING;
        if (pack->pin != NULL && !pack->is_unsure) {
            pack->stream = pack->pin->stream;
        }
        share_count(client, pack->share, pack->frame_bytes);
        taken += pack->frame_bytes;
        list_push_back(sending, &pack->of_queue);
    }
}

void shares_expire(struct rg_client *client, uint64_t now_us)
{
    LIST_EACH (struct lane, lane, &client->pub.limited, of_limited) {
        while (!list_is_empty(&lane->waiting) &&
               pack_expire(client, pack_of(lane->waiting.next), now_us)) {
        }
        if (list_is_empty(&lane->waiting)) {
            list_remove(&lane->of_limited);
        }
    }
}

uint64_t shares_next_us(const struct rg_client *client)
{
    uint64_t next_us = UINT64_MAX;
    LIST_EACH (struct lane, lane, &client->pub.limited, of_limited) {
        const struct list *waiting = &lane->waiting;
        if (!list_is_empty(waiting) && pack_of(waiting->next)->deadline_us < next_us) {
            next_us = pack_of(waiting->next)->deadline_us;
        }
    }
    return next_us;
}

void shares_requeue(struct rg_client *client)
{
    LIST_POP_EACH (struct lane, lane, &client->pub.limited, of_limited) {
        struct list *waiting = &lane->waiting;
        while (!list_is_empty(waiting)) {
            struct list *last = waiting->previous;
            list_remove(last);
            list_push_front(&client->pub.queue, last);
        }
    }
}

/* --- the client's window --- */

uint64_t publish_window_bytes(const struct rg_client *client)
{
    return min_u64(client->limits.publish_rate, client->options.window_bytes);
}

uint64_t shares_reserve_us(const struct rg_client *client)
{
    const struct list *live = &client->pub.live;
    if (list_is_empty(live)) {
        return UINT64_MAX;
    }
    return LIST_ENTRY(live->next, struct pack, of_live)->deadline_us -
           (uint64_t) client->options.request_timeout_ms * 1000 + STALLED_US;
}

bool share_has_reserve(const struct rg_client *client, struct span stream)
{
    const struct publishing *self = &client->pub;
    const struct lane *lane = hash_get(self->lanes, stream);
    uint64_t bytes = lane != NULL ? lane->window_bytes : 0;
    uint64_t records = lane != NULL ? lane->window_records : 0;
    /* With a quota, the packs wait for the server's window and not for their stream. */
    return client->state == CLIENT_UP && client->limits.publish_rate == UINT64_MAX &&
           bytes * 4 + self->window_bytes < 2 * publish_window_bytes(client) &&
           records * 4 + self->window_records < 2 * (uint64_t) client->options.window_records &&
           client_now_us() >= shares_reserve_us(client);
}
