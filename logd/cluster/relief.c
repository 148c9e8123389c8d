/* relief: see the header. Owns nothing. Must never change the stream's replicated state, except
 * for adding what the log will add to the removed set. The replica cannot lead before it has applied
 * the purge or removal, because that is committed. So nobody misses the records. */
#include "logd/cluster/relief.h"

#include "logd/cluster/fetch.h"
#include "logd/cluster/neighbours.h"
#include "logd/stream/body.h"
#include "logd/stream/trim.h"

enum { ASKS_MAX = 256, TIMEOUT_MS = 1000 };

/* Does the stream keep a journal file only until its next snapshot? That, too, comes after the
 * records that do not fit. */
static bool waits_for_snapshot(const struct stream *stream)
{
    const struct extents *extents = &stream->extents;
    uint64_t kept = extents->live < extents->count ? extents->items[extents->live].position
                                                   : journal_durable_upto(stream->logd->journal);
    return extents_needed(extents, stream->state_index) >> 32 < kept >> 32;
}

static bool may_give_up(const struct stream *stream)
{
    return stream->replica != NULL && !stream_leads(stream) && !stream_is_deleted(stream) &&
           (stream->first_offset < stream->next_offset || waits_for_snapshot(stream)) &&
           replica_leader(stream->replica).node != 0;
}

static void on_answer(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct logd *logd = ud;
    if (outcome != BUS_OK || reply->status != 0 || logd->failed) {
        return;
    }
    struct log_fetch_ok_view ok = log_fetch_ok_view(reply->meta);
    struct stream *stream = hash_get(logd->stream_ids, ok.stream_id);
    if (stream == NULL || !may_give_up(stream) || !journal_is_full(logd->journal) ||
        ok.next_offset <= stream->next_offset) {
        return;
    }
    bool has_removed = ok.has_removed_end && reply->body.bytes.size != 0;
    if (has_removed) {
        removal_take_ahead(stream, reply->body.bytes);
    }
    stream->removal.ahead_from = ok.removed_end < stream->next_offset ? ok.removed_end : 0;
    if ((has_removed || ok.first_offset > stream->first_offset || waits_for_snapshot(stream)) &&
        trim_ahead(stream, max_u64(ok.first_offset, stream->first_offset))) {
        fetch_ask_snapshot(stream); /* it takes the place of the entries that are released */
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
            VIEW_WRITE(&meta, log_fetch, .after = INT64_MAX, /* no entries */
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
