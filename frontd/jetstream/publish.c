/* publish: stores messages in streams. Those of one read share a Publish for each stream, and each
 * gets its own acknowledgement when it is durable. */
#include "frontd/jetstream/private.h"

#include <inttypes.h>
#include <openssl/sha.h>

#include "common/base/err.h"
#include "common/base/json.h"
#include "common/base/str.h"

#include "frontd/session/auth.h"

enum { BATCH_BYTES = 256 << 10, BATCH_RECORDS = 2048, BATCHES_MAX = 32, ID_SIZE_MAX = 128 };

/* call->items has one for each record, followed by the bytes of the subject. */
struct item {
    bool is_reply; /* else it is the subject of a message that wants no answer */
    struct span subject;
};

struct wishes {
    struct span id;
    uint8_t hash[SHA256_DIGEST_LENGTH];
    struct buf expect;
    enum jet_code code;
    struct buf problem;
};

static bool item_next(struct span *items, struct item *ret_item)
{
    if (items->size == 0) {
        return false;
    }
    memcpy(ret_item, items->data, sizeof(*ret_item));
    size_t size = sizeof(*ret_item) + ret_item->subject.size;
    ret_item->subject.data = items->data + sizeof(*ret_item);
    *items = span_make(items->data + size, items->size - size);
    return true;
}

static void item_fail(struct jet *jet, const struct item *item, int error, struct span detail)
{
    if (item->is_reply) {
        jet_send_failure(jet, item->subject, error, detail);
    } else {
        LOCAL_BUF(text);
        gateway_error_text(&text, error, detail);
        jet->host->refuse(jet->client, item->subject, buf_text(&text));
    }
}

static void store_failed(struct jet_call *call, const struct gateway_answer *answer)
{
    struct span items = buf_span(&call->items);
    struct item item;
    LOCAL_BUF(text);
    bool is_by_id = expect_view(buf_span(&call->info)).last_id.data != NULL;
    if (is_by_id) {
        buf_append_text(&text, "wrong last msg ID: ");
        buf_append(&text, error_view(answer->body).last_id);
    } else {
        buf_printf(&text, "wrong last sequence: %" PRIu64,
                   error_view(answer->body).next_offset - 1);
    }
    while (item_next(&items, &item)) {
        if (answer->error == ERR_WRONG_OFFSET && item.is_reply) {
            jet_send_error(call->jet, item.subject,
                           is_by_id ? JET_WRONG_LAST_ID : JET_WRONG_SEQUENCE, buf_text(&text));
        } else {
            item_fail(call->jet, &item, answer->error, answer->detail);
        }
    }
}

static struct record_result_view exception_next(struct view_list *rest)
{
    struct span bytes;
    return view_next_bytes(rest, &bytes) ? record_result_view(bytes)
                                         : (struct record_result_view){.record = UINT32_MAX};
}

static void stored(struct jet_call *call, const struct gateway_answer *answer)
{
    struct span items = buf_span(&call->items);
    struct publish_ok_view ok = publish_ok_view(answer->body);
    struct item item;
    LOCAL_BUF(out);
    if (answer->error != 0) {
        store_failed(call, answer);
        return;
    }
    uint64_t offset = ok.base_offset;
    buf_append_text(&out, "{\"stream\":\"");
    jet_show_name(&out, buf_span(&call->stream), false);
    buf_append_text(&out, "\",\"seq\":");
    size_t size = out.size;
    struct record_result_view exception = exception_next(&ok.exceptions);
    for (uint32_t i = 0; item_next(&items, &item); i++) {
        int error = exception.record == i ? -(int) exception.code : 0;
        out.size = size;
        json_unsigned(&out, error == 0 ? offset++ : exception.offset);
        buf_append_text(&out, error == 0 ? "}" : ",\"duplicate\":true}");
        if (error != 0 && error != ERR_DUPLICATE && error != ERR_DUPLICATE_MISMATCH &&
            error != ERR_DUPLICATE_ID) {
            item_fail(call->jet, &item, error, exception.detail);
        } else if (item.is_reply) {
            jet_send(call->jet, item.subject, buf_span(&out));
        }
        if (error != 0) {
            exception = exception_next(&ok.exceptions);
        }
    }
}

static void batch_send(struct jet_call *call)
{
    LOCAL_BUF(body);
    list_remove(&call->link);
    VIEW_WRITE(&body, publish, WITH(stream, buf_span(&call->stream)), WITH(atomic, false),
               .expect = buf_span(&call->info), .batch = buf_span(&call->data));
    call->jet->collected -= call->data.size;
    buf_release(&call->data);
    jet_ask(call, 0, BODY(PUBLISH), buf_span(&body), stored);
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
        struct item item = {has_reply, has_reply ? message->reply : message->subject};
        buf_append(&call->items, span_make(&item, sizeof(item)));
        buf_append(&call->items, item.subject);
        self->collected += call->data.size - size;
        if (is_alone || ++call->count == BATCH_RECORDS || self->collected > BATCH_BYTES) {
            jet_store_flush(self);
        }
    }
    buf_release(&wishes.expect);
    buf_release(&wishes.problem);
}
