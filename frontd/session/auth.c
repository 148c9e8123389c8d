/* auth: see the header. Looks at all connections when users have changed, and when the first
 * credential expires. */
#include "frontd/session/auth.h"

#include "common/access/binding.h"
#include "common/access/guest_rules.h"
#include "common/access/password.h"
#include "common/access/principal.h"
#include "common/access/users.h"
#include "common/base/clock.h"
#include "common/base/err.h"
#include "common/base/hint.h"
#include "common/base/name.h"
#include "common/base/str.h"
#include "common/daemon/freshness.h"

#include "frontd/catalog/catch_up.h"
#include "frontd/catalog/kept_users.h"
#include "frontd/catalog/peers.h"
#include "frontd/conn/listener.h"
#include "frontd/session/audit.h"
#include "frontd/session/away.h"
#include "frontd/session/namespace_choice.h"
#include "frontd/session/proof.h"
#include "frontd/session/quotas.h"
#include "frontd/session/removal.h"

enum {
    KEEP_AT_ONCE_BYTES = 64 << 10,
    KEEP_AFTER_MS = 1000,
};
static const uint64_t LOOK_MS_MAX = UINT64_C(3600) * 1000;
static const char OUTDATED[] = "users have changed, and this node has not got the change: use "
                               "another node";

struct auth {
    struct frontd *frontd;
    uint64_t users_serial; /* catalog_users_serial at the last check of all connections */
    uint64_t next_us;      /* when the next credential expires; UINT64_MAX: never */
    struct wheel_timer timer;
    struct wheel_timer keep_timer; /* runs while the users are not in their file */
    bool is_in_cluster;            /* then that file is gone */
    char detail[2 * NAME_SIZE_MAX + 64];
};

/* --- expiry --- */

static void auth_expect(struct auth *self, uint64_t expires_us)
{
    uint64_t now = clock_real_us();
    if (expires_us == 0 || expires_us >= self->next_us) {
        return;
    }
    self->next_us = expires_us;
    uint64_t wait_ms = expires_us > now ? (expires_us - now) / 1000 + 1 : 0;
    loop_timer_start(self->frontd->loop, &self->timer,
                     wait_ms < LOOK_MS_MAX ? wait_ms : LOOK_MS_MAX);
}

static bool is_over(uint64_t expires_us)
{
    return expires_us != 0 && clock_real_us() >= expires_us;
}

bool auth_has_expired(const struct session *session)
{
    return is_over(session->who.expires_us);
}

static void expiry_visit(void *ud, struct conn *conn)
{
    const struct session *session = conn_ud(conn);
    if (!auth_has_expired(session)) {
        auth_expect(ud, session->who.expires_us);
    } else if (!session->outlet->checks_expiry) {
        conn_fail(conn, ERR_AUTH_EXPIRED, NULL);
    }
}

static void auth_fire(struct wheel_timer *timer, void *ud)
{
    struct auth *self = ud;
    (void) timer;
    self->next_us = UINT64_MAX;
    conn_set_each(self->frontd->conns, expiry_visit, self);
}

/* --- credentials --- */

enum { STAMP_SIZE = 24 };

/* Who vouches for the identity. A NATS account's JWT is long, so the time of its binding stands
 * for it. */
static struct span issuer_of(const Railgun__UserBinding *binding, char room[STAMP_SIZE])
{
    if (binding->account == NULL) {
        return span_of_field(binding->issuer);
    }
    (void) snprintf(room, STAMP_SIZE, "%" PRIu64, binding->created_us); /* any number fits */
    return span_of(room);
}

/* The outcome of a check. If it has succeeded, it has a user, and a token or a binding. */
struct credential {
    const Railgun__User *user;
    const Railgun__UserToken *token;
    const Railgun__UserBinding *binding;
    struct proved proved;
};

static void credential_release(struct credential *self)
{
    buf_release(&self->proved.binding);
    buf_release(&self->proved.holder);
    buf_release(&self->proved.person);
    buf_release(&self->proved.verifier);
    buf_release(&self->proved.token_id);
    buf_release(&self->proved.why);
    rules_destroy(&self->proved.narrowing);
}

/* `why` is for the log: the client is not told. */
static int refuse(struct credential *self, const char *why)
{
    buf_set(&self->proved.why, span_of(why));
    return ERR_AUTH_FAILED;
}

static int check_token(struct session *session, const struct users *users,
                       const Railgun__Auth *auth, struct credential *self)
{
    uint8_t hash[TOKEN_HASH_SIZE];
    struct span token = span_make(auth->data.data, auth->data.len);
    struct span id;
    if (!span_is(span_of_field(auth->mechanism), "token") || token_id(token, &id) != 0) {
        return refuse(self, "no whole token");
    }
    token_hash(token, hash);
    self->user = users_find_token(users, id, clock_real_us(), &self->token);
    if (self->user == NULL) { /* it may just have been made at another node */
        int result = frame_await_leader_briefly(session);
        if (result != 0 || session->wait.has_failed) {
            return result != 0 ? result : ERR_GOING_AWAY;
        }
    }
    if (self->user == NULL || !token_hash_equal(self->token->hash.data, hash)) {
        return refuse(self, STR_FORMAT(64, "token %.*s is wrong, expired or revoked", (int) id.size,
                                       id.data));
    }
    return 0;
}

static bool is_barred(const struct users *users, struct span name)
{
    const Railgun__UserBinding *binding = NULL;
    return name.size != 0 && users_find_binding(users, name, &binding) != NULL && binding->barred;
}

/* Has the subject behind a bound claim got a binding of its own, which goes first? */
static bool is_superseded(const struct users *users, struct span holder)
{
    return binding_kind_of(holder, NULL) == BINDING_OIDC &&
           users_find_binding(users, holder, NULL) != NULL;
}

/* Kafka's ACLs name the subject of a certificate or token, even if another name is bound. */
static bool escapes_acls(const struct users *users, const Railgun__User *user, struct span holder)
{
    return holder.size != 0 && principal_is_taken(users, user, holder);
}

static int check_proof(struct session *session, const struct users *users, struct credential *self)
{
    struct proved *proved = &self->proved;
    int result = session->proof->check(session->proof, session, proved);
    if (result != 0) {
        return result;
    }
    if (proved->token_id.size != 0) {
        self->user =
            users_find_token(users, buf_span(&proved->token_id), clock_real_us(), &self->token);
        return self->user != NULL ? 0 : refuse(self, "the token has expired");
    }
    self->user = users_find_binding(users, buf_span(&proved->binding), &self->binding);
    if (self->user == NULL) {
        return refuse(self, "it is not bound to a user");
    }
    if (self->binding->barred || is_barred(users, buf_span(&proved->holder))) {
        return refuse(self, "it is barred");
    }
    if (escapes_acls(users, self->user, buf_span(&proved->holder))) {
        bool is_claim = binding_kind_of(buf_span(&proved->binding), NULL) == BINDING_CLAIM;
        return refuse(self, is_claim
                                ? "another user has the Kafka ACLs of the token's subject"
                                : "another user has the Kafka ACLs of the certificate's subject");
    }
    return is_over(proved->expires_us) ? refuse(self, "it has expired") : 0;
}

/* --- the identity --- */

static char *text_or_null(struct span text)
{
    return text.size != 0 ? mem_text(text.data, text.size) : NULL;
}

static void forget_credential(struct identity *who)
{
    MEM_FREE(who->user);
    MEM_FREE(who->binding);
    MEM_FREE(who->holder);
    MEM_FREE(who->person);
    MEM_FREE(who->issuer);
    buf_release(&who->verifier);
    rules_destroy(&who->narrowing);
    who->token_id[0] = '\0';
}

/* Take the user's rights in the session's namespace. */
static void take_rights(struct session *session, const Railgun__User *user)
{
    struct identity *who = &session->who;
    struct rights rights =
        rights_in_namespace(catalog_users(session->frontd->catalog), user, session->namespace_);
    struct rules *rules = rules_narrow(rights.rules, who->narrowing);
    bool is_same = who->verbs == rights.verbs && rules_equal(who->rules, rules);
    rights_release(&rights);
    rules_destroy(&who->rules);
    who->rules = rules;
    who->verbs = rights.verbs;
    if (!is_same && conn_state(session->conn) != CONN_CONNECTED) {
        session->frontd->rights_changed(session);
    }
}

static void identity_take(struct session *session, struct credential *credential)
{
    struct identity *who = &session->who;
    struct proved *proved = &credential->proved;
    forget_credential(who);
    who->user = mem_strdup(credential->user->name);
    if (credential->token != NULL) {
        who->expires_us = credential->token->expires_us;
        /* cannot fail: the ID fits */
        (void) str_copy(who->token_id, sizeof(who->token_id), span_of(credential->token->token_id));
    } else {
        who->expires_us = proved->expires_us;
        who->binding = mem_strdup(credential->binding->name);
        who->holder = text_or_null(buf_span(&proved->holder));
        who->person = text_or_null(buf_span(&proved->person));
        who->issuer = text_or_null(issuer_of(credential->binding, (char[STAMP_SIZE]){0}));
        buf_set(&who->verifier, buf_span(&proved->verifier));
        who->narrowing = proved->narrowing;
        proved->narrowing = NULL;
    }
    auth_expect(session->frontd->auth, who->expires_us);
    take_rights(session, credential->user);
}

/* Whose is the credential of this login, even if it has expired? NULL: revoked or replaced. */
static const Railgun__User *identity_user(const struct identity *who, const struct users *users)
{
    const Railgun__UserToken *token = NULL;
    const Railgun__UserBinding *binding = NULL;
    if (who->binding == NULL) {
        uint64_t at_us = is_over(who->expires_us) ? who->expires_us - 1 : clock_real_us();
        return users_find_token(users, span_of(who->token_id), at_us, &token);
    }
    const Railgun__User *user = users_find_binding(users, span_of(who->binding), &binding);
    bool holds =
        user != NULL && !binding->barred && !is_barred(users, span_of_field(who->holder)) &&
        !escapes_acls(users, user, span_of_field(who->holder)) &&
        !is_superseded(users, span_of_field(who->holder)) &&
        span_equal(issuer_of(binding, (char[STAMP_SIZE]){0}), span_of_field(who->issuer)) &&
        (who->verifier.size == 0 || password_has_verifier(binding, buf_span(&who->verifier)));
    return holds ? user : NULL;
}

void auth_release(struct session *session)
{
    proof_offer(session, NULL);
    forget_credential(&session->who);
    rules_destroy(&session->who.rules);
}

/* --- logins --- */

int auth_users_known(const struct frontd *frontd)
{
    if (catalog_is_known(frontd->catalog)) {
        return 0;
    }
    if (frontd_is_starting(frontd)) {
        return ERR_AGAIN;
    }
    bool has_kept = catalog_users_serial(frontd->catalog) != 0; /* see kept_users.h */
    return has_kept ? 0 : ERR_NO_QUORUM;
}

bool auth_is_unconfirmed(const struct frontd *frontd)
{
    return catch_up_start(frontd->catch_up) == CATCH_UP_UNCONFIRMED;
}

bool auth_is_private(const struct session *session)
{
    return session->is_owner || conn_is_encrypted(session->conn) ||
           limits_address_is_loopback(&session->address) ||
           session->frontd->settings->insecure_listen;
}

/* May a user with these verbs, who belongs to the namespace `own`, use this namespace? An empty
 * name stands for `own`. */
static bool may_use_namespace(uint32_t verbs, const char *namespace_, const char *own)
{
    return namespace_ == NULL || namespace_[0] == '\0' || strcmp(namespace_, own) == 0 ||
           (verbs & ACCESS_OPERATE) != 0;
}

/* Check the session's proof, or else the token in `auth`. */
static int check_credential(struct session *session, const Railgun__Auth *auth,
                            struct credential *credential)
{
    const struct frontd *frontd = session->frontd;
    const struct users *users = catalog_users(frontd->catalog);
    if (!auth_is_private(session)) { /* others may have read it */
        return refuse(credential, session->proof != NULL ? "a login that came unencrypted"
                                                         : "a token that came unencrypted");
    }
    int result = auth_users_known(frontd);
    if (result != 0) {
        return result;
    }
    if (catch_up_start(frontd->catch_up) != CATCH_UP_CONFIRMED) {
        return auth_is_unconfirmed(frontd) ? ERR_GOING_AWAY : ERR_AGAIN;
    }
    if (freshness_lacks_users(frontd->freshness)) {
        return freshness_is_stuck(frontd->freshness) ? ERR_GOING_AWAY : ERR_AGAIN;
    }
    return session->proof != NULL ? check_proof(session, users, credential)
                                  : check_token(session, users, auth, credential);
}

/* Greet a client that has a token or a proof. */
static int greet_user(struct session *session, const Railgun__Hello *hello,
                      struct credential *credential)
{
    struct auth *self = session->frontd->auth;
    int result = check_credential(session, hello->auth, credential);
    if (result != 0) {
        return result;
    }
    const Railgun__User *user = credential->user;
    if (!may_use_namespace(user_verbs(user), hello->namespace_, user->namespace_) &&
        !guest_rules_admit(catalog_users(session->frontd->catalog), user,
                           span_of(hello->namespace_))) {
        (void) snprintf(self->detail, sizeof(self->detail), "user %s may use only the namespace %s",
                        user->name, user->namespace_);
        return refuse(credential, self->detail);
    }
    session_set_namespace(session, user->namespace_);
    session_set_namespace(session, hello->namespace_); /* if Hello names one */
    identity_take(session, credential);
    return 0;
}

bool auth_needs_token(const struct session *session)
{
    const struct settings *settings = session->frontd->settings;
    return !session->is_owner &&
           (session->is_proxy || strcmp(settings->listen_local, "none") == 0 ||
            !accounts_admit(settings_local_scope(settings), session->address.account));
}

const char *auth_local_role(const struct session *session)
{
    const struct settings *settings = session->frontd->settings;
    const char *role = settings_local_role(settings);
    if (session->is_owner || strcmp(role, "root") == 0) {
        return "root";
    }
    /* Admitting other accounts takes nothing away from the node's own. */
    bool is_for_all = strcmp(role, settings->listen_local) != 0;
    return is_for_all && accounts_admit(ACCOUNTS_OWN, session->address.account) ? "operator" : role;
}

/* Why this client needs a token. The text lasts until the next call. */
static const char *explain_need(const struct session *session)
{
    const struct frontd *frontd = session->frontd;
    const struct peer_account *account = &session->address.account;
    struct auth *self = frontd->auth;
    if (session->is_proxy) {
        return "a connection from an address in listen.trusted_proxies needs a token";
    }
    if (!account->is_local) {
        return "a connection from another machine needs a token";
    }
    if (strcmp(frontd->settings->listen_local, "none") == 0) {
        return str_format(self->detail, sizeof(self->detail),
                          "this node wants a token (listen.local = none); its operator uses %s",
                          HINT("--server unix:%s", listener_socket(frontd->socket)));
    }
    return str_format(self->detail, sizeof(self->detail),
                      "%s needs a token, unlike root and the node's account and group. They can "
                      "make one with `adminctl user add NAME`, or admit all accounts with "
                      "listen.local = all:%s",
                      account->is_known ? STR_FORMAT(16, "uid %u", (unsigned) account->uid)
                                        : "an unknown account",
                      frontd->settings->listen_local);
}

/* Greet a client that sent no token. */
static int greet_local(struct session *session, const char *namespace_,
                       struct credential *credential, const char **ret_detail)
{
    const struct settings *settings = session->frontd->settings;
    if (auth_needs_token(session)) {
        bool is_other_account = session->address.account.is_local && !session->is_proxy &&
                                strcmp(settings->listen_local, "none") != 0;
        *ret_detail = explain_need(session);
        /* NATS and Kafka have no place for the reason, so the log has it. */
        return refuse(credential, is_other_account ? *ret_detail : "no token");
    }
    /* cannot fail: listen.local was checked at the start */
    (void) role_find(span_of(auth_local_role(session)), &session->who.verbs);
    if (!may_use_namespace(session->who.verbs, namespace_, NAME_NAMESPACE)) {
        *ret_detail = "without a token, only the namespace default can be used";
        return refuse(credential, "no token");
    }
    return 0;
}

/* Why the users here cannot be trusted. */
static const char *explain_doubt(const struct frontd *frontd)
{
    if (!auth_is_unconfirmed(frontd)) {
        return OUTDATED;
    }
    const char *removal = removal_reason(frontd->removal);
    return removal != NULL ? removal : AUTH_UNCONFIRMED;
}

int auth_greet(struct session *session, const Railgun__Hello *hello, const char **ret_detail)
{
    struct credential credential = {0};
    int result = 0;
    *ret_detail = NULL;
    if (hello->auth != NULL || session->proof != NULL) {
        result = greet_user(session, hello, &credential);
    } else {
        result = greet_local(session, hello->namespace_, &credential, ret_detail);
    }
    if (result == ERR_AUTH_FAILED) {
        audit_login_refusal(session, &credential.proved);
    } else if (result == ERR_GOING_AWAY) {
        *ret_detail = explain_doubt(session->frontd);
    } else if (result == ERR_OVERLOADED && hello->auth != NULL) {
        *ret_detail = "the token has just expired, or this node cannot fetch the issuer's keys";
    }
    credential_release(&credential);
    return result;
}

/* Returns false if the session may not use this other namespace. */
static bool change_namespace(struct session *session, const char *namespace_)
{
    const struct users *users = catalog_users(session->frontd->catalog);
    const Railgun__User *user = users_find(users, span_of_field(session->who.user));
    if ((session->who.verbs & ACCESS_OPERATE) != 0) {
        session_set_namespace(session, namespace_);
        return true;
    }
    if (user == NULL || !guest_rules_admit(users, user, span_of(namespace_))) {
        return false;
    }
    session_set_namespace(session, namespace_);
    take_rights(session, user);
    return true;
}

int auth_choose_namespace(struct session *session, const char *namespace_)
{
    if (namespace_[0] != '\0' && !span_is(session->namespace_, namespace_) &&
        !change_namespace(session, namespace_)) {
        return ERR_DENIED;
    }
    quotas_leave(session);
    int error = quotas_enter(session->frontd->quotas, session);
    (void) quotas_publish_window(session); /* the session keeps the result */
    return error;
}

/* Many people share the binding of a claim, so the holder tells them apart. */
static bool is_same_client(const struct identity *who, const struct credential *credential)
{
    const char *binding = credential->binding != NULL ? credential->binding->name : "";
    return strcmp(credential->user->name, who->user) == 0 &&
           span_equal(span_of_field(who->holder), buf_span(&credential->proved.holder)) &&
           (who->holder != NULL || span_is(span_of_field(who->binding), binding));
}

int auth_renew(struct session *session, const Railgun__Auth *auth)
{
    struct credential credential = {0};
    int result = session->who.user != NULL ? check_credential(session, auth, &credential)
                                           : refuse(&credential, "another token");
    if (result == 0 && !is_same_client(&session->who, &credential)) {
        result =
            refuse(&credential, credential.token != NULL ? "another token" : "another identity");
    }
    if (result == 0) {
        identity_take(session, &credential);
    } else if (result == ERR_AUTH_FAILED) {
        audit_login_refusal(session, &credential.proved);
    }
    credential_release(&credential);
    return result;
}

/* --- changes --- */

static void auth_visit(void *ud, struct conn *conn)
{
    struct auth *self = ud;
    struct session *session = conn_ud(conn);
    const struct identity *who = &session->who;
    if (who->user == NULL || session->changes_own_login) {
        return;
    }
    if (freshness_lacks_users(self->frontd->freshness)) {
        conn_fail(conn, ERR_GOING_AWAY, OUTDATED);
        return;
    }
    if (auth_has_expired(session) && !session->outlet->checks_expiry) {
        conn_fail(conn, ERR_AUTH_EXPIRED, NULL);
        return;
    }
    const Railgun__User *user = identity_user(who, catalog_users(self->frontd->catalog));
    if (user == NULL || strcmp(user->name, who->user) != 0) {
        audit_refusal(session, "connection ended", NULL,
                      who->binding != NULL ? "its binding was removed or changed"
                                           : "its token was revoked");
        conn_fail(conn, ERR_AUTH_EXPIRED, "the token was revoked, or its user was deleted");
        return;
    }
    take_rights(session, user);
}

static void auth_look(struct auth *self)
{
    self->users_serial = catalog_users_serial(self->frontd->catalog);
    conn_set_each(self->frontd->conns, auth_visit, self);
}

static void keep_fire(struct wheel_timer *timer, void *ud)
{
    const struct auth *self = ud;
    (void) timer;
    kept_users_write(self->frontd);
}

/* A large table is written only when the changes pause. Until then there is no file, so that none
 * has a token that was revoked. */
static void keep_users(struct auth *self)
{
    struct frontd *frontd = self->frontd;
    if (wheel_timer_is_running(&self->keep_timer)) {
        loop_timer_start(frontd->loop, &self->keep_timer, KEEP_AFTER_MS);
    } else if (users_size(catalog_users(frontd->catalog)) > KEEP_AT_ONCE_BYTES) {
        kept_users_remove(frontd);
        loop_timer_start(frontd->loop, &self->keep_timer, KEEP_AFTER_MS);
    } else {
        kept_users_write(frontd);
    }
}

void auth_catalog_changed(struct auth *self)
{
    struct frontd *frontd = self->frontd;
    if (!self->is_in_cluster && frontd->peers->node_count > 1) {
        self->is_in_cluster = true;
        wheel_cancel(loop_wheel(frontd->loop), &self->keep_timer);
        kept_users_remove(frontd);
    }
    if (self->users_serial == catalog_users_serial(frontd->catalog)) {
        return;
    }
    auth_look(self);
    if (!self->is_in_cluster) {
        keep_users(self);
    }
}

void auth_freshness_changed(struct auth *self)
{
    const struct freshness *freshness = self->frontd->freshness;
    bool lacks_users = freshness_lacks_users(freshness);
    if (lacks_users) {
        conn_set_each(self->frontd->conns, auth_visit, self);
    }
    away_set(self->frontd->away, AWAY_OLD_CATALOGUE,
             lacks_users && freshness_is_stuck(freshness) ? OUTDATED : NULL);
    frontd_retry(self->frontd); /* logins may wait */
}

static void auth_end(void *ud)
{
    struct auth *self = ud;
    if (wheel_timer_is_running(&self->keep_timer)) {
        kept_users_write(self->frontd);
    }
}

struct auth *auth_new(struct frontd *frontd)
{
    struct auth *self = OWNER_NEW(frontd->owner, struct auth);
    self->frontd = frontd;
    self->next_us = UINT64_MAX;
    owner_timer(frontd->owner, &self->timer, auth_fire, self);
    owner_timer(frontd->owner, &self->keep_timer, keep_fire, self);
    owner_on_end(frontd->owner, auth_end, self);
    return self;
}
