/* ids_files: a second copy of each run (cold.h), as a file in DATA_DIR/ids. When their records are
 * removed or evicted, the log cannot give IDs back to a database that was lost. The files are read
 * only for that.
 *
 *   name      log group, run and `upto`, each as 16 hexadecimal digits, with "-" between them;
 *             then ".old" if an ID was forgotten since the file was written
 *   content   "RGIDS\0\0" and the version 1; the rows (copy.c); the CRC-32C of all that (4 bytes,
 *             little-endian)
 *
 * @thread loop */
#ifndef LOGD_IDS_FILES_H
#define LOGD_IDS_FILES_H

#include "logd/ids/run.h"

struct ids_files *ids_files_new(struct ids_pool *pool);

/* Before the runs are loaded: give the database those that it lacks. Returns 0, or an error of the
 * database. */
int ids_files_restore(struct ids_files *self);
/* After that: does the run have a file that is up to date? */
bool ids_files_has(const struct ids_files *self, uint64_t log_group, const struct ids_run *run);

/* Let the runs with IDs of records below `offset` get their files. Returns false if the caller must
 * wait for that. Nobody waits while files cannot be written: the disk may need room first. */
bool ids_files_want(struct ids *ids, uint64_t offset);
/* An ID of the run was forgotten. */
void ids_files_renew(struct ids *ids, struct ids_run *run);
/* The run is being deleted. */
void ids_files_delete(struct ids_files *self, uint64_t log_group, const struct ids_run *run);
/* The stream's IDs are destroyed. Their files stay. */
void ids_files_forget(struct ids *ids);
/* Do a little. Returns true if there is more to do at once. */
bool ids_files_turn(struct ids_files *self);

#endif
