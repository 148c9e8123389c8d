/* upstream: the connection to one other daemon, with a queue of requests that cannot be sent yet.
 * Requests are sent in the order they were asked. */
#ifndef FRONTD_BASE_UPSTREAM_H
#define FRONTD_BASE_UPSTREAM_H

#include <stdbool.h>
#include <stdint.h>

#include "common/bus/bus.h"
#include "common/run/loop.h"

#include "frontd/base/request.h"

struct upstream;

struct upstream_options {
    struct loop *loop;
    struct bus *bus;
    const char *daemon; /* "logd-0"; borrowed */
    uint32_t node;      /* the daemon's node; 0: the node of this frontd */
    uint64_t parked_bytes_max;
    /* how long a request may wait to be sent; read at each use */
    const uint64_t *request_timeout_ms;
    /* The queue has room again after upstream_has_room returned false. */
    void (*on_room)(void *ud);
    /* A request is over (`done` was called): release what it held. */
    void (*on_end)(void *ud, struct request *request);
    void *ud;
};

/* Create the upstream, and connect to its daemon. */
struct upstream *upstream_new(const struct upstream_options *options);
/* Use the daemon of the same name on this other node from now on, and rest. Requests that were sent
 * to the former daemon still get their outcome. */
void upstream_use_node(struct upstream *self, uint32_t node);
/* Disconnect from the daemon of another node, or connect again. */
void upstream_rest(struct upstream *self);
void upstream_wake(struct upstream *self);
bool upstream_rests(const struct upstream *self);
/* Has a link been wanted in vain for so long? */
bool upstream_is_away(const struct upstream *self, uint64_t ms);
/* Is there a link, or has one been wanted for less time than this? */
bool upstream_is_near(const struct upstream *self, uint64_t ms);
/* Call when the bus is closed: no link and no sent requests are left. */
void upstream_bus_closed(struct upstream *self);
/* Queued requests end with BUS_FAILED, sent ones with BUS_UNKNOWN. */
void upstream_destroy(struct upstream **self);

const char *upstream_name(const struct upstream *self);
uint32_t upstream_node(const struct upstream *self); /* returns 0 for this frontd's own node */
/* Returns the session with the daemon, or NULL if there is none. */
struct bus_link *upstream_link(const struct upstream *self);
/* Is this the link that came up last? Also true while it goes down. */
bool upstream_is(const struct upstream *self, const struct bus_link *link);
/* Call in on_up. If the link leads to our daemon, remembers it and returns true. */
bool upstream_notice(struct upstream *self, const struct bus_link *link);

/* Can more requests be queued? If not, stop reading from the client until on_room. */
bool upstream_has_room(struct upstream *self);
/* The same for requests that are bound to the session, such as acknowledgements. They have room of
 * their own. Requests with a share of their stream count in neither. */
bool upstream_has_session_room(struct upstream *self);

/* Send a request, or queue it. Takes the request. Calls its `done` once, after this call has
 * returned: with BUS_FAILED if it was not sent within the request timeout, with BUS_UNKNOWN if it
 * was sent but not answered within `timeout_ms` from now. `out` is not needed after this call. */
void upstream_ask(struct upstream *self, struct request *request, const struct bus_outgoing *out,
                  uint64_t timeout_ms);
/* Withdraw a request that has no outcome yet: `done` is not called. */
void upstream_recall(struct upstream *self, struct request *request);
/* Wait no longer for the answer to a request that was sent: end it with BUS_UNKNOWN. */
void upstream_abandon(struct upstream *self, struct request *request);
/* Copy a small body, so that a request that waits does not keep a large read buffer in memory. */
void request_copy_body(struct request *request);
/* Send a one-way event after the queued requests; it is dropped if the session ends first. Takes
 * the request (its `done` is NULL). */
void upstream_tell(struct upstream *self, struct request *request, const struct bus_outgoing *out);

/* The link came up or has credit again. */
void upstream_ready(struct upstream *self);
/* The link went down: requests bound to this session end with BUS_UNKNOWN. */
void upstream_down(struct upstream *self);

/* Is there no session, and no request? */
bool upstream_is_idle(const struct upstream *self);
bool upstream_has_requests(const struct upstream *self);
uint64_t upstream_parked_count(const struct upstream *self);
/* Returns how many requests ended with BUS_UNKNOWN. */
uint64_t upstream_unknown_count(const struct upstream *self);

#endif
