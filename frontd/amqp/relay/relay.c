/* relay: a client inside this process that consumes letters, and sends them on in their order. Owns
 * its connection, and its letters. After any surprise it closes, and the group delivers
 * them again. Must never acknowledge a letter while a stream lacks its copy. */
#include "frontd/amqp/relay/private.h"

#include <sys/socket.h>
#include <unistd.h>

#include "common/base/err.h"
#include "common/base/minmax.h"
#include "common/base/str.h"
#include "common/gateways/amqp_names.h"
#include "common/run/log.h"
#include "common/wire/catalog.view.h"

#include "frontd/gateway/consumer.h"
#include "frontd/rgp/frames.h"

#define EVENT(name) RAILGUN__GROUP_EVENT__TYPE__EVENT_##name

enum {
    LETTERS_MAX = 2048,
    BYTES_MAX = 32 << 20,
    DELETIONS_MAX = 64,
    PATIENCE_MS = 3000, /* enough for an election */
    STUCK_MS = 20000,   /* then another node's relay may have better luck */
    LEAVE_MS = 200,
    WARN_MS = 60000,
};

enum { MOVES_PER_ACK_MAX = 1000 };

/* Letters from `first` on have copies in a stream, below `end`. */
struct move {
    uint64_t log_group;
    uint64_t first;
    uint64_t end;
};

struct relay {
    struct gateway_client gateway;
    struct relay_post *post;
    int fd; /* our end of the socket that every session needs */
    struct amqp_sender *sender;
    struct sources sources;
    struct gateway_consumers consumers;
    struct gateway_consumer consumer;
    struct gateway_call joining;
    struct gateway_call deleting;
    struct gateway_call acking;
    unsigned deletions; /* that are open */
    unsigned open_acks;
    struct hash64 *moves; /* struct move by log group, for the next Ack */
    struct list unsent;   /* struct letter */
    struct list sent;
    struct credit_view credit; /* not granted yet */
    uint64_t progress_ms;
    uint64_t leaves_by_ms; /* 0: it stays */
    uint64_t warns_ms;     /* not before this time */
    bool is_member;
    bool is_active;
};

static uint64_t now_of(const struct relay *self)
{
    return loop_now_ms(self->gateway.frontd->loop);
}

/* --- letters --- */

static bool wants(void *ud, struct amqp_sending *sending, const struct amqp_target *target)
{
    struct relay *self = ud;
    struct letter *letter = (struct letter *) sending;
    return !letter_is_in_cycle(letter, target->stream) &&
           retries_admit(&self->post->retries, letter, target->stream->log_group, now_of(self));
}

static void warn(struct relay *self, const struct amqp_sending *sending)
{
    if (now_of(self) >= self->warns_ms) {
        self->warns_ms = now_of(self) + WARN_MS;
        log_warn("no queue takes a dead letter or a delayed message",
                 "namespace=%s exchange=\"%s\" key=\"%s\" error=%s action=\"it is tried again\"",
                 STR_ESCAPE(128, self->gateway.session->namespace_),
                 STR_ESCAPE(128, sending->exchange), STR_ESCAPE(128, sending->message.key),
                 sending->error != 0 ? err_name(sending->error) : "NO_ROUTE");
    }
}

static void on_copy(void *ud, struct amqp_sending *sending, uint64_t log_group, uint64_t offset)
{
    struct relay *self = ud;
    const struct letter *letter = (const struct letter *) sending;
    struct move *move = hash64_get(self->moves, log_group);
    if (move == NULL) {
        move = MEM_NEW(struct move);
        *move = (struct move){log_group, letter->offset, offset + 1};
        (void) hash64_put(self->moves, log_group, move); /* the key is new */
    }
    move->first = min_u64(move->first, letter->offset);
    move->end = max_u64(move->end, offset + 1);
}

static void on_outcome(void *ud, struct amqp_sending *sending, enum amqp_outcome outcome)
{
    struct relay *self = ud;
    struct letter *letter = (struct letter *) sending;
    struct relay_post *post = self->post;
    letter->lacks_route = outcome == AMQP_UNROUTABLE && !letter->has_skipped &&
                          letter_awaits_route(letter, post->shared->routing->routes,
                                              self->gateway.session->namespace_);
    uint64_t delay_ms =
        retries_settle(&post->retries, letter, outcome == AMQP_REFUSED, now_of(self));
    sources_settle(&self->sources, letter, delay_ms);
    if (delay_ms != 0) {
        verdicts_retry(&self->consumer.verdicts, letter->offset, letter->offset, delay_ms);
    } else {
        ++*(outcome == AMQP_STORED ? post->shared->relayed : post->shared->dropped);
        gateway_consumer_accept(&self->consumer, letter->offset);
    }
    if (outcome == AMQP_REFUSED || letter->lacks_route) {
        warn(self, sending);
    }
    self->credit.messages++;
    self->credit.bytes += letter->bytes;
    self->progress_ms = now_of(self);
    letter_free(letter);
    gateway_wake(&self->gateway);
}

static void take_letters(struct relay *self, const struct gateway_answer *delivery)
{
    struct record_walk walk = record_walk_of(delivery);
    for (size_t left = walk.batch.size; record_walk_next(&walk); left = walk.batch.size) {
        struct letter *letter = letter_new(&walk, self->post->shared->routing->routes,
                                           self->gateway.session->namespace_);
        letter->bytes = left - walk.batch.size;
        letter->sending.mark = barrier_mark(self->gateway.frontd->barrier);
        letter->sending.lot = letter->offset;
        letter->sending.patience_ms = PATIENCE_MS;
        retries_recall(&self->post->retries, letter);
        sources_meet(&self->sources, letter);
        list_push_back(&self->unsent, &letter->link);
    }
}

static bool send_letter(struct relay *self)
{
    struct letter *letter = LIST_PEEK(&self->unsent, struct letter, link);
    struct amqp_route route = {0};
    if (letter == NULL || self->leaves_by_ms != 0 || !sources_judge(&self->sources, letter)) {
        return false;
    }
    if (letter->is_put_off) {
        letter->has_skipped = true;
    } else if ((letter->kind == LETTER_DEAD || letter->kind == LETTER_DELAYED) &&
               !amqp_sender_route(self->sender, &letter->sending, &route)) {
        return false;
    }
    letter->since_ms = now_of(self);
    list_move_back(&self->sent, &letter->link);
    amqp_sender_send(self->sender, &letter->sending, &route);
    return true;
}

/* logd keeps the letters until the object store has their copies, so it must know where those are
 * before it gets the letters' verdicts. */
static void put_moves(struct relay *self)
{
    const struct catalog *catalog = self->gateway.frontd->catalog;
    struct buf *ack = &self->consumer.verdicts.ack;
    LOCAL_BUF(part);
    unsigned count = 0;
    HASH64_EACH (const struct move, move, self->moves) {
        const struct catalog_stream *stream = catalog_find_log_group(catalog, move->log_group);
        if (stream == NULL || stream_spec_view(stream->spec).transient) {
            continue; /* no restore brings it back */
        }
        VIEW_WRITE(&part, ack,
                   WITH_MESSAGE(moved, moved, .log_group = move->log_group,
                                .stream_id = catalog_stream_view(stream->message).stream_id,
                                .revision = catalog_revision(catalog), .first = move->first,
                                .end = move->end));
        if (++count % MOVES_PER_ACK_MAX == 0) {
            VIEW_WRITE(&part, ack, .sync = true);
            /* it needs no note */
            (void) gateway_ask(&self->acking, self->consumer.channel, 0, BODY(ACK),
                               buf_span(&part));
            self->open_acks++;
            buf_reset(&part);
        }
    }
    buf_append(ack, buf_span(&part));
    hash64_destroy_all(&self->moves);
    self->moves = hash64_new();
}

static void report(struct relay *self)
{
    LOCAL_BUF(body);
    /* Only an Ack that awaits its answer is repeated at a new leader together with its moves. */
    if (gateway_consumer_has_acks(&self->consumer) &&
        (self->open_acks == 0 || self->leaves_by_ms != 0)) {
        put_moves(self);
        self->open_acks++;
        (void) gateway_consumer_ack(&self->consumer, &self->acking); /* it needs no note */
    }
    if (self->is_member && self->credit.messages != 0) {
        credit_view_write(&body, &self->credit);
        gateway_send(&self->gateway, self->consumer.channel, 0, BODY(CREDIT), buf_span(&body));
        self->credit = (struct credit_view){0};
    }
}

/* --- the connection --- */

static void leave(struct relay *self)
{
    self->is_active = self->is_member = false;
    self->leaves_by_ms = self->leaves_by_ms != 0 ? self->leaves_by_ms : now_of(self) + LEAVE_MS;
    gateway_wake(&self->gateway);
}

static bool relay_step(void *ud, struct span *input)
{
    struct relay *self = ud;
    struct gateway_client *gateway = &self->gateway;
    (void) input; /* there is none */
    if (gateway->queued_bytes != 0) {
        int result = gateway_pass(gateway);
        if (result != 0 && result != ERR_AGAIN) {
            conn_abort(gateway->conn);
        }
        return result == 0;
    }
    gateway->is_woken = false;
    if (send_letter(self)) {
        return true;
    }
    amqp_sender_flush(self->sender);
    report(self);
    if (self->leaves_by_ms != 0 && list_is_empty(&self->sent)) {
        gateway_consumer_close(&self->consumer);
        if (gateway->queued_bytes == 0) {
            conn_abort(gateway->conn);
        }
    }
    return gateway->is_woken;
}

static void relay_input(void *ud, struct span *input, struct payload *owner)
{
    (void) owner;
    (void) gateway_work(ud, input); /* it wakes itself if steps are left */
}

static void relay_frame(void *ud, const struct gateway_answer *frame)
{
    struct relay *self = ud;
    uint64_t event = frame->type == BODY(GROUP_EVENT) ? group_event_view(frame->body).type : 0;
    if (frame->type == BODY(DELIVER)) {
        take_letters(self, frame);
        gateway_wake(&self->gateway);
    } else if (event == EVENT(ACTIVE)) {
        self->is_active = true;
    } else if (frame->type == BODY(CANCEL) || frame->type == BODY(GO_AWAY) ||
               event == EVENT(SEEK) || event == EVENT(REWOUND) ||
               (event == EVENT(STANDBY) && self->is_active)) {
        leave(self);
    }
}

static void on_joined(struct gateway_call *call, void *note, const struct gateway_answer *answer)
{
    struct relay *self = (struct relay *) call->client;
    (void) note;
    if (answer->error != 0) {
        leave(self);
    } else if (answer->type == BODY(CONSUME_OK)) {
        self->is_member = true;
        self->is_active = consume_ok_view(answer->body).active;
    }
}

static void on_acked(struct gateway_call *call, void *note, const struct gateway_answer *answer)
{
    struct relay *self = (struct relay *) call->client;
    (void) note;
    self->open_acks--;
    if (answer->error != 0 &&
        answer->error != ERR_STORAGE_FULL) { /* then logd still logs it later */
        leave(self);
    }
    gateway_wake(&self->gateway);
}

static void on_deleted(struct gateway_call *call, void *note, const struct gateway_answer *answer)
{
    (void) note, (void) answer; /* if the exchange stays unbound, it is found again */
    ((struct relay *) call->client)->deletions--;
}

static void relay_closed(void *ud)
{
    struct relay *self = ud;
    self->gateway.session->is_dead = true; /* the outlet must not reach the client any more */
    self->post->relay = NULL;
    gateway_call_end(&self->joining);
    gateway_call_end(&self->deleting);
    gateway_call_end(&self->acking);
    sources_release(&self->sources);
    hash64_destroy_all(&self->moves);
    amqp_sender_destroy(&self->sender);
    gateway_consumers_release(&self->consumers);
    LIST_POP_EACH (struct letter, letter, &self->unsent, link) {
        letter_free(letter);
    }
    LIST_POP_EACH (struct letter, letter, &self->sent, link) {
        letter_free(letter);
    }
    (void) close(self->fd); /* nothing was written */
    gateway_free(&self->gateway);
}

/* Like a client of the node's Unix socket, it needs no login, and no limit or quota counts it. */
static struct session *session_of_our_own(struct frontd *frontd, int *ret_fd)
{
    int ends[2];
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0, ends) < 0) {
        return NULL;
    }
    struct session *session = session_accept(frontd, ends[1], &(struct limits_address){0}, "relay");
    if (session == NULL) {
        (void) close(ends[0]); /* nothing was written */
        return NULL;
    }
    session->is_owner = session->has_marked_corrs = true;
    *ret_fd = ends[0];
    return session;
}

static void join(struct relay *self, const struct catalog_stream *stream)
{
    LOCAL_BUF(hello);
    const struct gateway_membership membership = {
        .stream = stream->name,
        .stream_id = uuid_span(&stream->id),
        .group = span_of(AMQP_RELAY_GROUP),
        .name = span_of(STR_FORMAT(32, "node-%" PRIu64, self->gateway.frontd->node))};
    gateway_put_hello(&hello, span_of("AMQP relay"), NULL);
    VIEW_WRITE(&hello, hello, .namespace_ = stream->namespace_);
    self->consumers = (struct gateway_consumers){.client = &self->gateway, .channel_count = 1};
    self->consumer.of = &self->consumers;
    gateway_consumers_init(&self->consumers);
    gateway_consumer_begin(&self->consumer);
    /* these need no notes */
    (void) gateway_ask(&self->joining, 0, 0, BODY(HELLO), buf_span(&hello));
    (void) gateway_consumer_open(&self->consumer, &self->joining, &membership);
}

void relay_open(struct relay_post *post, const struct catalog_stream *stream)
{
    static const struct amqp_sender_events events = {
        .on_outcome = on_outcome, .on_copy = on_copy, .wants = wants, .passes_overflow_on = true};
    static const struct gateway_protocol protocol = {
        .outlet = {GATEWAY_OUTLET("railgun"), .checks_limits = true},
        .conn = {relay_input, .on_closed = relay_closed},
        .step = relay_step,
        .steps_max = LETTERS_MAX,
        .on_frame = relay_frame,
    };
    int fd = -1;
    struct session *session = session_of_our_own(post->shared->frontd, &fd);
    if (session == NULL) {
        return;
    }
    struct relay *self = post->relay = MEM_NEW(struct relay);
    gateway_begin(&self->gateway, session, &protocol);
    gateway_call_begin(&self->joining, &self->gateway, on_joined);
    gateway_call_begin(&self->deleting, &self->gateway, on_deleted);
    gateway_call_begin(&self->acking, &self->gateway, on_acked);
    sources_init(&self->sources, &self->gateway, post->shared->routing->routes, &stream->id);
    self->moves = hash64_new();
    list_init(&self->unsent);
    list_init(&self->sent);
    self->gateway.is_waiting = true;
    self->post = post;
    self->fd = fd;
    self->credit = (struct credit_view){.messages = LETTERS_MAX, .bytes = BYTES_MAX};
    self->progress_ms = now_of(self);
    self->sender = amqp_sender_new(&self->gateway, post->shared->routing, &events, self);
    join(self, stream);
}

void relay_look(struct relay *self, bool is_wanted)
{
    uint64_t now_ms = now_of(self);
    if (list_is_empty(&self->unsent) && list_is_empty(&self->sent)) {
        self->progress_ms = now_ms;
        retries_expire(&self->post->retries, now_ms);
        sources_expire(&self->sources);
    } else {
        gateway_wake(&self->gateway); /* the sender has no timer for its patience */
    }
    if (self->is_active) {
        sources_look(&self->sources, &self->sent);
    }
    uint64_t stuck_ms = STUCK_MS + self->gateway.frontd->settings->request_timeout_ms;
    if (!is_wanted || now_ms > self->progress_ms + stuck_ms) {
        leave(self);
    }
    if (self->leaves_by_ms != 0 && now_ms >= self->leaves_by_ms) {
        conn_abort(self->gateway.conn);
    }
}

bool relay_is_active(const struct relay *self)
{
    return self != NULL && self->is_active;
}

void relay_delete_exchange(struct relay *self, struct span native)
{
    LOCAL_BUF(body);
    if (self->deletions < DELETIONS_MAX) {
        self->deletions++;
        VIEW_WRITE(&body, delete, WITH(kind, RAILGUN__KIND__KIND_EXCHANGE), WITH(name, native),
                   WITH(unchanged_since, catalog_revision(self->gateway.frontd->catalog)));
        /* it needs no note */
        (void) gateway_ask(&self->deleting, 0, SESSION_CORR_OWN, BODY(DELETE), buf_span(&body));
    }
}
