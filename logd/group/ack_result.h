/* ack_result: the ranges of an acknowledgement that were not simply accepted, each with its error.
 * Adjacent ranges with the same error are joined. The number of results is limited, so that no
 * request causes a huge answer or blocks the loop. */
#ifndef LOGD_GROUP_ACK_RESULT_H
#define LOGD_GROUP_ACK_RESULT_H

#include "common/base/buf.h"

enum { ACK_RESULTS_MAX = 4095 };

struct ack_result {
    uint64_t first;
    uint64_t last;
    int error; /* negative */
};

/* A zeroed struct is valid and empty. */
struct ack_results {
    struct ack_result *items;
    uint32_t count;
    size_t capacity;
};

/* Add a result; an `error` of 0 is ignored. When the list is full, everything further is joined
 * into one last result, OVERLOADED. */
void ack_results_add(struct ack_results *self, uint64_t first, uint64_t last, int error);
/* Is the list full? Then the caller can stop looking for results. */
bool ack_results_is_full(const struct ack_results *self);
/* Append the results as AckResult, field 1: the whole content of an AckOk or ExtendOk. */
void ack_results_encode(const struct ack_results *self, struct buf *out);
void ack_results_reset(struct ack_results *self);
void ack_results_release(struct ack_results *self);

#endif
