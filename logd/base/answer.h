/* answer: replies of logd over the bus, and errors with their details. Without a bus (in unit
 * tests) nothing is sent. */
#ifndef LOGD_BASE_ANSWER_H
#define LOGD_BASE_ANSWER_H

#include "common/base/buf.h"
#include "common/base/payload.h"
#include "common/base/uuid.h"

struct bus_outgoing;
struct logd;

struct answer_error {
    int error;          /* most errors of class LOCAL are sent as INTERNAL */
    const char *detail; /* NULL: none */
    uint64_t next_offset;
    uint64_t first_offset;
    uint64_t range_first; /* 0: no range */
    uint64_t range_last;
    const struct uuid *stream_id; /* NULL: none */
    uint32_t retry_after_ms;      /* 0: absent */
    struct span last_id;
    uint64_t offset; /* the offset of a duplicate's original; 0: none */
    uint64_t ts_us;  /* the time of the original */
    uint64_t key_offset;
    bool has_key_offset;
    bool has_record;
    uint32_t record; /* the record's number in the batch */
    uint32_t output; /* 1 + the number of a transaction's output; 0: none */
};

void answer_send(struct logd *logd, uint64_t ticket, const struct bus_outgoing *reply);
/* Send a successful reply. `body` may be NULL; the function takes its own reference. */
void answer_ok(struct logd *logd, uint64_t ticket, uint16_t type, struct span meta,
               const struct slice *body);
void answer_error(struct logd *logd, uint64_t ticket, const struct answer_error *error);
/* Answer with an error that has no details. */
static inline void answer_status(struct logd *logd, uint64_t ticket, int error)
{
    answer_error(logd, ticket, &(struct answer_error){.error = error});
}
static inline void answer_detail(struct logd *logd, uint64_t ticket, int error, const char *detail)
{
    answer_error(logd, ticket, &(struct answer_error){.error = error, .detail = detail});
}
/* Replace `meta` by that of such a reply. Returns its status. */
int answer_pack_error(const struct answer_error *error, struct buf *meta);
/* Give back the credit of a held message. */
void answer_release(struct logd *logd, uint64_t ticket);

#endif
