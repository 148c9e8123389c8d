/* dedup: answers requests about a stream's message IDs, and forgets IDs on request. To forget IDs,
 * it proposes a log entry, and answers the request when the entry is applied. */
#include "logd/stream/dedup.h"

#include "logd/ids/ids.h"
#include "logd/stream/body.h"
#include "logd/stream/read_index.h"
#include "logd/stream/repeats.h"

enum { ID_BYTES_MAX = 128, WAITS_MAX = 1024 };

static const char *dedup_problem(const struct dedup_view *dedup)
{
    if (dedup->has_id && (dedup->id.size == 0 || dedup->id.size > ID_BYTES_MAX)) {
        return "id: 1 to 128 bytes";
    }
    if (dedup->forget && dedup->has_id == dedup->all) {
        return "forget: an id, or all";
    }
    if (dedup->all && !dedup->forget) {
        return "all: only with forget";
    }
    return NULL;
}

/* Append what the stream knows about one message ID. */
static int dedup_put_id(const struct stream *stream, struct span id, struct buf *meta)
{
    struct ids_entry entry;
    struct ids_key key = ids_key_make(ids_salt(stream->ids), id);
    int known = ids_find(stream->ids, &key, &entry);
    if (known < 0) {
        return known;
    }
    bool is_stored = known == 1 && entry.offset < stream->next_offset;
    pb_append_varint(meta, DEDUP_OK__FOUND, is_stored);
    if (is_stored) {
        VIEW_WRITE(meta, dedup_ok, WITH(offset, entry.offset), WITH(ts_us, entry.ts_us));
    }
    return 0;
}

static int dedup_put_known(const struct stream *stream, struct view_list ids, struct buf *meta)
{
    LOCAL_BUF(knows);
    for (struct span id; view_next_bytes(&ids, &id);) {
        struct ids_entry entry;
        struct ids_key key = ids_key_make(ids_salt(stream->ids), id);
        int known = ids_find(stream->ids, &key, &entry);
        if (known < 0) {
            return known;
        }
        buf_append_byte(&knows, known == 1);
    }
    VIEW_WRITE(meta, dedup_ok, .knows = buf_span(&knows));
    return 0;
}

static void dedup_show(struct stream *stream, struct bus_message *message,
                       const struct dedup_view *dedup)
{
    struct logd *logd = stream->logd;
    struct buf *meta = &logd->scratch;
    int error = 0;
    buf_reset(meta);
    if (stream->ids != NULL) {
        ids_expire(stream->ids, stream_now_us(stream));
        ids_account(stream->ids);
        ids_append_numbers(stream->ids, meta);
        error = dedup->has_id ? dedup_put_id(stream, dedup->id, meta)
                              : dedup_put_known(stream, dedup->sought_ids, meta);
    }
    if (error != 0) {
        answer_status(logd, message->ticket, error);
        return;
    }
    answer_ok(logd, message->ticket, RAILGUN__BUS_TYPE__BUS_LOG_DEDUP, buf_span(meta), NULL);
}

/* Append the reply for a replica that meets the entry during recovery, where no IDs are counted. */
static void dedup_foresee(struct ids *ids, const struct dedup_view *dedup, struct buf *reply)
{
    struct ids_entry entry;
    struct ids_key key = ids_key_make(ids_salt(ids), dedup->id);
    uint64_t forgotten = dedup->has_id ? ids_find(ids, &key, &entry) == 1 : ids_count(ids);
    VIEW_WRITE(reply, dedup_ok, WITH(forgotten, forgotten),
               WITH(ids, ids_count(ids) - min_u64(forgotten, ids_count(ids))));
}

static int dedup_forget(struct stream *stream, struct bus_message *message,
                        const struct dedup_view *dedup)
{
    struct ids *ids = stream->ids;
    if (ids == NULL) { /* there is nothing to forget */
        read_index_answer(stream, message->ticket, RAILGUN__BUS_TYPE__BUS_LOG_DEDUP, span_of(""),
                          NULL);
        return 0;
    }
    if (stream->waits.count >= WAITS_MAX) {
        return ERR_OVERLOADED;
    }
    LOCAL_BUF(entry);
    uint64_t index;
    if (dedup->has_id) {
        pb_append_bytes(&entry, ENTRY_IDS__FORGET, dedup->id);
    } else {
        pb_append_varint(&entry, ENTRY_IDS__ALL, 1);
    }
    LOCAL_BUF(reply);
    LOCAL_BUF(change);
    dedup_foresee(ids, dedup, &reply);
    VIEW_WRITE(&entry, entry_ids, WITH(below, stream->next_proposed),
               .change = repeats_describe(stream, message->ticket, buf_span(&reply), &change));
    int error = stream_propose_control(stream, LOG_KIND_IDS, buf_span(&entry), &index);
    if (error != 0) {
        return error == ERR_AGAIN ? ERR_OVERLOADED : error;
    }
    waits_add(&stream->waits, message->ticket, index);
    return 0;
}

int dedup_propose_begin(struct stream *stream, uint64_t offset)
{
    LOCAL_BUF(entry);
    uint64_t index;
    VIEW_WRITE(&entry, entry_ids, WITH(begins_at, offset));
    int error = stream_propose_control(stream, LOG_KIND_IDS, buf_span(&entry), &index);
    stream->ids_begun_level = error == 0 ? stream->logd->mode.level : 0;
    return error;
}

void dedup_handle(const struct request *request)
{
    const struct dedup_view *dedup = request->fields;
    /* Forgetting must not wait: it writes an entry, before later publishes. */
    if (!dedup->forget && read_index_request(request->stream, request->link, request->message)) {
        repeats_close(request->logd, request->message->ticket); /* it is dispatched again */
        return;
    }
    struct answer_error refusal = {.detail = dedup_problem(dedup)};
    if (refusal.detail != NULL) {
        refusal.error = ERR_BAD_REQUEST;
    } else if (dedup->forget) {
        refusal.error = dedup_forget(request->stream, request->message, dedup);
    } else {
        dedup_show(request->stream, request->message, dedup);
    }
    if (refusal.error != 0) {
        answer_error(request->logd, request->message->ticket, &refusal);
    }
}
