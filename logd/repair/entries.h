/* entries: the log entries with which a repaired stream continues: its new sender ID, what the
 * object store has more, higher epochs, and its only member. All are of kinds that a leader writes,
 * too. It does no harm if they are written twice. */
#ifndef LOGD_REPAIR_ENTRIES_H
#define LOGD_REPAIR_ENTRIES_H

#include "logd/cluster/replicas.h"
#include "logd/repair/stored.h"

struct repair_entry {
    uint8_t kind;
    uint64_t ts_us;
    uint64_t base; /* of a batch */
    uint32_t count;
    struct buf payload;
};

/* Zeroed: empty. */
struct repair_entries {
    struct repair_entry *items;
    size_t count;
};

/* Call it when the replica has applied all its entries. `stored`: NULL if the store adds nothing.
 * `is_newer`: its head is newer than the replica, so its positions of groups count. `is_old_copy`: its
 * disk was restored, maybe for a drill, so its pushes are paused. Returns 0, or
 * ERR_OUT_OF_RANGE if the store has an object with an impossible name or content. */
int repair_entries_make(struct repair_entries *self, struct stream *stream,
                        const struct placed *placed, const struct stored_stream *stored,
                        bool is_newer, bool is_old_copy);
void repair_entries_release(struct repair_entries *self);

#endif
