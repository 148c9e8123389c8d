/* purge: removes records on request. Owns nothing. In the log, a
 * purge comes after all publishes that were accepted earlier. So a purge of all records also
 * removes the records of these publishes. Never answers before the entry is durable. */
#include "logd/stream/body.h"
#include "logd/stream/read_index.h"
#include "logd/stream/repeats.h"
#include "logd/stream/table.h"
#include "logd/stream/trim.h"

/* The new first offset; never below the current one. */
static uint64_t purge_target(const struct stream *stream, const struct purge_view *meta)
{
    uint64_t end = stream->next_proposed;
    uint64_t target = meta->before;
    if (target == 0) {
        uint64_t in_flight = end - stream->next_offset;
        target = meta->keep <= in_flight ? end - meta->keep
                                         : removal_newest(stream, end, meta->keep - in_flight);
    }
    return target > stream->first_offset ? target : stream->first_offset;
}

static void purge_check(struct stream *stream, const struct purge_view *meta,
                        struct answer_error *ret_error)
{
    if (stream->logd->draining) {
        ret_error->error = stream_leave_error(stream);
    } else if (stream_is_other(stream, meta->stream_id)) {
        *ret_error =
            (struct answer_error){.error = ERR_STREAM_CHANGED, .stream_id = stream_id(stream)};
    } else if (meta->keep != 0 && table_lacks_records(stream)) { /* displaced ones would count */
        *ret_error = (struct answer_error){.error = ERR_OVERLOADED, .detail = TABLE_IS_SCANNING};
    } else if (meta->keep != 0 && table_is_too_large(stream)) {
        *ret_error = (struct answer_error){.error = ERR_QUOTA, .detail = TABLE_IS_TOO_LARGE};
    } else if (meta->before > stream->next_proposed) {
        *ret_error =
            (struct answer_error){.error = ERR_OUT_OF_RANGE,
                                  .detail = "before: the offset is after the end of the stream",
                                  .first_offset = stream->first_offset,
                                  .next_offset = stream->next_proposed};
    }
}

void purge_handle(const struct request *request)
{
    struct stream *stream = request->stream;
    const struct purge_view *meta = request->fields;
    struct answer_error refusal = {0};
    struct entry_trim_view trim = {.purge = true};
    uint64_t index = 0;
    LOCAL_BUF(change);
    purge_check(stream, meta, &refusal);
    if (refusal.error == 0) {
        refusal.error = repeats_check(stream, request->message->ticket,
                                      meta->before == 0 ? OBJECT_RECORDS : OBJECT_NONE);
    }
    if (refusal.error == 0) {
        /* Propose an entry even if nothing is removed, so that the answer is sent only when all
         * earlier entries are applied. */
        trim.first_offset = purge_target(stream, meta);
        trim.forget_ids = meta->forget_ids;
        trim.change = repeats_describe(stream, request->message->ticket, span_of(""), &change);
        refusal.error = trim_propose(stream, &trim, &index);
    }
    refusal.error = refusal.error == ERR_AGAIN ? ERR_OVERLOADED : refusal.error;
    if (refusal.error == ERR_OUT_OF_RANGE) {
        read_index_error(stream, request->message->ticket, &refusal);
    } else if (refusal.error != 0) {
        answer_error(request->logd, request->message->ticket, &refusal);
    } else {
        waits_add(&stream->waits, request->message->ticket, index);
    }
}
