/* queue_rights: see the header. Owns nothing. Must not refuse a route that is stored already,
 * because programs ensure the same at each start. */
#include "frontd/session/queue_rights.h"

#include "common/base/err.h"
#include "common/base/str.h"
#include "common/gateways/amqp_binding.h"
#include "common/gateways/amqp_exchange.h"
#include "common/gateways/amqp_names.h"
#include "common/gateways/amqp_queue.h"
#include "common/gateways/gateway_state.h"
#include "common/gateways/kafka_share.h"
#include "common/wire/client.view.h"
#include "common/wire/scan.h"
#include "common/wire/settings.h"

#include "frontd/catalog/peers.h"
#include "frontd/catalog/to_raftd.h"
#include "frontd/session/auth.h"
#include "frontd/session/named_rules.h"
#include "frontd/session/spec_rights.h"

#define NAME_IS_TAKEN "an ordinary stream has this name, which AMQP needs: use another vhost"

/* --- the level --- */

static bool lacks_level(const struct session *session, struct span body)
{
    if (catalog_mode(session->frontd->catalog)->level >= CLUSTER_LEVEL_QUEUES) {
        return false;
    }
    struct ensure_view ensure = ensure_view(body);
    struct stream_spec_view stream = stream_spec_view(ensure.stream);
    struct group_spec_view group = group_spec_view(ensure.group_spec);
    struct dlq_spec_view dlq = dlq_spec_view(group.dlq);
    struct exchange_spec_view exchange = exchange_spec_view(ensure.exchange);
    const struct gateway_state state = {.settings =
                                            ensure.has_stream ? stream.gateway : group.gateway};
    return ensure.has_unchanged_since || stream.queue || stream.transient || group.queue ||
           dlq.ready_below != 0 ||
           stream.bindings.size + dlq.note.size + exchange.gateway.size + exchange.bindings.size !=
               0 ||
           gateway_state_needs_fields(&state);
}

int queue_rights_raise_level(struct session *session, struct span ensure)
{
    const struct frontd *frontd = session->frontd;
    bool rises = catalog_is_known(frontd->catalog) && frontd->peers->node_count <= 1 &&
                 lacks_level(session, ensure) &&
                 ensure_view(ensure).mode != RAILGUN__ENSURE__MODE__MODE_CHECK;
    return rises && to_raftd_raise_level(frontd->raftd, CLUSTER_LEVEL_QUEUES) == ERR_AGAIN
               ? ERR_AGAIN
               : 0;
}

/* --- routes --- */

struct check {
    struct session *session;
    const struct frame_view *view;
    struct span name; /* of the stream or exchange */
    bool is_servers_own;
};

/* These two return false. */
static bool refuse(const struct check *self, const char *field, const char *reason)
{
    return session_refuse(self->session, self->view, ERR_BAD_CONFIG,
                          STR_FORMAT(512, "%s: %s", field, reason)) != 0;
}

static bool deny(const struct check *self, const char *what, struct span exchange)
{
    return session_refuse(
               self->session, self->view, ERR_DENIED,
               STR_FORMAT(512, "%s for the exchange '%s'", what, STR_ESCAPE(300, exchange))) != 0;
}

static bool allow(const struct check *self, enum access_verb verb, enum rules_kind kind,
                  const char *group)
{
    return auth_allows_wish(self->session, self->view,
                            &(struct rules_wish){verb, kind, self->name, span_of(group)});
}

static bool allow_bindings(const struct check *self, enum rules_kind kind, struct span stored,
                           struct span wanted)
{
    LOCAL_BUF(all);
    LOCAL_BUF(room);
    if (wanted.size == 0 || wanted.size > SPEC_STREAM_BINDINGS_LIMIT ||
        span_equal(stored, wanted)) {
        return true; /* raftd refuses a long text */
    }
    if (!amqp_bindings_check(wanted, &room)) {
        return refuse(self, "bindings", buf_text(&room));
    }
    buf_set(&all, stored);
    if (!amqp_bindings_add(&all, wanted)) {
        return true;
    }
    struct span added = span_after(buf_span(&all), stored.size);
    for (struct amqp_binding binding; amqp_binding_next(&added, &room, &binding);) {
        if (!auth_allows_foreign(self->session, ACCESS_CONSUME, RULES_EXCHANGE, binding.source)) {
            return deny(self, "bindings: this needs consume", binding.source);
        }
    }
    return allow(self, ACCESS_PUB, kind, "");
}

static bool has_mark(const struct catalog_stream *stream)
{
    return amqp_relay_is_marked(stream_spec_view(stream->spec).gateway);
}

/* Only a new stream gets the relay's mark, because clients may have written to another. */
static bool allow_mark(const struct check *self, const struct catalog_stream *stream,
                       struct span gateway)
{
    bool is_marked = amqp_relay_is_marked(gateway);
    if (stream == NULL) {
        return !is_marked || self->is_servers_own ||
               auth_allows(self->session, self->view, ACCESS_OPERATE);
    }
    return is_marked == has_mark(stream) ||
           (is_marked ? refuse(self, STR_ESCAPE(256, self->name), NAME_IS_TAKEN)
                      : refuse(self, "gateway", "it must keep the line " AMQP_RELAY_MARK));
}

static bool allow_stream(const struct check *self, struct stream_spec_view wanted)
{
    const struct catalog_stream *stream = session_stream(self->session, self->name);
    if (wanted.has_gateway && !allow_mark(self, stream, wanted.gateway)) {
        return false;
    }
    if ((amqp_relay_is_marked(wanted.gateway) ||
         named_rules_is_relay(named_rules_of(self->session), self->name)) &&
        (wanted.queue || wanted.bindings.size + wanted.subjects.size != 0)) {
        return auth_deny(self->session, self->view, NULL, RELAY_IS_CLOSED);
    }
    return self->is_servers_own ||
           allow_bindings(self, RULES_STREAM,
                          stream != NULL ? stream_spec_view(stream->spec).bindings : span_of(""),
                          wanted.bindings);
}

static bool allow_alternate(const struct check *self, struct span stored_spec,
                            struct span wanted_spec)
{
    LOCAL_BUF(stored_room);
    LOCAL_BUF(wanted_room);
    LOCAL_BUF(problem);
    struct amqp_declared stored;
    struct amqp_declared wanted;
    if (!amqp_exchange_read(self->name, wanted_spec, &wanted_room, &wanted)) {
        return refuse(self, "gateway", "it needs a line such as amqp.type=topic");
    }
    wanted.vhost = self->session->namespace_;
    if (!amqp_exchange_check(&wanted, &problem)) {
        return refuse(self, "gateway", STR_ESCAPE(400, buf_span(&problem)));
    }
    struct span target = amqp_exchange_alternate(&wanted);
    struct span before = amqp_exchange_read(self->name, stored_spec, &stored_room, &stored)
                             ? amqp_exchange_alternate(&stored)
                             : (struct span){0};
    if (target.data == NULL || (before.data != NULL && span_equal(before, target))) {
        return true;
    }
    return allow(self, ACCESS_CONSUME, RULES_EXCHANGE, "") &&
           (auth_allows_dead_letters(self->session, target, false, span_of("")) ||
            deny(self, "alternate-exchange: this needs pub", target));
}

static bool allow_exchange(const struct check *self, struct span spec)
{
    const struct catalog_exchange *exchange = catalog_find_exchange(
        self->session->frontd->catalog, self->session->namespace_, self->name);
    struct span stored = exchange != NULL ? exchange->spec : span_of("");
    struct exchange_spec_view wanted = exchange_spec_view(spec);
    return allow_bindings(self, RULES_EXCHANGE, exchange_spec_view(stored).bindings,
                          wanted.bindings) &&
           (wanted.gateway.size == 0 || wanted.gateway.size > SPEC_EXCHANGE_GATEWAY_LIMIT ||
            allow_alternate(self, stored, spec));
}

/* raftd takes a note only for the group of a queue. */
static bool allow_note(const struct check *self, struct span text)
{
    LOCAL_BUF(room);
    struct amqp_note note;
    if (text.size > SPEC_GROUP_DLQ_NOTE_LIMIT || !amqp_note_read(text, &room, &note)) {
        return refuse(self, "dlq.note",
                      "with the stream " AMQP_RELAY_STREAM
                      ", it must be `queue=NAME exchange=NAME [key=KEY]`");
    }
    const struct catalog_stream *relay = session_stream(self->session, span_of(AMQP_RELAY_STREAM));
    if (relay != NULL && !has_mark(relay)) {
        return refuse(self, AMQP_RELAY_STREAM, NAME_IS_TAKEN);
    }
    /* or raftd would make an ordinary stream of that name */
    if (relay == NULL && !auth_allows(self->session, self->view, ACCESS_OPERATE)) {
        return false;
    }
    return allow(self, ACCESS_CONSUME, RULES_STREAM, AMQP_GROUP) &&
           (auth_allows_dead_letters(self->session, note.exchange, note.key.data != NULL,
                                     note.key) ||
            deny(self, "dlq.note: this needs pub", note.exchange));
}

bool queue_rights_feeds_relay(const struct session *session, struct span stream, struct span note)
{
    return (note.size != 0 && span_is(stream, AMQP_RELAY_STREAM)) ||
           named_rules_is_relay(named_rules_of(session), stream);
}

/* Two requests may cross, so the stream and the note come only together. */
static bool allow_dead_letters(const struct check *self, struct dlq_spec_view stored,
                               struct dlq_spec_view wanted)
{
    if (wanted.has_note && !wanted.has_stream) {
        return refuse(self, "dlq.note", "give dlq.stream, too");
    }
    if (!queue_rights_feeds_relay(self->session, wanted.stream, wanted.note)) {
        return true;
    }
    if (wanted.note.size == 0 || !span_is(wanted.stream, AMQP_RELAY_STREAM)) {
        return auth_deny(
            self->session, self->view, NULL,
            "dlq.stream: that stream takes only the dead letters of a queue with dlq.note");
    }
    return (span_equal(stored.stream, wanted.stream) && span_equal(stored.note, wanted.note)) ||
           allow_note(self, wanted.note);
}

static bool allow_group(const struct check *self, struct span name, struct group_spec_view wanted)
{
    const struct catalog_stream *stream = session_stream(self->session, self->name);
    const struct catalog_group *group =
        stream != NULL ? catalog_find_group(self->session->frontd->catalog, stream, name) : NULL;
    struct group_spec_view stored = group_spec_view(group != NULL ? group->spec : span_of(""));
    if (self->is_servers_own && !kafka_is_share_group(wanted.gateway)) {
        return true;
    }
    bool ends_sooner =
        group != NULL && wanted.inactive_ttl_ms != 0 &&
        (stored.inactive_ttl_ms == 0 || wanted.inactive_ttl_ms < stored.inactive_ttl_ms);
    return (!ends_sooner || queue_rights_allow_end(self->session, self->view, self->name, name)) &&
           allow_dead_letters(self, dlq_spec_view(stored.dlq), dlq_spec_view(wanted.dlq));
}

bool queue_rights_allow_ensure(struct session *session, const struct frame_view *view,
                               const Railgun__Ensure *ensure)
{
    LOCAL_SECRET(body); /* as raftd will read it: the frame may have a field twice */
    scan_pack(&body, &ensure->base);
    struct ensure_view wanted = ensure_view(buf_span(&body));
    const struct check check = {session, view, wanted.name,
                                session->mirror != NULL ||
                                    session_is_marked(session, view->corr, SESSION_CORR_OWN)};
    if (lacks_level(session, buf_span(&body)) &&
        !spec_rights_allow_level(session, view, CLUSTER_LEVEL_QUEUES, "a queue or a binding")) {
        return false;
    }
    if (wanted.kind == RAILGUN__KIND__KIND_EXCHANGE) {
        return check.is_servers_own || allow_exchange(&check, wanted.exchange);
    }
    return wanted.kind == RAILGUN__KIND__KIND_GROUP
               ? allow_group(&check, wanted.group, group_spec_view(wanted.group_spec))
               : allow_stream(&check, stream_spec_view(wanted.stream));
}

bool queue_rights_allow_end(struct session *session, const struct frame_view *view,
                            struct span stream, struct span group)
{
    const struct catalog_stream *found =
        span_is(group, AMQP_GROUP) ? session_stream(session, stream) : NULL;
    return found == NULL || !stream_spec_view(found->spec).queue ||
           auth_allows_wish(session, view,
                            &(struct rules_wish){ACCESS_MANAGE, RULES_STREAM, stream, {0}});
}
