/* trace_words: see the header. Owns nothing. Users' bytes are escaped in all sentences. */
#include "frontd/rgp/trace_words.h"

#include <inttypes.h>

#include "common/base/str.h"
#include "common/gateways/amqp_names.h"
#include "common/gateways/amqp_show.h"
#include "common/gateways/kafka_topic.h"
#include "common/show/words.h"

#include "frontd/catalog/timer_tables.h"

#define STATE(name) RAILGUN__PENDING_RANGE__STATE__##name

enum { PAYLOAD_SHOWN_BYTES = 120, TEXT_SHOWN_BYTES = 256, KEY_SHOWN_BYTES = 4096 };

/* Append the beginning of a user's text, after `label`. Append nothing for an empty text. */
static void put_users_text(struct buf *out, const char *label, struct span text, size_t most)
{
    LOCAL_BUF(begin);
    if (text.size != 0) {
        buf_append_text(out, label);
        words_begin(&begin, text, most);
        words_escape(out, buf_span(&begin), "");
    }
}

/* --- records --- */

static struct span header_of(const struct batch_record *record, const char *wanted)
{
    struct span rest = record->raw;
    for (struct span name, value; batch_header_next(&rest, &name, &value) == 1;) {
        if (str_is_any_case(name, wanted)) {
            return value;
        }
    }
    return span_of("");
}

static void put_timer_note(struct buf *out, const struct batch_record *record)
{
    struct timer_view timer = timer_view(record->timer);
    if (timer.cron.size != 0) {
        put_users_text(out, "a schedule: ", timer.cron, TEXT_SHOWN_BYTES);
    } else if (timer.every_ms != 0) {
        buf_printf(out, "a schedule: every %s", PERIOD_TEXT(timer.every_ms));
    } else {
        buf_printf(out, "a waiting timer, due at %s", TIME_TEXT(record->not_before_us));
    }
}

/* Say what the record is, unless it is an ordinary message. */
static void put_note(struct buf *out, const struct batch_record *record, bool is_timer)
{
    struct span dead_stream = header_of(record, "rg-dlq-stream");
    struct span dead_queue = header_of(record, "x-last-death-queue");
    if (is_timer) {
        put_timer_note(out, record);
    } else if (dead_stream.size != 0) {
        put_users_text(out, "a dead letter of ", dead_stream, TEXT_SHOWN_BYTES);
        put_users_text(out, ", group ", header_of(record, "rg-dlq-group"), TEXT_SHOWN_BYTES);
        put_users_text(out, ": ", header_of(record, "rg-dlq-reason"), TEXT_SHOWN_BYTES);
        put_users_text(out, ", ", header_of(record, "rg-dlq-last-error"), TEXT_SHOWN_BYTES);
    } else if (dead_queue.size != 0) {
        put_users_text(out, "a dead letter of the queue ", dead_queue, TEXT_SHOWN_BYTES);
        put_users_text(out, ": ", header_of(record, "x-last-death-reason"), TEXT_SHOWN_BYTES);
    } else if (record->is_null) {
        buf_append_text(out, "a deletion of its key");
    }
}

/* Append the stream's fields, with the name and the partition that Kafka or AMQP know. */
static void put_place(struct buf *out, const struct catalog *catalog,
                      const struct catalog_stream *stream)
{
    LOCAL_BUF(shown);
    struct span topic;
    struct stream_spec_view spec = stream_spec_view(stream->spec);
    int64_t partition = kafka_partition_in(stream->name, stream->spec, &topic);
    const struct catalog_stream *first = catalog_find_stream(catalog, stream->namespace_, topic);
    if (spec.queue) {
        amqp_name_decode(&shown, stream->name, spec.gateway);
    } else {
        buf_append(&shown, topic);
    }
    VIEW_WRITE(out, traced_record, .stream = stream->name,
               .shown_stream =
                   span_equal(buf_span(&shown), stream->name) ? span_of("") : buf_span(&shown),
               .has_partition = partition != 0 || (first != NULL ? first : stream)->partitions > 1,
               .partition = (uint32_t) partition);
}

void trace_put_record(struct buf *out, const struct catalog *catalog,
                      const struct catalog_stream *stream, const struct sought *sought,
                      const struct record_walk *walk, bool is_held_back)
{
    const struct batch_record *record = &walk->record;
    struct span timer_of = timer_tables_target(stream);
    struct timer_view timer = timer_view(record->timer);
    bool is_once = timer_of.size != 0 && timer.cron.size == 0 && timer.every_ms == 0;
    LOCAL_BUF(where);
    LOCAL_BUF(matched);
    LOCAL_BUF(payload);
    LOCAL_BUF(note);
    (void) sought_matches(sought, record, &where); /* the caller has seen that it does */
    put_users_text(&matched, "", buf_span(&where), TEXT_SHOWN_BYTES);
    put_users_text(&payload, "", record->payload, PAYLOAD_SHOWN_BYTES);
    if (is_held_back) {
        buf_append_text(&note, "a record in or behind an open Kafka transaction");
    } else {
        put_note(&note, record, timer_of.size != 0);
    }
    put_place(out, catalog, stream);
    VIEW_WRITE(out, traced_record, .offset = walk->offset, .ts_us = walk->ts_us,
               .matched = buf_span(&matched),
               .key = record->key.size <= KEY_SHOWN_BYTES ? record->key : span_of(""),
               .id = record->id, .trace_id = traceparent_trace_id(header_of(record, "traceparent")),
               .payload = buf_span(&payload), WITH(size, record->payload.size),
               .note = buf_span(&note), .timer_of = timer_of,
               .due_us = is_once ? record->not_before_us : 0);
}

void trace_put_removed(struct buf *out, const struct catalog *catalog,
                       const struct catalog_stream *stream, const struct sought *sought,
                       const struct dedup_ok_view *id)
{
    put_place(out, catalog, stream);
    VIEW_WRITE(out, traced_record, .offset = id->offset, .ts_us = id->ts_us,
               .matched = span_of("id"), .id = sought->asked.value,
               .note = span_of("a record that the stream has removed"));
}

/* --- groups --- */

static void put_failures(struct buf *out, uint32_t failed)
{
    if (failed != 0) {
        buf_printf(out, "; it has failed %" PRIu32 " time%s", failed, failed == 1 ? "" : "s");
    }
}

static void put_dead_letter(struct buf *out, const struct dead_letter_view *letter)
{
    put_users_text(out, ": ", letter->reason, TEXT_SHOWN_BYTES);
    put_users_text(out, ", ", letter->last_error, TEXT_SHOWN_BYTES);
    put_failures(out, letter->failed);
    if (letter->dlq_offset != 0 && letter->dlq_stream.size != 0) {
        buf_printf(out, "; its copy is at offset %" PRIu64, letter->dlq_offset);
        put_users_text(out, " of ", letter->dlq_stream, TEXT_SHOWN_BYTES);
    }
}

/* Append the state in words, and return its name. */
static const char *put_state(struct buf *out, const struct trace_state *self)
{
    const struct pending_range_view *pending = &self->pending;
    bool is_open = pending->has_state && pending->state != STATE(UNDELIVERED) &&
                   pending->state != STATE(DONE) && pending->state != STATE(BYPASSED);
    if (self->why_unknown != NULL) {
        buf_printf(out, "unknown: %s", self->why_unknown);
        return "unknown";
    }
    if (self->is_removed && !is_open) {
        buf_append_text(out, "no longer waiting: it was acknowledged, filtered out, or purged");
        return "gone";
    }
    if (self->is_filtered_out && !is_open) {
        buf_append_text(out, "left out by the group's filter");
        return "filtered";
    }
    switch (pending->state) {
    case STATE(IN_FLIGHT):
        buf_printf(out, "held for %s", DURATION_TEXT(pending->age_ms));
        put_users_text(out, " by ", pending->consumer, TEXT_SHOWN_BYTES);
        put_failures(out, pending->failed);
        return "held";
    case STATE(DELAYED):
        buf_printf(out, "delayed until %s", TIME_TEXT(pending->due_us));
        put_failures(out, pending->failed);
        return "delayed";
    case STATE(SKIPPED):
        buf_append_text(out, "skipped, because its stored data was damaged");
        return "damaged";
    case STATE(DYING):
        buf_append_text(out, "a dead letter that waits for its target");
        return "dead";
    case STATE(DEAD):
        buf_append_text(out, "a dead letter");
        return "dead";
    case STATE(DONE):
        buf_append_text(out, self->commits ? "done, or skipped: the committed offset has passed it"
                                           : "done");
        return "done";
    case STATE(BYPASSED):
        buf_append_text(out, "passed over by the group's start, or by a seek");
        return "bypassed";
    default:
        buf_append_text(out, self->is_paused ? "waiting, because the group is paused" : "waiting");
        put_failures(out, pending->failed);
        return "waiting";
    }
}

void trace_put_group(struct buf *out, const struct trace_state *state)
{
    LOCAL_BUF(detail);
    const char *name = put_state(&detail, state);
    struct dead_letters_ok_view letters = dead_letters_ok_view(state->letters);
    struct dead_letter_view letter = dead_letter_view(view_last_bytes(letters.items));
    bool has_letter = letter.offset != 0 && letter.offset == state->pending.first;
    if (has_letter) {
        letter.dlq_stream = letter.has_dlq_stream ? letter.dlq_stream : letters.dlq_stream;
        put_dead_letter(&detail, &letter);
    }
    VIEW_WRITE(
        out, traced_group, .name = state->name,
        .shown_name = span_equal(state->shown_name, state->name) ? span_of("") : state->shown_name,
        .state = span_of(name), .detail = buf_span(&detail), .consumer = state->pending.consumer,
        .attempts = has_letter ? letter.attempts : state->pending.attempt,
        .failed = has_letter ? letter.failed : state->pending.failed,
        .due_us = state->pending.due_us, .dead_view = has_letter ? &letter : NULL);
}
