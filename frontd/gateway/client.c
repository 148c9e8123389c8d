/* client: a connection of a gateway; see gateway.h. Owns the frames that wait for the session, and
 * the start of an incomplete command. Must never pass a frame from inside the outlet, nor allocate
 * memory for a length that a peer only announced. */
#include "frontd/gateway/gateway.h"

#include "common/base/err.h"
#include "common/base/minmax.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"

#define BODY(name) RAILGUN__FRAME__BODY_##name
#define HELLO_CORR UINT64_MAX

enum {
    STEPS_PER_TURN = 8192,
    PIECE_BYTES_MIN = 256, /* added to an incomplete command at once */
    KEPT_BYTES_MAX = 4096, /* a larger buffer is freed when it is empty */
    TLS_START_SIZE = 3,
    TLS_START = 0x16,
};

static bool is_open(const struct gateway_client *self)
{
    return conn_state(self->conn) < CONN_CLOSING;
}

static void empty(struct buf *buffer)
{
    if (buffer->capacity > KEPT_BYTES_MAX) {
        buf_release(buffer);
    }
    buf_reset(buffer);
}

void gateway_wake(struct gateway_client *self)
{
    if (self->is_working) {
        self->is_woken = true;
    } else {
        conn_wake(self->conn);
    }
}

/* --- frames for the session --- */

void gateway_send(struct gateway_client *self, uint32_t channel, uint64_t corr, uint32_t type,
                  struct span first, struct span second)
{
    if (is_open(self) && !inner_push(&self->frames, channel, corr, type, first, second)) {
        conn_fail(self->conn, ERR_OVERLOADED, "no memory for the request");
    }
    if (!self->is_working) {
        conn_wake(self->conn);
    }
}

/* Returns false if the frame must wait. */
static bool pass_frame(struct gateway_client *self)
{
    int result = inner_pass(&self->frames, self->session);
    if (result != 0 && result != ERR_AGAIN) {
        conn_fail(self->conn, result, "a name or another text is not valid");
    }
    return result != ERR_AGAIN;
}

/* --- logging in --- */

void gateway_login(struct gateway_client *self, struct span token, struct span program)
{
    struct buf hello = {0};
    if (pb_is_text(program)) {
        pb_append_bytes(&hello, HELLO__CLIENT, program);
    }
    inner_put_token(&hello, token);
    gateway_send(self, 0, HELLO_CORR, BODY(HELLO), buf_span(&hello), (struct span){0});
    buf_erase(&hello);
}

bool gateway_needs_tls(const struct gateway_client *self)
{
    return !limits_address_is_loopback(&self->session->address) &&
           !self->frontd->settings->insecure_listen;
}

bool gateway_needs_token(const struct gateway_client *self)
{
    return gateway_needs_tls(self) || self->session->is_proxy ||
           strcmp(self->frontd->settings->listen_local, "none") == 0;
}

/* --- the outlet --- */

static void answer(struct session *session, uint32_t channel, uint64_t corr, uint32_t type,
                   struct span body, struct span batch)
{
    struct gateway_client *self = session->outlet_ud;
    if (type == BODY(PING)) { /* deliveries wait for this after a change of leader */
        static_assert(PING__DATA == PONG__DATA, "a Pong has the bytes of its Ping");
        gateway_send(self, 0, corr, BODY(PONG), body, (struct span){0});
    } else if (corr != HELLO_CORR) {
        self->events->on_frame(self, &(struct gateway_frame){channel, corr, type, body, batch});
    } else if (type == BODY(HELLO_OK)) {
        self->is_logged_in = true;
        self->events->on_login(self, 0, (struct span){0});
    } else {
        self->events->on_login(self, -(int) error_view(body).code, error_view(body).detail);
    }
}

/* --- input --- */

static void advance(struct span *input, size_t count)
{
    *input = span_make(input->data + count, input->size - count);
}

/* Like on_input. The first bytes may begin a TLS handshake instead. */
static size_t show(struct gateway_client *self, struct span *bytes)
{
    if (!self->has_begun && bytes->data[0] == TLS_START) {
        if (bytes->size < TLS_START_SIZE) {
            return TLS_START_SIZE;
        }
        self->has_begun = true;
        if (conn_begin_tls(self->conn, *bytes)) {
            advance(bytes, bytes->size);
            return 0;
        }
    }
    self->has_begun = true;
    return self->events->on_input(self, bytes);
}

/* Move bytes of the input to the incomplete command. */
static size_t keep(struct gateway_client *self, struct span *input, size_t count)
{
    count = min_u64(count, input->size);
    uint8_t *room = count != 0 ? buf_try_reserve(&self->partial, count) : NULL;
    if (room != NULL) {
        memcpy(room, input->data, count);
        buf_advance(&self->partial, count);
        advance(input, count);
    } else if (count != 0) {
        conn_fail(self->conn, ERR_OVERLOADED, "no memory for the request");
    }
    return room != NULL ? count : 0;
}

/* Show input to the module. Returns false if it waits, or needs more than has arrived. */
static bool take_input(struct gateway_client *self, struct span *input)
{
    if (self->partial.size == 0) {
        size_t result = input->size != 0 ? show(self, input) : GATEWAY_WAIT;
        if (result != 0 && result != GATEWAY_WAIT) {
            self->needed = result;
            (void) keep(self, input, input->size);
        }
        return result == 0;
    }
    size_t added = 0;
    if (self->needed > self->partial.size) {
        size_t missing = self->needed - self->partial.size;
        added = keep(self, input, self->has_begun ? max_u64(missing, PIECE_BYTES_MIN) : SIZE_MAX);
        if (added < missing) {
            return false;
        }
    }
    struct span rest = buf_span(&self->partial);
    size_t result = show(self, &rest);
    self->needed = result != GATEWAY_WAIT ? result : 0;
    if (rest.size <= added && result == 0) { /* what follows is still in the input */
        *input =
            rest.size != 0 ? span_make(input->data - rest.size, input->size + rest.size) : *input;
        rest.size = 0;
    }
    buf_consume(&self->partial, self->partial.size - rest.size);
    if (self->partial.size == 0) {
        empty(&self->partial);
    }
    return result != GATEWAY_WAIT;
}

/* Do the next thing that is possible. Returns false if there is none. */
static bool step(struct gateway_client *self, struct span *input)
{
    if (self->frames.bytes != 0) {
        return pass_frame(self);
    }
    self->is_woken = false;
    if (take_input(self, input) || self->frames.bytes != 0) {
        return true;
    }
    if (self->events->on_turn != NULL && is_open(self)) {
        self->events->on_turn(self);
    }
    return self->frames.bytes != 0 || self->is_woken;
}

static void client_input(void *ud, struct span *input, struct payload *owner)
{
    struct gateway_client *self = ud;
    unsigned steps = 0;
    (void) owner;
    self->is_working = true;
    while (is_open(self) && step(self, input)) {
        if (++steps == STEPS_PER_TURN) {
            conn_wake(self->conn);
            break;
        }
    }
    self->is_working = false;
    if (!conn_keep_input(self->conn, self->frames.bytes + self->partial.size)) {
        conn_fail(self->conn, ERR_OVERLOADED, "too much is being received at once");
    }
    bool waits = self->frames.bytes != 0 || (self->partial.size != 0 && self->needed == 0);
    if (self->is_ended && !self->is_done && !waits && steps < STEPS_PER_TURN) {
        self->is_done = true;
        conn_end_input(self->conn); /* the session may still hold the connection open */
    }
}

/* --- the connection --- */

/* What the peer has sent before it ended its side is still passed on. */
static void client_end(void *ud)
{
    struct gateway_client *self = ud;
    self->is_ended = true;
    if (self->is_done) {
        conn_finish(self->conn);
    } else {
        conn_wake(self->conn);
    }
}

static void client_last(void *ud, int error, const char *detail)
{
    struct gateway_client *self = ud;
    if (self->events->on_last != NULL) {
        self->events->on_last(self, error, detail);
    }
}

static void client_quiet(void *ud)
{
    struct gateway_client *self = ud;
    self->events->on_quiet(self);
}

static void client_room(void *ud)
{
    struct gateway_client *self = ud;
    if (self->events->on_room != NULL) {
        self->events->on_room(self);
    }
}

static void client_closed(void *ud)
{
    struct gateway_client *self = ud;
    static const struct inner_outlet nowhere = INNER_OUTLET("gateway", answer);
    self->session->is_dead = true;
    self->session->outlet = &nowhere.outlet; /* the session outlives the client for a moment */
    inner_clear(&self->frames);
    buf_erase(&self->partial);
    self->events->on_closed(self);
}

void gateway_begin(struct gateway_client *self, struct session *session, const char *protocol,
                   const struct gateway_events *events)
{
    static const struct conn_protocol with_heartbeats = {client_input, client_end,  client_last,
                                                         client_quiet, client_room, client_closed};
    static const struct conn_protocol without = {client_input, client_end,  client_last,
                                                 NULL,         client_room, client_closed};
    self->frontd = session->frontd;
    self->session = session;
    self->conn = session->conn;
    self->events = events;
    self->outlet = (struct inner_outlet) INNER_OUTLET(protocol, answer);
    session->outlet = &self->outlet.outlet;
    session->outlet_ud = self;
    conn_use_protocol(self->conn, events->on_quiet != NULL ? &with_heartbeats : &without, self);
}
