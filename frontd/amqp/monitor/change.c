/* change: plans requests and sends them, for vhosts, policies, users and definitions. Owns the
 * requests. Must send none while a part of the plan is refused. A change of a user replaces all its
 * rules, so the changes on this node take turns. */
#include "frontd/amqp/monitor/private.h"

#include "common/access/amqp_users.h"
#include "common/base/err.h"
#include "common/base/str.h"
#include "common/base/text.h"
#include "common/gateways/amqp_exchange.h"
#include "common/gateways/amqp_import.h"
#include "common/gateways/amqp_names.h"
#include "common/gateways/amqp_policy.h"
#include "common/run/log.h"
#include "common/run/stint.h"
#include "common/wire/mode.h"
#include "common/wire/scan.h"

#include "frontd/session/auth.h"

enum { TURN_MS = 5, ATTEMPTS_MAX = 10, REASONS_BYTES_MAX = 2000 };

struct planned {
    struct list link;
    uint32_t type;
    struct buf namespace_;
    struct buf body;
};

struct change {
    change_plan_fn *plan;
    unsigned attempts;
    unsigned status; /* of the first plan, because a later one sees what the first has made */
    /* The rest is of one attempt. */
    struct definitions file;
    void *next_vhost;           /* in file.by_vhost */
    struct import_vhost *vhost; /* the one that is being planned; may be NULL */
    struct amqp_policy removed_policy;
    struct buf reasons;
    struct list requests;
    struct list tried; /* requests whose dry run has succeeded */
    bool has_conflict;
};

/* --- the plan --- */

static void add_request(struct change *self, uint32_t type, struct span namespace_,
                        struct span body)
{
    struct planned *request = MEM_NEW(struct planned);
    request->type = type;
    buf_set(&request->namespace_, namespace_);
    buf_set(&request->body, body);
    list_push_back(&self->requests, &request->link);
}

void change_add(struct manage_call *call, uint32_t type, struct span body)
{
    add_request(call->change, type, manage_session(call)->namespace_, body);
}

/* A vhost is planned while the session is in its namespace. */
static void on_request(void *ud, const char *vhost, struct span request)
{
    change_add(ud, vhost != NULL ? BODY(ENSURE_ALL) : BODY(ACCESS), request);
}

static void on_remark(void *ud, const char *text)
{
    (void) ud;
    log_warn("imported definitions are incomplete", "detail=\"%s\"",
             STR_ESCAPE(600, span_of(text)));
}

static void on_refusal(void *ud, struct part part, const char *reason)
{
    struct buf *reasons = &((struct manage_call *) ud)->change->reasons;
    (void) part;
    if (reasons->size < REASONS_BYTES_MAX) {
        buf_printf(reasons, "%s%s", reasons->size != 0 ? "; " : "", reason);
    }
}

static void on_other_user(void *ud, const json_t *item, json_t *permissions)
{
    struct manage_call *call = ud;
    users_plan_imported(call, &call->change->file, item, permissions);
}

static void request_free(struct planned *request)
{
    list_remove(&request->link);
    buf_release(&request->namespace_);
    buf_erase(&request->body); /* it may have a password's hash */
    mem_free(request);
}

static void drop_attempt(struct change *self)
{
    import_vhost_destroy(&self->vhost);
    definitions_release(&self->file);
    self->file = (struct definitions){0};
    buf_release(&self->reasons);
    LIST_POP_EACH (struct planned, request, &self->requests, link) {
        request_free(request);
    }
    LIST_POP_EACH (struct planned, request, &self->tried, link) {
        request_free(request);
    }
    self->has_conflict = false;
}

/* --- sending --- */

static manage_step_fn begin_attempt;

static bool on_answer(struct manage_call *call, const struct gateway_answer *answer)
{
    struct change *self = call->change;
    struct gateway_answer outcome = *answer;
    VIEW_EACH (ensure_outcome, part,
               ensure_all_ok_view(answer->type == BODY(ENSURE_ALL_OK) ? answer->body : span_of(""))
                   .outcomes) {
        if (part.has_refusal && outcome.error == 0) {
            outcome = gateway_answer_of(BODY(ERROR), part.refusal);
        }
    }
    self->has_conflict = self->attempts < ATTEMPTS_MAX && (outcome.error == ERR_VERSION_CONFLICT ||
                                                           gateway_error_is_gone(outcome.error));
    if (outcome.error != 0 && !self->has_conflict) {
        manage_fail(call, outcome.error, outcome.detail);
    }
    return true;
}

static void send_next(struct manage_call *call)
{
    struct change *self = call->change;
    struct planned *request = LIST_PEEK(&self->tried, struct planned, link);
    if (self->has_conflict) {
        manage_when_fresh(call, begin_attempt);
    } else if (request == NULL) {
        manage_respond(call, self->status, NULL);
    } else if (vhosts_enter(call, buf_span(&request->namespace_))) {
        struct session *session = manage_session(call); /* it ends with this call */
        session->changes_own_login =
            request->type == BODY(ACCESS) && self->tried.previous == &request->link &&
            span_is(access_view(buf_span(&request->body)).user, or_empty(session->who.user));
        manage_ask(call, request->type, buf_span(&request->body));
        request_free(request);
        manage_then(call, send_next);
    }
}

/* A quota in the last vhost must stop the first one, too. */
static void try_next(struct manage_call *call)
{
    LOCAL_BUF(body);
    struct change *self = call->change;
    struct planned *request = LIST_PEEK(&self->requests, struct planned, link);
    if (request == NULL || self->has_conflict) {
        send_next(call);
        return;
    }
    list_move_back(&self->tried, &request->link);
    bool is_alone = list_is_empty(&self->requests) && self->tried.next == &request->link;
    if (request->type == BODY(ENSURE_ALL) && !is_alone &&
        import_can_be_tried(buf_span(&request->body)) &&
        vhosts_enter(call, buf_span(&request->namespace_))) {
        buf_set(&body, buf_span(&request->body));
        manage_ask(call, request->type, VIEW_WRITE(&body, ensure_all, .dry_run = true));
    }
    manage_then(call, try_next);
}

static void try_access(struct manage_call *call, struct users *users, struct span body)
{
    LOCAL_SECRET(change);
    Railgun__Access *request = NULL;
    const char *problem = NULL;
    int error = SCAN_UNPACK(body, railgun__access, &request);
    if (error == 0) {
        error = users_decide(users, request, 0, CLUSTER_LEVEL_NEWEST, &change, &problem);
    }
    if (error == 0) {
        error = users_apply(users, buf_span(&change));
    }
    if (error != 0) {
        manage_refuse(call, 400, "user '%s': %s", STR_ESCAPE(300, access_view(body).user),
                      problem != NULL ? problem : err_text(error));
    }
    SCAN_FREE(&request);
}

/* Several changes of users are sent one by one. So first decide them here, as raftd will. */
static void try_users(struct manage_call *call)
{
    struct list *requests = &call->change->requests;
    struct users *users = NULL;
    LIST_EACH (const struct planned, request, requests, link) {
        if (request->type != BODY(ACCESS) || requests->next == requests->previous) {
            continue;
        }
        if (users == NULL) {
            users = users_new();
            (void) users_set(users, users_bytes(catalog_users(manage_catalog(call)))); /* valid */
        }
        try_access(call, users, buf_span(&request->body));
    }
    users_destroy(&users);
}

static void plan_more(struct manage_call *call)
{
    struct change *self = call->change;
    unsigned status = self->plan(call, &self->file);
    if (status == 0) {
        manage_then(call, plan_more);
    } else if (self->file.refusals != 0) {
        manage_refuse(call, 400, "%s", buf_text(&self->reasons));
    } else {
        self->status = self->status != 0 ? self->status : status;
        patience_extend(&call->frames.patience, call->web->frontd); /* the plan has taken time */
        try_users(call);
        manage_then(call, try_next);
    }
}

static void begin_attempt(struct manage_call *call)
{
    static const struct definitions_events events = {
        .add = on_request, .refuse = on_refusal, .remark = on_remark, .other_user = on_other_user};
    struct change *self = call->change;
    drop_attempt(self);
    self->attempts++;
    self->file = (struct definitions){.title = "the body",
                                      .home = buf_text(&call->home),
                                      .events = &events,
                                      .ud = call,
                                      .is_from_api = true};
    plan_more(call);
}

static void await_turn(struct manage_call *call)
{
    if (call->monitor->changer != NULL) {
        call->pause_ms = TURN_MS;
        manage_then(call, await_turn);
        return;
    }
    call->monitor->changer = call;
    manage_when_fresh(call, begin_attempt);
}

void change_begin(struct manage_call *call, change_plan_fn *plan)
{
    struct change *self = call->change = MEM_NEW(struct change);
    self->plan = plan;
    list_init(&self->requests);
    list_init(&self->tried);
    call->on_answer = on_answer;
    await_turn(call);
}

void change_destroy(struct manage_call *call)
{
    if (call->change != NULL) {
        drop_attempt(call->change);
    }
    MEM_FREE(call->change);
    call->monitor->changer = call->monitor->changer != call ? call->monitor->changer : NULL;
}

/* --- what the cluster has: see struct import_store --- */

static int find_stored(void *ud, uint32_t kind, const char *name, struct buf *spec,
                       uint64_t *version)
{
    const struct session *session = manage_session(ud);
    const struct catalog *catalog = manage_catalog(ud);
    const struct catalog_stream *stream =
        auth_sees(session, span_of(name)) ? session_stream(session, span_of(name)) : NULL;
    const struct catalog_group *group = catalog_find_group(catalog, stream, span_of(AMQP_GROUP));
    const struct catalog_exchange *exchange =
        catalog_find_exchange(catalog, session->namespace_, span_of(name));
    if (kind == RAILGUN__KIND__KIND_STREAM && stream != NULL) {
        bindings_put_stream(spec, stream);
        *version = stream->version;
    } else if (kind == RAILGUN__KIND__KIND_GROUP && group != NULL) {
        buf_append(spec, group->spec);
        *version = group->version;
    } else if (kind == RAILGUN__KIND__KIND_EXCHANGE && exchange != NULL) {
        bindings_put_exchange(spec, exchange);
        *version = exchange->version;
    }
    return 0;
}

/* Of the streams, it lists only queues: nothing else has a policy. */
static int list_stored(void *ud, uint32_t kind, struct buf *names)
{
    struct catalog *catalog = manage_catalog(ud);
    struct span namespace_ = manage_session(ud)->namespace_;
    const struct span all = span_of("");
    const struct catalog_stream *stream = NULL;
    const struct catalog_exchange *exchange = NULL;
    for (struct span after = all;
         kind == RAILGUN__KIND__KIND_STREAM &&
         (stream = catalog_next_stream(catalog, namespace_, after, all)) != NULL;
         after = stream->name) {
        if (stream_spec_view(stream->spec).queue && auth_sees(manage_session(ud), stream->name)) {
            buf_append(names, stream->name);
            buf_append_byte(names, '\n');
        }
    }
    for (struct span after = all;
         kind == RAILGUN__KIND__KIND_EXCHANGE &&
         (exchange = catalog_next_exchange(catalog, namespace_, after, all)) != NULL;
         after = exchange->name) {
        if (exchange_spec_view(exchange->spec).gateway.size != 0) {
            buf_append(names, exchange->name);
            buf_append_byte(names, '\n');
        }
    }
    return 0;
}

static int fetch_users(void *ud, struct users *users)
{
    return manage_require(ud, ACCESS_ROOT)
               ? users_set(users, users_bytes(catalog_users(manage_catalog(ud))))
               : ERR_DENIED;
}

/* --- definitions. The call's body has them. --- */

static void begin_vhost(struct manage_call *call, const struct amqp_policy *removed_policy)
{
    LOCAL_BUF(namespace_);
    struct change *self = call->change;
    const char *name = json_object_iter_key(self->next_vhost);
    const struct import_store store = {find_stored, list_stored, call,
                                       catalog_revision(manage_catalog(call))};
    self->next_vhost = json_object_iter_next(self->file.by_vhost, self->next_vhost);
    if (definitions_take_vhost(&self->file, name) &&
        vhosts_enter(call, span_of(definitions_namespace(&self->file, name, &namespace_)))) {
        self->vhost = import_vhost_new(&self->file, name, store, removed_policy);
    }
}

/* Returns false until all is planned. */
static bool plan_import(struct manage_call *call, const struct amqp_policy *removed_policy)
{
    LOCAL_BUF(problem);
    struct change *self = call->change;
    struct definitions *file = &self->file;
    if (file->root == NULL) {
        file->root = json_incref(call->body);
        if (!definitions_sort(file, web_param(call->web, "VHOST"), &problem)) {
            manage_refuse(call, 400, "%s", buf_text(&problem));
            return true;
        }
        self->next_vhost = json_object_iter(file->by_vhost);
    }
    for (struct stint stint = stint_begin(); !call->is_over && !stint_is_over(stint);) {
        if (self->vhost != NULL && !import_vhost_is_planned(self->vhost)) {
            (void) import_vhost_step(self->vhost); /* this store never fails */
        } else if (self->next_vhost != NULL) {
            import_vhost_destroy(&self->vhost);
            begin_vhost(call, removed_policy);
        } else {
            int error = import_plan_users(file, fetch_users);
            if (error != 0) {
                manage_fail(call, error, span_of(""));
            }
            return true;
        }
    }
    return false;
}

static unsigned plan_definitions(struct manage_call *call, struct definitions *file)
{
    (void) file;
    return plan_import(call, NULL) ? 204 : 0;
}

/* Keep only what belongs to one vhost, and let that be the path's. */
static void limit_to_vhost(json_t *root)
{
    const char *key = NULL;
    json_t *list = NULL;
    void *room = NULL;
    json_object_foreach_safe(root, room, key, list)
    {
        for (size_t i = 0; i < json_array_size(list); i++) {
            (void) json_object_del(json_array_get(list, i), "vhost"); /* it may have none */
        }
        if (text_is_among(span_of(key), "users vhosts permissions topic_permissions")) {
            (void) json_object_del(root, key); /* it is there */
        }
    }
}

void definitions_post(struct manage_call *call)
{
    if (web_param(call->web, "VHOST") != NULL) {
        limit_to_vhost(call->body);
    }
    users_put_caller_last(call);
    change_begin(call, plan_definitions);
}

/* Turn the body into definitions whose only item it is. */
static void wrap_body(struct manage_call *call, const char *section, struct span name)
{
    (void) json_object_del(call->body, "vhost"); /* the path names it */
    value_set(call->body, "name", value_of_text(name));
    call->body = json_pack("{s[o]}", section, call->body);
}

/* --- policies --- */

static struct amqp_policy policy_in_path(const struct manage_call *call)
{
    return (struct amqp_policy){.name = manage_param(call, "NAME"),
                                .is_operators = (call->route->flags & MANAGE_OPERATORS) != 0};
}

static bool has_policy(const struct manage_call *call)
{
    LOCAL_BUF(room);
    const struct amqp_policy wanted = policy_in_path(call);
    struct span rest = vhost_settings(call);
    for (struct amqp_policy policy; amqp_policy_next(&rest, &room, &policy);) {
        if (amqp_policy_is_same(&policy, &wanted)) {
            return true;
        }
    }
    return false;
}

static unsigned plan_policy(struct manage_call *call, struct definitions *file)
{
    (void) file;
    return !plan_import(call, NULL) ? 0 : has_policy(call) ? 204 : 201;
}

void policy_put(struct manage_call *call)
{
    const struct amqp_policy policy = policy_in_path(call);
    if (policy.is_operators) {
        call->body = json_pack("{ss so}", "component", "operator_policy", "value", call->body);
    }
    wrap_body(call, policy.is_operators ? "parameters" : "policies", policy.name);
    change_begin(call, plan_policy);
}

static unsigned plan_policy_removal(struct manage_call *call, struct definitions *file)
{
    (void) file;
    call->change->removed_policy = policy_in_path(call);
    return plan_import(call, &call->change->removed_policy) ? 204 : 0;
}

void policy_delete(struct manage_call *call)
{
    if (!has_policy(call)) {
        manage_refuse_missing(call);
        return;
    }
    json_decref(call->body);
    call->body = json_object();
    wrap_body(call, "vhosts", buf_span(&call->vhost));
    change_begin(call, plan_policy_removal);
}

/* --- vhosts --- */

static unsigned plan_vhost(struct manage_call *call, struct definitions *file)
{
    (void) file;
    return !plan_import(call, NULL) ? 0 : vhost_exists(call) ? 204 : 201;
}

void vhost_put(struct manage_call *call)
{
    wrap_body(call, "vhosts", buf_span(&call->vhost));
    change_begin(call, plan_vhost);
}

static void plan_deletion(struct manage_call *call, uint32_t kind, struct span names)
{
    while (names.size != 0) {
        LOCAL_BUF(body);
        change_add(call, BODY(DELETE),
                   VIEW_WRITE(&body, delete, .kind = kind, .name = str_take(&names, '\n'),
                              .reads_unconfirmed = true));
    }
}

/* Rights go first, so that no client declares anything again. Other streams stay. */
static unsigned plan_vhost_removal(struct manage_call *call, struct definitions *file)
{
    LOCAL_BUF(queues);
    LOCAL_BUF(exchanges);
    permissions_plan_removal(call, file);
    (void) list_stored(call, RAILGUN__KIND__KIND_STREAM, &queues); /* it never fails */
    (void) list_stored(call, RAILGUN__KIND__KIND_EXCHANGE, &exchanges);
    plan_deletion(call, RAILGUN__KIND__KIND_STREAM, buf_span(&queues));
    plan_deletion(call, RAILGUN__KIND__KIND_EXCHANGE, buf_span(&exchanges));
    if (vhost_settings(call).size != 0) {
        plan_deletion(call, RAILGUN__KIND__KIND_STREAM, span_of(AMQP_RELAY_STREAM));
    }
    return 204;
}

void vhost_delete(struct manage_call *call)
{
    change_begin(call, plan_vhost_removal);
}
