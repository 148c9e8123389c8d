/* relief: see the header. Owns nothing.
 *
 * An example: a full follower has the records 1 to 100. The leader has also stored 101 to 120, and
 * then purged all below 90. The follower cannot store 101, so it never reaches the purge. It sends
 * a LogFetch that asks for no entries, learns that the leader's first offset is 90, and frees the
 * space of 1 to 89. Now 101 to 120 fit, and the log brings the purge as usual. The outputs of
 * transactions and timers need room like records, so a follower may also lag with all records.
 *
 * Ahead of its log, a follower changes only these things:
 * - it drops the places of records below the leader's first offset (trim_ahead). Its own
 *   first_offset stays until the log moves it;
 * - it adds the leader's removed offsets to its own removed set (removal_take_ahead), as the log
 *   will do later;
 * - it asks for a snapshot, which replaces the control entries in the released journal files.
 *
 * Nobody misses the records: the leader reports only committed purges and removals, and the
 * follower cannot lead before it has applied them. */
#include "logd/cluster/relief.h"

#include "logd/cluster/fetch.h"
#include "logd/cluster/neighbours.h"
#include "logd/stream/body.h"
#include "logd/stream/trim.h"

enum { ASKS_MAX = 256, TIMEOUT_MS = 1000 };

/* Do the stream's control entries keep an older journal file than its records do? The next snapshot
 * would release that file, but the snapshot also comes after the records that do not fit. */
static bool waits_for_snapshot(const struct stream *stream)
{
    const struct extents *extents = &stream->extents;
    uint64_t control_at = extents_needed(extents, stream->state_index);
    uint64_t records_at = extents->live < extents->count
                              ? extents->items[extents->live].position
                              : journal_durable_upto(stream->logd->journal);
    return journal_file_of(control_at) < journal_file_of(records_at);
}

/* Is this replica a follower that has space to free, and a leader to ask? */
static bool may_give_up(const struct stream *stream)
{
    return stream->replica != NULL && !stream_leads(stream) && !stream_is_deleted(stream) &&
           (stream->first_offset < stream->next_offset || waits_for_snapshot(stream)) &&
           replica_leader(stream->replica).node != 0;
}

/* Free the space of records that the leader has purged or removed. `removed` is an offset set. */
static void give_up(struct stream *stream, const struct log_fetch_ok_view *ok, struct span removed)
{
    INVARIANT(!stream_leads(stream));
    uint64_t first_offset = stream->first_offset;
    bool has_removed = removed.size != 0;
    if (has_removed) {
        removal_take_ahead(stream, removed);
    }
    /* A large set comes in pieces: the next question continues at this offset. */
    stream->removal.ahead_from = ok->removed_end < stream->next_offset ? ok->removed_end : 0;
    if ((has_removed || ok->first_offset > first_offset || waits_for_snapshot(stream)) &&
        trim_ahead(stream, max_u64(ok->first_offset, first_offset))) {
        fetch_ask_snapshot(stream); /* it takes the place of the entries that are released */
    }
    INVARIANT(stream->first_offset == first_offset); /* only the log moves it */
}

static void on_answer(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct logd *logd = ud;
    if (outcome != BUS_OK || reply->status != 0 || logd->failed) {
        return;
    }
    struct log_fetch_ok_view ok = log_fetch_ok_view(reply->meta);
    struct stream *stream = hash_get(logd->stream_ids, ok.stream_id);
    bool lags = ok.has_removed_end; /* the leader sends the set only to a follower that lags */
    if (stream != NULL && lags && may_give_up(stream) && journal_is_full(logd->journal)) {
        give_up(stream, &ok, reply->body.bytes);
    }
}

void relief_look(struct logd *logd, size_t *cursor)
{
    for (unsigned asked = 0; asked < ASKS_MAX;) {
        const struct stream *stream = hash64_next(logd->streams, cursor);
        if (stream == NULL) {
            *cursor = 0;
            break;
        }
        if (may_give_up(stream)) {
            LOCAL_BUF(meta);
            VIEW_WRITE(&meta, log_fetch, WITH(after, stream->applied_index),
                       WITH_MESSAGE(removed, offset_range, WITH(first, stream->removal.ahead_from),
                                    WITH(last, stream->next_offset - 1)));
            struct bus_outgoing out = {.type = RAILGUN__BUS_TYPE__BUS_LOG_FETCH,
                                       .subject = stream->log_group,
                                       .meta = buf_span(&meta)};
            uint32_t leader = replica_leader(stream->replica).node;
            /* after an error, a later call asks again */
            (void) bus_request(neighbours_link(logd->neighbours, leader), &out, TIMEOUT_MS,
                               on_answer, logd, NULL);
            asked++;
        }
    }
}
