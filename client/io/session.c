/* session: handles the server's frames: greeting, answers, deliveries, heartbeats. Owns nothing.
 * Only changes state and lists, and calls no callbacks. Must never trust a number, a length or an
 * order from the server. */
#include <stdio.h>

#include "common/base/causes.h"
#include "common/base/err.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/client.view.h"
#include "common/wire/hot.h"
#include "common/wire/scan.h"

#include "client/admin/watch.h"
#include "client/base/client.h"
#include "client/base/to_wire.h"
#include "client/conn/call.h"
#include "client/conn/confirm.h"
#include "client/conn/conn.h"
#include "client/conn/server_clock.h"
#include "client/consume/consume.h"
#include "client/io/io.h"
#include "client/publish/publish.h"
#include "client/topics/replies.h"
#include "client/topics/subscription.h"
#include "common/base/minmax.h"

enum {
    HEARTBEAT_MS_MIN = 50,
    SILENT_INTERVALS = 3,
    PING_BYTES_MAX = 64 + 2, /* largest size with tag and length */
    FRAME_OVERHEAD = 1024,
    DRAIN_ENDS_MS = 1000,
    MOVE_MS = 250, /* time for other consumers of the client to finish */
};

#define BODY(name) RAILGUN__FRAME__BODY_##name

static uint64_t value_or(uint64_t value, uint64_t otherwise)
{
    return value != 0 ? value : otherwise;
}

static void session_take_limits(struct rg_client *client, const Railgun__HelloOk *ok)
{
    struct server_limits *limits = &client->limits;
    uint64_t frame_max = value_or(ok->frame_max, FRAME_SIZE_MAX_DEFAULT);
    frame_max = min_u64(frame_max, FRAME_SIZE_MAX_HARD);
    limits->frame_bytes_max = (uint32_t) frame_max;
    limits->record_bytes_max = value_or(ok->record_max, 1 << 20);
    limits->batch_bytes_max = value_or(ok->batch_max, 4 << 20);
    if (limits->batch_bytes_max > frame_max - FRAME_OVERHEAD && frame_max > FRAME_OVERHEAD) {
        limits->batch_bytes_max = frame_max - FRAME_OVERHEAD;
    }
    limits->batch_records_max = (uint32_t) value_or(ok->batch_records_max, 65536);
    /* Here 0 does not mean the default: it means stop. */
    limits->publish_window = ok->has_publish_window ? ok->publish_window : frame_max;
    limits->publish_window_first = limits->publish_window;
    limits->publish_rate = value_or(ok->publish_rate, UINT64_MAX);
    limits->takes_numbers = ok->takes_numbers;
    limits->takes_appends = ok->takes_appends;
    uint64_t heartbeat_ms = value_or(ok->heartbeat_ms, client->options.heartbeat_ms);
    client->heartbeat_us = max_u64(heartbeat_ms, HEARTBEAT_MS_MIN) * 1000;
    client->conn.inbox.frame_bytes_max = limits->frame_bytes_max;
}

static void session_learn_peers(struct rg_client *client, char *const *peers, size_t count)
{
    /* A client of the Unix socket wants this very node, and has its rights only there. */
    if (client->addresses.items[client->address_index].port != 0) {
        addresses_learn(&client->addresses, peers, count, client->address_index);
    }
}

static int session_hello_ok(struct rg_client *client, const Railgun__HelloOk *ok)
{
    if (client->state != CLIENT_GREETING) {
        return ERR_PROTOCOL;
    }
    struct reach reach = {.node = ok->node, .streams = ok->reached};
    /* without a valid ID, the cluster stays unknown */
    (void) uuid_from_bytes(span_make(ok->cluster.data, ok->cluster.len), &reach.cluster);
    bool is_learned = client->address_index >= client->login.hosts.count && client->was_up;
    if (ok->has_version && ok->version != PROTOCOL_VERSION) {
        return ERR_VERSION;
    }
    if (!ok->takes_jobs) { /* such a server would silently ignore fields that it does not know */
        (void) snprintf(client->last_detail, sizeof(client->last_detail),
                        "the server is older than version 0.5.0: upgrade the server first");
        return ERR_VERSION;
    }
    if (is_learned && reach_is_foreign(&client->scout.reach, &reach, client->login.token)) {
        (void) snprintf(client->last_detail, sizeof(client->last_detail),
                        "a node of " PHRASE_OTHER_CLUSTER " is at this address now");
        return ERR_AUTH_FAILED;
    }
    session_take_limits(client, ok);
    server_clock_start(client, ok->clock_ms);
    session_learn_peers(client, ok->peers, ok->n_peers);
    client->scout.reach = reach;
    reconnect_up(client);
    return 0;
}

static int session_ping(struct rg_client *client, const struct frame_view *view)
{
    if (view->body.size > PING_BYTES_MAX ||
        scan_check(view->body, &railgun__ping__descriptor, &scan_own) < 0) {
        return ERR_PROTOCOL;
    }
    /* Pong has the same field as Ping */
    conn_queue_frame(client, 0, view->corr, BODY(PONG), view->body);
    return 0;
}

/* Leave this server: give the consumers `drain_ms` to finish, and end the connection when nothing
 * is open, or after `end_ms`. */
static void session_leave(struct rg_client *client, uint64_t drain_ms, uint64_t end_ms)
{
    client->drain_deadline_us = client_now_us() + end_ms * 1000;
    /* 1 instead of 0, because 0 would mean the group's drain_timeout_ms */
    consumers_move(client, drain_ms != 0 ? drain_ms : 1);
    client->state = CLIENT_DRAINING;
}

void session_follow_scout(struct rg_client *client)
{
    if (client->scout.has_found && client->state == CLIENT_UP) {
        client->scout.is_moving = true;
        session_leave(client, MOVE_MS, MOVE_MS);
    }
}

static void session_go_away(struct rg_client *client, const Railgun__GoAway *away)
{
    session_learn_peers(client, away->peers, away->n_peers);
    if (client->state == CLIENT_UP) {
        uint64_t limit_ms = client->options.request_timeout_ms;
        /* At its deadline, the server ends open requests itself. Wait a little longer, to receive
         * their results. */
        (void) snprintf(client->last_detail, sizeof(client->last_detail), "%s",
                        away->reason != NULL ? away->reason : "");
        session_leave(client, away->deadline_ms,
                      min_u64(away->deadline_ms, limit_ms) + DRAIN_ENDS_MS);
    }
}

static int session_answer(struct rg_client *client, const struct frame_view *view)
{
    struct pending *pending = view->corr != 0 ? hash64_get(client->pending, view->corr) : NULL;
    if (pending == NULL) {
        return 0; /* the request has ended in the meantime */
    }
    if (pending->kind == PENDING_GHOST) {
        publish_ghost_answered(client, pending);
        return 0;
    }
    if (pending->kind == PENDING_PACK) {
        return publish_answered(client, LIST_ENTRY(pending, struct pack, pending), view->field,
                                view->body);
    }
    if (pending->kind == PENDING_ASK) {
        return ask_answered(client, pending, view->field, view->body);
    }
    struct hot_delivery page;
    if (view->field == BODY(PUBLISH_OK) ||
        (view->field == BODY(READ_OK) && hot_read_ok_read(view->body, &page) < 0)) {
        return ERR_PROTOCOL;
    }
    struct error_view answer;
    int result = 0;
    if (view->field == BODY(ERROR) && (result = error_read(view->body, &answer)) == 0) {
        return ERR_PROTOCOL;
    }
    call_finish(client, LIST_ENTRY(pending, struct call, pending), result, view->field,
                session_keep(client, view->body));
    return 0;
}

static int session_pong(struct rg_client *client, const struct frame_view *view)
{
    struct pong_view pong;
    if (pong_view_check(view->body, &pong) < 0) {
        return ERR_PROTOCOL;
    }
    server_clock_note(client, pong.clock_ms);
    return view->corr == 0 ? confirm_take_pong(client, &pong) : session_answer(client, view);
}

/* An Error without a correlation number ends a channel or the connection. */
static int session_error(struct rg_client *client, const struct frame_view *view)
{
    struct error_view answer;
    if (view->corr != 0 && client->state != CLIENT_GREETING) {
        return session_answer(client, view);
    }
    int code = error_read(view->body, &answer);
    if (code == 0) {
        return ERR_PROTOCOL;
    }
    if (view->channel != 0) {
        channel_cancelled(client, view->channel, code, answer.detail);
        return 0;
    }
    (void) snprintf(client->last_detail, sizeof(client->last_detail), "%.*s",
                    (int) (answer.detail.size < 256 ? answer.detail.size : 256),
                    answer.detail.size != 0 ? (const char *) answer.detail.data : "");
    return code;
}

static int session_credit(struct rg_client *client, const struct frame_view *view)
{
    struct credit_view credit;
    int result = credit_view_check(view->body, &credit);
    if (result == 0 && view->channel == 0) {
        client->limits.publish_window = credit.bytes;
        client->limits.publish_rate = value_or(credit.publish_rate, UINT64_MAX);
    }
    return result;
}

static void session_cancel(struct rg_client *client, uint32_t channel,
                           const Railgun__Cancel *cancel)
{
    int code = cancel->code != 0 ? error_of_wire(cancel->code) : ERR_CLOSED;
    if (code == ERR_EPHEMERAL_LOST) {
        consumer_lost_group(client, channel, cancel->last_offset);
    } else {
        channel_cancelled(client, channel, code, span_of_text(cancel->detail));
    }
}

/* Unpack and handle a frame that is no answer and has no records. */
static int session_notice(struct rg_client *client, const struct frame_view *view)
{
    LOCAL_MESSAGE(ProtobufCMessage, unpacked);
    struct channel *channel = channel_find(client, view->channel);
    int result = scan_unpack(view->body, body_type_of(view->field), &scan_own, &unpacked);
    const void *message = unpacked;
    if (result < 0) {
        return result;
    }
    if (view->field == BODY(HELLO_OK)) {
        result = session_hello_ok(client, message);
    } else if (view->field == BODY(PEERS)) {
        const Railgun__Peers *peers = message;
        session_learn_peers(client, peers->peers, peers->n_peers);
        scout_report(client, peers->cut_off, peers->n_cut_off);
    } else if (view->field == BODY(GO_AWAY)) {
        session_go_away(client, message);
    } else if (view->field == BODY(CANCEL)) {
        session_cancel(client, view->channel, message);
    } else if (subscription_of(channel) != NULL) {
        subscription_event(subscription_of(channel), message);
    } else if (consumer_of(channel) != NULL) {
        consumer_event(consumer_of(channel), message);
    }
    return result;
}

int session_take_frame(struct rg_client *client, const struct frame_view *view)
{
    if (client->state == CLIENT_GREETING && view->field != BODY(HELLO_OK) &&
        view->field != BODY(ERROR)) {
        return ERR_PROTOCOL;
    }
    switch (view->field) {
    case BODY(HELLO_OK):
    case BODY(PEERS):
    case BODY(GO_AWAY):
    case BODY(CANCEL):
    case BODY(GROUP_EVENT):
        return session_notice(client, view);
    case BODY(DELIVER):
        return consumer_deliver(client, view->channel, view->body);
    case BODY(ES_DELIVER):
        return subscription_deliver(client, view->channel, view->body);
    case BODY(EVENTS):
        return watches_events(client, view->channel, view->body);
    case BODY(CREDIT):
        return session_credit(client, view);
    case BODY(PING):
        return session_ping(client, view);
    case BODY(PONG):
        return session_pong(client, view);
    case BODY(ERROR):
        return session_error(client, view);
    case 0:
        return 0; /* a frame of a newer server: ignore it */
    default:
        return session_answer(client, view);
    }
}

int session_take_frames(struct rg_client *client)
{
    struct span frame;
    int result = 0;
    while (!subscriptions_are_full(client) &&
           (result = inbox_next(&client->conn.inbox, &frame)) == 1) {
        struct frame_view view;
        result = frame_parse(frame, &view);
        result = result < 0 ? result : session_take_frame(client, &view);
        if (result < 0) {
            return result;
        }
    }
    if (subscriptions_are_full(client)) {
        /* frames may be left in the inbox: handle them when the queues have space */
        client->conn.has_input = true;
        return 0;
    }
    return result;
}

/* Replies can come only on this connection, and a server that stops waits for them. But other work,
 * which needs the next connection, must not run out of time. */
static bool session_stays_for_replies(const struct rg_client *client, uint64_t now_us)
{
    uint64_t until_us =
        client->drain_deadline_us + client->options.request_timeout_ms * UINT64_C(500);
    return asks_are_sent(client) && !client->scout.is_moving &&
           (now_us < until_us || (list_is_empty(&client->calls) && publish_is_idle(client)));
}

static bool session_is_drained(const struct rg_client *client, uint64_t now_us)
{
    if (now_us >= client->drain_deadline_us) {
        return !session_stays_for_replies(client, now_us);
    }
    LIST_FOREACH (&client->calls, node) {
        if (LIST_ENTRY(node, struct call, of_calls)->is_sent) {
            return false;
        }
    }
    return !asks_are_sent(client) && list_is_empty(&client->pub.sent) &&
           list_is_empty(&client->conn.sending) && list_is_empty(&client->conn.mail) &&
           client->conn.control.size == 0 && client->conn.writing.size == 0;
}

void session_ping_if_quiet(struct rg_client *client, uint64_t now_us)
{
    if (now_us >= client->conn.sent_us + client->heartbeat_us && !conn_has_output(client)) {
        conn_queue_frame(client, 0, 0, BODY(PING), (struct span){0});
    }
}

int session_check(struct rg_client *client, uint64_t now_us)
{
    const struct conn *conn = &client->conn;
    if (client->state == CLIENT_DRAINING && session_is_drained(client, now_us)) {
        if (!client->scout.is_moving) {
            return ERR_GOING_AWAY;
        }
        (void) snprintf(client->last_detail, sizeof(client->last_detail),
                        "this node is cut off from the leader of a stream, which another reaches");
        return ERR_NO_QUORUM;
    }
    if (client->state != CLIENT_UP && client->state != CLIENT_DRAINING) {
        return 0;
    }
    /* Do not expect heartbeats while nothing is read. */
    if (!subscriptions_are_full(client) &&
        now_us >= conn->received_us + SILENT_INTERVALS * client->heartbeat_us) {
        return ERR_HEARTBEAT_LOST;
    }
    session_ping_if_quiet(client, now_us);
    return silence_check(client, now_us);
}
