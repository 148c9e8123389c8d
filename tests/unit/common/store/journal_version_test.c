/* Once a journal is told to raise its version, it always has a file that older releases refuse. */
#include "tests/lib/test.h"

#include <inttypes.h>
#include <stdio.h>

#include "common/base/bytes.h"
#include "common/base/mem.h"
#include "tests/unit/common/store/journal_lib.h"

enum { GROUP = 7, VERSION_AT = 8, ENTRY_BYTES = 100 << 10 };

/* The version of the file that is being written. */
static uint32_t last_version(const struct journal *journal, const char *dir)
{
    char name[32];
    size_t size;
    (void) snprintf(name, sizeof(name), "%010" PRIu64 ".jnl", journal_durable_upto(journal) >> 32);
    uint8_t *bytes = lib_load(dir, name, &size);
    uint32_t version = bytes_get_u32(bytes + VERSION_AT);
    mem_free(bytes);
    return version;
}

TEST(a_journal_gets_a_higher_version_only_when_told_and_keeps_it_after_a_restart)
{
    const char *dir = test_folder();
    struct seen *seen = MEM_NEW(struct seen);
    struct journal *journal = lib_open(dir, NULL);
    lib_fill(journal, GROUP, 1, 3, ENTRY_BYTES);
    ck_assert_uint_eq(last_version(journal, dir), 5);
    journal_close(&journal);

    journal = lib_open(dir, seen);
    ck_assert_uint_eq(seen->corrupt_count, 0);
    ck_assert_uint_eq(lib_count_group(journal, seen, GROUP), 3);
    lib_fill(journal, GROUP, 4, 25, ENTRY_BYTES);
    ck_assert_uint_gt(journal_durable_upto(journal) >> 32, 1);
    ck_assert_uint_eq(last_version(journal, dir), 5);
    ck_assert_int_eq(journal_raise_version(journal, 6), 0);
    ck_assert_int_eq(journal_raise_version(journal, 5), 0);
    ck_assert_uint_eq(last_version(journal, dir), 6);
    journal_close(&journal);

    journal = lib_open(dir, NULL);
    ck_assert_uint_eq(journal_version(journal), 6);
    journal_close(&journal);
    mem_free(seen);
}

static bool has_second_file(void *dir)
{
    return lib_exists(dir, "0000000002.jnl");
}

TEST(a_file_that_was_prepared_earlier_gets_the_new_version_before_the_older_ones_are_released)
{
    char dir[256];
    (void) snprintf(dir, sizeof(dir), "%s", test_folder());
    struct journal *journal = lib_open(dir, NULL);
    lib_fill(journal, GROUP, 1, 9, ENTRY_BYTES);
    ck_assert(lib_eventually(has_second_file, dir));
    ck_assert_int_eq(journal_raise_version(journal, 6), 0);
    lib_fill(journal, GROUP, 10, 3, ENTRY_BYTES);
    ck_assert_uint_eq(journal_durable_upto(journal) >> 32, 2);
    journal_release_before(journal, journal_durable_upto(journal));
    ck_assert_uint_eq(last_version(journal, dir), 6);
    journal_close(&journal);
}
