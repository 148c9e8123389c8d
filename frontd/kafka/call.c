/* call: see the header. Owns a call's memory and its frames for the session. Must never pass a
 * frame or free a call from inside the outlet: only client.c asks for that. */
#include "frontd/kafka/private.h"

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"

#include "frontd/kafka/brokers.h"
#include "frontd/rgp/frames.h"

#define BODY(name) RAILGUN__FRAME__BODY_##name

enum { LOOK_MS = 250, COPY_BYTES_MAX = 4096 };

/* A frame for the session, until it has its answer. */
struct ask {
    struct list of_call;
    struct list of_unsent;
    struct open_call *call; /* NULL: nobody waits for the answer */
    kafka_answer_fn *answer;
    void *ud;
    uint64_t corr;
    uint32_t type;
    struct uuid stream;    /* whose leader it needs; else zero */
    struct payload *frame; /* NULL once the session has it */
};

static void wake(struct kafka_client *client)
{
    if (!client->is_working) {
        conn_wake(client->session->conn);
    }
}

/* --- frames --- */

struct ask *kafka_queue_frame(struct kafka_client *client, struct open_call *call, uint32_t type,
                              struct span body, kafka_answer_fn *answer, void *ud)
{
    uint8_t head[FRAME_HEAD_SIZE_MAX];
    size_t size = frame_put_head(head, 0, ++client->corr, type, body.size) - FRAME_PREFIX_SIZE;
    struct payload *frame = payload_new(size + body.size);
    if (frame == NULL) {
        conn_abort(client->session->conn);
        return NULL;
    }
    memcpy(payload_data(frame), head + FRAME_PREFIX_SIZE, size);
    if (body.size != 0) {
        memcpy(payload_data(frame) + size, body.data, body.size);
    }
    struct ask *ask = MEM_NEW(struct ask);
    *ask = (struct ask){.call = call,
                        .answer = answer,
                        .ud = ud,
                        .corr = client->corr,
                        .type = type,
                        .frame = frame};
    list_init(&ask->of_call);
    if (call != NULL) {
        list_push_back(&call->asks, &ask->of_call);
    }
    list_push_back(&client->unsent, &ask->of_unsent);
    (void) hash64_put(client->asks, ask->corr, ask); /* the number is new */
    client->kept_bytes += payload_size(frame);
    wake(client);
    return ask;
}

void kafka_ask(struct kafka_call *call, uint32_t type, struct span body, kafka_answer_fn *answer,
               void *ud)
{
    struct open_call *self = open_call_of(call);
    struct ask *ask = kafka_queue_frame(self->client, self, type, body, answer, ud);
    static_assert(PUBLISH__STREAM == READ__STREAM && GROUP_CONTROL__STREAM == READ__STREAM, "");
    if (ask == NULL || !kafka_is_in_cluster(call->frontd) ||
        (type != BODY(PUBLISH) && type != BODY(READ) && type != BODY(GROUP_CONTROL))) {
        return;
    }
    const struct catalog_stream *stream = catalog_find_stream(
        call->frontd->catalog, call->session->namespace_, read_view(body).stream);
    if (stream != NULL) {
        ask->stream = stream->id;
    }
    if (!wheel_timer_is_running(&self->timer)) {
        loop_timer_start(call->frontd->loop, &self->timer, LOOK_MS);
    }
}

static void drop_frame(struct kafka_client *client, struct ask *ask)
{
    client->kept_bytes -= ask->frame != NULL ? payload_size(ask->frame) : 0;
    payload_unref(&ask->frame);
    list_remove(&ask->of_unsent);
}

static void ask_free(struct kafka_client *client, struct ask *ask)
{
    drop_frame(client, ask);
    list_remove(&ask->of_call);
    (void) hash64_remove(client->asks, ask->corr); /* returns `ask` */
    mem_free(ask);
}

void kafka_drop_frames(struct kafka_client *client)
{
    struct ask *ask = NULL;
    for (size_t cursor = 0; (ask = hash64_next(client->asks, &cursor)) != NULL;) {
        ask_free(client, ask);
    }
}

static void deliver(struct kafka_client *client, uint64_t corr, const struct kafka_answer *answer)
{
    struct ask *ask = hash64_get(client->asks, corr);
    if (ask == NULL) {
        return;
    }
    struct ask done = *ask;
    ask_free(client, ask);
    if (done.call != NULL && done.call->reply == REPLY_NOT_YET && done.answer != NULL) {
        done.answer(&done.call->call, done.ud, answer);
    }
    wake(client);
}

/* Answer the frame if its stream has no leader. Returns whether it has done so. */
static bool gives_up(struct kafka_client *client, const struct ask *ask)
{
    const struct catalog_stream *stream =
        uuid_is_nil(&ask->stream)
            ? NULL
            : catalog_find_stream_id(client->kafka->frontd->catalog, uuid_span(&ask->stream));
    bool is_missed = stream != NULL && kafka_misses_leader(&ask->call->call, stream);
    if (is_missed) {
        deliver(client, ask->corr,
                &(struct kafka_answer){.error = ERR_NO_QUORUM,
                                       .detail = span_of("the partition has no leader")});
    }
    return is_missed;
}

static void look_for_leaders(struct wheel_timer *timer, void *ud)
{
    struct open_call *self = ud;
    LIST_FOREACH (&self->asks, node) {
        struct ask *ask = LIST_ENTRY(node, struct ask, of_call);
        /* A publish that is under way keeps its time: a retry might store it twice. */
        if (ask->frame == NULL && ask->type != BODY(PUBLISH)) {
            (void) gives_up(self->client, ask);
        }
    }
    if (!list_is_empty(&self->asks)) {
        loop_timer_start(self->call.frontd->loop, timer, LOOK_MS);
    }
}

bool kafka_pass_frame(struct kafka_client *client)
{
    struct session *session = client->session;
    struct ask *ask = LIST_ENTRY(client->unsent.next, struct ask, of_unsent);
    uint64_t corr = ask->corr;
    if (client->login != LOGIN_ASKED) {
        deliver(client, corr,
                &(struct kafka_answer){.error = ERR_DENIED,
                                       .detail = span_of("log in with SASL and a token")});
        return true;
    }
    if (gives_up(client, ask)) {
        return true;
    }
    if (ask->type == BODY(PUBLISH) && session->publish_bytes != 0 &&
        session->publish_bytes + payload_size(ask->frame) > session->publish_window) {
        return false; /* until an earlier one has ended */
    }
    struct payload *frame = payload_ref(ask->frame); /* an answer at once frees `ask` */
    int result = session_frame(session, payload_span(frame), frame);
    payload_unref(&frame);
    if (result != ERR_AGAIN && (ask = hash64_get(client->asks, corr)) != NULL) {
        drop_frame(client, ask);
    }
    if (result != ERR_AGAIN && result != 0) {
        deliver(client, corr,
                &(struct kafka_answer){.error = ERR_BAD_REQUEST,
                                       .detail = span_of("a name or another text is not valid")});
    }
    return result != ERR_AGAIN;
}

/* --- the outlet --- */

static void outlet_send_batch(struct session *session, uint32_t channel, uint64_t corr,
                              uint32_t type, struct span meta, const struct slice *batch)
{
    struct kafka_client *client = session->outlet_ud;
    struct kafka_answer answer = {.body = meta, .batch = batch->bytes};
    (void) channel;
    if (session->is_dead) {
        return;
    }
    if (type == BODY(GO_AWAY)) {
        client->is_leaving = true;
        wake(client);
    } else if (type == BODY(ERROR)) {
        answer.error = -(int) error_view(meta).code;
        answer.detail = error_view(meta).detail;
        if (answer.detail.size == 0) {
            answer.detail = span_of(err_text(answer.error));
        }
    }
    deliver(client, corr, &answer);
}

static void outlet_send(struct session *session, uint32_t channel, uint64_t corr, uint32_t type,
                        struct span body)
{
    outlet_send_batch(session, channel, corr, type, body, &(struct slice){0});
}

/* send_messages is not needed: Kafka clients have no subscriptions. */
const struct outlet kafka_outlet = {
    .protocol = "kafka",
    .send = outlet_send,
    .send_batch = outlet_send_batch,
    .checks_limits = true,
};

/* --- the call --- */

struct open_call *kafka_call_new(struct kafka_client *client)
{
    struct open_call *self = MEM_NEW(struct open_call);
    self->client = client;
    self->request = client->request;
    client->request = (struct buf){0};
    self->call = (struct kafka_call){
        .kafka = client->kafka,
        .frontd = client->kafka->frontd,
        .session = client->session,
        .in.rest = buf_span(&self->request),
    };
    KAFKA_READ(&self->call.in, SKIP(I32));
    KAFKA_WRITE(&self->call.out, PUT(I32, 0)); /* room for the length */
    list_init(&self->asks);
    list_init(&self->inserts);
    wheel_timer_init(&self->timer, look_for_leaders, self);
    list_push_back(&client->calls, &self->of_client);
    client->call_count++;
    client->kept_bytes += self->request.size;
    return self;
}

void kafka_call_free(struct open_call *self)
{
    struct kafka_client *client = self->client;
    if (self->call.on_end != NULL) {
        self->call.on_end(&self->call);
    }
    if (self->confirming != NULL) {
        self->confirming->ud = NULL;
    }
    LIST_FOREACH (&self->asks, node) {
        ask_free(client, LIST_ENTRY(node, struct ask, of_call));
    }
    LIST_FOREACH (&self->inserts, node) {
        slice_release(&LIST_ENTRY(node, struct insert, link)->bytes);
    }
    for (size_t at = 0; at < self->memory.size; at += sizeof(void *)) {
        void *memory = NULL;
        memcpy(&memory, self->memory.data + at, sizeof(memory));
        mem_free(memory);
    }
    wheel_cancel(loop_wheel(self->call.frontd->loop), &self->timer);
    kafka_hold_large(&self->call, 0);
    list_remove(&self->of_client);
    client->call_count--;
    client->kept_bytes -= self->request.size + self->call.kept_bytes;
    buf_release(&self->memory);
    buf_release(&self->request);
    buf_release(&self->call.out.bytes);
    mem_free(self);
}

void kafka_then(struct kafka_call *call, kafka_step_fn *next)
{
    open_call_of(call)->next = next;
    wake(open_call_of(call)->client);
}

void kafka_write_owned(struct kafka_call *call, struct buf *bytes)
{
    struct open_call *self = open_call_of(call);
    struct payload *owner = bytes->size > COPY_BYTES_MAX
                                ? payload_wrap(bytes->data, bytes->size, mem_free, bytes->data)
                                : NULL;
    if (owner == NULL) {
        KAFKA_WRITE(&call->out, PUT_BYTES(BYTES, buf_span(bytes)));
        buf_release(bytes);
        return;
    }
    KAFKA_WRITE(&call->out, PUT(ARRAY, (int64_t) bytes->size)); /* the length has the same form */
    struct insert *insert = KAFKA_NEW(call, 1, struct insert);
    *insert = (struct insert){.at = call->out.bytes.size, .bytes = {owner, buf_span(bytes)}};
    list_push_back(&self->inserts, &insert->link);
    self->inserted_bytes += bytes->size;
    *bytes = (struct buf){0};
}

void kafka_call_end(struct kafka_call *call, enum reply reply)
{
    struct open_call *self = open_call_of(call);
    if (self->reply == REPLY_NOT_YET) {
        self->reply = call->in.is_bad ? REPLY_CLOSE : reply;
        KAFKA_WRITE(&call->out, PUT_TAGS());
        kafka_put_number(call->out.bytes.data, 4,
                         (int64_t) (call->out.bytes.size + self->inserted_bytes) - 4);
        kafka_call_count(call, call->out.bytes.size);
        wake(self->client);
    }
}

void kafka_reply(struct kafka_call *call)
{
    kafka_call_end(call, REPLY_READY);
}

void kafka_call_count(struct kafka_call *call, size_t bytes)
{
    call->kept_bytes += bytes;
    open_call_of(call)->client->kept_bytes += bytes;
}

bool kafka_has_room_for_large(const struct kafka_call *call)
{
    return call->kafka->large_bytes < call->frontd->settings->inbound_total_bytes_max / 4;
}

void kafka_hold_large(struct kafka_call *call, size_t bytes)
{
    struct open_call *self = open_call_of(call);
    call->kafka->large_bytes -= self->large_bytes;
    self->large_bytes = bytes > KAFKA_LARGE_BYTES ? bytes : 0;
    call->kafka->large_bytes += self->large_bytes;
}

void *kafka_new_array(struct kafka_call *call, int64_t count, size_t size)
{
    size_t items = count > 0 ? (size_t) count : 1;
    void *memory = mem_new_array(items, size);
    kafka_call_count(call, items * size + sizeof(memory));
    buf_append(&open_call_of(call)->memory, span_make(&memory, sizeof(memory)));
    return memory;
}

struct span kafka_keep(struct kafka_call *call, struct span bytes)
{
    if (bytes.data != NULL) {
        bytes.data = memcpy(kafka_new_array(call, (int64_t) bytes.size, 1), bytes.data, bytes.size);
    }
    return bytes;
}
