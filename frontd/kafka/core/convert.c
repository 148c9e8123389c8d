/* convert: see the header. Only the plain form is ever refused, so the errors do not depend on
 * whether a batch may be packed. */
#include "frontd/kafka/core/convert.h"

#include "common/base/minmax.h"
#include "common/gateways/kafka_size.h"
#include "common/wire/record_size.h"

#include "frontd/kafka/core/codec.h"
#include "frontd/kafka/core/old_records.h"
#include "frontd/kafka/core/timer_records.h"

enum { NUMBER_SIZE = 4 };

static void refuse(struct kafka_conversion *self, enum kafka_error error, const char *problem)
{
    self->error = error;
    self->batch.problem = problem;
}

static bool allows_time(const struct kafka_rules *rules, uint64_t time_ms)
{
    return time_ms >= rules->times.first_ms && time_ms <= rules->times.last_ms;
}

/* --- packed --- */

static bool append_packed(struct kafka_conversion *self, size_t size_max, struct buf *room)
{
    const struct kafka_rules *rules = &self->rules;
    const struct packed_source *source = &self->batch.source;
    struct packed_summary summary;
    size_t begin = self->publish.bytes.size;
    if (!rules->may_pack || rules->too_large != NULL || rules->marks_times ||
        rules->compresses_anew || source->codec == PACKED_NONE ||
        source->records.size < PACKED_BYTES_MIN ||
        !packed_make(source, self->sent.size, size_max, room, &self->publish.bytes)) {
        return false;
    }
    if (!packed_read(span_after(buf_span(&self->publish.bytes), begin), &summary) ||
        summary.largest > rules->record_bytes_max ||
        (rules->needs_keys && summary.keys != summary.count) ||
        !allows_time(rules, summary.min_ms) || !allows_time(rules, summary.max_ms)) {
        self->publish.bytes.size = begin;
        return false;
    }
    self->plain_bytes = max_u64(summary.plain_bytes, summary.kafka_bytes);
    return true;
}

/* --- plain --- */

static void note_bad_record(struct kafka_conversion *self, int64_t number)
{
    if (self->bad_records.size / NUMBER_SIZE < KAFKA_NAMED_MAX) {
        kafka_put_number(buf_reserve(&self->bad_records, NUMBER_SIZE), NUMBER_SIZE, number);
        buf_advance(&self->bad_records, NUMBER_SIZE);
    }
}

static void check_records(struct kafka_conversion *self, struct span records)
{
    const struct kafka_rules *rules = &self->rules;
    struct batch_record record;
    for (int64_t i = 0; batch_next(&records, &record) == 1; i++) {
        if (record.raw.size > rules->record_bytes_max) {
            refuse(self, KAFKA_INVALID_RECORD,
                   "a record is larger than max.decompressed.message.bytes");
            buf_reset(&self->bad_records);
            return;
        }
        if (rules->refuses_timers && kafka_timer_is_meant(&record)) {
            refuse(self, KAFKA_INVALID_RECORD,
                   "an ordinary topic fires no timers: delete it with --now, and run `adminctl "
                   "stream set NAME --timers --all-partitions`");
            note_bad_record(self, i);
            continue;
        }
        bool lacks_key = rules->needs_keys && record.key.data == NULL;
        if (!lacks_key && (!record.has_event_ms || allows_time(rules, record.event_ms))) {
            continue;
        }
        if (!lacks_key) {
            refuse(self, KAFKA_INVALID_TIMESTAMP,
                   "a timestamp is beyond the topic's message.timestamp limits");
        } else if (self->error == KAFKA_OK) {
            refuse(self, KAFKA_INVALID_RECORD,
                   "with cleanup.policy=compact, each record needs a key");
        }
        note_bad_record(self, i);
    }
}

/* Let the records from `begin` on count what Kafka would store. `room` is empty unless they were
 * compressed. */
static void share_size(struct kafka_conversion *self, size_t begin, struct buf *room)
{
    struct span records = span_after(buf_span(&self->publish.bytes), begin);
    uint64_t size = room->size != 0 ? self->sent.size : UINT64_MAX;
    if (self->rules.compresses_anew) {
        size = min_u64(size, kafka_size_estimate(records));
    }
    if (size >= records.size) {
        return;
    }
    buf_reset(room);
    record_sizes_share(records, size, room);
    if (room->size <= self->rules.bytes_max) {
        self->publish.bytes.size = begin;
        buf_append(&self->publish.bytes, buf_span(room));
    }
}

/* Replace the records from `begin` on. */
static void make_timers(struct kafka_conversion *self, size_t begin)
{
    struct span records = span_after(buf_span(&self->publish.bytes), begin);
    struct batch_record record;
    LOCAL_BUF(timers);
    if (self->batch.is_transactional) {
        refuse(self, KAFKA_INVALID_RECORD, "a transaction cannot set or cancel timers");
    }
    for (int64_t i = 0; self->error == KAFKA_OK && batch_next(&records, &record) == 1; i++) {
        if (!kafka_timer_append(&timers, &record, &self->problem)) {
            refuse(self, KAFKA_INVALID_RECORD, buf_text(&self->problem));
            note_bad_record(self, i);
        } else if (timers.size > self->rules.bytes_max) {
            refuse(self, KAFKA_MESSAGE_TOO_LARGE, "the batch has too many timers");
        }
    }
    self->publish.bytes.size = begin;
    buf_append(&self->publish.bytes, buf_span(&timers));
}

static void finish_plain(struct kafka_conversion *self, size_t begin, struct buf *room)
{
    const struct kafka_rules *rules = &self->rules;
    struct batch_summary summary;
    uint32_t wrong = 0;
    if (rules->marks_times) {
        kafka_records_mark(&self->publish.bytes, begin, rules->shows_stored_time);
    }
    struct span records = span_after(buf_span(&self->publish.bytes), begin);
    if (rules->too_large != NULL && batch_check(records, &rules->native, &summary, &wrong) != 0) {
        refuse(self, KAFKA_MESSAGE_TOO_LARGE, rules->too_large);
    } else if (rules->needs_keys || rules->refuses_timers || rules->times.last_ms != UINT64_MAX ||
               records.size > rules->record_bytes_max) {
        check_records(self, records);
    }
    if (self->error == KAFKA_OK && rules->sets_timers) {
        make_timers(self, begin);
    } else if (self->error == KAFKA_OK) {
        share_size(self, begin, room);
    }
}

/* --- both --- */

static enum kafka_error append_records(struct kafka_conversion *self, size_t size_max,
                                       struct buf *room)
{
    struct kafka_batch *batch = &self->batch;
    if (self->rules.may_be_old && kafka_records_are_old(self->sent)) {
        return kafka_old_records_read(self->sent, size_max, room, &self->publish.bytes, batch);
    }
    enum kafka_error error = kafka_records_open(self->sent, batch);
    self->is_packed = error == KAFKA_OK && append_packed(self, size_max, room);
    if (error != KAFKA_OK || self->is_packed) {
        return error;
    }
    return kafka_records_error(
        packed_convert(&batch->source, size_max, room, &self->publish.bytes, &batch->problem));
}

bool kafka_convert(struct kafka_conversion *self, size_t room_bytes)
{
    LOCAL_BUF(room);
    struct buf *out = &self->publish.bytes;
    size_t size_max = min_u64(room_bytes, self->rules.bytes_max);
    size_t begin = out->size;
    gateway_publish_reserve(&self->publish, min_u64(self->sent.size, size_max));
    self->error = append_records(self, size_max, &room);
    bool has_room = self->error != KAFKA_MESSAGE_TOO_LARGE || size_max == self->rules.bytes_max;
    if (self->error != KAFKA_OK) {
        self->plain_bytes = size_max; /* it may have taken that much work */
    } else if (!self->is_packed) {
        finish_plain(self, begin, &room);
        self->plain_bytes = max_u64(out->size - begin, room.size);
    }
    if (self->error != KAFKA_OK) { /* a batch that waits for room must hold none */
        struct buf start = {0};
        buf_append(&start, span_make(out->data, begin));
        buf_release(out);
        *out = start;
    }
    return has_room;
}

void kafka_conversion_release(struct kafka_conversion *self)
{
    buf_release(&self->publish.bytes);
    buf_release(&self->bad_records);
    buf_release(&self->problem);
}
