/* append_answer: ends publishes. A publish from a client gets an answer or a refusal. For a publish
 * that logd made itself, its callback is called. Reports success only after the entry is
 * committed. */
#include "logd/append/private.h"

#include "common/wire/publish_reply.h"
#include "logd/stream/body.h"
#include "logd/stream/read_index.h"
#include "logd/timers/setting.h"

enum { SMALL_BYTES = 4 << 10, LATELY_MS = 100 };

const struct publish_exception *publish_exceptions(const struct publish *publish, size_t *ret_count)
{
    *ret_count = publish->exceptions.size / sizeof(struct publish_exception);
    return (const void *) publish->exceptions.data; /* aligned, because a buf uses malloc */
}

static void exception_encode(struct buf *meta, const struct publish_exception *exception)
{
    size_t result = pb_begin(meta, PUBLISH_OK__EXCEPTIONS);
    VIEW_WRITE(meta, record_result, WITH(record, exception->record),
               WITH(code, (uint32_t) -exception->error));
    if (exception->offset != 0) {
        VIEW_WRITE(meta, record_result, WITH(offset, exception->offset),
                   WITH(ts_us, exception->ts_us));
    }
    if (exception->detail != NULL) {
        pb_append_bytes(meta, RECORD_RESULT__DETAIL, span_of(exception->detail));
    }
    pb_end(meta, result);
}

/* Append PublishOk.timers for each record that is stored, now or by an earlier try. */
static void timers_encode(struct buf *meta, const struct publish *publish)
{
    struct view_list told = publish_ok_view(buf_span(&publish->told)).timers;
    struct span rest = publish->sent.bytes;
    uint64_t offset = publish->base;
    size_t left;
    const struct publish_exception *exception = publish_exceptions(publish, &left);
    struct span record;
    struct span info;
    for (uint32_t i = 0, count; batch_slice(rest, 0, 1, 1, &record, &count) == 0; i++) {
        rest = span_after(rest, record.size);
        if (left != 0 && exception->record == i) {
            if (exception->error == ERR_DUPLICATE) {
                timers_tell_repeated(publish->stream, record, exception->offset, exception->ts_us,
                                     true, meta);
            }
            exception++;
            left--;
        } else if ((publish->index != 0 || publish->is_unchanged) &&
                   view_next_bytes(&told, &info)) {
            pb_append_bytes(meta, PUBLISH_OK__TIMERS, info);
        } else {
            timers_tell_repeated(publish->stream, record, offset++, publish->ts_us, false, meta);
        }
    }
}

/* Call the callback of a publish that the daemon made itself. Free the publish first, because the
 * callback may append again at once. */
static void publish_tell_own(struct append *self, struct publish *publish, int error)
{
    append_own_fn *own = publish->own;
    void *own_ud = publish->own_ud;
    uint32_t count = error == 0 && publish->forwarded.index == 0 ? publish->total : 0;
    uint64_t *offsets = mem_new_array(count, sizeof(*offsets));
    size_t left;
    const struct publish_exception *exception = publish_exceptions(publish, &left);
    uint64_t offset = publish->base;
    for (uint32_t i = 0; i < count; i++) {
        if (left > 0 && exception->record == i) {
            offsets[i] = exception->offset;
            exception++;
            left--;
        } else {
            offsets[i] = offset++;
        }
    }
    publish_free(self, publish);
    own(own_ud, error, offsets, count);
    mem_free(offsets);
}

void append_note_size(struct append *self, const struct bus_link *from, size_t bytes)
{
    if (bytes <= SMALL_BYTES) {
        self->small_from = from;
        self->small_until_ms = loop_now_ms(self->logd->loop) + LATELY_MS;
    }
}

static bool has_small_neighbour(const struct append *self, const struct publish *publish)
{
    return self->small_from != publish->from &&
           loop_now_ms(self->logd->loop) < self->small_until_ms;
}

void publish_answer(struct append *self, struct publish *publish)
{
    struct logd *logd = self->logd;
    if (publish->own != NULL) {
        publish_tell_own(self, publish, 0);
        return;
    }
    if (publish->ticket != 0) {
        struct buf *meta = &logd->scratch;
        buf_reset(meta);
        VIEW_WRITE(meta, publish_ok, WITH(base_offset, publish->base), WITH(count, publish->count),
                   WITH(ts_us, publish->ts_us),
                   .first_offset = publish->is_large ? publish->stream->first_offset : 0);
        append_note_size(self, publish->from, publish->batch.bytes.size);
        size_t count;
        const struct publish_exception *exceptions = publish_exceptions(publish, &count);
        for (size_t i = 0; i < count; i++) {
            exception_encode(meta, &exceptions[i]);
        }
        if (publish->sent.owner != NULL) {
            timers_encode(meta, publish);
        }
        /* release the message first: then the reply also gives its credit back to the sender */
        answer_release(logd, publish->ticket);
        uint16_t type = RAILGUN__BUS_TYPE__BUS_LOG_PUBLISH;
        if (publish->count == 0) { /* no entry has shown that this replica still leads */
            read_index_answer(publish->stream, publish->ticket, type, buf_span(meta), NULL);
        } else if (has_small_neighbour(self, publish) && logd->bus != NULL) {
            struct bus_outgoing out = {
                .type = type, .subject = PUBLISH_REPLY_SHARED, .meta = buf_span(meta)};
            (void) bus_reply(logd->bus, publish->ticket, &out); /* the sender may be gone */
        } else {
            answer_ok(logd, publish->ticket, type, buf_span(meta), NULL);
        }
    }
    publish_free(self, publish);
}

void publish_answer_stored(struct append *self, struct publish *publish,
                           const struct origins_stored *stored)
{
    if (stored->count < publish->count) {
        screen_find_duplicates(self, publish, stored);
    }
    publish->base = stored->base;
    publish->count = stored->count;
    publish->ts_us = stored->ts_us;
    publish_answer(self, publish);
}

static bool depends_on_records(int error)
{
    return error == ERR_WRONG_OFFSET || error == ERR_DUPLICATE_ID ||
           error == ERR_DUPLICATE_MISMATCH || error == ERR_DEDUP_FULL || error == ERR_QUOTA ||
           error == ERR_STALE_DELIVERY || error == ERR_NOT_FOUND;
}

void publish_refuse(struct append *self, struct publish *publish, const struct answer_error *error)
{
    struct logd *logd = self->logd;
    (*logd->count.refused)++;
    if (publish->own != NULL) {
        publish_tell_own(self, publish, error->error);
        return;
    }
    if (publish->ticket != 0) {
        answer_release(logd, publish->ticket);
        if (depends_on_records(error->error)) {
            read_index_error(publish->stream, publish->ticket, error);
        } else {
            answer_error(logd, publish->ticket, error);
        }
    }
    publish_free(self, publish);
}
