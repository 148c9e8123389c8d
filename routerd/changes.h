/* changes: collects the changes of the tables during a turn, and sends them to all frontds as one
 * RouteChanges with the next number. While the router is not ready, it only collects; the change
 * that says "ready" contains everything. */
#ifndef ROUTERD_CHANGES_H
#define ROUTERD_CHANGES_H

#include <stdint.h>

#include "common/base/list.h"

struct router;
struct exchange;
struct subscription;

enum { CHANGES_RECENT = 1024 };

/* A matcher that is already in the batch. The same matcher often comes many times in a row, for
 * example when thousands of clients connect at the same time. */
struct changes_recent {
    const struct exchange *exchange;
    uint32_t batch;
    uint32_t at; /* offset of the matcher's text in `changed` of the exchange */
    uint32_t size;
};

struct changes {
    uint64_t seq;   /* number of the last change that was sent */
    uint32_t batch; /* number of the batch being collected */
    struct changes_recent recent[CHANGES_RECENT];
    uint64_t seed;
    struct list exchanges;
    uint64_t bytes;
    bool is_wanted; /* send a change even if it is empty */
};

void changes_init(struct changes *self);
/* The routes for this subscription's topics have changed. Afterwards check changes_are_many. */
void changes_put(struct router *router, const struct subscription *subscription);
/* Send the collected changes, and "ready" to frontds that wait for it. */
void changes_tell(struct router *router);
/* Is there anything to send? */
bool changes_are_due(const struct changes *self);
/* Are there so many changes that they should be sent before the end of the turn? */
bool changes_are_many(const struct changes *self);

#endif
