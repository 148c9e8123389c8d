/* response: writes responses: whole, in chunks, or as Server-Sent Events. Must never let text from
 * outside end a line of the head. */
#include "frontd/http/web/private.h"

#include <time.h>

#include "common/base/clock.h"

enum { SKIPPED_BYTES_MAX = 64 << 10 }; /* of a body that is not wanted; more ends the connection */

static void send_bytes(struct web_client *self, struct span bytes)
{
    conn_send(self->gateway.conn, &bytes, 1, NULL);
}

void web_add_header(struct web_call *call, const char *name, struct span value)
{
    struct buf *out = &client_of(call)->headers;
    buf_append_text(out, name);
    buf_append_text(out, ": ");
    for (size_t i = 0; i < value.size; i++) {
        if (value.data[i] < ' ' || value.data[i] == 0x7f) {
            buf_printf(out, "%%%02X", value.data[i]);
        } else {
            buf_append_byte(out, value.data[i]);
        }
    }
    buf_append_text(out, "\r\n");
}

static const char *date_header(struct web *web)
{
    uint64_t now_ms = loop_now_ms(web->frontd->loop);
    if (web->date[0] == 0 || now_ms >= web->date_ms + 1000) {
        struct tm parts;
        time_t now = (time_t) (timesource_real_us(timesource_system()) / 1000000);
        web->date_ms = now_ms;
        (void) strftime(web->date, sizeof(web->date), "Date: %a, %d %b %Y %H:%M:%S GMT\r\n",
                        gmtime_r(&now, &parts)); /* it fits */
    }
    return web->date;
}

/* Is the rest of the request short enough to be skipped, so that another one can follow? */
static bool request_can_end(const struct web_client *self)
{
    const http_parser *parser = &self->parser;
    if (self->now.reading == READING_DONE) {
        return true;
    }
    bool has_length = (parser->flags & F_CONTENTLENGTH) != 0;
    return self->now.reading == READING_BODY && (parser->flags & F_CHUNKED) == 0 &&
           (!has_length || parser->content_length <= SKIPPED_BYTES_MAX) &&
           (self->now.is_continued || web_header(&self->call, "Expect") == NULL);
}

/* Send the status line and the headers. `length` is a header line, or "". */
static void web_send_head(struct web_client *self, unsigned status, const char *type,
                          const char *length)
{
    struct buf *out = &self->web->scratch;
    self->is_last |= !request_can_end(self) || self->call.frontd->is_draining;
    buf_reset(out);
    if (status == HTTP_STATUS_OK) {
        buf_append_text(out, "HTTP/1.1 200 OK\r\n");
    } else {
        buf_printf(out, "HTTP/1.1 %u %s\r\n", status, http_status_str((enum http_status) status));
    }
    buf_append_text(out, date_header(self->web));
    if (type != NULL) {
        buf_append_text(out, "Content-Type: ");
        buf_append_text(out, type);
        buf_append_text(out, "\r\nCache-Control: no-store\r\nX-Content-Type-Options: nosniff\r\n"
                             "Cross-Origin-Resource-Policy: same-origin\r\n");
    }
    buf_append_text(out, length);
    if (status != HTTP_STATUS_SWITCHING_PROTOCOLS && (self->is_last || self->now.is_old)) {
        buf_append_text(out,
                        self->is_last ? "Connection: close\r\n" : "Connection: keep-alive\r\n");
    }
    buf_append(out, buf_span(&self->headers));
    buf_append_text(out, "\r\n");
    send_bytes(self, buf_span(out));
}

void web_response_done(struct web_client *self)
{
    self->web->event_streams -= self->now.writing == WRITING_EVENTS;
    self->now.writing = WRITING_DONE;
    self->now.since_ms = loop_now_ms(self->call.frontd->loop);
    gateway_wake(&self->gateway);
}

void web_respond(struct web_call *call, unsigned status, const char *type, struct span body)
{
    struct web_client *self = client_of(call);
    char length[48] = "";
    if (self->now.writing != WRITING_NOTHING) {
        return;
    }
    if (status != HTTP_STATUS_NO_CONTENT && status != HTTP_STATUS_NOT_MODIFIED) {
        (void) snprintf(length, sizeof(length), "Content-Length: %zu\r\n", body.size);
    }
    web_response_done(self); /* first, because sending may end the connection */
    web_send_head(self, status, type, length);
    if (!self->now.is_head && body.size != 0) {
        conn_allow_records(self->gateway.conn, body.size);
        send_bytes(self, body);
    }
}

/* nginx asks in HTTP/1.0, and with TLS it takes even a reset for the end of the body. But it reads
 * chunks. Other clients of HTTP/1.0 have no reason to say that the connection closes. */
static bool is_old_proxy(struct web_client *self)
{
    return self->now.is_old && conn_is_encrypted(self->gateway.conn) &&
           (self->call.session->is_proxy || web_header_has(&self->call, "Connection", "close"));
}

void web_begin(struct web_call *call, const char *type)
{
    struct web_client *self = client_of(call);
    if (self->now.writing != WRITING_NOTHING) {
        return;
    }
    bool is_events = strcmp(type, WEB_EVENTS) == 0;
    self->now.writing = is_events ? WRITING_EVENTS : WRITING_PIECES;
    self->web->event_streams += is_events;
    if (!is_events && is_old_proxy(self)) {
        self->is_last = true;
        self->now.is_old = false;
    } else if (self->now.is_old) { /* the end of the connection is that of the body */
        self->is_last = true;
        conn_end_means_whole(self->gateway.conn, self->now.is_head);
    }
    if (is_events) {
        call->ends_with_client = true;
        web_add_header(call, "X-Accel-Buffering", span_of("no")); /* for proxies */
    }
    web_send_head(self, HTTP_STATUS_OK, is_events ? WEB_EVENTS "; charset=utf-8" : type,
                  self->now.is_old ? "" : "Transfer-Encoding: chunked\r\n");
    if (self->now.is_head) {
        web_response_done(self);
    } else if (is_events) {
        web_write(call, span_of("retry: 1000\n\n"));
    }
}

bool web_has_begun(const struct web_call *call)
{
    const struct web_client *self = client_of(call);
    return self->now.writing != WRITING_NOTHING;
}

static bool is_streaming(const struct web_client *self)
{
    return self->now.writing == WRITING_PIECES || self->now.writing == WRITING_EVENTS;
}

void web_write(struct web_call *call, struct span bytes)
{
    struct web_client *self = client_of(call);
    char size[24];
    if (!is_streaming(self) || bytes.size == 0) {
        return;
    }
    conn_allow_records(self->gateway.conn, bytes.size);
    if (self->now.is_old) {
        send_bytes(self, bytes);
        return;
    }
    (void) snprintf(size, sizeof(size), "%zx\r\n", bytes.size);
    conn_send(self->gateway.conn, (struct span[]){span_of(size), bytes, span_of("\r\n")}, 3, NULL);
}

void web_end(struct web_call *call)
{
    struct web_client *self = client_of(call);
    if (is_streaming(self)) {
        web_response_done(self);
        if (self->now.is_old) {
            conn_end_means_whole(self->gateway.conn, true);
        } else {
            send_bytes(self, span_of("0\r\n\r\n"));
        }
    }
}

bool web_has_room(struct web_call *call)
{
    struct web_client *self = client_of(call);
    if (conn_outbound_bytes(self->gateway.conn) < WEB_OUTPUT_BYTES) {
        return true;
    }
    self->now.wants_room = true;
    conn_want_room_below(self->gateway.conn, WEB_OUTPUT_BYTES);
    return false;
}

void web_event(struct buf *out, const char *name, struct span data)
{
    if (name != NULL) {
        buf_printf(out, "event: %s\n", name);
    }
    buf_append_text(out, "data: ");
    buf_append(out, data);
    buf_append_text(out, "\n\n");
}

struct session *web_upgrade(struct web_call *call, const struct conn_protocol *protocol,
                            const struct outlet *outlet, void *ud)
{
    struct web_client *self = client_of(call);
    web_response_done(self);
    web_send_head(self, HTTP_STATUS_SWITCHING_PROTOCOLS, NULL, "");
    if (conn_state(self->gateway.conn) >= CONN_CLOSING) {
        return NULL;
    }
    self->is_upgraded = true;
    call->session->outlet = outlet;
    call->session->outlet_ud = ud;
    conn_use_protocol(self->gateway.conn, protocol, ud);
    return call->session;
}
