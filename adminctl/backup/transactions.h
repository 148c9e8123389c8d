/* transactions: waits for the transactions that keep acknowledged records from a backup or export.
 * Each wait lasts at most --timeout, by default 30 s, and then fails.
 * Functions return 0, or an exit code after printing the error. */
#ifndef ADMINCTL_BACKUP_TRANSACTIONS_H
#define ADMINCTL_BACKUP_TRANSACTIONS_H

#include "adminctl/backup/manifest.h"

/* Readers stop at the first record of an open Kafka transaction. Wait until they get all records
 * below the offset `below` that the stream has now. */
int transactions_await(struct ctl *ctl, const char *stream, uint64_t below);
/* The same for all partitions that the command has chosen. */
int transactions_await_chosen(struct ctl *ctl, uint64_t below);

/* A restored group makes waiting outputs again from their inputs. So wait until those outputs are
 * stored whose inputs the backup may lack. Call it after the records were read. */
int transactions_await_outputs(struct ctl *ctl, const struct backup *backup);

#endif
