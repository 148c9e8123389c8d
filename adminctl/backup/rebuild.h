/* rebuild: makes a stream again, with its offsets and groups, from a backup or from the object
 * store. First rebuild_create, then its records with rebuild_send, its groups, and rebuild_open.
 * Until then the stream is closed to everybody else.
 *
 * All functions return 0, or an exit code after printing the error. */
#ifndef ADMINCTL_BACKUP_REBUILD_H
#define ADMINCTL_BACKUP_REBUILD_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/span.h"
#include "common/base/uuid.h"

#include "adminctl/backup/manifest.h"

/* A stream has used at most so many epochs since its state was saved. A repair adds as many. */
#define REBUILD_EPOCHS (UINT64_C(1) << 32)
/* StreamSpec.epochs_above for a stream that continues one whose highest known epoch is this. */
uint64_t rebuild_epochs_above(uint64_t highest);

/* Check that this user may restore the stream. */
int rebuild_check(struct ctl *ctl, const char *stream);
/* *ret_is_new is false if the stream exists. `origin` is the stream in the object store from which
 * it comes, which needs the role root; or NULL. */
int rebuild_create(struct ctl *ctl, const char *stream, const struct backup *backup,
                   const struct uuid *origin, struct uuid *ret_id, bool *ret_is_new);
/* Send what the stream has from offset *next on: the other fields of a Restore. Repeats it until
 * there is an answer. Then *next is where to continue. */
int rebuild_send(struct ctl *ctl, const char *stream, const struct uuid *id, struct span fields,
                 uint64_t *next);
int rebuild_group(struct ctl *ctl, const char *stream, const struct backup *backup,
                  const struct backup_group *group, const struct uuid *origin);
/* The age at which the open stream removes records; 0 if their age does not matter. */
uint64_t rebuild_max_age_ms(const struct backup *backup);
/* Let everybody use the stream, and wait until they can. */
int rebuild_open(struct ctl *ctl, const char *stream, const struct backup *backup);
/* Has a step gone on without a stream's subjects or a group's note? Then the command must fail. */
bool rebuild_has_omitted(void);
/* Warn if the stream begins a Kafka topic of which the cluster lacks partitions. */
int rebuild_check_topic(struct ctl *ctl, const char *stream, const struct backup *backup,
                        bool *ret_is_whole);

#endif
