/* depot: a simulated tierd with an object store in memory, which can fail in all ways. */
#ifndef TESTS_UNIT_LOGD_DEPOT_H
#define TESTS_UNIT_LOGD_DEPOT_H

#include "tests/unit/logd/node_lib.h"

struct depot_object {
    char *name;
    struct buf content;
    bool is_only_listed; /* it is gone, but lists are out of date */
};

struct depot {
    struct bus *bus;
    struct bus_link *link;
    struct depot_object *objects; /* in the order of their names */
    size_t count;
    unsigned puts, gets, deletes;
    unsigned uncaches;
    unsigned lists, cleans; /* lists that also delete old parts of uploads */
    unsigned sweeps;        /* lists of all objects with recent changes */
    unsigned parts;         /* gets that do not begin with the first byte */
    /* The n-th request from now on fails in one of these ways; 0: none does. */
    unsigned fail_put;   /* not stored */
    unsigned lose_put;   /* stored, but answered with an error */
    unsigned damage_put; /* stored with a wrong byte, and answered as good */
    unsigned fail_get;
    unsigned damage_get; /* answered with a wrong byte */
    unsigned fail_any;   /* request of any kind */
    bool is_down;        /* all requests fail */
    bool refuses_puts;   /* it is full */
    bool keeps_quiet;    /* about deletes: they get no answer */
};

/* Call it after node_start, and depot_close before node_stop. The objects stay. */
void depot_open(struct depot *depot, struct node *node);
void depot_close(struct depot *depot);
void depot_end(struct depot *depot);
/* Add an object, as somebody else may. */
void depot_put(struct depot *depot, const char *name, struct span content);
/* Remove an object, as somebody else may. */
void depot_drop(struct depot *depot, size_t i);
/* Is the store usable? The first state is true. */
void depot_tell(const struct depot *depot, bool works);

#endif
