/* batch: the records of one request, and the body and signed headers that are made from them. */
#ifndef PUSHD_BATCH_H
#define PUSHD_BATCH_H

#include "client/railgun.h"
#include "common/base/buf.h"
#include "pushd/target.h"

struct batch { /* zeroed: empty */
    /* Its first offset, and the one after its last. They are equal if it has no record. Between
     * them, a filter may have left records out. */
    uint64_t first;
    uint64_t next;
    uint64_t from;     /* `first`, or lower if only dead letters and such records lie between */
    uint64_t restarts; /* of the consumer, before the first record was taken */
    uint64_t epoch;
    uint32_t failed; /* the counted failures of its first record */
    bool is_single;
    bool is_sent;     /* the records have left pushd, which counts as an attempt */
    bool is_question; /* the request has none of the records: it only checks the position `from` */
    struct buf offsets; /* array of uint64_t */
    struct buf body;
    struct buf headers; /* texts, each with its NUL */
    struct buf secrets; /* for answer_source */
};

static inline uint64_t batch_count(const struct batch *self)
{
    return self->offsets.size / sizeof(uint64_t);
}
uint64_t batch_count_below(const struct batch *self, uint64_t offset);

/* Add a record with a higher offset, or the first one. */
void batch_add(struct batch *self, bool is_single, const struct rg_record *record);
/* Complete body and headers. `from` must be set. `now_s`: seconds since 1970. */
void batch_finish(struct batch *self, const struct target *target, uint64_t now_s);
/* Free the memory, and make it empty. */
void batch_release(struct batch *self);

#endif
