/* new_file: a file has its name only if it is complete, and nothing is replaced. */
#include "adminctl/base/new_file.h"

#include <errno.h>
#include <stdbool.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "tests/lib/test.h"

static bool is_there(const char *path)
{
    struct stat info;
    return stat(path, &info) == 0;
}

TEST(what_a_killed_command_has_left_is_not_in_the_way)
{
    struct new_file killed = {.fd = -1};
    struct new_file next = {.fd = -1};
    struct new_file late = {.fd = -1};
    char path[300];
    (void) snprintf(path, sizeof(path), "%s/file", test_folder());
    ck_assert_int_eq(new_file_open(&killed, path), 0);
    ck_assert(is_there(killed.incomplete) && !is_there(path));

    ck_assert_int_eq(new_file_open(&next, path), 0);
    ck_assert_int_eq(write(next.fd, "next", 4), 4);
    ck_assert_int_eq(new_file_open(&late, path), 0);
    ck_assert_int_eq(new_file_end(&next), 0);
    ck_assert(is_there(path) && !is_there(next.incomplete));

    /* a complete file is neither replaced nor deleted */
    ck_assert_int_ne(new_file_end(&late), 0);
    struct stat info;
    ck_assert_int_eq(stat(path, &info), 0);
    ck_assert_int_eq(info.st_size, 4);
    ck_assert(is_there(late.incomplete));
    new_file_release(&late);
    new_file_release(&next);
    ck_assert_int_eq(new_file_open(&next, path), -1);
    ck_assert_int_eq(errno, EEXIST);
    new_file_release(&next);
    new_file_release(&killed);
}
