/* expiry: works in rounds. A round begins when nothing is in flight, so its tombstones cannot
 * replace a newer value. Must never hide a record before that is logged: the next leader's clock
 * may be behind. If a full disk has no reserve left for tombstones, a round writes only one, and
 * tells the watchers that they have missed the others. */
#include "logd/stream/expiry.h"

#include "common/wire/client.pb-c.h"
#include "logd/stream/body.h"
#include "logd/stream/pick.h"
#include "logd/stream/single_read.h"
#include "logd/stream/table.h"

enum {
    ROUND_MS = 50, /* between two rounds, because each holds up publishes */
    WAIT_MS = 500,
    SLEEP_MS_MAX = 3600000,
    SAVE_MS_MIN = 1000,
    SAVES_PER_WAIT = 16,
    ROUND_RECORDS = 4096,
    ROUND_READ_BYTES = 4 << 20,
    READ_BYTES_MIN = 4 << 10, /* a read counts at least so much */
    ROUND_BATCH_BYTES = 128 << 10,
};

uint64_t expiry_of(const struct stream *stream, const struct batch_record *record, uint64_t ts_us)
{
    const struct stream_settings *spec = &stream->spec;
    uint64_t ttl_ms = record->has_ttl_ms                           ? record->ttl_ms
                      : record->is_null && spec->tombstone_ms != 0 ? spec->tombstone_ms
                                                                   : spec->max_age_ms;
    if (ttl_ms == 0) {
        return 0;
    }
    uint64_t at_us = min_u64(timeline_steady(&stream->timeline, ts_us), stream_steady_us(stream));
    return at_us / 1000 + 1 + min_u64(ttl_ms, INT64_MAX);
}

struct round {
    struct stream *stream;
    const struct key_index *index;
    struct offset_set removed;
    struct buf tombstones;
    uint64_t records;
    uint64_t read_bytes;
    bool is_full;
    bool lacks_room;
    bool omits_tombstones;
};

/* The index has only a hash of the key. Returns 0 or an error of stream_read. */
static int add_tombstone(struct round *self, const struct key_record *record)
{
    struct stream_page page;
    uint64_t last;
    int error = single_read(self->stream, record->offset, &page, &last);
    if (error != 0) {
        return error;
    }
    LOCAL_BUF(extras);
    struct page_walk walk = page_walk_begin(&page);
    batch_extras_append(&extras, &(struct batch_record){.is_null = true, .replaces = true});
    if (page_walk_next(&walk)) {
        batch_append(&self->tombstones, (struct span){0}, (struct span){0}, walk.key,
                     buf_span(&extras));
    }
    self->read_bytes += max_u64(key_record_bytes(record), READ_BYTES_MIN);
    stream_page_release(&page);
    return 0;
}

/* The workers of a queue would take a tombstone for an empty job. */
static bool announces_expiry(const struct stream *stream)
{
    return stream->spec.tombstone_ms != 0 &&
           stream->spec.retention != RAILGUN__STREAM_SPEC__RETENTION__ACKED;
}

static bool round_add(void *ud, const struct key_record *record)
{
    struct round *self = ud;
    bool takes_older = record->is_tombstone;
    bool needs_tombstone =
        !record->is_tombstone && record->is_newest && announces_expiry(self->stream);
    if (needs_tombstone && self->lacks_room && self->tombstones.size != 0) {
        if (!self->index->is_expiring) { /* that tombstone shows whether room has come back */
            self->is_full = true;
            return false;
        }
        self->omits_tombstones = takes_older = true;
    } else if (needs_tombstone) {
        int error = add_tombstone(self, record);
        if (error != 0 && error != ERR_CORRUPT) {
            return false;
        }
        record = error == 0 ? NULL : record; /* a damaged value goes without a tombstone */
        takes_older = true;
    }
    while (record != NULL) {
        bool is_new = offset_set_add(&self->removed, record->offset, record->offset) != 0;
        bool has_taken_older = !is_new && record->is_tombstone;
        record = takes_older && !has_taken_older ? key_index_older(self->index, record) : NULL;
    }
    self->is_full = ++self->records >= ROUND_RECORDS || self->read_bytes >= ROUND_READ_BYTES ||
                    self->tombstones.size >= ROUND_BATCH_BYTES;
    return !self->is_full;
}

/* Returns how long to wait for the next round. */
static uint64_t run_round(struct stream *stream, struct key_index *index, uint64_t steady_ms)
{
    struct round round = {.stream = stream,
                          .index = index,
                          .lacks_room = !removal_has_reserve(stream, ROUND_BATCH_BYTES)};
    int error = 0;
    key_index_visit_expired(index, steady_ms, round_add, &round);
    if (round.omits_tombstones) {
        removal_forget_below(stream, stream->next_proposed + 1);
    }
    if (round.removed.total != 0) {
        error = removal_propose_oldest(stream, &round.removed);
    }
    if (error == 0 && round.tombstones.size != 0) {
        error = stream->logd->listeners->append_now(stream, buf_span(&round.tombstones));
    }
    index->is_expiring = round.is_full;
    offset_set_release(&round.removed);
    buf_release(&round.tombstones);
    return error != 0 ? WAIT_MS : round.is_full ? 0 : ROUND_MS;
}

static bool stop_at_once(void *ud, const struct key_record *record)
{
    (void) ud;
    (void) record;
    return false;
}

/* Returns how long to sleep. After a power loss, nobody can tell a single replica the time. So it
 * saves its clock the more often, the nearer an expiry is. */
static uint64_t plan_sleep(struct stream *stream, uint64_t left_ms)
{
    uint64_t sleep_ms = min_u64(left_ms, SLEEP_MS_MAX);
    if (stream->member_nodes[1] != 0) {
        return sleep_ms;
    }
    uint64_t save_ms = max_u64(left_ms / SAVES_PER_WAIT, SAVE_MS_MIN);
    logd_save_clock_within(stream->logd, save_ms);
    return min_u64(sleep_ms, save_ms);
}

void expiry_turn(struct stream *stream, struct key_index *index, uint64_t *round_ms)
{
    struct logd *logd = stream->logd;
    uint64_t now_ms = loop_now_ms(logd->loop);
    uint64_t steady_ms = stream_steady_us(stream) / 1000;
    if (index->expires_ms != 0 && index->expires_ms <= steady_ms && now_ms >= *round_ms) {
        key_index_visit_expired(index, steady_ms, stop_at_once, NULL); /* corrects expires_ms */
    }
    if (index->expires_ms == 0 || logd->draining || stream_why_read_only(stream) != NULL) {
        return;
    }
    if (index->expires_ms > steady_ms) {
        logd_flush_at(logd, stream, now_ms + plan_sleep(stream, index->expires_ms - steady_ms));
        return;
    }
    if (now_ms >= *round_ms) {
        if (!stream_may_apply_limits(stream)) {
            *round_ms = now_ms + WAIT_MS;
        } else if (stream->wanted.size != 0 || removal_is_in_flight(stream) ||
                   table_prepare_removal(stream, false) != 0) {
            return; /* each applied entry gives the stream a turn */
        } else {
            *round_ms = now_ms + run_round(stream, index, steady_ms);
        }
    }
    logd_flush_at(logd, stream, *round_ms);
}
