/* routing: saves and restores the exchanges that an AMQP queue or a bound stream needs. Results are
 * 0, or an exit code after printing the error. */
#ifndef ADMINCTL_BACKUP_ROUTING_H
#define ADMINCTL_BACKUP_ROUTING_H

#include "common/gateways/amqp_queue.h"

#include "adminctl/backup/manifest.h"

/* Return the AMQP queue that the stream of the backup stores; zeroed if the stream is no queue. The
 * result borrows from `packed` and `room`. */
struct amqp_declared routing_queue_of(const struct backup *backup, struct buf *packed,
                                      struct buf *room);

/* Add to the backup the exchanges that lead to its stream, and the stream's dead-letter exchange.
 * The backup of the relay's stream gets all exchanges. */
int routing_save(struct ctl *ctl, struct backup *backup);
/* Create the backup's exchanges that are missing, and the relay's stream if it is needed. The
 * restored stream must exist, but have no groups yet. */
int routing_restore(struct ctl *ctl, const struct backup *backup);
/* Prepare the backup for a restore under the name `stream`. If the original stream exists, drop the
 * bindings: otherwise both streams would get each new job. */
void routing_rename(struct ctl *ctl, struct backup *backup, const char *stream);

#endif
