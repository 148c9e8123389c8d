/* read_rate: see the header. Owns the list of streams that wait; one after the other, each gets a
 * turn. Must never delay records that are in memory. */
#include "logd/stream/read_rate.h"

#include "logd/records/unpacked.h"
#include "logd/stream/body.h"
#include "logd/stream/read_limit.h"
#include "logd/stream/table.h"

enum {
    ACCOUNTS = 1024,             /* further streams share them */
    EARNED_BYTES_MIN = 64 << 10, /* for a page */
    EARNED_BYTES_MAX = 8 << 20,
    TURN_BYTES_MAX = 4 << 20, /* with what streams have earned */
    SAVED_MS = 20,            /* readers may make up for a pause of this length */
    OWED_MS_MAX = 100,        /* readers wait at most so long for what one scan has read */
};

struct account {
    uint64_t earned; /* bytes beyond the limit: see READ_RATE_TIMES */
    uint64_t until_ms;
};

struct read_rate {
    struct logd *logd;
    struct list waiting; /* streams with readers or groups that need older records */
    struct stream *turn; /* may read although others wait; NULL: none */
    bool is_page_owed;   /* to the groups of `turn` */
    bool is_lending;
    struct wheel_timer timer;
    struct read_limit limit;
    uint64_t writers_until_ms;
    uint64_t filled_ms;
    int64_t left;              /* bytes that the limit allows now; a page can make it negative */
    uint64_t turn_bytes;       /* of older records, in this turn of the loop */
    uint64_t turn_us;          /* how long it took to read them */
    uint64_t previous_turn_us; /* the same for the turn before */
    uint64_t *slowed;
    struct account accounts[ACCOUNTS]; /* by log group */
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
    read_limit_init(&self->limit);
    self->slowed = metrics_counter(logd->options.metrics, "railgun_reads_slowed_total",
                                   "Times that reads of older records waited for publishers.");
    owner_timer(logd->owner, &self->timer, on_timer, self);
    return self;
}

static struct account *account_of(const struct stream *stream)
{
    struct account *self = &stream->logd->read_rate->accounts[stream->log_group % ACCOUNTS];
    self->earned = loop_now_ms(stream->logd->loop) < self->until_ms ? self->earned : 0;
    return self;
}

void read_rate_note_new(const struct stream *stream, uint64_t bytes)
{
    struct account *account = account_of(stream);
    account->earned = min_u64(account->earned + bytes * READ_RATE_TIMES, EARNED_BYTES_MAX);
    account->until_ms = loop_now_ms(stream->logd->loop) + READ_RATE_MS;
    stream->logd->read_rate->writers_until_ms = account->until_ms;
    read_limit_note_new(&stream->logd->read_rate->limit, bytes);
}

void read_rate_note_publish(struct read_rate *self, uint64_t arrived_us)
{
    uint64_t now_us = max_u64(self->logd->durable_us, loop_now_us(self->logd->loop));
    read_limit_advance(&self->limit, loop_now_ms(self->logd->loop));
    /* While the loop reads, publishes wait on the bus, where nobody measures it. */
    read_limit_note_publish(&self->limit, now_us - arrived_us + self->previous_turn_us);
}

uint64_t read_rate_seal_ms(struct read_rate *self, uint64_t bytes)
{
    read_limit_advance(&self->limit, loop_now_ms(self->logd->loop));
    return read_limit_seal_ms(&self->limit, bytes);
}

static bool has_writers(const struct read_rate *self)
{
    return loop_now_ms(self->logd->loop) < self->writers_until_ms;
}

static bool has_left(struct read_rate *self)
{
    uint64_t now_ms = loop_now_ms(self->logd->loop);
    read_limit_advance(&self->limit, now_ms);
    int64_t most = (int64_t) self->limit.bytes_per_ms * SAVED_MS;
    uint64_t passed_ms = min_u64(now_ms - self->filled_ms, READ_RATE_MS);
    self->left += (int64_t) (passed_ms * self->limit.bytes_per_ms);
    self->left = self->left < most ? self->left : most;
    self->filled_ms = now_ms;
    return self->left > 0;
}

/* Does the limit allow a read, and is no other stream before this one? */
static bool has_turn(struct read_rate *self, const struct stream *stream)
{
    return has_left(self) && (list_is_empty(&self->waiting) || self->turn == stream);
}

static bool may_read(struct read_rate *self, const struct stream *stream)
{
    bool is_allowed = has_turn(self, stream) && self->turn_bytes < read_limit_burst(&self->limit);
    return is_allowed || self->is_lending || (self->is_page_owed && self->turn == stream) ||
           (account_of(stream)->earned >= EARNED_BYTES_MIN && self->turn_bytes < TURN_BYTES_MAX);
}

static void count_page(struct read_rate *self, const struct stream *stream, uint64_t bytes)
{
    uint64_t earned = min_u64(account_of(stream)->earned, bytes);
    account_of(stream)->earned -= earned;
    self->is_page_owed = false;
    self->turn_bytes += bytes;
    self->left -= (int64_t) (bytes - earned);
    read_limit_note_read(&self->limit, bytes - earned);
}

/* Let the stream's readers be woken in its turn. */
static void await_turn(struct read_rate *self, struct stream *stream)
{
    *self->slowed += self->left <= 0 && !list_is_linked(&stream->read_rate_link);
    list_push_once(&self->waiting, &stream->read_rate_link);
}

static int read_older(struct stream *stream, struct stream_ask ask, struct stream_page *ret_page,
                      uint64_t *ret_corrupt_last)
{
    struct cold *cold = stream->logd->cold;
    struct cold_stream places = stream_places(stream);
    ask.records_max = cold_prepare(cold, &places, ask.offset, ask.records_max, ask.bytes_max);
    int error = stream_read_as(stream, ask, ret_page, ret_corrupt_last);
    if (error == 0) {
        cold_expect(cold, stream->log_group, ask.offset + ret_page->count);
    }
    return error;
}

int read_rate_read_as(struct stream *stream, struct stream_ask ask, struct stream_page *ret_page,
                      uint64_t *ret_corrupt_last)
{
    struct read_rate *self = stream->logd->read_rate;
    if (table_is_scanning(stream)) {
        return ERR_AGAIN;
    }
    if (ask.offset >= stream->next_offset || tail_find(&stream->tail, ask.offset) != NULL ||
        offset_set_has(removal_hidden(stream), ask.offset)) {
        return stream_read_as(stream, ask, ret_page, ret_corrupt_last);
    }
    if (!has_writers(self)) {
        return read_older(stream, ask, ret_page, ret_corrupt_last);
    }
    if (!may_read(self, stream)) {
        await_turn(self, stream);
        return ERR_AGAIN;
    }
    /* Short pages delay new records less, but only if the cache can keep the rest of their
     * batch. */
    if (!cold_is_crowded(self->logd->cold) && !unpacked_is_crowded(self->logd->unpacked)) {
        uint64_t most = max_u64(read_limit_burst(&self->limit), account_of(stream)->earned);
        ask.bytes_max = min_u64(ask.bytes_max, most);
    }
    uint64_t began_us = timesource_monotonic_us(timesource_system());
    int error = read_older(stream, ask, ret_page, ret_corrupt_last);
    self->turn_us += timesource_monotonic_us(timesource_system()) - began_us;
    if (error == 0) {
        count_page(self, stream, ret_page->batch.bytes.size);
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

/* A scan gets nothing of what its stream has earned: a scan reads far more than a page, and the
 * readers of all streams would have to wait for the difference. */
uint64_t read_rate_allow_scan(struct stream *stream)
{
    struct read_rate *self = stream->logd->read_rate;
    if (!has_writers(self)) {
        return UINT64_MAX;
    }
    if (!has_turn(self, stream)) {
        await_turn(self, stream);
        return 0;
    }
    return self->limit.bytes_per_ms * SAVED_MS;
}

void read_rate_note_scan(const struct stream *stream, uint64_t bytes)
{
    struct read_rate *self = stream->logd->read_rate;
    if (has_writers(self)) {
        /* The limit may have been far higher when the scan began. */
        self->left -= (int64_t) min_u64(bytes, self->limit.bytes_per_ms * OWED_MS_MAX);
        read_limit_note_read(&self->limit, bytes);
    }
}

void read_rate_lend(struct stream *stream, bool is_lending)
{
    stream->logd->read_rate->is_lending = is_lending;
}

void read_rate_begin_turn(struct read_rate *self)
{
    if (list_is_empty(&self->waiting) || (has_writers(self) && !has_left(self))) {
        return;
    }
    self->turn = LIST_ENTRY(list_pop_front(&self->waiting), struct stream, read_rate_link);
    self->turn->has_fresh = true;
    list_remove(&self->turn->dirty_link); /* a busy turn does not reach all dirty streams */
    list_push_front(&self->logd->dirty, &self->turn->dirty_link);
}

void read_rate_end_readers(const struct stream *stream)
{
    struct read_rate *self = stream->logd->read_rate;
    self->is_page_owed = self->turn == stream;
}

void read_rate_end_turn(struct read_rate *self)
{
    self->turn = NULL;
    self->is_page_owed = false;
    self->previous_turn_us = self->turn_us;
    self->turn_us = self->turn_bytes = 0;
    if (list_is_empty(&self->waiting)) {
        return;
    }
    if (!has_writers(self) || has_left(self)) {
        loop_wake(self->logd->loop);
    } else if (!wheel_timer_is_running(&self->timer)) {
        loop_timer_start(self->logd->loop, &self->timer, 1);
    }
}
