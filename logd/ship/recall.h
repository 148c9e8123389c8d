/* recall: brings records back from the object store to this disk, as far as it has room
 * (stream/disk_room.h). Each replica fetches its own:
 * - those of any stream whose place here is damaged. The damaged file stays until newer ones have
 *   all its records, because the store may have lost some;
 * - evicted ones of tables and compacted streams, because each new leader scans them. */
#ifndef LOGD_SHIP_RECALL_H
#define LOGD_SHIP_RECALL_H

#include <stdbool.h>

struct logd;
struct recaller;

struct recaller *recaller_new(struct logd *logd);
/* Look for such records. Call it about once a second. */
void recaller_look(struct recaller *self);
/* Do records wait for room on the disk? */
bool recaller_lacks_room(const struct recaller *self);
/* Do a little, at the end of the loop's turn. */
void recaller_turn(struct recaller *self);

#endif
