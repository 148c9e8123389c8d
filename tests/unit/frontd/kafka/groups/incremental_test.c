/* incremental: a seeded model of clients with the new consumer protocol, and the assignors. */
#include "frontd/kafka/groups/incremental.h"

#include <stdio.h>

#include "common/base/rand.h"

#include "frontd/kafka/core/errors.h"
#include "frontd/kafka/groups/member.h"
#include "frontd/kafka/groups/saved.h"

#include "tests/lib/test.h"

enum { CLIENTS = 7, TOPICS = 3, WIDTH = 16, SESSION_MS = 10000, REBALANCE_MS = 30000 };

/* Sets of partitions have the bit topic * WIDTH + index. */
struct client {
    char id[16];
    char instance[8];
    unsigned topics; /* a bit for each */
    int64_t epoch;
    uint64_t told;
    uint64_t owns;
    uint64_t reported;
};

static struct coordinator *groups;
static struct client clients[CLIENTS];
static int64_t sizes[TOPICS];
static const char *assignor;
static uint64_t now_ms;

static void begin(const char *name)
{
    groups = coordinator_new();
    assignor = name;
    memset(clients, 0, sizeof(clients));
    for (int i = 0; i < CLIENTS; i++) {
        (void) snprintf(clients[i].id, sizeof(clients[i].id), "m%d", i);
        clients[i].topics = (1 << TOPICS) - 1;
    }
}

static void end(void)
{
    coordinator_drop(groups, span_of("g"));
    ck_assert_uint_eq(groups->bytes, 0);
    coordinator_destroy(&groups);
}

static struct group_caller caller(const struct client *self, int64_t epoch)
{
    return (struct group_caller){span_of("g"), span_of(self->id), span_of(self->instance), epoch};
}

static uint64_t assignment_of(const struct kafka_member *member)
{
    struct kafka_out out = {0};
    incremental_write(&out, member, WITH_IDS);
    struct kafka_in in = {.rest = buf_span(&out.bytes)};
    struct span id = {0};
    int64_t topics = 0;
    int64_t count = 0;
    int64_t index = 0;
    uint64_t set = 0;
    for (KAFKA_READ(&in, GET(ARRAY, &topics)); topics > 0; topics--) {
        for (KAFKA_READ(&in, GET_BYTES(UUID, &id), GET(ARRAY, &count)); count > 0; count--) {
            KAFKA_READ(&in, GET(I32, &index));
            set |= UINT64_C(1) << (id.data[0] * WIDTH + index);
        }
    }
    buf_release(&out.bytes);
    return set;
}

/* As real clients do, it names its partitions only if they have changed. */
static int beat(struct client *self, int64_t epoch, bool loses_reply)
{
    struct kafka_out names = {0};
    struct kafka_out ids = {0};
    struct kafka_out owned = {.is_flexible = true};
    bool reports = epoch == 0 || self->owns != self->reported;
    KAFKA_WRITE(&names, PUT(I16, 0), PUT(I32, 0));
    KAFKA_WRITE(&owned, PUT(ARRAY, reports ? __builtin_popcountll(self->owns) : -1));
    for (int i = 0; i < TOPICS * WIDTH; i++) {
        const struct uuid id = {{(uint8_t) (i / WIDTH)}};
        if (i % WIDTH == 0 && (self->topics >> i / WIDTH & 1) != 0 && sizes[i / WIDTH] != 0) {
            KAFKA_WRITE(&names, PUT_BYTES(STRING, span_of("t")));
            KAFKA_WRITE(&ids, PUT_BYTES(UUID, uuid_span(&id)), PUT(I32, sizes[i / WIDTH]));
        }
        if ((self->owns >> i & 1) != 0) {
            KAFKA_WRITE(&owned, PUT_BYTES(UUID, uuid_span(&id)), PUT(ARRAY, 1), PUT(I32, i % WIDTH),
                        PUT_TAGS());
        }
    }
    const struct group_caller who = caller(self, epoch);
    const struct group_join join = {
        .instance = who.instance,
        .session_ms = SESSION_MS,
        .rebalance_ms = REBALANCE_MS,
        .protocol_count = JOIN_PARTS,
        .protocols = {{span_of(assignor), buf_span(&names.bytes)}, {{0}, buf_span(&ids.bytes)}}};
    struct kafka_member *member = NULL;
    const struct kafka_in in = {.rest = buf_span(&owned.bytes), .is_flexible = true};
    int error = incremental_heartbeat(groups, &who, &join, in, now_ms, &member);
    self->reported = loses_reply ? UINT64_MAX : self->owns;
    if (loses_reply && reports) { /* the protocol needs this: it must not take what it has denied */
        self->told &= self->owns;
    }
    if (member != NULL && !loses_reply) {
        self->epoch = member->epoch;
        self->told = member->is_confirmed && !reports ? self->told : assignment_of(member);
    }
    buf_release(&names.bytes);
    buf_release(&ids.bytes);
    buf_release(&owned.bytes);
    return error;
}

static void forget(struct client *self)
{
    self->epoch = 0;
    self->owns = self->told = 0;
}

/* Returns how many partitions were given up. */
static int settle(int count)
{
    int moves = 0;
    for (int round = 0; round < 6; round++) {
        for (struct client *each = clients; each < clients + count; each++) {
            int error = beat(each, each->epoch, false);
            ck_assert(error == 0 || round == 0);
            if (error != 0) {
                forget(each);
            }
            moves += __builtin_popcountll(each->owns & ~each->told);
            each->owns = each->told;
        }
    }
    ck_assert_int_eq(coordinator_find(groups, span_of("g"))->state, GROUP_STABLE);
    return moves;
}

static void move_to_another_coordinator(void)
{
    struct buf roster = {0};
    (void) coordinator_save(groups, span_of("g"), &roster);
    end();
    groups = coordinator_new();
    coordinator_load(groups, span_of("g"), buf_span(&roster), now_ms);
    buf_release(&roster);
}

static void model_step(struct prng *prng, int step)
{
    struct client *self = &clients[prng_below(prng, CLIENTS)];
    uint64_t choice = prng_below(prng, 100);
    int64_t *size = &sizes[prng_below(prng, TOPICS)];
    if (choice < 55) {
        int error = beat(self, self->epoch, choice < 5);
        ck_assert_int_ne(error, KAFKA_FENCED_MEMBER_EPOCH);
        if (error != 0) {
            forget(self);
        }
    } else if (choice < 85) {
        self->owns = self->told;
    } else if (choice < 89) { /* it ends, maybe without a word, and a new process begins */
        forget(self);
        if (choice > 85) {
            (void) beat(self, self->instance[0] != '\0' ? EPOCH_AWAY : EPOCH_LEAVES, false);
        }
        (void) snprintf(self->id, sizeof(self->id), "n%d", step);
    } else if (choice < 92) {
        self->topics = (unsigned) prng_below(prng, 1 << TOPICS);
    } else if (choice < 94) {
        *size = *size < WIDTH - 2 ? *size + 3 : *size;
    } else if (choice < 96) {
        move_to_another_coordinator();
    } else {
        now_ms += 1000;
        (void) coordinator_tick(groups, now_ms);
    }
    uint64_t taken = 0;
    for (self = clients; self < clients + CLIENTS; self++) {
        const struct group_caller who = caller(self, self->epoch);
        /* A client that has been removed consumes on, but it cannot commit. */
        if (incremental_check(groups, &who, span_of(""), 0) != KAFKA_UNKNOWN_MEMBER_ID) {
            if ((taken & (self->owns | self->told)) != 0) {
                ck_abort_msg("two owners in step %d", step);
            }
            taken |= self->owns | self->told;
        }
    }
}

TEST(a_partition_never_has_two_owners_and_finally_has_one)
{
    for (uint64_t seed = 1; seed <= 60; seed++) {
        struct prng prng;
        prng_init(&prng, seed);
        begin(seed % 3 == 0 ? "range" : "");
        memset(sizes, 0, sizeof(sizes));
        for (int i = 0; i < 2; i++) {
            (void) snprintf(clients[i].instance, sizeof(clients[i].instance), "s%d", i);
        }
        for (int step = 0; step < 1000; step++) {
            model_step(&prng, step);
        }
        for (int i = 0; i < 2 * SESSION_MS / 1000; i++, now_ms += 1000) { /* the dead ones expire */
            (void) coordinator_tick(groups, now_ms);
            for (struct client *each = clients; each < clients + CLIENTS; each++) {
                each->reported = UINT64_MAX;
                each->owns = each->told;
                if (beat(each, each->epoch, false) != 0) {
                    forget(each);
                }
            }
        }
        (void) settle(CLIENTS);
        uint64_t wanted = 0;
        uint64_t owned = 0;
        for (const struct client *each = clients; each < clients + CLIENTS; each++) {
            uint64_t its = 0;
            for (int i = 0; i < TOPICS; i++) {
                its |= (each->topics >> i & 1) * ((UINT64_C(1) << sizes[i]) - 1) << i * WIDTH;
            }
            ck_assert_uint_eq(each->owns & ~its, 0);
            for (const struct client *other = clients; other < clients + CLIENTS; other++) {
                ck_assert(seed % 3 == 0 || (other->owns & its) == 0 ||
                          __builtin_popcountll(other->owns) <=
                              __builtin_popcountll(each->owns) + 1);
            }
            wanted |= its;
            owned |= each->owns;
        }
        ck_assert_uint_eq(owned, wanted);
        end();
    }
}

TEST(uniform_moves_only_what_the_newcomer_gets)
{
    for (int total = 1; total <= TOPICS * WIDTH; total++) {
        begin("uniform");
        for (int i = 0; i < TOPICS; i++) {
            sizes[i] = (total + i) / TOPICS;
        }
        ck_assert_int_eq(settle(1), 0);
        for (int count = 2; count <= CLIENTS; count++) {
            ck_assert_int_eq(settle(count), total / count);
            move_to_another_coordinator();
            ck_assert_int_eq(settle(count), 0);
        }
        ck_assert_int_eq(beat(&clients[CLIENTS - 1], EPOCH_LEAVES, false), 0);
        ck_assert_int_eq(settle(CLIENTS - 1), 0);
        end();
    }
}

TEST(range_gives_a_member_the_same_partitions_of_each_topic)
{
    static const uint64_t ranges[] = {0x03, 0x0c, 0x10, 0x20, 0x40};
    begin("range");
    memcpy(sizes, (const int64_t[]){7, 7, 0}, sizeof(sizes));
    (void) settle(5);
    for (int i = 0; i < 5; i++) {
        ck_assert_uint_eq(clients[i].owns, ranges[i] | ranges[i] << WIDTH);
    }
    end();
}

TEST(a_member_that_does_not_give_up_a_partition_is_removed)
{
    begin("");
    memcpy(sizes, (const int64_t[]){2, 0, 0}, sizeof(sizes));
    (void) settle(1);
    for (uint64_t until_ms = now_ms + REBALANCE_MS; now_ms < until_ms; now_ms += 1000) {
        ck_assert(coordinator_tick(groups, now_ms));
        ck_assert_int_eq(beat(&clients[1], clients[1].epoch, false), 0);
        ck_assert_int_eq(beat(&clients[0], clients[0].epoch, false), 0);
        ck_assert_uint_eq(clients[1].told, 0);
    }
    ck_assert(coordinator_tick(groups, now_ms));
    ck_assert_int_eq(beat(&clients[0], clients[0].epoch, false), KAFKA_UNKNOWN_MEMBER_ID);
    ck_assert_int_eq(beat(&clients[1], clients[1].epoch, false), 0);
    ck_assert_uint_eq(clients[1].told, 3);
    end();
}

TEST(members_and_partitions_have_limits)
{
    struct client *self = clients;
    begin("");
    memcpy(sizes, (const int64_t[]){COORDINATOR_BYTES_MAX / SHARE_COST, 0, 0}, sizeof(sizes));
    ck_assert_int_eq(beat(self, 0, true), KAFKA_GROUP_MAX_SIZE_REACHED);
    sizes[0] = 0;
    for (int i = 0; i <= COORDINATOR_MEMBERS_MAX; i++) {
        (void) snprintf(self->id, sizeof(self->id), "n%d", i);
        ck_assert_int_eq(beat(self, 0, true),
                         i < COORDINATOR_MEMBERS_MAX ? 0 : KAFKA_GROUP_MAX_SIZE_REACHED);
    }
    end();
}
