/* A wipe of the journal: afterwards no file has a byte of an earlier entry, and all later entries
 * are there. journal_crash_test.c has power losses during a wipe. */
#include <errno.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <sys/stat.h>

#include "common/base/str.h"
#include "common/store/journal.h"
#include "tests/lib/test.h"
#include "tests/unit/common/store/journal_lib.h"
#include "tests/unit/common/store/marks.h"

enum { MARKED_BYTES = 100000, MARKED_PER_FILE = LIB_FILE_BYTES / MARKED_BYTES };

static struct seen seen;

static void append_marked(struct journal *journal)
{
    static uint64_t index;
    uint64_t wseq = 0;
    struct payload *payload CLOSED_BY(payload_unref) = payload_new(MARKED_BYTES);
    marks_fill(payload_data(payload), MARKED_BYTES);
    index++;
    struct journal_entry entry = {.type = JOURNAL_ENTRY,
                                  .group = 1,
                                  .term = 1,
                                  .index = index,
                                  .base = index,
                                  .count = 1,
                                  .payload = slice_make(payload, payload_span(payload))};
    ck_assert_int_eq(journal_append(journal, &entry, &wseq), 0);
    slice_release(&entry.payload);
}

static void fill_marked(struct journal *journal, unsigned count)
{
    struct lib_done done = {0};
    for (unsigned i = 1; i <= count; i++) {
        append_marked(journal);
        journal_submit(journal);
        lib_wait(journal, &done, i);
    }
}

struct wanted_file {
    const char *dir, *name;
};

static bool exists(void *ud)
{
    const struct wanted_file *file = ud;
    return lib_exists(file->dir, file->name);
}

static void await_file(const char *dir, const char *name)
{
    ck_assert(lib_eventually(exists, &(struct wanted_file){dir, name}));
}

TEST(a_wipe_of_an_idle_journal_leaves_no_old_byte)
{
    const char *dir = test_folder();
    struct journal *journal CLOSED_BY(journal_close) = lib_open(dir, NULL);
    fill_marked(journal, 6 * MARKED_PER_FILE + 1);
    journal_release_before(journal, journal_durable_upto(journal));
    await_file(dir, "spare-3");
    fill_marked(journal, 2 * MARKED_PER_FILE + 2);
    await_file(dir, "0000000010.jnl"); /* the next file, made from a spare */
    ck_assert_int_eq(mkdir(STR_FORMAT(400, "%s/trash", dir), 0700), 0);
    lib_save(dir, "trash/torn-0000000001-4096", MARK, sizeof(MARK));

    ck_assert_uint_eq(journal_wipe_position(journal), 0);
    journal_wipe_begin(journal);
    uint64_t position = lib_await_wipe_position(journal);
    ck_assert_uint_eq(position, 11ULL << 32);
    ck_assert(!journal_wipe_finish(journal));
    ck_assert(marks_are_in(dir));
    lib_fill(journal, 2, 1, 5, 1000);
    lib_finish_wipe(journal, position);
    ck_assert_uint_eq(journal_wipe_position(journal), 0);
    ck_assert(!marks_are_in(dir));
    ck_assert(!lib_exists(dir, "0000000009.idx") && !lib_exists(dir, "0000000010.idx"));

    journal_close(&journal);
    journal = lib_open(dir, &seen);
    ck_assert_uint_eq(seen.corrupt_count, 0);
    ck_assert_uint_eq(lib_count_group(journal, &seen, 2), 5);
}

TEST(files_are_reused_again_after_a_wipe)
{
    const char *dir = test_folder();
    struct journal *journal CLOSED_BY(journal_close) = lib_open(dir, NULL);
    journal_wipe_begin(journal);
    lib_finish_wipe(journal, lib_await_wipe_position(journal));
    fill_marked(journal, 3 * MARKED_PER_FILE + 1);
    journal_release_before(journal, journal_durable_upto(journal));
    await_file(dir, "spare-1");
}

TEST(entries_that_are_queued_when_a_wipe_begins_lie_before_its_position)
{
    const char *dir = test_folder();
    struct journal *journal CLOSED_BY(journal_close) = lib_open(dir, NULL);
    struct lib_done done = {0};
    fill_marked(journal, MARKED_PER_FILE - 2);
    for (unsigned i = 0; i < 4; i++) {
        append_marked(journal);
    }
    journal_wipe_begin(journal);
    await_file(dir, "0000000002.jnl");
    journal_submit(journal);
    lib_wait(journal, &done, 4);
    uint64_t position = lib_await_wipe_position(journal);
    ck_assert_uint_eq(journal_file_of(done.last_position), 2);
    ck_assert_uint_eq(journal_file_of(position), 3);
    lib_finish_wipe(journal, position);
    ck_assert(!marks_are_in(dir));
}

TEST(a_second_wipe_starts_over_with_a_newer_file)
{
    const char *dir = test_folder();
    struct journal *journal CLOSED_BY(journal_close) = lib_open(dir, NULL);
    journal_wipe_begin(journal);
    uint64_t first = lib_await_wipe_position(journal);
    fill_marked(journal, 1);
    journal_release_before(journal, first);
    journal_wipe_begin(journal);
    uint64_t second = lib_await_wipe_position(journal);
    ck_assert_uint_gt(second, first);
    ck_assert(!journal_wipe_finish(journal));
    lib_finish_wipe(journal, second);
    ck_assert(!marks_are_in(dir));
}

/* The first files are larger than the later ones, and the owner writes small rounds itself. */
TEST(wipes_end_while_entries_keep_coming)
{
    const char *dir = test_folder();
    struct journal_options options = lib_options(dir);
    struct journal *journal CLOSED_BY(journal_close) = NULL;
    struct lib_done done = {0};
    options.file_bytes = UINT64_C(4) * LIB_FILE_BYTES;
    ck_assert_int_eq(lib_try_open(&options, NULL, &journal), 0);
    fill_marked(journal, 1);
    journal_close(&journal);
    journal = lib_open(dir, NULL);
    for (unsigned wipes = 0; wipes < 10; wipes++) {
        journal_wipe_begin(journal);
        while (!journal_wipe_finish(journal)) {
            unsigned count = done.count + 1;
            ck_assert_int_eq(lib_append(journal, 2, count, wipes % 2 == 0 ? 100 : 70000), 0);
            if (journal_submit_now(journal)) {
                (void) journal_poll(journal, lib_note_done, &done);
            }
            lib_wait(journal, &done, count);
            journal_release_before(journal, journal_wipe_position(journal));
        }
    }
    ck_assert_uint_eq(done.bad, 0);
    ck_assert(!marks_are_in(dir));
}

struct disk {
    atomic_bool is_full;
    atomic_uint refusals;
};

static int allocate(void *ud, int fd, uint64_t position, uint64_t size)
{
    struct disk *disk = ud;
    if (atomic_load(&disk->is_full)) {
        atomic_fetch_add(&disk->refusals, 1);
        errno = ENOSPC;
        return -1;
    }
    return fallocate(fd, 0, (off_t) position, (off_t) size);
}

static bool has_refused_twice(void *ud)
{
    struct disk *disk = ud;
    return atomic_load(&disk->refusals) >= 2;
}

TEST(a_wipe_waits_for_room_while_the_journal_takes_entries)
{
    const char *dir = test_folder();
    struct disk disk = {0};
    struct journal_options options = lib_options(dir);
    options.ops = &(struct fs_ops){.fallocate = allocate, .ud = &disk};
    struct journal *journal CLOSED_BY(journal_close) = NULL;
    ck_assert_int_eq(lib_try_open(&options, NULL, &journal), 0);
    fill_marked(journal, 1);
    atomic_store(&disk.is_full, true);
    journal_wipe_begin(journal);
    ck_assert(lib_eventually(has_refused_twice, &disk));
    lib_fill(journal, 2, 1, 3, 100);
    ck_assert(!journal_is_full(journal) && lib_exists(dir, "reserve"));
    ck_assert_uint_eq(journal_wipe_position(journal), 0);

    atomic_store(&disk.is_full, false);
    lib_finish_wipe(journal, lib_await_wipe_position(journal));
    ck_assert(!marks_are_in(dir));
}
