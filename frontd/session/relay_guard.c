/* relay_guard: see the header. Owns nothing. Must let mirrors and restores replace a relay. */
#include "frontd/session/relay_guard.h"

#include "common/base/err.h"
#include "common/base/str.h"
#include "common/gateways/amqp_exchange.h"
#include "common/gateways/amqp_names.h"
#include "common/gateways/amqp_queue.h"
#include "common/wire/client.view.h"
#include "common/wire/message.h"

static bool ends_working_relay(const struct session *session, const Railgun__Delete *what)
{
    const struct catalog_stream *stream = session_stream(session, span_of(what->name));
    if (stream == NULL || what->kind == RAILGUN__KIND__KIND_EXCHANGE) {
        return false;
    }
    struct stream_spec_view spec = stream_spec_view(stream->spec);
    bool is_meant =
        what->kind == RAILGUN__KIND__KIND_GROUP
            ? span_is(span_of(what->group), AMQP_RELAY_GROUP)
            : !what->has_stream_id || span_equal(bytes_of(what->stream_id), uuid_span(&stream->id));
    return is_meant && amqp_is_relay(stream->name, spec.gateway) && spec.frozen == 0 &&
           spec.copy_of.size == 0 && !spec.restoring;
}

/* Find a queue or an exchange that needs the relay. It may borrow from `room`. */
static bool find_user(const struct session *session, struct buf *room,
                      struct amqp_declared *ret_user)
{
    const struct catalog *catalog = session->frontd->catalog;
    WALK_EACH (const struct catalog_stream, each, catalog_walk_streams, catalog) {
        if (span_equal(each->namespace_, session->namespace_) &&
            amqp_queue_read(each->name, each->spec, room, ret_user) &&
            amqp_queue_needs_relay(ret_user)) {
            return true;
        }
    }
    WALK_EACH (const struct catalog_exchange, each, catalog_walk_exchanges, catalog) {
        if (span_equal(each->namespace_, session->namespace_) &&
            amqp_exchange_read(each->name, each->spec, room, ret_user) &&
            amqp_exchange_delays(ret_user)) {
            return true;
        }
    }
    return false;
}

bool relay_guard_allows(struct session *session, const struct frame_view *view,
                        const Railgun__Delete *what)
{
    LOCAL_BUF(room);
    struct amqp_declared user;
    if (session->mirror != NULL || !ends_working_relay(session, what) ||
        !find_user(session, &room, &user)) {
        return true;
    }
    const char *detail =
        STR_FORMAT(400,
                   "the %s '%s' needs it. To delete it anyway, first run: adminctl stream "
                   "freeze " AMQP_RELAY_STREAM,
                   user.is_exchange ? "exchange" : "queue", STR_ESCAPE(200, user.name));
    (void) session_refuse(session, view, ERR_BAD_CONFIG, detail); /* always returns 0 */
    return false;
}
