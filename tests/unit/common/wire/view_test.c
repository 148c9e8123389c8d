#include "common/wire/view.h"

#include "common/base/err.h"
#include "common/wire/catalog.view.h"
#include "common/wire/client.view.h"
#include "common/wire/daemon.view.h"
#include "common/wire/router.view.h"
#include "tests/lib/test.h"
#include "tests/unit/common/wire/exact.h"

TEST(a_view_writes_zero_only_when_it_is_told_to)
{
    LOCAL_BUF(out);
    struct span bytes = VIEW_WRITE(&out, daemon_start, .reached = 5, .id = 0, WITH(number, 0));
    ck_assert(span_equal(bytes, SPAN(0x08, 0, 0x18, 5)));
    struct daemon_start_view start = daemon_start_view(bytes);
    ck_assert(start.has_number && !start.has_id && start.reached == 5);
}

TEST(an_absent_field_of_a_view_has_its_default)
{
    ck_assert(publish_view(span_of("")).atomic);
    ck_assert_ptr_null(publish_view(span_of("")).stream.data);
}

TEST(the_three_readers_of_a_view_differ_in_what_they_refuse)
{
    struct start_list_view list;
    struct span cut_off = SPAN(0x08, 7, 0x12, 9, 1);
    struct span bytes_for_a_number = SPAN(0x0a, 1, 7);
    struct span bad_nested_message = SPAN(0x2a, 1, 0x08);
    ck_assert_uint_eq(start_list_view(cut_off).node, 7);
    ck_assert_int_eq(start_list_view_read(cut_off, &list), ERR_PROTOCOL);
    ck_assert_int_eq(start_list_view_read(bytes_for_a_number, &list), 0);
    ck_assert(!list.has_node);
    ck_assert_int_eq(start_list_view_check(bytes_for_a_number, &list), ERR_PROTOCOL);
    ck_assert_int_eq(start_list_view_read(bad_nested_message, &list), 0);
    ck_assert_int_eq(start_list_view_check(bad_nested_message, &list), ERR_PROTOCOL);
}

TEST(a_list_has_packed_and_single_numbers_but_not_the_fields_between_them)
{
    struct es_load_view load = es_load_view(SPAN(0x12, 2, 1, 2, 0x1a, 1, 1, 0x10, 3));
    uint64_t digits = 0;
    for (uint64_t number = 0; view_next_number(&load.queued, &number);) {
        digits = digits * 10 + number;
    }
    ck_assert_uint_eq(digits, 123);
    ck_assert_uint_eq(load.queued.count, 3);
}

TEST(a_loop_over_nested_messages_ends_at_break_and_leaves_the_list_whole)
{
    LOCAL_BUF(out);
    for (uint64_t id = 1; id <= 3; id++) {
        VIEW_WRITE(&out, start_list, WITH_MESSAGE(starts, daemon_start, .id = id));
    }
    struct start_list_view list = start_list_view(buf_span(&out));
    uint64_t digits = 0;
    for (uint64_t last = 2; last <= 3; last++) {
        VIEW_EACH (daemon_start, start, list.starts) {
            digits = digits * 10 + start.id;
            if (start.id == last) {
                break;
            }
        }
    }
    ck_assert_uint_eq(digits, 12123);
    ck_assert_uint_eq(daemon_start_view(view_last_bytes(list.starts)).id, 3);
}

TEST(of_a_oneof_only_the_last_field_is_written_again)
{
    LOCAL_BUF(out);
    struct expect_view expect = expect_view(SPAN(0x10, 1, 0x08, 9));
    ck_assert(span_equal(expect_view_write(&out, &expect), SPAN(0x08, 9)));
}

TEST(the_items_of_several_lists_come_in_the_order_in_which_they_were_written)
{
    /* A deleted group, the revision, a deleted stream, a packed one, and another group. */
    struct span bytes = SPAN(0x38, 1, 0x08, 9, 0x28, 2, 0x2a, 1, 8, 0x38, 3);
    struct catalog_changes_view changes = catalog_changes_view(bytes);
    uint64_t digits = 0;
    VIEW_EACH_ITEM (catalog_changes, item, &changes) {
        digits = digits * 10 + (item.list != NULL ? item.number : 0);
        ck_assert((item.list == &changes.streams_deleted) == (digits == 12));
        ck_assert((item.mistyped == &changes.streams_deleted) == (digits == 120));
    }
    ck_assert_uint_eq(digits, 1203);
}
