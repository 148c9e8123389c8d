/* relay_guard: see the header. Owns nothing. Must let mirrors and restores replace a relay. */
#include "frontd/session/relay_guard.h"

#include "common/base/err.h"
#include "common/gateways/amqp_names.h"
#include "common/gateways/amqp_queue.h"
#include "common/wire/client.view.h"
#include "common/wire/message.h"

#include "frontd/session/named_rules.h"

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

int relay_guard_check(struct session *session, const struct frame_view *view,
                      const Railgun__Delete *what)
{
    static const char detail[] = "the queues of this vhost need it. First delete them, or run: "
                                 "adminctl stream freeze " AMQP_RELAY_STREAM;
    bool is_replaced = what->allow_data_loss && what->has_stream_id && /* by `store take-over` */
                       (session->who.verbs & ACCESS_ROOT) != 0;
    if (session->mirror != NULL || is_replaced || !ends_working_relay(session, what) ||
        !named_rules_have_queues(named_rules_of(session))) {
        return 0;
    }
    return frame_refuse(session, view, ERR_BAD_CONFIG, detail);
}
