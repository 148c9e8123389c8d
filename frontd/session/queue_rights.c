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
#include "common/wire/bindings.h"
#include "common/wire/client.view.h"
#include "common/wire/scan.h"
#include "common/wire/settings.h"

#include "frontd/session/auth.h"
#include "frontd/session/named_rules.h"

#define NAME_IS_TAKEN "an ordinary stream has this name, which AMQP needs: use another vhost"

/* The Ensure that is being checked. All checks in this file return 0 or FRAME_ANSWERED. */
struct check {
    struct session *session;
    const struct frame_view *view;
    struct span name; /* of the stream or exchange */
    bool is_servers_own;
    struct span added; /* by its BindingChange */
};

static int refuse(const struct check *self, const char *field, const char *reason)
{
    return frame_refuse(self->session, self->view, ERR_BAD_CONFIG,
                        STR_FORMAT(512, "%s: %s", field, reason));
}

static int deny(const struct check *self, const char *what, struct span exchange)
{
    return frame_refuse(
        self->session, self->view, ERR_DENIED,
        STR_FORMAT(512, "%s for the exchange '%s'", what, STR_ESCAPE(300, exchange)));
}

static int require(const struct check *self, enum access_verb verb, enum rules_kind kind,
                   const char *group)
{
    return auth_require(self->session, self->view,
                        &(struct rules_wish){verb, kind, self->name, span_of(group)});
}

/* Check valid lines that are to be added. */
static int check_added(const struct check *self, enum rules_kind kind, struct span added)
{
    LOCAL_BUF(room);
    for (struct amqp_binding binding; amqp_binding_next(&added, &room, &binding);) {
        if (!auth_allows_foreign(self->session, ACCESS_CONSUME, RULES_EXCHANGE, binding.source)) {
            return deny(self, "bindings: this needs consume", binding.source);
        }
    }
    return require(self, ACCESS_PUB, kind, "");
}

/* `whole` is the spec's field `bindings`. raftd refuses a request that has a BindingChange, too. */
static int check_bindings(const struct check *self, enum rules_kind kind, struct line_set *stored,
                          struct span whole)
{
    LOCAL_BUF(all);
    LOCAL_BUF(problem);
    struct span wanted = self->added.size != 0 ? self->added : whole;
    if (wanted.size == 0 || wanted.size > BINDINGS_REQUEST_MAX) {
        return 0; /* raftd refuses a long text */
    }
    buf_set(&all, line_set_text(self->added.size != 0 ? NULL : stored));
    size_t stored_size = all.size;
    if (span_equal(buf_span(&all), wanted)) {
        return 0;
    }
    if (!amqp_bindings_check(wanted, &problem)) {
        return refuse(self, "bindings", buf_text(&problem));
    }
    return amqp_bindings_add(&all, wanted)
               ? check_added(self, kind, span_after(buf_span(&all), stored_size))
               : 0;
}

static bool has_mark(const struct catalog_stream *stream)
{
    return amqp_relay_is_marked(stream_spec_view(stream->spec).gateway);
}

/* Only a new stream gets the relay's mark, because clients may have written to another. */
static int check_mark(const struct check *self, const struct catalog_stream *stream,
                      struct span gateway)
{
    bool is_marked = amqp_relay_is_marked(gateway);
    if (stream == NULL) {
        bool needs_operator = is_marked && !self->is_servers_own;
        return needs_operator ? auth_require_verb(self->session, self->view, ACCESS_OPERATE) : 0;
    }
    if (is_marked == has_mark(stream)) {
        return 0;
    }
    return is_marked ? refuse(self, STR_ESCAPE(256, self->name), NAME_IS_TAKEN)
                     : refuse(self, "gateway", "it must keep the line " AMQP_RELAY_MARK);
}

static int check_stream(const struct check *self, struct stream_spec_view wanted)
{
    const struct catalog_stream *stream = session_stream(self->session, self->name);
    if (wanted.has_gateway && check_mark(self, stream, wanted.gateway) != 0) {
        return FRAME_ANSWERED;
    }
    if ((amqp_relay_is_marked(wanted.gateway) ||
         named_rules_is_relay(named_rules_of(self->session), self->name)) &&
        (wanted.queue || wanted.bindings.size + self->added.size + wanted.subjects.size != 0)) {
        return auth_refuse(self->session, self->view, NULL, RELAY_IS_CLOSED);
    }
    struct line_set *stored = stream != NULL ? stream->bindings : NULL;
    return self->is_servers_own ? 0 : check_bindings(self, RULES_STREAM, stored, wanted.bindings);
}

static int check_alternate(const struct check *self, struct span stored_spec,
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
        return 0;
    }
    if (require(self, ACCESS_CONSUME, RULES_EXCHANGE, "") != 0) {
        return FRAME_ANSWERED;
    }
    bool may_publish = auth_allows_dead_letters(self->session, target, false, span_of(""));
    return may_publish ? 0 : deny(self, "alternate-exchange: this needs pub", target);
}

/* A frontd of release 0.5.0 would drop the messages of a hashing or random exchange. */
static int check_level(const struct check *self, struct span spec)
{
    LOCAL_BUF(room);
    struct amqp_declared exchange;
    if (catalog_has_level(self->session->frontd->catalog, CLUSTER_LEVEL_SEVEN) ||
        !amqp_exchange_read(self->name, spec, &room, &exchange) ||
        !amqp_matching_chooses_one(amqp_exchange_matching(&exchange))) {
        return 0;
    }
    return frame_refuse(self->session, self->view, ERR_UNSUPPORTED,
                        "a hashing or random exchange " NEEDS_UPGRADE);
}

static int check_exchange(const struct check *self, struct span spec)
{
    const struct catalog_exchange *exchange = catalog_find_exchange(
        self->session->frontd->catalog, self->session->namespace_, self->name);
    struct span stored = exchange != NULL ? exchange->spec : span_of("");
    struct exchange_spec_view wanted = exchange_spec_view(spec);
    int result = check_bindings(self, RULES_EXCHANGE, exchange != NULL ? exchange->bindings : NULL,
                                wanted.bindings);
    if (result != 0 || wanted.gateway.size == 0 ||
        wanted.gateway.size > SPEC_EXCHANGE_GATEWAY_LIMIT) {
        return result;
    }
    return check_alternate(self, stored, spec);
}

/* raftd takes a note only for the group of a queue. */
static int check_note(const struct check *self, struct span text)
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
    if ((relay == NULL && auth_require_verb(self->session, self->view, ACCESS_OPERATE) != 0) ||
        require(self, ACCESS_CONSUME, RULES_STREAM, AMQP_GROUP) != 0) {
        return FRAME_ANSWERED;
    }
    bool may_publish =
        auth_allows_dead_letters(self->session, note.exchange, note.key.data != NULL, note.key);
    return may_publish ? 0 : deny(self, "dlq.note: this needs pub", note.exchange);
}

bool queue_rights_feeds_relay(const struct session *session, struct span stream, struct span note)
{
    return (note.size != 0 && span_is(stream, AMQP_RELAY_STREAM)) ||
           named_rules_is_relay(named_rules_of(session), stream);
}

/* Two requests may cross, so the stream and the note come only together. */
static int check_dead_letters(const struct check *self, struct dlq_spec_view stored,
                              struct dlq_spec_view wanted)
{
    if (wanted.has_note && !wanted.has_stream) {
        return refuse(self, "dlq.note", "give dlq.stream, too");
    }
    if (!queue_rights_feeds_relay(self->session, wanted.stream, wanted.note)) {
        return 0;
    }
    if (wanted.note.size == 0 || !span_is(wanted.stream, AMQP_RELAY_STREAM)) {
        return auth_refuse(
            self->session, self->view, NULL,
            "dlq.stream: that stream takes only the dead letters of a queue with dlq.note");
    }
    bool is_stored =
        span_equal(stored.stream, wanted.stream) && span_equal(stored.note, wanted.note);
    return is_stored ? 0 : check_note(self, wanted.note);
}

static int check_group(const struct check *self, struct span name, struct group_spec_view wanted)
{
    const struct catalog_stream *stream = session_stream(self->session, self->name);
    const struct catalog_group *group =
        catalog_find_group(self->session->frontd->catalog, stream, name);
    struct group_spec_view stored = group_spec_view(group != NULL ? group->spec : span_of(""));
    if (self->is_servers_own && !kafka_is_share_group(wanted.gateway)) {
        return 0;
    }
    bool ends_sooner =
        group != NULL && wanted.inactive_ttl_ms != 0 &&
        (stored.inactive_ttl_ms == 0 || wanted.inactive_ttl_ms < stored.inactive_ttl_ms);
    if (ends_sooner && queue_rights_check_end(self->session, self->view, self->name, name) != 0) {
        return FRAME_ANSWERED;
    }
    return check_dead_letters(self, dlq_spec_view(stored.dlq), dlq_spec_view(wanted.dlq));
}

int queue_rights_check_ensure(struct session *session, const struct frame_view *view,
                              const Railgun__Ensure *ensure)
{
    LOCAL_SECRET(body); /* as raftd will read it: the frame may have a field twice */
    scan_pack(&body, &ensure->base);
    struct ensure_view wanted = ensure_view(buf_span(&body));
    const struct check check = {session, view, wanted.name,
                                session->mirror != NULL ||
                                    session_is_marked(session, view->corr, SESSION_CORR_OWN),
                                binding_change_view(wanted.binding_change).added};
    if (wanted.has_binding_change &&
        !catalog_has_level(session->frontd->catalog, CLUSTER_LEVEL_SEVEN)) {
        /* A raftd of release 0.5.0 would ignore the field. */
        return frame_refuse(session, view, ERR_UNSUPPORTED,
                            "binding_change, and so more than 256 KiB of bindings, " NEEDS_UPGRADE);
    }
    if (wanted.kind == RAILGUN__KIND__KIND_EXCHANGE) {
        int result = check_level(&check, wanted.exchange);
        return result != 0 || check.is_servers_own ? result
                                                   : check_exchange(&check, wanted.exchange);
    }
    return wanted.kind == RAILGUN__KIND__KIND_GROUP
               ? check_group(&check, wanted.group, group_spec_view(wanted.group_spec))
               : check_stream(&check, stream_spec_view(wanted.stream));
}

int queue_rights_check_end(struct session *session, const struct frame_view *view,
                           struct span stream, struct span group)
{
    const struct catalog_stream *found =
        span_is(group, AMQP_GROUP) ? session_stream(session, stream) : NULL;
    if (found == NULL || !stream_spec_view(found->spec).queue) {
        return 0;
    }
    return auth_require(session, view,
                        &(struct rules_wish){ACCESS_MANAGE, RULES_STREAM, stream, {0}});
}
