/* serve: answers the requests of logd (tier.proto) with transfers, and tells every logd whether the
 * store works, which serve tries from time to time. */
#ifndef TIERD_SERVE_H
#define TIERD_SERVE_H

#include "common/bus/bus.h"
#include "common/run/credentials.h"
#include "common/run/loop.h"
#include "common/run/owner.h"
#include "common/wire/client.view.h"
#include "tierd/cache/cache.h"

struct serve;

struct serve_counts {
    uint64_t puts, gets, lists, deletes; /* successful requests */
    uint64_t failed;
    uint64_t sent_bytes, received_bytes; /* of objects */
    uint64_t waiting;                    /* requests that are not answered yet */
    uint64_t failing;                    /* 1: the store does not work */
    uint64_t cache_hits, cache_misses;   /* parts of objects that the cache had, or not */
    uint64_t cache_failing;              /* 1: the cache does not work */
};

/* Called when the state of the store has changed. `problem` is "" if it works, or none is set. */
typedef void serve_state_fn(void *ud, const char *problem);

/* Returns NULL if the system refuses a thread or descriptor. */
struct serve *serve_new(struct owner *owner, struct loop *loop, struct bus *bus,
                        serve_state_fn *on_state, void *ud);

/* Read a StoreAddress. Returns 0 or ERR_BAD_REQUEST. `ret_address` points into the message. */
int serve_read_address(struct span message, struct store_address_view *ret_address,
                       struct credentials *ret_credentials, struct cache_settings *ret_cache);
/* Use this store from now on; "": none. `cache` may be NULL. */
void serve_set_store(struct serve *self, const char *address, const struct credentials *credentials,
                     const struct cache_settings *cache);
/* While the settings of the store are being fetched, raftd's requests wait: raftd may have changed
 * the store just before it sent them. */
void serve_await_settings(struct serve *self, bool awaits);

void serve_on_up(struct serve *self, struct bus_link *link);
void serve_on_down(struct serve *self);
void serve_on_message(struct serve *self, const struct bus_link *link, struct bus_message *message);
void serve_count(const struct serve *self, struct serve_counts *ret_counts);

/* Answer all requests, then call `done`. Until then, new requests are refused. If no logd is
 * connected, do not wait for the store: it may be down, and nobody needs the answers. */
void serve_drain(struct serve *self, loop_call_fn *done, void *ud);

#endif
