/* hello: the first frame of a connection, which says who the client is; and Auth, which brings a
 * new credential. */
#include "frontd/rgp/handle.h"

#include "common/base/err.h"
#include "common/base/json.h"
#include "common/base/minmax.h"
#include "common/base/name.h"
#include "common/base/str.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "common/wire/scan.h"

#include "frontd/catalog/peers.h"
#include "frontd/session/auth.h"
#include "frontd/session/away.h"
#include "frontd/session/quotas.h"
#include "frontd/stream/cut_off.h"
#include "frontd/stream/to_logd.h"

enum { PROTOCOL_VERSION = 1, HEARTBEAT_MS_MIN = 100 };

/* Answer Hello with an error and close the connection. */
static int hello_refuse(struct session *self, const struct frame_view *view, int error,
                        const char *detail)
{
    (void) session_refuse(self, view, error, detail);
    conn_finish(self->conn);
    return error;
}

static int hello_check(struct session *self, const struct frame_view *view,
                       const Railgun__Hello *hello)
{
    uint32_t min = hello->has_version_min ? hello->version_min : PROTOCOL_VERSION;
    uint32_t max = hello->has_version_max ? hello->version_max : PROTOCOL_VERSION;
    if (min > PROTOCOL_VERSION || max < PROTOCOL_VERSION) {
        return hello_refuse(self, view, ERR_VERSION, "this server speaks version 1");
    }
    if (hello->namespace_ != NULL && hello->namespace_[0] != 0 &&
        name_check(span_of(hello->namespace_)) != NULL) {
        return hello_refuse(self, view, ERR_BAD_REQUEST, "namespace: no valid name");
    }
    return 0;
}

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

static int hello_login(struct session *self, const struct frame_view *view,
                       const Railgun__Hello *hello)
{
    const char *detail = NULL;
    int result = auth_greet(self, hello, &detail);
    if (result == 0 && (detail = away_refusal(self->frontd->away, self)) != NULL) {
        result = ERR_GOING_AWAY;
    }
    if (result == 0) {
        self->drops_copies = hello->drops_copies;
        hello_remember(self, span_of(hello->client != NULL ? hello->client : ""));
        session_set_namespace(self, hello->namespace_);
        result = quotas_enter(self->frontd->quotas, self);
        detail = "the namespace has as many connections as its quota allows";
    }
    if (result != 0 && result != ERR_AGAIN) {
        (void) hello_refuse(self, view, result, detail);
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
    char server[] = "railgun " RAILGUN_VERSION;
    struct uuid session = uuid_random();
    struct uuid cluster = frontd->cluster;
    Railgun__HelloOk ok = RAILGUN__HELLO_OK__INIT;
    ok.has_version = true;
    ok.version = PROTOCOL_VERSION;
    ok.server = server;
    ok.has_heartbeat_ms = true;
    ok.heartbeat_ms = heartbeat_ms;
    ok.has_session = true;
    ok.session = (ProtobufCBinaryData){sizeof(session.bytes), session.bytes};
    ok.has_publish_window = true;
    ok.publish_window = quotas_publish_window(self);
    ok.publish_rate = quotas_publish_rate(self);
    ok.has_publish_rate = ok.publish_rate != 0;
    ok.has_frame_max = true;
    ok.frame_max = settings->frame_bytes_max;
    ok.has_record_max = true;
    ok.record_max = settings->record_bytes_max;
    ok.has_batch_max = true;
    ok.batch_max = settings->batch_bytes_max;
    ok.has_batch_records_max = true;
    ok.batch_records_max = (uint32_t) settings->batch_records_max;
    ok.has_channels_max = true;
    ok.channels_max = (uint32_t) settings->channels_max;
    if (!uuid_is_nil(&cluster)) {
        ok.has_cluster = true;
        ok.cluster = (ProtobufCBinaryData){sizeof(cluster.bytes), cluster.bytes};
        ok.has_node = true;
        ok.node = frontd->node;
    }
    ok.user = self->who.user;
    ok.has_expires_us = self->who.expires_us != 0;
    ok.expires_us = self->who.expires_us;
    ok.n_peers = frontd->peers->count;
    ok.peers = frontd->peers->pointers;
    ok.has_takes_filters = ok.takes_filters = true;
    ok.has_takes_numbers = true;
    ok.takes_numbers = to_logd_has_replicas(frontd->logd);
    ok.has_reached = reached != 0;
    ok.reached = reached;
    LOCAL_BUF(body);
    scan_pack(&body, &ok.base);
    session_send(self, view->channel, view->corr, RAILGUN__FRAME__BODY_HELLO_OK, buf_span(&body));
}

int handle_hello(struct session *self, const struct frame_view *view, struct payload *owner)
{
    LOCAL_MESSAGE(Railgun__Hello, hello);
    (void) owner;
    if (conn_state(self->conn) != CONN_CONNECTED) {
        return session_refuse(self, view, ERR_BAD_REQUEST, "Hello was sent before");
    }
    int result = SCAN_UNPACK(view->body, railgun__hello, &hello);
    if (result != 0) {
        return result;
    }
    result = hello_check(self, view, hello);
    if (result == 0) {
        result = hello_login(self, view, hello);
    }
    uint32_t heartbeat_ms = hello_heartbeat_ms(self->frontd->settings, hello);
    uint32_t reached =
        result == 0 ? cut_off_count_reached(self, hello->streams, hello->n_streams) : 0;
    if (result != 0) {
        return result == ERR_AGAIN ? ERR_AGAIN : 0; /* other errors were answered */
    }
    conn_greeted(self->conn, heartbeat_ms);
    hello_answer(self, view, heartbeat_ms, reached);
    if (self->frontd->is_draining) {
        session_drain(self, self->frontd->settings->drain_grace_ms);
    }
    return 0;
}

int handle_auth(struct session *self, const struct frame_view *view, struct payload *owner)
{
    LOCAL_MESSAGE(Railgun__Auth, credential);
    LOCAL_BUF(body);
    (void) owner;
    int result = SCAN_UNPACK(view->body, railgun__auth, &credential);
    if (result != 0) {
        return result;
    }
    result = auth_renew(self, credential);
    if (result != 0) {
        return session_refuse(self, view, result, NULL);
    }
    pb_append_varint(&body, AUTH_OK__EXPIRES_US, self->who.expires_us);
    session_send(self, view->channel, view->corr, RAILGUN__FRAME__BODY_AUTH_OK, buf_span(&body));
    return 0;
}
