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
    bool has_removed;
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
        pb_append_bytes(&request->keep, RECORD__KEY, timer_tables_given_name(&record));
    }
}

/* Append a tombstone for each of the noted names that was stored, now or by an earlier try.
 * `wins_ties`: it also removes a timer that was stored in the same microsecond. */
static void append_tombstones(struct span names, struct publish_ok_view ok, bool wins_ties,
                              struct buf *batch)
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
                                    WITH_MESSAGE(timer, timer, .start_us = ts_us + wins_ties)));
        }
    }
}

/* Report a single timer as moved, because another partition has removed its namesake. A batch keeps
 * its results, because the tables do not say which names they have removed. */
static void tell_moved(struct request *asker)
{
    struct view_list timers = timers_ok_view(buf_span(&asker->keep)).timers;
    if (asker->answer != FRAME__TIMERS_OK || timers.count != 1) {
        return;
    }
    LOCAL_BUF(info);
    pb_append_without(&info, view_last_bytes(timers), TIMER_INFO__CHANGE);
    pb_append_varint(&info, TIMER_INFO__CHANGE, RAILGUN__TIMER_INFO__CHANGE__MOVED);
    buf_reset(&asker->keep);
    pb_append_bytes(&asker->keep, TIMERS_OK__TIMERS, buf_span(&info));
}

/* Answer the client, and free the removal. */
static void removal_end(struct removal *self)
{
    struct request *asker = self->asker;
    if (self->has_removed) {
        tell_moved(asker);
    }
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
    self->has_removed |= !self->has_failed && publish_ok_view(reply->meta).count != 0;
    if (--self->open == 0) {
        struct request *asker = self->asker;
        removal_end(self);
        frontd_request_end(request->frontd, asker);
    }
}

static void remove_from(struct removal *self, const struct catalog_stream *table,
                        struct span tombstones)
{
    struct frontd *frontd = self->asker->frontd;
    struct payload *owner = payload_copy(tombstones);
    if (owner == NULL) {
        self->has_failed = true;
        return;
    }
    struct request *question = frontd_request_new(frontd, on_removed);
    question->ud = self;
    self->open++;
    to_logd_publish(frontd->logd, question, table, &(struct publish_view){.atomic = true},
                    &(struct slice){owner, payload_span(owner)});
    payload_unref(&owner);
}

bool namesakes_remove(struct request *request, struct span publish_ok, struct span body)
{
    const struct catalog *catalog = request->frontd->catalog;
    if (request->keep.size == 0) {
        return false;
    }
    LOCAL_BUF(for_lower); /* the tombstones for partitions below that of the request */
    LOCAL_BUF(for_higher);
    append_tombstones(buf_span(&request->keep), publish_ok_view(publish_ok), true, &for_lower);
    append_tombstones(buf_span(&request->keep), publish_ok_view(publish_ok), false, &for_higher);
    buf_reset(&request->keep);
    const struct catalog_stream *own = catalog_find_log_group(catalog, request->number);
    if (for_lower.size == 0 || own == NULL) {
        return false;
    }
    struct removal *self = MEM_NEW(struct removal);
    *self = (struct removal){.asker = request, .open = 1};
    buf_append(&request->keep, body);
    const struct buf *tombstones = &for_lower;
    const struct catalog_stream *stream;
    for (int64_t i = 0; (stream = partition_of(catalog, own, i)) != NULL; i++) {
        const struct catalog_stream *table = timer_tables_find(catalog, stream);
        if (table == own) {
            tombstones = &for_higher;
        } else if (table != NULL) {
            remove_from(self, table, buf_span(tombstones));
        }
    }
    if (--self->open == 0) {
        removal_end(self);
    } else {
        request_hold(request);
    }
    return true;
}
