/* access: tells a client who it is, and shows and changes the users of the cluster. raftd makes the
 * changes. The client is answered when they are in effect (effect.h). */
#include "frontd/rgp/handle.h"

#include <stdio.h>
#include <string.h>

#include "common/access/users.h"
#include "common/base/err.h"
#include "common/base/name.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "common/wire/scan.h"

#include "frontd/catalog/certificates.h"
#include "frontd/catalog/to_raftd.h"
#include "frontd/conn/listener.h"
#include "frontd/rgp/effect.h"
#include "frontd/catalog/peers.h"
#include "frontd/session/auth.h"
#include "frontd/session/removal.h"
#include "frontd/session/quotas.h"
#include "frontd/stream/stored.h"

/* --- answers --- */

/* Append a user without the hashes of the tokens. */
static void put_user(struct buf *out, uint32_t field, const Railgun__User *user)
{
    size_t whole = pb_begin(out, field);
    Railgun__User head = *user;
    head.n_tokens = 0;
    scan_pack(out, &head.base);
    for (size_t i = 0; i < user->n_tokens; i++) {
        Railgun__UserToken token = *user->tokens[i];
        size_t part = pb_begin(out, USER__TOKENS);
        token.has_hash = 0;
        scan_pack(out, &token.base);
        pb_end(out, part);
    }
    pb_end(out, whole);
}

static int access_answer(struct session *self, const struct frame_view *view, struct buf *body)
{
    if (view->corr != 0) {
        session_send(self, view->channel, view->corr, RAILGUN__FRAME__BODY_ACCESS_OK,
                     buf_span(body));
    }
    buf_release(body);
    return 0;
}

static int tell_who(struct session *self, const struct frame_view *view)
{
    const struct frontd *frontd = self->frontd;
    struct buf body = {0};
    const Railgun__User *user =
        self->who.user != NULL ? users_find(catalog_users(frontd->catalog), span_of(self->who.user))
                               : NULL;
    const char *pin = certificates_pin(frontd->certificates);
    pb_append_bytes(&body, ACCESS_OK__ADDRESS, span_of(listener_address(frontd->listener)));
    peers_describe(frontd->peers, &body);
    if (removal_is_known(frontd->removal)) {
        pb_append_bytes(&body, ACCESS_OK__REFUSAL, span_of(removal_reason(frontd->removal)));
    }
    if (pin != NULL) {
        pb_append_bytes(&body, ACCESS_OK__CA, span_of(pin));
    }
    if (user != NULL) {
        put_user(&body, ACCESS_OK__USER, user);
        return access_answer(self, view, &body);
    }
    size_t local = pb_begin(&body, ACCESS_OK__USER);
    pb_append_bytes(&body, USER__NAMESPACE, self->namespace_);
    pb_append_bytes(&body, USER__ROLES,
                    span_of(self->is_owner ? "root" : frontd->settings->listen_local));
    pb_end(&body, local);
    const char *socket = listener_socket(frontd->socket);
    if (!self->is_owner && socket != NULL && limits_address_is_loopback(&self->address)) {
        pb_append_bytes(&body, ACCESS_OK__LOCAL_SOCKET, span_of(socket));
    }
    return access_answer(self, view, &body);
}

static int list_users(struct session *self, const struct frame_view *view, const char *name)
{
    const struct users *users = catalog_users(self->frontd->catalog);
    struct buf body = {0};
    if (name != NULL && users_find(users, span_of(name)) == NULL) {
        return session_refuse(self, view, ERR_NOT_FOUND, "there is no user of this name");
    }
    for (size_t i = 0; i < users_count(users); i++) {
        if (name == NULL || strcmp(name, users_at(users, i)->name) == 0) {
            put_user(&body, ACCESS_OK__USERS, users_at(users, i));
        }
    }
    return access_answer(self, view, &body);
}

static int list_quotas(struct session *self, const struct frame_view *view)
{
    const struct users *users = catalog_users(self->frontd->catalog);
    struct buf body = {0};
    for (size_t i = 0; i < users_quota_count(users); i++) {
        size_t quota = pb_begin(&body, ACCESS_OK__QUOTAS);
        scan_pack(&body, &users_quota_at(users, i)->base);
        pb_end(&body, quota);
    }
    for (size_t i = 0; i < users_quota_count(users); i++) {
        struct span namespace_ = span_of(users_quota_at(users, i)->namespace_);
        Railgun__Quota used = RAILGUN__QUOTA__INIT;
        stored_used(self->frontd->stored, namespace_, &used);
        used.has_connections = 1;
        used.connections = quotas_connections(self->frontd->quotas, namespace_);
        size_t part = pb_begin(&body, ACCESS_OK__USED);
        scan_pack(&body, &used.base);
        pb_end(&body, part);
    }
    return access_answer(self, view, &body);
}

/* Returns the role that allows the verb, or NULL if the user has none. */
static const char *role_of(const Railgun__User *user, enum access_verb verb)
{
    for (size_t i = 0; i < user->n_roles; i++) {
        uint32_t verbs = 0;
        if (role_find(span_of(user->roles[i]), &verbs) == 0 && (verbs & verb) != 0) {
            return user->roles[i];
        }
    }
    return NULL;
}

static int tell_whether(struct session *self, const struct frame_view *view,
                        const Railgun__Access *question)
{
    const char *name = question->user != NULL ? question->user : self->who.user;
    const Railgun__User *user =
        name != NULL ? users_find(catalog_users(self->frontd->catalog), span_of(name)) : NULL;
    struct rules_wish wish;
    const char *reason =
        rules_read_wish(span_of(question->verb != NULL ? question->verb : ""),
                        span_of(question->resource != NULL ? question->resource : ""), &wish);
    struct buf body = {0};
    if (reason != NULL) {
        return session_refuse(self, view, ERR_BAD_REQUEST, reason);
    }
    if (name != NULL && user == NULL) {
        return session_refuse(self, view, ERR_NOT_FOUND, "there is no user of this name");
    }
    struct rules *rules = user != NULL ? rules_new(user->rules, user->n_rules) : NULL;
    uint32_t verbs = user != NULL ? user_verbs(user) : self->who.verbs;
    bool is_allowed = rules_allow(rules, verbs, &wish, &reason);
    if (reason == NULL && is_allowed) {
        const char *role = user != NULL ? role_of(user, wish.verb) : NULL;
        buf_printf(&self->frontd->scratch, "role %s",
                   role != NULL     ? role
                   : self->is_owner ? "root"
                                    : self->frontd->settings->listen_local);
    } else {
        buf_append_text(&self->frontd->scratch,
                        reason != NULL ? reason : "no role and no rule allows it");
    }
    pb_append_varint(&body, ACCESS_OK__ALLOWED, is_allowed);
    pb_append_bytes(&body, ACCESS_OK__REASON, buf_span(&self->frontd->scratch));
    buf_reset(&self->frontd->scratch);
    rules_destroy(&rules);
    return access_answer(self, view, &body);
}

/* --- changes --- */

static void access_done(struct request *request, enum bus_outcome outcome,
                        const struct bus_message *reply)
{
    effect_answer(request, outcome, reply, RAILGUN__FRAME__BODY_ACCESS_OK, ACCESS_OK__REVISION);
}

static int access_change(struct session *self, const struct frame_view *view,
                         const Railgun__Access *change)
{
    struct request *request = NULL;
    char detail[320];
    if (!to_raftd_has_room(self->frontd->raftd)) {
        return ERR_AGAIN;
    }
    int result = session_query(self, view, access_done, &request);
    if (result != 0) {
        return result == ERR_AGAIN ? ERR_AGAIN : 0;
    }
    const ProtobufCEnumValue *op =
        protobuf_c_enum_descriptor_get_value(&railgun__access__op__descriptor, (int) change->op);
    const char *about = change->op == RAILGUN__ACCESS__OP__SET_QUOTA && change->quota != NULL
                            ? change->quota->namespace_
                            : change->user;
    (void) snprintf(detail, sizeof(detail), "%s %s", op != NULL ? op->name : "?",
                    about != NULL && name_check(span_of(about)) == NULL ? about : "?");
    auth_log_change(self, request, "change of users", detail);
    to_raftd_ask(self->frontd->raftd, request, RAILGUN__BUS_TYPE__BUS_CATALOG_ACCESS, view->body);
    return 0;
}

int handle_access(struct session *self, const struct frame_view *view, struct payload *owner)
{
    Railgun__Access *access = NULL;
    (void) owner;
    int result = SCAN_UNPACK(view->body, railgun__access, &access);
    if (result != 0) {
        return result;
    }
    if (access->op == RAILGUN__ACCESS__OP__WHOAMI) {
        result = tell_who(self, view);
    } else if (access->op == RAILGUN__ACCESS__OP__CAN && access->user == NULL) {
        result = tell_whether(self, view, access);
    } else if (!auth_allows(self, view, ACCESS_ROOT)) {
        result = 0; /* the request was refused and answered */
    } else if ((result = auth_users_known(self->frontd)) != 0) {
        result = result == ERR_AGAIN ? result
                                     : session_refuse(self, view, result, "raftd is not reachable");
    } else if (access->op == RAILGUN__ACCESS__OP__USERS) {
        result = list_users(self, view, access->user);
    } else if (access->op == RAILGUN__ACCESS__OP__QUOTAS) {
        result = list_quotas(self, view);
    } else if (access->op == RAILGUN__ACCESS__OP__CAN) {
        result = tell_whether(self, view, access);
    } else {
        result = access_change(self, view, access);
    }
    SCAN_FREE(&access);
    return result;
}
