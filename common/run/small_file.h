/* small_file: the files of a data directory that are replaced as a whole. Each is checked when it
 * is read. Those that cannot be derived have a second file, NAME.copy, which is read if the first
 * one is damaged or missing. small_file.c lists them, and docs/internals/disk-format.md has the
 * format. Files of format 3 and earlier have no checksum or copy, and are read, too. @thread any */
#ifndef COMMON_RUN_SMALL_FILE_H
#define COMMON_RUN_SMALL_FILE_H

#include <stdbool.h>

#include "common/base/buf.h"
#include "common/base/span.h"

/* Append the content. Returns 0; ERR_NOT_FOUND; ERR_BAD_FORMAT: the file is damaged, and has no
 * intact copy; or another error of fs_load. */
int small_file_load(const char *dir, const char *name, struct buf *out);
/* Write the copy, then the file, both durably. Returns 0 or an error of fs_save. */
int small_file_save(const char *dir, const char *name, struct span content);

/* `name` is relative to the data directory. `remedy` begins with "none" if nothing is to be
 * done. */
typedef void small_file_damage_fn(void *ud, const char *name, const char *problem,
                                  const char *remedy);
/* Report the small files of a data directory that are damaged or missing. Changes nothing. */
void small_files_check(const char *data_dir, small_file_damage_fn *found, void *ud);
/* Log the damage of a file in this folder. */
void small_file_log_damage(const char *dir, const char *name, const char *problem,
                           const char *remedy);
/* Log what small_files_check reports, and write these files again where that is possible. Files of
 * earlier releases get their checksums and copies. Call it with the lock of the directory. */
void small_files_mend(const char *data_dir);

#endif
