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

/* How a frame removes records, in JetStream's terms. */
struct removal_kind {
    bool purges;     /* all records, the oldest ones, or those of some keys */
    bool by_key;     /* or by a filter */
    bool by_offsets; /* a deletion of single messages */
};

static struct removal_kind removal_kind_of(const struct frame_view *view)
{
    if (view->field == FRAME__REMOVE) {
        bool by_offsets = remove_view(view->body).ranges.count != 0;
        return (struct removal_kind){!by_offsets, !by_offsets, by_offsets};
    }
    if (view->field == FRAME__ERASE) {
        struct erase_view erase = erase_view(view->body);
        bool by_key = erase.keys.count != 0 || erase.has_filter;
        return (struct removal_kind){by_key || erase.all, by_key,
                                     erase.ranges.count != 0 || erase.all};
    }
    return (struct removal_kind){.purges = view->field == FRAME__PURGE};
}

/* JetStream purges by subject, which is a Remove by key or filter. Buckets are cleaned that way,
 * although they have deny_delete. In other streams, such a Remove also counts as a deletion. */
static const char *removal_problem(const struct jet_object *config, struct removal_kind kind)
{
    if (jet_flag(config, "deny_purge") && kind.purges) {
        return "the stream has JetStream's setting deny_purge";
    }
    if (jet_flag(config, "deny_delete") &&
        (kind.by_offsets || (kind.by_key && !jet_flag(config, "allow_rollup_hdrs")))) {
        return "the stream has JetStream's setting deny_delete";
    }
    return NULL;
}

int seals_check_frame(struct session *session, const struct frame_view *view)
{
    bool is_ensure = view->field == FRAME__ENSURE;
    bool is_last_step = view->field == FRAME__ERASE && session->is_own_frame; /* removes nothing */
    struct removal_kind kind = removal_kind_of(view);
    /* The NATS gateway has made JetStream's own checks, and a copier follows its source. */
    if ((!is_ensure && !kind.purges && !kind.by_offsets) || is_last_step ||
        session->outlet->serves_jetstream || session->mirror != NULL) {
        return 0;
    }
    /* Purge, Remove and Erase begin with the stream, like an Erasures. */
    const struct catalog_stream *stream = session_stream(
        session, is_ensure ? ensure_view(view->body).name : erasures_view(view->body).stream);
    if (stream == NULL) {
        return 0;
    }
    LOCAL_OBJECT(config);
    jet_settings_read(&config, GATEWAY_STREAM, stream->spec);
    const char *problem = removal_problem(&config, kind);
    if (jet_flag(&config, "sealed") && (!is_ensure || changes_contents(stream, view->body))) {
        problem = JET_STREAM_IS_SEALED;
    }
    return problem != NULL ? frame_refuse(session, view, ERR_DENIED, problem) : 0;
}
