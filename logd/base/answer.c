/* answer: see the header. Owns nothing. A reply is dropped if the session of the request has
 * ended. */
#include "logd/base/answer.h"

#include "common/base/err.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "logd/base/core.h"
#include "logd/base/range.h"

void answer_ok(struct logd *logd, uint64_t ticket, uint16_t type, struct span meta,
               const struct slice *body)
{
    if (logd->bus == NULL) {
        return;
    }
    struct bus_outgoing out = {.type = type, .meta = meta};
    if (body != NULL) {
        out.body = *body;
    }
    (void) bus_reply(logd->bus, ticket, &out); /* ERR_CLOSED: the sender is gone */
}

/* Map an error to one that clients may see. */
static int answer_public(int error)
{
    const struct err_info *info = err_find(error);
    if (error == ERR_NO_MEMORY) {
        return ERR_OVERLOADED;
    }
    if (info == NULL || info->class_ == ERR_CLASS_LOCAL) {
        return ERR_INTERNAL;
    }
    return error;
}

/* Append the fields that only answers to publishes have. */
static void answer_put_publish(struct buf *meta, const struct answer_error *error)
{
    VIEW_WRITE(meta, error, .retry_after_ms = error->retry_after_ms, .last_id = error->last_id);
    if (error->offset != 0) {
        VIEW_WRITE(meta, error, WITH(offset, error->offset), WITH(ts_us, error->ts_us));
    }
    if (error->has_record) {
        pb_append_varint(meta, ERROR__RECORD, error->record);
    }
    if (error->output != 0) {
        pb_append_varint(meta, ERROR__OUTPUT, error->output - 1);
    }
}

int answer_pack_error(const struct answer_error *error, struct buf *meta)
{
    int status = answer_public(error->error);
    const char *detail = error->detail;
    if (detail == NULL && status != error->error) {
        detail = err_text(error->error);
    }
    buf_reset(meta);
    VIEW_WRITE(meta, error, WITH(code, (uint32_t) -status), WITH(text, span_of(err_text(status))));
    if (detail != NULL) {
        pb_append_bytes(meta, ERROR__DETAIL, span_of(detail));
    }
    VIEW_WRITE(meta, error, .next_offset = error->next_offset, .first_offset = error->first_offset);
    if (error->range_first != 0) {
        range_append(meta, ERROR__RANGE, error->range_first, error->range_last);
    }
    if (error->stream_id != NULL) {
        pb_append_bytes(meta, ERROR__STREAM_ID, uuid_span(error->stream_id));
    }
    answer_put_publish(meta, error);
    return status;
}

void answer_error(struct logd *logd, uint64_t ticket, const struct answer_error *error)
{
    if (logd->bus == NULL) {
        return;
    }
    int status = answer_pack_error(error, &logd->scratch);
    struct bus_outgoing out = {.status = status, .meta = buf_span(&logd->scratch)};
    (void) bus_reply(logd->bus, ticket, &out); /* ERR_CLOSED: the sender is gone */
}

void answer_release(struct logd *logd, uint64_t ticket)
{
    if (logd->bus != NULL) {
        bus_release(logd->bus, ticket);
    }
}
