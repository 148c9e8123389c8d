/* fsck_file: finds damage in the small files and the database of a data directory. */
#ifndef ADMINCTL_DIAGNOSE_FSCK_FILE_H
#define ADMINCTL_DIAGNOSE_FSCK_FILE_H

#include <stddef.h>

enum { FSCK_NAME_MAX = 96 };

struct fsck_names {
    char (*items)[FSCK_NAME_MAX]; /* sorted */
    size_t count;
    size_t capacity;
};
/* List the files of DIR/<folder> with this ending. Returns 0; ERR_NOT_FOUND: there is no such
 * folder; or another error. */
int fsck_names_read(int dir_fd, const char *folder, const char *ending, struct fsck_names *names);
void fsck_names_release(struct fsck_names *names);

/* `file` is below the directory. */
typedef void fsck_file_fn(void *ud, const char *file, const char *problem, const char *remedy);
/* `dir` is the path of the directory `dir_fd`. `harmless` gets what need not be damage. */
void fsck_files_check(int dir_fd, const char *dir, fsck_file_fn *found, fsck_file_fn *harmless,
                      void *ud);

#endif
