/* The journal with damaged files: acknowledged entries are returned or reported as corrupt, wrong
 * data is never returned, and only data that was never acknowledged is removed. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/base/bytes.h"
#include "common/base/crc32c.h"
#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/rand.h"
#include "common/store/fs.h"
#include "common/store/journal.h"
#include "common/store/journal_format.h"
#include "tests/lib/test.h"
#include "tests/unit/common/store/journal_lib.h"

static struct seen seen;
static struct seen again;

enum { FRAME_100 = 184, FIRST = JOURNAL_FILE_HEADER_BYTES };

/* Change bytes of a file. */
static void damage(const char *dir, const char *name, size_t at, const void *data, size_t size)
{
    size_t total = 0;
    uint8_t *bytes = lib_load(dir, name, &total);
    ck_assert_uint_le(at + size, total);
    memcpy(bytes + at, data, size);
    lib_save(dir, name, bytes, total);
    mem_free(bytes);
}

static void flip(const char *dir, const char *name, size_t at)
{
    size_t total = 0;
    uint8_t *bytes = lib_load(dir, name, &total);
    bytes[at] ^= 0x10;
    lib_save(dir, name, bytes, total);
    mem_free(bytes);
}

/* The offset of the mark that follows ten entries. */
static const size_t MARK = FIRST + 10 * FRAME_100;

/* Write ten entries of 100 bytes to file 1 and close it properly. If the writer was idle for a
 * moment before, there are two marks: leave only one. */
static void make_ten(const char *dir)
{
    const uint8_t zeros[JOURNAL_FRAME_BYTES] = {0};
    struct journal *journal = lib_open(dir, NULL);
    lib_fill(journal, 1, 1, 10, 100);
    journal_close(&journal);
    damage(dir, "0000000001.jnl", MARK + JOURNAL_FRAME_BYTES, zeros, sizeof(zeros));
}

TEST(damage_below_durable_upto_is_reported_and_read_around)
{
    const char *dir = test_folder();
    make_ten(dir);
    flip(dir, "0000000001.jnl", FIRST + 3 * FRAME_100 + 100); /* in the payload of index 4 */
    struct journal *journal CLOSED_BY(journal_close) = lib_open(dir, &seen);
    ck_assert_uint_eq(seen.corrupt_count, 1);
    ck_assert(seen.corrupt[0].is_known);
    ck_assert_uint_eq(seen.corrupt[0].group, 1);
    ck_assert_uint_eq(seen.corrupt[0].index, 4);
    ck_assert_uint_eq(seen.corrupt[0].position, UINT64_C(1) << 32 | (FIRST + 3 * FRAME_100));
    ck_assert_uint_eq(seen.corrupt[0].bytes, FRAME_100);
    ck_assert_uint_eq(seen.recovery.torn_bytes, 0);
    ck_assert_uint_eq(lib_count_group(journal, &seen, 1), 9);
    /* New entries go to another file, and the damage is reported again at the next start. */
    lib_fill(journal, 1, 11, 1, 100);
    journal_close(&journal);
    journal = lib_open(dir, &again);
    ck_assert_uint_eq(again.corrupt_count, 1);
    ck_assert_uint_eq(again.corrupt[0].position, seen.corrupt[0].position);
    ck_assert_uint_eq(lib_count_group(journal, &again, 1), 10);
    ck_assert_uint_eq(again.extents[again.extent_count - 1].position >> 32, 2);
}

TEST(the_last_acknowledged_entry_is_covered_by_the_closing_mark)
{
    for (size_t at = 0; at < 2; at++) {
        const char *dir = test_folder();
        make_ten(dir);
        flip(dir, "0000000001.jnl", FIRST + 9 * FRAME_100 + (at == 0 ? 20 : 100));
        struct journal *journal = lib_open(dir, &seen);
        ck_assert_uint_eq(seen.corrupt_count, 1);
        ck_assert_int_eq(seen.corrupt[0].is_known, at == 1);
        ck_assert_uint_eq(seen.recovery.torn_bytes, 0);
        ck_assert_uint_eq(lib_count_group(journal, &seen, 1), 9);
        journal_close(&journal);
    }
}

static bool marked(void *ud)
{
    size_t size = 0;
    uint8_t *bytes = lib_load(ud, "0000000001.jnl", &size);
    bool is_there = bytes[MARK + 5] == JOURNAL_MARK;
    mem_free(bytes);
    return is_there;
}

TEST(going_idle_writes_one_mark_and_no_more)
{
    char dir[128];
    (void) snprintf(dir, sizeof(dir), "%s", test_folder());
    struct journal *journal CLOSED_BY(journal_close) = lib_open(dir, NULL);
    lib_fill(journal, 1, 1, 10, 100);
    ck_assert(lib_eventually(marked, dir));
    /* The idle journal must not have written a second mark: the next entry follows directly after
     * the first one. */
    lib_fill(journal, 1, 11, 1, 100);
    size_t size = 0;
    uint8_t *bytes = lib_load(dir, "0000000001.jnl", &size);
    ck_assert_int_eq(bytes[MARK + JOURNAL_FRAME_BYTES + 5], JOURNAL_ENTRY);
    mem_free(bytes);
}

/* The same as make_ten, but only the closing mark shows that the entries were synced. */
static void make_ten_unnoted(const char *dir)
{
    make_ten(dir);
    lib_save(dir, "0000000001.begun", "", 0);
}

TEST(a_torn_tail_is_cut_and_kept_in_trash)
{
    const char *dir = test_folder();
    make_ten_unnoted(dir);
    /* As if the tenth entry had never been synced: there is no mark after it, and its end was not
     * written. */
    uint8_t zeros[200] = {0};
    damage(dir, "0000000001.jnl", MARK, zeros, JOURNAL_FRAME_BYTES);
    damage(dir, "0000000001.jnl", MARK - 50, zeros, 50);
    struct journal *journal CLOSED_BY(journal_close) = lib_open(dir, &seen);
    ck_assert_uint_eq(seen.corrupt_count, 0);
    ck_assert_uint_ge(seen.recovery.torn_bytes, FRAME_100);
    ck_assert_uint_eq(lib_count_group(journal, &seen, 1), 9);
    char name[64];
    (void) snprintf(name, sizeof(name), "trash/torn-0000000001-%d", FIRST + 9 * FRAME_100);
    ck_assert(lib_exists(dir, name));
    lib_fill(journal, 1, 10, 1, 100);
    journal_close(&journal);
    journal = lib_open(dir, &again);
    ck_assert_uint_eq(again.recovery.torn_bytes, 0);
    ck_assert_uint_eq(again.corrupt_count, 0);
    ck_assert_uint_eq(lib_count_group(journal, &again, 1), 10);
}

TEST(the_same_damage_is_corruption_if_a_second_mark_follows)
{
    char dir[256];
    const uint8_t zeros[50 + JOURNAL_FRAME_BYTES] = {0};
    (void) snprintf(dir, sizeof(dir), "%s", test_folder());
    struct journal *journal CLOSED_BY(journal_close) = lib_open(dir, NULL);
    lib_fill(journal, 1, 1, 10, 100);
    ck_assert(lib_eventually(marked, dir));
    journal_close(&journal);
    lib_save(dir, "0000000001.begun", "", 0);
    damage(dir, "0000000001.jnl", MARK - 50, zeros, sizeof(zeros));
    journal = lib_open(dir, &seen);
    ck_assert_uint_eq(seen.corrupt_count, 1);
}

/* A snapshot of a running node may have a torn tail. The new file that follows must not make it
 * look as if it had reached more than the original. */
TEST(the_written_end_is_what_recovery_has_found_until_something_is_written)
{
    const char *dir = test_folder();
    uint8_t zeros[400] = {0}; /* also for the mark of a writer that was idle */
    make_ten(dir);
    struct journal *journal CLOSED_BY(journal_close) = lib_open(dir, NULL);
    uint64_t original = journal_written_upto(journal);
    journal_close(&journal);
    damage(dir, "0000000001.jnl", MARK - 50, zeros, sizeof(zeros));
    lib_save(dir, "0000000001.begun", "", 0);
    journal = lib_open(dir, NULL);
    uint64_t torn = journal_written_upto(journal);
    ck_assert_uint_gt(journal_durable_upto(journal), original);
    ck_assert_uint_lt(torn, original);
    journal_close(&journal);
    journal = lib_open(dir, NULL);
    ck_assert_uint_ge(journal_written_upto(journal), torn);
    lib_fill(journal, 1, 10, 1, 100);
    ck_assert_uint_eq(journal_written_upto(journal), journal_durable_upto(journal));
}

TEST(intact_frames_behind_a_torn_one_go_with_it)
{
    const char *dir = test_folder();
    make_ten_unnoted(dir); /* all in one round, so no frame proves that another one is durable */
    uint8_t zeros[JOURNAL_FRAME_BYTES] = {0};
    damage(dir, "0000000001.jnl", MARK, zeros, sizeof(zeros));
    flip(dir, "0000000001.jnl", FIRST + 4 * FRAME_100 + 100);
    struct journal *journal = lib_open(dir, &seen);
    ck_assert_uint_eq(seen.corrupt_count, 0);
    ck_assert_uint_ge(seen.recovery.torn_bytes, (size_t) 6 * FRAME_100);
    ck_assert_uint_eq(lib_count_group(journal, &seen, 1), 4);
    journal_close(&journal);
    /* Removed entries must not return when the index is missing, or the end mark is damaged. */
    lib_remove(dir, "0000000001.idx");
    journal = lib_open(dir, &again);
    ck_assert_uint_eq(lib_count_group(journal, &again, 1), 4);
    ck_assert_uint_eq(again.recovery.torn_bytes, 0);
    lib_fill(journal, 1, 5, 1, 100);
    journal_close(&journal);
    lib_remove(dir, "0000000001.idx");
    flip(dir, "0000000001.jnl", FIRST + 4 * FRAME_100 + 20);
    journal = lib_open(dir, &again);
    ck_assert_uint_eq(lib_count_group(journal, &again, 1), 5);
    ck_assert_uint_eq(again.corrupt_count, 1);
    journal_close(&journal);
}

TEST(one_damaged_file_header_is_replaced_by_its_copy)
{
    const char *dir = test_folder();
    make_ten(dir);
    flip(dir, "0000000001.jnl", 20);
    struct journal *journal CLOSED_BY(journal_close) = lib_open(dir, &seen);
    ck_assert_uint_eq(seen.corrupt_count, 0);
    ck_assert_uint_eq(lib_count_group(journal, &seen, 1), 10);
}

TEST(without_both_headers_the_frames_tell_the_salt)
{
    const char *dir = test_folder();
    make_ten(dir);
    flip(dir, "0000000001.jnl", 20);
    flip(dir, "0000000001.jnl", JOURNAL_HEADER_COPY_AT + 30);
    struct journal *journal CLOSED_BY(journal_close) = lib_open(dir, &seen);
    ck_assert_uint_eq(seen.corrupt_count, 1);
    ck_assert_uint_eq(seen.corrupt[0].position, UINT64_C(1) << 32);
    ck_assert_uint_eq(lib_count_group(journal, &seen, 1), 10);
    lib_fill(journal, 1, 11, 1, 100);
    journal_close(&journal);
    journal = lib_open(dir, &again);
    ck_assert_uint_eq(again.corrupt_count, 1);
    ck_assert_uint_eq(lib_count_group(journal, &again, 1), 11);
}

TEST(a_file_of_garbage_is_reported_whole_and_stays)
{
    const char *dir = test_folder();
    make_ten(dir);
    size_t size = 0;
    uint8_t *bytes = lib_load(dir, "0000000001.jnl", &size);
    for (size_t i = 0; i < size; i++) {
        bytes[i] = (uint8_t) (i * 31 + (i >> 7));
    }
    lib_save(dir, "0000000001.jnl", bytes, size);
    struct journal *journal = lib_open(dir, &seen);
    ck_assert_uint_eq(seen.corrupt_count, 1);
    ck_assert_uint_eq(seen.corrupt[0].position, UINT64_C(1) << 32);
    ck_assert_uint_eq(seen.corrupt[0].bytes, size);
    lib_fill(journal, 1, 1, 1, 100);
    journal_close(&journal);
    size_t size_after = 0;
    uint8_t *after = lib_load(dir, "0000000001.jnl", &size_after);
    ck_assert_uint_eq(size_after, size);
    ck_assert_int_eq(memcmp(bytes, after, size), 0);
    mem_free(bytes);
    mem_free(after);
}

/* Fill three files with entries of one group. */
static void make_three_files(const char *dir)
{
    struct journal *journal = lib_open(dir, NULL);
    lib_fill(journal, 1, 1, 300, 9000);
    journal_close(&journal);
    ck_assert(lib_exists(dir, "0000000003.jnl"));
}

TEST(a_file_that_vanished_is_reported)
{
    const char *dir = test_folder();
    make_three_files(dir);
    lib_remove(dir, "0000000002.jnl");
    struct journal *journal CLOSED_BY(journal_close) = lib_open(dir, &seen);
    ck_assert_uint_eq(seen.corrupt_count, 1);
    ck_assert_uint_eq(seen.corrupt[0].position, UINT64_C(2) << 32);
    ck_assert_uint_eq(seen.corrupt[0].bytes, LIB_FILE_BYTES);
    ck_assert_uint_gt(lib_count_group(journal, &seen, 1), 150);
    lib_fill(journal, 1, 301, 1, 100);
}

TEST(a_lone_file_with_a_far_number_is_one_gap)
{
    const char *dir = test_folder();
    make_ten(dir);
    size_t size = 0;
    uint8_t *bytes = lib_load(dir, "0000000001.jnl", &size);
    lib_save(dir, "4000000000.jnl", bytes, size);
    mem_free(bytes);
    struct journal *journal CLOSED_BY(journal_close) = lib_open(dir, &seen);
    ck_assert_uint_eq(lib_count_group(journal, &seen, 1), 10);
    ck_assert_uint_ge(seen.corrupt_count, 2);
    lib_fill(journal, 1, 11, 1, 100);
}

TEST(a_released_file_of_garbage_leaves_no_gap)
{
    const char *dir = test_folder();
    make_three_files(dir);
    size_t size = 0;
    uint8_t *bytes = lib_load(dir, "0000000002.jnl", &size);
    memset(bytes, 0x77, size);
    lib_save(dir, "0000000002.jnl", bytes, size);
    lib_remove(dir, "0000000002.idx");
    mem_free(bytes);
    struct journal *journal CLOSED_BY(journal_close) = lib_open(dir, &seen);
    ck_assert_uint_eq(seen.corrupt_count, 1);
    struct extent extent = {.group = 1,
                            .position = UINT64_C(2) << 32 | FIRST,
                            .bytes = 9080,
                            .first_index = 1,
                            .last_index = 1};
    uint64_t at = 0;
    ck_assert_int_eq(lib_read_extent(journal, &extent, &at), ERR_CORRUPT);
    journal_release_before(journal, journal_durable_upto(journal));
    journal_close(&journal);
    ck_assert(!lib_exists(dir, "0000000001.jnl"));
    ck_assert(!lib_exists(dir, "0000000002.jnl"));
    journal = lib_open(dir, &seen);
    ck_assert_uint_eq(seen.corrupt_count, 0);
}

TEST(the_last_number_of_all_files_is_an_error_not_a_crash)
{
    const char *dir = test_folder();
    struct journal_options options = lib_options(dir);
    struct journal *journal = NULL;
    lib_save(dir, "4294967295.jnl", "x", 1);
    ck_assert_int_eq(lib_try_open(&options, &seen, &journal), ERR_STORAGE_FULL);
    ck_assert_uint_eq(seen.corrupt_count, 1);
}

TEST(damage_behind_an_index_is_found_when_reading)
{
    const char *dir = test_folder();
    make_three_files(dir);
    flip(dir, "0000000001.jnl", FIRST + 5 * 9080 + 4000);
    struct journal *journal = lib_open(dir, &seen);
    ck_assert_uint_eq(seen.corrupt_count, 0);
    uint64_t corrupt_at = 0;
    ck_assert_int_eq(lib_read_extent(journal, &seen.extents[0], &corrupt_at), ERR_CORRUPT);
    ck_assert_uint_eq(corrupt_at, UINT64_C(1) << 32 | (FIRST + 5 * 9080));
    journal_close(&journal);
    /* The result is the same when the file must be scanned. */
    lib_remove(dir, "0000000001.idx");
    journal = lib_open(dir, &seen);
    ck_assert_uint_eq(seen.corrupt_count, 1);
    ck_assert_uint_eq(seen.corrupt[0].index, 6);
    ck_assert_uint_eq(lib_count_group(journal, &seen, 1), 299);
    journal_close(&journal);
    ck_assert(!lib_exists(dir, "0000000001.idx"));
}

TEST(a_damaged_end_of_a_full_file_is_corruption)
{
    const char *dir = test_folder();
    make_three_files(dir);
    size_t size = 0;
    uint8_t *bytes = lib_load(dir, "0000000001.jnl", &size);
    memset(bytes + size / 2, 0, size - size / 2);
    lib_save(dir, "0000000001.jnl", bytes, size);
    mem_free(bytes);
    lib_remove(dir, "0000000001.idx");
    struct journal *journal CLOSED_BY(journal_close) = lib_open(dir, &seen);
    const struct seen_corrupt *last = &seen.corrupt[seen.corrupt_count - 1];
    ck_assert_uint_ge(seen.corrupt_count, 1);
    ck_assert_uint_eq(last->position >> 32, 1);
    ck_assert_uint_eq(last->position + last->bytes, (UINT64_C(1) << 32) + size);
}

TEST(a_file_cut_short_is_corruption)
{
    const char *dir = test_folder();
    make_three_files(dir);
    size_t size = 0;
    uint8_t *bytes = lib_load(dir, "0000000002.jnl", &size);
    lib_save(dir, "0000000002.jnl", bytes, size / 3);
    mem_free(bytes);
    struct journal *journal CLOSED_BY(journal_close) = lib_open(dir, &seen);
    ck_assert_uint_ge(seen.corrupt_count, 1);
    ck_assert_uint_eq(seen.corrupt[0].position >> 32, 2);
}

TEST(a_newer_version_is_refused)
{
    const char *dir = test_folder();
    make_ten(dir);
    uint8_t block[JOURNAL_FILE_HEADER_BYTES];
    struct journal_file_header header = {.seq = 1, .salt = 5, .file_bytes = LIB_FILE_BYTES};
    journal_file_header_put(&header, block);
    ck_assert_int_eq(journal_file_header_get(block, &header), 0);
    /* The header has a newer version, and a correct checksum. */
    bytes_put_u32(block + 8, JOURNAL_VERSION_MAX + 1);
    bytes_put_u32(block + 52, crc32c_extend(0, span_make(block, 52)));
    damage(dir, "0000000001.jnl", 0, block, 2048);
    struct journal_options options = lib_options(dir);
    struct journal *journal = NULL;
    ck_assert_int_eq(lib_try_open(&options, &seen, &journal), ERR_BAD_FORMAT);
    ck_assert_ptr_null(journal);
}

/* --- flipping each bit --- */

enum { SMALL_BYTES = 8192, SMALL_ENTRIES = 12, SMALL_CONTROLS = 2 };

/* Make a journal of one small file, with two groups, control entries and several rounds.
 * `is_fresh`: the file is used for the first time. */
static void make_small(const char *dir, bool is_fresh)
{
    struct journal *journal = lib_open(dir, NULL);
    for (uint64_t i = 1; i <= 6; i++) {
        struct lib_done done = {0};
        ck_assert_int_eq(lib_append(journal, 1, i, (size_t) i * 9), 0);
        ck_assert_int_eq(lib_append(journal, 2, i, 40), 0);
        unsigned count = 2;
        if (i == 2 || i == 5) {
            ck_assert_int_eq(lib_append_control(journal, JOURNAL_HARD_STATE, 2, 0, 20), 0);
            count++;
        }
        journal_submit(journal);
        lib_wait(journal, &done, count);
    }
    journal_close(&journal);
    size_t size = 0;
    uint8_t *bytes = lib_load(dir, "0000000001.jnl", &size);
    struct journal_file_header header;
    ck_assert_int_eq(journal_file_header_get(bytes, &header), 0);
    header.file_bytes = SMALL_BYTES;
    header.is_fresh = is_fresh;
    journal_file_header_put(&header, bytes);
    if (!is_fresh) {
        memset(bytes + 7000, 0x5a, SMALL_BYTES - 7000); /* bytes from an earlier use of the file */
    }
    lib_save(dir, "0000000001.jnl", bytes, SMALL_BYTES);
    mem_free(bytes);
    lib_remove(dir, "reserve");
}

/* Open the journal, count the entries, and compare every payload. */
static void look(const char *dir, unsigned *ret_entries)
{
    struct journal_options options = lib_options(dir);
    struct journal *journal CLOSED_BY(journal_close) = NULL;
    options.read_only = true;
    ck_assert(lib_try_open(&options, &seen, &journal) == 0);
    *ret_entries = 0;
    for (size_t i = 0; i < seen.extent_count; i++) {
        uint64_t at = 0;
        int result = lib_read_extent(journal, &seen.extents[i], &at);
        ck_assert(result > 0);
        *ret_entries += (unsigned) result;
    }
}

static void flip_every_bit(const char *dir)
{
    char path[300];
    uint8_t bytes[SMALL_BYTES];
    (void) snprintf(path, sizeof(path), "%s/0000000001.jnl", dir);
    int fd = open(path, O_RDWR);
    ck_assert(fd >= 0);
    ck_assert(pread(fd, bytes, sizeof(bytes), 0) == SMALL_BYTES);
    unsigned entries = 0;
    look(dir, &entries);
    ck_assert(entries == SMALL_ENTRIES);
    ck_assert(seen.control_count == SMALL_CONTROLS);
    ck_assert(seen.corrupt_count == 0);
    unsigned reported = 0;
    /* A sanitizer sees at least one flip in each byte; `make unsanitized` tries all. */
    unsigned stride = test_slowness() > 1 ? 7 : 1;
    for (unsigned bit = 0; bit < SMALL_BYTES * 8; bit += stride) {
        uint8_t flipped = (uint8_t) (bytes[bit / 8] ^ 1u << bit % 8);
        ck_assert(pwrite(fd, &flipped, 1, bit / 8) == 1);
        look(dir, &entries);
        if (seen.corrupt_count == 0 &&
            (entries != SMALL_ENTRIES || seen.control_count != SMALL_CONTROLS)) {
            ck_abort_msg("bit %u lost something silently", bit);
        }
        reported += seen.corrupt_count != 0;
        ck_assert(pwrite(fd, &bytes[bit / 8], 1, bit / 8) == 1);
    }
    /* At least each bit in the headers of entries and control entries must be reported. */
    ck_assert(reported > (SMALL_ENTRIES + SMALL_CONTROLS) * JOURNAL_FRAME_BYTES * 8 / stride);
    (void) close(fd);
}

TEST_WITHIN(every_flipped_bit_is_harmless_or_reported, 60)
{
    const char *dir = test_folder();
    make_small(dir, true);
    flip_every_bit(dir);
}

TEST_WITHIN(every_flipped_bit_of_a_recycled_file_is_harmless_or_reported, 60)
{
    const char *dir = test_folder();
    make_small(dir, false);
    flip_every_bit(dir);
}

TEST_WITHIN(every_flipped_bit_of_an_index_is_harmless, 60)
{
    const char *dir = test_folder();
    struct journal *journal = lib_open(dir, NULL);
    lib_fill(journal, 1, 1, 200, 9000);
    journal_close(&journal);
    journal = lib_open(dir, &seen);
    uint64_t expected = lib_count_group(journal, &seen, 1);
    ck_assert_uint_eq(expected, 200);
    journal_close(&journal);
    size_t size = 0;
    uint8_t *bytes = lib_load(dir, "0000000001.idx", &size);
    struct journal_options options = lib_options(dir);
    options.read_only = true;
    for (size_t bit = 0; bit < size * 8; bit += 7) {
        bytes[bit / 8] ^= (uint8_t) (1u << bit % 8);
        lib_save(dir, "0000000001.idx", bytes, size);
        bytes[bit / 8] ^= (uint8_t) (1u << bit % 8);
        ck_assert_int_eq(lib_try_open(&options, &again, &journal), 0);
        ck_assert_uint_eq(again.extent_count, seen.extent_count);
        ck_assert_uint_eq(again.corrupt_count, 0);
        ck_assert_uint_ge(again.recovery.files_scanned, 2);
        journal_close(&journal);
    }
    mem_free(bytes);
}

/* --- checking single files --- */

struct checked {
    unsigned frames;
    unsigned damaged;
    uint64_t last; /* index of the last damaged entry with an intact header */
};

static int checked_on_frame(void *ud, const struct journal_entry *entry, uint64_t position,
                            uint32_t frame_bytes)
{
    struct checked *self = ud;
    (void) position;
    (void) frame_bytes;
    ck_assert(lib_payload_is_right(entry->group, entry->index, entry->payload.bytes));
    self->frames++;
    return 0;
}

static void checked_on_corrupt(void *ud, uint64_t position, uint64_t bytes,
                               const struct journal_entry *known)
{
    struct checked *self = ud;
    ck_assert_uint_eq(position >> 32, 1);
    ck_assert_uint_gt(bytes, 0);
    self->damaged++;
    self->last = known != NULL ? known->index : 0;
}

static struct checked check_file(const char *dir, const struct fs_ops *ops, uint64_t seq)
{
    struct checked checked = {0};
    struct journal_walker walker = {checked_on_frame, checked_on_corrupt, &checked};
    int dir_fd = fs_open_dir(dir);
    ck_assert_int_eq(journal_check_file(dir_fd, ops, seq, &walker), 0);
    ck_assert_int_eq(close(dir_fd), 0);
    return checked;
}

enum { BIG_BYTES = 1000, BIG_COUNT = 1500 }; /* more than one file */

static void fill_two_files(const char *dir)
{
    struct journal *journal CLOSED_BY(journal_close) = lib_open(dir, NULL);
    lib_fill(journal, 1, 1, BIG_COUNT, BIG_BYTES);
}

TEST(each_damaged_byte_of_a_full_file_is_found)
{
    const char *dir = test_folder();
    fill_two_files(dir);
    size_t size = 0;
    uint8_t *index = lib_load(dir, "0000000001.idx", &size);
    uint32_t end = bytes_get_u32(index + 12);
    mem_free(index);
    unsigned frames = check_file(dir, NULL, 1).frames;
    ck_assert_uint_eq(check_file(dir, NULL, 1).damaged, 0);
    ck_assert_uint_eq(frames + check_file(dir, NULL, 2).frames, BIG_COUNT);
    struct prng random;
    prng_init(&random, 7);
    uint8_t *bytes = lib_load(dir, "0000000001.jnl", &size);
    for (unsigned i = 0; i < 100; i++) {
        uint32_t at = FIRST + (uint32_t) prng_below(&random, end - FIRST);
        at = i == 0 ? end - 1 : i == 1 ? FIRST : at; /* the end mark; the first frame */
        bytes[at] ^= 0x10;
        lib_save(dir, "0000000001.jnl", bytes, size);
        struct checked checked = check_file(dir, NULL, 1);
        ck_assert_msg(checked.damaged == 1, "byte %u", (unsigned) at);
        ck_assert_uint_ge(checked.frames + 1, frames);
        bytes[at] ^= 0x10;
    }
    lib_save(dir, "0000000001.jnl", bytes, size / 2);
    ck_assert_uint_eq(check_file(dir, NULL, 1).damaged, 1);
    mem_free(bytes);
}

static ssize_t pread_with_bad_sector(void *ud, int fd, void *data, size_t size, uint64_t position)
{
    const uint64_t *bad = ud;
    if (position < *bad + 4096 && position + size > *bad) {
        errno = EIO;
        return -1;
    }
    return pread(fd, data, size, (off_t) position);
}

TEST(only_the_entries_in_a_bad_sector_are_damaged)
{
    const char *dir = test_folder();
    uint64_t bad = UINT64_C(100) * 4096;
    struct fs_ops ops = {.pread = pread_with_bad_sector, .ud = &bad};
    fill_two_files(dir);
    unsigned frames = check_file(dir, NULL, 1).frames;
    struct checked checked = check_file(dir, &ops, 1);
    ck_assert_uint_ge(checked.damaged, 1);
    ck_assert_uint_ge(checked.frames + 6, frames);
    ck_assert_uint_lt(checked.frames, frames);
}

enum { SECTOR = 4096, KILLED_COUNT = 40 };

static bool is_gone(void *path)
{
    return access(path, F_OK) != 0;
}

/* Wait until the files are gone, too: a copy of the folder that is made meanwhile has gaps. */
static void release_full_files(struct journal *journal, const char *dir)
{
    uint64_t position = journal_durable_upto(journal);
    char last[256];
    (void) snprintf(last, sizeof(last), "%s/%010u.jnl", dir, (unsigned) (position >> 32) - 1);
    ck_assert(!is_gone(last));
    journal_release_before(journal, position);
    ck_assert(lib_eventually(is_gone, last));
}

/* Write KILLED_COUNT entries, and copy the folder while the journal is open, as a killed process
 * leaves it. `is_reused`: their file has entries of an earlier use, too. */
static void make_killed(const char *running, const char *killed, bool is_reused)
{
    struct journal *journal CLOSED_BY(journal_close) = lib_open(running, NULL);
    if (is_reused) {
        lib_fill(journal, 2, 1, 4 * BIG_COUNT, BIG_BYTES);
        release_full_files(journal, running);
        lib_fill(journal, 2, 4 * BIG_COUNT + 1, 2 * BIG_COUNT, BIG_BYTES);
    }
    lib_fill(journal, 1, 1, KILLED_COUNT, BIG_BYTES);
    lib_copy_dir(running, killed);
}

static uint64_t corrupt_bytes(const struct seen *found)
{
    uint64_t bytes = 0;
    for (size_t i = 0; i < found->corrupt_count; i++) {
        bytes += found->corrupt[i].bytes;
    }
    return bytes;
}

/* A disk may fail for a moment, so everything must be there when it works again. */
static void check_bad_sectors(bool is_reused)
{
    char running[200];
    char killed[200];
    (void) snprintf(running, sizeof(running), "%s", test_folder());
    (void) snprintf(killed, sizeof(killed), "%s", test_folder());
    make_killed(running, killed, is_reused);
    const char *dir = test_folder();
    struct journal_options options = lib_options(dir);
    lib_copy_dir(killed, dir);
    struct journal *journal = lib_open(dir, &seen);
    const struct extent last = seen.extents[seen.extent_count - 1];
    ck_assert_uint_eq(last.group, 1);
    journal_close(&journal);
    uint64_t bad = last.position & UINT32_MAX;
    for (uint64_t end = bad + last.bytes; bad < end; bad += SECTOR) {
        struct fs_ops ops = {.pread = pread_with_bad_sector, .ud = &bad};
        lib_empty_dir(dir);
        lib_copy_dir(killed, dir);
        options.ops = &ops;
        ck_assert_int_eq(lib_try_open(&options, &seen, &journal), 0);
        ck_assert_uint_ge(seen.corrupt_count, 1);
        ck_assert_uint_lt(corrupt_bytes(&seen), last.bytes);
        ck_assert_uint_eq(seen.recovery.torn_bytes, 0);
        lib_fill(journal, 3, 1, 1, 100);
        journal_close(&journal);
        journal = lib_open(dir, &seen);
        ck_assert_uint_eq(lib_count_group(journal, &seen, 1), KILLED_COUNT);
        ck_assert_uint_eq(lib_count_group(journal, &seen, 3), 1);
        journal_close(&journal);
    }
}

TEST_WITHIN(entries_in_a_bad_sector_are_reported_and_not_removed, 60)
{
    check_bad_sectors(false);
}

TEST_WITHIN(entries_in_a_bad_sector_of_a_reused_file_are_reported_and_not_removed, 60)
{
    check_bad_sectors(true);
}

TEST(a_bad_sector_after_the_last_entry_is_no_damage_and_not_written_to)
{
    const char *dir = test_folder();
    uint64_t bad = UINT64_C(100) * SECTOR;
    struct fs_ops ops = {.pread = pread_with_bad_sector, .ud = &bad};
    struct journal_options options = lib_options(dir);
    struct journal *journal = NULL;
    make_ten(dir);
    options.ops = &ops;
    for (unsigned i = 0; i < 2; i++) {
        ck_assert_int_eq(lib_try_open(&options, &seen, &journal), 0);
        ck_assert_uint_eq(seen.corrupt_count, 0);
        lib_fill(journal, 1, 11 + i, 1, 100);
        ck_assert_uint_ge(journal_durable_upto(journal) >> 32, 2);
        journal_close(&journal);
    }
    journal = lib_open(dir, &seen);
    ck_assert_uint_eq(lib_count_group(journal, &seen, 1), 12);
    journal_close(&journal);
}

TEST(a_file_whose_header_is_in_a_bad_sector_is_read)
{
    const char *dir = test_folder();
    uint64_t bad = 0;
    struct fs_ops ops = {.pread = pread_with_bad_sector, .ud = &bad};
    struct journal_options options = lib_options(dir);
    struct journal *journal CLOSED_BY(journal_close) = NULL;
    make_ten(dir);
    options.ops = &ops;
    ck_assert_int_eq(lib_try_open(&options, &seen, &journal), 0);
    ck_assert_uint_eq(seen.corrupt_count, 1);
    ck_assert_uint_eq(lib_count_group(journal, &seen, 1), 10);
}

/* Otherwise a disk that is not connected would seem to be a damaged journal. */
static ssize_t pread_of_dead_disk(void *ud, int fd, void *data, size_t size, uint64_t position)
{
    (void) ud, (void) fd, (void) data, (void) size, (void) position;
    errno = EIO;
    return -1;
}

TEST(a_journal_is_not_opened_if_the_disk_cannot_read_anything)
{
    const char *dir = test_folder();
    struct fs_ops ops = {.pread = pread_of_dead_disk};
    struct journal_options options = lib_options(dir);
    struct journal *journal = NULL;
    make_ten(dir);
    options.ops = &ops;
    ck_assert_int_eq(lib_try_open(&options, &seen, &journal), ERR_IO);
}

/* --- files that are cut short or missing --- */

static void cut(const char *dir, const char *name, size_t size)
{
    size_t total = 0;
    uint8_t *bytes = lib_load(dir, name, &total);
    lib_save(dir, name, bytes, size);
    mem_free(bytes);
}

/* Open the journal twice. Both times, the byte at this position must be in a corrupt range. */
static void expect_corrupt_at(const char *dir, uint64_t position)
{
    for (unsigned start = 0; start < 2; start++) {
        struct journal *journal CLOSED_BY(journal_close) = lib_open(dir, &seen);
        bool is_reported = false;
        for (size_t i = 0; i < seen.corrupt_count; i++) {
            is_reported |= position - seen.corrupt[i].position < seen.corrupt[i].bytes;
        }
        ck_assert(is_reported);
        ck_assert_uint_eq(seen.recovery.torn_bytes, 0);
        lib_fill(journal, 2, 1 + start, 1, 100);
    }
}

TEST(a_file_that_was_cut_within_its_frames_is_corrupt_and_not_torn)
{
    static const size_t sizes[] = {
        0, 100, FIRST, FIRST + 40, FIRST + 3 * FRAME_100, FIRST + 3 * FRAME_100 + 120};
    for (size_t i = 0; i < sizeof(sizes) / sizeof(sizes[0]); i++) {
        const char *dir = test_folder();
        make_ten(dir);
        cut(dir, "0000000001.jnl", sizes[i]);
        expect_corrupt_at(dir, (UINT64_C(1) << 32) + FIRST + 9 * FRAME_100);
    }
}

TEST(a_file_that_was_cut_behind_its_frames_has_lost_nothing)
{
    const char *dir = test_folder();
    make_ten(dir);
    cut(dir, "0000000001.jnl", FIRST + 10 * FRAME_100 + 400);
    for (unsigned start = 0; start < 3; start++) {
        struct journal *journal CLOSED_BY(journal_close) = lib_open(dir, &seen);
        ck_assert_uint_eq(seen.corrupt_count, 0);
        ck_assert_uint_eq(lib_count_group(journal, &seen, 1), 10 + 10 * start);
        lib_fill(journal, 1, 11 + 10 * start, 10, 100);
    }
}

static bool has_second_file(void *dir)
{
    return lib_exists(dir, "0000000002.jnl");
}

TEST(a_prepared_file_that_was_cut_short_has_lost_nothing)
{
    char dir[256];
    (void) snprintf(dir, sizeof(dir), "%s", test_folder());
    struct journal *journal CLOSED_BY(journal_close) = lib_open(dir, NULL);
    lib_fill(journal, 1, 1, 9, 100000);
    ck_assert(lib_eventually(has_second_file, dir));
    journal_close(&journal);
    cut(dir, "0000000002.jnl", 1000);
    journal = lib_open(dir, &seen);
    ck_assert_uint_eq(seen.corrupt_count, 0);
}

TEST(the_newest_file_is_missed_if_it_was_deleted)
{
    for (unsigned files = 1; files <= 2; files++) {
        const char *dir = test_folder();
        struct journal *journal = lib_open(dir, NULL);
        lib_fill(journal, 1, 1, files == 1 ? 1 : 12, 100000);
        journal_close(&journal);
        if (lib_exists(dir, "0000000003.jnl")) { /* a gap before it would show the loss, too */
            lib_remove(dir, "0000000003.jnl");
        }
        lib_remove(dir, files == 1 ? "0000000001.jnl" : "0000000002.jnl");
        expect_corrupt_at(dir, ((uint64_t) files << 32) + FIRST);
    }
}

static bool has_first_index(void *dir)
{
    return lib_exists(dir, "0000000001.idx");
}

/* No release would remove it, so it would raise an alarm for ever. */
TEST(the_index_of_a_missing_file_is_removed)
{
    char dir[256];
    (void) snprintf(dir, sizeof(dir), "%s", test_folder());
    struct journal *journal CLOSED_BY(journal_close) = lib_open(dir, NULL);
    lib_fill(journal, 1, 1, 12, 100000);
    ck_assert(lib_eventually(has_first_index, dir));
    journal_close(&journal);
    lib_remove(dir, "0000000001.jnl");
    journal = lib_open(dir, &seen);
    ck_assert(!has_first_index(dir));
}
