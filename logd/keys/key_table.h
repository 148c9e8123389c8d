/* key_table: maps keys to the offsets of their newest records, during a pass of compaction. It
 * stores only a hash of 128 bits of each key, and needs 28 to 43 bytes for it. */
#ifndef LOGD_KEYS_KEY_TABLE_H
#define LOGD_KEYS_KEY_TABLE_H

#include "common/base/span.h"

struct key_table;

struct key_table *key_table_new(void);
void key_table_destroy(struct key_table **self);

/* Note a record, unless its key has a newer one. Returns false if there is no memory. */
bool key_table_put(struct key_table *self, struct span key, uint64_t offset);
/* Returns 0 if the key is unknown. */
uint64_t key_table_get(const struct key_table *self, struct span key);
uint64_t key_table_bytes(const struct key_table *self);

#endif
