/* recent: reads the objects with recent changes (common/chunk/recents.h) for a restore, and sends
 * their records. Functions return 0, or an exit code after printing the error. */
#ifndef ADMINCTL_STORE_RECENT_H
#define ADMINCTL_STORE_RECENT_H

#include "common/chunk/recents.h"

struct ctl;

/* Read all objects. Destroy the result in any case. */
int recents_read(struct ctl *ctl, struct recents **ret_recents);

/* Sends records to a stream that is being restored. Set the first four fields. */
struct refill {
    struct ctl *ctl;
    const char *name;
    const struct uuid *id;
    uint64_t next; /* the server has everything below this offset */
    int result;
    /* the next request: */
    struct buf times; /* struct time_mark_view */
    struct buf batch;
    uint32_t count;
};
/* Add a batch, except the records that the server has. `ud` is the struct refill. Returns false
 * after an error. */
bool refill_add(void *ud, const struct chunk_batch *batch);
/* Send what is left, and free the memory. */
int refill_end(struct refill *self);

#endif
