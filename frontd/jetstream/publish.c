/* publish: stores messages in streams. Those of one read share a Publish for each stream, and each
 * gets its own acknowledgement when it is durable. */
#include "frontd/jetstream/private.h"

#include <inttypes.h>
#include <openssl/sha.h>

#include "common/base/err.h"
#include "common/base/json.h"
#include "common/base/str.h"
#include "common/wire/client.view.h"

#include "frontd/session/auth.h"

enum { BATCH_BYTES = 256 << 10, BATCH_RECORDS = 2048, BATCHES_MAX = 32, ID_SIZE_MAX = 128 };
enum { ITEM_REPLY = 1, ITEM_SUBJECT = 2 }; /* call->items has one of them for each record */

struct wishes {
    struct span id;
    uint8_t hash[SHA256_DIGEST_LENGTH];
    struct buf expect;
    enum jet_code code;
    struct buf problem;
};

static void item_fail(struct jet *jet, const struct pb_field *item, int error, struct span detail)
{
    if (item->number == ITEM_REPLY) {
        jet_send_failure(jet, item->bytes, error, detail);
    } else {
        LOCAL_BUF(text);
        gateway_error_text(&text, error, detail);
        jet->host->refuse(jet->client, item->bytes, buf_text(&text));
    }
}

static void store_failed(struct jet_call *call, const struct jet_answer *answer)
{
    struct span items = buf_span(&call->items);
    struct pb_field item;
    LOCAL_BUF(text);
    bool is_by_id = expect_view(buf_span(&call->info)).last_id.data != NULL;
    if (is_by_id) {
        buf_append_text(&text, "wrong last msg ID: ");
        buf_append(&text, error_view(answer->body).last_id);
    } else {
        buf_printf(&text, "wrong last sequence: %" PRIu64,
                   error_view(answer->body).next_offset - 1);
    }
    while (pb_next(&items, &item) == 1) {
        if (answer->error == ERR_WRONG_OFFSET && item.number == ITEM_REPLY) {
            jet_send_error(call->jet, item.bytes, is_by_id ? JET_WRONG_LAST_ID : JET_WRONG_SEQUENCE,
                           buf_text(&text));
        } else {
            item_fail(call->jet, &item, answer->error, error_view(answer->body).detail);
        }
    }
}

static void exception_next(struct span *rest, struct record_result_view *ret_result)
{
    struct span bytes;
    if (!pb_next_bytes(rest, PUBLISH_OK__EXCEPTIONS, &bytes) ||
        record_result_view_check(bytes, ret_result) != 0) {
        ret_result->record = UINT32_MAX;
    }
}

static void stored(struct jet_call *call, const struct jet_answer *answer)
{
    struct span items = buf_span(&call->items);
    struct span exceptions = answer->body;
    struct record_result_view exception = {0};
    struct pb_field item;
    LOCAL_BUF(out);
    if (answer->error != 0) {
        store_failed(call, answer);
        return;
    }
    uint64_t offset = publish_ok_view(answer->body).base_offset;
    buf_append_text(&out, "{\"stream\":\"");
    jet_show_name(&out, buf_span(&call->stream), false);
    buf_append_text(&out, "\",\"seq\":");
    size_t size = out.size;
    exception_next(&exceptions, &exception);
    for (uint32_t i = 0; pb_next(&items, &item) == 1; i++) {
        int error = exception.record == i ? -(int) exception.code : 0;
        out.size = size;
        json_unsigned(&out, error == 0 ? offset++ : exception.offset);
        buf_append_text(&out, error == 0 ? "}" : ",\"duplicate\":true}");
        if (error != 0 && error != ERR_DUPLICATE && error != ERR_DUPLICATE_MISMATCH &&
            error != ERR_DUPLICATE_ID) {
            item_fail(call->jet, &item, error, exception.detail);
        } else if (item.number == ITEM_REPLY) {
            jet_send(call->jet, item.bytes, buf_span(&out));
        }
        if (error != 0) {
            exception_next(&exceptions, &exception);
        }
    }
}

static void batch_send(struct jet_call *call)
{
    struct buf body = {0};
    list_remove(&call->link);
    VIEW_WRITE(&body, publish, WITH(stream, buf_span(&call->stream)), WITH(atomic, false));
    if (call->info.size != 0) {
        pb_append_bytes(&body, PUBLISH__EXPECT, buf_span(&call->info));
    }
    pb_append_bytes(&body, PUBLISH__BATCH, buf_span(&call->data));
    call->jet->collected -= call->data.size;
    buf_release(&call->data);
    jet_ask(call, 0, BODY(PUBLISH), &body, stored);
}

void jet_store_flush(struct jet *self)
{
    LIST_FOREACH (&self->batches, node) {
        batch_send(LIST_ENTRY(node, struct jet_call, link));
    }
}

static struct jet_call *batch_of(struct jet *self, struct span stream)
{
    size_t count = 0;
    LIST_FOREACH (&self->batches, node) {
        struct jet_call *call = LIST_ENTRY(node, struct jet_call, link);
        if (span_equal(buf_span(&call->stream), stream)) {
            return call;
        }
        count++;
    }
    if (count == BATCHES_MAX) {
        jet_store_flush(self);
    }
    struct jet_call *call = jet_call_new(self, (struct span){0});
    buf_append(&call->stream, stream);
    list_push_back(&self->batches, &call->link);
    return call;
}

static struct span id_of(struct span value, uint8_t hash[SHA256_DIGEST_LENGTH])
{
    return value.size <= ID_SIZE_MAX
               ? value
               : span_make(SHA256(value.data, value.size, hash), SHA256_DIGEST_LENGTH);
}

static void wish_refuse(struct wishes *self, enum jet_code code, struct span name, const char *text)
{
    self->code = code;
    buf_reset(&self->problem);
    buf_append(&self->problem, name);
    buf_append_text(&self->problem, text);
}

static void wish_read(struct wishes *self, struct span stream, struct span name, struct span value)
{
    uint8_t hash[SHA256_DIGEST_LENGTH];
    uint64_t last = 0;
    bool is_by_id = span_is(name, "Nats-Expected-Last-Msg-Id");
    if (span_is(name, "Nats-Msg-Id")) {
        self->id = id_of(value, self->hash);
    } else if (span_is(name, "Nats-Expected-Stream")) {
        LOCAL_BUF(expected);
        jet_stream_name(&expected, value);
        if (!span_equal(buf_span(&expected), stream)) {
            wish_refuse(self, JET_WRONG_STREAM, span_of("expected stream"), " does not match");
        }
    } else if (is_by_id || span_is(name, "Nats-Expected-Last-Sequence")) {
        if (self->expect.size != 0) {
            wish_refuse(self, JET_REFUSED, name, " with another condition" JET_UNSUPPORTED);
        } else if (is_by_id) {
            pb_append_bytes(&self->expect, EXPECT__LAST_ID, id_of(value, hash));
        } else if (str_to_u64(value, &last) == 0) {
            pb_append_varint(&self->expect, EXPECT__NEXT_OFFSET, last + 1);
        } else {
            wish_refuse(self, JET_BAD_REQUEST, name, " is not a number");
        }
    } else if (span_begins_with(name, span_of("Nats-Expected-")) ||
               span_begins_with(name, span_of("Nats-Batch-")) ||
               span_begins_with(name, span_of("Nats-Schedule")) || span_is(name, "Nats-Rollup") ||
               span_is(name, "Nats-TTL") || span_is(name, "Nats-Incr")) {
        wish_refuse(self, JET_REFUSED, name, JET_UNSUPPORTED);
    }
}

void jet_store(struct jet *self, struct span stream, const struct nats_message *message)
{
    struct wishes wishes = {0};
    struct span lines = message->headers;
    buf_reset(&self->headers);
    for ((void) str_take(&lines, '\n'); lines.size != 0;) {
        struct span value = str_take(&lines, '\n');
        value.size -= value.size != 0 && value.data[value.size - 1] == '\r';
        struct span name = str_take(&value, ':');
        if (!pb_is_text(name)) {
            wish_refuse(&wishes, JET_BAD_REQUEST, span_of("a header's name"), " is not UTF-8");
        } else if (name.size != 0) {
            wish_read(&wishes, stream, name, str_trim(value));
            batch_header_append(&self->headers, name, str_trim(value));
        }
    }
    const struct catalog_stream *found = wishes.id.size != 0 ? jet_find_stream(self, stream) : NULL;
    if (found != NULL && !catalog_stream_has_dedup(found)) {
        wish_refuse(&wishes, JET_REFUSED, span_of("Nats-Msg-Id"),
                    " needs a stream that was created with deduplication");
    }
    struct rules_wish topic = {ACCESS_PUB, RULES_TOPIC, message->subject, {0}};
    /* storing needs no right for the topic, but a deny rule counts; the second call logs it */
    if (self->session->who.rules != NULL &&
        !rules_allow(self->session->who.rules, ACCESS_PUB, &topic, NULL) &&
        !auth_allows_topic(self->session, ACCESS_PUB, message->subject)) {
        wish_refuse(&wishes, JET_BAD_REQUEST, span_of("no permission"),
                    ": a rule denies this subject");
    }
    if (wishes.code != 0 && message->reply.size != 0) {
        jet_send_error(self, message->reply, wishes.code, buf_text(&wishes.problem));
    } else if (wishes.code != 0) {
        self->host->refuse(self->client, message->subject, buf_text(&wishes.problem));
    } else {
        bool is_alone = wishes.expect.size != 0 || message->payload.size > BATCH_BYTES;
        if (is_alone) {
            jet_store_flush(self);
        }
        struct jet_call *call = batch_of(self, stream);
        bool has_reply = message->reply.size != 0;
        buf_append(&call->info, buf_span(&wishes.expect));
        size_t size = call->data.size;
        batch_append(&call->data, message->payload, wishes.id, message->subject,
                     buf_span(&self->headers));
        pb_append_bytes(&call->items, has_reply ? ITEM_REPLY : ITEM_SUBJECT,
                        has_reply ? message->reply : message->subject);
        self->collected += call->data.size - size;
        if (is_alone || ++call->count == BATCH_RECORDS || self->collected > BATCH_BYTES) {
            jet_store_flush(self);
        }
    }
    buf_release(&wishes.expect);
    buf_release(&wishes.problem);
}
