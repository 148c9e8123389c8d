/* group: decides which member of a group gets which messages of a run. Must never give a message to
 * two members, nor to one without credit. */

#include "common/base/minmax.h"

#include "frontd/topics/switch/messages.h"
#include "frontd/topics/switch/open_requests.h"
#include "frontd/topics/neighbours/neighbours.h"
#include "frontd/topics/switch/slow_subscriber.h"
#include "frontd/topics/switch/private.h"

enum {
    CANDIDATES = 32, /* if no member is perfect, so many are compared at least */
    /* the parts of a rank */
    RANK_FAR = 1,
    RANK_BUSY = 2,
    RANK_REQUESTS_SHIFT = 2,
    RANK_LAG_SHIFT = 34,
    RANK_SILENT_SHIFT = 41,
};

/* This number is equal in every frontd, so that all choose the same member for a key. */
#define STICKY_SEED UINT64_C(0x5261696c67756e21)

/* Remove the first messages from a run. */
static void run_behind(struct run *run, size_t size, uint32_t count)
{
    run_release(run); /* release the copy: it still has the removed messages */
    run->messages = span_after(run->messages, size);
    run->count -= count;
}

/* Returns false if the member cannot take messages. */
static bool pick_member(struct frontd *frontd, const struct route_members *members, uint64_t id,
                        struct switch_pick *ret_pick)
{
    if (!members->is_local) {
        bool has_credit = switch_load_of(frontd->switching, id, ret_pick);
        ret_pick->frontd = members->frontd;
        return has_credit && neighbours_is_up(frontd->neighbours, members->frontd);
    }
    struct subscription *member = subscriptions_find(frontd->subscriptions, id);
    if (member == NULL || !subscription_has_credit(member)) {
        return false;
    }
    *ret_pick = (struct switch_pick){
        .local = member,
        .id = id,
        .queued = subscription_queued_bytes(member),
        .state = health_state(member),
    };
    return true;
}

/* The same for the first of these messages. */
static bool pick_member_for(struct frontd *frontd, const struct route_members *members, uint64_t id,
                            struct span messages, struct switch_pick *ret_pick)
{
    if (!pick_member(frontd, members, id, ret_pick)) {
        return false;
    }
    bool is_barred = ret_pick->local != NULL && !subscription_may_get(ret_pick->local, messages);
    frontd->switching->has_barred |= is_barred;
    return !is_barred;
}

static bool has_room(struct frontd *frontd, const struct route_members *members)
{
    return members->is_local || neighbours_has_room(frontd->neighbours, members->frontd);
}

/* Does a member keep up, on a frontd that has room? */
static bool has_free_member(struct frontd *frontd, const struct route_group *group)
{
    struct switch_pick pick;
    for (uint32_t i = 0; i < group->count; i++) {
        const struct route_members *members = &group->members[i];
        for (uint32_t k = 0; k < members->count && has_room(frontd, members); k++) {
            if (pick_member(frontd, members, members->ids[k], &pick) &&
                pick.state != MEMBER_SILENT) {
                return true;
            }
        }
    }
    return false;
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
    bool is_any_full = false;
    for (uint32_t i = 0; i < group->count; i++) {
        const struct route_members *members = &group->members[i];
        if (!has_room(frontd, members)) {
            if (!neighbours_is_up(frontd->neighbours, members->frontd) && group_waits(group)) {
                return false; /* it is being connected, and its members would miss their share */
            }
            is_any_full = true;
        }
    }
    /* Sticky groups always wait. Otherwise keys would move whenever a frontd has no room. */
    return !is_any_full || (!group->sticky_by_key && has_free_member(frontd, group));
}

/* A request is never forwarded twice: its own frontd must know which one has it. */
static bool is_foreign_request(const struct run *run)
{
    return run->request != 0 && run->origin != ROUTE_LOCAL;
}

/* Give the whole run to the member; returns how many messages it took. */
static uint32_t give(struct frontd *frontd, const struct switch_pick *pick, struct run *run,
                     struct switch_result *result)
{
    uint32_t taken = 0;
    struct es_block_view block = run_as_block(run, true);
    if (pick->local != NULL) {
        taken = subscription_take(pick->local, run);
    } else if (!is_foreign_request(run) &&
               neighbours_forward(frontd->neighbours, pick->frontd, &pick->id, 1, &block)) {
        taken = run->count;
        result->is_forwarded = true;
        slow_subscriber_forwarded(run, &pick->id, 1);
        if (run->request != 0) {
            frontd->request_events->on_forwarded(frontd->responses, run->request, pick->frontd, 1);
        }
    }
    if (taken != 0 && run->request != 0 && run->origin == ROUTE_LOCAL) {
        frontd->request_events->on_chosen(frontd->responses, run->request, pick->id);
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

/* --- even shares --- */

/* Visits each member once, from a random one on. The step is random, too: with a step of one, a
 * member would also get the share of an unfit member before it. */
struct tour {
    const struct route_group *group;
    uint32_t left;
    uint32_t at;
    uint32_t step; /* 0: not drawn yet */
    bool is_near;  /* of the last member: it is on this node, and has `prefer_near` */
};

static struct tour tour_begin(struct frontd *frontd, const struct route_group *group)
{
    return (struct tour){
        .group = group,
        .left = group->member_count,
        .at = (uint32_t) prng_below(&frontd->switching->prng, group->member_count),
    };
}

static bool are_coprime(uint32_t a, uint32_t b)
{
    while (b != 0) {
        uint32_t rest = a % b;
        a = b;
        b = rest;
    }
    return a == 1;
}

/* Find the next member that can take messages of the run. */
static bool tour_next(struct frontd *frontd, struct tour *self, const struct run *run,
                      struct switch_pick *ret_pick)
{
    uint32_t count = self->group->member_count;
    while (self->left != 0) {
        while (self->left != count && self->step == 0) {
            uint32_t step = 1 + (uint32_t) prng_below(&frontd->switching->prng, count - 1);
            self->step = are_coprime(count, step) ? step : 0;
        }
        self->left--;
        self->at += self->step;
        self->at -= self->at >= count ? count : 0;
        const struct route_members *members = self->group->members;
        uint32_t place = self->at;
        for (; place >= members->count; members++) {
            place -= members->count;
        }
        uint64_t id = members->ids[place];
        if (id != run->refused_by &&
            pick_member_for(frontd, members, id, run->messages, ret_pick)) {
            self->is_near = members->has_near && (id & NEAR_ID_BIT) != 0;
            return true;
        }
    }
    return false;
}

static bool is_out_of_reach(struct frontd *frontd, const struct switch_pick *pick)
{
    return pick->local == NULL &&
           (!neighbours_has_room(frontd->neighbours, pick->frontd) ||
            bits_has(&frontd->switching->cut_nodes,
                     name_node(numbers_name(&frontd->frontds, pick->frontd))));
}

static bool is_moving(const struct frontd *frontd, const struct switch_pick *pick)
{
    return pick->local != NULL ? frontd->is_draining
                               : neighbours_is_stopping(frontd->neighbours, pick->frontd);
}

/* Lower is better. In this order: the member answers and stays, does not lag, and has few open
 * requests. A small lag does not count, because other frontds do not report it. */
static uint64_t rank_of(struct frontd *frontd, const struct switch_pick *pick,
                        const struct run *run)
{
    uint64_t rank = 0;
    if (pick->state == MEMBER_SILENT || is_out_of_reach(frontd, pick) || is_moving(frontd, pick)) {
        rank += UINT64_C(1) << RANK_SILENT_SHIFT;
    }
    for (uint64_t lag = pick->queued; lag > frontd->settings->es_outbound_bytes / 2; lag /= 2) {
        rank += UINT64_C(1) << RANK_LAG_SHIFT;
    }
    if (run->request != 0) {
        uint64_t open = open_requests_count(frontd->open_requests, pick->id);
        bool is_busy = open == 0 && pick->local == NULL && pick->state == MEMBER_BUSY;
        rank += (open << RANK_REQUESTS_SHIFT) + (is_busy ? RANK_BUSY : 0);
    }
    return rank;
}

/* Put up to `wanted` members of the best rank into `picks`. Returns their number. */
static uint32_t gather(struct frontd *frontd, const struct route_group *group,
                       const struct run *run, uint32_t wanted)
{
    struct tour tour = tour_begin(frontd, group);
    struct switch_pick pick;
    uint64_t best = UINT64_MAX;
    uint32_t count = 0;
    bool has_near = false;
    for (uint32_t i = 0; i < group->count; i++) {
        has_near |= group->members[i].has_near;
    }
    uint32_t left = has_near ? SWITCH_PICKS_MAX : wanted + CANDIDATES;
    for (; left != 0 && (best != 0 || count < wanted) && tour_next(frontd, &tour, run, &pick);
         left--) {
        uint64_t rank = rank_of(frontd, &pick, run) + (has_near && !tour.is_near ? RANK_FAR : 0);
        if (rank < best) {
            best = rank;
            count = 0;
        }
        if (rank == best && count < wanted) {
            frontd->switching->picks[count++] = pick;
        }
    }
    return count;
}

/* Split the first `count` messages of the run among the best members. They may take fewer. */
static void give_evenly(struct frontd *frontd, const struct route_group *group, struct run *run,
                        uint32_t count, struct switch_result *result)
{
    uint32_t picks = gather(frontd, group, run, (uint32_t) min_u64(count, SWITCH_PICKS_MAX));
    uint32_t taken = 0;
    for (uint32_t i = 0; i < picks; i++) {
        uint32_t share = count / picks + (i < count % picks ? 1 : 0);
        taken += give_part(frontd, &frontd->switching->picks[i], run, share, result);
    }
    if (picks != 0 && taken == 0) { /* the message is an echo for them, or too large */
        struct tour tour = tour_begin(frontd, group);
        struct switch_pick pick;
        while (taken == 0 && tour_next(frontd, &tour, run, &pick)) {
            taken = give_part(frontd, &pick, run, 1, result);
        }
    }
}

/* --- sticky by key --- */

static uint64_t weight(uint64_t key, uint64_t id)
{
    uint64_t mixed = (key ^ id) * UINT64_C(0x9e3779b97f4a7c15);
    mixed = (mixed ^ mixed >> 32) * UINT64_C(0xd6e8feb86659fd93);
    return mixed ^ mixed >> 32;
}

/* Choose the member with credit that has the highest weight for the first message's key. Searches
 * the whole route, which may have more members than there are picks. */
static bool choose_sticky(struct frontd *frontd, const struct route_group *group,
                          struct span messages, uint64_t refused_by, struct switch_pick *ret_pick)
{
    uint64_t hashed = hash_bytes(messages_key(messages), STICKY_SEED);
    uint64_t most = 0;
    bool is_found = false;
    for (uint32_t i = 0; i < group->count; i++) {
        const struct route_members *members = &group->members[i];
        for (uint32_t k = 0; k < members->count; k++) {
            struct switch_pick pick;
            uint64_t heavy = weight(hashed, members->ids[k]);
            if ((is_found && heavy <= most) || members->ids[k] == refused_by ||
                !pick_member_for(frontd, members, members->ids[k], messages, &pick)) {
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
        if (key.size == 0 || !choose_sticky(frontd, group, run->messages, run->refused_by, &pick)) {
            return;
        }
        uint32_t one = 0;
        uint32_t count = 1;
        struct span rest =
            span_after(run->messages, messages_prefix(run->messages, 1, UINT64_MAX, &one));
        while (count < run->count) {
            struct span next_key = messages_key(rest);
            if (!span_equal(next_key, key) &&
                (next_key.size == 0 ||
                 !choose_sticky(frontd, group, rest, run->refused_by, &next) ||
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

/* --- after many detours --- */

/* Chance has found no member that may get the first message. Try each in the order of their ids. */
static void give_in_turn(struct frontd *frontd, const struct route_group *group, struct run *run,
                         struct switch_result *result)
{
    struct switch_pick next = {0};
    uint64_t nearest = UINT64_MAX; /* the distance of `refused_by` itself: ids wrap around */
    for (uint32_t i = 0; i < group->count; i++) {
        const struct route_members *members = &group->members[i];
        for (uint32_t k = 0; k < members->count; k++) {
            struct switch_pick pick;
            uint64_t distance = members->ids[k] - run->refused_by - 1;
            if (distance < nearest &&
                pick_member_for(frontd, members, members->ids[k], run->messages, &pick)) {
                nearest = distance;
                next = pick;
            }
        }
    }
    if (nearest != UINT64_MAX && run->detours <= REROUTE_DETOURS_MAX + group->member_count) {
        (void) give_part(frontd, &next, run, 1, result); /* the caller sees what is left */
    }
}

void switch_group(struct frontd *frontd, struct exchange *exchange, const struct route_group *group,
                  struct run *run, struct switch_result *result)
{
    struct run rest = *run;
    uint32_t skipped = 0;
    rest.copy = NULL;
    rest.is_shared = false;
    while (rest.count != 0) {
        uint32_t before = rest.count;
        frontd->switching->has_barred = false;
        if (rest.detours > REROUTE_DETOURS_MAX) {
            give_in_turn(frontd, group, &rest, result);
        } else if (group->sticky_by_key && messages_key(rest.messages).size != 0) {
            give_sticky(frontd, group, &rest, result);
        } else {
            give_evenly(frontd, group, &rest, group->sticky_by_key ? 1 : rest.count, result);
        }
        if (rest.count == before && frontd->switching->has_barred) {
            uint32_t one = 0; /* the next message may be allowed */
            run_behind(&rest, messages_prefix(rest.messages, 1, UINT64_MAX, &one), 1);
            skipped++;
        } else if (rest.count == before) {
            break; /* no member has credit */
        }
    }
    run_release(&rest);
    if (!is_foreign_request(run)) { /* that goes back to its frontd */
        exchange->counts.matched += rest.count + skipped;
        exchange->counts.dropped += rest.count + skipped;
    }
}
