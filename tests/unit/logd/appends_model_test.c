/* A model of commits with an append (logd/txn/appends.h). Messages between source and target are
 * lost, late and repeated, and both get new leaders. Each input must be acknowledged exactly if its
 * append is stored, and no append may be stored twice. The model also breaks each rule, to show
 * that the rule is needed. @rooms logd/txn */
#include "common/base/minmax.h"
#include "common/base/rand.h"
#include "tests/lib/test.h"

enum { INPUTS = 4, ENTRIES_MAX = 4096, MESSAGES_MAX = 8, FAULTY_STEPS = 400, STEPS = 3000 };
enum broken { NOTHING, REFUSAL_IS_NOT_LOGGED, FORWARDS_BEFORE_APPLY, INPUTS_ARE_NOT_HELD };

/* In the source's log: an append, or the verdict on the append `index`. In the target's log: the
 * verdict on the source's entry `index`. As a message: a forward, or its answer. */
struct entry {
    enum { APPEND, STORED, REFUSED } kind;
    unsigned index;
    unsigned input;
    unsigned expected;
};

struct log {
    struct entry entries[ENTRIES_MAX]; /* from 1 on */
    unsigned last;
    unsigned applied;
};

struct world {
    struct prng prng;
    enum broken broken;
    bool has_faults;
    struct log source;
    struct log target;
    unsigned key_offset; /* other programs change it, also back to an earlier value */
    struct entry messages[MESSAGES_MAX];
    unsigned message_count;
};

static unsigned below(struct world *self, unsigned bound)
{
    return (unsigned) prng_below(&self->prng, bound);
}

static void propose(struct log *log, struct entry entry)
{
    ck_assert_uint_lt(log->last + 1, ENTRIES_MAX);
    log->entries[++log->last] = entry;
}

static void send_message(struct world *self, struct entry message)
{
    bool is_full = self->message_count == MESSAGES_MAX;
    self->messages[is_full ? below(self, MESSAGES_MAX) : self->message_count++] = message;
}

/* The verdict on the append `index` among the source's entries up to `last`, or NULL. */
static const struct entry *verdict_of(const struct log *source, unsigned index, unsigned last)
{
    for (unsigned i = index + 1; i <= last; i++) {
        if (source->entries[i].kind != APPEND && source->entries[i].index == index) {
            return &source->entries[i];
        }
    }
    return NULL;
}

static unsigned count_stored(const struct log *log, unsigned input, unsigned last)
{
    unsigned count = 0;
    for (unsigned i = 1; i <= last; i++) {
        count += log->entries[i].kind == STORED && log->entries[i].input == input;
    }
    return count;
}

/* Any worker commits any input that is not acknowledged: it may have been delivered again. */
static void commit(struct world *self)
{
    struct log *source = &self->source;
    unsigned input = below(self, INPUTS);
    bool is_taken = count_stored(source, input, source->last) != 0;
    for (unsigned i = 1; i <= source->last && self->broken != INPUTS_ARE_NOT_HELD; i++) {
        is_taken |= source->entries[i].kind == APPEND && source->entries[i].input == input &&
                    verdict_of(source, i, source->last) == NULL;
    }
    if (!is_taken) {
        propose(source, (struct entry){APPEND, source->last + 1, input, self->key_offset});
    }
}

static void forward(struct world *self)
{
    const struct log *source = &self->source;
    unsigned known = self->broken == FORWARDS_BEFORE_APPLY ? source->last : source->applied;
    for (unsigned i = 1; i <= source->applied; i++) {
        if (source->entries[i].kind == APPEND && verdict_of(source, i, known) == NULL) {
            send_message(self, source->entries[i]);
            return;
        }
    }
}

/* As received_index: the target remembers only the highest index of each kind. */
static unsigned received(const struct log *target, unsigned kind, unsigned last)
{
    unsigned highest = 0;
    for (unsigned i = 1; i <= last; i++) {
        if (target->entries[i].kind == kind && target->entries[i].index > highest) {
            highest = target->entries[i].index;
        }
    }
    return highest;
}

static void take_forward(struct world *self, struct entry message)
{
    struct log *target = &self->target;
    bool is_stored = received(target, STORED, target->applied) >= message.index;
    if (is_stored || received(target, REFUSED, target->applied) >= message.index) {
        message.kind = is_stored ? STORED : REFUSED;
        send_message(self, message);
    } else if (max_u64(received(target, STORED, target->last),
                       received(target, REFUSED, target->last)) < message.index) {
        message.kind = message.expected == self->key_offset ? STORED : REFUSED;
        self->key_offset += message.kind == STORED;
        if (message.kind == REFUSED && self->broken == REFUSAL_IS_NOT_LOGGED) {
            send_message(self, message);
        } else {
            propose(target, message);
        }
    }
}

static void deliver(struct world *self)
{
    if (self->message_count == 0) {
        return;
    }
    struct entry *place = &self->messages[below(self, self->message_count)];
    struct entry message = *place;
    if (!self->has_faults || below(self, 3) != 0) { /* otherwise it will come again */
        *place = self->messages[--self->message_count];
    }
    if (message.kind == APPEND) {
        take_forward(self, message);
    } else if (verdict_of(&self->source, message.index, self->source.last) == NULL) {
        propose(&self->source, message);
    }
}

static void step(struct world *self)
{
    struct log *log = below(self, 2) == 0 ? &self->source : &self->target;
    unsigned choice = below(self, self->has_faults ? 12 : 10);
    if (choice == 0) {
        commit(self);
    } else if (choice < 3) {
        forward(self);
    } else if (choice < 8) {
        deliver(self);
    } else if (choice < 10) {
        log->applied += log->applied < log->last;
    } else if (choice == 10) { /* a new leader has some of the entries that were in flight */
        log->last = log->applied += below(self, log->last - log->applied + 1);
    } else {
        self->key_offset = below(self, 3);
    }
}

static bool holds(uint64_t seed, enum broken broken)
{
    static struct world self;
    self = (struct world){.broken = broken};
    prng_init(&self.prng, seed);
    for (unsigned steps = 0; steps < STEPS; steps++) {
        self.has_faults = steps < FAULTY_STEPS;
        step(&self);
    }
    for (unsigned input = 0; input < INPUTS; input++) {
        if (count_stored(&self.source, input, self.source.applied) != 1 ||
            count_stored(&self.target, input, self.target.applied) != 1) {
            return false;
        }
    }
    return true;
}

TEST(each_input_is_acknowledged_once_and_its_append_is_stored_once)
{
    for (uint64_t seed = test_seed(); seed < test_seed() + 500; seed++) {
        ck_assert_msg(holds(seed, NOTHING), "seed %llu", (unsigned long long) seed);
    }
}

TEST(each_rule_of_an_append_in_a_commit_is_needed)
{
    for (enum broken broken = REFUSAL_IS_NOT_LOGGED; broken <= INPUTS_ARE_NOT_HELD; broken++) {
        uint64_t seed = 1;
        while (seed <= 2000 && holds(seed, broken)) {
            seed++;
        }
        ck_assert_msg(seed <= 2000, "no run notices the broken rule %d", broken);
    }
}
