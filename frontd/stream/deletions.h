/* deletions: recognises the publishes that free space. Quotas and full disks let them pass. */
#ifndef FRONTD_STREAM_DELETIONS_H
#define FRONTD_STREAM_DELETIONS_H

#include <stdbool.h>

#include "common/base/span.h"

/* Does each record of the batch delete a key of the stream with this StreamSpec? The batch may be
 * malformed. For most others, only the first record is read. */
bool deletions_only(struct span batch, struct span spec);

#endif
