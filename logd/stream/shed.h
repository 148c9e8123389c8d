/* shed: removes dead records of a table (key_index.h) before they expire, because live ones need
 * their room. The values of deleted keys go when the table is over a limit, or the disk is full.
 * Tombstones are needed by watchers and groups, so they go only for lack of memory, or if they take
 * much of the disk. */
#ifndef LOGD_STREAM_SHED_H
#define LOGD_STREAM_SHED_H

#include <stdbool.h>
#include <stdint.h>

struct stream;

/* Call it in the leader's turn, if the index has all records. `excess` records must leave the
 * memory. *round_ms is the earliest time of the next round; 0 at first. */
void shed_turn(struct stream *stream, uint64_t excess, bool needs_disk, uint64_t *round_ms);

#endif
