/* mixed: a seeded model of one topic's consumers, which come and go with either protocol. */
#include "frontd/kafka/groups/mixed.h"

#include "common/base/rand.h"

#include "frontd/kafka/core/errors.h"
#include "frontd/kafka/groups/member.h"

#include "tests/lib/test.h"

enum { CLIENTS = 4, WIDTH = 7, LONG_MS = 1000000 };

/* Sets of partitions have a bit for each. */
struct client {
    struct group_waiter waiter; /* must come first */
    enum { EAGER, COOPERATIVE, MODERN, KINDS } kind;
    enum { JOINS, SYNCS, BEATS } step;
    char id[COORDINATOR_ID_SIZE];
    int64_t generation;
    unsigned owns;
    unsigned told;
    unsigned named; /* in its last join */
};

static const struct uuid TOPIC = {{1}};
static struct coordinator *groups;
static struct client clients[CLIENTS];
static uint64_t now_ms;

static int64_t find(void *ud, struct span name, struct uuid *ret_id)
{
    (void) ud;
    *ret_id = TOPIC;
    return span_is(name, "t") ? WIDTH : 0;
}

static const struct topic_finder FINDER = {.find = find};

static struct group_caller caller(const struct client *self)
{
    return (struct group_caller){span_of("g"), span_of(self->id), .generation = self->generation};
}

static void set_write(struct kafka_out *out, unsigned set)
{
    KAFKA_WRITE(out, PUT(ARRAY, __builtin_popcount(set)));
    for (int i = 0; i < WIDTH; i++) {
        KAFKA_WRITE(out, PUT(I32, i, .since = (set >> i & 1) == 0));
    }
}

/* How subscriptions and assignments begin. */
static void head_write(struct kafka_out *out)
{
    KAFKA_WRITE(out, PUT(I16, 1), PUT(ARRAY, 1), PUT_BYTES(STRING, span_of("t")));
}

/* It gives up the others at its next step. */
static void take(struct client *self, const struct kafka_member *member)
{
    LOCAL_BUF(bytes);
    mixed_put_assignment(member, &bytes);
    struct kafka_in in = {.rest = buf_span(&bytes)};
    int64_t count = 0;
    KAFKA_READ(&in, SKIP(I16), SKIP(I32), SKIP(STRING), GET(ARRAY, &count));
    self->told = 0;
    for (int64_t index = 0; count > 0; count--) {
        KAFKA_READ(&in, GET(I32, &index));
        self->told |= 1U << index;
    }
    for (const struct client *other = clients; other < clients + CLIENTS; other++) {
        ck_assert(other == self || (other->owns & self->told) == 0);
    }
    self->owns |= self->told;
}

static void answered(struct group_waiter *waiter, int error, const struct kafka_member *member)
{
    struct client *self = (struct client *) waiter;
    if (error != 0) {
        ck_assert(error == KAFKA_REBALANCE_IN_PROGRESS || self->id[0] == '\0');
        self->step = JOINS;
    } else if (self->step == JOINS) {
        ck_assert_int_ge(coordinator_generation(member), self->generation);
        memcpy(self->id, member->id, sizeof(self->id));
        self->generation = coordinator_generation(member);
        self->step = SYNCS;
    } else {
        take(self, member);
        self->step = self->owns != self->told ? JOINS : BEATS;
    }
}

static void classic_join(struct client *self)
{
    const struct group_caller who = caller(self);
    struct kafka_out out = {0};
    self->named = self->owns = self->told = self->kind == EAGER ? 0 : self->told;
    head_write(&out);
    KAFKA_WRITE(&out, PUT(BYTES, 0), PUT(ARRAY, 1), PUT_BYTES(STRING, span_of("t")));
    set_write(&out, self->owns);
    const struct group_join join = {.type = span_of("consumer"),
                                    .session_ms = LONG_MS,
                                    .protocol_count = 1,
                                    .protocols = {{span_of("p"), buf_span(&out.bytes)}}};
    coordinator_join(groups, &who, &join, &self->waiter, now_ms);
    buf_release(&out.bytes);
}

/* A leader takes all that the others have not named, and tells them to give up the rest. */
static void classic_sync(struct client *self)
{
    const struct group_caller who = caller(self);
    struct kafka_out out = {0};
    unsigned set = (1U << WIDTH) - 1;
    for (const struct client *other = clients; other < clients + CLIENTS; other++) {
        set &= other == self ? set : ~other->named;
    }
    head_write(&out);
    set_write(&out, set);
    coordinator_sync(groups, &who, &(struct named_bytes){who.member, buf_span(&out.bytes)}, 1,
                     &self->waiter, now_ms);
    buf_release(&out.bytes);
}

static void modern_beat(struct client *self)
{
    struct kafka_out names = {0};
    struct kafka_out sizes = {0};
    struct kafka_out owned = {.is_flexible = true};
    struct kafka_member *member = NULL;
    self->id[0] = (char) ('a' + (self - clients));
    self->owns = self->told;
    head_write(&names);
    KAFKA_WRITE(&sizes, PUT_BYTES(UUID, uuid_span(&TOPIC)), PUT(I32, WIDTH));
    KAFKA_WRITE(&owned, PUT(ARRAY, 1), PUT_BYTES(UUID, uuid_span(&TOPIC)));
    set_write(&owned, self->owns);
    const struct group_caller who = caller(self);
    const struct group_join join = {
        .session_ms = LONG_MS,
        .rebalance_ms = LONG_MS,
        .protocol_count = JOIN_PARTS,
        .protocols = {{.bytes = buf_span(&names.bytes)}, {.bytes = buf_span(&sizes.bytes)}}};
    const struct kafka_in in = {.rest = buf_span(&owned.bytes), .is_flexible = true};
    mixed_upgrade(groups, who.group, &FINDER, now_ms);
    ck_assert_int_eq(incremental_heartbeat(groups, &who, &join, in, now_ms, &member), 0);
    self->generation = member->epoch;
    take(self, member);
    buf_release(&names.bytes);
    buf_release(&sizes.bytes);
    buf_release(&owned.bytes);
}

static void step(struct client *self)
{
    const struct group_caller who = caller(self);
    (void) coordinator_tick(groups, now_ms += 100);
    if (self->waiter.member != NULL) {
        return;
    }
    if (self->kind == MODERN) {
        modern_beat(self);
    } else if (self->step == JOINS) {
        classic_join(self);
    } else if (self->step == SYNCS) {
        classic_sync(self);
    } else {
        int error = coordinator_heartbeat(groups, &who, now_ms);
        ck_assert(error == 0 || error == KAFKA_REBALANCE_IN_PROGRESS);
        self->step = error != 0 ? JOINS : BEATS;
    }
}

static void replace(struct client *self, uint64_t kind)
{
    const struct group_caller who = caller(self);
    coordinator_cancel(&self->waiter, now_ms);
    (void) coordinator_leave(groups, &who, now_ms); /* it may not have joined */
    *self =
        (struct client){.waiter = {.done = answered, .topics = &FINDER}, .kind = (unsigned) kind};
}

TEST(in_a_mixed_group_no_member_is_lost_and_no_partition_has_two_owners)
{
    struct prng prng;
    prng_init(&prng, test_seed());
    groups = coordinator_new();
    for (size_t i = 0; i < CLIENTS; i++) {
        replace(&clients[i], EAGER);
    }
    for (int round = 0; round < 100; round++) {
        for (int i = 0; i < 300; i++) {
            struct client *client = &clients[prng_below(&prng, CLIENTS)];
            if (prng_below(&prng, 8) == 0) {
                replace(client, prng_below(&prng, KINDS));
            } else {
                step(client);
            }
        }
        unsigned all = 0;
        for (int i = 0; i < 30 * CLIENTS; i++) {
            step(&clients[i % CLIENTS]);
        }
        for (size_t i = 0; i < CLIENTS; i++) {
            all |= clients[i].owns;
        }
        ck_assert_uint_eq(all, (1U << WIDTH) - 1);
        ck_assert_int_eq(coordinator_find(groups, span_of("g"))->state, GROUP_STABLE);
    }
    coordinator_drop(groups, span_of("g"));
    ck_assert_uint_eq(groups->bytes, 0);
    coordinator_destroy(&groups);
}
