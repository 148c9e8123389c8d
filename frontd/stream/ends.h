/* ends: knows which streams still end where a Read has found them to end. Their logds say when that
 * changes (logd/stream/ends.h). So waiting for an idle stream needs no open request. */
#ifndef FRONTD_STREAM_ENDS_H
#define FRONTD_STREAM_ENDS_H

#include "common/base/list.h"

#include "frontd/base/frontd.h"
#include "frontd/catalog/catalog.h"

struct end_offsets {
    uint64_t first;
    uint64_t stable; /* below `end` while a transaction is open */
    uint64_t end;
};

struct end_waiter {
    struct list link; /* list_remove ends the waiting */
    /* Called once, when the end is no longer known. Unless `has_moved`, something may have failed. */
    void (*wake)(struct end_waiter *waiter, bool has_moved);
    void *ud;
};

/* A Read has just found these offsets. Let logd watch them, if it can be told now. */
void ends_watch(struct frontd *frontd, const struct catalog_stream *stream,
                struct end_offsets offsets);
/* Wait if the stream is known to have these offsets. Otherwise returns false. */
bool ends_wait(const struct frontd *frontd, uint64_t log_group, struct end_offsets offsets,
               struct end_waiter *waiter);

/* Forget the end of one stream or of all streams, and wake the waiters. */
void ends_forget(const struct frontd *frontd, uint64_t log_group, bool has_moved);
void ends_forget_all(const struct frontd *frontd);

#endif
