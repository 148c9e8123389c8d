/* lag: gets each change of a stream into the object store within `store.max_lag`.
 *
 * Three times within this time, the changes of all streams that this node leads go into one object
 * (common/chunk/recent.h). The uploader (upload.h) is asked instead if a stream has many new
 * records, or no head in the store yet. sweep.h deletes these objects again.
 *
 * If the store loses or damages one of them, each stream begins a new series. */
#ifndef LOGD_SHIP_LAG_H
#define LOGD_SHIP_LAG_H

#include <stdbool.h>
#include <stdint.h>

struct lag;
struct logd;
struct stream;

struct lag *lag_new(struct logd *logd); /* after the shipper */

/* Call it at the end of each turn. */
void lag_turn(struct lag *self);

/* Check and mend these objects, if this Describe.check asks for it. The stream has
 * `ship.is_checking_recent` meanwhile. */
void lag_check(struct lag *self, struct stream *stream, uint32_t check);

struct sweeper *lag_sweeper(const struct lag *self);

/* The age of the oldest change that is not in the store, in seconds, if it is older than
 * `store.max_lag`; else 0. */
uint64_t lag_overdue_s(const struct lag *self);
/* Is the stream in the upload that is going on? */
bool lag_uses(const struct lag *self, const struct stream *stream);
/* The stream is about to be destroyed. */
void lag_forget(struct lag *self, const struct stream *stream);

#endif
