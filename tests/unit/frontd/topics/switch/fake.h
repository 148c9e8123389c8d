/* fake: simulates what the switch depends on: connections, a table of routes, neighbours that
 * record what they receive, and a clock set by the test. */
#ifndef TESTS_UNIT_FRONTD_TOPICS_SWITCH_FAKE_H
#define TESTS_UNIT_FRONTD_TOPICS_SWITCH_FAKE_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/frame.h"
#include "frontd/topics/routes/exchange.h"
#include "frontd/base/frontd.h"
#include "frontd/topics/switch/inlet.h"
#include "frontd/topics/switch/open_requests.h"
#include "frontd/topics/neighbours/neighbours.h"
#include "frontd/topics/responses/responses.h"
#include "frontd/topics/routes/routes.h"
#include "frontd/session/session.h"
#include "frontd/topics/switch/subscription.h"
#include "frontd/topics/switch/subscription_queue.h"
#include "frontd/topics/switch/switch.h"
#include "tests/lib/test.h"
#include "tests/unit/frontd/fakes/loop.h"

enum { FAKE_ROUTES_MAX = 2048, FAKE_NEIGHBOURS = 4, FAKE_REFS_MAX = 4096 };

struct conn {
    struct session session;
    int state;
    bool is_stalled; /* the client does not read, so output accumulates */
    bool is_sink;    /* only counts what is sent */
    uint64_t outbound;
    uint64_t room_below;
    struct buf out; /* sent frames; fake_frame removes them */
    size_t out_read;
    unsigned sends;
    unsigned references; /* how many of the frames refer to bytes without copying them */
    struct payload *held[FAKE_REFS_MAX];
    unsigned held_count;
    int failed; /* the error that was passed to conn_fail */
    char detail[128];
    unsigned retries;
    uint64_t frozen_ms; /* since when the client has sent nothing; 0: it is not frozen */
    unsigned pings;
};

struct fake_route {
    struct span topic;
    bool is_waiting;
    struct route route;
    struct route_members plain[4];
    struct route_group groups[4];
    struct route_members members[4][4];
};

/* The EsForward messages that a neighbour has received. */
struct fake_neighbour {
    bool is_stopping;
    bool is_up;
    bool is_full;
    struct buf forwards;
    struct buf loads; /* EsLoad messages, each as field 1 */
    unsigned load_count;
};

struct fake {
    struct frontd frontd;
    struct settings settings;
    struct frontd_counters counters;
    uint64_t errors;
    struct loop loop;
    uint64_t outbound; /* queued bytes of all connections */
    struct exchange exchange;
    int exchange_error;
    struct fake_route routes[FAKE_ROUTES_MAX];
    unsigned route_count;
    unsigned lookups;
    unsigned looked_up; /* how many waiting frames had their routes looked up */
    struct fake_neighbour neighbours[FAKE_NEIGHBOURS];
    struct registration *last_added;
    unsigned added;
    unsigned removed;
    /* reports to `responses`: */
    unsigned delivered;
    uint64_t delivered_request;
    unsigned undelivered;
    uint64_t undelivered_request;
    unsigned undelivered_origin;
};
extern struct fake fake; /* one per test process */

void fake_start(void);
/* Check that nothing is left. Call it when all connections are closed. */
void fake_stop(void);
/* Let `ms` pass, and run one turn of the loop. */
void fake_turn(uint64_t ms);

/* --- connections --- */
struct conn *fake_conn(void);
void fake_close(struct conn **conn);
/* Let the client read all of its output. */
void fake_drain(struct conn *conn);
/* Get the next sent frame. Returns false if there is none. Valid until another frame is sent. */
bool fake_frame(struct conn *conn, struct frame_view *ret_view);
void fake_expect_error(struct conn *conn, uint64_t corr, int error, const char *detail);
/* Sums over all sent frames: messages in EsDeliver, and messages reported as DROPPED. */
struct fake_received {
    uint64_t messages;
    uint64_t bytes;
    uint64_t frames;
    uint64_t dropped;
    uint64_t events;
    char first_topic[256];
    char last_topic[256];
    struct buf payloads; /* the payloads of the messages, one after the other */
};
void fake_receive(struct conn *conn, struct fake_received *ret_received);

/* --- messages --- */
/* Append a message. */
void fake_message(struct buf *run, const char *topic, const char *payload);
/* Append `count` messages with `size` bytes of payload and the same topic. */
void fake_messages(struct buf *run, const char *topic, unsigned count, size_t size);
/* Make a run from a copy of these bytes. Release it with run_end. */
struct run fake_run(const struct buf *bytes, uint32_t count);
void fake_run_end(struct run *run);
/* Let the frontd handle an EsPublish frame with these messages. */
int fake_publish(struct conn *conn, uint64_t corr, const struct buf *messages);

/* --- subscriptions and routes --- */
struct fake_options {
    uint32_t number;
    const char *matcher; /* NULL: a.b */
    const char *group;
    bool sticky;
    unsigned policy;
    uint32_t messages_max;
    uint32_t bytes_max;
    bool needs_credit;
    uint64_t messages;
    uint64_t bytes;
    bool is_unconfirmed;
};
struct subscription *fake_subscribe(struct conn *conn, struct fake_options options);
/* Create a route for a topic. The lookup is open until the test adds receivers. */
struct fake_route *fake_route(const char *topic);
void fake_route_plain(struct fake_route *route, int frontd, const uint64_t *ids, uint32_t count);
void fake_route_group(struct fake_route *route, const char *name, bool sticky, int frontd,
                      const uint64_t *ids, uint32_t count);

#endif
