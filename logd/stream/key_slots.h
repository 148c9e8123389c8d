/* key_slots: the part of a key_index that knows where the newest record of each key is. A position
 * is an index into its array of records. No call looks at more than some thousand keys. */
#ifndef LOGD_STREAM_KEY_SLOTS_H
#define LOGD_STREAM_KEY_SLOTS_H

#include "logd/stream/key_index.h"

enum { KEY_POSITIONS = (1 << 28) - 1 }; /* all positions are lower */

void key_slots_release(struct key_index *self);
uint64_t key_slots_bytes(const struct key_index *self);

/* The key's newest record, or NULL. */
struct key_record *key_slots_get(const struct key_index *self, struct key_hash hash);
/* The record becomes the newest of its key. Returns the previous one, or NULL. */
struct key_record *key_slots_put(struct key_index *self, uint32_t position);
/* The records from the position `to` on were at the positions in `from`. This concerns only those
 * that are the newest of their keys. */
enum { KEY_MOVES_MAX = 128 };
void key_slots_move(struct key_index *self, const uint32_t *from, uint32_t to, uint32_t count);
/* Forget the key of this newest record. */
void key_slots_remove(struct key_index *self, uint32_t position);

/* Load the key's slot into the processor's cache, and some time later its record. */
void key_slots_prefetch(const struct key_index *self, const struct key_hash *hash);
void key_slots_prefetch_record(const struct key_index *self, const struct key_hash *hash);

#endif
