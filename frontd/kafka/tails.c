/* tails: see the header. A tail lives as long as its Read is open. */
#include "frontd/kafka/tails.h"

#include "common/base/mem.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"

#include "frontd/kafka/private.h"
#include "frontd/stream/to_logd.h"

enum { WAIT_MS = 5000 };

struct tail {
    struct hash64 *of; /* NULL: the table is gone */
    uint64_t first;
    uint64_t end;
    struct list waiters;
};

static void tail_done(struct request *request, enum bus_outcome outcome,
                      const struct bus_message *reply)
{
    struct tail *self = request->ud;
    bool has_grown = outcome == BUS_OK && reply->status == 0 && reply->body.bytes.size != 0;
    struct list *node = NULL;
    if (self->of != NULL) {
        (void) hash64_remove(self->of, request->number); /* returns `self` */
    }
    while ((node = list_pop_front(&self->waiters)) != NULL) {
        struct kafka_waiter *waiter = LIST_ENTRY(node, struct kafka_waiter, link);
        waiter->wake(waiter, has_grown);
    }
    mem_free(self);
}

void kafka_tails_wait(struct kafka *kafka, const struct catalog_stream *stream, uint64_t first,
                      uint64_t end, struct kafka_waiter *waiter)
{
    struct tail *self = hash64_get(kafka->tails, stream->log_group);
    kafka_tails_forget(waiter);
    if (self != NULL && self->end > end) {
        waiter->wake(waiter, false); /* another client has seen more */
        return;
    }
    if (self != NULL) {
        list_push_back(&self->waiters, &waiter->link);
        return;
    }
    self = MEM_NEW(struct tail);
    self->of = kafka->tails;
    self->first = first;
    self->end = end;
    list_init(&self->waiters);
    list_push_back(&self->waiters, &waiter->link);
    (void) hash64_put(kafka->tails, stream->log_group, self); /* it had none */

    struct buf read = {0};
    size_t start = pb_begin(&read, READ__START);
    pb_append_varint(&read, START__AT, RAILGUN__START__AT__AT_OFFSET);
    pb_append_varint(&read, START__OFFSET, end);
    pb_end(&read, start);
    pb_append_varint(&read, READ__MAX_RECORDS, 1);
    pb_append_varint(&read, READ__WAIT_MS, WAIT_MS);
    pb_append_bytes(&read, READ__STREAM_ID, uuid_span(&stream->id));
    struct request *request = request_take(kafka->frontd->requests);
    request->frontd = kafka->frontd;
    request->done = tail_done;
    request->ud = self;
    request->number = stream->log_group;
    to_logd_ask(kafka->frontd->logd, request, RAILGUN__BUS_TYPE__BUS_LOG_READ, stream,
                buf_span(&read), WAIT_MS);
    buf_release(&read);
}

uint64_t kafka_tails_first(const struct kafka *kafka, const struct catalog_stream *stream,
                           uint64_t end)
{
    const struct tail *self = hash64_get(kafka->tails, stream->log_group);
    return self != NULL && self->end == end ? self->first : 0;
}

void kafka_tails_forget(struct kafka_waiter *waiter)
{
    if (waiter->link.next != NULL) {
        list_remove(&waiter->link);
    }
}

void kafka_tails_destroy(struct hash64 **tails)
{
    struct tail *tail = NULL;
    for (size_t cursor = 0; (tail = hash64_next(*tails, &cursor)) != NULL;) {
        tail->of = NULL;
    }
    hash64_destroy(tails);
}
