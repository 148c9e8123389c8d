/* received: for each source of transactions, the index in its log of the last one whose outputs
 * this stream has stored. Part of the replicated state. An index never expires, not even with a
 * purge: the source may send the same outputs again at any time. */
#ifndef LOGD_IDS_RECEIVED_H
#define LOGD_IDS_RECEIVED_H

#include "common/base/uuid.h"
#include "logd/base/origin.h"

/* Zeroed: empty. */
struct received {
    struct forwarded *items; /* sorted by sender */
    size_t count;
};

void received_release(struct received *self);
/* Returns 0 if the sender is not known. */
uint64_t received_index(const struct received *self, const struct uuid *sender);
/* An index never decreases. */
void received_raise(struct received *self, const struct forwarded *forwarded);
/* The sender under which a stream logs that it has refused an append of `sender`
 * (logd/txn/appends.h). Such an entry has no records. */
struct uuid received_refuser(const struct uuid *sender);

/* Append the fields of a StreamState. */
void received_write(const struct received *self, struct buf *out);
/* Replace everything by what a StreamState has. Returns 0 or ERR_BAD_FORMAT. */
int received_read(struct received *self, struct span state);

#endif
