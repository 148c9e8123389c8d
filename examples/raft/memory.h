/* memory: a storage (storage.h) without a disk, for tests, benchmarks and first programs. A second
 * log takes the place of the disk. A write reaches it when the owner says so; a crash loses all
 * other writes. Nothing survives the process. */
#ifndef EXAMPLES_RAFT_MEMORY_H
#define EXAMPLES_RAFT_MEMORY_H

#include "examples/raft/storage.h"

struct raft_memory;

struct raft_memory *raft_memory_new(void);
/* Accepts NULL. */
void raft_memory_destroy(struct raft_memory **self);

struct raft_storage *raft_memory_storage(struct raft_memory *self);

/* If `hold` is set, writes wait for raft_memory_sync. By default, they complete at once. */
void raft_memory_hold(struct raft_memory *self, bool hold);
/* Complete `count` of the waiting writes, oldest first. Returns how many were completed. */
unsigned raft_memory_sync(struct raft_memory *self, unsigned count);
/* Let the next `writes` writes succeed and all later ones fail. */
void raft_memory_fail(struct raft_memory *self, unsigned writes);
/* Simulate a crash of the process: the log in memory becomes that of the disk, waiting writes are
 * lost, and faults are cleared. Create the replica again with raft_init. */
void raft_memory_crash(struct raft_memory *self);
/* Simulate damage to all entries from this index on: the next start finds them suspect
 * (raft_boot.suspect_from). 0: no damage. Call it after raft_memory_crash. */
void raft_memory_damage(struct raft_memory *self, raft_index from);

#endif
