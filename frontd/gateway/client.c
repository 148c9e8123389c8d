/* client: see gateway.h. Owns the frames, and the start of an incomplete request. Must never pass a
 * frame from inside the outlet, nor allocate memory for a length that a peer only announced. */
#include "common/run/stint.h"
#include "frontd/gateway/gateway.h"

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/wire/client.view.h"

#include "frontd/rgp/frames.h"

enum { TLS_START = 0x16, TLS_START_SIZE = 3 };

/* --- the connection --- */

void gateway_begin(struct gateway_client *self, struct session *session,
                   const struct gateway_protocol *protocol)
{
    self->protocol = protocol;
    self->frontd = session->frontd;
    self->session = session;
    self->conn = session->conn;
    self->asked = hash64_new();
    list_init(&self->queue);
    session->outlet = &protocol->outlet;
    session->outlet_ud = self;
    conn_use_protocol(self->conn, &protocol->conn, self);
}

void gateway_free(struct gateway_client *self)
{
    gateway_drop_queue(self);
    hash64_destroy(&self->asked);
    buf_erase(&self->partial);
    mem_free(self);
}

void gateway_wake(struct gateway_client *self)
{
    if (self->is_working) {
        self->is_woken = true;
    } else {
        conn_wake(self->conn);
    }
}

bool gateway_work(struct gateway_client *self, struct span *input)
{
    enum { STEPS_PER_LOOK = 16 }; /* at the stint: a step may take less than 100 ns */
    struct stint stint = stint_begin();
    unsigned left = self->protocol->steps_max;
    self->is_working = true;
    while (left != 0 && conn_state(self->conn) < CONN_CLOSING &&
           self->protocol->step(self, input)) {
        left = left % STEPS_PER_LOOK == 1 && stint_is_over(stint) ? 0 : left - 1;
    }
    self->is_working = false;
    if (left == 0) {
        conn_wake(self->conn);
    }
    return left != 0;
}

static void fail_without_memory(struct gateway_client *self)
{
    conn_fail(self->conn, ERR_OVERLOADED, "no memory for the request");
}

size_t gateway_keep_input(struct gateway_client *self, struct span *input, size_t count)
{
    count = min_u64(count, input->size);
    if (count == 0) {
        return 0;
    }
    if (buf_try_reserve(&self->partial, count) == NULL) {
        fail_without_memory(self);
        return 0;
    }
    buf_append(&self->partial, span_make(input->data, count));
    *input = span_make(input->data + count, input->size - count);
    return count;
}

bool gateway_begins_tls(struct gateway_client *self, struct span *input)
{
    self->has_begun |= self->partial.size == 0 && input->size != 0 && input->data[0] != TLS_START;
    if (self->has_begun) {
        return false;
    }
    (void) gateway_keep_input(self, input, input->size);
    self->has_begun = self->partial.size >= TLS_START_SIZE;
    if (self->has_begun && conn_begin_tls(self->conn, buf_span(&self->partial))) {
        buf_release(&self->partial);
        return true;
    }
    return !self->has_begun;
}

/* --- frames --- */

static struct gateway_frame *frame_new(uint64_t corr)
{
    struct gateway_frame *frame = MEM_NEW(struct gateway_frame);
    frame->corr = corr;
    list_init(&frame->of_queue);
    list_init(&frame->of_call);
    return frame;
}

static void queue_frame(struct gateway_client *self, struct gateway_frame *frame)
{
    list_push_back(&self->queue, &frame->of_queue);
    self->queued_bytes += payload_size(frame->bytes);
    gateway_wake(self);
}

static bool enqueue(struct gateway_client *self, struct gateway_frame *frame, uint32_t channel,
                    uint32_t type, struct span first, struct span second)
{
    uint8_t head[FRAME_HEAD_SIZE_MAX];
    size_t size = frame_put_head(head, channel, frame->corr, type, first.size + second.size);
    const struct span parts[] = {span_make(head + FRAME_PREFIX_SIZE, size - FRAME_PREFIX_SIZE),
                                 first, second};
    frame->type = type;
    frame->bytes = payload_new(parts[0].size + first.size + second.size);
    if (frame->bytes == NULL) {
        return false;
    }
    uint8_t *at = payload_data(frame->bytes);
    for (size_t i = 0; i < 3; i++) {
        at = parts[i].size != 0 ? mempcpy(at, parts[i].data, parts[i].size) : at;
    }
    queue_frame(self, frame);
    return true;
}

static void dequeue(struct gateway_client *self, struct gateway_frame *frame)
{
    self->queued_bytes -= frame->bytes != NULL ? payload_size(frame->bytes) : 0;
    payload_unref(&frame->bytes);
    list_remove(&frame->of_queue);
}

static void frame_free(struct gateway_client *self, struct gateway_frame *frame)
{
    dequeue(self, frame);
    if (frame->call != NULL) {
        list_remove(&frame->of_call);
        (void) hash64_remove(self->asked, frame->corr); /* returns `frame` */
    }
    mem_free(frame->note);
    mem_free(frame);
}

bool gateway_try_send(struct gateway_client *self, uint32_t channel, uint64_t corr, uint32_t type,
                      struct span first, struct span second)
{
    struct gateway_frame *frame = frame_new(corr);
    bool is_open = conn_state(self->conn) < CONN_CLOSING;
    if (is_open && enqueue(self, frame, channel, type, first, second)) {
        return true;
    }
    frame_free(self, frame);
    return !is_open;
}

void gateway_send(struct gateway_client *self, uint32_t channel, uint64_t corr, uint32_t type,
                  struct span body)
{
    if (!gateway_try_send(self, channel, corr, type, body, (struct span){0})) {
        fail_without_memory(self);
    }
}

static struct patience *patience_of(struct gateway_client *self, const struct gateway_frame *frame)
{
    return frame != NULL && frame->call != NULL ? &frame->call->patience : &self->patience;
}

int gateway_pass(struct gateway_client *self)
{
    struct gateway_frame *frame = LIST_ENTRY(self->queue.next, struct gateway_frame, of_queue);
    uint64_t asked = frame->call != NULL ? frame->corr : 0; /* an answer at once frees the frame */
    struct payload *bytes = payload_ref(frame->bytes);
    struct barrier_wait wait = frame->wait;
    session_swap_wait(self->session, &wait);
    self->session->patience = *patience_of(self, frame);
    int result = session_frame(self->session, payload_span(bytes), bytes);
    self->session->patience = (struct patience){0};
    session_swap_wait(self->session, &wait);
    payload_unref(&bytes);
    if (result == ERR_AGAIN) {
        frame->wait = wait;
        conn_block(self->conn);
    } else if (asked == 0) {
        frame_free(self, frame);
    } else if (hash64_get(self->asked, asked) != NULL) {
        dequeue(self, frame);
    }
    return result;
}

void gateway_drop_queue(struct gateway_client *self)
{
    LIST_FOREACH (&self->queue, node) {
        frame_free(self, LIST_ENTRY(node, struct gateway_frame, of_queue));
    }
}

/* --- calls --- */

static void pause_end(struct wheel_timer *timer, void *ud)
{
    struct gateway_call *call = ud;
    const struct gateway_answer answer = {.corr = call->pause.corr,
                                          .type = call->pause.error != 0 ? BODY(ERROR) : 0,
                                          .error = call->pause.error};
    (void) timer;
    call->pause.corr = 0;
    gateway_deliver(call->client, &answer);
}

void gateway_call_begin(struct gateway_call *call, struct gateway_client *client,
                        gateway_answer_fn *on_answer)
{
    *call = (struct gateway_call){.client = client, .on_answer = on_answer};
    list_init(&call->frames);
    wheel_timer_init(&call->pause.timer, pause_end, call);
}

void gateway_call_end(struct gateway_call *call)
{
    if (call->pause.corr != 0) {
        wheel_cancel(loop_wheel(call->client->frontd->loop), &call->pause.timer);
        call->pause.corr = 0;
    }
    call->next = NULL;
    call->patience = (struct patience){0};
    LIST_FOREACH (&call->frames, node) {
        frame_free(call->client, LIST_ENTRY(node, struct gateway_frame, of_call));
    }
    for (size_t at = 0; at < call->memory.size; at += sizeof(void *)) {
        void *memory = NULL;
        memcpy(&memory, call->memory.data + at, sizeof(memory));
        mem_free(memory);
    }
    buf_release(&call->memory);
}

struct gateway_frame *gateway_expect(struct gateway_call *call, uint64_t marks)
{
    struct gateway_frame *frame = frame_new(marks | ++call->client->corr);
    frame->call = call;
    list_push_back(&call->frames, &frame->of_call);
    (void) hash64_put(call->client->asked, frame->corr, frame); /* the number is new */
    return frame;
}

struct gateway_frame *gateway_ask(struct gateway_call *call, uint32_t channel, uint64_t marks,
                                  uint32_t type, struct span body)
{
    struct gateway_frame *frame = gateway_expect(call, marks);
    if (!enqueue(call->client, frame, channel, type, body, (struct span){0})) {
        fail_without_memory(call->client);
    }
    return frame;
}

void gateway_begin_owned(struct buf *body)
{
    static const uint8_t room[FRAME_HEAD_SIZE_MAX] = {0};
    buf_set(body, span_make(room, sizeof(room)));
}

struct gateway_frame *gateway_ask_owned(struct gateway_call *call, uint64_t marks, uint32_t type,
                                        struct buf *body)
{
    struct gateway_frame *frame = gateway_expect(call, marks);
    uint8_t head[FRAME_HEAD_SIZE_MAX];
    size_t body_size = body->size - sizeof(head);
    size_t size = frame_put_head(head, 0, frame->corr, type, body_size) - FRAME_PREFIX_SIZE;
    const uint8_t *start = memcpy(body->data + sizeof(head) - size, head + FRAME_PREFIX_SIZE, size);
    frame->type = type;
    frame->bytes = payload_wrap(start, size + body_size, mem_free, body->data);
    if (frame->bytes == NULL) {
        fail_without_memory(call->client);
    } else {
        *body = (struct buf){0};
        queue_frame(call->client, frame);
    }
    return frame;
}

struct gateway_frame *gateway_pause(struct gateway_call *call, uint64_t ms, int error)
{
    struct gateway_frame *frame = gateway_expect(call, 0);
    call->pause.corr = frame->corr;
    call->pause.error = error;
    loop_timer_start(call->client->frontd->loop, &call->pause.timer, ms);
    return frame;
}

void gateway_pause_cut(struct gateway_call *call)
{
    if (call->pause.corr != 0) {
        loop_timer_start(call->client->frontd->loop, &call->pause.timer, 0);
    }
}

void gateway_then(struct gateway_call *call, gateway_step_fn *next)
{
    call->next = next;
    gateway_wake(call->client);
}

bool gateway_call_is_due(const struct gateway_call *call)
{
    return call->next != NULL && list_is_empty(&call->frames);
}

void gateway_call_go_on(struct gateway_call *call)
{
    gateway_step_fn *next = call->next;
    call->next = NULL;
    next(call);
}

void *gateway_new_array(struct gateway_call *call, size_t count, size_t size)
{
    void *memory = mem_new_array(count, size);
    buf_append(&call->memory, span_make(&memory, sizeof(memory)));
    return memory;
}

/* --- the outlet --- */

void gateway_deliver(struct gateway_client *self, const struct gateway_answer *answer)
{
    struct gateway_frame *frame = answer->corr != 0 ? hash64_get(self->asked, answer->corr) : NULL;
    if (answer->corr != 0 && answer->type != 0 && answer->error == 0) {
        patience_extend(patience_of(self, frame), self->frontd);
    }
    if (frame != NULL) {
        struct gateway_frame done = *frame;
        frame->note = NULL;
        frame_free(self, frame);
        if (gateway_call_is_due(done.call)) {
            gateway_wake(self);
        }
        done.call->on_answer(done.call, done.note, answer);
        mem_free(done.note);
    } else {
        self->protocol->on_frame(self, answer);
    }
    if (self->is_waiting && answer->corr != 0) {
        gateway_wake(self);
    }
}

struct gateway_answer gateway_answer_of(uint32_t type, struct span body)
{
    struct gateway_answer answer = {.type = type, .body = body};
    if (type == BODY(ERROR)) {
        struct error_view error = error_view(body);
        answer.error = -(int) error.code;
        answer.detail = error.detail;
    }
    return answer;
}

void gateway_take_batch(struct session *session, uint32_t channel, uint64_t corr, uint32_t type,
                        struct span meta, const struct slice *batch)
{
    struct gateway_answer answer = gateway_answer_of(type, meta);
    answer.channel = channel;
    answer.corr = corr;
    answer.batch = batch->bytes;
    if (!session->is_dead) {
        gateway_deliver(session->outlet_ud, &answer);
    }
}

void gateway_take(struct session *session, uint32_t channel, uint64_t corr, uint32_t type,
                  struct span body)
{
    gateway_take_batch(session, channel, corr, type, body, &(struct slice){0});
}

void gateway_take_messages(struct session *session, uint32_t channel, struct span messages,
                           struct payload *owner)
{
    (void) owner;
    gateway_take(session, channel, 0, BODY(ES_DELIVER), messages);
}
