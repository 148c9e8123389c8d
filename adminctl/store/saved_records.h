/* saved_records: gives a new stream the records that the object store has of a lost one. They stay
 * in the store; only the newest ones are copied. */
#ifndef ADMINCTL_STORE_SAVED_RECORDS_H
#define ADMINCTL_STORE_SAVED_RECORDS_H

#include "adminctl/store/saved_streams.h"

struct lost_counts {
    uint64_t lost;       /* records that were uploaded, but are not in the store */
    uint64_t refused;    /* records that the store does not give now */
    uint64_t incomplete; /* how often a stream was said to lack records or keys */
};

/* The stream `id` is being restored, and has the records below `has`; UINT64_MAX: it is complete,
 * so nothing is sent. Names all records that it cannot get, also those of earlier runs, and counts
 * them. Afterwards `stream` says where it ends, and no group is behind that. Returns 0, or an exit
 * code after printing the error. */
int lost_records_send(struct ctl *ctl, struct span masters, struct recents *recents,
                      struct lost_stream *stream, const struct uuid *id, uint64_t has,
                      struct lost_counts *counts);

#endif
