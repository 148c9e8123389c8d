/* publish: stores messages in streams. Those of one read share a Publish for each stream, and each
 * gets its own acknowledgement when it is durable.
 *
 * logd refuses a whole batch if one condition fails, or if one record does not fit. So such a batch
 * is only a *trial*: after a refusal, each of its records is sent alone. To keep the order, the
 * connection's later batches for that stream wait until the trial has its answer. */
#include "frontd/jetstream/private.h"

#include "common/base/err.h"
#include "common/base/json.h"

enum { BATCH_BYTES = 256 << 10, BATCH_RECORDS = 2048, BATCHES_MAX = 32 };
enum { TRIAL_RECORDS = 1000, TRIAL_PAYLOAD_MAX = 16 << 10 };

/* call->items has one for each record, followed by the bytes of the subject. */
struct item {
    bool is_reply;          /* else it is the subject of a message that wants no answer */
    bool needs_new_subject; /* its condition comes from discard_new_per_subject */
    uint64_t key_offset;    /* in a batch of JET_CONDITIONAL */
    struct span subject;
};

static void item_append(struct jet_call *call, const struct item *item)
{
    buf_append(&call->items, span_make(item, sizeof(*item)));
    buf_append(&call->items, item->subject);
    call->count++;
}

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

/* Clients know these failures by nats-server's codes and words. Returns 0 for all others. */
static enum jet_code failure_of(const struct jet_call *call, const struct item *item,
                                const struct error_view *error, struct buf *text)
{
    struct expect_view expect = expect_view(buf_span(&call->info));
    if (error->has_key_offset && (item->needs_new_subject || error->code == -ERR_QUOTA)) {
        buf_append_text(text, "maximum messages per subject exceeded");
        return JET_NOT_STORED;
    }
    if (error->code == -ERR_QUOTA) {
        LOCAL_BUF(detail);
        gateway_error_text(&detail, ERR_QUOTA, error->detail);
        const char *said = buf_text(&detail);
        buf_append_text(text, strstr(said, "max_records") != NULL ? "maximum messages exceeded"
                              : strstr(said, "max_bytes") != NULL ? "maximum bytes exceeded"
                                                                  : said);
        return JET_NOT_STORED;
    }
    if (error->code != -ERR_WRONG_OFFSET) {
        return 0;
    }
    if (!error->has_key_offset && (expect.has_last_id || expect.has_and_last_id) &&
        (!expect.has_and_next_offset || expect.and_next_offset == error->next_offset)) {
        buf_append_text(text, "wrong last msg ID: ");
        buf_append(text, error->last_id);
        return JET_WRONG_LAST_ID;
    }
    buf_printf(text, "wrong last sequence: %" PRIu64,
               error->has_key_offset ? error->key_offset : error->next_offset - 1);
    return JET_WRONG_SEQUENCE;
}

static void item_fail(struct jet_call *call, const struct item *item, struct error_view error)
{
    struct jet *jet = call->jet;
    LOCAL_BUF(text);
    enum jet_code code = item->is_reply ? failure_of(call, item, &error, &text) : 0;
    if (item->is_reply) {
        code = code != 0 ? code : jet_code_of(-(int) error.code, error.detail, &text);
        jet_refuse_publish(jet, item->subject, buf_span(&call->stream), code, buf_text(&text));
    } else {
        gateway_error_text(&text, -(int) error.code, error.detail);
        jet->host->refuse(jet->client, item->subject, buf_text(&text));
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
        while (item_next(&items, &item)) {
            item_fail(call, &item, error_view(answer->body));
        }
        return;
    }
    uint64_t offset = ok.base_offset;
    buf_append_text(&out, "{\"stream\":\"");
    jet_show_name(&out, buf_span(&call->stream), false);
    buf_append_byte(&out, '"');
    jet_domain_append(&out, call->jet->frontd);
    buf_append_text(&out, ",\"seq\":");
    size_t size = out.size;
    struct record_result_view exception = exception_next(&ok.exceptions);
    for (uint32_t i = 0; item_next(&items, &item); i++) {
        int error = exception.record == i ? -(int) exception.code : 0;
        out.size = size;
        json_unsigned(&out, error == 0 ? offset++ : exception.offset);
        buf_append_text(&out, error == 0 ? "}" : ",\"duplicate\":true}");
        if (error != 0 && error != ERR_DUPLICATE && error != ERR_DUPLICATE_MISMATCH &&
            error != ERR_DUPLICATE_ID) {
            item_fail(call, &item,
                      (struct error_view){.code = exception.code,
                                          .detail = exception.detail,
                                          .has_key_offset = error == ERR_WRONG_OFFSET,
                                          .key_offset = exception.offset});
        } else if (item.is_reply) {
            jet_send(call->jet, item.subject, buf_span(&out));
        }
        if (error != 0) {
            exception = exception_next(&ok.exceptions);
        }
    }
}

/* --- Nats-Rollup: all. The acknowledgement waits in call->spec for a purge. --- */

static void rollup_end(struct jet_call *call, const struct gateway_answer *answer)
{
    call->jet->rollups--;
    gateway_wake(call->jet->client);
    stored(call, answer);
}

static void rollup_purged(struct jet_call *call, const struct gateway_answer *answer)
{
    struct gateway_answer kept = gateway_answer_of(BODY(PUBLISH_OK), buf_span(&call->spec));
    rollup_end(call, answer->error != 0 ? answer : &kept);
}

static void rollup_stored(struct jet_call *call, const struct gateway_answer *answer)
{
    struct publish_ok_view ok = publish_ok_view(answer->body);
    LOCAL_BUF(body);
    if (answer->error != 0 || ok.exceptions.count != 0) {
        rollup_end(call, answer);
        return;
    }
    buf_set(&call->spec, answer->body);
    VIEW_WRITE(&body, purge, WITH(stream, buf_span(&call->stream)), WITH(before, ok.base_offset),
               .stream_id = uuid_span(&call->batch.stream_id));
    jet_ask(call, 0, BODY(PURGE), buf_span(&body), rollup_purged);
}

/* --- sending --- */

static struct jet_call *batch_new(struct jet *self, struct span stream, enum jet_kind kind)
{
    struct jet_call *call = jet_call_new(self, (struct span){0});
    buf_append(&call->stream, stream);
    call->batch.kind = kind;
    list_init(&call->batch.followers);
    return call;
}

static struct jet_call *batch_find(struct list *batches, struct span stream)
{
    LIST_EACH (struct jet_call, call, batches, link) {
        if (span_equal(buf_span(&call->stream), stream)) {
            return call;
        }
    }
    return NULL;
}

static jet_done_fn tried;

static void batch_ask(struct jet_call *call, jet_done_fn *done)
{
    LOCAL_BUF(body);
    struct item item;
    bool is_conditional = call->batch.kind == JET_CONDITIONAL;
    for (struct span rest = buf_span(&call->items); is_conditional && item_next(&rest, &item);) {
        pb_append_varint(&call->info, call->count == 1 ? EXPECT__KEY_OFFSET : EXPECT__KEY_OFFSETS,
                         item.key_offset);
    }
    VIEW_WRITE(&body, publish, WITH(stream, buf_span(&call->stream)), WITH(atomic, is_conditional),
               .expect = buf_span(&call->info), .batch = buf_span(&call->data));
    if (done != tried) {
        buf_release(&call->data);
    }
    jet_ask(call, 0, BODY(PUBLISH), buf_span(&body), done);
}

static void batch_send(struct jet_call *call)
{
    struct jet_call *trial = batch_find(&call->jet->trials, buf_span(&call->stream));
    bool is_trial = call->count > 1 && call->batch.kind >= JET_LIMITED;
    list_remove(&call->link);
    if (trial != NULL) {
        list_push_back(&trial->batch.followers, &call->link);
        return;
    }
    if (is_trial) {
        list_push_back(&call->jet->trials, &call->link);
    }
    call->jet->collected -= call->data.size;
    hash64_destroy(&call->batch.keys);
    batch_ask(call, is_trial ? tried : call->batch.rolls_up ? rollup_stored : stored);
}

static void batches_send(struct list *batches)
{
    LIST_EACH (struct jet_call, call, batches, link) {
        batch_send(call);
    }
}

static void trial_end(struct jet_call *call)
{
    list_remove(&call->link);
    batches_send(&call->batch.followers);
}

static void tried(struct jet_call *call, const struct gateway_answer *answer)
{
    struct span items = buf_span(&call->items);
    struct span records = buf_span(&call->data);
    struct batch_record record;
    struct item item;
    if (answer->error == ERR_WRONG_OFFSET || answer->error == ERR_QUOTA ||
        answer->error == ERR_TOO_LARGE || answer->error == ERR_BAD_REQUEST) {
        while (item_next(&items, &item) && batch_next(&records, &record) == 1) {
            struct jet_call *one = batch_new(call->jet, buf_span(&call->stream), call->batch.kind);
            pb_append_bytes(&one->data, RECORD_BATCH__RECORDS, record.raw);
            item_append(one, &item);
            batch_ask(one, stored);
        }
    } else {
        stored(call, answer);
    }
    trial_end(call);
}

void jet_store_flush(struct jet *self)
{
    batches_send(&self->batches);
    self->batch_count = 0;
}

static void items_abandon(struct jet_call *call)
{
    struct item item;
    for (struct span rest = buf_span(&call->items); item_next(&rest, &item);) {
        if (item.is_reply) {
            jet_refuse_publish(call->jet, item.subject, buf_span(&call->stream), JET_UNAVAILABLE,
                               JET_CLOSING);
        }
    }
}

void jet_store_abandon(struct jet_call *call)
{
    if (call->done == stored || call->done == tried || call->batch.rolls_up) {
        items_abandon(call);
        LIST_EACH (struct jet_call, follower, &call->batch.followers, link) {
            items_abandon(follower);
        }
    }
}

void jet_store_end(struct jet *self)
{
    jet_store_flush(self);
    while (!list_is_empty(&self->trials)) {
        trial_end(LIST_ENTRY(self->trials.next, struct jet_call, link));
    }
}

/* --- collecting --- */

bool jet_store_is_blocked(struct jet *self, struct span stream, const struct nats_message *message)
{
    /* a client that wants no answer may close the connection at once */
    return (self->collected > BATCH_BYTES || message->reply.size == 0) &&
           batch_find(&self->trials, stream) != NULL;
}

static enum jet_kind kind_of(const struct jet *self, const struct jet_wishes *wishes,
                             const struct nats_message *message)
{
    bool may_be_tried = message->reply.size != 0 && message->payload.size <= TRIAL_PAYLOAD_MAX;
    if (wishes->rolls_up_all) {
        return JET_ALONE;
    }
    if (wishes->conditions != 0) {
        return may_be_tried && wishes->expect.has_key_offset && wishes->expect.key.size == 0 &&
                       wishes->conditions == 1 && wishes->expect.filter.size == 0 &&
                       wishes->id.size == 0
                   ? JET_CONDITIONAL
                   : JET_ALONE;
    }
    if (self->traits.may_be_full) {
        return may_be_tried ? JET_LIMITED : JET_ALONE;
    }
    /* tombstones are stored even if there is no memory for more keys */
    return message->payload.size > BATCH_BYTES ? JET_ALONE
           : wishes->extras.is_null            ? JET_TOMBSTONES
                                               : JET_PLAIN;
}

/* The stream's newest batch, or a new one if the record cannot join it. */
static struct jet_call *batch_of(struct jet *self, struct span stream, enum jet_kind kind,
                                 struct span key)
{
    struct jet_call *call = batch_find(&self->batches, stream);
    struct jet_call *trial = call == NULL ? batch_find(&self->trials, stream) : NULL;
    uint64_t hash = kind == JET_CONDITIONAL ? hash_bytes(key, self->id) : 0;
    if (trial != NULL && !list_is_empty(&trial->batch.followers)) {
        call = LIST_ENTRY(trial->batch.followers.previous, struct jet_call, link);
    }
    if (call == NULL || call->batch.kind != kind || kind == JET_ALONE ||
        call->count == (kind == JET_PLAIN ? BATCH_RECORDS : TRIAL_RECORDS) ||
        (kind == JET_CONDITIONAL && hash64_get(call->batch.keys, hash) != NULL)) {
        if (call != NULL || self->batch_count == BATCHES_MAX) {
            jet_store_flush(self);
        }
        call = batch_new(self, stream, kind);
        call->batch.keys = kind == JET_CONDITIONAL ? hash64_new() : NULL;
        list_push_back(&self->batches, &call->link);
        self->batch_count++;
    }
    if (kind == JET_CONDITIONAL) {
        (void) hash64_put(call->batch.keys, hash, call);
    }
    return call;
}

void jet_store(struct jet *self, struct span stream, const struct nats_message *message)
{
    struct jet_wishes wishes = {0};
    bool has_reply = message->reply.size != 0;
    jet_wishes_read(&wishes, self, stream, message);
    if (wishes.code != 0 && has_reply) {
        jet_refuse_publish(self, message->reply, stream, wishes.code, buf_text(&wishes.problem));
    } else if (wishes.code != 0) {
        self->host->refuse(self->client, message->subject, buf_text(&wishes.problem));
    } else {
        enum jet_kind kind = kind_of(self, &wishes, message);
        struct jet_call *call = batch_of(self, stream, kind, message->subject);
        size_t size = call->data.size;
        if (kind == JET_ALONE) {
            expect_view_write(&call->info, &wishes.expect);
        }
        if (wishes.rolls_up_all) {
            call->batch.rolls_up = true;
            call->batch.stream_id = jet_find_stream(self, stream)->id;
            self->rollups++;
        }
        batch_append(&call->data, message->payload, wishes.id, message->subject,
                     buf_span(&self->headers));
        item_append(call,
                    &(struct item){has_reply, wishes.needs_new_subject, wishes.expect.key_offset,
                                   has_reply ? message->reply : message->subject});
        self->collected += call->data.size - size;
        if (kind == JET_ALONE || self->collected > BATCH_BYTES) {
            jet_store_flush(self);
        }
    }
    buf_release(&wishes.problem);
}
