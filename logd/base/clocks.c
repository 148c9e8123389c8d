/* clocks: see the header. Owns the distance of each other node's wall clock from this node's steady
 * clock. So what is known stays true when this node's wall clock is set. */
#include "logd/base/clocks.h"

#include "common/base/hash.h"
#include "common/store/steady.h"
#include "common/wire/catalog.view.h"
#include "common/wire/cluster.h"
#include "logd/base/core.h"

enum {
    SAME_US = 1000000,        /* clocks that differ by less count as equal */
    EXACT_US = 5 * SAME_US,   /* a reading that is less exact is ignored */
    JITTER_US = SAME_US / 20, /* smaller changes are ignored, so that times advance evenly */
};

struct other {
    uint32_t node;
    int64_t ahead_us; /* its wall clock minus this node's steady clock */
    int64_t least_us; /* by its recent readings, that distance lies between these two */
    int64_t most_us;
    /* It answers. The clock of a node that is down still counts for the median: otherwise one wrong
     * clock would win while a node restarts. */
    bool is_up;
};

struct clocks {
    struct hash64 *others; /* struct other by node */
    int64_t lowest_us;     /* of their ahead_us */
    int64_t highest_us;
    struct hash64 *machines; /* by node, if it names a machine: that one's place in `counted` */
    uint32_t own;            /* this node */
    uint64_t round;          /* of counting clocks */
    uint64_t counted[CLUSTER_NODES_MAX]; /* the last round that has counted a machine's clock */
};

static void forget_machines(void *ud)
{
    hash64_destroy(&((struct clocks *) ud)->machines);
}

struct clocks *clocks_new(struct logd *logd)
{
    struct clocks *self = OWNER_NEW(logd->owner, struct clocks);
    self->others = owner_hash64(logd->owner, mem_free);
    self->machines = hash64_new();
    owner_on_end(logd->owner, forget_machines, self);
    return self;
}

void clocks_take_nodes(struct clocks *self, struct span nodes, uint32_t own)
{
    struct hash *by_name = hash_new();
    forget_machines(self);
    self->machines = hash64_new();
    self->own = own;
    VIEW_EACH (cluster_node, node, cluster_table_view(nodes).nodes) {
        uint64_t *place = hash_get(by_name, node.machine);
        if (place == NULL && node.machine.size != 0 && hash_count(by_name) < CLUSTER_NODES_MAX) {
            place = &self->counted[hash_count(by_name)];
            (void) hash_put(by_name, node.machine, place); /* it was not in the table */
        }
        if (place != NULL) {
            (void) hash64_put(self->machines, node.node, place); /* the table owns no values */
        }
    }
    hash_destroy(&by_name);
}

/* A slow reading does not spoil an exact one, unless it contradicts it. */
static void narrow(struct other *self, int64_t least_us, int64_t most_us)
{
    bool agrees = self->is_up && least_us <= self->most_us && most_us >= self->least_us;
    self->least_us = agrees && self->least_us > least_us ? self->least_us : least_us;
    self->most_us = agrees && self->most_us < most_us ? self->most_us : most_us;
}

bool clocks_note(struct clocks *self, uint32_t node, uint64_t real_us, uint64_t from_us,
                 uint64_t until_us)
{
    if (until_us - from_us > EXACT_US || real_us == 0 || real_us > INT64_MAX / 4) {
        return false;
    }
    int64_t doubt_us = (int64_t) (until_us - from_us) / 2;
    int64_t ahead_us = (int64_t) (real_us - from_us) - doubt_us;
    struct other *other = hash64_get(self->others, node);
    if (other == NULL) {
        other = MEM_NEW(struct other);
        other->node = node;
        other->ahead_us = ahead_us;
        (void) hash64_put(self->others, node, other); /* the node was not in the table */
    }
    if (llabs(ahead_us - other->ahead_us) > doubt_us + JITTER_US) {
        other->ahead_us = ahead_us;
    }
    narrow(other, ahead_us - doubt_us, ahead_us + doubt_us);
    bool is_news = !other->is_up;
    other->is_up = true;
    self->lowest_us = self->highest_us = other->ahead_us;
    for (size_t cursor = 0; (other = hash64_next(self->others, &cursor)) != NULL;) {
        self->lowest_us = other->ahead_us < self->lowest_us ? other->ahead_us : self->lowest_us;
        self->highest_us = other->ahead_us > self->highest_us ? other->ahead_us : self->highest_us;
    }
    return is_news;
}

void clocks_lose(struct clocks *self, uint32_t node)
{
    struct other *other = hash64_get(self->others, node);
    if (other != NULL) {
        other->is_up = false;
    }
}

static int64_t own_ahead_us(struct logd *logd)
{
    struct logd_now now = logd_now(logd);
    return (int64_t) (now.real_us - now.steady_us);
}

static int compare(const void *a, const void *b)
{
    int64_t left = *(const int64_t *) a;
    int64_t right = *(const int64_t *) b;
    return (left > right) - (left < right);
}

/* Of an even number, take the middle value that is nearer to `near`. Sorts the values. */
static int64_t median(int64_t *values, size_t count, int64_t near)
{
    qsort(values, count, sizeof(*values), compare);
    int64_t lower = values[(count - 1) / 2];
    int64_t upper = values[count / 2];
    return llabs(upper - near) < llabs(lower - near) ? upper : lower;
}

/* Returns false if this round has counted the node's machine before. */
static bool count_machine(struct clocks *self, uint32_t node)
{
    uint64_t *counted = hash64_get(self->machines, node);
    bool is_first = counted == NULL || *counted != self->round;
    if (counted != NULL) {
        *counted = self->round;
    }
    return is_first;
}

static void begin_round(struct clocks *self)
{
    self->round++;
    (void) count_machine(self, self->own); /* it is the first */
}

/* See clocks_error_s. *ret_others: how many other machines answer. */
static int64_t own_error_us(struct logd *logd, size_t *ret_others)
{
    struct clocks *self = logd->clocks;
    int64_t own_us = own_ahead_us(logd);
    int64_t *values = MEM_NEW_ARRAY(hash64_count(self->others) + 1, int64_t);
    size_t count = 0;
    begin_round(self);
    HASH64_EACH (const struct other, other, self->others) {
        if (other->is_up && count_machine(self, other->node)) {
            values[count++] = other->ahead_us;
        }
    }
    *ret_others = count;
    if (count != 1) {
        values[count++] = own_us;
    }
    int64_t error_us = own_us - median(values, count, own_us);
    mem_free(values);
    return error_us;
}

int64_t clocks_error_s(struct logd *logd)
{
    size_t others;
    return own_error_us(logd, &others) / 1000000;
}

uint64_t clocks_real_us(struct logd *logd)
{
    size_t others = 0;
    int64_t error_us = clocks_any_differs(logd) ? own_error_us(logd, &others) : 0;
    bool is_wrong = others >= 2 && llabs(error_us) > SAME_US;
    return logd_now(logd).real_us - (uint64_t) (is_wrong ? error_us : 0);
}

uint64_t clocks_agreed_us(struct logd *logd)
{
    size_t others;
    int64_t error_us = own_error_us(logd, &others);
    if (others == 0) {
        return 0;
    }
    return logd_now(logd).real_us - (uint64_t) (error_us > 0 ? error_us : 0);
}

bool clocks_any_differs(struct logd *logd)
{
    const struct clocks *self = logd->clocks;
    if (hash64_count(self->others) == 0) {
        return false;
    }
    int64_t own_us = own_ahead_us(logd);
    return self->lowest_us < own_us - SAME_US || self->highest_us > own_us + SAME_US;
}

uint64_t clocks_median_us(struct logd *logd, const struct raft_members *members,
                          uint64_t expected_us)
{
    uint64_t turn_us = logd_now(logd).steady_us;
    int64_t own_us = own_ahead_us(logd);
    int64_t values[RAFT_MEMBERS_MAX + 1] = {own_us};
    size_t count = 1;
    begin_round(logd->clocks);
    for (unsigned i = 0; i < members->count; i++) {
        const struct other *other = hash64_get(logd->clocks->others, members->member[i].id.node);
        if (other != NULL && count_machine(logd->clocks, other->node)) {
            values[count++] = other->ahead_us;
        }
    }
    if (count == 1) { /* as for an only replica */
        return clocks_real_us(logd);
    }
    int64_t median_us = median(values, count, (int64_t) (expected_us - turn_us));
    return turn_us + (uint64_t) (llabs(median_us - own_us) <= SAME_US ? own_us : median_us);
}

/* --- the middle, for timers --- */

struct readings {
    size_t count;
    int64_t least_us[CLUSTER_NODES_MAX];
    int64_t most_us[CLUSTER_NODES_MAX];
};

static void readings_begin(struct readings *self, struct logd *logd)
{
    begin_round(logd->clocks);
    self->least_us[0] = self->most_us[0] = own_ahead_us(logd);
    self->count = 1;
}

static void readings_add(struct readings *self, struct logd *logd, const struct other *other)
{
    if (self->count < CLUSTER_NODES_MAX && count_machine(logd->clocks, other->node)) {
        self->least_us[self->count] = other->least_us;
        self->most_us[self->count++] = other->most_us;
    }
}

static struct clocks_middle readings_middle(struct readings *self, struct logd *logd)
{
    uint64_t turn_us = logd_now(logd).steady_us;
    uint64_t now_us = steady_us(logd->steady); /* a request may be younger than this turn */
    qsort(self->least_us, self->count, sizeof(int64_t), compare);
    qsort(self->most_us, self->count, sizeof(int64_t), compare);
    return (struct clocks_middle){turn_us + (uint64_t) self->least_us[(self->count - 1) / 2],
                                  now_us + (uint64_t) self->most_us[(self->count - 1) / 2],
                                  now_us + (uint64_t) self->most_us[self->count / 2]};
}

bool clocks_find_middle(struct logd *logd, const struct raft_members *members,
                        struct clocks_middle *ret_middle)
{
    struct readings readings;
    size_t voters = 0;
    size_t heard = 1; /* this node is not among the others */
    readings_begin(&readings, logd);
    for (const struct raft_member *member = members->member;
         member < members->member + members->count; member++) {
        const struct other *other = hash64_get(logd->clocks->others, member->id.node);
        bool votes = (member->set & (RAFT_VOTER | RAFT_OLD)) != 0;
        voters += votes;
        if (votes && other != NULL) {
            heard++;
            readings_add(&readings, logd, other);
        }
    }
    *ret_middle = readings_middle(&readings, logd);
    size_t machines = readings.count;
    if (machines == 1 || ret_middle->upper_us - ret_middle->lower_us > SAME_US) {
        readings_begin(&readings, logd);
        HASH64_EACH (const struct other, other, logd->clocks->others) {
            if (other->is_up) {
                readings_add(&readings, logd, other);
            }
        }
        if (readings.count > 2 && readings.count > machines) {
            *ret_middle = readings_middle(&readings, logd);
        }
    }
    return 2 * heard > voters;
}
