/* client: one connection. It collects requests, starts them, and sends their replies in order.
 * Owns the calls. Must never reserve memory for a length that was only announced. */
#include "frontd/kafka/core/private.h"

#include "common/base/rand.h"

#include "frontd/conn/budget.h"
#include "frontd/conn/encrypted.h"
#include "frontd/kafka/core/brokers.h"
#include "frontd/kafka/core/producers.h"
#include "frontd/session/auth.h"

enum {
    LENGTH_SIZE = 4,
    CALLS_MAX = 256,
    STEPS_PER_TURN = 1024,
    PARTIAL_GROWTH = 4, /* room for a request, as a multiple of what has arrived */
    STUCK_MS = 3000,
    RATE_MIN = 1024, /* bytes a second, while a request is incomplete */
};

static const struct settings *settings_of(const struct kafka_client *self)
{
    return self->kafka->frontd->settings;
}

static struct open_call *call_of(struct list *node)
{
    return LIST_ENTRY(node, struct open_call, of_client);
}

static uint64_t kept_bytes(const struct kafka_client *self)
{
    return self->kept_bytes + self->gateway.queued_bytes + self->gateway.partial.size;
}

/* --- the next request --- */

struct header {
    uint64_t size; /* of the request with its length, as far as that is known */
    int64_t key;
    struct span client_id;
};

static struct header read_header(const struct kafka_client *self)
{
    struct kafka_in in = {.rest = buf_span(&self->gateway.partial)};
    struct header header = {0};
    int64_t length = 0;
    KAFKA_READ(&in, GET(I32, &length), GET(I16, &header.key), SKIP(I16), SKIP(I32),
               GET_BYTES(NULLABLE, &header.client_id));
    header.size = LENGTH_SIZE + (uint64_t) (uint32_t) length;
    return header;
}

static bool is_complete(const struct kafka_client *self)
{
    return self->gateway.partial.size == read_header(self).size;
}

static bool ask_budget(const struct kafka_client *self)
{
    uint64_t arrived = self->gateway.partial.size;
    uint64_t size = arrived >= LENGTH_SIZE ? read_header(self).size : 0;
    return budget_ask(self->gateway.conn, arrived, size > arrived ? size : 0);
}

/* Collect the next request. A large one must wait for the login after its first part. */
static bool take_input(struct kafka_client *self, struct span *input)
{
    struct conn *conn = self->gateway.conn;
    if (gateway_begins_tls(&self->gateway, input)) {
        return false;
    }
    uint64_t wanted = read_header(self).size;
    uint64_t size_max = settings_of(self)->frame_bytes_max;
    uint64_t stranger_max = kafka_stranger_bytes_max(self);
    bool is_stranger = conn_state(conn) == CONN_CONNECTED;
    if (wanted > size_max || (is_stranger && self->gateway.partial.size >= stranger_max)) {
        conn_fail(conn, ERR_TOO_LARGE, "request");
        return false;
    }
    wanted = is_stranger ? min_u64(wanted, stranger_max) : wanted;
    size_t size = min_u64(wanted - self->gateway.partial.size, input->size);
    if (size == 0) {
        return false;
    }
    /* beyond the limit, a connection has one request at a time */
    if ((!conn_keep_input(conn, kept_bytes(self) + size) && self->call_count != 0) ||
        !ask_budget(self)) {
        return false;
    }
    struct buf *partial = &self->gateway.partial;
    if (partial->capacity - partial->size < size) { /* so that it seldom moves */
        size_t room = min_u64(wanted, PARTIAL_GROWTH * (partial->size + size));
        (void) buf_try_reserve(partial, room - partial->size); /* less may still be there */
    }
    self->arrived_bytes += gateway_keep_input(&self->gateway, input, size);
    return true;
}

static bool needs_login(int64_t key)
{
    return key != KEY_API_VERSIONS && key != KEY_SASL_HANDSHAKE && key != KEY_SASL_AUTHENTICATE;
}

static bool may_begin(struct kafka_client *self, int64_t key)
{
    struct conn *conn = self->gateway.conn;
    const struct frontd *frontd = self->kafka->frontd;
    uint64_t room =
        conn_state(conn) == CONN_CONNECTED ? 1 : frontd->settings->outbound_bytes_max / 2;
    if (self->call_count != 0 && (key != KEY_PRODUCE || self->call_count == CALLS_MAX ||
                                  !call_of(self->calls.previous)->lets_next_begin)) {
        return false;
    }
    if (conn_outbound_bytes(conn) >= room) {
        conn_want_room_below(conn, room);
        return false;
    }
    if (catalog_is_known(frontd->catalog)) {
        return true;
    }
    if (auth_users_known(frontd) == ERR_AGAIN) {
        conn_block(conn);
    } else { /* any reply would deny topics that exist */
        conn_fail(conn, ERR_NO_QUORUM, "raftd is not reachable");
    }
    return false;
}

/* A step of a transaction that was sent without the reply to the step before does not show that its
 * client is alive: both may have been delayed. So it counts as coming on a new connection. */
static bool is_blind_step(const struct kafka_client *self, int64_t key)
{
    return self->call_count != 0 && self->last_key >= KEY_ADD_PARTITIONS &&
           self->last_key <= KEY_TXN_OFFSET_COMMIT &&
           (key == KEY_END_TXN || (key == KEY_TXN_OFFSET_COMMIT && self->last_key == key));
}

static bool take_request(struct kafka_client *self, struct span *input)
{
    struct header header = read_header(self);
    bool is_whole = self->gateway.partial.size == header.size;
    if (self->login == LOGIN_NONE && needs_login(header.key) &&
        (is_whole || self->gateway.partial.size == kafka_stranger_bytes_max(self))) {
        kafka_log_in_locally(self, header.client_id);
        return true;
    }
    if (!is_whole) {
        return take_input(self, input);
    }
    if (!may_begin(self, header.key)) {
        self->connection += is_blind_step(self, header.key);
        return false;
    }
    if (self->login == LOGIN_REFUSED && header.key != KEY_SASL_AUTHENTICATE) {
        conn_fail(self->gateway.conn, ERR_AUTH_FAILED, NULL);
        return false;
    }
    if (needs_login(header.key) && auth_has_expired(self->gateway.session)) {
        self->is_leaving = true; /* KIP-368: open requests still get their replies */
        return false;
    }
    self->last_key = header.key;
    struct kafka_call *call = &kafka_call_new(self)->call;
    if (self->login == LOGIN_EXPECTS_BYTES) {
        kafka_take_password(call, call->in.rest);
    } else {
        kafka_dispatch(call);
        self->repeats_end |= header.key == KEY_API_VERSIONS && call->out.version >= 3;
    }
    return true;
}

/* --- replies --- */

static void send_reply(struct kafka_client *self, struct open_call *call)
{
    const struct buf *out = &call->call.out.bytes;
    size_t sent = 0;
    if (call->reply != REPLY_READY) {
        return;
    }
    call->reply = REPLY_NONE;
    LIST_EACH (const struct insert, insert, &call->inserts, link) {
        struct span before = span_make(out->data + sent, insert->at - sent);
        conn_send(self->gateway.conn, &before, 1, &insert->bytes);
        sent = insert->at;
    }
    struct span rest = span_make(out->data + sent, out->size - sent);
    conn_send(self->gateway.conn, &rest, 1, NULL);
}

static bool client_step(void *ud, struct span *input)
{
    struct kafka_client *self = ud;
    struct conn *conn = self->gateway.conn;
    struct open_call *first = self->call_count != 0 ? call_of(self->calls.next) : NULL;
    if (first != NULL && first->reply == REPLY_CLOSE) {
        conn_fail(conn, first->call.in.is_bad ? ERR_PROTOCOL : ERR_GOING_AWAY, NULL);
        return false;
    }
    if (first != NULL && first->reply != REPLY_NOT_YET) {
        send_reply(self, first);
        kafka_call_free(first);
        return true;
    }
    if (self->gateway.queued_bytes != 0) {
        return kafka_pass_frame(self);
    }
    if (first != NULL && gateway_call_is_due(&first->inner) && !kafka_awaits_leader(first)) {
        kafka_step_fn *next = first->next;
        gateway_call_go_on(&first->inner);
        if (first->next == next && gateway_call_is_due(&first->inner)) {
            conn_wake(conn); /* it has more to do: let other connections have their turn */
            return false;
        }
        return true;
    }
    if (!self->is_leaving && take_request(self, input)) {
        return true;
    }
    if (self->is_leaving && first != NULL) {
        kafka_fetch_end_wait(&first->call);
    }
    /* Records that were sent without waiting for a reply are still stored. */
    bool is_producing = first != NULL && first->is_produce;
    if ((self->is_leaving && first == NULL) ||
        (self->is_ended && !is_producing && (first != NULL || !is_complete(self)))) {
        conn_finish(conn);
    }
    return false;
}

/* From 2.10 on, librdkafka can wait for ever for a group's coordinator that has failed (its issue
 * 5511). It looks for the new one only when some connection changes. So close this connection if
 * nothing follows an AddOffsetsToTxn. */
static bool may_be_stuck(const struct kafka_client *self)
{
    return self->last_key == KEY_ADD_OFFSETS && self->repeats_end && self->call_count == 0 &&
           self->gateway.partial.size == 0 && kafka_is_in_cluster(self->kafka->frontd);
}

static void client_input(void *ud, struct span *input, struct payload *owner)
{
    struct kafka_client *self = ud;
    struct conn *conn = self->gateway.conn;
    (void) owner;
    if (may_be_stuck(self)) {
        wheel_cancel(loop_wheel(self->kafka->frontd->loop), &self->timer);
    }
    (void) gateway_work(&self->gateway, input);
    /* take_input enforces the limit */
    (void) conn_keep_input(conn, kept_bytes(self));
    (void) ask_budget(self);
    if (self->gateway.partial.size != 0 && !wheel_timer_is_running(&self->timer)) {
        self->arrived_bytes = 0;
        loop_timer_start(self->kafka->frontd->loop, &self->timer,
                         settings_of(self)->frame_grace_ms);
    }
    if (may_be_stuck(self)) {
        loop_timer_start(self->kafka->frontd->loop, &self->timer, STUCK_MS);
    } else if ((self->gateway.partial.size == 0 || input->size != 0) &&
               conn_state(conn) != CONN_CONNECTED && self->login != LOGIN_REFUSED) {
        /* nothing is missing, or this frontd does not read */
        wheel_cancel(loop_wheel(self->kafka->frontd->loop), &self->timer);
    }
}

/* --- the connection --- */

static void client_wake(void *ud)
{
    const struct kafka_client *self = ud;
    conn_wake(self->gateway.conn);
}

static void client_frame(void *ud, const struct gateway_answer *frame)
{
    struct kafka_client *self = ud;
    if (self->consumers != NULL) {
        self->consumers->on_frame(self->consumers, frame);
    }
    self->is_leaving |= frame->type == BODY(GO_AWAY);
    if (frame->type == BODY(GO_AWAY) || frame->type == BODY(HELLO_OK)) {
        gateway_wake(&self->gateway);
    }
}

static void client_end(void *ud)
{
    struct kafka_client *self = ud;
    self->is_ended = true;
    client_wake(self);
}

/* The protocol has no last message. But a reply may be ready, such as that to a wrong password. */
static void client_last(void *ud, int error, const char *detail)
{
    struct kafka_client *self = ud;
    (void) error;
    (void) detail;
    if (self->call_count != 0) {
        send_reply(self, call_of(self->calls.next));
    }
}

static void client_closed(void *ud)
{
    struct kafka_client *self = ud;
    self->gateway.session->is_dead = true; /* the outlet must not reach the client any more */
    LIST_FOREACH (&self->calls, node) {
        kafka_call_free(call_of(node));
    }
    wheel_cancel(loop_wheel(self->kafka->frontd->loop), &self->timer);
    self->kafka->connections--;
    if (self->consumers != NULL) {
        self->consumers->on_closed(self->consumers);
    }
    kafka_producers_free(self);
    hash64_destroy(&self->beyond);
    hash64_destroy(&self->seen);
    kafka_fetched_free(self);
    kafka_fetch_session_free(self);
    gateway_free(&self->gateway);
}

/* The time for the login, or for a part of a request, is over. An idle client that has logged in
 * stays: Kafka has no heartbeat, so TCP's keepalive finds dead ones. */
static void client_tick(struct wheel_timer *timer, void *ud)
{
    struct kafka_client *self = ud;
    struct conn *conn = self->gateway.conn;
    uint64_t grace_ms = settings_of(self)->frame_grace_ms;
    if (self->login == LOGIN_NONE) {
        kafka_log_in_locally(self, (struct span){0});
    }
    if (self->login != LOGIN_ASKED) {
        conn_fail(conn, ERR_HELLO_REQUIRED, NULL);
    } else if (may_be_stuck(self)) {
        conn_finish(conn);
    } else if (conn_state(conn) != CONN_CONNECTED && self->gateway.partial.size != 0 &&
               !is_complete(self) && self->gateway.queued_bytes == 0 &&
               self->arrived_bytes < grace_ms * RATE_MIN / 1000) {
        conn_fail(conn, ERR_PROTOCOL, NULL);
    } else if (self->gateway.partial.size != 0) {
        self->arrived_bytes = 0;
        loop_timer_start(self->kafka->frontd->loop, timer, grace_ms);
    }
}

void kafka_begin(void *kafka, struct session *session)
{
    static const struct gateway_protocol protocol = {
        .outlet = {GATEWAY_OUTLET("kafka"), .closes_when_it_gives_up = true, .checks_limits = true,
                   .knows_packed = true, .checks_expiry = true, .limits_own_reads = true,
                   .chooses_partitions = true, .is_coordinator = true},
        .conn = {client_input, client_end, client_last, .on_room = client_wake, client_closed},
        .step = client_step,
        .steps_max = STEPS_PER_TURN,
        .on_frame = client_frame,
    };
    struct kafka_client *self = MEM_NEW(struct kafka_client);
    self->kafka = kafka;
    self->kafka->connections++;
    self->connection = entropy_u64();
    session->has_marked_corrs = true;
    self->producers = hash64_new();
    self->beyond = hash64_new();
    self->seen = hash64_new();
    self->fetched = hash64_new();
    self->pauses = kafka_count_pauses(self->kafka);
    list_init(&self->calls);
    wheel_timer_init(&self->timer, client_tick, self);
    loop_timer_start(self->kafka->frontd->loop, &self->timer, settings_of(self)->hello_timeout_ms);
    gateway_begin(&self->gateway, session, &protocol);
    conn_ask_certificate(session->conn);
}
