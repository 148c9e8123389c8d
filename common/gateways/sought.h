/* sought: decides whether a record is one that a trace looks for (Sought in client.proto). logd
 * selects records with it, and frontd says with it which part of a record has matched. No I/O. */
#ifndef COMMON_GATEWAYS_SOUGHT_H
#define COMMON_GATEWAYS_SOUGHT_H

#include "common/wire/batch.h"
#include "common/wire/client.view.h"

enum { SOUGHT_SIZE_MAX = 4096 };

/* It borrows the message's bytes. */
struct sought {
    struct sought_view asked;
    bool is_trace_id;     /* the value may be a part of a header's value */
    uint8_t lower_id[32]; /* the trace ID in lower case, as tracing libraries write it */
    bool is_number;       /* AMQP may have stored the value in binary form, as `number` */
    int64_t number;
};

/* Read a Sought. A whole traceparent stands for its trace ID. */
struct sought sought_read(struct span message);
/* Returns NULL if the search is valid, otherwise a reason for people. */
const char *sought_problem(const struct sought *self);
/* A quick test of encoded records. Returns false only if none of them matches. */
bool sought_may_be_in(const struct sought *self, struct span records);
/* Does the record match? If so, append the part that matches to `where`, which may be NULL. */
bool sought_matches(const struct sought *self, const struct batch_record *record,
                    struct buf *where);
/* The same for a batch with one record, which is decoded only if it may match. */
bool sought_is_record(const struct sought *self, struct span bytes);

/* The trace ID in the value of a header traceparent; empty if the value has another form. */
struct span traceparent_trace_id(struct span value);

#endif
