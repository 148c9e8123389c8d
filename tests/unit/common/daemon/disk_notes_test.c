/* disk_notes: a disk that is missing is told from a folder that was deleted. */
#include "common/daemon/disk_notes.h"

#include <sched.h>
#include <string.h>
#include <sys/mount.h>
#include <unistd.h>

#include "common/base/err.h"
#include "common/store/fs.h"

#include "tests/lib/test.h"

#define NOTES "/mnt/notes"
#define DISK  "/mnt/a disk"
#define NODE  DISK "/node"

static void mount_disk(const char *point, const char *options)
{
    ck_assert_int_eq(fs_make_dirs(point), 0);
    ck_assert_int_eq(mount("none", point, "tmpfs", 0, options), 0);
}

/* Only this test sees its /mnt and /etc. */
static bool begin(void)
{
    if (unshare(CLONE_NEWNS) != 0 || mount(NULL, "/", NULL, MS_REC | MS_PRIVATE, NULL) != 0 ||
        mount("none", "/mnt", "tmpfs", 0, "mode=700") != 0) {
        test_skip("it cannot mount a file system");
        return false;
    }
    mount_disk("/etc", "mode=755");
    mount_disk(DISK, "mode=700");
    ck_assert_int_eq(fs_make_dirs(NODE), 0);
    return true;
}

static int check(const char *folder, enum disk_start start)
{
    LOCAL_BUF(why);
    return disk_notes_check(NOTES, folder, start, &why);
}

TEST(a_disk_is_missed_under_each_name_of_its_folder)
{
    static const char *const names[] = {DISK, NODE, "/mnt/link", DISK "/link"};
    if (!begin()) {
        return;
    }
    ck_assert(symlink("notes/../a disk/node", names[2]) == 0 && symlink("node", names[3]) == 0);
    ck_assert(disk_notes_write(NOTES, DISK) && disk_notes_write(NOTES, names[3]));
    ck_assert_int_eq(umount(DISK), 0);
    for (size_t i = 0; i < 4; i++) {
        ck_assert_int_eq(check(names[i], DISK_START_AGAIN), ERR_IO);
    }
    ck_assert(disk_notes_write(NOTES, NODE));
    ck_assert_int_eq(check(NODE, DISK_START_FOUNDING), 0);
}

TEST(a_service_misses_its_disk_although_its_folder_is_always_a_mount_point)
{
    if (!begin()) {
        return;
    }
    ck_assert_int_eq(mount(NODE, NODE, NULL, MS_BIND, NULL), 0);
    ck_assert(disk_notes_write(NOTES, NODE));
    ck_assert(umount2(DISK, MNT_DETACH) == 0 && fs_make_dirs(NODE) == 0);
    ck_assert_int_eq(mount(NODE, NODE, NULL, MS_BIND, NULL), 0);
    ck_assert_int_eq(check(NODE, DISK_START_AGAIN), ERR_IO);
}

TEST(a_deleted_folder_gets_a_new_node_and_leaves_no_note)
{
    LOCAL_BUF(text);
    if (!begin()) {
        return;
    }
    ck_assert(disk_notes_write(NOTES, "/mnt/run") && access(NOTES, F_OK) != 0);
    ck_assert(disk_notes_write(NOTES, NODE) && rmdir(NODE) == 0);
    ck_assert_int_eq(check(NODE, DISK_START_FOUNDING), 0);
    ck_assert(disk_notes_write(NOTES, DISK) && fs_load(NOTES, "mounts", 1000, &text) == 0);
    ck_assert_ptr_null(strstr(buf_text(&text), NODE));
}

TEST(a_tmpfs_is_missed_only_while_it_exists_and_a_disk_for_ever)
{
    LOCAL_BUF(text);
    if (!begin()) {
        return;
    }
    ck_assert(fs_make_dirs(NOTES) == 0 && fs_make_dirs("/mnt/b") == 0);
    ck_assert_int_eq(fs_save(NOTES, "mounts", span_of("1\tdisk\t7\t" DISK "\t" DISK "/old\n")), 0);
    ck_assert(disk_notes_write(NOTES, NODE) && mount(DISK, "/mnt/b", NULL, MS_MOVE, NULL) == 0);
    mount_disk(DISK, "mode=700");
    ck_assert_int_eq(check(NODE, DISK_START_FOUNDING), ERR_DIFFERS);
    ck_assert_int_eq(umount("/mnt/b"), 0);
    ck_assert_int_eq(check(NODE, DISK_START_FOUNDING), 0);
    ck_assert_int_eq(check(DISK "/old", DISK_START_FOUNDING), ERR_DIFFERS);

    ck_assert(umount(DISK) == 0 && rmdir(DISK) == 0);
    ck_assert(disk_notes_write(NOTES, "/mnt/run") && fs_load(NOTES, "mounts", 1000, &text) == 0);
    ck_assert(strstr(buf_text(&text), NODE) == NULL && strstr(buf_text(&text), "/old") != NULL);
}

TEST(without_notes_fstab_keeps_a_new_node_from_an_empty_mount_point)
{
    if (!begin()) {
        return;
    }
    ck_assert(!disk_notes_write("", NODE));
    struct span table = span_of("a / ext4\nb none swap\nc /mnt/a\\040disk/ xfs nofail\n");
    ck_assert_int_eq(fs_save("/etc", "fstab", table), 0);
    ck_assert_int_eq(check(NODE, DISK_START_FOUNDING), 0);
    ck_assert_int_eq(umount(DISK), 0);
    ck_assert_int_eq(check(NODE, DISK_START_EMPTY), ERR_IO);
    ck_assert_int_eq(check(NODE, DISK_START_AGAIN), 0);
    ck_assert_int_eq(check(DISK "2", DISK_START_EMPTY), 0);
}
