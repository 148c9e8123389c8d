/* request: sends requests and replies. If possible, a waiting caller writes the frame and reads the
 * answer itself (conn/direct_read.c), which is the fastest way. The server measures the timeout;
 * the library only ends a request if the server is silent. */
#include <string.h>

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/es.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "common/wire/reply_failure.h"

#include "client/base/event_loop.h"
#include "client/base/to_wire.h"
#include "client/conn/conn.h"
#include "client/conn/outbox.h"
#include "client/topics/arrival.h"
#include "client/topics/publish.h"
#include "client/topics/replies.h"
#include "client/topics/triage.h"
#include "common/wire/client.view.h"

enum {
    TIMEOUT_MS = 5000,
    TIMEOUT_MS_MAX = 600000,
    GRACE_MS = 1000, /* time added to the server's timeout */
    REPLIES_MAX = 65535,
    REPLY_TO_BYTES_MAX = 1024,
};

static const struct span none;

/* --- requests --- */

static int options_check(const struct rg_request_options *options)
{
    if (options->timeout_ms > TIMEOUT_MS_MAX) {
        return error_note(ERR_USAGE, "the timeout of a request is at most 600000 milliseconds");
    }
    if (options->max_replies > REPLIES_MAX) {
        return error_note(ERR_USAGE, "a request can have at most 65535 replies");
    }
    int result = ephemeral_check_name("response", options->response);
    return result < 0 ? result : ephemeral_check_name("exchange", options->exchange);
}

/* Encode the fields before the message. Fields with their default are left out. Lock held. */
static struct span head_put(struct rg_client *client, const struct rg_request_options *options)
{
    buf_reset(&client->outbox.scratch);
    return VIEW_WRITE(&client->outbox.scratch, request, .exchange = span_of_text(options->exchange),
                      .timeout_ms = options->timeout_ms,
                      .max_replies = options->max_replies > 1 ? options->max_replies : 0,
                      .response = span_of_text(options->response));
}

static uint64_t request_deadline(const struct rg_request_options *options)
{
    uint64_t timeout_ms = options->timeout_ms != 0 ? options->timeout_ms : TIMEOUT_MS;
    return client_now_us() + (timeout_ms + GRACE_MS) * 1000;
}

/* Encode the message to `out`. Returns 0, or an error, noted for rg_last_error. */
static int message_encode(struct rg_client *client, const struct rg_es_message *message,
                          struct span topic, struct buf *out)
{
    struct server_limits limits = ephemeral_limits(client);
    LOCAL_BUF(headers);
    size_t size = 0;
    int result = ephemeral_check_topic(topic);
    if (result == 0) {
        result = ephemeral_check(&limits, message, topic, &headers, &size);
    }
    if (result == 0) {
        ephemeral_append(out, message, topic, &headers);
    }
    return result;
}

int rg_request_async(struct rg_client *client, const struct rg_es_message *message,
                     const struct rg_request_options *options, rg_reply_fn *done, void *ud,
                     uint64_t *ret_id)
{
    static const struct rg_request_options defaults;
    LOCAL_BUF(body);
    int result = client_check(client, "rg_request_async");
    if (result < 0) {
        return result;
    }
    if (message == NULL || done == NULL) {
        return error_note(ERR_USAGE, "rg_request_async: an argument is NULL");
    }
    options = options != NULL ? options : &defaults;
    result = options_check(options);
    if (result == 0) {
        result = message_encode(client, message, span_of_text(message->topic), &body);
    }
    if (result < 0) {
        return result;
    }
    client_lock(client);
    result = outbox_wait_room(client);
    if (result == 0 && client->asks.count >= ASKS_OPEN_MAX) {
        result = error_note(ERR_AGAIN, "65536 requests are open");
    }
    if (result == 0) {
        struct ask *ask = MEM_NEW(struct ask);
        ask->kind = ASK_REQUEST;
        ask->done = done;
        ask->ud = ud;
        if (ret_id != NULL) {
            *ret_id = client->next_corr; /* set before a reply can come */
        }
        ask_start(client, ask, RAILGUN__FRAME__BODY_REQUEST, head_put(client, options),
                  buf_span(&body), request_deadline(options));
    }
    client_unlock(client);
    return result;
}

void rg_request_cancel(struct rg_client *client, uint64_t id)
{
    LOCAL_BUF(head);
    if (client == NULL || client->is_forked) {
        return;
    }
    pb_append_varint(&head, REQUEST_CANCEL__REQUEST, id);
    client_lock(client);
    if (!ask_withdraw(client, id, ERR_RS_CANCELLED) && ask_is_open(client, id)) {
        outbox_append(client, RAILGUN__FRAME__BODY_REQUEST_CANCEL, buf_span(&head), none);
    }
    client_unlock(client);
}

/* Copy the payload of the single reply for the caller. */
static int reply_take(struct span body, void **ret_payload, size_t *ret_size)
{
    struct result_view answer;
    struct es_message message;
    if (result_view_check(body, &answer) < 0 ||
        es_message_read(answer.message, &es_limits_none, &message) < 0) {
        return error_note(ERR_PROTOCOL, "the reply cannot be read");
    }
    struct span failure;
    if (reply_failure_find(answer.message, &failure)) {
        return error_note(ERR_RESPONDER_FAILED, "%.*s", (int) failure.size,
                          (const char *) failure.data);
    }
    char *copy = mem_try_new(message.payload.size + 1);
    if (copy == NULL) {
        return error_note(ERR_NO_MEMORY, "no memory for the reply");
    }
    span_copy(copy, message.payload);
    copy[message.payload.size] = 0;
    if (ret_size != NULL) {
        *ret_size = message.payload.size;
    }
    *ret_payload = copy;
    return 0;
}

int rg_request(struct rg_client *client, const char *topic, const void *payload, size_t size,
               uint32_t timeout_ms, void **ret_payload, size_t *ret_size)
{
    struct rg_request_options options = {.timeout_ms = timeout_ms};
    struct rg_es_message message = {.payload = {payload, size}};
    struct ask ask = {.kind = ASK_REQUEST};
    LOCAL_BUF(body);
    if (ret_payload == NULL) {
        return error_note(ERR_USAGE, "rg_request: ret_payload is NULL");
    }
    int result = client_check_blocking(client, "rg_request");
    if (result == 0) {
        result = options_check(&options);
    }
    if (result == 0) {
        result = message_encode(client, &message, span_of_text(topic), &body);
    }
    if (result < 0) {
        return result;
    }
    client_lock(client);
    result = outbox_wait_room(client);
    if (result == 0) {
        result = ask_and_wait(client, &ask, RAILGUN__FRAME__BODY_REQUEST,
                              head_put(client, &options), &body, request_deadline(&options));
    }
    client_unlock(client);
    if (result == 0) {
        result = reply_take(ask.ret_body.bytes, ret_payload, ret_size);
    }
    slice_release(&ask.ret_body);
    return result;
}

/* --- replies --- */

static int reply_check(struct rg_client *client, struct rg_bytes reply_to, const char *function)
{
    int result = client_check(client, function);
    if (result < 0) {
        return result;
    }
    if (reply_to.data == NULL || reply_to.size == 0) {
        return error_note(ERR_USAGE, "%s: an argument is NULL or empty", function);
    }
    if (reply_to.size > REPLY_TO_BYTES_MAX) {
        return error_note(ERR_USAGE, "%s: reply_to does not belong to a request", function);
    }
    return 0;
}

/* Begin a reply, and return its fields before the message. Lock held. */
static struct span reply_head(struct rg_client *client, struct rg_bytes to)
{
    triage_note_reply(client, span_make(to.data, to.size));
    buf_reset(&client->outbox.scratch);
    return VIEW_WRITE(&client->outbox.scratch, reply, .reply_to = span_make(to.data, to.size));
}

static int reply_queue(struct rg_client *client, struct rg_bytes reply_to,
                       const struct rg_es_message *message, const char *function)
{
    LOCAL_BUF(body);
    int result = reply_check(client, reply_to, function);
    if (result == 0) {
        result = message_encode(client, message, none, &body);
    }
    if (result < 0) {
        return result;
    }
    client_lock(client);
    result = outbox_wait_room(client);
    if (result == 0 && client->state == CLIENT_DRAINING && asks_are_sent(client)) {
        /* The outbox waits for the next connection, and that may wait for this reply. */
        LOCAL_BUF(reply);
        buf_append(&reply, reply_head(client, reply_to));
        buf_append(&reply, buf_span(&body));
        conn_queue_frame(client, 0, 0, RAILGUN__FRAME__BODY_REPLY, buf_span(&reply));
        client_wake(client);
    } else if (result == 0) {
        outbox_append(client, RAILGUN__FRAME__BODY_REPLY, reply_head(client, reply_to),
                      buf_span(&body));
    }
    client_unlock(client);
    return result;
}

int rg_reply(struct rg_client *client, struct rg_bytes reply_to, const void *payload, size_t size)
{
    const struct rg_es_message message = {.payload = {payload, size}};
    return reply_queue(client, reply_to, &message, "rg_reply");
}

int reply_queue_message(struct rg_client *client, struct rg_bytes reply_to,
                        const struct rg_es_message *message)
{
    return reply_queue(client, reply_to, message, "rg_reply");
}

int rg_reply_failure(struct rg_client *client, struct rg_bytes reply_to, const char *text)
{
    struct span cut = reply_failure_cut(span_of_text(text));
    const struct rg_header header = {{REPLY_FAILURE_HEADER, strlen(REPLY_FAILURE_HEADER)},
                                     {cut.data, cut.size}};
    const struct rg_es_message message = {.headers = &header, .header_count = 1};
    return reply_queue(client, reply_to, &message, "rg_reply_failure");
}

int rg_reply_message(struct rg_client *client, struct rg_bytes reply_to,
                     const struct rg_es_message *message)
{
    struct ask ask = {.kind = ASK_REPLY};
    LOCAL_BUF(body);
    int result = client_check_blocking(client, "rg_reply_message");
    if (result == 0) {
        result = reply_check(client, reply_to, "rg_reply_message");
    }
    if (result == 0 && message == NULL) {
        result = error_note(ERR_USAGE, "rg_reply_message: the message is NULL");
    }
    if (result == 0) {
        result = message_encode(client, message, none, &body);
    }
    if (result < 0) {
        return result;
    }
    client_lock(client);
    result = outbox_wait_room(client);
    if (result == 0) {
        result =
            ask_and_wait(client, &ask, RAILGUN__FRAME__BODY_REPLY, reply_head(client, reply_to),
                         &body, client_request_deadline(client, client_now_us()));
    }
    client_unlock(client);
    slice_release(&ask.ret_body);
    return result;
}
