/* pick: copies chosen records of pages into one page with skips. */
#include "logd/stream/pick.h"

#include "common/wire/batch.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "tests/lib/pb_find.h"
#include "tests/lib/test.h"

TEST(picked_records_keep_their_offsets_times_and_keys)
{
    static const uint8_t large[20000];
    static const size_t sizes[] = {0, 1, 127, 128, 16383, 16384};
    struct buf batch = {0};
    for (size_t i = 0; i < 6; i++) {
        batch_append(&batch, span_make(large, sizes[i]), span_of("id"), span_make("abcde", i),
                     (struct span){0});
    }
    struct stream_page page = {.base_offset = 10,
                               .count = 6,
                               .batch.bytes = buf_span(&batch),
                               .time_count = 3,
                               .times = {{0, .ts_us = 100}, {2, .ts_us = 200}, {4, .ts_us = 300}}};
    struct pick pick = {0};
    for (struct page_walk walk = page_walk_begin(&page); page_walk_next(&walk);) {
        ck_assert(span_equal(walk.key, span_make("abcde", walk.offset - 10)));
        ck_assert(walk.key.size % 4 > 1 || walk.offset == 10 || pick_add(&pick, &walk));
    }
    ck_assert_int_eq(pick_finish(&pick), 0);
    ck_assert(pick.page.base_offset == 11 && pick.page.count == 3 && pick.last_offset == 15);
    ck_assert(pick.page.time_count == 2 && pick.page.times[0].ts_us == 100);
    ck_assert(pick.page.times[1].after == 1 && pick.page.times[1].ts_us == 300);
    struct buf meta = {0};
    pick_append_skips(&pick, &meta, READ_OK__SKIPS);
    ck_assert(span_equal(pb_find_bytes(buf_span(&meta), READ_OK__SKIPS), span_make("\0\2\0", 3)));
    struct span rest = pick.page.batch.bytes;
    struct batch_record record;
    ck_assert(batch_next(&rest, &record) == 1 && span_is(record.key, "a"));
    ck_assert(batch_next(&rest, &record) == 1 && record.payload.size == 16383);
    ck_assert(batch_next(&rest, &record) == 1 && rest.size == 0);
    pick_release(&pick);
    buf_release(&meta);
    buf_release(&batch);
}

TEST(a_pick_is_full_when_it_has_no_room_for_another_time)
{
    struct pick pick = {0};
    struct page_walk record = {.offset = 1, .ts_us = 1, .bytes = span_make("\x0a\0", 2)};
    for (; pick_add(&pick, &record); record.ts_us++) {
        record.offset++;
    }
    ck_assert_uint_eq(pick.page.count, STREAM_PAGE_TIMES_MAX);
    struct buf meta = {0};
    pick_append_skips(&pick, &meta, READ_OK__SKIPS);
    ck_assert_uint_eq(meta.size, 0); /* no gaps */
    pick_release(&pick);
}
