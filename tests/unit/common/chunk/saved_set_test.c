/* saved_set: which removed offsets a restore takes. */
#include "common/chunk/saved_set.h"

#include "common/wire/client.view.h"
#include "common/wire/log.view.h"
#include "tests/lib/test.h"

/* A state in which the offsets from `first` to `last` are removed. */
static struct span state_of(struct buf *state, uint8_t first, uint8_t last, uint64_t next_offset,
                            uint32_t repairs)
{
    uint8_t run[] = {first, (uint8_t) (last - first)};
    struct entry_config_view config = {.repairs = repairs};
    buf_reset(state);
    VIEW_WRITE(state, state_content,
               WITH_MESSAGE(stream, stream_state, .config_view = &config,
                            .next_offset = next_offset, .removed = span_make(run, sizeof(run))));
    return buf_span(state);
}

TEST(a_set_counts_only_if_the_store_has_the_records_of_its_history)
{
    struct saved_set set CLOSED_BY(saved_set_release) = {0};
    LOCAL_BUF(state);
    ck_assert_int_eq(saved_set_read(&set, state_of(&state, 2, 30, 40, 1)), 0);
    ck_assert(!saved_set_end_at(&set, 20));
    ck_assert(!saved_set_offer(&set, state_of(&state, 2, 19, 21, 1)));
    ck_assert(!saved_set_offer(&set, state_of(&state, 2, 15, 20, 0)));
    ck_assert(!set.counts && set.chosen.total == 0);
    ck_assert(saved_set_offer(&set, state_of(&state, 1, 9, 20, 1)));
    ck_assert_uint_eq(set.chosen.total, 8); /* the newest state keeps offset 1 */
    saved_set_force(&set, 1, 10);
    ck_assert(!set.may_lack_keys);
    saved_set_force(&set, 0, UINT64_MAX);
    ck_assert(set.may_lack_keys && set.chosen.total == 18);
}

/* The same state of a compacted stream, with an open transaction that has this one record. */
static struct span with_open(struct buf *state, uint8_t offset)
{
    LOCAL_BUF(stream);
    uint8_t run[] = {offset, 0};
    struct entry_config_view config = {WITH_MESSAGE(spec, stream_spec, .per_key = 1)};
    buf_append(&stream, state_content_view(buf_span(state)).stream);
    VIEW_WRITE(&stream, stream_state, .config_view = &config, .first_open_index = 1,
               WITH_MESSAGE(transactions, entry_open, .offsets = span_make(run, sizeof(run))));
    buf_reset(state);
    return VIEW_WRITE(state, state_content, .stream = buf_span(&stream));
}

TEST(a_restore_keeps_only_records_that_are_known_as_committed)
{
    struct saved_set set CLOSED_BY(saved_set_release) = {0};
    LOCAL_BUF(state);
    (void) state_of(&state, 1, 6, 20, 0);
    ck_assert_int_eq(saved_set_read(&set, with_open(&state, 8)), 0);
    ck_assert(saved_set_end_at(&set, 25));
    ck_assert_uint_eq(saved_set_add_aborted(&set, 0, &set.chosen), 1 + 5);
    /* If an older set counts, the records that it has as open were aborted later. */
    offset_set_release(&set.chosen);
    ck_assert(!saved_set_end_at(&set, 10));
    (void) state_of(&state, 1, 1, 7, 0);
    ck_assert(saved_set_offer(&set, with_open(&state, 4)));
    ck_assert_uint_eq(saved_set_add_aborted(&set, 0, &set.chosen), 1);
    ck_assert(set.chosen.total == 5 && offset_set_count(&set.chosen, 2, 4) == 0);
}
