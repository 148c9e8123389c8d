/* fake: simulates what the route cache depends on: a frontd without connections, and routerds that
 * record the lookups they get. */
#ifndef TESTS_UNIT_FRONTD_TOPICS_ROUTES_FAKE_H
#define TESTS_UNIT_FRONTD_TOPICS_ROUTES_FAKE_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/hash.h"
#include "common/run/loop.h"

#include "frontd/topics/routes/exchange.h"
#include "frontd/base/frontd.h"
#include "frontd/topics/routes/private.h"

enum { FAKE_ASKS_MAX = 4096, FAKE_LOCAL = 3 };

/* A RouteLookup. */
struct fake_ask {
    uint64_t source;
    uint64_t number;
    const struct exchange *exchange;
    struct buf topics; /* the encoded topics */
};

struct fake {
    struct settings settings;
    struct frontd frontd;
    struct loop *loop;
    struct routes *routes;
    struct exchange *exchange; /* the default exchange of namespace "default" */
    uint64_t source;           /* the session that gets the lookups; 0: none */
    uint64_t (*choose)(void);  /* if set, it chooses the session instead of `source` */
    struct fake_ask asks[FAKE_ASKS_MAX];
    size_t ask_count;
    size_t ask_seen;
    unsigned progress;
    unsigned pause_checks;
    unsigned exchanges_gone;
};
extern struct fake fake; /* one per test process */

void fake_start(void);
void fake_stop(void);
/* End this turn, which sends the lookups. */
void fake_turn(void);

/* Returns the oldest lookup that was not returned yet. There must be one. */
const struct fake_ask *fake_next_ask(void);
/* fake_ask_count returns the number of topics, fake_ask_topic the topic at `index`. */
size_t fake_ask_count(const struct fake_ask *ask);
struct span fake_ask_topic(const struct fake_ask *ask, size_t index);

/* Append a route to `answer`. The route has the subscriptions in `ids` on frontd 0. The last ID is
 * followed by 0. */
void fake_append_route(struct buf *answer, const uint64_t *ids);
/* Append RouteMembers. */
void fake_append_members(struct buf *out, uint32_t number, uint32_t frontd, const uint64_t *ids,
                         size_t count);
/* Answer a lookup of one topic. */
void fake_answer(const struct fake_ask *ask, uint64_t id);
/* Send a RouteChange with one matcher for the fake's exchange. */
void fake_change(uint64_t source, const char *matcher);

enum routes_result fake_find(const char *topic, const struct route **ret_route);
bool fake_finds(const char *topic);
/* Find the route of a topic. If it must be looked up, answer with this subscription ID. */
const struct route *fake_resolve(const char *topic, uint64_t id);

#endif
