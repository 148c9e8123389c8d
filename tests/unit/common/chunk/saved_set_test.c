/* saved_set: which removed offsets a restore takes. */
#include "common/chunk/saved_set.h"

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
