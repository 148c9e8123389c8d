/* verify: reads records from the disk of this node, in small steps, so that an operator can compare
 * the replicas of a stream and find damaged records. Every replica does it, not only the leader.
 * Changes nothing. */
#ifndef LOGD_READERS_VERIFY_H
#define LOGD_READERS_VERIFY_H

#include "logd/base/request.h"

struct stream;

struct verify_part {
    uint64_t first; /* above the one asked for, if the records before it were removed */
    uint64_t next;  /* the records [first, next) were read; none: the replica ends here */
    /* equal for equal records, however they were published; 0: only the object store has them */
    uint32_t checksum;
    uint32_t removed; /* checksum of the removed offsets, which `checksum` leaves out */
    bool is_damaged;  /* the records [first, next) cannot be read */
};

/* Read the first part of the records [first, before). Returns 0, or an error of cold_walk. */
int verify_read(const struct stream *stream, uint64_t first, uint64_t before,
                struct verify_part *ret_part);

/* Answer a BUS_LOG_VERIFY message. */
void verify_answer(const struct request *request);

#endif
