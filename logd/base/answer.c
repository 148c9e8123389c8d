/* answer: see the header. Owns nothing. A reply is dropped if the session of the request has
 * ended. */
#include "logd/base/answer.h"

#include "common/wire/client.view.h"
#include "logd/base/core.h"

void answer_send(struct logd *logd, uint64_t ticket, const struct bus_outgoing *reply)
{
    logd->callbacks->answered(logd, ticket);
    if (logd->bus != NULL) {
        (void) bus_reply(logd->bus, ticket, reply); /* ERR_CLOSED: the sender is gone */
    }
}

void answer_ok(struct logd *logd, uint64_t ticket, uint16_t type, struct span meta,
               const struct slice *body)
{
    struct bus_outgoing out = {.type = type, .meta = meta};
    if (body != NULL) {
        out.body = *body;
    }
    answer_send(logd, ticket, &out);
}

/* Map an error to one that frontd or its clients may see. */
static int answer_public(int error)
{
    const struct err_info *info = err_find(error);
    if (error == ERR_NO_MEMORY) {
        return ERR_OVERLOADED;
    }
    bool is_for_frontd = error == ERR_EXPIRED || error == ERR_SUPERSEDED;
    if (info == NULL || (info->class_ == ERR_CLASS_LOCAL && !is_for_frontd)) {
        return ERR_INTERNAL;
    }
    return error;
}

int answer_pack_error(const struct answer_error *error, struct buf *meta)
{
    int status = answer_public(error->error);
    const char *detail = error->detail;
    if (detail == NULL && status != error->error) {
        detail = err_text(error->error);
    }
    struct offset_range_view range = {.first = error->range_first, WITH(last, error->range_last)};
    struct error_view view = {
        WITH(code, (uint32_t) -status),
        WITH(text, span_of(err_text(status))),
        .has_detail = detail != NULL,
        .detail = span_or_empty(detail),
        .retry_after_ms = error->retry_after_ms,
        .next_offset = error->next_offset,
        .first_offset = error->first_offset,
        .range_view = range.first != 0 ? &range : NULL,
        .last_id = error->last_id,
        .stream_id = error->stream_id != NULL ? uuid_span(error->stream_id) : (struct span){0},
        .offset = error->offset,
        .has_ts_us = error->offset != 0,
        .ts_us = error->offset != 0 ? error->ts_us : 0,
        .has_key_offset = error->has_key_offset,
        .key_offset = error->key_offset,
        .has_record = error->has_record,
        .record = error->has_record ? error->record : 0,
        .has_output = error->output != 0,
        .output = error->output != 0 ? error->output - 1 : 0,
    };
    buf_reset(meta);
    error_view_write(meta, &view);
    return status;
}

void answer_error(struct logd *logd, uint64_t ticket, const struct answer_error *error)
{
    int status = answer_pack_error(error, &logd->scratch);
    answer_send(logd, ticket,
                &(struct bus_outgoing){.status = status, .meta = buf_span(&logd->scratch)});
}

void answer_release(struct logd *logd, uint64_t ticket)
{
    if (logd->bus != NULL) {
        bus_release(logd->bus, ticket);
    }
}
