/* side_files: a disk that hangs stops no caller, and loses no last change. */
#include "common/run/side_files.h"

#include <semaphore.h>

#include "common/base/err.h"
#include "common/store/fs.h"

#include "tests/lib/test.h"

static sem_t disk;

static int wait_for_disk(const char *path, struct span data)
{
    (void) path;
    (void) data;
    return sem_wait(&disk);
}

static int refuse(const char *path, struct span data)
{
    (void) path;
    (void) data;
    return ERR_DENIED;
}

TEST(the_last_change_of_each_file_arrives_when_the_disk_is_back)
{
    static const uint8_t large[SPOOL_BYTES_MAX];
    const struct span none = {0};
    const char *dir = test_folder();
    LOCAL_BUF(text);
    ck_assert_int_eq(sem_init(&disk, 0, 0), 0);
    ck_assert_int_eq(side_files_put(dir, "gone", span_of("old")), 0);
    side_files_start();
    ck_assert_int_eq(side_files_run(wait_for_disk, "", none), ERR_TIMEOUT);
    for (unsigned i = 0; i < 100; i++) {
        ck_assert_int_eq(side_files_put(dir, "kept", span_make(large, sizeof(large))), ERR_TIMEOUT);
    }
    ck_assert_int_eq(side_files_run(refuse, "", none), ERR_OVERLOADED);
    ck_assert_int_eq(side_files_put(dir, "gone", none), ERR_TIMEOUT);
    ck_assert_int_eq(side_files_put(dir, "kept", span_of("last")), ERR_TIMEOUT);
    ck_assert_int_eq(side_files_run(refuse, "", none), ERR_TIMEOUT); /* there is room again */
    ck_assert_int_eq(sem_post(&disk), 0);
    while (side_files_run(refuse, "", none) != ERR_DENIED) {
        (void) sched_yield();
    }
    ck_assert_int_eq(fs_load(dir, "gone", 100, &text), ERR_NOT_FOUND);
    ck_assert_int_eq(fs_load(dir, "kept", 100, &text), 0);
    ck_assert_str_eq(buf_text(&text), "last");
}
