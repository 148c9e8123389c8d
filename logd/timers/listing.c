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
    GONE_BYTES = 256,     /* the same for a queued timer that was cancelled or moved */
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

static bool page_has_room(const struct listing *self, uint64_t read_bytes)
{
    return read_bytes < READ_BYTES_MAX && self->out->size < PAGE_BYTES;
}

/* Return the one of two walks whose next run is due first; NULL if both have ended. */
static struct timer_walk *earlier_walk(struct timer_walk *one, struct timer_walk *other)
{
    const struct timer_run *a = timer_walk_peek(one);
    const struct timer_run *b = timer_walk_peek(other);
    if (a == NULL || b == NULL) {
        return a != NULL ? one : b != NULL ? other : NULL;
    }
    return timer_run_is_before(*a, *b) ? one : other;
}

/* Append up to *left timers from two queues, the next one first. */
static int append_next(const struct listing *self, const struct timer_queue *one,
                       const struct timer_queue *other, uint64_t *left)
{
    struct timer_walk walks[] = {timer_walk_begin(one), timer_walk_begin(other)};
    uint64_t read_bytes = 0;
    int error = 0;
    for (struct timer_walk *walk;
         error == 0 && *left != 0 && (walk = earlier_walk(&walks[0], &walks[1])) != NULL;
         timer_walk_advance(walk)) {
        uint64_t offset = timer_walk_peek(walk)->offset;
        const struct key_record *record = key_index_at(self->index, offset);
        if (record != NULL && record->offset == offset) {
            error = append_timer(self, offset, false);
            read_bytes += key_record_bytes(record);
            --*left;
        } else {
            read_bytes += GONE_BYTES;
        }
        *left = page_has_room(self, read_bytes) ? *left : 0;
    }
    timer_walk_end(&walks[0]);
    timer_walk_end(&walks[1]);
    return error;
}

/* The timers that cannot fire come last. */
static int list_by_due(const struct listing *self, uint64_t left)
{
    static const struct timers none;
    const struct timers *timers = self->stream->timers != NULL ? self->stream->timers : &none;
    int error = append_next(self, &timers->one_offs.queue, &timers->schedules.queue, &left);
    if (error != 0) {
        return error;
    }
    error = append_next(self, &timers->zoneless, &timers->unusable, &left);
    VIEW_WRITE(self->out, timers_ok, .by_due = true);
    timers_append_state(self->stream, TIMERS_OK__STATE, self->out);
    return error;
}

static int list(const struct listing *self, const struct timers_view *ask)
{
    uint64_t left = ask->limit != 0 ? min_u64(ask->limit, LIMIT_MAX) : LIMIT_DEFAULT;
    uint64_t from = 0;
    uint64_t read_bytes = 0;
    if (ask->by_due) {
        return list_by_due(self, left);
    }
    if (ask->after.size != 0 && str_to_u64(ask->after, &from) != 0) {
        buf_append_text(self->why, "after: that is not the `next` of an earlier answer");
        return ERR_BAD_REQUEST;
    }
    const struct key_record *record = key_index_at(self->index, from);
    for (; record != NULL && page_has_room(self, read_bytes) && (left != 0 || record->is_tombstone);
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
