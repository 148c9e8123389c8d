/* key_table: maps keys to the offsets of their newest records. It stores only a hash of 128 bits
 * of each key, and needs 28 to 43 bytes for it. */
#ifndef LOGD_KEYS_KEY_TABLE_H
#define LOGD_KEYS_KEY_TABLE_H

#include "common/base/span.h"

struct key_table;

struct key_table *key_table_new(void);
void key_table_destroy(struct key_table **self);

/* Note a record, unless its key has a newer one. Keys whose newest record is below `first_offset`
 * may be forgotten. Returns false, with nothing noted, if there is no memory. */
bool key_table_put(struct key_table *self, struct span key, uint64_t offset, uint64_t first_offset);
/* Returns 0 if the key is unknown. */
uint64_t key_table_get(const struct key_table *self, struct span key);
/* The lowest offset in the table from `from` on; UINT64_MAX: none. Looks at all keys. */
uint64_t key_table_lowest(const struct key_table *self, uint64_t from);
uint64_t key_table_bytes(const struct key_table *self);

#endif
