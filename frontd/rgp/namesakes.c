/* namesakes: see the header. Owns one struct removal for each answer that waits. Must never remove
 * the namesakes of a record that was refused. */
#include "frontd/rgp/namesakes.h"

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/gateways/kafka_topic.h"
#include "common/wire/batch.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"

#include "frontd/catalog/timer_tables.h"
#include "frontd/session/session.h"
#include "frontd/stream/to_logd.h"

struct removal {
    struct request *asker; /* held; `keep` has its answer */
    unsigned open;
    bool has_failed;
};

/* Return the stream of a partition of the topic whose timers are in this table, or NULL. */
static const struct catalog_stream *partition_of(const struct catalog *catalog,
                                                 const struct catalog_stream *table, int64_t number)
{
    char room[NAME_SIZE_MAX];
    struct span topic;
    (void) kafka_partition_of(timer_tables_target(table), &topic); /* any partition */
    return catalog_find_stream(catalog, table->namespace_,
                               kafka_partition_name(topic, number, room));
}

void namesakes_note(struct request *request, const struct catalog_stream *stream, struct span batch)
{
    const struct catalog *catalog = request->frontd->catalog;
    if (timer_tables_target(stream).size == 0 || partition_of(catalog, stream, 1) == NULL ||
        !catalog_has_level(catalog, CLUSTER_LEVEL_SEVEN)) {
        return;
    }
    request->number = stream->log_group;
    for (struct batch_record record; batch_next(&batch, &record) == 1;) {
        bool is_drawn = timer_view(record.timer).has_change; /* see kafka_timer_append */
        pb_append_bytes(&request->keep, RECORD__KEY, is_drawn ? span_of("") : record.key);
    }
}

/* Append a tombstone for each of the noted names that was stored, now or by an earlier try. */
static void append_tombstones(struct span names, struct publish_ok_view ok, struct buf *batch)
{
    struct span next;
    bool has_next = view_next_bytes(&ok.exceptions, &next);
    struct pb_field name;
    for (uint32_t i = 0; pb_next(&names, &name) == 1; i++) {
        uint64_t ts_us = ok.ts_us;
        if (has_next && record_result_view(next).record == i) {
            struct record_result_view result = record_result_view(next);
            ts_us = result.code == (uint32_t) -ERR_DUPLICATE ? result.ts_us : 0;
            has_next = view_next_bytes(&ok.exceptions, &next);
        }
        if (name.bytes.size != 0 && ts_us != 0) {
            VIEW_WRITE(batch, record_batch,
                       WITH_MESSAGE(records, record, .key = name.bytes, .is_null = true,
                                    WITH_MESSAGE(timer, timer, .start_us = ts_us)));
        }
    }
}

/* Answer the client, and free the removal. */
static void removal_end(struct removal *self)
{
    const struct request *asker = self->asker;
    if (asker->session != NULL && self->has_failed) {
        session_send_error(asker->session, asker->channel, asker->corr, ERR_TIMEOUT,
                           "it is stored, but another partition may have a timer of its name");
    } else if (asker->session != NULL && asker->corr != 0) {
        session_answer(asker, asker->answer, buf_span(&asker->keep));
    }
    mem_free(self);
}

static void on_removed(struct request *request, enum bus_outcome outcome,
                       const struct bus_message *reply)
{
    struct removal *self = request->ud;
    self->has_failed |= outcome != BUS_OK || reply->status != 0;
    if (--self->open == 0) {
        struct request *asker = self->asker;
        removal_end(self);
        frontd_request_end(request->frontd, asker);
    }
}

bool namesakes_remove(struct request *request, struct span publish_ok, struct span body)
{
    struct frontd *frontd = request->frontd;
    if (request->keep.size == 0) {
        return false;
    }
    LOCAL_BUF(tombstones);
    append_tombstones(buf_span(&request->keep), publish_ok_view(publish_ok), &tombstones);
    buf_reset(&request->keep);
    const struct catalog_stream *own = catalog_find_log_group(frontd->catalog, request->number);
    if (tombstones.size == 0 || own == NULL) {
        return false;
    }
    struct payload *owner = payload_copy(buf_span(&tombstones));
    struct removal *self = MEM_NEW(struct removal);
    *self = (struct removal){.asker = request, .open = 1, .has_failed = owner == NULL};
    buf_append(&request->keep, body);
    const struct catalog_stream *stream;
    for (int64_t i = 0; owner != NULL && (stream = partition_of(frontd->catalog, own, i)) != NULL;
         i++) {
        const struct catalog_stream *table = timer_tables_find(frontd->catalog, stream);
        if (table != NULL && table != own) {
            struct request *question = frontd_request_new(frontd, on_removed);
            question->ud = self;
            self->open++;
            to_logd_publish(frontd->logd, question, table, &(struct publish_view){.atomic = true},
                            &(struct slice){owner, payload_span(owner)});
        }
    }
    payload_unref(&owner);
    if (--self->open == 0) {
        removal_end(self);
    } else {
        request_hold(request);
    }
    return true;
}
