/* private: shared by switch.c (follows routes), group.c (picks members) and load.c (load of
 * members). */
#ifndef FRONTD_SWITCH_PRIVATE_H
#define FRONTD_SWITCH_PRIVATE_H

#include "common/base/hash.h"
#include "common/base/list.h"
#include "common/base/rand.h"
#include "common/base/wheel.h"

#include "frontd/base/frontd.h"
#include "frontd/switch/departed.h"
#include "frontd/switch/switch.h"

enum { SWITCH_PICKS_MAX = 256 };

/* A member that can take messages. */
struct switch_pick {
    struct subscription *local; /* NULL: the member is on another frontd */
    uint64_t id;
    uint64_t queued;
    unsigned frontd;
};

struct switch_state {
    struct frontd *frontd;
    struct prng prng;
    struct departed *departed;
    /* table of struct switch_load: members on other frontds that are not idle */
    struct hash64 *loads;
    struct list changed; /* list of struct member_load: changes that were not sent yet */
    /* list of struct member_load: members that other frontds know to be busy */
    struct list told;
    /* ids of removed members that other frontds still think busy: uint64_t each */
    struct buf gone;
    struct wheel_timer timer;
    bool is_urgent; /* the timer runs for a subscription with the policy WAIT */
    struct buf scratch;
    struct switch_pick picks[SWITCH_PICKS_MAX];
};

/* --- group.c --- */

/* Give each message of the run to one member of the group. */
void switch_group(struct frontd *frontd, struct exchange *exchange, const struct route_group *group,
                  struct run *run, struct switch_result *result);
/* Can messages be sent to this group now? If not, the publisher waits until a frontd has room. */
bool switch_group_has_room(struct frontd *frontd, const struct route_group *group);

/* --- load.c --- */

/* Get the load of a member on another frontd. Returns false if it has no credit. */
bool switch_load_of(const struct switch_state *self, uint64_t id, uint64_t *ret_queued);

#endif
