/* A model of needs.h around the real laps. Messages move between work queues, also in cycles, and
 * the source keeps them for the mirror only when it likes. A message that the copies have had must
 * stay in them until it is consumed. */
#include "common/base/rand.h"
#include "copier/copy.h"
#include "tests/lib/test.h"

enum { QUEUES = 3, OFFSETS = 64, MESSAGES = 4, LIVES = 3000, STEPS = 300, CALM_ROUNDS = 12 };

struct queue {
    /* at the source */
    unsigned records[OFFSETS]; /* messages; 0: gone */
    bool is_finished[OFFSETS];
    uint64_t end;
    uint64_t fed[QUEUES];
    /* the copy */
    unsigned copied[OFFSETS];
    uint64_t next;
    uint64_t gap_us;
    /* the state that the copier holds */
    uint64_t read_us; /* 0: none */
    uint64_t state_end;
    bool settles[OFFSETS];
    uint64_t needs[QUEUES];
    bool needs_lap;
    bool is_before_gap;
    struct lap_goal goal;
};

struct model {
    struct prng prng;
    struct queue queues[QUEUES];
    struct lap lap;
    uint64_t now_us;
    bool was_copied[MESSAGES + 1];
    bool hides_marks; /* from the laps; it makes the model fail */
};

static void move(struct model *self, struct queue *from, unsigned to)
{
    struct queue *target = &self->queues[to];
    uint64_t at = 1 + prng_below(&self->prng, from->end);
    while (at < from->end && (from->records[at] == 0 || from->is_finished[at])) {
        at++;
    }
    if (at < from->end && target->end < OFFSETS) {
        target->records[target->end++] = from->records[at];
        from->fed[to] = target->end;
        from->is_finished[at] = true;
        from->records[at] = prng_below(&self->prng, 2) == 0 ? from->records[at] : 0;
    }
}

static void copy_record(struct model *self, struct queue *queue)
{
    if (queue->next == queue->end) {
        return;
    }
    unsigned message = queue->copied[queue->next] = queue->records[queue->next];
    queue->next++;
    self->was_copied[message] = true;
    if (message == 0) {
        queue->gap_us = ++self->now_us;
        queue->is_before_gap = true;
    }
}

static void read_state(struct model *self, struct queue *queue)
{
    queue->read_us = ++self->now_us;
    queue->state_end = queue->end;
    queue->needs_lap = queue->is_before_gap = false;
    memcpy(queue->settles, queue->is_finished, sizeof(queue->settles));
    memcpy(queue->needs, queue->fed, sizeof(queue->needs));
}

static void settle(struct model *self, struct queue *queue)
{
    bool is_met = queue->next >= queue->state_end;
    for (unsigned i = 0; i < QUEUES; i++) {
        is_met &= self->queues[i].next >= queue->needs[i];
        queue->needs_lap |= queue->needs[i] != 0 && self->queues[i].gap_us != 0;
    }
    if (!is_met || (queue->needs_lap && self->lap.whole_us < queue->read_us)) {
        queue->read_us = queue->is_before_gap ? 0 : queue->read_us;
        return;
    }
    for (unsigned at = 0; at < OFFSETS; at++) {
        queue->copied[at] = queue->settles[at] ? 0 : queue->copied[at];
    }
    queue->gap_us = queue->is_before_gap ? queue->gap_us : 0;
    queue->read_us = 0;
}

static void list_all(struct model *self)
{
    uint64_t since_us = ++self->now_us;
    for (struct queue *queue = self->queues; queue < self->queues + QUEUES; queue++) {
        LOCAL_BUF(info);
        VIEW_WRITE(&info, copy_info, .gap_us = self->hides_marks ? 0 : queue->gap_us);
        lap_visit(
            &self->lap, &queue->goal, &(struct sight){.since_us = since_us, .end = queue->end},
            &(struct list_item_view){
                .copy_of = span_of("m"), .next_offset = queue->next, .copy = buf_span(&info)});
    }
    lap_end_round(&self->lap, since_us);
}

static void step(struct model *self, struct queue *queue, uint64_t kind)
{
    if (kind == 0) {
        move(self, queue, (unsigned) prng_below(&self->prng, QUEUES));
    } else if (kind <= 2) {
        copy_record(self, queue);
    } else if (kind == 3) {
        list_all(self);
    } else if (queue->read_us == 0) {
        read_state(self, queue);
    } else {
        settle(self, queue);
    }
}

static unsigned count_copies(const struct model *self, unsigned message)
{
    unsigned count = 0;
    for (unsigned i = 0; i < QUEUES * OFFSETS; i++) {
        count += self->queues[i / OFFSETS].copied[i % OFFSETS] == message;
    }
    return count;
}

/* Returns false as soon as the copies have lost a message. */
static bool live(struct model *self, uint64_t seed)
{
    prng_init(&self->prng, seed);
    for (unsigned i = 0; i < QUEUES; i++) {
        self->queues[i].end = self->queues[i].next = 1;
    }
    for (unsigned message = 1; message <= MESSAGES; message++) {
        self->queues[0].records[self->queues[0].end++] = message;
    }
    for (unsigned i = 0; i < STEPS; i++) {
        step(self, &self->queues[prng_below(&self->prng, QUEUES)], prng_below(&self->prng, 6));
        for (unsigned message = 1; i % 4 == 0 && message <= MESSAGES; message++) {
            if (self->was_copied[message] && count_copies(self, message) == 0) {
                return false;
            }
        }
    }
    return true;
}

TEST(the_copies_lose_no_message_and_all_marks_end_when_the_gaps_do)
{
    for (uint64_t life = 0; life < LIVES; life++) {
        struct model model = {0};
        ck_assert_msg(live(&model, test_seed() * LIVES + life), "life %u", (unsigned) life);
        for (unsigned i = 0; i < QUEUES * OFFSETS; i++) {
            copy_record(&model, &model.queues[i % QUEUES]);
        }
        for (unsigned i = 0; i < CALM_ROUNDS * QUEUES; i++) {
            list_all(&model);
            step(&model, &model.queues[i % QUEUES], 4);
        }
        for (unsigned i = 0; i < QUEUES; i++) {
            ck_assert_uint_eq(model.queues[i].gap_us, 0);
        }
        for (unsigned message = 1; message <= MESSAGES; message++) {
            ck_assert_uint_eq(count_copies(&model, message), 1);
        }
    }
}

TEST(laps_that_go_on_after_a_gap_lose_messages)
{
    uint64_t life = 0;
    while (life < LIVES && live(&(struct model){.hides_marks = true}, life)) {
        life++;
    }
    ck_assert_uint_lt(life, LIVES);
}
