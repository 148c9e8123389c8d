/* mirrors: see the header. Owns nothing. */
#include "frontd/session/mirrors.h"

#include "common/base/err.h"
#include "common/gateways/kafka_txn.h"
#include "common/wire/catalog.view.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/mirror.h"

#include "frontd/catalog/kinds.h"
#include "frontd/session/auth.h"

enum { MIRRORS_MAX = 100 }; /* each is a process on every node, and all must fit into one frame */
_Static_assert(ENSURE__NAME == DESCRIBE__NAME && DELETE__NAME == DESCRIBE__NAME &&
                   ENSURE__KIND == DESCRIBE__KIND && DELETE__KIND == DESCRIBE__KIND,
               "describe_view reads all three");

static const struct catalog_stream *next_mirror(const struct catalog *catalog, size_t *cursor)
{
    return catalog_walk_kind(catalog, STREAMS_OF_MIRRORS, cursor);
}

/* It also differs after the mirror was deleted and created again. */
static uint64_t version_of(const struct catalog_stream *mirror)
{
    return mirror->created_us + mirror->version;
}

/* A copier with an old address or secret must not report on the new ones. */
static bool is_current_copier(struct session *session)
{
    LOCAL_BUF(name);
    buf_printf(&name, MIRROR_PREFIX "%s", session->mirror);
    const struct catalog_stream *mirror = session_stream(session, buf_span(&name));
    if (mirror != NULL && mirror->is_mirror && session->mirror_version == 0) {
        session->mirror_version = version_of(mirror);
    }
    return mirror != NULL && session->mirror_version == version_of(mirror);
}

/* Is this a change that the copier needs for its own copies? */
static bool is_own_change(const struct session *session, const struct frame_view *view)
{
    bool is_copy = view->field == FRAME__COPY;
    struct copy_view copy = copy_view(is_copy ? view->body : span_of(""));
    struct describe_view head = describe_view(is_copy ? span_of("") : view->body);
    const struct catalog_stream *stream =
        session_stream(session, is_copy ? copy.stream : head.name);
    struct span owner = stream == NULL      ? span_of("")
                        : stream->is_mirror ? mirror_name(stream->name)
                                            : stream_spec_view(stream->spec).copy_of;
    if (is_copy) { /* for a stream that is no copy, logd takes only the report of a split */
        return !copy.has_skip && (owner.size == 0 || span_is(owner, session->mirror));
    }
    if (view->field == FRAME__ENSURE && head.kind == RAILGUN__KIND__KIND_STREAM) {
        struct span wanted = ensure_view(view->body).stream; /* raftd checks whose stream it is */
        return span_is(stream_spec_view(wanted).copy_of, session->mirror);
    }
    if (view->field == FRAME__ENSURE && head.kind == RAILGUN__KIND__KIND_EXCHANGE) {
        struct ensure_view ensure = ensure_view(view->body);
        struct exchange_spec_view wanted = exchange_spec_view(ensure.exchange);
        return wanted.gateway.size + wanted.bindings.size + ensure.binding_change.size != 0 &&
               !wanted.has_max_topics && !wanted.has_max_fanout; /* only the routes to its copies */
    }
    if (view->field == FRAME__DELETE && head.kind == RAILGUN__KIND__KIND_STREAM) {
        struct delete_view ask = delete_view(view->body); /* to copy it anew; the same check */
        return span_is(ask.copy_of, session->mirror) && !ask.now;
    }
    return (view->field == FRAME__ENSURE || view->field == FRAME__DELETE) &&
           head.kind == RAILGUN__KIND__KIND_GROUP && span_is(owner, session->mirror);
}

/* Is this an erasure of one of the copier's copies that removes no record? */
static bool is_own_erasure(const struct session *session, const struct frame_view *view)
{
    if (view->field != FRAME__ERASE) {
        return false;
    }
    struct erase_view ask = erase_view(view->body);
    const struct catalog_stream *stream = session_stream(session, ask.stream);
    return stream != NULL && span_is(stream_spec_view(stream->spec).copy_of, session->mirror) &&
           ask.ranges.count + ask.keys.count == 0 && !ask.has_filter && !ask.all;
}

/* Is this a change with which the copier brings the outcomes of Kafka's transactions? */
static bool brings_outcomes(const struct session *session, const struct frame_view *view)
{
    if (view->field == FRAME__TRANSACT) {
        struct transact_view ask = transact_view(view->body);
        return ask.op == RAILGUN__TRANSACT__OP__COMMIT && ask.stream.size != 0 &&
               transaction_view(ask.transaction).number == KAFKA_TXN_ELSEWHERE;
    }
    if (view->field == FRAME__ENSURE) {
        LOCAL_BUF(create);
        kafka_txn_put_ensure(&create);
        return span_equal(view->body, buf_span(&create));
    }
    const struct catalog_stream *table = session_stream(session, span_of(KAFKA_TXN_TABLE));
    return view->field == FRAME__PUBLISH && table != NULL &&
           stream_spec_view(table->spec).per_key == 1 &&
           span_is(publish_view(view->body).stream, KAFKA_TXN_TABLE);
}

/* Does the frame delete a group that a mirror copies? A promotion would then lack the group's
 * position, and a consumer could take its name. */
static bool deletes_copied_group(const struct session *session, const struct frame_view *view,
                                 const struct catalog_stream *stream)
{
    struct span name = view->field == FRAME__DELETE ? delete_view(view->body).group : span_of("");
    const struct catalog_group *group = catalog_find_group(session->frontd->catalog, stream, name);
    return group != NULL && group_spec_view(group->spec).copied;
}

int mirrors_check_frame(struct session *session, const struct frame_view *view)
{
    if (session->mirror == NULL) {
        struct span name = describe_view(view->body).name; /* they begin like a Describe */
        const struct catalog_stream *stream = session_stream(session, name);
        if (deletes_copied_group(session, view, stream)) {
            return auth_refuse(session, view, NULL,
                               "a mirror copies this group: delete the original");
        }
        bool is_mirror = stream != NULL && stream->is_mirror;
        return is_mirror ? auth_require_verb(session, view, ACCESS_OPERATE) : 0;
    }
    bool is_current = is_current_copier(session);
    if (view->field == FRAME__PING || view->field == FRAME__PONG || view->field == FRAME__LIST ||
        view->field == FRAME__DESCRIBE || view->field == FRAME__READ ||
        view->field == FRAME__READ_STATE || view->field == FRAME__ERASURES) {
        return 0;
    }
    if (!is_current) {
        return frame_refuse(session, view, ERR_FENCED, "the mirror was changed or deleted");
    }
    if (is_own_change(session, view) || is_own_erasure(session, view) ||
        brings_outcomes(session, view)) {
        return 0;
    }
    return auth_refuse(session, view, NULL, "a copier changes only its own copies");
}

int mirrors_check_ensure(struct session *session, const struct frame_view *view,
                         const Railgun__Ensure *ensure)
{
    const Railgun__StreamSpec *spec = ensure->stream;
    if ((spec == NULL || (spec->mirror == NULL && spec->copy_of == NULL && !spec->has_frozen)) &&
        (ensure->group_spec == NULL || !ensure->group_spec->copied)) {
        return 0;
    }
    if (auth_require_verb(session, view, ACCESS_OPERATE) != 0) {
        return FRAME_ANSWERED;
    }
    bool is_new = spec != NULL && spec->mirror != NULL &&
                  session_stream(session, span_of_field(ensure->name)) == NULL;
    size_t count = is_new && session->plan != NULL ? session->plan->mirrors++ : 0;
    for (size_t at = 0; is_new && next_mirror(session->frontd->catalog, &at) != NULL;) {
        count++;
    }
    return count < MIRRORS_MAX ? 0 : frame_refuse(session, view, ERR_QUOTA, "100 mirrors exist");
}

void mirrors_append(const struct catalog *catalog, struct buf *out)
{
    WALK_EACH (const struct catalog_stream, stream, next_mirror, catalog) {
        struct mirror_spec_view spec = mirror_spec_view(stream_spec_view(stream->spec).mirror);
        spec.secret = catalog_stream_view(stream->message).mirror_secret;
        if (!stream_spec_view(stream->spec).restoring && !catalog_mode(catalog)->is_on_hold) {
            VIEW_WRITE(out, push_page,
                       WITH_MESSAGE(mirrors, mirror_entry, .namespace_ = stream->namespace_,
                                    .name = mirror_name(stream->name),
                                    .version = version_of(stream), .spec_view = &spec));
        }
    }
}
