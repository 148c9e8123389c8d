/* survivor: the replica with which a repaired stream continues. It stays stopped until its log has
 * all that the repair adds (entries.h). Then it becomes the only member, under a new incarnation. So
 * no client ever sees half a repair, and after a crash it simply begins again. @thread loop */
#ifndef LOGD_REPAIR_SURVIVOR_H
#define LOGD_REPAIR_SURVIVOR_H

#include "common/base/span.h"

struct logd;
struct stream;
struct pending_repairs;

struct pending_repairs *pending_repairs_new(struct logd *logd);

/* Take what the catalogue says about a stream with a replica here. Call it after place_begin. */
void pending_repairs_take(struct pending_repairs *self, struct stream *stream, struct span told,
                          uint32_t node);
/* Is a repair working with this stream? */
bool pending_repairs_use(const struct pending_repairs *self, const struct stream *stream);
/* Is it still reading the store, without a failure so far? That may take long. */
bool pending_repairs_read_store(const struct pending_repairs *self, const struct stream *stream);

#endif
