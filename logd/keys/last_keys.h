/* last_keys: knows the newest record of each key, for the streams that were asked for one. Only the
 * leader has such a table, in memory. The tables of a logd share `memory.keys`. */
#ifndef LOGD_KEYS_LAST_KEYS_H
#define LOGD_KEYS_LAST_KEYS_H

#include "common/base/ranges.h"
#include "logd/keys/key_table.h"

struct last_keys_pool;
struct logd;
struct stream;

struct last_keys_pool *last_keys_pool_new(struct logd *logd);

/* Get the table of all records that the stream has now; valid until the next call of a function
 * here. It may name trimmed offsets, and removed ones except for `key`. Returns 0 or:
 * - ERR_OVERLOADED: the keys are being collected. The stream's readers are woken meanwhile;
 * - ERR_QUOTA: they do not fit. */
int last_keys_get(struct stream *stream, struct span key, const struct key_table **ret_table);
/* After last_keys_get: find the first damaged records from `from` on, whose keys are unknown. */
bool last_keys_find_damage(const struct stream *stream, uint64_t from, struct range *ret_range);
/* Go on collecting, or take note of new records. Does nothing for a stream without a table. */
void last_keys_turn(struct stream *stream);
void last_keys_drop(struct stream *stream);

#endif
