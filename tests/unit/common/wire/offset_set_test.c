/* offset_set: random changes compared with an array, the size, and malformed bytes. */
#include "common/wire/offset_set.h"

#include <string.h>

#include "common/base/err.h"
#include "common/base/minmax.h"
#include "common/base/rand.h"

#include "tests/lib/test.h"

enum { OFFSETS = 50000 };
static bool model[2 * OFFSETS];

static uint64_t random_offset(struct prng *prng)
{
    bool is_at_border = prng_below(prng, 3) == 0;
    return is_at_border ? (1 + prng_below(prng, 5)) * 8192 - 2 + prng_below(prng, 4)
                        : prng_below(prng, OFFSETS);
}

static uint64_t model_count(uint64_t first, uint64_t end)
{
    uint64_t count = 0;
    for (uint64_t at = first; at < end; at++) {
        count += model[at];
    }
    return count;
}

static void compare(const struct offset_set *set, struct prng *prng)
{
    uint64_t from = random_offset(prng);
    uint64_t end = random_offset(prng);
    ck_assert_uint_eq(set->total, model_count(0, OFFSETS));
    ck_assert_uint_eq(offset_set_count(set, from, end), model_count(from, end));
    ck_assert(offset_set_has(set, from) == model[from]);
    struct range run = {.first = OFFSETS};
    if (offset_set_find_from(set, from, &run)) {
        ck_assert_uint_eq(model_count(run.first, run.last + 1), run.last + 1 - run.first);
        ck_assert(!model[run.last + 1] && run.first >= from);
    }
    ck_assert_uint_eq(model_count(from, run.first), 0);
    uint64_t count = prng_below(prng, 1U << prng_below(prng, 15));
    uint64_t after = offset_set_pass(set, from, count);
    ck_assert(!model[after]);
    ck_assert_uint_eq(after - from - model_count(from, after), count);
}

TEST(an_offset_set_behaves_like_an_array_of_flags)
{
    struct prng prng;
    prng_init(&prng, 1);
    for (int round = 0; round < 30; round++) {
        LOCAL_OFFSET_SET(set);
        LOCAL_OFFSET_SET(copy);
        memset(model, 0, sizeof(model));
        for (int step = 0; step < 80; step++) {
            uint64_t first = random_offset(&prng);
            uint64_t size = 1 + prng_below(&prng, 1U << prng_below(&prng, 16));
            size = min_u64(size, OFFSETS - first);
            if (prng_below(&prng, 25) == 0) {
                offset_set_drop_below(&set, first);
                memset(model, 0, first);
            } else {
                ck_assert_uint_eq(offset_set_add(&set, first, first + size - 1),
                                  size - model_count(first, first + size));
                memset(model + first, 1, size);
            }
            compare(&set, &prng);
        }
        for (uint64_t at = 0; at != UINT64_MAX;) {
            LOCAL_BUF(bytes);
            at = offset_set_write(&set, at, UINT64_MAX, 10, &bytes);
            ck_assert_int_eq(offset_set_read(&copy, buf_span(&bytes)), 0);
        }
        compare(&copy, &prng);
        ck_assert_uint_eq(offset_set_add_from(&copy, &set, 0, UINT64_MAX), 0);
        LOCAL_OFFSET_SET(whole);
        ck_assert_uint_eq(offset_set_add_from(&whole, &set, 0, UINT64_MAX), set.total);
        ck_assert_uint_eq(offset_set_add_from(&whole, &set, 0, UINT64_MAX), 0);
    }
}

TEST(the_size_of_an_offset_set_follows_the_offsets_that_it_lacks)
{
    LOCAL_OFFSET_SET(set);
    for (uint64_t offset = 2; offset < 500000; offset += 2) {
        offset_set_add(&set, offset + 1, offset + 1);
        offset_set_add(&set, offset, offset);
    }
    offset_set_add(&set, 500000, INT64_MAX);
    ck_assert_uint_eq(offset_set_skip(&set, 2), (uint64_t) INT64_MAX + 1);
    ck_assert_uint_le(offset_set_bytes(&set), 200);
}

TEST(an_offset_set_refuses_bytes_that_are_cut_or_too_high)
{
    LOCAL_OFFSET_SET(set);
    ck_assert_int_eq(offset_set_read(&set, span_of("\x01")), ERR_BAD_FORMAT);
    ck_assert_int_eq(offset_set_read(&set, span_of("\x01\xff\xff\xff\xff\xff\xff\xff\xff\x7f")),
                     ERR_BAD_FORMAT);
}
