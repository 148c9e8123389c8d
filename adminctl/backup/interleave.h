/* interleave: writes the records of all partitions of a topic as JSON lines, in an order that an
 * import can repeat. Each partition keeps its order. A key can have records in several partitions,
 * as after a topic has grown: these come in the order of their times. Lines of one partition stay
 * together where that allows it, because an import stores each such run as one batch. */
#ifndef ADMINCTL_BACKUP_INTERLEAVE_H
#define ADMINCTL_BACKUP_INTERLEAVE_H

#include <stdint.h>

#include "adminctl/base/ctl.h"

struct interleave;

/* `options` are those of the readers, and are borrowed. */
struct interleave *interleave_new(struct ctl *ctl, const struct rg_read_options *options);
/* Add a partition, and read its first records. `to` is the offset at which to stop. The caller
 * closes the reader. Returns 0, or an exit code after printing the error. */
int interleave_add(struct interleave *self, uint32_t partition, struct rg_reader *reader,
                   uint64_t to);
/* Write all that can be read of the added partitions, and free `self`. Returns an exit code after
 * printing errors. */
int interleave_finish(struct interleave *self);

#endif
