/* A model of erasures (docs/internals/erasure.md): a table on two nodes with an object store. Nodes
 * crash and leaders change at each step, replicas are rebuilt, and the store loses objects. No kept
 * record may be lost on a disk or in a restore, and no erased record may be left when the erasure
 * is done. The model also breaks each rule, to show that the rule is needed. A set of offsets is a
 * mask. */
#include "common/base/rand.h"
#include "tests/lib/test.h"

enum { NODES = 2, KEYS = 3, OFFSETS = 24, ITEMS_MAX = 512, FAULTY_STEPS = 500, STEPS = 1500 };
enum broken {
    NOTHING,
    BLANKS_BEFORE_UPLOAD,
    HEAD_IS_NOT_COMPLETE,
    DELETES_BEFORE_WRITING,
    LEADER_SKIPS_ITS_ROUND,
    FOLLOWER_RESENDS,
    COPY_NEEDS_NO_ROUND,
};
enum step { BEGIN, UPLOAD, FIRST_HEAD, UPLOAD_AGAIN, READY, ROUND, OBJECTS, DONE };

struct object {
    uint32_t range;
    uint32_t records; /* the others are blanks */
};

struct head {
    uint32_t range; /* all offsets of the stream at that time */
    uint32_t removed;
};

struct node {
    uint32_t records; /* whose bytes are on its disk */
    unsigned here;
    unsigned in_round; /* 0: no round has cleaned the disk */
};

struct world {
    struct prng prng;
    enum broken broken;
    /* the stream's log: */
    unsigned count;
    unsigned keys[OFFSETS];
    uint32_t removed;
    uint32_t erased;
    uint32_t uploaded;
    unsigned begun, ready, done;
    uint32_t begun_range;
    unsigned wanted; /* in the catalogue */
    struct node nodes[NODES];
    unsigned leader;
    /* the leader's memory: */
    enum step step;
    uint32_t gone;
    uint32_t head_range;
    struct object half; /* of a rewrite that has taken only its first action */
    /* the store: */
    struct object objects[ITEMS_MAX];
    unsigned object_count;
    struct head heads[ITEMS_MAX];
    unsigned head_count;
    uint32_t lost;    /* offsets of objects that it has lost */
    uint32_t excused; /* all that it has ever lost: a disk may have had blanks for some by then */
};

static unsigned below(struct world *self, unsigned bound)
{
    return (unsigned) prng_below(&self->prng, bound);
}

static uint32_t all(const struct world *self)
{
    return (1U << self->count) - 1;
}

static uint32_t of_key(const struct world *self, unsigned key)
{
    uint32_t mask = 0;
    for (unsigned i = 0; i < self->count; i++) {
        mask |= self->keys[i] == key ? 1U << i : 0;
    }
    return mask;
}

static void put_object(struct world *self, struct object object)
{
    ck_assert_uint_lt(self->object_count, ITEMS_MAX);
    self->objects[self->object_count++] = object;
}

static void delete_object(struct world *self, struct object object)
{
    for (unsigned i = 0; i < self->object_count; i++) {
        if (self->objects[i].range == object.range && self->objects[i].records == object.records) {
            self->objects[i] = self->objects[--self->object_count];
            return;
        }
    }
}

static void put_head(struct world *self)
{
    ck_assert_uint_lt(self->head_count, ITEMS_MAX);
    self->heads[self->head_count++] = (struct head){all(self), self->removed};
}

static uint32_t stored(const struct world *self)
{
    uint32_t records = 0;
    for (unsigned i = 0; i < self->object_count; i++) {
        records |= self->objects[i].records;
    }
    return records;
}

/* --- clients --- */

static void publish(struct world *self)
{
    if (self->count == OFFSETS) {
        return;
    }
    unsigned key = below(self, KEYS);
    self->removed |= of_key(self, key);
    for (unsigned i = 0; i < NODES; i++) {
        self->nodes[i].records |= 1U << self->count;
    }
    self->keys[self->count++] = key;
}

static void erase(struct world *self)
{
    uint32_t records = of_key(self, below(self, KEYS));
    self->removed |= records;
    self->erased |= records;
    self->wanted++;
}

/* --- the leader --- */

static void upload(struct world *self)
{
    uint32_t next = all(self) & (self->uploaded + 1); /* one record in each object */
    if (next != 0) {
        put_object(self, (struct object){next, self->nodes[self->leader].records & next});
        self->uploaded |= next;
    }
}

/* Returns false if no object is left to rewrite. */
static bool rewrite(struct world *self)
{
    bool deletes_first = self->broken == DELETES_BEFORE_WRITING;
    struct object old = self->half;
    for (unsigned i = 0; old.range == 0 && i < self->object_count; i++) {
        old = (self->objects[i].records & self->gone) != 0 ? self->objects[i] : old;
    }
    if (old.range == 0) {
        return false;
    }
    if ((self->half.range == 0) == deletes_first) {
        delete_object(self, old);
    } else {
        put_object(self, (struct object){old.range, old.records & ~self->gone});
    }
    self->half = self->half.range == 0 ? old : (struct object){0};
    return true;
}

/* Returns true if the step is over. */
static bool take_step(struct world *self)
{
    bool is_early = self->broken == BLANKS_BEFORE_UPLOAD;
    switch (self->step) {
    case BEGIN:
        if (self->begun == self->done && self->wanted != self->done) {
            self->begun = self->wanted;
            self->begun_range = all(self);
        }
        self->ready = is_early ? self->begun : self->ready;
        return self->begun != self->done;
    case UPLOAD:
        return (self->begun_range & ~self->uploaded) == 0;
    case FIRST_HEAD:
        self->gone = self->removed;
        self->head_range = all(self);
        put_head(self);
        return true;
    case UPLOAD_AGAIN:
        return (self->head_range & ~self->uploaded) == 0 || self->broken == HEAD_IS_NOT_COMPLETE;
    case READY:
        self->ready = self->begun;
        return self->lost == 0;
    case ROUND:
        return self->nodes[self->leader].here == self->ready ||
               self->broken == LEADER_SKIPS_ITS_ROUND;
    case OBJECTS:
        return self->lost == 0 && !rewrite(self);
    case DONE:
    default:
        self->done = self->begun;
        return true;
    }
}

/* Two neighbouring objects become one. It leaves a stream with an open erasure alone. */
static void join(struct world *self)
{
    if (self->object_count >= 2 && self->begun == self->done) {
        struct object last = self->objects[--self->object_count];
        self->objects[self->object_count - 1].range |= last.range;
        self->objects[self->object_count - 1].records |= last.records;
    }
}

/* --- each node --- */

static void clean(struct world *self, struct node *node)
{
    if (node->in_round != 0) {
        node->here = node->in_round;
        node->in_round = 0;
    } else if (node->here < self->ready) {
        uint32_t may_go = self->broken == BLANKS_BEFORE_UPLOAD ? all(self) : self->uploaded;
        node->records &= ~(self->removed & may_go);
        node->in_round = self->ready;
    }
}

static void resend(struct world *self, unsigned number)
{
    const struct node *node = &self->nodes[number];
    bool is_clear = self->done == self->wanted && node->here == self->ready;
    bool may = number == self->leader || is_clear || self->broken == FOLLOWER_RESENDS;
    if (self->lost != 0 && may) {
        put_object(self, (struct object){self->lost, node->records & self->lost});
        self->lost = 0;
    }
}

static void make_fault(struct world *self, unsigned number)
{
    struct node *node = &self->nodes[number];
    unsigned kind = below(self, 3);
    if (kind == 0 && self->object_count != 0 && self->half.range == 0) {
        struct object object = self->objects[below(self, self->object_count)];
        self->lost |= object.range;
        self->excused |= object.range;
        delete_object(self, object);
    } else if (kind == 1 && number != self->leader) {
        node->records = self->nodes[self->leader].records;
        node->here = self->broken == COPY_NEEDS_NO_ROUND ? node->here : 0;
        node->in_round = 0;
    } else {
        node->in_round = 0;
        self->leader = below(self, NODES);
        self->step = BEGIN;
        self->half = (struct object){0};
    }
}

/* --- the judge --- */

/* A restore takes the removed set of the newest complete head. */
static bool can_restore(const struct world *self)
{
    uint32_t removed = 0;
    for (unsigned i = 0; i < self->head_count; i++) {
        removed = (self->heads[i].range & ~self->uploaded) == 0 ? self->heads[i].removed : removed;
    }
    return (self->uploaded & ~removed & ~stored(self) & ~self->excused) == 0;
}

static bool is_finished(const struct world *self)
{
    bool is = self->done == self->wanted;
    for (unsigned i = 0; i < NODES; i++) {
        is = is && self->nodes[i].here == self->ready;
    }
    return is;
}

static bool is_right(const struct world *self)
{
    uint32_t left = stored(self);
    for (unsigned i = 0; i < NODES; i++) {
        left |= self->nodes[i].records;
        if ((all(self) & ~self->removed & ~self->nodes[i].records) != 0) {
            return false;
        }
    }
    return can_restore(self) && (!is_finished(self) || (left & self->erased) == 0);
}

static void act(struct world *self, bool has_faults)
{
    unsigned number = below(self, NODES);
    unsigned choice = below(self, 40);
    if (choice < 14) {
        self->step = !take_step(self) ? self->step : self->step == DONE ? BEGIN : self->step + 1;
    } else if (choice < 19) {
        clean(self, &self->nodes[number]);
    } else if (choice < 22) {
        upload(self);
    } else if (choice < 28) {
        resend(self, number);
    } else if (choice < 34) {
        join(self);
    } else if (has_faults && choice < 36) {
        publish(self);
    } else if (has_faults && choice < 37) {
        erase(self);
    } else if (has_faults && choice < 39) {
        make_fault(self, number);
    }
}

/* Returns false if a promise was broken. */
static bool run(enum broken broken, uint64_t seed)
{
    static struct world world;
    world = (struct world){.broken = broken};
    prng_init(&world.prng, seed);
    for (unsigned i = 0; i < STEPS; i++) {
        act(&world, i < FAULTY_STEPS);
        if (!is_right(&world)) {
            return false;
        }
    }
    ck_assert_msg(is_finished(&world), "the erasure does not end");
    return true;
}

TEST(erasures_end_leave_nothing_and_lose_no_other_record)
{
    for (uint64_t i = 0; i < 2000; i++) {
        ck_assert_msg(run(NOTHING, test_seed() + i), "run %u", (unsigned) i);
    }
}

TEST(each_rule_of_erasures_is_needed)
{
    for (enum broken broken = NOTHING + 1; broken <= COPY_NEEDS_NO_ROUND; broken++) {
        uint64_t i = 0;
        while (i < 20000 && run(broken, test_seed() + i)) {
            i++;
        }
        ck_assert_msg(i < 20000, "rule %d", broken);
    }
}
