/* fsck_file: see the header. */
#include "adminctl/diagnose/fsck_file.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/str.h"
#include "common/store/bdb.h"
#include "common/run/small_file.h"
#include "common/store/fs.h"
#include "common/store/fs_list.h"
#include "common/store/steady.h"

#include "adminctl/base/node_folder.h"

/* --- names --- */

static int compare(const void *a, const void *b)
{
    return strcmp(a, b);
}

int fsck_names_read(int dir_fd, const char *folder, const char *ending, struct fsck_names *names)
{
    struct fs_list list = fs_list_open(dir_fd, folder);
    while (fs_list_next(&list)) {
        size_t size = strlen(list.name);
        if (size > strlen(ending) && size < FSCK_NAME_MAX - strlen(folder) - 1 &&
            str_ends_with(list.name, ending)) {
            MEM_GROW(names->items, names->count, names->capacity, 64);
            memcpy(names->items[names->count++], list.name, size + 1);
        }
    }
    if (names->count != 0) {
        qsort(names->items, names->count, sizeof(*names->items), compare);
    }
    return fs_list_close(&list);
}

void fsck_names_release(struct fsck_names *names)
{
    mem_free(names->items);
    *names = (struct fsck_names){0};
}

/* --- database and small files --- */

static void check_database(int dir_fd, const char *dir, fsck_file_fn *found, fsck_file_fn *harmless,
                           void *ud)
{
    struct fsck_names names = {0};
    if (fsck_names_read(dir_fd, "db", ".db", &names) != 0) {
        fsck_names_release(&names);
        return; /* it is built again */
    }
    for (size_t i = 0; i < names.count; i++) {
        char path[NODE_PATH_MAX + FSCK_NAME_MAX];
        (void) snprintf(path, sizeof(path), "%s/db/%s", dir, names.items[i]);
        int error = strncmp(names.items[i], "__db", 4) != 0 ? bdb_check_file(path) : 0;
        if (error == ERR_INCOMPLETE) {
            harmless(ud, path + strlen(dir) + 1, "its last pages are missing, as after a crash",
                     "none: the start completes the database, or builds it again");
        } else if (error != 0) {
            found(ud, path + strlen(dir) + 1, "the database is damaged",
                  "none: it is built again from the journal. Only message IDs of removed records "
                  "are forgotten");
        }
    }
    fsck_names_release(&names);
}

void fsck_files_check(int dir_fd, const char *dir, fsck_file_fn *found, fsck_file_fn *harmless,
                      void *ud)
{
    small_files_check(dir, found, ud);
    if (fs_has_file(dir_fd, "clock") && !steady_is_intact(dir_fd)) {
        found(ud, "clock", "damaged", "none: the clock continues from the newest record");
    }
    check_database(dir_fd, dir, found, harmless, ud);
}
