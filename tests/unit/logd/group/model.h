/* group_model: a simple model that stores the state of each offset, to compare a group with. */
#ifndef TESTS_UNIT_LOGD_GROUP_MODEL_H
#define TESTS_UNIT_LOGD_GROUP_MODEL_H

#include "common/base/rand.h"
#include "logd/group/group.h"
#include "tests/lib/test.h"

/* Like ck_assert, but fast enough for millions of checks: ck_assert writes to a pipe each time. */
#define AGREE(fact)                                                                                \
    do {                                                                                           \
        if (!(fact)) {                                                                             \
            ck_abort_msg("not so: %s", #fact);                                                     \
        }                                                                                          \
    } while (0)
#define AGREE_EQ(a, b)     AGREE((a) == (b))
#define AGREE_OP(op, a, b) AGREE((a) op(b))

enum { OFFSETS = 250, MEMBERS = 4, STEPS = 1000, QUEUE = 64, GROUP_ID = 3 };

enum { BACKOFF_STEPS = 3 };
extern const uint64_t model_backoff[BACKOFF_STEPS];

enum where { NEW, HELD, READY, DELAYED, ACKED, SKIPPED };

struct offset {
    enum where where;
    unsigned member; /* HELD: index of the member that holds it */
    uint64_t avoid;  /* READY: the number of a member that should not get it, or 0 */
    uint64_t due;    /* READY: since when; DELAYED: until when */
    uint64_t since;  /* HELD: the time of the delivery */
    struct group_tries tries;
    bool durable; /* acknowledged in the replicated state */
    bool has_durable_tries;
    struct group_tries durable_tries;
    /* until when the message is delayed in the replicated state; 0: not delayed */
    uint64_t durable_due;
};

/* A proposed entry, and what it will make durable. */
struct proposed {
    struct buf bytes;
    bool acked[OFFSETS + 1];
    bool tried[OFFSETS + 1];
    struct group_tries tries[OFFSETS + 1];
    bool delayed[OFFSETS + 1]; /* the entry sets the due time of this offset */
    uint64_t due[OFFSETS + 1];
    uint64_t delivered;
    uint64_t seek; /* floor + 1 */
    bool pauses;
    uint32_t paused;
};

/* Which rows of logd/group/rules.c meet. The model knows by itself what they mean. */
struct kinds {
    bool is_push;
    bool is_share;
    unsigned natives; /* so many members; the others are JetStream's */
};

struct model {
    struct kinds kinds;
    struct prng prng;
    struct group *group;
    struct group_member members[MEMBERS];
    bool here[MEMBERS];
    uint64_t number_last;
    uint64_t end; /* the end of the stream: all lower offsets exist */
    uint64_t floor_first;
    struct offset offsets[OFFSETS + 1];
    bool acked_new[OFFSETS + 1];
    bool tries_new[OFFSETS + 1];
    bool delayed_new[OFFSETS + 1];
    uint64_t seek_new;
    bool paused_new;
    uint32_t paused;
    uint32_t durable_paused;
    uint64_t durable_delivered;
    uint64_t first; /* the first offset of the stream */
    uint64_t gaps;
    uint64_t real_ms;
    uint64_t now_ms;
    struct proposed *queue[QUEUE];
    size_t queued;
    struct group_limits limits;
};

uint64_t model_record_bytes(uint64_t offset);
/* A new state with the limits and the floor of the model. */
struct group_state model_state(const struct model *model);
size_t model_count_here(const struct model *model);
/* Returns the offset that must be delivered next, or 0. */
uint64_t model_next_expected(const struct model *model, bool *ret_is_again);
/* Compare group and model. The test fails if they differ. */
void model_compare(const struct model *model);
/* The test fails unless the replicated state contains exactly what was applied. */
void model_compare_durable(const struct model *model);

#endif
