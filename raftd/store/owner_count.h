/* owner_count: keeps the count of the object `owner` (ownership.h) on the disks of the nodes.
 *
 * Each node saves the highest count that it knows, and tells the other nodes what it has saved. The
 * leader raises the count only when a majority has saved it. So after any crash, the next leader
 * hears of the store's count or the one before it. @thread loop */
#ifndef RAFTD_STORE_OWNER_COUNT_H
#define RAFTD_STORE_OWNER_COUNT_H

#include "common/bus/bus.h"
#include "common/run/owner.h"
#include "raftd/store/ownership.h"

struct owner_count;
struct raftd;

/* Reads the saved count into `ownership`, which it borrows. */
struct owner_count *owner_count_new(struct owner *owner, struct raftd *raftd, struct loop *loop,
                                    const char *data_dir, struct ownership *ownership);

/* Begin to save a new count, and tell the saved one to this raftd; NULL: to all. */
void owner_count_save(struct owner_count *self, struct bus_link *link);
/* The disks are marked as an old copy, so adopt the store's count. Removes the saved count, because
 * the mark may end before a restart, and a full disk cannot save a new count. */
void owner_count_forget(struct owner_count *self);
/* Another node has saved this count. */
void owner_count_hear(struct owner_count *self, uint32_t node, uint64_t count);
/* Raise the count if that is allowed. The leader calls it before it writes a new text, with the
 * time at which its look began. */
void owner_count_raise(struct owner_count *self, uint64_t look_ms);
/* Once the last text is in the store, a snapshot from before this time is known as an old copy.
 * `store ship` waits for that. */
uint64_t owner_count_covers_ms(const struct owner_count *self);

#endif
