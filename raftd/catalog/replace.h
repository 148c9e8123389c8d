/* replace: gives raftd's data directory another catalogue in place of its log and its database. The
 * running process only stores that catalogue, and ends; the next start does the rest. So the change
 * happens completely or not at all, wherever a process is killed. */
#ifndef RAFTD_CATALOG_REPLACE_H
#define RAFTD_CATALOG_REPLACE_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/span.h"
#include "common/store/journal.h"

#define REPLACE_COPY_FILE "catalogue-copy"

/* Store a CatalogCopy for the next start. Returns 0 or an error of the file system. */
int replace_prepare(const char *data_dir, struct span copy);
/* At the start, with the directory locked: finish what was prepared, if anything. `journal` has the
 * options for a new log. Returns 0, or an error that has been logged. */
int replace_finish(const char *data_dir, const struct journal_options *journal);

/* The generation for which this raftd has left its group; 0: none. A replacement resets it. Each
 * returns 0 or an error of the file system. */
int replace_read_awaited(const char *data_dir, uint64_t *ret_generation);
int replace_write_awaited(const char *data_dir, uint64_t generation);

/* Remove a folder of the data directory, as a whole or not at all. Returns 0 also if there is
 * none. */
int replace_remove_folder(const char *data_dir, const char *name);
/* Rename the folder of a damaged log to journal.bad, which replaces an earlier one. */
int replace_put_log_aside(const char *data_dir);

#endif
