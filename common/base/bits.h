/* bits: a set of small numbers. It grows with the highest one. */
#ifndef COMMON_BASE_BITS_H
#define COMMON_BASE_BITS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* All zero: the empty set. */
struct bits {
    uint64_t *words;
    size_t count; /* of words */
};

void bits_add(struct bits *self, unsigned number);
void bits_remove(struct bits *self, unsigned number);
bool bits_has(const struct bits *self, unsigned number);
/* The lowest number that is at least `from`; -1: there is none. */
int bits_next(const struct bits *self, unsigned from);
/* Free the memory. The set is empty afterwards. */
void bits_release(struct bits *self);

#endif
