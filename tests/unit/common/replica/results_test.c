/* results: a result stays while its change can be repeated, and no longer. */
#include "common/replica/results.h"

#include "common/base/err.h"
#include "tests/lib/test.h"

#define STAMP(from, n, ...) (&(struct stamp){.origin = (from), .number = (n), __VA_ARGS__})
#define TABLE(name)         struct results *name CLOSED_BY(results_destroy) = NULL

static enum result_state state_of(const struct results *table, const struct stamp *stamp)
{
    struct result result;
    return results_find(table, stamp, &result);
}

static void put(struct results **table, const struct stamp *stamp, uint64_t now_ms)
{
    results_put(table, stamp, &(struct result){ERR_NOT_FOUND, 7, span_of("no stream")}, now_ms);
}

static void expect_known(const struct results *table, const struct stamp *stamp)
{
    struct result result;
    ck_assert_int_eq(results_find(table, stamp, &result), RESULT_KNOWN);
    ck_assert_int_eq(result.status, ERR_NOT_FOUND);
    ck_assert_uint_eq(result.type, 7);
    ck_assert(span_equal(result.reply, span_of("no stream")));
}

TEST(a_result_is_known_until_the_oldest_number_of_its_origin_passes_it)
{
    TABLE(table);
    put(&table, STAMP(1, 3, .oldest = 2), 0);
    put(&table, STAMP(1, 2, .oldest = 1), 0);
    put(&table, STAMP(2, 9, .oldest = 9), 0);
    expect_known(table, STAMP(1, 2, .again = true));
    ck_assert_int_eq(state_of(table, STAMP(1, 1, .oldest = 1)), RESULT_ENDED);
    ck_assert_int_eq(state_of(table, STAMP(1, 4, .oldest = 1)), RESULT_NEW);
    put(&table, STAMP(1, 4, .oldest = 3), 0);
    ck_assert_int_eq(state_of(table, STAMP(1, 2, .oldest = 1)), RESULT_ENDED);
    expect_known(table, STAMP(1, 3, .again = true));
    expect_known(table, STAMP(2, 9, .again = true));
}

TEST(an_origin_is_remembered_for_the_life_of_a_result_that_was_dropped)
{
    TABLE(table);
    put(&table, STAMP(1, 1, .oldest = 1, .life_ms = 60000), 0);
    put(&table, STAMP(1, 2, .oldest = 2, .life_ms = 5000), 0);
    results_prune(&table, 5000);
    expect_known(table, STAMP(1, 2, .again = true));
    results_prune(&table, 60000);
    ck_assert_int_eq(state_of(table, STAMP(1, 2, .again = true)), RESULT_NEW);
    ck_assert_int_eq(state_of(table, STAMP(1, 1, .oldest = 1)), RESULT_ENDED);
    results_prune(&table, 64000);
    ck_assert_ptr_null(table);
}

TEST(a_begun_change_is_not_written_and_can_be_abandoned)
{
    TABLE(table);
    LOCAL_BUF(bytes);
    results_begin(&table, STAMP(1, 1, .oldest = 1));
    results_begin(&table, STAMP(1, 2, .oldest = 1));
    results_begin(&table, STAMP(1, 3, .oldest = 1));
    results_write(table, &bytes);
    ck_assert_uint_eq(bytes.size, 0);
    results_prune(&table, 1000000);
    ck_assert_int_eq(state_of(table, STAMP(1, 1, .again = true)), RESULT_BEGUN);
    put(&table, STAMP(1, 1, .oldest = 1), 1000000);
    results_abandon(table, STAMP(1, 1, .oldest = 1));
    results_abandon(table, STAMP(1, 2, .oldest = 1));
    ck_assert_int_eq(state_of(table, STAMP(1, 2, .again = true)), RESULT_NEW);
    ck_assert_int_eq(state_of(table, STAMP(1, 3, .again = true)), RESULT_BEGUN);
    expect_known(table, STAMP(1, 1, .again = true));
}

TEST(a_table_that_was_read_begins_each_life_anew_and_malformed_bytes_change_nothing)
{
    TABLE(table);
    TABLE(copy);
    LOCAL_BUF(bytes);
    put(&table, STAMP(5, 8, .oldest = 8, .life_ms = 30000), 0);
    put(&table, STAMP(4, 1, .oldest = 1, .life_ms = 30000), 0);
    results_write(table, &bytes);
    ck_assert_int_eq(results_read(&copy, buf_span(&bytes), 500000), 0);
    ck_assert_int_eq(results_read(&copy, span_make(bytes.data, bytes.size - 1), 0), ERR_BAD_FORMAT);
    results_prune(&copy, 530000);
    expect_known(copy, STAMP(5, 8, .again = true));
    expect_known(copy, STAMP(4, 1, .again = true));
    ck_assert_int_eq(state_of(copy, STAMP(5, 7, .oldest = 7)), RESULT_ENDED);
    results_prune(&copy, 540000);
    ck_assert_ptr_null(copy);
}

TEST(an_origin_at_its_limit_loses_nothing_and_may_only_add_a_change_that_makes_room)
{
    TABLE(table);
    for (uint64_t number = 1; number <= RESULTS_COUNT_MAX; number++) {
        put(&table, STAMP(1, number, .oldest = 1), 0);
    }
    expect_known(table, STAMP(1, 1, .again = true));
    ck_assert_int_eq(state_of(table, STAMP(2, 1, .oldest = 1)), RESULT_NEW);
    ck_assert_int_eq(state_of(table, STAMP(1, 70000, .oldest = 1)), RESULT_FULL);
    ck_assert_int_eq(state_of(table, STAMP(1, 70000, .oldest = 2)), RESULT_NEW);
    ck_assert_int_eq(state_of(table, STAMP(0, 0, .oldest = 0)), RESULT_NEW);
}

TEST(a_stamp_is_appended_read_and_stripped)
{
    LOCAL_BUF(meta);
    buf_append_text(&meta, "\x08\x01");
    ck_assert_uint_eq(stamp_read(buf_span(&meta)).origin, 0);
    stamp_append(&meta, STAMP(1, 1, .oldest = 1));
    buf_append_text(&meta, "\x10\x02");
    stamp_append(&meta, STAMP(9, 8, .oldest = 7, .again = true, .life_ms = 6, .patience_ms = 5));
    struct stamp got = stamp_read(buf_span(&meta));
    ck_assert(got.origin == 9 && got.number == 8 && got.oldest == 7 && got.again);
    ck_assert(got.life_ms == 6 && got.patience_ms == 5);
    buf_append_text(&meta, "\x1a\x7f"); /* a length past the end */
    stamp_strip(&meta);
    ck_assert_str_eq(buf_text(&meta), "\x08\x01\x10\x02\x1a\x7f");
}
