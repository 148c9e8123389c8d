/* refill: sends records to a stream that is being restored (rebuild.h). It collects them into
 * pieces of about 1 MiB. A *blank* is a range of offsets whose records were removed. */
#ifndef ADMINCTL_BACKUP_REFILL_H
#define ADMINCTL_BACKUP_REFILL_H

#include "common/chunk/chunk.h"

struct ctl;

/* The caller sets the first four fields, and zeroes the others. */
struct refill {
    struct ctl *ctl;
    const char *name;
    const struct uuid *id;
    uint64_t next;  /* the server has everything below this offset */
    uint64_t added; /* records, without blanks */
    int result;
    /* the next piece: */
    struct buf batches; /* struct chunk_batch, whose bytes are in `records` */
    struct buf records;
    uint32_t count; /* of these records */
    uint64_t end;
};
/* Add the next batch, except the records that the server has. `ud` is the struct refill. Returns
 * false after an error. */
bool refill_add(void *ud, const struct chunk_batch *batch);
/* Send what is left, and free the memory. Returns 0, or an exit code after printing the error. */
int refill_end(struct refill *self);

#endif
