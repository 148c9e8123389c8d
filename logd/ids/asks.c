/* ids_asks: requests about message IDs that are answered when their log entry is applied. Owns the
 * requests. */
#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "logd/base/answer.h"
#include "logd/base/core.h"
#include "logd/ids/private.h"

enum { ASKS_MAX = 1024 };

struct ids_ask {
    struct list link;
    uint64_t ticket;
    uint64_t index;
};

void ids_append_numbers(struct ids *self, struct buf *meta)
{
    struct ids_entry oldest;
    VIEW_WRITE(meta, dedup_ok, WITH(ids, ids_count(self)), WITH(hot, ids_hot_count(self->hot)),
               WITH(cold, ids_count(self) - ids_hot_count(self->hot)),
               WITH(memory_bytes, ids_memory(self)));
    if (ids_oldest(self, &oldest)) {
        pb_append_fixed64(meta, DEDUP_OK__OLDEST_US, oldest.ts_us);
    }
    pb_append_varint(meta, DEDUP_OK__SHRUNK, self->shrunk);
}

bool ids_can_wait(const struct ids *self)
{
    return self->ask_count < ASKS_MAX;
}

void ids_wait(struct ids *self, uint64_t ticket, uint64_t index)
{
    struct ids_ask *ask = MEM_NEW(struct ids_ask);
    ask->ticket = ticket;
    ask->index = index;
    list_init(&ask->link);
    list_push_back(&self->asks, &ask->link);
    self->ask_count++;
}

void ids_applied(struct ids *self, uint64_t index)
{
    struct logd *logd = self->pool->logd;
    while (!list_is_empty(&self->asks)) {
        struct ids_ask *ask = LIST_ENTRY(self->asks.next, struct ids_ask, link);
        if (ask->index > index) {
            return;
        }
        struct buf *meta = &logd->scratch;
        buf_reset(meta);
        ids_append_numbers(self, meta);
        pb_append_varint(meta, DEDUP_OK__FORGOTTEN, self->forgotten);
        answer_ok(logd, ask->ticket, RAILGUN__BUS_TYPE__BUS_LOG_DEDUP, buf_span(meta), NULL);
        list_remove(&ask->link);
        mem_free(ask);
        self->ask_count--;
    }
}

static void asks_refuse(struct ids *self, uint64_t from, int error)
{
    LIST_FOREACH (&self->asks, node) {
        struct ids_ask *ask = LIST_ENTRY(node, struct ids_ask, link);
        if (ask->index >= from) {
            answer_error(self->pool->logd, ask->ticket, &(struct answer_error){.error = error});
            list_remove(node);
            mem_free(ask);
            self->ask_count--;
        }
    }
}

void ids_cut(struct ids *self, uint64_t from)
{
    asks_refuse(self, from, ERR_NOT_LEADER);
}

void ids_forget_asks(struct ids *self)
{
    asks_refuse(self, 0, ERR_STREAM_DELETED);
}
