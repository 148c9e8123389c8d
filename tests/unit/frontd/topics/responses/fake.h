/* fake: simulates everything around requests and replies: three frontds in one process, clients
 * that collect frames, links that deliver when the test says so, routes as lists of receivers, a
 * table of names, and a clock set by the test. */
#ifndef TESTS_UNIT_FRONTD_TOPICS_RESPONSES_FAKE_H
#define TESTS_UNIT_FRONTD_TOPICS_RESPONSES_FAKE_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/payload.h"
#include "common/base/rand.h"
#include "common/wire/es.h"
#include "common/wire/frame.h"
#include "frontd/topics/routes/exchange.h"
#include "frontd/base/frontd.h"
#include "frontd/topics/responses/responses.h"
#include "frontd/session/session.h"

enum { NODES = 3, RECEIVERS_MAX = 16 };

/* A client of a frontd. */
struct client {
    struct session session;
    unsigned node;
    bool is_open;
    struct list of_all;
    struct sent *sent; /* the frames that the client has received */
    size_t sent_count;
    size_t seen; /* number of frames that client_next has returned */
};

struct sent {
    uint32_t field;
    uint64_t corr;
    struct buf body;
};

/* What a receiver does with a request. */
enum fate {
    FATE_DELIVERED, /* sent to the client at once */
    FATE_QUEUED,    /* queued until fake_queue_run */
    FATE_DROPPED,   /* dropped and reported at once */
    FATE_REFUSED,   /* dropped at once, without counting as a receiver */
};

struct receiver {
    struct client *client;
    enum fate fate;
};

struct fake {
    struct receiver receivers[RECEIVERS_MAX]; /* the receivers of all following requests */
    size_t receiver_count;
    /* the number of entities in the route; UINT32_MAX: as many as receivers */
    unsigned entities;
    int route_error;
    bool route_waits;
    bool topic_is_bad;
    bool has_no_room;
    bool inlet_is_full;
    int exchange_error;
    bool neighbour_is_full;
    bool is_stopping[NODES];
    uint64_t outbound_bytes; /* per connection */
    uint64_t progress;       /* how often inlets_progress was called */
    uint64_t lost_events;    /* BUS_RS_LOST messages sent */
    uint64_t claims;         /* how many names are claimed */
    struct prng prng;        /* picks links at random if is_random */
    bool is_random;
    bool asks_are_slow; /* between frontds, one-way messages may overtake requests */
};
extern struct fake fake; /* one per test process */

void fake_start(void);
void fake_stop(void);
struct frontd *fake_frontd(unsigned node);
void fake_set_open_max(uint64_t max);

struct client *client_open(unsigned node);
void client_close(struct client *self);
/* Returns the next received frame, or NULL. */
const struct sent *client_next(struct client *self);

/* Remove all receivers, before the test adds new ones. */
void fake_receivers_reset(void);
void fake_receiver(struct client *client, enum fate fate);
/* Retry frames that wait in the inlets. */
void fake_inlets_run(void);
/* Let waiting frames time out. */
void fake_inlets_late(void);
/* Send or drop the oldest queued message. Returns false if there is none. */
bool fake_queue_run(bool is_dropped);

/* Deliver one message between frontds, or several if they belong together. Returns false if there
 * is none. */
bool fake_bus_step(void);
void fake_bus_run(void);
/* Run deferred calls and deliver messages until nothing is left to do. */
void fake_settle(void);
void fake_advance(uint64_t ms);
/* Let time pass in steps of a millisecond. After each, run deferred calls and check that none is
 * left. */
void fake_pass(uint64_t ms);
void fake_defer_run(void);
bool fake_is_deferred(void);
/* Kill the frontd and its clients, and restart it if `again`. */
void fake_kill(unsigned node, bool again);

/* Answer the oldest open claim or lookup of a name. Returns false if there is none. */
bool fake_names_step(void);
/* Give this name to somebody else, as if routerds had forgotten it. */
void fake_name_lost(const char *name);
/* Stop all routerds: claims and lookups end with NO_QUORUM. */
void fake_names_down(bool is_down);

/* Counters of the exchange; all frontds share it. */
struct exchange *fake_exchange(void);
/* Returns the last request to a routerd. The test sets its answer: an ExchangeInfo, or NULL if no
 * routerd can be reached. */
struct span fake_routerd_question(void);
void fake_routerd_answer(const struct span *info);

struct request_options {
    uint32_t timeout_ms;
    uint32_t max_replies;
    const char *response;
    const char *topic;   /* NULL: "t" */
    const char *payload; /* NULL: "question" */
    bool has_no_message;
};
/* Send a Request. Returns the handler's result. */
int client_request(struct client *self, uint64_t corr, const struct request_options *options);
int client_cancel(struct client *self, uint64_t corr);
int client_reply(struct client *self, uint64_t corr, struct span reply_to, const char *payload);

/* Has a live client received the request with this payload, or can a live client still receive
 * it? */
bool fake_may_be_answered(struct span payload);
/* The reply_to of the last request that this client received. There must be one. */
struct span client_address(struct client *self);
/* Returns how many requests this client has received. */
size_t client_given(const struct client *self);
/* Returns the reply address of request number k that this client received, counted from 0. */
struct span client_address_at(const struct client *self, size_t k);

#endif
