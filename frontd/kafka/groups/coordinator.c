/* coordinator: see the header. Owns groups and members. Must answer each waiter exactly once,
 * unless it is cancelled. */
#include "frontd/kafka/groups/coordinator.h"

#include "common/base/hash.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"

#include "frontd/kafka/core/errors.h"
#include "frontd/kafka/groups/member.h"
#include "frontd/kafka/groups/mixed.h"

/* An ID with which a client may join. */
struct offer {
    char id[COORDINATOR_ID_SIZE];
    uint64_t expires_ms;
};

/* --- members --- */

/* A request that the member still has open elsewhere ends. */
static void member_wait(struct kafka_member *member, struct group_waiter *waiter, uint64_t now_ms)
{
    member_answer(member, KAFKA_REBALANCE_IN_PROGRESS, now_ms);
    member->waiter = waiter;
    waiter->member = member;
}

static const struct named_bytes *protocol_find(const struct group_join *join, size_t first,
                                               struct span name)
{
    for (size_t i = first; i < join->protocol_count; i++) {
        if (span_equal(join->protocols[i].name, name)) {
            return &join->protocols[i];
        }
    }
    return NULL;
}

static bool has_same_protocols(const struct group_join *a, const struct group_join *b)
{
    bool is_same = a->protocol_count == b->protocol_count;
    for (size_t i = 0; is_same && i < a->protocol_count; i++) {
        is_same = span_equal(a->protocols[i].name, b->protocols[i].name) &&
                  span_equal(a->protocols[i].bytes, b->protocols[i].bytes);
    }
    return is_same;
}

/* --- groups --- */

/* Do all classic members but `except` have this protocol? */
static bool is_shared(const struct kafka_group *group, struct span type, struct span name,
                      const struct kafka_member *except)
{
    size_t first = group->is_incremental ? JOIN_PARTS : 0;
    LIST_EACH (const struct kafka_member, member, &group->members, link) {
        if (member != except && coordinator_is_classic(member) &&
            (!span_equal(member->join.type, type) ||
             protocol_find(&member->join, first, name) == NULL)) {
            return false;
        }
    }
    return true;
}

static bool shares_protocol(const struct kafka_group *group, const struct group_join *join,
                            const struct kafka_member *except)
{
    bool shares = false;
    for (size_t i = 0; !shares && i < join->protocol_count; i++) {
        shares = is_shared(group, join->type, join->protocols[i].name, except);
    }
    return shares;
}

/* Each member votes for its first protocol that all have. There is one, because each join was
 * checked against all other members. */
static void group_choose_protocol(struct kafka_group *group)
{
    const struct group_join *leader = &coordinator_leader(group)->join;
    struct group_join shared = {0};
    size_t votes[JOIN_PARTS + COORDINATOR_PROTOCOLS_MAX] = {0};
    size_t best = 0;
    for (size_t i = 0; i < leader->protocol_count; i++) {
        if (is_shared(group, leader->type, leader->protocols[i].name, NULL)) {
            shared.protocols[shared.protocol_count++] = leader->protocols[i];
        }
    }
    LIST_EACH (const struct kafka_member, member, &group->members, link) {
        for (size_t i = 0; i < member->join.protocol_count; i++) {
            const struct named_bytes *vote =
                protocol_find(&shared, 0, member->join.protocols[i].name);
            if (vote != NULL) {
                votes[vote - shared.protocols]++;
                break;
            }
        }
    }
    for (size_t i = 1; i < shared.protocol_count; i++) {
        best = votes[i] > votes[best] ? i : best;
    }
    buf_set(&group->protocol, shared.protocols[best].name);
}

static void group_remove(struct kafka_group *group)
{
    group_forget_shares(group);
    LIST_FOREACH (&group->members, node) {
        member_remove(MEMBER_OF(node), KAFKA_NOT_COORDINATOR);
    }
    HASH64_EACH (struct group_position, each, group->positions) {
        group->coordinator->bytes -= POSITION_COST;
        mem_free(each);
    }
    hash64_destroy(&group->positions);
    (void) hash_remove(group->coordinator->groups, buf_span(&group->name));
    buf_release(&group->name);
    buf_release(&group->protocol);
    mem_free(group);
}

/* Enter a state that has a deadline, and answer all who wait. */
static void group_enter(struct kafka_group *group, enum group_state state, int error,
                        uint64_t now_ms)
{
    group->state = state;
    group->deadline_ms = now_ms;
    LIST_EACH (struct kafka_member, member, &group->members, link) {
        group->deadline_ms =
            max_u64(group->deadline_ms, now_ms + (uint64_t) member->join.rebalance_ms);
        member_answer(member, error, now_ms);
    }
}

void group_rebalance(struct kafka_group *group, uint64_t now_ms)
{
    if (group->state != GROUP_PREPARING) {
        group_enter(group, GROUP_PREPARING, KAFKA_REBALANCE_IN_PROGRESS, now_ms);
    }
}

/* Begin the next generation if all members have joined. May remove the group. */
static void group_advance(struct kafka_group *group, uint64_t now_ms)
{
    if (group->member_count == 0) {
        group_remove(group);
        return;
    }
    if (mixed_downgrade(group)) {
        group_choose_protocol(group);
        group_enter(group, GROUP_PREPARING, 0, now_ms);
    }
    bool is_ready = group->state == GROUP_PREPARING && now_ms >= group->gather_until_ms;
    LIST_EACH (struct kafka_member, each, &group->members, link) {
        is_ready &= each->waiter != NULL;
    }
    if (!is_ready) {
        return;
    }
    group_choose_protocol(group);
    group_next_generation(group);
    LIST_EACH (struct kafka_member, each, &group->members, link) {
        member_assign(each, span_of(""));
        each->epoch = 0;
    }
    group_enter(group, GROUP_COMPLETING, 0, now_ms);
}

static void member_leave(struct kafka_member *member, uint64_t now_ms)
{
    struct kafka_group *group = member->group;
    member_remove(member, KAFKA_UNKNOWN_MEMBER_ID);
    group_rebalance(group, now_ms);
    group_advance(group, now_ms);
}

static int identity_error(const struct kafka_member *member, const struct group_caller *who)
{
    if (member == NULL) {
        return KAFKA_UNKNOWN_MEMBER_ID;
    }
    return span_is(who->member, member->id) ? 0 : KAFKA_FENCED_INSTANCE_ID;
}

/* Find a member of the current generation, and renew its session. */
static int member_touch(struct coordinator *self, const struct group_caller *who, uint64_t now_ms,
                        struct kafka_member **ret_member)
{
    struct kafka_member *member = member_find(coordinator_find(self, who->group), who);
    int error = identity_error(member, who);
    if (error != 0 || !coordinator_is_classic(member)) {
        return error != 0 ? error : KAFKA_UNKNOWN_MEMBER_ID;
    }
    if (who->generation != coordinator_generation(member)) {
        return KAFKA_ILLEGAL_GENERATION;
    }
    member->expires_ms =
        min_u64(now_ms + (uint64_t) member->join.session_ms, member->revoke_until_ms - 1);
    *ret_member = member;
    return 0;
}

/* --- joining --- */

static const char *offer_add(struct coordinator *self, const struct group_join *join,
                             uint64_t now_ms)
{
    struct offer *offer = MEM_NEW(struct offer);
    id_make(offer->id, join);
    offer->expires_ms = now_ms + (uint64_t) join->session_ms;
    (void) hash_put(self->offers, span_of(offer->id), offer); /* the ID is new */
    self->bytes += MEMBER_COST;
    return offer->id;
}

static bool offer_remove(struct coordinator *self, struct span id)
{
    struct offer *offer = hash_remove(self->offers, id);
    bool was_there = offer != NULL;
    self->bytes -= was_there ? MEMBER_COST : 0;
    mem_free(offer);
    return was_there;
}

static void offers_expire(struct coordinator *self, uint64_t now_ms)
{
    HASH_EACH (const struct offer, each, self->offers) {
        if (now_ms >= each->expires_ms) {
            (void) offer_remove(self, span_of(each->id));
        }
    }
}

static int join_error(const struct coordinator *self, const struct group_caller *who,
                      const struct group_join *join, const struct kafka_member *member)
{
    const struct kafka_group *group = coordinator_find(self, who->group);
    if (who->group.size == 0) {
        return KAFKA_INVALID_GROUP_ID;
    }
    if (join->session_ms < COORDINATOR_SESSION_MIN_MS ||
        join->session_ms > COORDINATOR_TIMEOUT_MAX_MS) {
        return KAFKA_INVALID_SESSION_TIMEOUT;
    }
    if (join->type.size == 0 || join->protocol_count == 0 ||
        join->protocol_count > COORDINATOR_PROTOCOLS_MAX ||
        (group != NULL && (!shares_protocol(group, join, member) ||
                           (group->is_incremental && !mixed_takes(join))))) {
        return KAFKA_INCONSISTENT_GROUP_PROTOCOL;
    }
    size_t bytes = self->bytes + join_size(join);
    bytes = member != NULL ? bytes - member->copy.size : bytes + MEMBER_COST + who->group.size;
    bool is_full =
        member == NULL && group != NULL && group->member_count >= COORDINATOR_MEMBERS_MAX;
    return is_full || bytes > COORDINATOR_BYTES_MAX ? KAFKA_GROUP_MAX_SIZE_REACHED : 0;
}

/* Can a known member be told the current generation, without disturbing the others? */
static bool keeps_generation(const struct kafka_member *member, const struct group_join *join,
                             bool is_replaced)
{
    const struct kafka_group *group = member->group;
    if (is_replaced) {
        return group->state == GROUP_STABLE && span_equal(join->type, member->join.type) &&
               protocol_find(join, 0, buf_span(&group->protocol)) != NULL;
    }
    /* the leader joins again when it wants new assignments */
    return has_same_protocols(&member->join, join) &&
           (group->state == GROUP_COMPLETING ||
            (group->state == GROUP_STABLE && member != coordinator_leader(group)));
}

void coordinator_join(struct coordinator *self, const struct group_caller *who,
                      const struct group_join *join, struct group_waiter *waiter, uint64_t now_ms)
{
    const struct kafka_group *group = coordinator_find(self, who->group);
    struct kafka_member *member = member_find(group, who);
    struct group_join wanted = *join;
    wanted.instance = member != NULL ? member->join.instance : who->instance;
    wanted.rebalance_ms = join->rebalance_ms > 0 ? join->rebalance_ms : join->session_ms;
    bool is_new = who->member.size == 0 || (member == NULL && offer_remove(self, who->member));
    int error = join_error(self, who, &wanted, member);
    if (!is_new && error != KAFKA_INVALID_SESSION_TIMEOUT && identity_error(member, who) != 0) {
        error = identity_error(member, who);
    }
    if (error == 0 && join->takes_id_first && who->member.size == 0 && who->instance.size == 0) {
        waiter->new_id = offer_add(self, &wanted, now_ms);
        error = KAFKA_MEMBER_ID_REQUIRED;
    }
    if (error != 0) {
        waiter->done(waiter, error, NULL);
        return;
    }
    if (group != NULL && group->is_incremental) {
        error = mixed_join(self, who, &wanted, waiter->topics, now_ms, &member);
        waiter->done(waiter, error, member);
        return;
    }
    bool is_replaced = member != NULL && who->member.size == 0;
    bool is_quiet = member != NULL && keeps_generation(member, &wanted, is_replaced);
    if (member == NULL) {
        member = member_add(self, who->group, &wanted, now_ms);
    } else if (is_replaced) {
        member_answer(member, KAFKA_FENCED_INSTANCE_ID, now_ms);
    }
    member_update(member, &wanted);
    if (who->member.size == 0) {
        id_make(member->id, &member->join);
    } else if (is_new) {
        memcpy(member->id, who->member.data, who->member.size);
    }
    if (is_quiet) {
        waiter->hides_leader = is_replaced && member == coordinator_leader(member->group);
        member_wait(member, waiter, now_ms);
        member_answer(member, 0, now_ms);
        return;
    }
    group_rebalance(member->group, now_ms);
    member_wait(member, waiter, now_ms);
    group_advance(member->group, now_ms);
}

/* --- the other requests --- */

static int group_assign(struct kafka_group *group, const struct named_bytes *assignments,
                        size_t count)
{
    size_t bytes = group->coordinator->bytes;
    for (size_t i = 0; i < count; i++) {
        bytes += assignments[i].bytes.size;
    }
    if (count > COORDINATOR_MEMBERS_MAX || bytes > COORDINATOR_BYTES_MAX) {
        return KAFKA_GROUP_MAX_SIZE_REACHED;
    }
    for (size_t i = 0; i < count; i++) {
        const struct group_caller who = {.member = assignments[i].name};
        struct kafka_member *member = member_find(group, &who);
        if (member != NULL) {
            member_assign(member, assignments[i].bytes);
        }
    }
    return 0;
}

void coordinator_sync(struct coordinator *self, const struct group_caller *who,
                      const struct named_bytes *assignments, size_t count,
                      struct group_waiter *waiter, uint64_t now_ms)
{
    struct kafka_member *member = NULL;
    int error = member_touch(self, who, now_ms, &member);
    if (error != 0 || member->group->state == GROUP_PREPARING) {
        waiter->done(waiter, error != 0 ? error : KAFKA_REBALANCE_IN_PROGRESS, NULL);
        return;
    }
    struct kafka_group *group = member->group;
    member_wait(member, waiter, now_ms);
    if (group->state == GROUP_STABLE || group->is_incremental) {
        member_answer(member, 0, now_ms);
    } else if (member == coordinator_leader(group)) {
        error = group_assign(group, assignments, count);
        group_enter(group, error == 0 ? GROUP_STABLE : GROUP_PREPARING, error, now_ms);
    }
}

int coordinator_heartbeat(struct coordinator *self, const struct group_caller *who, uint64_t now_ms)
{
    struct kafka_member *member = NULL;
    int error = member_touch(self, who, now_ms, &member);
    if (error == 0 && member->group->is_incremental) {
        return mixed_heartbeat(member, now_ms);
    }
    return error == 0 && member->group->state == GROUP_PREPARING ? KAFKA_REBALANCE_IN_PROGRESS
                                                                 : error;
}

int coordinator_leave(struct coordinator *self, const struct group_caller *who, uint64_t now_ms)
{
    struct kafka_member *member = member_find(coordinator_find(self, who->group), who);
    int error = member != NULL && who->member.size == 0 ? 0 : identity_error(member, who);
    if (error == 0) {
        member_leave(member, now_ms);
    }
    return error;
}

int coordinator_check_commit(struct coordinator *self, const struct group_caller *who,
                             uint64_t now_ms)
{
    const struct kafka_group *group = coordinator_find(self, who->group);
    struct kafka_member *member = member_find(group, who);
    if (group != NULL && group->is_incremental) {
        return member != NULL && coordinator_is_classic(member) ? identity_error(member, who) : 0;
    }
    if (group == NULL && who->generation < 0) {
        return 0;
    }
    int error = member_touch(self, who, now_ms, &member);
    return error == 0 && member->group->state == GROUP_COMPLETING ? KAFKA_REBALANCE_IN_PROGRESS
                                                                  : error;
}

struct group_position *coordinator_position(struct coordinator *self, struct span group,
                                            struct span stream)
{
    struct kafka_group *found = hash_get(self->groups, group);
    return found != NULL ? position_add(found, hash_bytes(stream, 0)) : NULL;
}

void coordinator_cancel(struct group_waiter *waiter, uint64_t now_ms)
{
    struct kafka_member *member = waiter->member;
    if (member == NULL) {
        return;
    }
    waiter->member = NULL;
    member->waiter = NULL;
    member->expires_ms = now_ms + (uint64_t) member->join.session_ms;
    if (!member->knows_id) {
        member_leave(member, now_ms);
    }
}

/* At the deadline, those go who have not joined, or not synced. */
static void group_tick(struct kafka_group *group, uint64_t now_ms)
{
    size_t count = group->member_count;
    bool is_late =
        !group->is_incremental && group->state != GROUP_STABLE && now_ms >= group->deadline_ms;
    LIST_EACH (struct kafka_member, member, &group->members, link) {
        if (member->waiter == NULL && (is_late || now_ms >= member->expires_ms)) {
            member_remove(member, 0);
        }
    }
    if (group->member_count != count) {
        group_rebalance(group, now_ms);
    }
    group_advance(group, now_ms);
}

bool coordinator_tick(struct coordinator *self, uint64_t now_ms)
{
    HASH_EACH (struct kafka_group, group, self->groups) {
        group_tick(group, now_ms);
    }
    offers_expire(self, now_ms);
    return hash_count(self->groups) + hash_count(self->offers) != 0;
}

/* --- the whole --- */

struct coordinator *coordinator_new(void)
{
    struct coordinator *self = MEM_NEW(struct coordinator);
    self->groups = hash_new();
    self->offers = hash_new();
    return self;
}

void coordinator_destroy(struct coordinator **self)
{
    HASH_EACH (struct kafka_group, group, (*self)->groups) {
        group_remove(group);
    }
    offers_expire(*self, UINT64_MAX);
    hash_destroy(&(*self)->offers);
    hash_destroy(&(*self)->groups);
    MEM_FREE(*self);
}

void coordinator_skip_generations(struct coordinator *self, int32_t generation)
{
    self->skipped = generation > self->skipped ? generation : self->skipped;
}

void coordinator_drop(struct coordinator *self, struct span group)
{
    struct kafka_group *found = hash_get(self->groups, group);
    if (found != NULL) {
        group_remove(found);
    }
}

const struct kafka_group *coordinator_find(const struct coordinator *self, struct span group)
{
    return hash_get(self->groups, group);
}

const struct kafka_group *coordinator_walk(const struct coordinator *self, size_t *cursor)
{
    return hash_next(self->groups, cursor);
}

const struct kafka_member *coordinator_leader(const struct kafka_group *group)
{
    return MEMBER_OF(group->members.next);
}

bool coordinator_is_classic(const struct kafka_member *member)
{
    return !member->group->is_incremental || member->join.protocol_count > JOIN_PARTS;
}

int32_t coordinator_generation(const struct kafka_member *member)
{
    return member->group->is_incremental || member->epoch != 0 ? member->epoch
                                                               : member->group->generation;
}

struct span coordinator_protocol(const struct kafka_member *member)
{
    return member->group->is_incremental ? member->join.protocols[JOIN_PARTS].name
                                         : buf_span(&member->group->protocol);
}

struct span coordinator_metadata(const struct kafka_member *member)
{
    const struct named_bytes *protocol =
        member->group->is_incremental
            ? member->join.protocols
            : protocol_find(&member->join, 0, buf_span(&member->group->protocol));
    return protocol != NULL ? protocol->bytes : span_of("");
}
