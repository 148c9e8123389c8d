/* call: see the header. Gives up frames whose partitions have no leader. Must never pass a
 * frame or free a call from inside the outlet: only client.c asks for that. */
#include "frontd/kafka/core/private.h"

#include "common/base/minmax.h"

#include "frontd/kafka/core/brokers.h"

enum { LOOK_MS = 250, COPY_BYTES_MAX = 4096 };
/* With a shorter timeout, a client only asks not to wait: it still wants the change. */
enum { TIMEOUT_MS_MIN = 1000, TIMEOUT_MS_MAX = 120 * 1000 };

/* --- frames --- */

struct note {
    kafka_answer_fn *answer;
    void *ud;
    struct open_call *call;
    struct uuid stream; /* whose leader the frame needs; else zero */
};

static void note_frame(struct kafka_call *call, struct gateway_frame *frame, struct span body,
                       kafka_answer_fn *answer, void *ud)
{
    struct open_call *self = open_call_of(call);
    struct note *note = frame->note =
        mem_copy(&(struct note){answer, ud, .call = self}, sizeof(*note));
    uint32_t type = frame->type;
    static_assert(GROUP_CONTROL__STREAM == READ__STREAM && TRANSACT__STREAM == READ__STREAM, "");
    if (!kafka_is_in_cluster(call->frontd) ||
        (type != BODY(READ) && type != BODY(GROUP_CONTROL) && type != BODY(TRANSACT))) {
        return;
    }
    const struct catalog_stream *stream = catalog_find_stream(
        call->frontd->catalog, call->session->namespace_, read_view(body).stream);
    if (stream != NULL) {
        note->stream = stream->id;
    }
    loop_timer_ensure(call->frontd->loop, &self->timer, LOOK_MS);
}

void kafka_ask(struct kafka_call *call, uint32_t type, struct span body, kafka_answer_fn *answer,
               void *ud)
{
    note_frame(call, gateway_ask(&open_call_of(call)->inner, 0, 0, type, body), body, answer, ud);
}

void kafka_ask_as_server(struct kafka_call *call, uint32_t type, struct span body,
                         kafka_answer_fn *answer, void *ud)
{
    note_frame(call, gateway_ask(&open_call_of(call)->inner, 0, SESSION_CORR_OWN, type, body), body,
               answer, ud);
}

struct gateway_call *kafka_inner(struct kafka_call *call)
{
    return &open_call_of(call)->inner;
}

void kafka_await(struct kafka_call *call, struct gateway_frame *frame, const struct uuid *stream,
                 kafka_answer_fn *answer, void *ud)
{
    struct open_call *self = open_call_of(call);
    struct note *note = mem_copy(&(struct note){answer, ud, .call = self}, sizeof(*note));
    frame->note = note;
    if (kafka_is_in_cluster(call->frontd)) {
        note->stream = *stream;
        loop_timer_ensure(call->frontd->loop, &self->timer, LOOK_MS);
    }
}

uint64_t kafka_expect(struct kafka_call *call, kafka_answer_fn *answer, void *ud)
{
    struct gateway_frame *frame = gateway_expect(&open_call_of(call)->inner, 0);
    note_frame(call, frame, (struct span){0}, answer, ud);
    return frame->corr;
}

void kafka_signal(struct kafka_client *client, uint64_t number)
{
    if (number != 0 && hash64_get(client->gateway.asked, number) != NULL) {
        gateway_deliver(&client->gateway, &(struct gateway_answer){.corr = number});
    }
}

struct kafka_consumers **kafka_consumers_of(const struct kafka_call *call)
{
    return &open_call_of(call)->client->consumers;
}

static void on_answer(struct gateway_call *inner, void *ud, const struct gateway_answer *answer)
{
    const struct note *note = ud;
    struct gateway_answer told = *answer;
    if (told.type == BODY(ERROR) && told.detail.size == 0) {
        told.detail = span_of(err_text(told.error));
    }
    if (note->call->reply == REPLY_NOT_YET && note->answer != NULL) {
        note->answer(&note->call->call, note->ud, &told);
    }
    gateway_wake(inner->client);
}

static void refuse(struct kafka_client *client, uint64_t corr, int error, const char *detail)
{
    struct gateway_answer answer = {.corr = corr, .error = error, .detail = span_of(detail)};
    gateway_deliver(&client->gateway, &answer);
}

/* Answer the frame if its stream has no leader. Returns whether it has done so. */
static bool gives_up(struct kafka_client *client, const struct gateway_frame *frame)
{
    const struct note *note = frame->note;
    const struct catalog_stream *stream =
        note == NULL || uuid_is_nil(&note->stream)
            ? NULL
            : catalog_find_stream_id(client->kafka->frontd->catalog, uuid_span(&note->stream));
    bool is_missed = stream != NULL && kafka_misses_leader(&note->call->call, stream);
    if (is_missed) {
        refuse(client, frame->corr, ERR_NO_QUORUM, "the partition has no leader");
    }
    return is_missed;
}

static void look_for_leaders(struct wheel_timer *timer, void *ud)
{
    struct open_call *self = ud;
    LIST_EACH (const struct gateway_frame, frame, &self->inner.frames, of_call) {
        /* A publish that is under way keeps its time: a retry might store it twice. */
        if (frame->bytes == NULL && frame->type != BODY(PUBLISH)) {
            (void) gives_up(self->client, frame);
        }
    }
    if (!list_is_empty(&self->inner.frames)) {
        loop_timer_start(self->call.frontd->loop, timer, LOOK_MS);
    }
}

bool kafka_pass_frame(struct kafka_client *client)
{
    const struct session *session = client->gateway.session;
    const struct gateway_frame *frame =
        LIST_ENTRY(client->gateway.queue.next, struct gateway_frame, of_queue);
    uint64_t corr = frame->corr;
    if (client->login != LOGIN_ASKED) {
        refuse(client, corr, ERR_DENIED, "log in with SASL and a token");
        return true;
    }
    if (gives_up(client, frame)) {
        return true;
    }
    if (frame->type == BODY(PUBLISH) && session->publish_bytes != 0 &&
        session->publish_bytes + payload_size(frame->bytes) > session->publish_window) {
        conn_block(session->conn); /* until an earlier one has ended */
        return false;
    }
    int result = gateway_pass(&client->gateway);
    if (result != ERR_AGAIN && result != 0) {
        refuse(client, corr, ERR_BAD_REQUEST, GATEWAY_BAD_TEXT);
    }
    return result != ERR_AGAIN;
}

/* --- the call --- */

struct open_call *kafka_call_new(struct kafka_client *client)
{
    struct open_call *self = MEM_NEW(struct open_call);
    self->client = client;
    self->request = client->gateway.partial;
    client->gateway.partial = (struct buf){0};
    self->call = (struct kafka_call){
        .kafka = client->kafka,
        .frontd = client->kafka->frontd,
        .session = client->gateway.session,
        .connection = client->connection,
        .in.rest = buf_span(&self->request),
    };
    KAFKA_READ(&self->call.in, SKIP(I32));
    KAFKA_WRITE(&self->call.out, PUT(I32, 0)); /* room for the length */
    gateway_call_begin(&self->inner, &client->gateway, on_answer);
    self->inner.patience = patience_of_input(client->gateway.session, 0);
    list_init(&self->inserts);
    wheel_timer_init(&self->timer, look_for_leaders, self);
    list_push_back(&client->calls, &self->of_client);
    client->call_count++;
    client->kept_bytes += self->request.size;
    return self;
}

void kafka_read_timeout(struct kafka_call *call)
{
    struct patience *patience = &kafka_inner(call)->patience;
    int64_t timeout_ms = 0;
    KAFKA_READ(&call->in, GET(I32, &timeout_ms));
    if (timeout_ms >= TIMEOUT_MS_MIN) {
        patience->deadline_ms =
            patience->arrived_ms + min_u64((uint64_t) timeout_ms, TIMEOUT_MS_MAX);
    }
}

void kafka_call_free(struct open_call *self)
{
    struct kafka_client *client = self->client;
    if (self->call.on_end != NULL) {
        self->call.on_end(&self->call);
    }
    kafka_end_turn(self);
    LIST_EACH (struct insert, insert, &self->inserts, link) {
        slice_release(&insert->bytes);
    }
    gateway_call_end(&self->inner);
    wheel_cancel(loop_wheel(self->call.frontd->loop), &self->timer);
    kafka_hold_large(&self->call, 0);
    list_remove(&self->of_client);
    client->call_count--;
    client->kept_bytes -= self->request.size + self->call.kept_bytes;
    buf_release(&self->request);
    buf_release(&self->call.out.bytes);
    mem_free(self);
}

static void go_on(struct gateway_call *inner)
{
    struct open_call *self = LIST_ENTRY(inner, struct open_call, inner);
    self->next(&self->call);
}

void kafka_then(struct kafka_call *call, kafka_step_fn *next)
{
    open_call_of(call)->next = next;
    gateway_then(kafka_inner(call), go_on);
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
        gateway_wake(self->inner.client);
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

void kafka_call_uncount(struct kafka_call *call, size_t bytes)
{
    call->kept_bytes -= bytes;
    open_call_of(call)->client->kept_bytes -= bytes;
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
    kafka_call_count(call, items * size + sizeof(void *));
    return gateway_new_array(&open_call_of(call)->inner, items, size);
}

struct span kafka_keep(struct kafka_call *call, struct span bytes)
{
    if (bytes.data != NULL) {
        bytes.data = memcpy(kafka_new_array(call, (int64_t) bytes.size, 1), bytes.data, bytes.size);
    }
    return bytes;
}
