/* recall: brings the records of tables and compacted streams back from the object store to this
 * disk. Such streams are never evicted, because each new leader scans them. But they may have been
 * restored from the store, or have been ordinary streams before. Each replica fetches its own. */
#ifndef LOGD_SHIP_RECALL_H
#define LOGD_SHIP_RECALL_H

struct logd;
struct recaller;

struct recaller *recaller_new(struct logd *logd);
/* Look for such records. Call it about once a second. */
void recaller_look(struct recaller *self);
/* Do a little, at the end of the loop's turn. */
void recaller_turn(struct recaller *self);

#endif
