/* when: turns a message into the record of a timer. */
#ifndef CLIENT_BASE_WHEN_H
#define CLIENT_BASE_WHEN_H

#include "common/base/buf.h"

#include "client/railgun.h"

struct batch_record;

/* Append the timer's fields of a Record. `run` has the key and the time to live of each run; if it
 * is null, the record removes the timer. Returns 0, or ERR_USAGE, noted for rg_last_error. */
int when_append_fields(struct buf *out, const struct rg_when *when, const struct batch_record *run);
/* Append the timer's name, which is the key of its record. `id` may be empty. */
void when_append_name(struct buf *out, const struct rg_when *when, struct span id);

#endif
