/* removed: the replicas that this disk had and has removed, because their streams did not need them
 * any more. The disk never gets one of them again: it has forgotten what the replica voted and
 * acknowledged. The list is in DATA_DIR/removed-replicas. A second list,
 * DATA_DIR/stopped-replicas, has the replicas that are kept but never vote again (stopped.h).
 * @thread loop */
#ifndef LOGD_CLUSTER_REMOVED_H
#define LOGD_CLUSTER_REMOVED_H

#include <stdbool.h>
#include <stdint.h>

struct logd;

#define REMOVED_ALL UINT32_MAX /* as an incarnation: the stream was deleted for good */

struct removed_lists *removed_new(struct logd *logd);
/* Read the lists. Call it before the database is loaded. Returns 0, or an error that has been
 * logged. */
int removed_read(struct logd *logd);
/* The highest incarnation of this stream that was removed; 0: none. */
uint32_t removed_upto(const struct logd *logd, uint64_t log_group);
/* Is that REMOVED_ALL? Nothing else may be left of such a stream. */
bool removed_is_deleted(const struct logd *logd, uint64_t log_group);
/* Keep the list as short as that of the living streams: add the numbers between deleted streams,
 * and those of replicas that have moved away, if the catalogue has deleted them too. */
void removed_join(struct logd *logd);
/* Add a replica to the list in memory. */
void removed_add(struct logd *logd, uint64_t log_group, uint32_t incarnation);
/* Call it when the disk gets a new replica. If earlier replicas of the stream were removed, this
 * notes the new incarnation. The journal may still have entries of the old replicas, and if the
 * journal is damaged, these could be taken for entries of the new one. */
void removed_begin(struct logd *logd, uint64_t log_group, uint32_t incarnation);
/* The highest incarnation that was noted by removed_begin; 0: none. */
uint32_t removed_begun(const struct logd *logd, uint64_t log_group);
/* The same as removed_upto and removed_add, for stopped replicas. */
uint32_t removed_stopped_upto(const struct logd *logd, uint64_t log_group);
void removed_add_stopped(struct logd *logd, uint64_t log_group, uint32_t incarnation);
/* Write the lists. Only then may data of these replicas be removed. Returns 0, or an error that has
 * been logged. */
int removed_save(struct logd *logd);

#endif
