/* timers_listing: see the header. Owns nothing. A cursor is an offset in decimal digits. */
#include "logd/timers/listing.h"

#include "common/base/str.h"
#include "common/wire/client.pb-c.h"
#include "logd/stream/table.h"
#include "logd/timers/private.h"
#include "logd/timers/timers.h"

enum {
    LIMIT_DEFAULT = 100,
    LIMIT_MAX = 1000,
    PAGE_BYTES = 128 << 10,
    READ_BYTES_MAX = 16 << 20,
    TOMBSTONE_BYTES = 64, /* what passing one counts */
};

struct listing {
    struct stream *stream;
    const struct key_index *index;
    struct buf *out;
    struct buf *why;
};

/* One that cannot fire has no due time. */
static int append_timer(const struct listing *self, uint64_t offset, bool is_whole)
{
    LOCAL_BUF(room);
    struct timer_record timer;
    int error = stored_timer_read(self->stream, offset, &room, self->why, &timer);
    if (error == ERR_CORRUPT || error == ERR_OVERLOADED) {
        return error;
    }
    uint64_t due_us =
        error == 0 ? stored_timer_due_us(self->stream, &timer, offset, stream_wall_us(self->stream))
                   : TIMER_NEVER;
    size_t info = pb_begin(self->out, TIMERS_OK__TIMERS);
    VIEW_WRITE(self->out, timer_info, .name = timer.record.key);
    stored_timer_tell(&timer, due_us, is_whole ? TIMERS_TOLD_RUNS : 1, self->out);
    if (is_whole && error != ERR_BAD_FORMAT) {
        VIEW_WRITE(self->out, timer_info, .record = timer.record.raw);
    }
    pb_end(self->out, info);
    return 0;
}

static int get(const struct listing *self, struct span name)
{
    const struct key_record *record = key_index_newest(self->index, table_hash(self->stream, name));
    struct range damaged;
    if (table_find_damage(self->stream, record != NULL ? record->offset : 0, &damaged)) {
        buf_append_text(self->why, "a damaged record may have this name");
        return ERR_CORRUPT;
    }
    if (record == NULL || record->is_tombstone) {
        buf_append_text(self->why, TIMER_IS_MISSING);
        return ERR_NOT_FOUND;
    }
    return append_timer(self, record->offset, true);
}

static int list(const struct listing *self, const struct timers_view *ask)
{
    uint64_t left = ask->limit != 0 ? min_u64(ask->limit, LIMIT_MAX) : LIMIT_DEFAULT;
    uint64_t from = 0;
    uint64_t read_bytes = 0;
    if (ask->after.size != 0 && str_to_u64(ask->after, &from) != 0) {
        buf_append_text(self->why, "after: that is not the `next` of an earlier answer");
        return ERR_BAD_REQUEST;
    }
    const struct key_record *record = key_index_at(self->index, from);
    for (; record != NULL && read_bytes < READ_BYTES_MAX && self->out->size < PAGE_BYTES &&
           (left != 0 || record->is_tombstone);
         record = key_index_next(self->index, record)) {
        int error = record->is_tombstone ? 0 : append_timer(self, record->offset, false);
        if (error != 0) {
            return error;
        }
        left -= !record->is_tombstone;
        read_bytes += record->is_tombstone ? TOMBSTONE_BYTES : key_record_bytes(record);
    }
    if (record != NULL) {
        VIEW_WRITE(self->out, timers_ok,
                   .next = span_of(STR_FORMAT(24, "%" PRIu64, record->offset)));
    }
    timers_append_state(self->stream, TIMERS_OK__STATE, self->out);
    return 0;
}

void timers_handle_request(const struct request *request)
{
    const struct timers_view *ask = request->fields;
    const struct bus_message *message = request->message;
    bool is_list = ask->op == RAILGUN__TIMERS__OP__LIST;
    LOCAL_BUF(out);
    LOCAL_BUF(why);
    struct listing self = {.stream = request->stream, .out = &out, .why = &why};
    bool is_new = self.stream->config.size == 0; /* its settings are not applied yet */
    if (!(self.stream->spec.is_timers || is_new) ||
        (!is_list && ask->op != RAILGUN__TIMERS__OP__GET)) {
        answer_detail(request->logd, message->ticket, ERR_BAD_REQUEST,
                      "op: GET or LIST, for a table of timers");
        return;
    }
    int error = table_get(self.stream, &self.index);
    if (error != 0) {
        buf_append_text(&why, error == ERR_QUOTA ? TABLE_IS_TOO_LARGE : TABLE_IS_SCANNING);
    } else {
        error = is_list ? list(&self, ask) : get(&self, ask->name);
    }
    if (error != 0) {
        answer_detail(request->logd, message->ticket, error, buf_text(&why));
    } else {
        answer_ok(request->logd, message->ticket, message->type, buf_span(&out), NULL);
    }
}
