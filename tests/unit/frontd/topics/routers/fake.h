/* fake: simulates what routers depends on: the clock, the bus with routerds at its other end, and
 * which daemons run. The route cache is the real one. Time only passes in fake_pass, so leases can
 * be tested to the millisecond. */
#ifndef TESTS_UNIT_FRONTD_TOPICS_ROUTERS_FAKE_H
#define TESTS_UNIT_FRONTD_TOPICS_ROUTERS_FAKE_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/bus/bus.h"
#include "common/bus/nodes.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/pb.h"

#include "frontd/topics/routes/exchange.h"
#include "frontd/base/frontd.h"
#include "frontd/topics/routers/private.h"
#include "frontd/topics/routes/routes.h"
#include "tests/unit/frontd/fakes/loop.h"

enum { FAKE_SENT_MAX = 1024, FAKE_FAR = 3, FAKE_ROUTERS = 5, FAKE_CALLS_MAX = 256 };

/* Routerds 0 to 2 run on this node. FAKE_FAR and the one after it run on node `fake.far_node`. */

/* A message to a routerd. */
struct fake_sent {
    uint16_t type;
    bool is_request;
    uint64_t id; /* the ID of the request */
    struct buf meta;
};

struct bus_link {
    unsigned instance;
    bool is_closed; /* the frontd closed the session */
    uint64_t epoch;
};

struct bus_peer {
    bool is_connected; /* frontd has tried to connect */
    struct bus_link *link;
    bool is_mute;    /* the routerd does not answer probes */
    unsigned credit; /* how many more messages it accepts; UINT_MAX: any number */
    bool is_owed;    /* sending has failed with ERR_AGAIN, so on_credit must follow */
    struct fake_sent sent[FAKE_SENT_MAX];
    size_t sent_count;
    size_t sent_seen;
    uint64_t seq;
};

struct fake {
    struct settings settings;
    struct frontd frontd;
    struct routers *routers;
    struct routes *routes;
    struct exchange *exchange;
    struct loop loop;
    struct bus_peer peers[FAKE_ROUTERS];
    uint32_t far_node; /* 0: there is no other node */
    uint64_t epoch;    /* epoch of the routerds that connect from now on */
    char cuts[256];    /* reports about other nodes: "cut 2 back 2 " */
    uint64_t live;     /* one bit for each running routerd */
    unsigned looks;
    struct registration *confirmed[4096];
    size_t confirmed_count;
    struct registration *rejected;
    int rejected_error;
    unsigned progress;
    uint64_t id_last;
};
extern struct fake fake; /* one per test process */

/* End the turn: run deferred calls. */
void fake_turn(void);
/* Let time pass, in turns. Routerds answer probes unless they are mute. */
void fake_pass(uint64_t ms);

/* --- routerds --- */
void fake_live(unsigned instance, bool is_live);
void fake_up(unsigned instance);
void fake_down(unsigned instance);
void fake_say(unsigned instance, uint16_t type, struct span meta);
void fake_reset(unsigned instance);
/* Send RouteChanges. `matcher` NULL: no change; `round` 0: no answer to a probe. */
void fake_changes(unsigned instance, const char *matcher, bool is_ready, uint64_t round);
void fake_confirm(unsigned instance, uint64_t serial);
void fake_credit(unsigned instance);
/* Start a routerd and its session, and let it become ready. Returns after RouteApplied. */
void fake_make_ready(unsigned instance);
/* Read a number from a message that we sent. */
uint64_t fake_number(const struct fake_sent *sent, uint32_t field);

/* Returns the oldest message that was not returned yet, except probes, or NULL. */
const struct fake_sent *fake_next(unsigned instance);
/* Like fake_next, but the message must have this type. */
const struct fake_sent *fake_expect(unsigned instance, int type);
/* Check that there is no other message. */
void fake_expect_nothing(unsigned instance);
void fake_reply(const struct fake_sent *sent, int status, struct span meta);
/* Read the IDs of a RouteSubscribe. Returns their number. */
size_t fake_subscribed(const struct fake_sent *sent, uint64_t *ids, size_t max);

/* --- this frontd --- */
struct registration *fake_add(uint64_t id);
void fake_free(struct registration **registration);
/* Is there a usable route for this topic? */
bool fake_finds(const char *topic);
/* Look up a topic. The routerd that is asked answers with subscription `id`. Returns the routerd's
 * instance. */
unsigned fake_resolve(const char *topic, uint64_t id);

/* fake_add, a turn, and the confirmation of the first routerd. */
struct registration *fake_add_confirmed(uint64_t id);

#endif
