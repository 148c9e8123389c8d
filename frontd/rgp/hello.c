/* hello: the first frame of a connection, which says who the client is; and Auth, which brings a
 * new credential. Also handles Ping and Pong. */
#include "frontd/rgp/handle.h"

#include "common/base/err.h"
#include "common/base/json.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/base/name.h"
#include "common/base/str.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "common/wire/scan.h"

#include "frontd/base/answer.h"
#include "frontd/catalog/peers.h"
#include "frontd/login/bearer.h"
#include "frontd/session/auth.h"
#include "frontd/session/away.h"
#include "frontd/session/proof.h"
#include "frontd/session/quotas.h"
#include "frontd/stream/comeback.h"
#include "frontd/stream/cut_off.h"
#include "frontd/stream/to_logd.h"
#include "frontd/topics/switch/inlet.h"

enum { PROTOCOL_VERSION = 1, HEARTBEAT_MS_MIN = 100 };

/* For lists of connections. A long name is cut between two characters. */
static void hello_remember(struct session *self, struct span client)
{
    client.size = min_u64(client.size, sizeof(self->client) - 1);
    while (!utf8_is_valid(client)) {
        client.size--;
    }
    (void) str_copy(self->client, sizeof(self->client), client); /* it fits */
    if (self->greeted_ms == 0) {
        self->greeted_ms = loop_now_ms(self->frontd->loop);
    }
}

/* Is the client an adminctl before 0.5.0? Its backups and plans would leave out what it does not
 * know, such as timers, and yet report success. */
static bool is_old_adminctl(struct span client)
{
    uint64_t minor = 0;
    return span_is(str_take(&client, '.'), "adminctl/0") &&
           str_to_u64(str_take(&client, '.'), &minor) == 0 && minor < 5;
}

/* Check the Hello, and log the client in. Returns 0, ERR_AGAIN, or the error for the client, with
 * *ret_detail. */
static int hello_login(struct session *self, const Railgun__Hello *hello, const char **ret_detail)
{
    uint32_t max = hello->has_version_max ? hello->version_max : PROTOCOL_VERSION;
    struct span namespace_ = span_of_field(hello->namespace_);
    if (hello->version_min > PROTOCOL_VERSION || max < PROTOCOL_VERSION) {
        *ret_detail = "this server speaks version 1";
        return ERR_VERSION;
    }
    if (is_old_adminctl(span_of_field(hello->client))) {
        *ret_detail = "this adminctl is too old, and its backups could be incomplete: use adminctl "
                      "0.5.0 or later";
        return ERR_VERSION;
    }
    if (namespace_.size != 0 && name_check(namespace_) != NULL) {
        *ret_detail = "namespace: no valid name";
        return ERR_BAD_REQUEST;
    }
    if (hello->mirror != NULL && uuid_is_nil(&self->frontd->cluster)) {
        return ERR_NO_QUORUM; /* a copier needs the number of its node */
    }
    bearer_offer(self, hello->auth);
    int result = auth_greet(self, hello, ret_detail);
    if (result == 0 && (*ret_detail = away_refusal(self->frontd->away, self)) != NULL) {
        result = ERR_GOING_AWAY;
    }
    if (result == 0) {
        self->drops_copies = hello->drops_copies;
        hello_remember(self, span_of_field(hello->client));
        session_set_namespace(self, hello->namespace_);
        result = quotas_enter(self->frontd->quotas, self);
        *ret_detail = "the namespace has as many connections as its quota allows";
    }
    return result;
}

/* The client may ask for a shorter interval. */
static uint32_t hello_heartbeat_ms(const struct settings *settings, const Railgun__Hello *hello)
{
    uint64_t wanted = hello->has_heartbeat_ms ? hello->heartbeat_ms : 0;
    if (wanted == 0 || wanted > settings->heartbeat_ms) {
        wanted = settings->heartbeat_ms;
    }
    return (uint32_t) (wanted < HEARTBEAT_MS_MIN ? HEARTBEAT_MS_MIN : wanted);
}

static void hello_answer(struct session *self, const struct frame_view *view, uint32_t heartbeat_ms,
                         uint32_t reached)
{
    const struct frontd *frontd = self->frontd;
    const struct settings *settings = frontd->settings;
    struct uuid session = uuid_random();
    struct hello_ok_view limits = {
        .version = PROTOCOL_VERSION,
        .server = span_of("railgun " RAILGUN_VERSION),
        .heartbeat_ms = heartbeat_ms,
        .session = uuid_span(&session),
        WITH(publish_window, quotas_publish_window(self)),
        WITH(frame_max, settings->frame_bytes_max),
        WITH(record_max, settings->record_bytes_max),
        WITH(batch_max, settings->batch_bytes_max),
        WITH(batch_records_max, (uint32_t) settings->batch_records_max),
        WITH(channels_max, (uint32_t) settings->channels_max),
    };
    LOCAL_BUF(body);
    hello_ok_view_write(&body, &limits);
    if (!uuid_is_nil(&frontd->cluster)) {
        VIEW_WRITE(&body, hello_ok, .cluster = uuid_span(&frontd->cluster),
                   WITH(node, frontd->node));
    }
    for (size_t i = 0; i < frontd->peers->count; i++) {
        pb_append_bytes(&body, HELLO_OK__PEERS, span_of(frontd->peers->address[i]));
    }
    VIEW_WRITE(&body, hello_ok, .user = span_of_field(self->who.user),
               .expires_us = self->who.expires_us,
               WITH(takes_numbers, to_logd_has_replicas(frontd->logd)),
               .publish_rate = quotas_publish_rate(self), .reached = reached, .takes_filters = true,
               .takes_tables = true, .takes_jobs = true, .takes_appends = true,
               .clock_ms = bus_clock_ms());
    session_send(self, view->channel, view->corr, RAILGUN__FRAME__BODY_HELLO_OK, buf_span(&body));
}

int handle_hello(struct session *self, const struct frame_view *view, struct payload *owner)
{
    LOCAL_MESSAGE(Railgun__Hello, hello);
    (void) owner;
    if (conn_state(self->conn) != CONN_CONNECTED) {
        return frame_refuse(self, view, ERR_BAD_REQUEST, "Hello was sent before");
    }
    int result = SCAN_UNPACK_FOREIGN(view->body, railgun__hello, &hello);
    if (result != 0) {
        return result;
    }
    const char *detail = NULL;
    result = hello_login(self, hello, &detail);
    if (result == ERR_AGAIN) {
        return result;
    }
    bearer_withdraw(self);
    if (result != 0) {
        bool gateway_closes = self->proof != NULL && self->proof->gateway_closes;
        result = frame_refuse(self, view, result, detail);
        if (!gateway_closes) {
            conn_finish(self->conn);
        }
        return result;
    }
    uint32_t heartbeat_ms = hello_heartbeat_ms(self->frontd->settings, hello);
    uint32_t reached = cut_off_count_reached(self, hello->streams, hello->n_streams);
    self->mirror =
        name_check(span_of_field(hello->mirror)) == NULL ? mem_strdup(hello->mirror) : NULL;
    limits_log_in(self->frontd->limits, &self->address, &self->use);
    conn_greeted(self->conn, heartbeat_ms);
    hello_answer(self, view, heartbeat_ms, reached);
    if (self->frontd->is_draining) {
        session_drain(self, self->frontd->settings->drain_grace_ms);
    }
    return 0;
}

int handle_auth(struct session *self, const struct frame_view *view, const Railgun__Frame *frame)
{
    const Railgun__Auth *credential = frame->auth;
    LOCAL_BUF(body);
    bearer_offer(self, credential);
    int result = auth_renew(self, credential);
    if (result == ERR_AGAIN) {
        return result;
    }
    bearer_withdraw(self);
    if (result != 0) {
        return frame_refuse(self, view, result, NULL);
    }
    pb_append_varint(&body, AUTH_OK__EXPIRES_US, self->who.expires_us);
    session_send(self, view->channel, view->corr, RAILGUN__FRAME__BODY_AUTH_OK, buf_span(&body));
    return 0;
}

enum { PING_BYTES_MAX = 64 };

/* Answer a Ping that has waited behind the session's ephemeral messages. */
static void flush_answer(struct session *self, const struct frame_view *view)
{
    LOCAL_BUF(body);
    LOCAL_BUF(error);
    if (self->is_dead) {
        return;
    }
    VIEW_WRITE(&body, pong, .data = ping_view(view->body).data);
    if (self->unreported.error != 0) {
        answer_error_body(&error, self->unreported.error, self->unreported.detail);
        pb_append_bytes(&body, PONG__REFUSED, buf_span(&error));
        self->unreported.error = 0;
    }
    session_send(self, view->channel, view->corr, RAILGUN__FRAME__BODY_PONG, buf_span(&body));
}

static int flush_step(struct session *self, const struct frame_view *view, struct payload *owner)
{
    (void) owner;
    flush_answer(self, view);
    return 0;
}

int handle_ping(struct session *self, const struct frame_view *view, struct payload *owner)
{
    static const struct inlet_kind flush = {.step = flush_step, .late = flush_answer};
    struct ping_view ping;
    if (ping_view_read(view->body, &ping) != 0 || ping.data.size > PING_BYTES_MAX) {
        return ERR_PROTOCOL;
    }
    if (ping.has_patience_ms) {
        conn_allow_silence(self->conn, ping.patience_ms);
    }
    if (ping.flushes) {
        return inlet_take(self, view, owner, &flush);
    }
    LOCAL_BUF(body);
    VIEW_WRITE(&body, pong, .data = ping.data, .clock_ms = bus_clock_ms());
    session_send(self, view->channel, view->corr, RAILGUN__FRAME__BODY_PONG, buf_span(&body));
    return 0;
}

int handle_pong(struct session *self, const struct frame_view *view, struct payload *owner)
{
    (void) owner;
    comeback_on_pong(self, view->body);
    return 0;
}
