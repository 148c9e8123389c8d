/* private: shared by switch.c (follows routes), group.c (picks members) and load.c (load of
 * members). */
#ifndef FRONTD_TOPICS_SWITCH_PRIVATE_H
#define FRONTD_TOPICS_SWITCH_PRIVATE_H

#include "common/base/bits.h"
#include "common/base/hash.h"
#include "common/base/list.h"
#include "common/base/rand.h"
#include "common/base/wheel.h"
#include "common/wire/es.h"

#include "frontd/base/frontd.h"
#include "frontd/topics/switch/health.h"
#include "frontd/topics/switch/reroute.h"
#include "frontd/topics/switch/switch.h"

enum { SWITCH_PICKS_MAX = 256 };

/* A member that can take messages. */
struct switch_pick {
    struct subscription *local; /* NULL: the member is on another frontd */
    uint64_t id;
    uint64_t queued;
    unsigned frontd;
    enum member_state state;
};

struct switch_state {
    struct frontd *frontd;
    struct prng prng;
    struct reroute *reroute;
    /* table of struct switch_load: members on other frontds that are not idle */
    struct hash64 *loads;
    struct list changed; /* list of struct member_load: changes that were not sent yet */
    /* list of struct member_load: members that other frontds know to be busy */
    struct list told;
    /* ids of removed members that other frontds still think busy: uint64_t each */
    struct buf gone;
    struct wheel_timer timer;
    bool is_urgent;  /* the timer runs for switch_tell_soon */
    bool has_barred; /* group.c has left out a member that may not get the message */
    struct bits cut_nodes;
    struct buf scratch;
    struct switch_pick picks[SWITCH_PICKS_MAX];
};

static inline struct es_block_view run_as_block(const struct run *run, bool is_group)
{
    return (struct es_block_view){
        .count = run->count,
        .is_group = is_group,
        .request = run->request,
        .timeout_ms = run->timeout_ms,
        .detours = run->detours,
        .messages = run->messages,
    };
}

/* --- switch.c --- */

/* Returns NULL if the route has no such group. */
const struct route_group *switch_find_group(const struct route *route, struct span name);

/* --- group.c --- */

/* Give each message of the run to one member of the group. */
void switch_group(struct frontd *frontd, struct exchange *exchange, const struct route_group *group,
                  struct run *run, struct switch_result *result);
/* Can messages be sent to this group now? If not, the publisher waits until a frontd has room. */
bool switch_group_has_room(struct frontd *frontd, const struct route_group *group);

/* --- load.c --- */

/* Get the load of a member on another frontd. Returns false if it has no credit. */
bool switch_load_of(const struct switch_state *self, uint64_t id, struct switch_pick *ret_pick);
/* Other frontds must not wait for changed loads as long as usual. */
void switch_tell_soon(struct frontd *frontd);
void switch_note_cut(struct frontd *frontd, uint32_t node, bool is_cut);

#endif
