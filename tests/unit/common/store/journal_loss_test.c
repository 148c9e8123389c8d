/* The journal notices a loss that leaves no trace in its frames: a file that is deleted while it is
 * open, and zeros in the place of the last frames. */
#include "common/store/journal.h"

#include <errno.h>
#include <sched.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/base/bytes.h"
#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/str.h"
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

/* --- what a power loss leaves of the note --- */

static struct {
    _Atomic uint64_t position; /* in the note at its last sync */
    atomic_uint syncs, folder_syncs;
    atomic_bool hangs, fails;
} disk;

static int sync_note(void *ud, int fd)
{
    (void) ud;
    uint8_t bytes[sizeof(uint64_t)] = {0};
    FILE *note = fopen(STR_FORMAT(64, "/proc/self/fd/%d", fd), "re");
    if (note != NULL) {
        disk.position = fread(bytes, sizeof(bytes), 1, note) == 1 ? bytes_get_u64(bytes) : 0;
        (void) fclose(note);
    }
    disk.syncs++;
    while (disk.hangs) {
        (void) sched_yield();
    }
    errno = EIO;
    return disk.fails ? -1 : 0;
}

static int sync_folder(void *ud, int fd)
{
    (void) ud;
    disk.folder_syncs++;
    return fsync(fd);
}

static struct journal *open_watched(const char *dir)
{
    static const struct fs_ops ops = {.fdatasync = sync_note, .fsync = sync_folder};
    struct journal_options options = lib_options(dir);
    struct journal *journal = NULL;
    options.note_ops = &ops;
    memset(&disk, 0, sizeof(disk));
    ck_assert_int_eq(lib_try_open(&options, NULL, &journal), 0);
    return journal;
}

static bool is_noted(void *position)
{
    return disk.position >= *(uint64_t *) position && disk.folder_syncs != 0;
}

TEST_WITHIN(the_note_reaches_the_disk_when_idle_when_busy_and_at_the_close, 60)
{
    struct journal *journal = open_watched(test_folder());
    lib_fill(journal, 1, 1, 10, 100);
    uint64_t end = journal_durable_upto(journal);
    ck_assert(lib_eventually(is_noted, &end));
    disk.folder_syncs = 0;
    lib_fill(journal, 1, 11, 12, LARGE); /* the next file gives the note another name */
    end = journal_durable_upto(journal);
    for (uint64_t index = 1; !is_noted(&end); index++) {
        lib_fill(journal, 2, index, 1, 1);
    }
    lib_fill(journal, 3, 1, 1, 100);
    end = journal_durable_upto(journal);
    journal_close(&journal);
    ck_assert_uint_eq(disk.position, end);
}

TEST(entries_that_a_start_finds_behind_the_note_are_noted)
{
    const char *dir = test_folder();
    uint64_t end = journal_position(1, FIRST + 10 * FRAME_100);
    fill_and_zero(dir, LARGE);
    lib_remove(dir, "0000000001.begun");
    struct journal *journal CLOSED_BY(journal_close) = open_watched(dir);
    ck_assert(lib_eventually(is_noted, &end));
    ck_assert_uint_eq(disk.position, end);
}

static bool has_synced(void *count)
{
    return disk.syncs > *(unsigned *) count;
}

static bool is_poisoned(void *journal)
{
    return journal_is_poisoned(journal);
}

TEST_WITHIN(no_round_waits_for_the_sync_of_the_note_but_its_failure_is_final, 60)
{
    struct journal *journal CLOSED_BY(journal_close) = open_watched(test_folder());
    unsigned before = disk.syncs;
    disk.hangs = true;
    lib_fill(journal, 1, 1, 1, 100);
    ck_assert(lib_eventually(has_synced, &before));
    lib_fill(journal, 1, 2, 12, LARGE);
    disk.fails = true;
    disk.hangs = false;
    ck_assert(lib_eventually(is_poisoned, journal));
}
