/* ids_asks: requests about message IDs that are answered when their log entry is applied. Owns the
 * requests. */
#include "common/wire/client.view.h"
#include "logd/base/answer.h"
#include "logd/base/core.h"
#include "logd/ids/private.h"

enum { ASKS_MAX = 1024 };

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
    return self->asks.count < ASKS_MAX;
}

void ids_wait(struct ids *self, uint64_t ticket, uint64_t index)
{
    waits_add(&self->asks, ticket, index);
}

void ids_applied(struct ids *self, uint64_t index)
{
    struct logd *logd = self->pool->logd;
    while (waits_first(&self->asks) <= index) {
        struct buf *meta = &logd->scratch;
        buf_reset(meta);
        ids_append_numbers(self, meta);
        pb_append_varint(meta, DEDUP_OK__FORGOTTEN, self->forgotten);
        answer_ok(logd, waits_take(&self->asks), RAILGUN__BUS_TYPE__BUS_LOG_DEDUP, buf_span(meta),
                  NULL);
    }
}

void ids_cut(struct ids *self, uint64_t from)
{
    waits_refuse(&self->asks, self->pool->logd, from, ERR_NOT_LEADER);
}
