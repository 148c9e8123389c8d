/* routing: what the file of an AMQP queue or a bound stream needs besides the stream itself.
 * Results are 0, or an exit code after printing the error. */
#ifndef ADMINCTL_BACKUP_ROUTING_H
#define ADMINCTL_BACKUP_ROUTING_H

#include "common/gateways/amqp_queue.h"

#include "adminctl/backup/manifest.h"

/* Return the AMQP queue that the stream of the backup stores; zeroed if the stream is no queue. The
 * result borrows from `packed` and `room`. */
struct amqp_declared routing_queue_of(const struct backup *backup, struct buf *packed,
                                      struct buf *room);

/* Add the exchanges that lead to the stream, and its dead-letter exchange. The relay's stream gets
 * all exchanges. */
int routing_save(struct ctl *ctl, struct backup *backup);
/* Create those that are missing, and the relay's stream if it is needed. The new stream must exist,
 * but have no groups yet. */
int routing_restore(struct ctl *ctl, const struct backup *backup);
/* Before a restore under another name: two streams must not both get each new job. */
void routing_rename(struct ctl *ctl, struct backup *backup, const char *stream);

#endif
