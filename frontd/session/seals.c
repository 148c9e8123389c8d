/* seals: see the header. Owns nothing. */
#include "frontd/session/seals.h"

#include "common/base/err.h"
#include "common/gateways/jet_seal.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"

/* Is a field given, with another value than it has? */
#define CHANGES(field) (wanted.has_##field && wanted.field != stored.field)

/* Would the Ensure let the stream remove records by itself, or add some? */
static bool changes_contents(const struct catalog_stream *stream, struct span body)
{
    struct ensure_view ensure = ensure_view(body);
    struct stream_spec_view wanted = stream_spec_view(ensure.stream);
    struct stream_spec_view stored = stream_spec_view(stream->spec);
    return ensure.kind == RAILGUN__KIND__KIND_STREAM && !stored.restoring &&
           ensure.mode != RAILGUN__ENSURE__MODE__MODE_CREATE_ONLY &&
           (CHANGES(max_age_ms) || CHANGES(max_bytes) || CHANGES(max_records) || CHANGES(per_key) ||
            CHANGES(retention) || CHANGES(remove_acked) || CHANGES(table) ||
            CHANGES(compact_after_ms) || CHANGES(tombstone_ms) || CHANGES(timers));
}

/* JetStream purges by subject, which is a Remove by key or filter. Buckets are cleaned that way,
 * although they have deny_delete. In other streams, such a Remove also counts as a deletion. */
static const char *removal_problem(const struct jet_object *config, const struct frame_view *view)
{
    bool is_remove = view->field == FRAME__REMOVE;
    bool names_offsets = is_remove && remove_view(view->body).ranges.count != 0;
    if (jet_flag(config, "deny_purge") && !names_offsets) {
        return "the stream has JetStream's setting deny_purge";
    }
    if (jet_flag(config, "deny_delete") && is_remove &&
        (names_offsets || !jet_flag(config, "allow_rollup_hdrs"))) {
        return "the stream has JetStream's setting deny_delete";
    }
    return NULL;
}

int seals_check_frame(struct session *session, const struct frame_view *view)
{
    bool is_ensure = view->field == FRAME__ENSURE;
    /* The NATS gateway has made JetStream's own checks, and a copier follows its source. */
    if ((!is_ensure && view->field != FRAME__PURGE && view->field != FRAME__REMOVE) ||
        session->outlet->serves_jetstream || session->mirror != NULL) {
        return 0;
    }
    const struct catalog_stream *stream =
        session_stream(session, is_ensure                     ? ensure_view(view->body).name
                                : view->field == FRAME__PURGE ? purge_view(view->body).stream
                                                              : remove_view(view->body).stream);
    if (stream == NULL) {
        return 0;
    }
    LOCAL_OBJECT(config);
    jet_settings_read(&config, GATEWAY_STREAM, stream->spec);
    const char *problem = is_ensure ? NULL : removal_problem(&config, view);
    if (jet_flag(&config, "sealed") && (!is_ensure || changes_contents(stream, view->body))) {
        problem = JET_STREAM_IS_SEALED;
    }
    return problem != NULL ? frame_refuse(session, view, ERR_DENIED, problem) : 0;
}
