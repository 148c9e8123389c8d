/* Extents: order, search by offset, index and time, holes. */
#include "logd/records/extents.h"

#include "common/base/err.h"
#include "common/store/journal.h"
#include "tests/lib/test.h"

static struct journal_entry entry_of(uint64_t index, uint64_t base, uint32_t count, uint64_t ts_us)
{
    return (struct journal_entry){.type = JOURNAL_ENTRY,
                                  .group = 5,
                                  .term = 1,
                                  .index = index,
                                  .base = base,
                                  .count = count,
                                  .ts_us = ts_us};
}

TEST(consecutive_entries_share_an_extent)
{
    struct extents extents CLOSED_BY(extents_release) = {0};
    uint64_t position = (uint64_t) 1 << 32 | 4096;
    for (uint64_t i = 1; i <= 1000; i++) {
        struct journal_entry entry = entry_of(i, 1 + (i - 1) * 10, 10, i);
        extents_add(&extents, &entry, position, 200);
        position += 200;
    }
    ck_assert_uint_eq(extents.count, 1);
    ck_assert_uint_eq(extents_last_index(&extents), 1000);
    ck_assert_uint_eq(extents_end_offset(&extents), 10001);
    ck_assert_uint_eq(extents.bytes, 200 * 1000);
}

/* Otherwise the outputs of transactions would make max_bytes remove their source's records. */
TEST(transactions_and_large_snapshots_do_not_count_as_bytes)
{
    struct extents extents CLOSED_BY(extents_release) = {0};
    uint64_t position = (uint64_t) 1 << 32 | 4096;
    for (uint64_t i = 0; i < 100; i++) {
        struct journal_entry records = entry_of(2 * i + 1, 1 + i, 1, i);
        struct journal_entry txn = entry_of(2 * i + 2, 0, 0, i);
        txn.kind = i % 10 == 0 ? 0 : JOURNAL_KIND_DATA;
        uint32_t txn_bytes = i % 10 == 0 ? 1 << 20 : 30000; /* its own extent, or a shared one */
        extents_add(&extents, &records, position, 200);
        extents_add(&extents, &txn, position + 200, txn_bytes);
        position += 200 + txn_bytes;
    }
    ck_assert_uint_eq(extents_live_bytes(&extents), 100 * 200);
    extents_trim(&extents, 36, 200);
    ck_assert_uint_eq(extents_live_bytes(&extents), 65 * 200);
    extents_trim(&extents, 101, 200);
    ck_assert_uint_eq(extents_live_bytes(&extents), 0);
}

/* Entries of Raft itself have no time. They can be the last entries of an extent, or of the log. */
TEST(records_are_found_by_their_time_although_other_entries_have_none)
{
    struct extents extents CLOSED_BY(extents_release) = {0};
    uint64_t position = (uint64_t) 1 << 32 | 4096;
    for (uint64_t i = 1; i <= 300; i++) {
        bool has_time = i % 3 != 0;
        uint64_t base = extents_end_offset(&extents) == 0 ? 1 : extents_end_offset(&extents);
        struct journal_entry entry =
            entry_of(i, has_time ? base : 0, has_time ? 1 : 0, has_time ? i * 10 : 0);
        extents_add(&extents, &entry, position, 200);
        position += i % 3 == 1 ? 300000 : 200; /* the next three entries share an extent */
    }
    for (uint64_t i = 1; i < 300; i++) {
        const struct extent *extent = extents_find_time(&extents, i * 10);
        ck_assert_uint_le(extent->first_index, i + 1);
        ck_assert_uint_ge(extent->last_index, i);
    }
    ck_assert_uint_eq(extents.items[extents.count - 1].last_ts_us, 2990);
}

TEST(an_offset_is_found_across_many_extents)
{
    struct extents extents CLOSED_BY(extents_release) = {0};
    uint64_t position = (uint64_t) 1 << 32 | 4096;
    for (uint64_t i = 1; i <= 3000; i++) {
        bool is_control = i % 7 == 0;
        uint64_t base = extents_end_offset(&extents) == 0 ? 1 : extents_end_offset(&extents);
        struct journal_entry entry = entry_of(i, is_control ? 0 : base, is_control ? 0 : 3, i * 10);
        extents_add(&extents, &entry, position, 200000);
        position += 300000; /* too far apart to share an extent */
    }
    ck_assert_uint_eq(extents.count, 3000);
    uint64_t end = extents_end_offset(&extents);
    for (uint64_t offset = 1; offset < end; offset++) {
        const struct extent *extent = extents_find_offset(&extents, offset);
        ck_assert_ptr_nonnull(extent);
        ck_assert(extent->base <= offset && offset < extent->base + extent->records);
    }
    ck_assert_ptr_null(extents_find_offset(&extents, end));
    ck_assert_uint_eq(extents_find_index(&extents, 1), 0);
    ck_assert_uint_eq(extents_find_index(&extents, 1501), 1500);
    ck_assert_uint_eq(extents_find_index(&extents, 3001), 3000);
    ck_assert_uint_eq(extents_find_time(&extents, 1)->first_index, 1);
    ck_assert_uint_eq(extents_find_time(&extents, 15000)->first_index, 1500);
    /* entry 7 is a control entry */
    ck_assert_uint_eq(extents_find_time(&extents, 70)->first_index, 8);
    ck_assert_ptr_null(extents_find_time(&extents, 30001));
}

TEST(a_hole_is_seen_as_a_later_base)
{
    struct extents extents CLOSED_BY(extents_release) = {0};
    struct extent first = {.group = 5, .first_index = 1, .last_index = 2, .base = 1, .records = 20};
    struct extent second = {
        .group = 5, .first_index = 5, .last_index = 6, .base = 51, .records = 20};
    ck_assert_int_eq(extents_push(&extents, &first), 0);
    ck_assert_int_eq(extents_push(&extents, &second), 0);
    ck_assert_uint_eq(extents_find_offset(&extents, 20)->base, 1);
    ck_assert_uint_eq(extents_find_offset(&extents, 21)->base, 51);
    ck_assert_uint_eq(extents_find_offset(&extents, 50)->base, 51);
}

TEST(extents_out_of_order_are_refused)
{
    struct extents extents CLOSED_BY(extents_release) = {0};
    struct extent first = {
        .group = 5, .first_index = 3, .last_index = 4, .base = 11, .records = 20};
    ck_assert_int_eq(extents_push(&extents, &first), 0);
    struct extent same_index = first;
    ck_assert_int_eq(extents_push(&extents, &same_index), ERR_BAD_FORMAT);
    struct extent same_offset = {
        .group = 5, .first_index = 5, .last_index = 5, .base = 30, .records = 2};
    ck_assert_int_eq(extents_push(&extents, &same_offset), ERR_BAD_FORMAT);
    struct extent endless = {
        .group = 5, .first_index = 5, .last_index = 5, .base = 31, .records = UINT64_MAX};
    ck_assert_int_eq(extents_push(&extents, &endless), ERR_BAD_FORMAT);
    struct extent backwards = {.group = 5, .first_index = 9, .last_index = 8};
    ck_assert_int_eq(extents_push(&extents, &backwards), ERR_BAD_FORMAT);
    ck_assert_uint_eq(extents.count, 1);
}
