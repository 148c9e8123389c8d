/* places: a queue of limited length, in which addresses take turns. One address may use all places,
 * but only until another one needs some. No I/O. */
#ifndef FRONTD_LOGIN_PLACES_H
#define FRONTD_LOGIN_PLACES_H

#include <stdint.h>

#include "common/base/list.h"

enum { PLACES_MAX = 256 };

struct places {
    struct list lanes; /* one for each address that waits; the first has its turn */
    size_t count;
};

void places_init(struct places *self);
/* `address` is a hash. Returns NULL, or the item that is left without a place: this one, or the
 * newest of the address that has the most. */
struct list *places_add(struct places *self, uint64_t address, struct list *item);
/* Remove the item whose turn it is. NULL: the queue is empty, and holds no memory. */
struct list *places_take(struct places *self);

#endif
