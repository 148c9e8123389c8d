/* marks: see the header. */
#include "tests/unit/common/store/marks.h"

#include <string.h>

#include "common/base/err.h"
#include "common/base/str.h"
#include "common/store/fs.h"
#include "common/store/fs_list.h"
#include "tests/lib/test.h"

void marks_fill(void *data, size_t size)
{
    for (size_t i = 0; i < size; i++) {
        ((char *) data)[i] = MARK[i % strlen(MARK)];
    }
}

static bool is_in_file(int dir_fd, const char *name)
{
    LOCAL_BUF(bytes);
    int error = fs_read_file(dir_fd, name, 1 << 30, &bytes);
    ck_assert(error == 0 || error == ERR_NOT_FOUND);
    return bytes.size != 0 && memmem(bytes.data, bytes.size, MARK, strlen(MARK)) != NULL;
}

bool marks_are_in(const char *dir) /* NOLINT(misc-no-recursion): as deep as the test's folders */
{
    bool is_found = false;
    struct fs_list list = fs_list_open(AT_FDCWD, dir);
    while (!is_found && fs_list_next(&list)) {
        is_found = fs_list_is_dir(&list) ? marks_are_in(STR_FORMAT(400, "%s/%s", dir, list.name))
                                         : is_in_file(list.fd, list.name);
    }
    ck_assert_int_eq(fs_list_close(&list), 0);
    return is_found;
}
