/* Message IDs in memory, compared with a simple list. */
#include "logd/ids/hot.h"

#include <stdio.h>
#include <stdlib.h>

#include "common/base/mem.h"
#include "common/base/rand.h"
#include "tests/lib/test.h"

/* --- the model --- */

enum { MODEL_MAX = 1 << 20 };

struct model {
    struct ids_entry *entries;
    bool *out;
    size_t first;
    size_t end;
};

static struct ids_key key_of(uint64_t number)
{
    /* There are only few different low halves, so chains are long. Keys with the same low half
     * differ in the high half. */
    return (struct ids_key){(number % 97) * UINT64_C(0x9e3779b97f4a7c15), number + 1};
}

static struct ids_key spread_key_of(uint64_t number)
{
    return (struct ids_key){number * UINT64_C(0x9e3779b97f4a7c15), number + 1};
}

static size_t model_find(const struct model *self, const struct ids_key *key)
{
    for (size_t i = self->end; i > self->first; i--) {
        if (!self->out[i - 1] && ids_key_equal(&self->entries[i - 1].key, key)) {
            return i;
        }
    }
    return 0;
}

static void model_settle(struct model *self)
{
    while (self->first < self->end && self->out[self->first]) {
        self->first++;
    }
}

static uint64_t model_count(const struct model *self)
{
    uint64_t count = 0;
    for (size_t i = self->first; i < self->end; i++) {
        count += !self->out[i];
    }
    return count;
}

static void check_find(const struct ids_hot *hot, const struct model *model,
                       const struct ids_key *key)
{
    struct ids_entry found;
    size_t at = model_find(model, key);
    ck_assert_int_eq(ids_hot_find(hot, key, &found), at != 0);
    if (at != 0) {
        const struct ids_entry *wanted = &model->entries[at - 1];
        ck_assert_uint_eq(found.offset, wanted->offset);
        ck_assert_uint_eq(found.ts_us, wanted->ts_us);
        ck_assert_uint_eq(found.payload, wanted->payload);
    }
}

static void check_all(struct ids_hot *hot, struct model *model)
{
    uint64_t cursor = 0;
    struct ids_entry entry;
    for (size_t i = model->first; i < model->end; i++) {
        if (!model->out[i]) {
            ck_assert(ids_hot_next(hot, &cursor, &entry));
            ck_assert_uint_eq(entry.offset, model->entries[i].offset);
            ck_assert_uint_eq(entry.key.high, model->entries[i].key.high);
        }
    }
    ck_assert(!ids_hot_next(hot, &cursor, &entry));
    ck_assert_uint_eq(ids_hot_count(hot), model_count(model));
}

static void model_put(struct model *model, struct ids_hot *hot, const struct ids_entry *entry)
{
    if (model_find(model, &entry->key) != 0) {
        return; /* an ID can be in the list only once */
    }
    ids_hot_put(hot, entry);
    model->out[model->end] = false;
    model->entries[model->end++] = *entry;
}

static void model_pop(struct model *model, struct ids_hot *hot)
{
    struct ids_entry entry;
    model_settle(model);
    ck_assert_int_eq(ids_hot_first(hot, &entry), model->first < model->end);
    if (model->first < model->end) {
        ck_assert_uint_eq(entry.offset, model->entries[model->first].offset);
        model->first++;
    }
    ids_hot_pop(hot);
}

static void model_remove(struct model *model, struct ids_hot *hot, const struct ids_key *key)
{
    size_t at = model_find(model, key);
    ck_assert_int_eq(ids_hot_remove(hot, key), at != 0);
    if (at != 0) {
        model->out[at - 1] = true;
    }
}

/* Add some IDs and remove them at once, as for a batch that could not be proposed. */
static void model_try(struct model *model, struct ids_hot *hot, struct prng *prng, uint64_t offset,
                      uint64_t ts_us)
{
    uint64_t end = ids_hot_end(hot);
    uint64_t count = prng_below(prng, 600);
    for (uint64_t i = 0; i < count; i++) {
        struct ids_entry entry = {.key = spread_key_of(UINT64_C(1) << 40 | i),
                                  .payload = i,
                                  .offset = offset + i,
                                  .ts_us = ts_us};
        ids_hot_put(hot, &entry);
    }
    ids_hot_cut(hot, end);
    check_all(hot, model);
}

static void model_run(uint64_t seed, uint64_t steps, uint64_t puts, uint64_t keys, bool spread)
{
    struct prng prng;
    prng_init(&prng, seed);
    struct ids_hot *hot = ids_hot_new();
    struct model model = {.entries = MEM_NEW_ARRAY(MODEL_MAX, struct ids_entry),
                          .out = MEM_NEW_ARRAY(MODEL_MAX, bool)};
    uint64_t offset = 1;
    uint64_t ts_us = UINT64_C(1700000000000000);
    for (uint64_t i = 0; i < steps; i++) {
        uint64_t number = prng_below(&prng, keys);
        struct ids_key key = spread ? spread_key_of(number) : key_of(number);
        uint64_t what = prng_below(&prng, 1000);
        if (what < puts) {
            ts_us += prng_below(&prng, 100) == 0 ? prng_below(&prng, UINT64_C(1) << 34) : 1;
            offset += prng_below(&prng, 200) == 0 ? UINT64_C(1) << 33 : 1;
            struct ids_entry entry = {.key = key, .payload = prng_next(&prng), .offset = offset};
            entry.ts_us = ts_us;
            if (prng_below(&prng, 20) == 0) {
                entry.offset = offset / 2; /* an old ID whose window starts again */
            }
            model_put(&model, hot, &entry);
        } else if (what < 940) {
            model_pop(&model, hot);
        } else if (what < 990) {
            model_remove(&model, hot, &key);
        } else if (what < 992) {
            model_try(&model, hot, &prng, offset, ts_us);
        }
        check_find(hot, &model, &key);
    }
    check_all(hot, &model);
    ids_hot_clear(hot);
    ck_assert_uint_eq(ids_hot_count(hot), 0);
    ck_assert_uint_lt(ids_hot_memory(hot), 512);
    ids_hot_destroy(&hot);
    mem_free(model.entries);
    mem_free(model.out);
}

TEST(ids_in_memory_are_found_as_in_a_plain_list)
{
    uint64_t seed = test_seed();
    model_run(seed, 20000, 700, 500, false);
    model_run(seed + 1, 20000, 470, 400, true); /* the list is often empty */
    model_run(seed + 2, 20000, 900, 3000, true);
}

TEST(hundreds_of_thousands_of_ids_can_be_added_and_removed)
{
    struct ids_hot *hot = ids_hot_new();
    enum { COUNT = 300000, KEEP = 20000 };
    struct ids_entry entry;
    for (uint64_t i = 0; i < COUNT; i++) {
        entry = (struct ids_entry){spread_key_of(i), i, i + 1, i};
        ids_hot_put(hot, &entry);
    }
    ck_assert_uint_eq(ids_hot_count(hot), COUNT);
    ck_assert_uint_lt(ids_hot_memory(hot) / COUNT, 52);
    for (uint64_t i = 0; i < COUNT; i += 7) {
        struct ids_key key = spread_key_of(i);
        ids_hot_prefetch(hot, &key);
        ids_hot_prefetch_entry(hot, &key);
        ck_assert(ids_hot_find(hot, &key, &entry));
        ck_assert_uint_eq(entry.offset, i + 1);
    }
    while (ids_hot_count(hot) > KEEP) {
        ids_hot_pop(hot);
    }
    for (uint64_t i = COUNT - 3 * KEEP; i < COUNT; i++) {
        struct ids_key key = spread_key_of(i);
        ck_assert_int_eq(ids_hot_find(hot, &key, &entry), i >= COUNT - KEEP);
    }
    ck_assert_uint_lt(ids_hot_memory(hot) / KEEP, 300); /* the memory of removed IDs was released */
    ids_hot_destroy(&hot);
}

TEST(whole_pieces_of_ids_leave_at_once_and_are_counted_right)
{
    enum { COUNT = 30000 };
    struct ids_hot *hot CLOSED_BY(ids_hot_destroy) = ids_hot_new();
    struct ids_entry entry;
    uint64_t first = ids_hot_end(hot);
    for (uint64_t i = 0; i < COUNT; i++) {
        entry = (struct ids_entry){.key = spread_key_of(i), .offset = i + 1};
        ids_hot_put(hot, &entry);
        if (i % 2 == 1) {
            (void) ids_hot_remove(hot, &entry.key);
        }
    }
    for (uint64_t gone = 10; gone < COUNT; gone += 13000) {
        ids_hot_pop_to(hot, first + gone);
        ck_assert_uint_eq(ids_hot_count(hot), (COUNT - gone) / 2);
        ck_assert(ids_hot_first(hot, &entry) && entry.offset == gone + 1);
        ck_assert(ids_hot_find(hot, &entry.key, &entry));
    }
}
