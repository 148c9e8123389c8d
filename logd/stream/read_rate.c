/* read_rate: see the header. Owns the list of streams that wait; one after the other, each gets a
 * turn. Must never delay records that are in memory. */
#include "logd/stream/read_rate.h"

#include "logd/records/unpacked.h"
#include "logd/stream/body.h"
#include "logd/stream/table.h"

struct read_rate {
    struct logd *logd;
    struct list waiting; /* streams with readers or groups that need older records */
    struct stream *turn; /* may read although others wait; NULL: none */
    bool is_lending;
    struct wheel_timer timer;
    uint64_t new_ms;    /* when the last records were committed */
    uint64_t new_bytes; /* committed since `filled_ms` */
    uint64_t limited_until_ms;
    uint64_t recent_bytes; /* committed in about READ_RATE_MS before `new_ms` */
    uint64_t filled_ms;
    int64_t left; /* bytes that may be read now; a large page can make it negative */
};

/* The timer only wakes the loop. */
static void on_timer(struct wheel_timer *timer, void *ud)
{
    (void) timer;
    (void) ud;
}

struct read_rate *read_rate_new(struct logd *logd)
{
    struct read_rate *self = OWNER_NEW(logd->owner, struct read_rate);
    self->logd = logd;
    list_init(&self->waiting);
    owner_timer(logd->owner, &self->timer, on_timer, self);
    return self;
}

void read_rate_note_new(struct read_rate *self, uint64_t bytes)
{
    uint64_t now_ms = loop_now_ms(self->logd->loop);
    uint64_t passed_ms = min_u64(now_ms - self->new_ms, READ_RATE_MS);
    self->recent_bytes = self->recent_bytes * (READ_RATE_MS - passed_ms) / READ_RATE_MS + bytes;
    self->limited_until_ms = min_u64(max_u64(self->limited_until_ms, now_ms) + READ_RATE_BATCH_MS,
                                     now_ms + READ_RATE_MS);
    self->new_ms = now_ms;
    self->new_bytes += bytes;
}

static bool is_limited(const struct read_rate *self)
{
    return loop_now_ms(self->logd->loop) < self->limited_until_ms;
}

/* About what may be read in a millisecond. With smaller pages, a consumer that asks for one page at
 * a time would never catch up with a fast producer. */
static uint64_t page_bytes(const struct read_rate *self)
{
    return max_u64(READ_RATE_BYTES, self->recent_bytes * READ_RATE_TIMES / READ_RATE_MS);
}

static bool has_writers(const struct read_rate *self)
{
    return self->new_ms != 0 && loop_now_ms(self->logd->loop) - self->new_ms < READ_RATE_MS;
}

static bool has_left(struct read_rate *self)
{
    uint64_t now_ms = loop_now_ms(self->logd->loop);
    if (now_ms != self->filled_ms) {
        int64_t most = 2 * (int64_t) page_bytes(self);
        uint64_t passed_ms = now_ms - self->filled_ms;
        self->left +=
            (int64_t) (passed_ms < READ_RATE_MS ? passed_ms : READ_RATE_MS) * READ_RATE_BYTES;
        self->left = self->left < most ? self->left : most;
        self->left += passed_ms < READ_RATE_MS ? (int64_t) self->new_bytes * READ_RATE_TIMES : 0;
        self->new_bytes = 0;
        self->filled_ms = now_ms;
    }
    return self->left > 0;
}

int read_rate_read_as(struct stream *stream, struct stream_ask ask, struct stream_page *ret_page,
                      uint64_t *ret_corrupt_last)
{
    struct read_rate *self = stream->logd->read_rate;
    uint64_t offset = ask.offset;
    if (table_is_scanning(stream)) {
        return ERR_AGAIN;
    }
    bool is_old = offset < stream->next_offset && tail_find(&stream->tail, offset) == NULL &&
                  !offset_set_has(removal_hidden(stream), offset);
    bool is_paced = is_old && is_limited(self);
    if (is_paced && !self->is_lending &&
        (!has_left(self) || (!list_is_empty(&self->waiting) && self->turn != stream))) {
        list_push_once(&self->waiting, &stream->read_rate_link);
        return ERR_AGAIN;
    }
    /* Short pages delay new records less, but only if the cache can keep the rest of their
     * batch. */
    if (is_old && has_writers(self) && !cold_is_crowded(self->logd->cold) &&
        !unpacked_is_crowded(self->logd->unpacked)) {
        ask.bytes_max = min_u64(ask.bytes_max, page_bytes(self));
    }
    if (is_old) {
        struct cold_stream places = stream_places(stream);
        ask.records_max =
            cold_prepare(self->logd->cold, &places, offset, ask.records_max, ask.bytes_max);
    }
    int error = stream_read_as(stream, ask, ret_page, ret_corrupt_last);
    if (is_old && error == 0) {
        cold_expect(self->logd->cold, stream->log_group, offset + ret_page->count);
        self->left -= is_paced ? (int64_t) ret_page->batch.bytes.size : 0;
    }
    return error;
}

int read_rate_read(struct stream *stream, uint64_t offset, uint32_t records_max, uint64_t bytes_max,
                   struct stream_page *ret_page, uint64_t *ret_corrupt_last)
{
    struct stream_ask ask = {.offset = offset, .records_max = records_max, .bytes_max = bytes_max};
    return read_rate_read_as(stream, ask, ret_page, ret_corrupt_last);
}

int read_rate_scan(struct stream *stream, uint64_t offset, uint32_t records_max, uint64_t bytes_max,
                   struct stream_page *ret_page, uint64_t *ret_corrupt_last)
{
    struct stream_ask ask = {
        .offset = offset, .records_max = records_max, .bytes_max = bytes_max, .is_scan = true};
    return read_rate_read_as(stream, ask, ret_page, ret_corrupt_last);
}

void read_rate_lend(struct stream *stream, bool is_lending)
{
    stream->logd->read_rate->is_lending = is_lending;
}

void read_rate_begin_turn(struct read_rate *self)
{
    if (list_is_empty(&self->waiting) || (is_limited(self) && !has_left(self))) {
        return;
    }
    self->turn = LIST_ENTRY(list_pop_front(&self->waiting), struct stream, read_rate_link);
    self->turn->has_fresh = true;
    logd_mark_dirty(self->logd, self->turn);
}

void read_rate_end_turn(struct read_rate *self)
{
    self->turn = NULL;
    if (list_is_empty(&self->waiting)) {
        return;
    }
    if (!is_limited(self) || has_left(self)) {
        loop_wake(self->logd->loop);
    } else if (!wheel_timer_is_running(&self->timer)) {
        loop_timer_start(self->logd->loop, &self->timer, 1);
    }
}
