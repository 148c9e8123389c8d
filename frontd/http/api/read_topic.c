/* read_topic: GET /v1/streams/S/records for a whole Kafka topic. The session merges the partitions,
 * and each page has the cursor for the next one. As a text, a cursor is STREAM_ID.HEX. */
#include "frontd/http/api/records.h"

#include "common/base/err.h"
#include "common/base/hex.h"
#include "common/base/minmax.h"
#include "common/base/str.h"
#include "common/gateways/amqp_show.h"
#include "common/show/record_json.h"
#include "common/wire/fields.h"

#include "frontd/catalog/topic.h"
#include "frontd/gateway/walk.h"

enum {
    PAGE_BYTES = 512 << 10,
    PAGE_RECORDS = 8192,
    EVENTS_WAIT_MS = 30000,
    HELD_BYTES = 2 << 20,
};

void api_topic_ask(struct web_call *call, struct api_topic_reader *self)
{
    const char *filter = web_param(call, "filter");
    const char *key = web_param(call, "key");
    uint64_t now_ms = loop_now_ms(call->frontd->loop);
    bool may_wait = self->is_events ? self->has_caught_up : !self->has_records;
    uint64_t until_ms = self->is_events ? now_ms + EVENTS_WAIT_MS : self->until_ms;
    LOCAL_BUF(read);
    gateway_put_start(&read, READ__START, self->from.at, self->from.value);
    VIEW_WRITE(&read, read, .stream = span_of(web_param(call, "stream")),
               .max_records = (uint32_t) min_u64(max_u64(self->left, 1), PAGE_RECORDS),
               .max_bytes = PAGE_BYTES,
               .wait_ms = may_wait ? (uint32_t) (until_ms - min_u64(until_ms, now_ms)) : 0,
               .stream_id =
                   uuid_is_nil(&self->stream_id) ? span_of("") : uuid_span(&self->stream_id),
               .filter = span_or_empty(filter), .key = span_or_empty(key),
               .last_per_key = self->last_per_key, .takes_skips = true, .whole_topic = true,
               .cursor = buf_span(&self->cursor));
    web_ask(call, 0, BODY(READ), buf_span(&read));
}

static struct span cursor_text(const struct api_topic_reader *self, struct buf *out)
{
    buf_printf(out, "%s.", UUID_TEXT(&self->stream_id));
    hex_append(out, buf_span(&self->cursor));
    return buf_span(out);
}

bool api_topic_cursor_parse(struct span text, struct api_topic_reader *self)
{
    struct span id = str_take(&text, '.');
    size_t size = text.size / 2;
    if (size == 0 || uuid_parse(id, &self->stream_id) != 0 ||
        !hex_read(text, buf_reserve(&self->cursor, size), size)) {
        return false;
    }
    buf_advance(&self->cursor, size);
    return true;
}

/* Only the last event of a page has an ID, because a cursor is long. */
static void write_page(struct api_topic_reader *self, const struct read_ok_view *page,
                       struct span batch)
{
    struct buf *out = &self->text;
    struct record_walk walk = record_walk_of_page(page, batch);
    for (bool is_first = true; record_walk_next(&walk); is_first = false) {
        buf_append_text(out, !self->is_events ? "" : is_first ? "data: " : "\ndata: ");
        record_json_write(out, walk.offset, walk.ts_us, &walk.record);
        api_add_partition(out, page->partition);
        if (self->shows_amqp) {
            api_add_amqp(out, &walk.record);
        }
    }
    if (self->is_events) {
        buf_append_text(out, "id: ");
        (void) cursor_text(self, out); /* returns `out` */
        buf_append_text(out, "\n\n");
    }
}

static void begin(struct web_call *call, const struct api_topic_reader *self, bool tells_cursor)
{
    LOCAL_BUF(text);
    web_add_header(call, "Railgun-Stream-Id", span_of(UUID_TEXT(&self->stream_id)));
    if (tells_cursor) {
        web_add_header(call, "Railgun-Next-Cursor", cursor_text(self, &text));
    }
    web_begin(call, self->is_events ? WEB_EVENTS : WEB_JSON_LINES);
}

void api_topic_take(struct web_call *call, struct api_topic_reader *self,
                    const struct gateway_answer *answer)
{
    struct read_ok_view page = read_ok_view(answer->body);
    (void) uuid_from_bytes(page.stream_id, &self->stream_id); /* it has 16 bytes */
    if (page.count > self->left) {                            /* the limit is 0 */
        begin(call, self, false);
        web_end(call);
        return;
    }
    buf_set(&self->cursor, page.cursor);
    write_page(self, &page, answer->batch);
    self->left -= page.count;
    self->has_records |= page.count != 0;
    if (self->is_events && self->last_per_key && page.table && page.at_end &&
        !self->has_caught_up) {
        buf_append_text(&self->text, "event: caught_up\ndata: {}\n\n");
    }
    self->has_caught_up |= page.at_end;
    /* JSON Lines wait until the cursor for their header is known. */
    bool is_full = !self->is_events && self->text.size >= HELD_BYTES;
    bool may_wait = !self->has_records && loop_now_ms(call->frontd->loop) < self->until_ms;
    bool is_done = self->left == 0 || (is_full && self->has_limit) ||
                   (!self->is_events && page.at_end && !may_wait);
    if (!web_has_begun(call) && (self->is_events || is_done || is_full)) {
        begin(call, self, is_done && !self->is_events);
    }
    if (web_has_begun(call)) {
        web_write(call, buf_span(&self->text));
        buf_reset(&self->text);
    }
    if (is_done) {
        web_end(call);
    } else if (web_has_room(call)) {
        api_topic_ask(call, self);
    }
}

void api_topic_release(struct api_topic_reader *self)
{
    buf_release(&self->cursor);
    buf_release(&self->text);
}

void api_add_partition(struct buf *line, uint32_t partition)
{
    line->size -= strlen("}\n");
    buf_printf(line, ", \"partition\": %u}\n", partition);
}

void api_add_amqp(struct buf *line, const struct batch_record *record)
{
    line->size -= strlen("}\n");
    amqp_show_record(line, record);
    buf_append_text(line, "}\n");
}

const struct catalog_stream *api_stream_of(const struct web_call *call)
{
    const struct session *session = call->session;
    return session_stream(session, topic_real_name(call->frontd->catalog, session->namespace_,
                                                   span_of(web_param(call, "stream"))));
}

bool api_names_topic(const struct web_call *call)
{
    const struct catalog_stream *stream =
        session_stream(call->session, span_of(web_param(call, "stream")));
    return stream != NULL && topic_begun_by(stream).count > 1;
}
