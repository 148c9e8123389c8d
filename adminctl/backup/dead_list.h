/* dead_list: the dead letters of a group, on their way from a backup or the object store to a
 * restored group. Their records are in the dead-letter stream, which is restored separately. */
#ifndef ADMINCTL_BACKUP_DEAD_LIST_H
#define ADMINCTL_BACKUP_DEAD_LIST_H

#include "common/base/ranges.h"

#include "adminctl/backup/manifest.h"

/* Take the dead letters from an encoded GroupState, also those that are being replayed. */
void dead_list_take(struct backup_group *group, struct span state);
/* The log groups of the streams that have their records. The caller destroys the set. */
struct ranges *dead_list_log_groups(const struct backup_group *group);
/* Forget those whose copies are from `end` on in the stream with this log group. Returns the offset
 * before the first one; UINT64_MAX: none. Call it before dead_list_name_stream. */
uint64_t dead_list_cut(struct backup_group *group, uint64_t log_group, uint64_t end);
/* The same for the stream with this name, after dead_list_name_stream. */
uint64_t dead_list_cut_named(struct backup_group *group, const char *name, uint64_t end);
/* Say which name the dead-letter stream with this log group has. */
void dead_list_name_stream(struct backup_group *group, uint64_t log_group, struct span name);

/* Append the encoded GroupState that the group has in the restored stream. */
void dead_list_put_state(const struct backup *backup, const struct backup_group *group,
                         struct buf *state);

#endif
