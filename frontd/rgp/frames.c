/* frames: see the header. Passes each frame to its handler, and tells all parts when a session
 * closes. */
#include "frontd/rgp/frames.h"

#include <assert.h>

#include "common/base/err.h"
#include "common/base/name.h"
#include "common/base/str.h"
#include "common/base/topic.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/packed_summary.h"
#include "common/wire/pb.h"
#include "common/wire/scan.h"

#include "frontd/base/answer.h"
#include "frontd/stream/partitions/partitions.h"
#include "frontd/topics/responses/responses.h"
#include "frontd/rgp/admin.h"
#include "frontd/rgp/dead_copies.h"
#include "frontd/rgp/effect.h"
#include "frontd/rgp/kinds.h"
#include "frontd/topics/routers/routers.h"
#include "frontd/session/audit.h"
#include "frontd/session/auth.h"
#include "frontd/rgp/list_marks.h"
#include "frontd/session/mirrors.h"
#include "frontd/session/queue_rights.h"
#include "frontd/session/quotas.h"
#include "frontd/session/readers.h"
#include "frontd/session/removal.h"
#include "frontd/session/seals.h"
#include "frontd/stream/channel.h"
#include "frontd/stream/to_logd.h"
#include "frontd/stream/watchers.h"
#include "frontd/topics/switch/inlet.h"
#include "frontd/topics/switch/returnable.h"
#include "frontd/topics/switch/subscription.h"

/* One of the topics of a frame. */
static struct span frame_topic(const struct frame_view *view)
{
    if (view->field != BODY(ES_SUBSCRIBE)) {
        return es_message_view(request_view(view->body).message).topic; /* of the last message */
    }
    return view_last_bytes(es_subscribe_view(view->body).matchers);
}

static_assert(ES_PUBLISH__MESSAGES == REQUEST__MESSAGE, "frame_topic reads both");

enum { WISH_OTHER = 1 };

/* Read what a frame is about. Returns 0; WISH_OTHER if that is neither a stream nor a topic; or
 * ERR_PROTOCOL. */
static int frame_wish(const struct frame_view *view, const struct frame_kind *kind,
                      struct rules_wish *ret_wish)
{
    struct rules_wish wish = {.verb = kind->verb, .kind = RULES_STREAM};
    uint32_t what = RAILGUN__KIND__KIND_STREAM;
    int result = 0;
    if (kind->about == ABOUT_NOTHING) {
        return WISH_OTHER;
    }
    if (kind->about == ABOUT_TOPICS) {
        wish.kind = RULES_TOPIC;
        wish.name = frame_topic(view);
    } else if (kind->about == ABOUT_KIND) {
        struct describe_view head; /* these messages begin like a Describe */
        result = describe_view_read(view->body, &head);
        what = head.kind;
        wish.kind = what == RAILGUN__KIND__KIND_EXCHANGE ? RULES_EXCHANGE : RULES_STREAM;
        wish.name = head.name;
        wish.group = head.group;
    } else {
        struct watch_view head; /* and these like a Watch */
        result = watch_view_read(view->body, &head);
        what = kind->about == ABOUT_STREAM_GROUP ? RAILGUN__KIND__KIND_GROUP : what;
        wish.name = head.stream;
        wish.group = head.group;
    }
    /* A request about a whole stream must not pass as one about a group that it names. */
    if (what != RAILGUN__KIND__KIND_GROUP) {
        wish.group = (struct span){0};
    }
    if (wish.name.size == 0 && (wish.kind == RULES_STREAM || view->field == BODY(ES_SUBSCRIBE))) {
        wish.name = span_of("#"); /* all */
    }
    *ret_wish = wish;
    return result == 0 && what == RAILGUN__KIND__KIND_EXCHANGE ? WISH_OTHER : result;
}

/* Check the frame against the roles and the rules of the client. Returns a frame result. */
static int frame_check(struct session *self, const struct frame_view *view,
                       const struct frame_kind *kind)
{
    struct rules_wish wish = {0};
    if (kind->about == ABOUT_TOPICS && self->who.rules != NULL) {
        return 0;
    }
    int result = frame_wish(view, kind, &wish);
    if (result < 0) {
        return result;
    }
    if (result == WISH_OTHER) {
        bool has_rules = wish.kind == RULES_EXCHANGE && rules_have(self->who.rules, RULES_EXCHANGE);
        return has_rules ? auth_require(self, view, &wish)
                         : auth_require_verb(self, view, kind->verb);
    }
    if (wish.kind == RULES_TOPIC && topic_is_inbox(wish.name)) {
        return 0; /* the handler checks each topic */
    }
    if (view->field == BODY(CONSUME) &&
        readers_allow(self, wish.name, wish.group, consume_view(view->body).spec)) {
        return 0;
    }
    bool ends_group = view->field == BODY(DELETE) ||
                      (view->field == BODY(GROUP_CONTROL) &&
                       group_control_view(view->body).op == RAILGUN__GROUP_CONTROL__OP__END);
    if (ends_group && queue_rights_check_end(self, view, wish.name, wish.group) != 0) {
        return FRAME_ANSWERED;
    }
    return auth_require(self, view, &wish);
}

/* For the audit log: "delete orders", "group_control orders@billing SEEK". */
static void frame_describe(const struct frame_view *view, const struct rules_wish *wish,
                           struct buf *out)
{
    const ProtobufCFieldDescriptor *field =
        protobuf_c_message_descriptor_get_field(&railgun__frame__descriptor, view->field);
    const ProtobufCFieldDescriptor *op =
        protobuf_c_message_descriptor_get_field_by_name(field->descriptor, "op");
    int number = (int) answer_find_number(view->field, view->body, "op");
    const ProtobufCEnumValue *value =
        op != NULL ? protobuf_c_enum_descriptor_get_value(op->descriptor, number) : NULL;
    buf_printf(out, "%s ", field->name);
    buf_append(out, wish->name);
    buf_append_text(out, wish->group.size != 0 ? "@" : "");
    buf_append(out, wish->group);
    if (value != NULL) {
        buf_printf(out, " %s", value->name);
    }
}

void frame_log(struct session *self, const struct frame_view *view, const struct frame_kind *kind)
{
    struct rules_wish wish = {0};
    LOCAL_BUF(detail);
    bool is_stream = frame_wish(view, kind, &wish) == 0;
    frame_describe(view, &wish, &detail);
    audit_change(self, LIST_ENTRY(self->requests.previous, struct request, of_session),
                 is_stream ? "change" : "change of an exchange", is_stream ? &wish : NULL,
                 buf_text(&detail));
}

/* Handle a frame that is not read in place. Only what this frontd knows of it is passed on, with
 * each field once. So the frame is far from the limits of any later reader. */
static int frame_handle(struct session *self, const struct frame_view *view,
                        const struct frame_kind *kind)
{
    const ProtobufCFieldDescriptor *field =
        protobuf_c_message_descriptor_get_field(&railgun__frame__descriptor, view->field);
    LOCAL_MESSAGE(ProtobufCMessage, message);
    int result = scan_unpack(view->body, field->descriptor, NULL, &message);
    if (result != 0) {
        return result;
    }
    LOCAL_SECRET(body);
    struct frame_view known = *view;
    scan_drop_unknown(message);
    if (protobuf_c_message_get_packed_size(message) < view->body.size) {
        scan_pack(&body, message);
        known.body = buf_span(&body);
    }
    if (kind->raftd.type != 0) {
        return pass_to_raftd(self, &known, &kind->raftd, effect_answer, NULL);
    }
    Railgun__Frame frame = RAILGUN__FRAME__INIT;
    frame.body_case = (Railgun__Frame__BodyCase) view->field;
    frame.hello = (void *) message; /* all bodies are members of one union */
    return kind->handle != NULL ? kind->handle(self, &known, &frame)
                                : pass_to_logd(self, &known, &kind->logd, &frame, message);
}

/* On a removed node, the operator may look at everything. But changes would never reach the
 * cluster. Other clients are sent away. */
static bool is_refused_after_removal(const struct session *self, const struct frame_kind *kind)
{
    return self->is_owner && removal_is_known(self->frontd->removal) &&
           (kind->verb == ACCESS_PUB || kind->verb == ACCESS_ENSURE ||
            kind->verb == ACCESS_MANAGE || kind->writes);
}

int frame_admit(struct session *self, const struct frame_view *view, const struct frame_kind *kind)
{
    if (is_refused_after_removal(self, kind)) {
        return frame_refuse(self, view, ERR_DENIED, removal_reason(self->frontd->removal));
    }
    if ((self->mirror != NULL || kind->about == ABOUT_KIND) &&
        mirrors_check_frame(self, view) != 0) {
        return FRAME_ANSWERED;
    }
    if (kind->verb != ACCESS_FREE && !session_is_marked(self, view->corr, SESSION_CORR_OWN) &&
        (self->who.rules != NULL || (self->who.verbs & kind->verb) == 0 ||
         (kind->verb & (ACCESS_CONSUME | ACCESS_ENSURE | ACCESS_MANAGE)) != 0)) {
        int result = frame_check(self, view, kind);
        if (result != 0) {
            return result;
        }
    }
    return (kind->verb & (ACCESS_ENSURE | ACCESS_MANAGE)) != 0 ? seals_check_frame(self, view) : 0;
}

/* What a frame counts for a quota does not depend on the form of its batch. */
static size_t frame_plain_bytes(const struct frame_view *view)
{
    struct span batch = view->field == BODY(PUBLISH) ? publish_view(view->body).batch : span_of("");
    return view->body.size - batch.size + batch_plain_bytes(batch);
}

/* Does the frame go to the audit log? The server's own steps of a removal or an erasure do not,
 * because the client's request has its line. */
static bool frame_is_logged(const struct session *self, const struct frame_view *view,
                            const struct frame_kind *kind)
{
    if (self->is_own_frame && (view->field == BODY(REMOVE) || view->field == BODY(DEAD_LETTERS) ||
                               view->field == BODY(ERASE))) {
        return false;
    }
    return kind->is_logged != NULL ? kind->is_logged(view->body)
                                   : kind->verb == ACCESS_ENSURE || kind->verb == ACCESS_MANAGE;
}

int session_take(struct session *self, const struct frame_view *view, struct payload *owner)
{
    if (view->field == BODY(ES_PUBLISH) || view->field == BODY(REQUEST)) {
        routers_check_pause(self->frontd->routers); /* must run after the frame was read */
    }
    const struct frame_kind *kind = frame_kind_of(view);
    if (kind == NULL) {
        /* Corr 0 gets no answer: an Error with corr 0 would close the connection. */
        return frame_refuse(self, view, ERR_UNKNOWN_FRAME, NULL);
    }
    int result = frame_admit(self, view, kind);
    const char *problem = result == 0 ? patience_problem(self, view) : NULL;
    if (problem != NULL) {
        return frame_refuse(self, view, ERR_NO_QUORUM, problem);
    }
    /* quotas limit only publishes, replies and transactions */
    bool is_limited = self->quota != NULL && (kind->verb == ACCESS_PUB || kind->has_quota);
    if (result == 0 && is_limited) {
        result = quotas_check_publish(self, view);
    }
    if (result == 0 && kind->has_scope) {
        result = admin_take(self, view);
    } else if (result == 0 && view->field == BODY(REMOVE)) {
        result = dead_copies_take(self, view);
    }
    if (result != 0) {
        return result;
    }
    uint64_t open = self->request_count;
    result =
        kind->in_place != NULL ? kind->in_place(self, view, owner) : frame_handle(self, view, kind);
    /* a frame that waits, or was refused at once, has opened no request */
    if (self->request_count > open && frame_is_logged(self, view, kind)) {
        frame_log(self, view, kind);
    }
    if (result >= 0 && is_limited) {
        quotas_published(self, frame_plain_bytes(view));
    }
    return result;
}

static int session_admit(struct session *self, const struct frame_view *view)
{
    return frame_admit(self, view, frame_kind_of(view));
}

/* Do logins or the `cluster` commands need this frame? Only such frames are served at an old
 * level. */
static bool is_for_cluster_commands(const struct frame_view *view)
{
    if (view->field == BODY(DESCRIBE)) {
        uint32_t kind = describe_view(view->body).kind;
        return kind == RAILGUN__KIND__KIND_NODE || kind == RAILGUN__KIND__KIND_CLUSTER;
    }
    if (view->field == BODY(ACCESS)) {
        return access_view(view->body).op == RAILGUN__ACCESS__OP__WHOAMI;
    }
    return view->field == BODY(CLUSTER) || view->field == BODY(HELLO) ||
           view->field == BODY(AUTH) || view->field == BODY(PING) || view->field == BODY(PONG);
}

static int frame_dispatch(struct session *self, const struct frame_view *view,
                          struct payload *owner)
{
    int result = 0;
    if (self->address.refusal != 0 && limits_admit(self->frontd->limits, &self->address) != 0) {
        conn_fail(self->conn, self->address.refusal, "too many connections");
        return 0;
    }
    if (conn_state(self->conn) == CONN_CONNECTED && view->field != BODY(HELLO)) {
        conn_fail(self->conn, ERR_HELLO_REQUIRED, NULL);
        return 0;
    }
    if (!catalog_has_old_level(self->frontd->catalog) || is_for_cluster_commands(view)) {
        result = partitions_frame(self, view, owner, session_admit, session_take);
    } else if (frontd_is_starting(self->frontd)) {
        result = ERR_AGAIN; /* the catalogue's leader may be raising the level just now */
    } else {
        result = frame_refuse(self, view, ERR_NO_QUORUM, OLD_LEVEL_REFUSAL);
    }
    if (result != ERR_AGAIN) {
        self->wait = (struct barrier_wait){0};
    }
    return result == FRAME_ANSWERED ? 0 : result;
}

int session_frame(void *ud, struct span frame, struct payload *owner)
{
    struct frame_view view;
    int result = frame_parse(frame, &view);
    return result != 0 ? result : frame_dispatch(ud, &view, owner);
}

int session_input_frame(void *ud, struct span frame, struct payload *owner)
{
    struct session *self = ud;
    struct frame_view view;
    uint32_t timeout_ms = 0;
    int result = frame_parse_timed(frame, &view, &timeout_ms);
    if (result != 0) {
        return result;
    }
    self->patience = patience_of_input(self, timeout_ms);
    self->patience.is_awaited = timeout_ms != 0;
    result = frame_dispatch(self, &view, owner);
    self->patience = (struct patience){0};
    return result;
}

static void session_room(void *ud)
{
    struct session *self = ud;
    conn_retry(self->conn);
    read_budget_resume(self);
    channels_touch_session(self);
    subscriptions_session_room(self);
}

static void session_wake(struct barrier_waiter *waiter)
{
    struct session *self = LIST_ENTRY(waiter, struct session, waiter);
    conn_wake(self->conn);
    if (self->inlet != NULL) {
        inlets_progress(self->frontd->inlets);
    }
}

static void session_free(struct session *self)
{
    self->is_dead = true;
    partitions_close(self);
    /* Messages that the client held count as failed, unless it leaves because this frontd is
     * draining or has sent it away. */
    channels_close_session(self, !self->frontd->is_draining && self->leaves_by_ms == 0);
    inlet_close(self);
    subscriptions_session_closed(self);
    responses_session_closed(self->frontd->responses, self);
    watchers_session_closed(self->frontd->watchers, self);
    LIST_POP_EACH (struct request, request, &self->requests, of_session) {
        request->session = NULL;
    }
    read_budget_close(&self->reads);
    to_logd_flush(self);
    quotas_leave(self);
    hash64_destroy(&self->by_corr);
    hash64_destroy(&self->by_number);
    hash64_destroy(&self->subscription_by_number);
    mem_free(self->refused_stream);
    mem_free(self->namespace_text);
    mem_free(self->mirror);
    list_marks_destroy(&self->marks);
    returnable_forget(self);
    auth_release(self);
    list_remove(&self->waiter.link);
    mem_free(self);
}

static void session_closed(void *ud)
{
    struct session *self = ud;
    limits_end_use(self->frontd->limits, &self->use);
    limits_leave(self->frontd->limits, &self->address);
    session_free(self);
}

static const struct conn_events session_events = {
    .on_frame = session_input_frame,
    .on_room = session_room,
    .on_closed = session_closed,
};

/* --- output --- */

static void frames_send(struct session *session, uint32_t channel, uint64_t corr, uint32_t type,
                        struct span body)
{
    uint8_t head[FRAME_HEAD_SIZE_MAX];
    struct span parts[2] = {
        span_make(head, frame_put_head(head, channel, corr, type, body.size)),
        body,
    };
    conn_send(session->conn, parts, 2, NULL);
}

static_assert(DELIVER__BATCH == READ_OK__BATCH, "frames_send_batch sends both");

static void frames_send_batch(struct session *session, uint32_t channel, uint64_t corr,
                              uint32_t type, struct span meta, const struct slice *batch)
{
    uint8_t head[FRAME_HEAD_SIZE_MAX];
    uint8_t tag[PB_TAG_SIZE_MAX + PB_LENGTH_SIZE_MAX];
    size_t batch_size = batch->bytes.size;
    uint8_t *end = pb_put_varint(pb_put_tag(tag, DELIVER__BATCH, PB_BYTES), batch_size);
    size_t tag_size = (size_t) (end - tag);
    size_t body_size = meta.size + tag_size + batch_size;
    struct span parts[3] = {
        span_make(head, frame_put_head(head, channel, corr, type, body_size)),
        meta,
        span_make(tag, tag_size),
    };
    conn_allow_records(session->conn, batch_size);
    conn_send(session->conn, parts, 3, batch);
}

static void frames_send_messages(struct session *session, uint32_t channel, struct span messages,
                                 struct payload *owner)
{
    uint8_t head[FRAME_HEAD_SIZE_MAX];
    size_t head_size = frame_put_head(head, channel, 0, BODY(ES_DELIVER), messages.size);
    struct span parts[2] = {span_make(head, head_size), messages};
    if (owner != NULL) {
        struct slice tail = {owner, messages};
        conn_send(session->conn, parts, 1, &tail);
    } else {
        conn_send(session->conn, parts, 2, NULL);
    }
}

const struct outlet frames_outlet = {
    .protocol = "railgun",
    .send = frames_send,
    .send_batch = frames_send_batch,
    .send_messages = frames_send_messages,
};

/* --- life cycle --- */

static struct session *session_make(struct frontd *frontd, const struct limits_address *address,
                                    const char *address_text)
{
    struct session *self = MEM_NEW(struct session);
    self->frontd = frontd;
    self->outlet = &frames_outlet;
    self->address = *address;
    self->is_proxy = limits_is_proxy(frontd->limits, address);
    /* This text is only for people. If it is too long, leave it empty. */
    (void) str_copy(self->address_text, sizeof(self->address_text), span_of(address_text));
    list_init(&self->requests);
    read_budget_init(&self->reads);
    list_init(&self->channels);
    list_init(&self->subscriptions);
    list_init(&self->asked);
    list_init(&self->unsent);
    list_init(&self->awaiting);
    list_init(&self->waiter.link);
    self->waiter.wake = session_wake;
    self->namespace_ = span_of(NAME_NAMESPACE);
    self->publisher = ++frontd->last_publisher;
    return self;
}

struct session *session_replace(struct session *self)
{
    struct session *next = session_make(self->frontd, &self->address, self->address_text);
    next->conn = self->conn;
    next->outlet = self->outlet;
    next->outlet_ud = self->outlet_ud;
    next->is_owner = self->is_owner;
    next->use = self->use;
    session_free(self);
    conn_restart(next->conn, next);
    if (!next->is_owner && !limits_address_is_loopback(&next->address)) {
        conn_from_elsewhere(next->conn);
    }
    return next;
}

struct session *session_accept(struct frontd *frontd, int fd, const struct limits_address *address,
                               const char *address_text)
{
    struct session *self = session_make(frontd, address, address_text);
    self->conn = conn_new(frontd->conns, fd, &session_events, self);
    if (self->conn == NULL) {
        mem_free(self);
        return NULL;
    }
    if (!limits_address_is_loopback(address)) {
        conn_from_elsewhere(self->conn);
    }
    if (address->refusal != 0) {
        conn_refuse_if_silent(self->conn, address->refusal);
    }
    return self;
}

bool session_open(struct frontd *frontd, int fd, const struct limits_address *address,
                  const char *address_text)
{
    return session_accept(frontd, fd, address, address_text) != NULL;
}

bool session_open_owner(struct frontd *frontd, int fd, const struct limits_address *address,
                        const char *address_text)
{
    struct session *self = session_accept(frontd, fd, address, address_text);
    if (self != NULL) {
        self->is_owner = true;
    }
    return self != NULL;
}

bool session_channel_is_used(const struct session *self, uint32_t channel)
{
    return session_find_channel(self, channel) != NULL ||
           session_find_subscription(self, channel) != NULL ||
           watchers_has(self->frontd->watchers, self, channel);
}
