/* small_file: no damage of one file changes what is read, and files of release 0.2.0 count. */
#include "tests/lib/test.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/base/err.h"
#include "common/run/small_file.h"
#include "common/store/fs.h"
#include "common/wire/pb.h"
#include "tests/lib/files.h"
#include "tests/lib/pb_find.h"

static const char MESSAGE[] = "\x12\x05"
                              "first"
                              "\x18\x07";
static const char OTHER_MESSAGE[] = "\x12\x05"
                                    "later";
static const char ID[] = "7c9e6679-7425-40de-944b-e07fc1f90ae7\n";
static const char OTHER_ID[] = "0f8fad5b-d9cb-469f-a165-70867728950e\n";

static void count_damage(void *ud, const char *name, const char *problem, const char *remedy)
{
    (void) name;
    (void) problem;
    (void) remedy;
    ++*(unsigned *) ud;
}

static void expect(const char *dir, const char *name, const char *content, unsigned damages)
{
    struct buf read CLOSED_BY(buf_release) = {0};
    unsigned found = 0;
    ck_assert_int_eq(small_file_load(dir, name, &read), 0);
    ck_assert_str_eq(buf_text(&read), content);
    small_files_check(dir, count_damage, &found);
    ck_assert_uint_eq(found, damages);
}

static void damage_everywhere(const char *name, const char *file, const char *content)
{
    const char *dir = test_folder();
    char path[300];
    struct buf bytes CLOSED_BY(buf_release) = {0};
    ck_assert_int_eq(fs_make_dirs(dir), 0);
    ck_assert_int_eq(small_file_save(dir, name, span_of(content)), 0);
    ck_assert_int_eq(fs_load(dir, file, 100, &bytes), 0);
    (void) snprintf(path, sizeof(path), "%s/%s", dir, file);
    for (size_t bit = 0; bit < 8 * bytes.size; bit++) {
        bytes.data[bit / 8] ^= (uint8_t) (1 << bit % 8);
        test_write(path, bytes.data, bytes.size);
        expect(dir, name, content, 1);
        bytes.data[bit / 8] ^= (uint8_t) (1 << bit % 8);
    }
    for (size_t size = 0; size < bytes.size; size++) {
        test_write(path, bytes.data, size);
        expect(dir, name, content, 1);
    }
    small_files_mend(dir);
    expect(dir, name, content, 0);
    ck_assert_int_eq(remove(path), 0);
    expect(dir, name, content, strcmp(name, file) == 0);
}

TEST(a_small_file_survives_any_flipped_bit_any_cut_and_its_removal)
{
    damage_everywhere("object-store", "object-store", MESSAGE);
    damage_everywhere("object-store", "object-store.copy", MESSAGE);
    damage_everywhere("disk-id", "disk-id", ID);
    damage_everywhere("disk-id", "disk-id.copy", ID);
}

TEST(a_small_file_of_an_earlier_release_wins_over_the_copy_and_gets_a_checksum)
{
    const char *dir = test_folder();
    ck_assert_int_eq(fs_make_dirs(dir), 0);
    ck_assert_int_eq(small_file_save(dir, "object-store", span_of(MESSAGE)), 0);
    ck_assert_int_eq(small_file_save(dir, "disk-id", span_of(ID)), 0);
    test_write_in(dir, "object-store", OTHER_MESSAGE);
    test_write_in(dir, "disk-id", OTHER_ID);
    expect(dir, "object-store", OTHER_MESSAGE, 0);
    expect(dir, "disk-id", OTHER_ID, 0);
    small_files_mend(dir);
    test_write_in(dir, "object-store", "");
    test_write_in(dir, "disk-id", "");
    expect(dir, "object-store", OTHER_MESSAGE, 2);
    expect(dir, "disk-id", OTHER_ID, 2);
}

TEST(an_earlier_release_reads_a_small_file_and_may_append_to_it)
{
    const char *dir = test_folder();
    struct buf bytes CLOSED_BY(buf_release) = {0};
    ck_assert_int_eq(fs_make_dirs(dir), 0);
    ck_assert_int_eq(small_file_save(dir, "disk-id", span_of(ID)), 0);
    ck_assert_int_eq(fs_load(dir, "disk-id", 100, &bytes), 0);
    ck_assert_str_eq(buf_text(&bytes), ID);
    buf_reset(&bytes);
    ck_assert_int_eq(small_file_save(dir, "logd-disks", span_of(OTHER_MESSAGE)), 0);
    ck_assert_int_eq(fs_load(dir, "logd-disks", 100, &bytes), 0);
    ck_assert(span_is(pb_find_bytes(buf_span(&bytes), 2), "later"));
    pb_append_varint(&bytes, 3, 7);
    ck_assert_int_eq(fs_save(dir, "logd-disks", buf_span(&bytes)), 0);
    expect(dir, "logd-disks",
           "\x12\x05"
           "later"
           "\x18\x07",
           0);
}

TEST(a_damaged_small_file_without_its_copy_is_refused)
{
    const char *dir = test_folder();
    struct buf bytes CLOSED_BY(buf_release) = {0};
    ck_assert_int_eq(fs_make_dirs(dir), 0);
    ck_assert_int_eq(small_file_save(dir, "node-key", span_of(MESSAGE)), 0);
    ck_assert_int_eq(fs_load(dir, "node-key", 100, &bytes), 0);
    bytes.data[bytes.size - 1] ^= 1;
    ck_assert_int_eq(fs_save(dir, "node-key", buf_span(&bytes)), 0);
    test_write_in(dir, "node-key.copy", "");
    small_files_mend(dir);
    ck_assert_int_eq(small_file_load(dir, "node-key", &bytes), ERR_BAD_FORMAT);
}

/* A loop of links fails as a missing permission does, and also for root. */
TEST(a_small_file_that_cannot_be_opened_is_not_replaced_by_its_copy)
{
    const char *dir = test_folder();
    struct buf bytes CLOSED_BY(buf_release) = {0};
    char path[300];
    (void) snprintf(path, sizeof(path), "%s/object-store", dir);
    ck_assert_int_eq(fs_make_dirs(dir), 0);
    ck_assert_int_eq(small_file_save(dir, "object-store", span_of(MESSAGE)), 0);
    ck_assert_int_eq(remove(path), 0);
    ck_assert_int_eq(symlink("object-store", path), 0);
    small_files_mend(dir);
    ck_assert_int_eq(small_file_load(dir, "object-store", &bytes), ERR_IO);
}

static void expect_a_remedy(void *ud, const char *name, const char *problem, const char *remedy)
{
    count_damage(ud, name, problem, remedy);
    ck_assert_ptr_null(strstr(remedy, "none"));
}

TEST(an_empty_small_file_is_damaged_also_without_an_intact_copy)
{
    const char *dir = test_folder();
    unsigned found = 0;
    ck_assert_int_eq(fs_make_dirs(dir), 0);
    test_write_in(dir, "node-key", "");
    test_write_in(dir, "node-key.copy", "");
    test_write_in(dir, "object-store", "");
    small_files_check(dir, expect_a_remedy, &found);
    ck_assert_uint_eq(found, 3);
}
