/* Which positions of a receiver a push takes: a table, and a model of streams that lose records. */
#include "common/base/minmax.h"
#include "common/base/rand.h"
#include "pushd/position.h"
#include "tests/lib/test.h"

TEST(each_history_of_a_stream_has_its_limit)
{
    enum { FROM = 5 };
    static const struct {
        const char *story;
        Railgun__PushEntry entry;
        struct position_trust trust;
        uint64_t limit;
    } rows[] = {
        {"a new push", {.repairs = 0}, {0, false}, POSITION_ANY},
        {"made again", {.repairs = 0}, {0, true}, FROM},
        {"410 by mistake", {.repairs = 0}, {1, true}, POSITION_ANY},
        {"restored", {.restored_end = 11}, {0, true}, 11},
        {"restored long ago", {.restored_end = 11}, {1, true}, POSITION_ANY},
        {"repaired", {.repairs = 1, .lost_from = 20}, {1, false}, 20},
        {"a new push after a repair", {.repairs = 1, .lost_from = 20}, {0, false}, 20},
        {"repaired long ago", {.repairs = 1, .lost_from = 20}, {2, false}, POSITION_ANY},
        {"both at once", {.repairs = 1, .lost_from = 20, .restored_end = 11}, {0, false}, 11},
        {"both in turn", {.repairs = 1, .lost_from = 20, .restored_end = 11}, {1, false}, 20},
        {"made again, then repaired", {.repairs = 1, .lost_from = 20}, {0, true}, FROM},
        {"two repairs at once", {.repairs = 2, .lost_from = 20}, {1, false}, FROM},
        {"repaired at level 3", {.repairs = 1}, {1, false}, FROM},
        {"repaired by version 0.2.0", {.repairs = 1}, {0, false}, POSITION_ANY},
    };
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        ck_assert_msg(position_limit(&rows[i].trust, &rows[i].entry, FROM) == rows[i].limit, "%s",
                      rows[i].story);
    }
}

enum { STEPS = 40, END_MAX = 8 * STEPS + 2 };

struct history {
    uint64_t records[END_MAX]; /* by offset; each record has a number of its own */
    uint64_t end;
};

struct world {
    struct history stream;
    struct history receiver;
    Railgun__PushEntry entry;
    struct position_trust trust;
    uint64_t from;
    uint64_t refusals;
};

static bool is_shared(const struct world *self, uint64_t end)
{
    return end <= self->stream.end &&
           memcmp(self->stream.records, self->receiver.records, end * sizeof(uint64_t)) == 0;
}

/* The receiver says its position, and the operator does what a pause tells them. */
static void serve(struct world *self, struct prng *prng, uint64_t seed)
{
    uint64_t limit = position_limit(&self->trust, &self->entry, self->from);
    self->refusals += self->receiver.end > limit;
    self->receiver.end = min_u64(self->receiver.end, limit);
    ck_assert_msg(is_shared(self, self->receiver.end), "seed %d", (int) seed);
    (void) position_agree(&self->trust, &self->entry);
    self->from = self->receiver.end;
    self->receiver = self->stream;
    self->from += prng_below(prng, self->stream.end - self->from + 1); /* acks may be lost */
}

static void lose_end(struct world *self, struct prng *prng)
{
    uint64_t kind = is_shared(self, self->receiver.end) ? prng_below(prng, 3) : 0;
    self->stream.end = kind == 2 ? 1 : 1 + prng_below(prng, self->stream.end);
    self->from = min_u64(self->from, self->stream.end);
    if (kind == 0) {
        self->entry.repairs++;
        self->entry.lost_from = self->stream.end;
    } else { /* restored, or made again */
        self->entry = (Railgun__PushEntry){.restored_end = kind == 1 ? self->stream.end : 0};
        self->trust = (struct position_trust){.is_foreign = kind == 2};
    }
}

TEST(a_push_never_takes_a_position_beyond_what_both_streams_share)
{
    uint64_t refusals = 0;
    for (uint64_t seed = 1; seed <= 2000; seed++) {
        struct world self = {.stream.end = 1, .receiver.end = 1, .from = 1};
        struct prng prng;
        uint64_t made = 0;
        prng_init(&prng, seed);
        for (unsigned step = 0; step < STEPS; step++) {
            for (uint64_t left = prng_below(&prng, 8); left > 0; left--) {
                self.stream.records[self.stream.end++] = ++made;
            }
            if (prng_below(&prng, 2) == 0) {
                serve(&self, &prng, seed);
            } else {
                lose_end(&self, &prng);
            }
        }
        refusals += self.refusals;
    }
    ck_assert_uint_gt(refusals, 0);
}
