/* hash: tables that map byte keys, or 64-bit numbers, to pointers. A random seed protects against
 * keys that were chosen to collide. The key bytes are borrowed from the value and must live as long
 * as the value. */
#ifndef COMMON_BASE_HASH_H
#define COMMON_BASE_HASH_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/span.h"

/* A fast keyed 64-bit hash of bytes; not for cryptography. */
uint64_t hash_bytes(struct span key, uint64_t seed);

/* --- tables with byte keys --- */
struct hash;
struct hash *hash_new(void);
void hash_destroy(struct hash **self);     /* the values are not touched */
void hash_destroy_all(struct hash **self); /* also gives each value to mem_free */
size_t hash_count(const struct hash *self);
void *hash_get(const struct hash *self, struct span key);
/* Put or replace; returns the value that was there, or NULL. `key` is borrowed until removed. */
void *hash_put(struct hash *self, struct span key, void *value);
/* Returns the removed value, or NULL. */
void *hash_remove(struct hash *self, struct span key);
/* Walk: start with *cursor = 0. Returns NULL at the end. Do not add entries during the walk. The
 * current entry may be removed. The order is random. NULL is an empty table. */
void *hash_next(const struct hash *self, size_t *cursor);
/* Memory of the table itself. It grows with the number of entries. */
size_t hash_memory(const struct hash *self);
/* Make a large table smaller if it is nearly empty, and return true. Not during a walk. */
bool hash_shrink(struct hash *self);

/* --- tables with 64-bit numbers as keys --- */
struct hash64;
struct hash64 *hash64_new(void);
void hash64_destroy(struct hash64 **self);
void hash64_destroy_all(struct hash64 **self);
size_t hash64_count(const struct hash64 *self);
void *hash64_get(const struct hash64 *self, uint64_t key);
void *hash64_put(struct hash64 *self, uint64_t key, void *value);
void *hash64_remove(struct hash64 *self, uint64_t key);
void *hash64_next(const struct hash64 *self, size_t *cursor);
/* For a walk during which the table may grow or shrink. It then begins again, so it may repeat
 * values, but misses none that was there all the time. */
void *hash64_resume(const struct hash64 *self, size_t *cursor);
size_t hash64_memory(const struct hash64 *self);
bool hash64_shrink(struct hash64 *self);

/* Visit all that a function like hash_next returns. `break` and `continue` work as usual.
 *
 *     WALK_EACH (struct bus_link, link, bus_link_next, self->bus) {
 */
#define WALK_EACH(type, item, next, of)                                                            \
    for (size_t item##_at = 0, item##_once = 1; item##_once != 0; item##_once = 0)                 \
        for (type * item; (item = next((of), &item##_at)) != NULL;)
#define HASH_EACH(type, item, table)   WALK_EACH (type, item, hash_next, table)
#define HASH64_EACH(type, item, table) WALK_EACH (type, item, hash64_next, table)

#endif
