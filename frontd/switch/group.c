/* group: decides which member of a group gets which messages of a run. Must never give a message to
 * two members, nor to one without credit. */

#include "frontd/switch/messages.h"
#include "frontd/neighbours/neighbours.h"
#include "frontd/switch/slow_subscriber.h"
#include "frontd/switch/private.h"

/* When a run is split, a member gets nothing if its queue is longer than twice the shortest queue
 * plus this number of bytes. */
enum { SPLIT_QUEUED_MAX = 64 << 10 };

/* This number is equal in every frontd, so that all choose the same member for a key. */
#define STICKY_SEED UINT64_C(0x5261696c67756e21)

/* Remove the first messages from a run. */
static void run_behind(struct run *run, size_t size, uint32_t count)
{
    run_release(run); /* release the copy: it still has the removed messages */
    run->messages = span_after(run->messages, size);
    run->count -= count;
}

static bool pick_local(struct frontd *frontd, uint64_t id, struct switch_pick *ret_pick)
{
    struct subscription *member = subscriptions_find(frontd->subscriptions, id);
    if (member == NULL || !subscription_has_credit(member)) {
        return false;
    }
    *ret_pick = (struct switch_pick){
        .local = member,
        .id = id,
        .queued = subscription_queued_bytes(member),
    };
    return true;
}

static bool pick_remote(const struct frontd *frontd, unsigned instance, uint64_t id,
                        struct switch_pick *ret_pick)
{
    uint64_t queued = 0;
    if (!switch_load_of(frontd->switching, id, &queued)) {
        return false;
    }
    *ret_pick = (struct switch_pick){.id = id, .queued = queued, .frontd = instance};
    return true;
}

/* Append the members of one frontd that have credit to the array `picks`, which has `count`
 * entries. Starts with a random member. Returns the new number of entries. */
static uint32_t gather_members(struct frontd *frontd, const struct route_members *members,
                               uint32_t count, uint32_t count_max)
{
    struct switch_state *state = frontd->switching;
    if (members->count == 0) {
        return count;
    }
    if (!members->is_local && !neighbours_is_up(frontd->neighbours, members->frontd)) {
        return count;
    }
    uint32_t at = (uint32_t) prng_below(&state->prng, members->count);
    for (uint32_t i = 0; i < members->count && count < count_max; i++) {
        uint64_t id = members->ids[at];
        bool has_credit = members->is_local
                              ? pick_local(frontd, id, &state->picks[count])
                              : pick_remote(frontd, members->frontd, id, &state->picks[count]);
        count += has_credit ? 1 : 0;
        at = at + 1 == members->count ? 0 : at + 1;
    }
    return count;
}

/* Nearer members are preferred. */
enum distance { SAME_FRONTD, SAME_NODE, OTHER_NODE, DISTANCES };

static enum distance distance_of(const struct frontd *frontd, const struct route_members *members)
{
    if (members->is_local) {
        return SAME_FRONTD;
    }
    return members->frontd < NUMBERS_MAX && numbers_is_remote(&frontd->frontds, members->frontd)
               ? OTHER_NODE
               : SAME_NODE;
}

static uint32_t gather(struct frontd *frontd, const struct route_group *group,
                       enum distance distance, uint32_t count_max)
{
    uint32_t count = 0;
    count_max = count_max < SWITCH_PICKS_MAX ? count_max : (uint32_t) SWITCH_PICKS_MAX;
    for (uint32_t i = 0; i < group->count; i++) {
        if (distance_of(frontd, &group->members[i]) == distance) {
            count = gather_members(frontd, &group->members[i], count, count_max);
        }
    }
    return count;
}

/* Do its members have the policy WAIT? */
static bool group_waits(const struct route_group *group)
{
    for (uint32_t i = 0; i < group->count; i++) {
        if (group->members[i].count != 0 && (group->members[i].ids[0] & WAIT_ID_BIT) != 0) {
            return true;
        }
    }
    return false;
}

bool switch_group_has_room(struct frontd *frontd, const struct route_group *group)
{
    enum distance waiting = DISTANCES; /* distance of the nearest frontd without room */
    for (uint32_t i = 0; i < group->count; i++) {
        const struct route_members *members = &group->members[i];
        if (!members->is_local && !neighbours_has_room(frontd->neighbours, members->frontd)) {
            if (!neighbours_is_up(frontd->neighbours, members->frontd) && group_waits(group)) {
                return false; /* it is being connected, and its members would miss their share */
            }
            enum distance distance = distance_of(frontd, members);
            waiting = distance < waiting ? distance : waiting;
        }
    }
    if (waiting == DISTANCES) {
        return true;
    }
    /* Do not wait for a frontd without room if a nearer member has credit. But sticky groups always
     * wait. Otherwise keys would move to other members whenever a frontd has no room. */
    enum distance nearer = SAME_FRONTD;
    while (nearer < waiting && gather(frontd, group, nearer, 1) == 0) {
        nearer++;
    }
    return !group->sticky_by_key && nearer < waiting;
}

/* Give the whole run to the member; returns how many messages it took. */
static uint32_t give(struct frontd *frontd, const struct switch_pick *pick, struct run *run,
                     struct switch_result *result)
{
    uint32_t taken = 0;
    if (pick->local != NULL) {
        taken = subscription_take(pick->local, run);
    } else if (run->request != 0 && run->origin != ROUTE_LOCAL) {
        return 0; /* never forward a request twice: `origin` must know which frontd has it */
    } else if (neighbours_forward(frontd->neighbours, pick->frontd, &pick->id, 1, run->count, true,
                                  run->request, run->timeout_ms, run->messages)) {
        taken = run->count;
        result->is_forwarded = true;
        slow_subscriber_forwarded(run, &pick->id, 1);
        if (run->request != 0) {
            frontd->request_events->on_forwarded(frontd->responses, run->request, pick->frontd, 1);
        }
    }
    result->receivers += taken != 0 ? 1 : 0;
    result->outputs += taken != 0 ? 1 : 0;
    return taken;
}

/* Give the first `count` messages of the run to one member. Returns how many it took. */
static uint32_t give_part(struct frontd *frontd, const struct switch_pick *pick, struct run *run,
                          uint32_t count, struct switch_result *result)
{
    struct run part = *run;
    uint32_t taken = 0;
    part.copy = NULL;
    part.last = NULL;
    if (count < run->count) {
        part.messages = messages_first(run->messages,
                                       messages_prefix(run->messages, count, UINT64_MAX, &count));
        part.count = count;
    }
    taken = give(frontd, pick, &part, result);
    run_release(&part);
    size_t size = part.messages.size;
    if (taken < part.count) {
        size = messages_prefix(part.messages, taken, UINT64_MAX, &taken);
    }
    run_behind(run, size, taken);
    return taken;
}

/* --- one message --- */

/* Choose two random local members, and return the one with the shorter queue. Returns NULL if
 * neither has credit. */
static const struct switch_pick *choose_quickly(struct frontd *frontd,
                                                const struct route_group *group)
{
    struct switch_state *state = frontd->switching;
    for (uint32_t i = 0; i < group->count; i++) {
        const struct route_members *members = &group->members[i];
        if (!members->is_local || members->count == 0) {
            continue;
        }
        uint32_t first = (uint32_t) prng_below(&state->prng, members->count);
        uint32_t second = (uint32_t) prng_below(&state->prng, members->count);
        bool has_first = pick_local(frontd, members->ids[first], &state->picks[0]);
        bool has_second =
            first != second && pick_local(frontd, members->ids[second], &state->picks[1]);
        if (has_first && (!has_second || state->picks[0].queued <= state->picks[1].queued)) {
            return &state->picks[0];
        }
        if (has_second) {
            return &state->picks[1];
        }
    }
    return NULL;
}

/* Choose two random picks, and return the one with the shorter queue. */
static const struct switch_pick *choose_of(struct switch_state *state, uint32_t count)
{
    if (count == 0) {
        return NULL;
    }
    const struct switch_pick *a = &state->picks[prng_below(&state->prng, count)];
    const struct switch_pick *b = &state->picks[prng_below(&state->prng, count)];
    return a->queued <= b->queued ? a : b;
}

static bool give_one(struct frontd *frontd, const struct route_group *group, struct run *run,
                     struct switch_result *result)
{
    struct switch_state *state = frontd->switching;
    const struct switch_pick *pick = choose_quickly(frontd, group);
    if (pick != NULL && give_part(frontd, pick, run, 1, result) != 0) {
        return true;
    }
    uint32_t count = gather(frontd, group, SAME_FRONTD, SWITCH_PICKS_MAX);
    for (uint32_t i = 0; i < count; i++) {
        if (give_part(frontd, &state->picks[i], run, 1, result) != 0) {
            return true;
        }
    }
    for (enum distance distance = SAME_NODE; distance < DISTANCES; distance++) {
        pick = choose_of(state, gather(frontd, group, distance, SWITCH_PICKS_MAX));
        if (pick != NULL && give_part(frontd, pick, run, 1, result) != 0) {
            return true;
        }
    }
    return false;
}

/* --- long runs --- */

/* Leave out members with much longer queues than the others. */
static uint32_t keep_light(struct switch_state *state, uint32_t count)
{
    uint64_t least = UINT64_MAX;
    for (uint32_t i = 0; i < count; i++) {
        least = state->picks[i].queued < least ? state->picks[i].queued : least;
    }
    uint64_t most = least * 2 + SPLIT_QUEUED_MAX;
    uint32_t kept = 0;
    for (uint32_t i = 0; i < count; i++) {
        if (state->picks[i].queued <= most) {
            state->picks[kept++] = state->picks[i];
        }
    }
    return kept;
}

/* Split the rest of the run evenly among the picks. Returns false if nobody took anything. */
static bool split(struct frontd *frontd, uint32_t picks, struct run *run,
                  struct switch_result *result)
{
    uint32_t each = run->count / picks;
    uint32_t more = run->count % picks; /* this many members get one more message */
    bool is_progress = false;
    for (uint32_t i = 0; i < picks && run->count != 0; i++) {
        uint32_t share = each + (i < more ? 1 : 0);
        if (share != 0 &&
            give_part(frontd, &frontd->switching->picks[i], run, share, result) != 0) {
            is_progress = true;
        }
    }
    return is_progress;
}

static void give_many(struct frontd *frontd, const struct route_group *group, struct run *run,
                      struct switch_result *result)
{
    for (enum distance distance = SAME_FRONTD; distance < DISTANCES; distance++) {
        uint32_t picks = 0;
        do {
            picks = gather(frontd, group, distance, run->count);
            picks = keep_light(frontd->switching, picks);
        } while (picks != 0 && split(frontd, picks, run, result) && run->count != 0);
        if (run->count == 0) {
            return;
        }
    }
}

/* --- members with the policy WAIT: they always have credit, so distance must not count --- */

/* Split the run among the members with at most `queued_max` bytes, beginning with a random one.
 * Returns false if nobody took anything. */
static bool spread(struct frontd *frontd, const struct route_group *group, uint64_t queued_max,
                   struct run *run, struct switch_result *result)
{
    uint32_t before = run->count;
    uint32_t at = (uint32_t) prng_below(&frontd->switching->prng, group->member_count);
    uint32_t i = 0;
    for (uint32_t left = group->member_count; left != 0 && run->count != 0; left--, at++) {
        for (; at >= group->members[i].count; i = (i + 1) % group->count) {
            at -= group->members[i].count;
        }
        const struct route_members *members = &group->members[i];
        struct switch_pick pick;
        bool has_credit = members->is_local
                              ? pick_local(frontd, members->ids[at], &pick)
                              : neighbours_has_room(frontd->neighbours, members->frontd) &&
                                    pick_remote(frontd, members->frontd, members->ids[at], &pick);
        if (has_credit && pick.queued <= queued_max) {
            (void) give_part(frontd, &pick, run, (run->count + left - 1) / left, result);
        }
    }
    return run->count != before;
}

/* A slow member gets more only if all others are about as slow. */
static bool give_evenly(struct frontd *frontd, const struct route_group *group, struct run *run,
                        struct switch_result *result)
{
    uint64_t queued_max = frontd->settings->es_outbound_bytes / 2 + 1;
    for (; queued_max <= WAIT_OUTBOUND_BYTES_MAX; queued_max *= 2) {
        if (spread(frontd, group, queued_max, run, result)) {
            return true;
        }
    }
    return false;
}

/* --- sticky by key --- */

static uint64_t weight(uint64_t key, uint64_t id)
{
    uint64_t mixed = (key ^ id) * UINT64_C(0x9e3779b97f4a7c15);
    mixed = (mixed ^ mixed >> 32) * UINT64_C(0xd6e8feb86659fd93);
    return mixed ^ mixed >> 32;
}

/* Choose the member with credit that has the highest weight for this key. Searches the whole route,
 * which may have more members than there are picks. */
static bool choose_sticky(struct frontd *frontd, const struct route_group *group, struct span key,
                          struct switch_pick *ret_pick)
{
    uint64_t hashed = hash_bytes(key, STICKY_SEED);
    uint64_t most = 0;
    bool is_found = false;
    for (uint32_t i = 0; i < group->count; i++) {
        const struct route_members *members = &group->members[i];
        if (!members->is_local && !neighbours_is_up(frontd->neighbours, members->frontd)) {
            continue;
        }
        for (uint32_t k = 0; k < members->count; k++) {
            struct switch_pick pick;
            uint64_t heavy = weight(hashed, members->ids[k]);
            if ((is_found && heavy <= most) ||
                !(members->is_local
                      ? pick_local(frontd, members->ids[k], &pick)
                      : pick_remote(frontd, members->frontd, members->ids[k], &pick))) {
                continue;
            }
            is_found = true;
            most = heavy;
            *ret_pick = pick;
        }
    }
    return is_found;
}

/* Give each message to the member for its key; consecutive messages for the same member are sent
 * together. Stops at a message that has no key or that nobody takes. */
static void give_sticky(struct frontd *frontd, const struct route_group *group, struct run *run,
                        struct switch_result *result)
{
    while (run->count != 0) {
        struct switch_pick pick;
        struct switch_pick next;
        struct span key = messages_key(run->messages);
        if (key.size == 0 || !choose_sticky(frontd, group, key, &pick)) {
            return;
        }
        uint32_t one = 0;
        uint32_t count = 1;
        struct span rest =
            span_after(run->messages, messages_prefix(run->messages, 1, UINT64_MAX, &one));
        while (count < run->count) {
            struct span next_key = messages_key(rest);
            if (!span_equal(next_key, key) &&
                (next_key.size == 0 || !choose_sticky(frontd, group, next_key, &next) ||
                 next.id != pick.id)) {
                break;
            }
            rest = span_after(rest, messages_prefix(rest, 1, UINT64_MAX, &one));
            count++;
        }
        if (give_part(frontd, &pick, run, count, result) == 0) {
            return;
        }
    }
}

void switch_group(struct frontd *frontd, struct exchange *exchange, const struct route_group *group,
                  struct run *run, struct switch_result *result)
{
    bool is_even = !group->sticky_by_key && group_waits(group);
    struct run rest = *run;
    rest.copy = NULL;
    rest.is_shared = false;
    while (rest.count != 0) {
        uint32_t before = rest.count;
        if (is_even && give_evenly(frontd, group, &rest, result)) {
            continue;
        }
        bool is_keyed = group->sticky_by_key && messages_key(rest.messages).size != 0;
        if (is_keyed) {
            give_sticky(frontd, group, &rest, result);
        } else if (rest.count == 1 || group->sticky_by_key) {
            (void) give_one(frontd, group, &rest, result); /* the loop checks what is left */
        } else {
            give_many(frontd, group, &rest, result);
        }
        if (rest.count == before) {
            break; /* no member has credit */
        }
    }
    run_release(&rest);
    exchange->counts.matched += rest.count;
    exchange->counts.dropped += rest.count;
}
