/* access: tells a client who it is, and shows and changes the users of the cluster. raftd makes the
 * changes. The client is answered when they are in effect (effect.h). */
#include "frontd/rgp/handle.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "common/access/acls.h"
#include "common/access/binding.h"
#include "common/access/guest_rules.h"
#include "common/access/users.h"
#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/search.h"
#include "common/base/str.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/fields.h"
#include "common/wire/message.h"
#include "common/wire/pb.h"
#include "common/wire/scan.h"

#include "frontd/catalog/certificates.h"
#include "frontd/catalog/to_raftd.h"
#include "frontd/conn/listener.h"
#include "frontd/login/creds.h"
#include "frontd/login/passwords.h"
#include "frontd/rgp/effect.h"
#include "frontd/catalog/peers.h"
#include "frontd/session/audit.h"
#include "frontd/session/auth.h"
#include "frontd/session/named_rules.h"
#include "frontd/session/removal.h"
#include "frontd/session/quotas.h"
#include "frontd/stream/stored.h"

enum { PAGE_BYTES = 1 << 20, FRAME_HEAD_BYTES = 256 };

/* --- answers --- */

/* Only what is named here leaves the node: no salt, key or hash. */
static void put_binding(struct buf *out, const Railgun__UserBinding *binding)
{
    size_t whole = pb_begin(out, USER__BINDINGS);
    Railgun__UserBinding shown = {MESSAGE(user_binding),
                                  .name = binding->name,
                                  WITH(created_us, binding->created_us),
                                  .bcrypt = binding->bcrypt != NULL ? borrowed("") : NULL,
                                  .has_salted = binding->has_salted,
                                  .account = binding->account != NULL ? borrowed("") : NULL,
                                  .issuer = binding->issuer,
                                  WITH(barred, binding->barred)};
    scan_pack(out, &shown.base);
    for (size_t i = 0; i < binding->n_scram; i++) {
        Railgun__UserScram scram = {MESSAGE(user_scram), WITH(bits, binding->scram[i]->bits),
                                    WITH(iterations, binding->scram[i]->iterations)};
        scan_pack_field(out, USER_BINDING__SCRAM, &scram.base);
    }
    pb_end(out, whole);
}

/* Append a user without its hashes and verifiers. */
static void put_user(struct buf *out, uint32_t field, const Railgun__User *user)
{
    size_t whole = pb_begin(out, field);
    Railgun__User head = *user;
    head.n_tokens = 0;
    head.n_bindings = 0;
    scan_pack(out, &head.base);
    for (size_t i = 0; i < user->n_bindings; i++) {
        put_binding(out, user->bindings[i]);
    }
    for (size_t i = 0; i < user->n_tokens; i++) {
        Railgun__UserToken token = *user->tokens[i];
        size_t part = pb_begin(out, USER__TOKENS);
        token.has_hash = 0;
        token.has_scram = 0;
        scan_pack(out, &token.base);
        pb_end(out, part);
    }
    pb_end(out, whole);
}

static int tell_who(struct session *self, const struct frame_view *view)
{
    const struct frontd *frontd = self->frontd;
    LOCAL_BUF(body);
    const Railgun__User *user =
        self->who.user != NULL ? users_find(catalog_users(frontd->catalog), span_of(self->who.user))
                               : NULL;
    const char *pin = certificates_pin(frontd->certificates);
    pb_append_bytes(&body, ACCESS_OK__ADDRESS, span_of(listener_address(frontd->listener)));
    peers_describe(frontd->peers, &body);
    VIEW_WRITE(&body, access_ok, .ca = span_of_field(pin),
               .refusal = span_of_field(removal_reason(frontd->removal)),
               .identity = span_of_field(self->who.binding),
               .person = span_of_field(self->who.person), .expires_us = self->who.expires_us,
               .node = frontd->node);
    if (user != NULL) {
        Railgun__User own = *user;
        own.n_bindings = 0; /* only root learns who else logs in as this user */
        put_user(&body, ACCESS_OK__USER, &own);
        return session_reply(self, view, RAILGUN__FRAME__BODY_ACCESS_OK, buf_span(&body));
    }
    size_t local = pb_begin(&body, ACCESS_OK__USER);
    pb_append_bytes(&body, USER__NAMESPACE, self->namespace_);
    pb_append_bytes(&body, USER__ROLES, span_of(auth_local_role(self)));
    pb_end(&body, local);
    const char *socket = listener_socket(frontd->socket);
    if (!self->is_owner && socket != NULL && limits_address_is_loopback(&self->address)) {
        pb_append_bytes(&body, ACCESS_OK__LOCAL_SOCKET, span_of(socket));
    }
    return session_reply(self, view, RAILGUN__FRAME__BODY_ACCESS_OK, buf_span(&body));
}

/* --- lists --- */

static void put_quota(struct buf *out, const struct frontd *frontd, const Railgun__Quota *quota)
{
    struct span namespace_ = span_of(quota->namespace_);
    scan_pack_field(out, ACCESS_OK__QUOTAS, &quota->base);
    struct quota_view used = stored_used(frontd->stored, namespace_);
    used.has_connections = true;
    used.connections = quotas_connections(frontd->quotas, namespace_);
    VIEW_WRITE(out, access_ok, .used_view = &used);
}

/* The names of the users, or the namespaces of the quotas, that the request asks for. */
static const char **list_names(const struct users *users, const Railgun__Access *request,
                               size_t *ret_count)
{
    bool is_users = request->op == RAILGUN__ACCESS__OP__USERS;
    size_t total = is_users ? users_count(users) : users_quota_count(users);
    const char **names = MEM_NEW_ARRAY(total + 1, const char *);
    size_t count = 0;
    for (size_t i = 0; i < total; i++) {
        const char *namespace_ =
            is_users ? users_at(users, i)->namespace_ : users_quota_at(users, i)->namespace_;
        const char *name = is_users ? users_at(users, i)->name : namespace_;
        if ((request->namespace_ == NULL || strcmp(namespace_, request->namespace_) == 0) &&
            (!is_users || request->user == NULL || strcmp(name, request->user) == 0) &&
            (request->after == NULL || strcmp(name, request->after) > 0)) {
            names[count++] = name;
        }
    }
    if (request->after != NULL) {
        qsort(names, count, sizeof(names[0]), compare_text_pointers);
    }
    *ret_count = count;
    return names;
}

/* List users or quotas. A client that asks for no page gets all, if they fit into a frame. */
static int list(struct session *self, const struct frame_view *view, const Railgun__Access *request)
{
    const struct users *users = catalog_users(self->frontd->catalog);
    bool is_users = request->op == RAILGUN__ACCESS__OP__USERS;
    uint64_t room = self->frontd->settings->frame_bytes_max - FRAME_HEAD_BYTES;
    LOCAL_BUF(body);
    size_t count = 0;
    size_t done = 0;
    int result = frame_await_leader_briefly(self);
    if (result != 0) {
        return result;
    }
    if (is_users && request->user != NULL && users_find(users, span_of(request->user)) == NULL) {
        return frame_refuse(self, view, ERR_NOT_FOUND, "there is no user of this name");
    }
    const char **names = list_names(users, request, &count);
    for (; done < count && (request->after == NULL || body.size < PAGE_BYTES); done++) {
        size_t size_before = body.size;
        if (is_users) {
            put_user(&body, ACCESS_OK__USERS, users_find(users, span_of(names[done])));
        } else {
            put_quota(&body, self->frontd, users_quota(users, span_of(names[done])));
        }
        if (body.size > room) {
            body.size = size_before;
            break;
        }
    }
    mem_free(names);
    if (done == 0 && count != 0) {
        return frame_refuse(self, view, ERR_TOO_LARGE,
                            "a user does not fit into limits.frame: raise it in frontd.conf");
    }
    if (done < count && request->after == NULL) {
        return frame_refuse(self, view, ERR_TOO_LARGE,
                            "the list does not fit into limits.frame: ask for pages with `after`");
    }
    VIEW_WRITE(&body, access_ok, .more = done < count, .may_be_old = self->wait.has_failed);
    return session_reply(self, view, RAILGUN__FRAME__BODY_ACCESS_OK, buf_span(&body));
}

/* --- what is allowed --- */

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

static enum rules_reach reach_of(struct named_rules named, uint32_t verbs,
                                 const struct rules_wish *wish, const char **ret_reason)
{
    if (!rules_allow(named.rules, verbs, wish, NULL) && named_rules_is_open_inbox(named, wish)) {
        *ret_reason = "no other user has reserved this inbox";
        return RULES_ALL;
    }
    if (wish->verb == ACCESS_SUB && (wish->kind == RULES_TOPIC || wish->kind == RULES_SUBJECT)) {
        return rules_reach(named.rules, verbs, wish, ret_reason);
    }
    return named_rules_allow(named, verbs, wish, ret_reason) ? RULES_ALL : RULES_NONE;
}

static int tell_whether(struct session *self, const struct frame_view *view,
                        const Railgun__Access *question)
{
    const char *name = question->user != NULL ? question->user : self->who.user;
    const Railgun__User *user =
        name != NULL ? users_find(catalog_users(self->frontd->catalog), span_of(name)) : NULL;
    struct rules_wish wish;
    const char *reason =
        rules_read_wish(span_of_field(question->verb), span_of_field(question->resource), &wish);
    LOCAL_BUF(body);
    if (reason != NULL) {
        return frame_refuse(self, view, ERR_BAD_REQUEST, reason);
    }
    if (name != NULL && user == NULL) {
        return frame_refuse(self, view, ERR_NOT_FOUND, "there is no user of this name");
    }
    const struct users *all = catalog_users(self->frontd->catalog);
    struct span namespace_ = user == NULL || guest_rules_admit(all, user, self->namespace_)
                                 ? self->namespace_
                                 : span_of_field(user->namespace_);
    __attribute__((cleanup(rights_release))) struct rights rights =
        user != NULL ? rights_in_namespace(all, user, namespace_)
                     : (struct rights){.verbs = self->who.verbs};
    const struct named_rules named = {rights.rules, self->frontd->catalog, namespace_, false};
    if (wish.kind == RULES_SUBJECT && !rules_have(rights.rules, RULES_SUBJECT)) {
        return frame_refuse(self, view, ERR_BAD_REQUEST,
                            "the user has no subject: rules: ask about a topic or a stream");
    }
    enum rules_reach reach = reach_of(named, rights.verbs, &wish, &reason);
    bool is_allowed = reach != RULES_NONE;
    LOCAL_BUF(text);
    buf_append_text(&text, reach == RULES_SOME ? "except what is denied, as by: " : "");
    if (reason == NULL && is_allowed) {
        const char *role = user != NULL ? role_of(user, wish.verb) : NULL;
        buf_printf(&text, "role %s", role != NULL ? role : auth_local_role(self));
    } else {
        buf_append_text(&text, reason != NULL ? reason : "no role and no rule allows it");
    }
    VIEW_WRITE(&body, access_ok, WITH(allowed, is_allowed), WITH(reason, buf_span(&text)));
    return session_reply(self, view, RAILGUN__FRAME__BODY_ACCESS_OK, buf_span(&body));
}

/* --- changes --- */

/* For the audit log: "ADD_USER shop in games: write; deny pub stream:a". */
static void describe_change(const Railgun__Access *change, struct buf *out)
{
    const ProtobufCEnumValue *op =
        protobuf_c_enum_descriptor_get_value(&railgun__access__op__descriptor, (int) change->op);
    const Railgun__Quota *quota =
        change->op == RAILGUN__ACCESS__OP__SET_QUOTA ? change->quota : NULL;
    const char *about = quota != NULL ? quota->namespace_ : change->user;
    buf_printf(out, "%s%s%s", op != NULL ? op->name : "?", about != NULL ? " " : "",
               or_empty(about));
    if (quota != NULL) {
        buf_printf(out,
                   ": streams %" PRIu64 ", groups %" PRIu64 ", bytes %" PRIu64
                   ", connections %" PRIu64 ", publish_rate %" PRIu64,
                   quota->streams, quota->groups, quota->bytes, quota->connections,
                   quota->publish_rate);
    }
    if (change->namespace_ != NULL) {
        buf_printf(out, " in %s", change->namespace_);
    }
    if (change->token != NULL && change->token->token_id != NULL) {
        /* The client may have sent the whole token as its name: log only the name. */
        buf_printf(out, ", token %.*s", TOKEN_ID_SIZE, change->token->token_id);
    }
    if (change->binding != NULL) {
        LOCAL_BUF(name);
        bool is_valid = binding_normalize(span_or_empty(change->binding->name), &name) == NULL;
        buf_printf(out, ", identity %s", is_valid ? buf_text(&name) : "?");
        buf_append_text(out,
                        change->binding->has_barred && !change->binding->barred ? ", no bar" : "");
    }
    if (change->n_bindings != 0) {
        buf_printf(out, ", %zu identities", change->n_bindings);
    }
    for (size_t i = 0; i < change->n_roles + change->n_rules; i++) {
        buf_printf(out, "%s %s", i == 0 ? ":" : ";",
                   i < change->n_roles ? change->roles[i] : change->rules[i - change->n_roles]);
    }
    for (size_t i = 0; i < change->n_lifted; i++) {
        buf_printf(out, "; lifts %s", change->lifted[i]);
    }
}

/* Encode the request for raftd. A binding gets this node's issuer, if its kind keeps one. */
static void put_change(const struct frontd *frontd, const Railgun__Access *change, struct buf *out)
{
    Railgun__Access whole = *change;
    Railgun__UserBinding binding;
    if (change->op == RAILGUN__ACCESS__OP__BIND && change->binding != NULL) {
        binding = *change->binding;
        binding.issuer = borrowed(frontd->settings->oidc.issuer);
        whole.binding = &binding;
    }
    scan_pack(out, &whole.base);
}

/* Does it bar an identity, remove a verifier, replace a binding that exists, or bind a subject that
 * may have logged in by a claim? */
static bool may_end_logins(const struct frontd *frontd, const Railgun__UserBinding *binding)
{
    const struct users *users = catalog_users(frontd->catalog);
    const Railgun__UserBinding *old = NULL;
    LOCAL_BUF(name);
    bool is_subject = binding_kind_of(span_or_empty(binding->name), NULL) == BINDING_OIDC;
    bool ends = binding->barred ||
                (is_subject && passwords_kind_is_bound(frontd->passwords, BINDING_CLAIM));
    for (size_t i = 0; i < binding->n_scram; i++) {
        ends = ends || binding->scram[i]->stored_key.len == 0;
    }
    return ends || (binding_normalize(span_or_empty(binding->name), &name) == NULL &&
                    users_find_binding(users, buf_span(&name), &old) != NULL);
}

/* If this is true of a change, it is true again when the change is repeated. */
static bool may_take_rights(const struct frontd *frontd, const Railgun__Access *change)
{
    Railgun__Access__Op op = change->op;
    if (op == RAILGUN__ACCESS__OP__BIND || op == RAILGUN__ACCESS__OP__SET_SCRAM) {
        return change->binding != NULL && may_end_logins(frontd, change->binding);
    }
    for (size_t i = 0; i < change->n_acls; i++) {
        if (op == RAILGUN__ACCESS__OP__ADD_ACLS && change->acls[i]->permission == ACL_DENY) {
            return true;
        }
    }
    return op != RAILGUN__ACCESS__OP__ADD_USER && op != RAILGUN__ACCESS__OP__ADD_TOKEN &&
           op != RAILGUN__ACCESS__OP__ADD_ACLS && op != RAILGUN__ACCESS__OP__SET_QUOTA;
}

static int access_change(struct session *self, const struct frame_view *view,
                         const Railgun__Access *change)
{
    struct request *request = NULL;
    LOCAL_BUF(detail);
    LOCAL_BUF(body);
    if (!to_raftd_has_room(self->frontd->raftd)) {
        return ERR_AGAIN;
    }
    request_done_fn *done =
        may_take_rights(self->frontd, change) ? effect_answer_revocation : effect_answer;
    int result = session_query(self, view, done, &request);
    if (result != 0) {
        return result;
    }
    request->answer = RAILGUN__FRAME__BODY_ACCESS_OK;
    describe_change(change, &detail);
    audit_change(self, request, "change of users", NULL, buf_text(&detail));
    for (size_t i = 0; i < change->n_acls; i++) {
        buf_reset(&detail);
        acl_describe(change->acls[i], &detail);
        audit_item(request, buf_span(&detail));
    }
    for (size_t i = 0; change->op == RAILGUN__ACCESS__OP__SET_SCRAM && change->binding != NULL &&
                       i < change->binding->n_scram;
         i++) {
        const Railgun__UserScram *scram = change->binding->scram[i];
        const char *action = scram->stored_key.len != 0 ? "set" : "delete";
        audit_item(request, span_of(STR_FORMAT(32, "%s SCRAM-SHA-%" PRIu32, action, scram->bits)));
    }
    put_change(self->frontd, change, &body);
    to_raftd_ask(self->frontd->raftd, request, RAILGUN__BUS_TYPE__BUS_CATALOG_ACCESS,
                 buf_span(&body));
    return 0;
}

/* Check a binding that has the JWT of a NATS account. Returns 0 or FRAME_ANSWERED. */
static int check_account(struct session *self, const struct frame_view *view,
                         const Railgun__UserBinding *binding)
{
    const struct catalog *catalog = self->frontd->catalog;
    const char *problem =
        creds_account_problem(span_of(binding->account), span_or_empty(binding->name));
    if (problem != NULL) {
        return frame_refuse(self, view, ERR_BAD_REQUEST, problem);
    }
    if (!catalog_is_known(catalog)) {
        return frame_refuse(self, view, ERR_NO_QUORUM, "raftd is not reachable");
    }
    if (!catalog_has_level(catalog, CLUSTER_LEVEL_SEVEN)) {
        return frame_refuse(self, view, ERR_UNSUPPORTED, BINDING_OF_LEVEL_7 " " NEEDS_UPGRADE);
    }
    return 0;
}

int handle_access(struct session *self, const struct frame_view *view, const Railgun__Frame *frame)
{
    const Railgun__Access *access = frame->access;
    if (access->op == RAILGUN__ACCESS__OP__WHOAMI) {
        return tell_who(self, view);
    }
    bool asks_whether = access->op == RAILGUN__ACCESS__OP__CAN;
    if (asks_whether && access->user == NULL) {
        return tell_whether(self, view, access);
    }
    if (auth_require_verb(self, view, ACCESS_ROOT) != 0) {
        return FRAME_ANSWERED;
    }
    int result = auth_users_known(self->frontd);
    if (result != 0) {
        return result == ERR_AGAIN ? result
                                   : frame_refuse(self, view, result, "raftd is not reachable");
    }
    if (access->op == RAILGUN__ACCESS__OP__USERS || access->op == RAILGUN__ACCESS__OP__QUOTAS) {
        return list(self, view, access);
    }
    if (access->binding != NULL && access->binding->account != NULL &&
        check_account(self, view, access->binding) != 0) {
        return FRAME_ANSWERED;
    }
    return asks_whether ? tell_whether(self, view, access) : access_change(self, view, access);
}
