/* memory: numbers that a pushd has learned and the catalogue does not keep. They outlive the
 * process in the file DATA_DIR/memory. If that cannot be read or written, pushes go on. */
#ifndef PUSHD_MEMORY_H
#define PUSHD_MEMORY_H

#include <stdint.h>

struct memory;

struct memory *memory_open(const char *dir);
void memory_destroy(struct memory **self);

/* Returns 0 for an unknown key. Keys are hashes, or IDs of groups. */
uint64_t memory_get(const struct memory *self, uint64_t key);
void memory_put(struct memory *self, uint64_t key, uint64_t value);
/* Write the file if something has changed. That is rare, so it may block. */
void memory_save(struct memory *self);

#endif
