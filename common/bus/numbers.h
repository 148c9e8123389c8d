/* numbers: short numbers for the daemons of one kind ("frontd") in the whole cluster, so that they
 * fit into arrays and sets. A daemon of this node has its instance as its number. A daemon of
 * another node gets the lowest free number above these when it is first seen. It keeps it until
 * its node was removed, and some more after it.
 *
 * A number is valid only in this process. Messages between daemons contain names instead. A name
 * consists of a node and an instance. Node 0 is the node of the daemon that reads the name.
 * @thread loop */
#ifndef COMMON_BUS_NUMBERS_H
#define COMMON_BUS_NUMBERS_H

#include <stdbool.h>
#include <stdint.h>

enum {
    NUMBERS_INSTANCE_BITS = 6,
    NUMBERS_REMOTE = 1 << NUMBERS_INSTANCE_BITS, /* the first number for other nodes */
    NUMBERS_OWN_MAX = 16,                        /* instances on each node of a cluster */
    NUMBERS_MAX = 1 << 14,                       /* enough for that many on 1,000 nodes */
};

/* All zero: no other node is known. Free it with numbers_clear. */
struct numbers {
    uint32_t *names; /* of the numbers from NUMBERS_REMOTE on; 0: free */
    unsigned count;
    struct hash64 *by_name; /* NULL: empty */
};

void numbers_clear(struct numbers *self);
/* All numbers that were ever given out are below this one. */
static inline unsigned numbers_end(const struct numbers *self)
{
    return NUMBERS_REMOTE + self->count;
}

static inline uint32_t name_make(uint32_t node, unsigned instance)
{
    return node << NUMBERS_INSTANCE_BITS | instance;
}

static inline uint32_t name_node(uint32_t name)
{
    return name >> NUMBERS_INSTANCE_BITS;
}

static inline unsigned name_instance(uint32_t name)
{
    return name & (NUMBERS_REMOTE - 1);
}

/* The number of the daemon with this name. Returns -1 if it has none. */
int numbers_find(const struct numbers *self, uint32_t name);
/* Like numbers_find, but gives a new daemon a number. Returns -1 if no number is free. Do not use
 * it for names that clients can choose. */
int numbers_get(struct numbers *self, uint32_t name);
uint32_t numbers_name(const struct numbers *self, unsigned number);
/* Does this number belong to another node? */
static inline bool numbers_is_remote(const struct numbers *self, unsigned number)
{
    return number >= NUMBERS_REMOTE && number < numbers_end(self) &&
           self->names[number - NUMBERS_REMOTE] != 0;
}

struct bus;
/* If many numbers belong to nodes that the bus does not know any more, returns one of the oldest
 * such node; otherwise -1. Forget what belongs to it, then call numbers_release. */
int numbers_find_removed(const struct numbers *self, const struct bus *bus);
void numbers_release(struct numbers *self, unsigned number);

struct bus_link;
/* The number of the daemon at the other end. -1: it is of another kind, or no number is free. */
int numbers_of_link(struct numbers *self, const char *kind, const struct bus_link *link);

#endif
