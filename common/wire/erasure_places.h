/* erasure_places: describes each ErasureRest.Place (client.proto) for people. */
#ifndef COMMON_WIRE_ERASURE_PLACES_H
#define COMMON_WIRE_ERASURE_PLACES_H

#include <stdint.h>

struct erasure_place {
    const char *name; /* scripts use it, so it must never change */
    const char *meaning;
    const char *remedy; /* if the erasure is overdue; # stands for the node's number */
};

/* Never returns NULL, even for a place of a later version. */
const struct erasure_place *erasure_place(uint32_t place);

#endif
