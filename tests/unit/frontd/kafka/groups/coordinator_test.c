/* coordinator: generations, timeouts, static members and limits of Kafka's groups. */
#include "frontd/kafka/groups/coordinator.h"

#include <stdio.h>

#include "common/base/mem.h"

#include "frontd/kafka/core/errors.h"

#include "tests/lib/test.h"

enum { WAITING = 1000, SESSION_MS = 10000, REBALANCE_MS = 30000 };

struct client {
    struct group_waiter waiter;
    const char *instance;
    bool takes_id_first;
    int error; /* of its last join or sync, or WAITING */
    char id[128];
    int64_t generation;
    bool leads;
    size_t members;
    char protocol[16];
    char assignment[16];
};

static struct coordinator *groups;
static uint64_t now_ms;

static void done(struct group_waiter *waiter, int error, const struct kafka_member *member)
{
    struct client *self = (struct client *) waiter;
    ck_assert_int_eq(self->error, WAITING);
    self->error = error;
    if (error == KAFKA_MEMBER_ID_REQUIRED) {
        (void) snprintf(self->id, sizeof(self->id), "%s", waiter->new_id);
    }
    if (member != NULL) {
        const struct kafka_group *group = member->group;
        (void) snprintf(self->id, sizeof(self->id), "%s", member->id);
        (void) snprintf(self->protocol, sizeof(self->protocol), "%.*s", (int) group->protocol.size,
                        (const char *) group->protocol.data);
        (void) snprintf(self->assignment, sizeof(self->assignment), "%.*s",
                        (int) member->assignment.size,
                        member->assignment.size != 0 ? (const char *) member->assignment.data : "");
        self->generation = group->generation;
        self->leads = coordinator_leader(group) == member && !waiter->hides_leader;
        self->members = group->member_count;
    }
}

static struct group_caller caller(const struct client *self)
{
    return (struct group_caller){span_of("g"), span_of(self->id),
                                 span_of(self->instance != NULL ? self->instance : ""),
                                 self->generation};
}

/* Each letter of `protocols` is one. */
static int join_with(struct client *self, const char *protocols, struct span metadata)
{
    struct group_caller who = caller(self);
    struct group_join join = {.client = span_of("c"),
                              .type = span_of("consumer"),
                              .session_ms = SESSION_MS,
                              .rebalance_ms = REBALANCE_MS,
                              .takes_id_first = self->takes_id_first};
    for (; *protocols != '\0'; protocols++) {
        join.protocols[join.protocol_count++] =
            (struct named_bytes){span_make(protocols, 1), metadata};
    }
    self->waiter = (struct group_waiter){.done = done};
    self->error = WAITING;
    coordinator_join(groups, &who, &join, &self->waiter, now_ms);
    return self->error;
}

static int join(struct client *self)
{
    return join_with(self, "r", span_of("topics"));
}

/* The caller assigns "mine" to itself, and "yours" to the other. */
static int sync_with(struct client *self, const struct client *other)
{
    struct group_caller who = caller(self);
    const struct named_bytes assignments[] = {{span_of(self->id), span_of("mine")},
                                              {span_of(other->id), span_of("yours")}};
    self->error = WAITING;
    coordinator_sync(groups, &who, assignments, 2, &self->waiter, now_ms);
    return self->error;
}

static int beat(const struct client *self)
{
    struct group_caller who = caller(self);
    return coordinator_heartbeat(groups, &who, now_ms);
}

static int commit(const struct client *self)
{
    struct group_caller who = caller(self);
    return coordinator_check_commit(groups, &who, now_ms);
}

static bool pass(uint64_t ms)
{
    now_ms += ms;
    return coordinator_tick(groups, now_ms);
}

static void begin_joined(struct client *a, struct client *b)
{
    groups = coordinator_new();
    ck_assert_int_eq(join(a), WAITING);
    ck_assert_int_eq(join(b), WAITING);
    ck_assert(pass(COORDINATOR_GATHER_MS));
    ck_assert(a->error == 0 && b->error == 0);
}

static void begin_stable(struct client *a, struct client *b)
{
    begin_joined(a, b);
    ck_assert_int_eq(sync_with(b, a), WAITING);
    ck_assert_int_eq(sync_with(a, b), 0);
}

TEST(two_members_that_start_together_make_one_generation)
{
    struct client a = {0}, b = {0};
    begin_stable(&a, &b);
    ck_assert(a.leads && !b.leads && a.generation == 1 && b.generation == 1 && b.error == 0);
    ck_assert_str_eq(a.assignment, "mine");
    ck_assert_str_eq(b.assignment, "yours");
    ck_assert(beat(&a) == 0 && commit(&b) == 0);
    ck_assert(join(&b) == 0 && b.generation == 1 && beat(&a) == 0);
    ck_assert_int_eq(join_with(&b, "r", span_of("other topics")), WAITING);
    coordinator_destroy(&groups);
    ck_assert_int_eq(b.error, KAFKA_NOT_COORDINATOR);
}

TEST(only_members_of_the_current_generation_may_commit)
{
    struct client a = {0}, b = {0}, c = {0}, outsider = {.generation = -1};
    begin_stable(&a, &b);
    struct client old = b;
    ck_assert_int_eq(commit(&outsider), KAFKA_UNKNOWN_MEMBER_ID);
    ck_assert_int_eq(join(&c), WAITING);
    ck_assert(beat(&a) == KAFKA_REBALANCE_IN_PROGRESS && commit(&a) == 0);
    ck_assert_int_eq(sync_with(&a, &b), KAFKA_REBALANCE_IN_PROGRESS);
    ck_assert(join(&a) == WAITING && join(&b) == 0 && c.generation == 2 && a.members == 3);
    ck_assert_int_eq(commit(&old), KAFKA_ILLEGAL_GENERATION);
    ck_assert_int_eq(commit(&b), KAFKA_REBALANCE_IN_PROGRESS);
    coordinator_drop(groups, span_of("g"));
    ck_assert(commit(&a) == KAFKA_UNKNOWN_MEMBER_ID && commit(&outsider) == 0);
    ck_assert_int_eq(join(&a), KAFKA_UNKNOWN_MEMBER_ID);
    coordinator_destroy(&groups);
}

TEST(the_protocol_is_the_first_of_the_leader_that_all_members_have)
{
    struct client a = {0}, b = {0}, c = {0};
    groups = coordinator_new();
    ck_assert_int_eq(join_with(&a, "xyz", span_of("")), WAITING);
    ck_assert_int_eq(join_with(&b, "zy", span_of("")), WAITING);
    ck_assert_int_eq(join_with(&c, "x", span_of("")), KAFKA_INCONSISTENT_GROUP_PROTOCOL);
    ck_assert(pass(COORDINATOR_GATHER_MS));
    ck_assert_str_eq(b.protocol, "y");
    coordinator_destroy(&groups);
}

TEST(a_group_goes_on_without_a_member_that_leaves_or_is_silent)
{
    for (int is_silent = 0; is_silent <= 1; is_silent++) {
        struct client a = {0}, b = {0};
        begin_stable(&a, &b);
        struct group_caller who = caller(&a);
        ck_assert(pass(SESSION_MS - 1) && beat(&b) == 0);
        ck_assert(is_silent ? pass(1) : coordinator_leave(groups, &who, now_ms) == 0);
        ck_assert(beat(&a) == KAFKA_UNKNOWN_MEMBER_ID && beat(&b) == KAFKA_REBALANCE_IN_PROGRESS);
        ck_assert(join(&b) == 0 && b.leads && b.members == 1);
        ck_assert(!pass(SESSION_MS));
        coordinator_destroy(&groups);
    }
}

TEST(heartbeats_do_not_save_a_member_that_never_joins_again_or_never_syncs)
{
    for (int is_sync = 0; is_sync <= 1; is_sync++) {
        struct client a = {0}, b = {0};
        begin_joined(&a, &b);
        ck_assert_int_eq(is_sync ? sync_with(&b, &a) : join_with(&b, "r", span_of("")), WAITING);
        for (int i = 0; i < REBALANCE_MS / 1000; i++) {
            ck_assert(b.error == WAITING && beat(&a) != KAFKA_UNKNOWN_MEMBER_ID && pass(1000));
        }
        ck_assert_int_eq(beat(&a), KAFKA_UNKNOWN_MEMBER_ID);
        ck_assert_int_eq(b.error, is_sync ? KAFKA_REBALANCE_IN_PROGRESS : 0);
        coordinator_destroy(&groups);
    }
}

TEST(a_client_that_is_gone_before_it_has_an_id_is_no_member)
{
    struct client a = {0}, b = {0}, c = {0};
    begin_stable(&a, &b);
    ck_assert(join(&c) == WAITING && join(&a) == WAITING);
    coordinator_cancel(&c.waiter, now_ms);
    coordinator_cancel(&a.waiter, now_ms);
    ck_assert(join(&b) == WAITING && join(&a) == 0 && b.members == 2 && c.error == WAITING);
    coordinator_destroy(&groups);
}

TEST(a_static_member_comes_back_without_a_rebalance_and_fences_its_predecessor)
{
    struct client a = {.instance = "a"}, b = {0}, again = {.instance = "a"};
    begin_stable(&a, &b);
    ck_assert(join(&again) == 0 && again.generation == 1 && !again.leads && beat(&b) == 0);
    ck_assert_int_eq(sync_with(&again, &again), 0);
    ck_assert_str_eq(again.assignment, "mine");
    ck_assert(beat(&a) == KAFKA_FENCED_INSTANCE_ID && commit(&a) == KAFKA_FENCED_INSTANCE_ID);
    ck_assert_int_eq(join(&a), KAFKA_FENCED_INSTANCE_ID);
    const struct group_caller by_instance = {.group = span_of("g"), .instance = span_of("a")};
    ck_assert_int_eq(coordinator_leave(groups, &by_instance, now_ms), 0);
    ck_assert_int_eq(beat(&b), KAFKA_REBALANCE_IN_PROGRESS);
    coordinator_destroy(&groups);
}

TEST(nobody_waits_for_a_client_that_has_only_asked_for_an_id)
{
    struct client gone = {.takes_id_first = true};
    struct client a = {.takes_id_first = true};
    groups = coordinator_new();
    ck_assert_int_eq(join(&gone), KAFKA_MEMBER_ID_REQUIRED);
    ck_assert_int_eq(join(&a), KAFKA_MEMBER_ID_REQUIRED);
    const struct client offered = a;
    ck_assert(pass(1));
    ck_assert_int_eq(join(&a), WAITING);
    ck_assert(pass(COORDINATOR_GATHER_MS));
    ck_assert(a.error == 0 && a.members == 1);
    ck_assert_str_eq(a.id, offered.id);
    ck_assert(!pass(SESSION_MS));
    ck_assert_int_eq(join(&gone), KAFKA_UNKNOWN_MEMBER_ID);
    ck_assert_int_eq(join(&a), KAFKA_UNKNOWN_MEMBER_ID);
    coordinator_destroy(&groups);
}

TEST(members_and_their_memory_are_limited_and_the_room_comes_back)
{
    enum { SIZE = COORDINATOR_BYTES_MAX / 4 };
    struct client *clients = MEM_NEW_ARRAY(COORDINATOR_MEMBERS_MAX + 1, struct client);
    uint8_t *large = mem_new(SIZE);
    groups = coordinator_new();
    for (int round = 0; round < 4; round++) {
        size_t most = round < 3 ? 3 : COORDINATOR_MEMBERS_MAX;
        for (size_t i = 0; i <= most; i++) {
            ck_assert_int_eq(join_with(&clients[i], "r", span_make(large, round < 3 ? SIZE : 0)),
                             i < most ? WAITING : KAFKA_GROUP_MAX_SIZE_REACHED);
        }
        coordinator_drop(groups, span_of("g"));
    }
    coordinator_destroy(&groups);
    mem_free(large);
    mem_free(clients);
}
