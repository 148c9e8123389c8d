/* side_files: the files of a process that can serve without its disk, such as the users that frontd
 * keeps for its next start. A spool changes them. A call waits for a second at most, and not at all
 * while the disk hangs. It then returns ERR_TIMEOUT, and the change follows later. @thread any */
#ifndef COMMON_RUN_SIDE_FILES_H
#define COMMON_RUN_SIDE_FILES_H

#include "common/run/spool.h"

/* Without this, callers wait for the disk. */
void side_files_start(void);

/* Replace the file durably, or remove it if the content is empty. Returns 0 or an error. */
int side_files_put(const char *dir, const char *name, struct span content);
/* Like fs_make_dirs. If it fails, so does the next change there. */
void side_files_make_dirs(const char *dir);
/* Make another change. Returns the same as spool_run. */
int side_files_run(spool_fn *run, const char *path, struct span data);

#endif
