/* client: a connection that uses AMQP: its steps, its heartbeats, and its end. However it ends, the
 * commands that were read are done first. */
#include "frontd/amqp/core/amqp.h"

#include "common/base/err.h"
#include "common/base/minmax.h"
#include "common/base/str.h"
#include "common/daemon/daemon.h"
#include "common/daemon/report.h"
#include "common/gateways/amqp_policy.h"
#include "common/run/log.h"
#include "common/wire/client.view.h"

#include "frontd/amqp/core/consumer.h"
#include "frontd/amqp/core/forecast.h"
#include "frontd/amqp/core/topology.h"
#include "frontd/amqp/relay/relays.h"
#include "frontd/conn/budget.h"
#include "frontd/conn/encrypted.h"
#include "frontd/gateway/chains.h"
#include "frontd/session/quotas.h"
#include "frontd/stream/to_logd.h"
#include "frontd/login/bearer.h"
#include "frontd/session/audit.h"

enum {
    STEPS_PER_TURN = 4096,
    COMMANDS_PER_STEP = 256,
    FIRST_FRAME_MAX = 8192,
    UNREAD_BYTES_MAX = 64 << 20,
    INTERLEAVED_BYTES_MIN = 2 * AMQP_BODY_MAX, /* allowed even if limits.inbound_total is less */
    TICK_MS = 500,
    HANDSHAKE_MS = 10000,
    SILENT_HEARTBEATS = 3,
    BLOCKED_AFTER_MS = 5000,
    FAREWELL_MS = 5000, /* so long it may wait for the end of queues; longer than an election */
    CLOSE_OK_MS = 3000,
    RELEASE_MS = 10000,   /* then an ending connection gives up its deliveries */
    LINGER_MS = 600000,   /* and then all but its publishes, if nobody waits for close-ok */
    LINGERING_MAX = 1000, /* more such connections could keep out the workers that make room */
};

/* --- the end --- */

static void advance(struct amqp_client *self, enum amqp_stage stage)
{
    if (self->stage >= stage) {
        return;
    }
    self->stage_ms = self->stage <= AMQP_SERVES ? amqp_now_ms(self) : self->stage_ms;
    self->stage = self->stage < AMQP_SERVES ? AMQP_HAS_ENDED : stage;
    HASH64_EACH (struct amqp_channel, channel, self->channels) {
        amqp_channel_touch(channel);
    }
    gateway_wake(&self->gateway);
}

void amqp_close(struct amqp_client *self, enum amqp_code code, uint32_t cause, const char *text)
{
    if (self->stage != AMQP_AWAITS_HEADER && (self->stage <= AMQP_SERVES || self->owes_close_ok)) {
        HASH64_EACH (struct amqp_channel, channel, self->channels) {
            amqp_confirms_flush(channel);
        }
        amqp_put_close(&self->farewell, 0, code, cause, text);
        gateway_wake(&self->gateway);
        self->is_closed_by_server = true;
        self->awaits_close_ok = self->input.code == AMQP_OK;
        self->owes_close_ok = false;
    }
    /* Through no fault of the client, more publishes and acknowledgements may be on their way. */
    advance(self, code == AMQP_CONNECTION_FORCED ? AMQP_IS_MUTE : AMQP_ENDS_CHANNELS);
}

static void input_ended(void *ud)
{
    struct amqp_client *self = ud;
    self->awaits_close_ok = false;
    amqp_input_release(&self->input);
    advance(self, AMQP_ENDS_CHANNELS);
    gateway_wake(&self->gateway);
}

/* If this fails, the queue ends by itself later. */
static void queue_ended(struct gateway_call *call, void *note, const struct gateway_answer *answer)
{
    (void) note;
    (void) answer;
    gateway_wake(call->client);
}

/* Let the channel's consumers of auto-delete queues leave. Returns false while a queue may still
 * end because of this channel. */
static bool leave_queues(const struct amqp_channel *channel)
{
    uint32_t id = channel->running != NULL ? channel->running->id : 0;
    bool has_left = id != AMQP_QUEUE_DECLARE || !channel->method.exclusive;
    LIST_EACH (struct amqp_consumer, consumer, &channel->consumers, of_channel) {
        if (consumer->ends_queue && consumer->state == AMQP_ACTIVE) {
            amqp_consumer_leave(consumer);
        }
        has_left &=
            !consumer->ends_queue || (consumer->state == AMQP_LEFT && consumer->call.next == NULL &&
                                      list_is_empty(&consumer->call.frames));
    }
    return has_left;
}

/* End the queues that end with the connection. Returns false until they have ended. */
static bool end_queues(struct amqp_client *self)
{
    bool has_left = true;
    HASH64_EACH (const struct amqp_channel, channel, self->channels) {
        has_left &= leave_queues(channel);
    }
    if (has_left && !self->has_ended_owned) {
        self->has_ended_owned = true;
        amqp_owned_end(self->owned, &self->ending);
    }
    return has_left && list_is_empty(&self->ending.frames);
}

/* The client may at once declare its queues again, at another node. So from now on, this connection
 * must end no auto-delete queue. If any is left, it ends by itself when nobody uses it. */
static void send_farewell(struct amqp_client *self)
{
    HASH64_EACH (const struct amqp_channel, channel, self->channels) {
        LIST_EACH (struct amqp_consumer, consumer, &channel->consumers, of_channel) {
            consumer->ends_queue = false;
        }
    }
    amqp_write(self, buf_span(&self->farewell));
    buf_release(&self->farewell);
    self->farewell_ms = amqp_now_ms(self);
}

/* Returns false if there is no farewell, or if it has to wait. */
static bool farewell_step(struct amqp_client *self)
{
    if (self->farewell.size == 0) {
        return false;
    }
    if (to_logd_is_cut_off(self->gateway.frontd->logd) || end_queues(self)) {
        send_farewell(self);
    }
    return self->farewell.size == 0 || self->gateway.is_woken;
}

/* Returns false if the end has to wait. */
static bool end_step(struct amqp_client *self)
{
    if (self->stage < AMQP_ENDS_CHANNELS || hash64_count(self->channels) != 0 ||
        !list_is_empty(&self->call.frames) || !list_is_empty(&self->ending.frames) ||
        self->farewell.size != 0) {
        return false;
    }
    if (self->stage == AMQP_ENDS_CHANNELS) {
        self->stage = AMQP_HAS_ENDED;
        amqp_owned_end(self->owned, &self->ending);
        return true;
    }
    if (self->owes_close_ok) {
        self->owes_close_ok = false;
        amqp_send_on_zero(self, &(struct amqp_method){.id = AMQP_CONNECTION_CLOSE_OK});
    }
    if (!self->awaits_close_ok) {
        conn_finish(self->gateway.conn);
    }
    return false;
}

/* What was read is still stored, and the connection's queues end before the client is told. */
static bool client_dismiss(void *ud, const char *detail)
{
    struct amqp_client *self = ud;
    if (self->stage != AMQP_SERVES) {
        return false;
    }
    amqp_close(self, AMQP_CONNECTION_FORCED, 0,
               STR_FORMAT(200, "Closed via management plugin: %s", detail)); /* RabbitMQ's words */
    advance(self, AMQP_ENDS_CHANNELS);
    return true;
}

static void client_last(void *ud, int error, const char *detail)
{
    struct amqp_client *self = ud;
    LOCAL_BUF(text);
    gateway_error_text(&text, error != 0 ? error : ERR_GOING_AWAY, span_or_empty(detail));
    amqp_close(self, AMQP_CONNECTION_FORCED, 0, buf_text(&text));
    if (self->farewell.size != 0) {
        send_farewell(self);
    }
}

/* --- input --- */

static void take_command(struct amqp_client *self, struct amqp_command *command)
{
    struct amqp_method method;
    if (command->channel_number != 0 &&
        (self->stage == AMQP_SERVES || self->stage == AMQP_IS_MUTE)) {
        amqp_channels_take(self, command);
        return;
    }
    if (command->id == AMQP_CONNECTION_CLOSE || command->id == AMQP_CONNECTION_CLOSE_OK) {
        self->owes_close_ok |= command->id == AMQP_CONNECTION_CLOSE;
        input_ended(self);
    } else if (self->stage <= AMQP_SERVES &&
               amqp_method_read(amqp_command_method(command), &method)) {
        amqp_handshake_take(self, &method);
    }
    amqp_command_free(command);
}

static bool has_input_room(const struct amqp_client *self)
{
    const struct frontd *frontd = self->gateway.frontd;
    const struct settings *settings = frontd->settings;
    bool is_scarce = conn_set_inbound_bytes(frontd->conns) > settings->inbound_total_bytes_max / 4;
    return budget_waits_since_ms(self->gateway.conn) == UINT64_MAX &&
           self->command_bytes - self->tx_bytes <
               (is_scarce ? AMQP_FRAME_MIN : settings->publish_window_bytes / 2);
}

static bool is_committing(const struct amqp_client *self)
{
    LIST_EACH (const struct amqp_channel, channel, &self->busy, of_busy) {
        if (channel->running != NULL && channel->running->id == AMQP_TX_COMMIT) {
            return true;
        }
    }
    return false;
}

/* Only more input can free the memory of incomplete bodies and of open transactions. A client that
 * waits for its commit has no input to give, and must not count as stalled. */
static bool ask_budget(const struct amqp_client *self)
{
    uint64_t open_bytes = self->tx_bytes != 0 && !is_committing(self) ? self->tx_bytes : 0;
    uint64_t arrived = self->input.incomplete_bytes + open_bytes;
    if (amqp_forecast_is_blocked(self)) {
        budget_set_blocked(self->gateway.conn, true); /* until the next tick */
    }
    return budget_ask(self->gateway.conn, arrived, arrived + self->input.missing_bytes);
}

/* A client that interleaves bodies cannot be slowed down: no body ends unless all are read. */
static void limit_interleaving(struct amqp_client *self)
{
    uint64_t bytes_max =
        max_u64(self->gateway.frontd->settings->inbound_total_bytes_max, INTERLEAVED_BYTES_MIN);
    struct amqp_input *input = &self->input;
    if (input->incomplete_bytes > bytes_max && input->code == AMQP_OK) {
        input->code = AMQP_RESOURCE_ERROR;
        input->cause = AMQP_BASIC_PUBLISH;
        (void) str_format(input->problem, sizeof(input->problem),
                          "the incomplete messages of this connection exceed limits.inbound_total");
    }
}

static bool may_read(const struct amqp_client *self)
{
    if (conn_outbound_bytes(self->gateway.conn) > UNREAD_BYTES_MAX) {
        conn_want_room_below(self->gateway.conn, UNREAD_BYTES_MAX);
        return false;
    }
    return list_is_empty(&self->call.frames) && has_input_room(self) && ask_budget(self);
}

/* Returns false if nothing was taken. */
static bool take_input(struct amqp_client *self, struct span *input)
{
    size_t size = input->size;
    if (self->stage == AMQP_AWAITS_HEADER) {
        /* the login needs the users */
        return catalog_is_known(self->gateway.frontd->catalog) && amqp_handshake_begin(self, input);
    }
    for (unsigned i = 0; i < COMMANDS_PER_STEP && input->size != 0 && may_read(self); i++) {
        struct amqp_command *command = amqp_input_take(&self->input, input);
        if (command != NULL) {
            take_command(self, command);
        }
        limit_interleaving(self);
        if (self->input.code == AMQP_FRAME_ERROR && self->stage == AMQP_AWAITS_START_OK) {
            audit_refusal(self->gateway.session, "login refused", NULL,
                          "its frame is malformed, or its password or token is too long");
        }
        if (self->input.code != AMQP_OK) {
            amqp_input_release(&self->input);
            amqp_close(self, self->input.code, self->input.cause, self->input.problem);
        }
    }
    return input->size != size;
}

static bool client_step(void *ud, struct span *input)
{
    struct amqp_client *self = ud;
    struct gateway_client *gateway = &self->gateway;
    if (gateway->queued_bytes != 0) {
        int result = gateway_pass(gateway);
        if (result != 0 && result != ERR_AGAIN) {
            conn_fail(gateway->conn, result, GATEWAY_BAD_TEXT);
        }
        return result != ERR_AGAIN;
    }
    gateway->is_woken = false;
    if (take_input(self, input) || amqp_channels_work(self)) {
        return true;
    }
    amqp_consumers_flush(self); /* first: acks may make room for the publishes after them */
    amqp_sender_flush(self->sender);
    return gateway->is_woken || farewell_step(self) || end_step(self);
}

static void client_input(void *ud, struct span *input, struct payload *owner)
{
    struct amqp_client *self = ud;
    (void) owner;
    if (conn_is_broken(self->gateway.conn)) {
        advance(self, AMQP_IS_MUTE);
    }
    (void) gateway_work(&self->gateway, input); /* if steps are left, it is woken */
    /* may_read enforces the limit */
    (void) conn_keep_input(self->gateway.conn, self->command_bytes + self->input.incomplete_bytes);
    (void) ask_budget(self);
}

static void client_frame(void *ud, const struct gateway_answer *frame)
{
    struct amqp_client *self = ud;
    if (frame->channel > AMQP_OWNED_CHANNELS_ABOVE) {
        amqp_owned_frame(self->owned, frame);
    } else if (frame->channel > AMQP_REPLY_CHANNELS_ABOVE) {
        amqp_replies_frame(hash64_get(self->channels, frame->channel - AMQP_REPLY_CHANNELS_ABOVE),
                           frame);
    } else if (frame->channel != 0) {
        amqp_consumers_frame(self, frame);
    } else if (frame->type == BODY(PING)) { /* deliveries wait for this after a change of leader */
        gateway_send(&self->gateway, 0, frame->corr, BODY(PONG), frame->body);
    } else if (frame->type == BODY(GO_AWAY) && self->stage <= AMQP_SERVES) {
        amqp_close(self, AMQP_CONNECTION_FORCED, 0,
                   "broker forced connection closure with reason 'shutdown'");
    } else if (frame->type == BODY(PEERS) && peers_view(frame->body).cut_off.count != 0 &&
               hash64_count(self->members.by_channel) != 0 &&
               to_logd_is_cut_off(self->gateway.frontd->logd)) {
        amqp_close(self, AMQP_CONNECTION_FORCED, 0, "this node reaches no majority: try another");
    }
}

static void client_room(void *ud)
{
    gateway_wake(ud);
}

/* --- time --- */

static bool is_late(const struct amqp_client *self, uint64_t since_ms)
{
    return since_ms != UINT64_MAX && amqp_now_ms(self) >= since_ms + BLOCKED_AFTER_MS;
}

static void tell_blocked(struct amqp_client *self, uint64_t oldest_ms)
{
    int trouble = amqp_sender_trouble(self->sender);
    bool lacks_memory = is_late(self, budget_waits_since_ms(self->gateway.conn));
    const char *reason = trouble == ERR_STORAGE_FULL ? "low on disk"
                         : trouble == ERR_QUOTA ? "at the quota of bytes, or at the limit of timers"
                         : trouble == ERR_READ_ONLY ? "a queue is frozen, or a mirror's copy"
                         : is_late(self, oldest_ms) ? "publishes wait for a majority or a quota"
                         : lacks_memory             ? "low on memory: see limits.inbound_total"
                                                    : NULL;
    if (self->is_blocked == (reason != NULL)) {
        return;
    }
    self->is_blocked = reason != NULL;
    uint64_t suppressed;
    if (self->is_blocked &&
        log_limit_pass(&self->amqp->blocked_log, amqp_now_ms(self), 1, &suppressed)) {
        log_warn("the publishes of an AMQP client wait",
                 "address=%s reason=\"%s\" suppressed=%" PRIu64,
                 self->gateway.session->address_text, reason, suppressed);
    }
    self->amqp->blocked_connections += self->is_blocked ? 1 : UINT64_MAX;
    if (self->takes_blocked && self->stage == AMQP_SERVES) {
        amqp_send_on_zero(self,
                          &(struct amqp_method){.id = self->is_blocked ? AMQP_CONNECTION_BLOCKED
                                                                       : AMQP_CONNECTION_UNBLOCKED,
                                                .text = span_or_empty(reason)});
    }
}

static void check_heartbeats(struct amqp_client *self, uint64_t now_ms)
{
    struct conn *conn = self->gateway.conn;
    if (now_ms > conn_heard_ms(conn) + SILENT_HEARTBEATS * self->heartbeat_ms) {
        log_info("an AMQP client has missed its heartbeats", "address=%s",
                 self->gateway.session->address_text);
        conn_break(conn);
    } else if (now_ms + TICK_MS >= conn_sent_ms(conn) + self->heartbeat_ms / 2 &&
               conn_outbound_bytes(conn) == 0) {
        amqp_write(self, span_make("\x08\0\0\0\0\0\0\xce", AMQP_FRAME_OVERHEAD));
    }
}

/* The client has long gone. Returns false if nothing can or need be done for it any more. */
static bool linger(struct amqp_client *self)
{
    if (!amqp_channels_have_publishes(self->gateway.session) && !self->lingers) {
        return false;
    }
    if (!self->lingers && self->amqp->lingering_connections < LINGERING_MAX) {
        self->lingers = true;
        self->amqp->lingering_connections++;
        quotas_leave(self->gateway.session);
    }
    if (amqp_channels_have_publishes(self->gateway.session)) {
        self->linger_ms = amqp_now_ms(self);
    }
    return self->lingers && amqp_now_ms(self) < self->linger_ms + LINGER_MS;
}

static void client_tick(struct wheel_timer *timer, void *ud)
{
    struct amqp_client *self = ud;
    struct conn *conn = self->gateway.conn;
    uint64_t now_ms = amqp_now_ms(self);
    uint64_t ending_ms = self->stage > AMQP_SERVES ? now_ms - self->stage_ms : 0;
    uint64_t oldest_ms = UINT64_MAX;
    bool is_abandoned = !self->owes_close_ok || conn_is_broken(conn);
    loop_timer_start(self->gateway.frontd->loop, timer, TICK_MS);
    HASH64_EACH (struct amqp_channel, channel, self->channels) {
        oldest_ms = min_u64(oldest_ms, amqp_publishes_oldest_ms(channel));
        if (has_input_room(self)) { /* otherwise the ack may be unread */
            amqp_acks_check_timeout(channel);
        }
        amqp_consumers_tick(channel, is_abandoned && ending_ms >= RELEASE_MS);
    }
    if (is_abandoned && ending_ms >= RELEASE_MS) {
        (void) end_queues(self); /* its publishes may wait for long, and its client may return */
    }
    tell_blocked(self, oldest_ms);
    budget_set_blocked(conn, amqp_sender_trouble(self->sender) != 0 || is_late(self, oldest_ms) ||
                                 amqp_forecast_is_blocked(self));
    if (self->heartbeat_ms != 0 && !conn_is_broken(conn)) {
        check_heartbeats(self, now_ms);
    }
    if (self->stage < AMQP_SERVES && now_ms >= self->stage_ms + HANDSHAKE_MS) {
        conn_fail(conn, ERR_TIMEOUT, "the handshake");
    } else if (is_abandoned && ending_ms >= LINGER_MS && !linger(self)) {
        conn_abort(conn);
    } else if (self->farewell.size != 0 && ending_ms >= FAREWELL_MS) {
        send_farewell(self);
        gateway_wake(&self->gateway);
    } else if (self->awaits_close_ok && self->farewell.size == 0 &&
               now_ms >= self->farewell_ms + CLOSE_OK_MS) {
        self->awaits_close_ok = false;
        conn_break(conn);
    } else if (oldest_ms != UINT64_MAX || !list_is_empty(&self->busy)) {
        gateway_wake(&self->gateway);
    }
}

/* --- life cycle --- */

static void report_dropped(const struct amqp_client *self)
{
    const struct frontd *frontd = self->gateway.frontd;
    uint64_t count = amqp_publishes_count_unconfirmed(self);
    if (count == 0) {
        return;
    }
    *self->amqp->dropped += count;
    log_error("an AMQP client has left publishes that cannot be stored",
              "address=%s messages=%" PRIu64 " action=\"they are dropped\"",
              self->gateway.session->address_text, count);
    if (frontd->is_draining) {
        daemon_has_dropped(frontd->context);
    }
}

static void client_closed(void *ud)
{
    struct amqp_client *self = ud;
    self->gateway.session->is_dead = true; /* the outlet must not reach the client any more */
    wheel_cancel(loop_wheel(self->gateway.frontd->loop), &self->timer);
    self->amqp->connections--;
    self->amqp->blocked_connections -= self->is_blocked;
    self->amqp->lingering_connections -= self->lingers;
    report_dropped(self);
    amqp_sender_destroy(&self->sender);
    amqp_channels_free(self);
    gateway_call_end(&self->call);
    gateway_call_end(&self->ending);
    buf_release(&self->farewell);
    amqp_owned_destroy(&self->owned);
    gateway_consumers_release(&self->members);
    amqp_input_release(&self->input);
    mem_free(self->login);
    mem_free(self->vhost);
    gateway_free(&self->gateway);
}

static void client_begin(void *state, struct session *session)
{
    static const struct gateway_protocol protocol = {
        .outlet = {GATEWAY_OUTLET("amqp"), .closes_when_it_gives_up = true, .checks_limits = true,
                   .chooses_partitions = true, .checks_direct_replies = true,
                   .message_bytes_max = AMQP_BODY_MAX + AMQP_FRAME_MAX,
                   .has_publishes = amqp_channels_have_publishes,
                   .on_rights_changed = amqp_consumers_check_rights},
        .conn = {client_input, input_ended, client_last, .on_room = client_room,
                 .on_closed = client_closed, .outlives_peer = true, .on_dismiss = client_dismiss},
        .step = client_step,
        .steps_max = STEPS_PER_TURN,
        .on_frame = client_frame,
    };
    struct amqp_client *self = MEM_NEW(struct amqp_client);
    conn_ask_certificate(session->conn);
    session->has_marked_corrs = true;
    gateway_begin(&self->gateway, session, &protocol);
    gateway_call_begin(&self->call, &self->gateway, NULL);
    gateway_call_begin(&self->ending, &self->gateway, queue_ended);
    self->amqp = state;
    self->amqp->connections++;
    self->stage_ms = amqp_now_ms(self);
    self->input.frame_max =
        (uint32_t) max_u64(FIRST_FRAME_MAX, bearer_hello_bytes_max(session->frontd->settings));
    self->channels = hash64_new();
    list_init(&self->busy);
    list_init(&self->unstored);
    list_init(&self->touched);
    list_init(&self->unwritten);
    self->members =
        (struct gateway_consumers){&self->gateway, .channel_count = AMQP_REPLY_CHANNELS_ABOVE};
    gateway_consumers_init(&self->members);
    self->owned = amqp_owned_new(self);
    self->sender =
        amqp_sender_new(&self->gateway, &self->amqp->routing, &amqp_publish_events, NULL);
    wheel_timer_init(&self->timer, client_tick, self);
    loop_timer_start(session->frontd->loop, &self->timer, TICK_MS);
}

static void put_metrics(void *ud, const struct metrics_out *out)
{
    const struct amqp *self = ud;
    metrics_put(out, "railgun_amqp_connections", self->connections, "Connections of AMQP clients.");
    metrics_put(out, "railgun_amqp_blocked_connections", self->blocked_connections,
                "Connections of AMQP clients whose publishes cannot be stored now.");
}

static void policies_end(void *policies)
{
    amqp_policies_destroy(policies);
}

static void *amqp_start(struct frontd *frontd, struct owner *owner)
{
    struct amqp *self = OWNER_NEW(owner, struct amqp);
    struct metrics *metrics = daemon_metrics(frontd->context);
    self->frontd = frontd;
    owner_buf(owner, &self->out);
    owner_buf(owner, &self->rooms[0]);
    owner_buf(owner, &self->rooms[1]);
    self->policies = amqp_policies_new();
    owner_on_end(owner, policies_end, &self->policies);
    self->routing = (struct amqp_routing){
        amqp_routes_new(frontd, owner), amqp_holds_new(frontd, owner), chain_producers_new(owner)};
    self->received =
        metrics_counter(metrics, "railgun_amqp_received_total", "Messages from AMQP clients.");
    self->sent = metrics_counter(metrics, "railgun_amqp_sent_total", "Messages to AMQP clients.");
    self->refused = metrics_counter(metrics, "railgun_amqp_refused_total",
                                    "Messages from AMQP clients that a queue has not taken.");
    self->dropped = metrics_counter(
        metrics, "railgun_amqp_dropped_total",
        "Messages without confirms that were not stored, and whose connection was closed.");
    self->unroutable = metrics_counter(metrics, "railgun_amqp_unroutable_total",
                                       "Messages from AMQP clients for which there was no queue.");
    metrics_source(metrics, put_metrics, self);
    amqp_relays_start(frontd, owner, &self->routing);
    return self;
}

struct amqp_shared amqp_shared_of(const struct frontd *frontd)
{
    const struct amqp *self = ports_amqp_state(frontd);
    return (struct amqp_shared){self->routing.routes, self->policies};
}

static void amqp_report(const void *state, struct buf *out)
{
    const struct amqp *self = state;
    daemon_report_problem(out, RAILGUN__DAEMON_PROBLEM__KIND__PUBLISHERS_BLOCKED,
                          self->blocked_connections);
}

const struct gateway_module amqp_module = {
    .name = "amqp", .start = amqp_start, .begin = client_begin, .report = amqp_report};
