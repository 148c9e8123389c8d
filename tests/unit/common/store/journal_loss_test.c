/* The journal notices a loss that leaves no trace in its frames: a file that is deleted while it is
 * open, and zeros in the place of the last frames. */
#include "common/store/journal.h"

#include <stdio.h>
#include <string.h>

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/store/journal_format.h"
#include "tests/lib/test.h"
#include "tests/unit/common/store/journal_lib.h"

static struct seen seen;

enum { FRAME_100 = 184, FIRST = JOURNAL_FILE_HEADER_BYTES, LARGE = 100000 };

/* Write ten entries, then put zeros over the first file from this byte on. */
static void fill_and_zero(const char *dir, size_t from)
{
    size_t size = 0;
    struct journal *journal = lib_open(dir, NULL);
    lib_fill(journal, 1, 1, 10, 100);
    journal_close(&journal);
    uint8_t *bytes = lib_load(dir, "0000000001.jnl", &size);
    memset(bytes + from, 0, size - from);
    lib_save(dir, "0000000001.jnl", bytes, size);
    mem_free(bytes);
}

TEST(zeros_in_the_place_of_the_last_entries_are_corruption)
{
    static const size_t places[] = {FIRST, FIRST + 3 * FRAME_100, FIRST + 9 * FRAME_100 + 120};
    for (size_t i = 0; i < sizeof(places) / sizeof(places[0]); i++) {
        const char *dir = test_folder();
        fill_and_zero(dir, places[i]);
        for (unsigned start = 0; start < 2; start++) {
            struct journal *journal CLOSED_BY(journal_close) = lib_open(dir, &seen);
            ck_assert_uint_eq(seen.corrupt_count, 1);
            ck_assert_uint_eq(seen.corrupt[0].position + seen.corrupt[0].bytes,
                              (UINT64_C(1) << 32) + FIRST + 10 * FRAME_100);
            ck_assert_uint_eq(seen.recovery.torn_bytes, 0);
            lib_fill(journal, 2, 1 + start, 1, 100);
        }
    }
}

TEST(neither_a_lost_mark_nor_a_damaged_note_of_the_end_is_corruption)
{
    const char *dir = test_folder();
    size_t size = 0;
    fill_and_zero(dir, FIRST + 10 * FRAME_100);
    uint8_t *note = lib_load(dir, "0000000001.begun", &size);
    for (unsigned start = 0; start < 2; start++) {
        struct journal *journal = lib_open(dir, &seen);
        ck_assert_uint_eq(seen.corrupt_count, 0);
        ck_assert_uint_eq(lib_count_group(journal, &seen, 1), 10);
        journal_close(&journal);
        note[1] |= 0x80;
        lib_save(dir, "0000000001.begun", note, size);
    }
    mem_free(note);
}

static void expect_failure(struct journal *journal, uint64_t index, size_t size)
{
    struct lib_done done = {0};
    ck_assert_int_eq(lib_append(journal, 1, index, size), 0);
    journal_submit(journal);
    lib_wait(journal, &done, 1);
    ck_assert_int_eq(done.last_error, ERR_POISONED);
}

TEST(nothing_is_acknowledged_in_a_deleted_file)
{
    const char *dir = test_folder();
    struct journal *journal CLOSED_BY(journal_close) = lib_open(dir, NULL);
    lib_fill(journal, 1, 1, 1, 100);
    lib_remove(dir, "0000000001.jnl");
    expect_failure(journal, 2, 100);
}

static bool has_second_file(void *dir)
{
    return lib_exists(dir, "0000000002.jnl");
}

TEST(a_prepared_file_that_was_deleted_is_not_begun)
{
    char dir[256];
    (void) snprintf(dir, sizeof(dir), "%s", test_folder());
    struct journal *journal CLOSED_BY(journal_close) = lib_open(dir, NULL);
    lib_fill(journal, 1, 1, 10, LARGE);
    ck_assert(lib_eventually(has_second_file, dir));
    lib_remove(dir, "0000000002.jnl");
    expect_failure(journal, 11, LARGE);
    journal_close(&journal);
    journal = lib_open(dir, &seen);
    ck_assert_uint_eq(seen.corrupt_count, 0);
    ck_assert_uint_eq(lib_count_group(journal, &seen, 1), 10);
}

TEST(the_entries_of_a_file_that_was_deleted_meanwhile_are_corrupt)
{
    const char *dir = test_folder();
    uint64_t corrupt_at = 0;
    struct journal *journal CLOSED_BY(journal_close) = lib_open(dir, NULL);
    lib_fill(journal, 1, 1, 10, 100);
    journal_close(&journal);
    journal = lib_open(dir, &seen);
    lib_remove(dir, "0000000001.jnl");
    ck_assert_int_eq(lib_read_extent(journal, &seen.extents[0], &corrupt_at), ERR_CORRUPT);
    ck_assert_uint_eq(corrupt_at, seen.extents[0].position);
}
