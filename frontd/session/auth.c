/* auth: see the header. Looks at all connections when users have changed, and when the first
 * credential expires. */
#include "frontd/session/auth.h"

#include "common/access/scram.h"
#include "common/access/users.h"
#include "common/base/clock.h"
#include "common/base/err.h"
#include "common/base/name.h"
#include "common/base/str.h"
#include "common/daemon/freshness.h"

#include "frontd/catalog/kept_users.h"
#include "frontd/conn/listener.h"
#include "frontd/session/audit.h"
#include "frontd/session/away.h"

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

static void auth_look(struct auth *self);

static void auth_fire(struct wheel_timer *timer, void *ud)
{
    (void) timer;
    auth_look(ud);
}

/* --- credentials --- */

/* Returns the user, or NULL if the credential is not valid. */
static const Railgun__User *credential_user(const struct frontd *frontd,
                                            const Railgun__Auth *credential,
                                            const Railgun__UserToken **ret_token)
{
    uint8_t hash[TOKEN_HASH_SIZE];
    struct span token = span_make(credential->data.data, credential->data.len);
    struct span id;
    const Railgun__UserToken *found = NULL;
    if (credential->mechanism == NULL || strcmp(credential->mechanism, "token") != 0 ||
        token_id(token, &id) != 0) {
        return NULL;
    }
    token_hash(token, hash);
    const Railgun__User *user =
        users_find_token(catalog_users(frontd->catalog), id, clock_real_us(), &found);
    if (user == NULL || !token_hash_equal(found->hash.data, hash)) {
        return NULL;
    }
    *ret_token = found;
    return user;
}

/* Like credential_user, for the proof of a SCRAM login. *ret_why is for the log. */
static const Railgun__User *proved_user(const struct session *session,
                                        const Railgun__UserToken **ret_token, const char **ret_why)
{
    struct auth *self = session->frontd->auth;
    const Railgun__User *user =
        users_find(catalog_users(session->frontd->catalog), scram_user(session->scram));
    bool has_verifiers = false;
    *ret_why = "SCRAM without the name of a user"; /* the name may be a token: never log it */
    if (user == NULL) {
        return NULL;
    }
    for (size_t i = 0; i < user->n_tokens; i++) {
        const Railgun__UserToken *token = user->tokens[i];
        has_verifiers = has_verifiers || token->has_scram;
        if (!user_token_is_over(token, clock_real_us()) &&
            scram_verify(session->scram, span_make(token->scram.data, token->scram.len))) {
            *ret_token = token;
            return user;
        }
    }
    (void) snprintf(self->detail, sizeof(self->detail), "SCRAM for user %s: %s", user->name,
                    has_verifiers ? "the token is wrong, expired or revoked"
                                  : "it needs a new token, made at level 4");
    *ret_why = self->detail;
    return NULL;
}

static void identity_take(struct session *session, const Railgun__User *user,
                          const Railgun__UserToken *token)
{
    struct identity *who = &session->who;
    mem_free(who->user);
    who->user = mem_strdup(user->name);
    who->verbs = user_verbs(user);
    rules_destroy(&who->rules);
    who->rules = rules_ref(users_rules(catalog_users(session->frontd->catalog), user));
    who->expires_us = token->expires_us;
    /* cannot fail: the ID fits */
    (void) str_copy(who->token_id, sizeof(who->token_id), span_of(token->token_id));
    auth_expect(session->frontd->auth, who->expires_us);
}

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

/* Is the connection safe from eavesdropping? */
static bool session_is_private(const struct session *session)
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

/* Greet a client that sent a token. *ret_why is for the log: the client is not told. */
static int greet_user(struct session *session, const Railgun__Hello *hello, const char **ret_why)
{
    struct auth *self = session->frontd->auth;
    const Railgun__UserToken *token = NULL;
    struct span id;
    if (!session_is_private(session)) {
        *ret_why = "a token that came unencrypted"; /* others may have read it */
        return ERR_AUTH_FAILED;
    }
    int result = auth_users_known(session->frontd);
    if (result != 0) {
        return result;
    }
    if (freshness_lacks_users(session->frontd->freshness)) {
        return freshness_is_stuck(session->frontd->freshness) ? ERR_GOING_AWAY : ERR_AGAIN;
    }
    *ret_why = "no whole token";
    const Railgun__User *user = session->scram != NULL
                                    ? proved_user(session, &token, ret_why)
                                    : credential_user(session->frontd, hello->auth, &token);
    if (user == NULL) {
        if (token_id(span_make(hello->auth->data.data, hello->auth->data.len), &id) == 0) {
            (void) snprintf(self->detail, sizeof(self->detail),
                            "token %.*s is wrong, expired or revoked", (int) id.size, id.data);
            *ret_why = self->detail;
        }
        return ERR_AUTH_FAILED;
    }
    if (!may_use_namespace(user_verbs(user), hello->namespace_, user->namespace_)) {
        (void) snprintf(self->detail, sizeof(self->detail), "user %s may use only the namespace %s",
                        user->name, user->namespace_);
        *ret_why = self->detail;
        return ERR_AUTH_FAILED;
    }
    /* if Hello names a namespace, the caller sets that one afterwards */
    session_set_namespace(session, user->namespace_);
    identity_take(session, user, token);
    return 0;
}

/* Greet a program on this machine that sent no token. */
static int greet_local(struct session *session, const char *namespace_, const char **ret_detail)
{
    const struct frontd *frontd = session->frontd;
    struct auth *self = frontd->auth;
    if (session->is_owner) {
        return role_find(span_of("root"), &session->who.verbs);
    }
    if (session->is_proxy) {
        *ret_detail = "a connection from an address in listen.trusted_proxies needs a token";
        return ERR_AUTH_FAILED;
    }
    bool is_local = limits_address_is_loopback(&session->address);
    *ret_detail = is_local ? NULL : "a connection from another machine needs a token";
    if (!is_local && !frontd->settings->insecure_listen) {
        return ERR_AUTH_FAILED;
    }
    if (role_find(span_of(frontd->settings->listen_local), &session->who.verbs) == 0) {
        bool is_allowed = may_use_namespace(session->who.verbs, namespace_, NAME_NAMESPACE);
        *ret_detail = is_allowed ? NULL : "without a token, only the namespace default can be used";
        return is_allowed ? 0 : ERR_AUTH_FAILED;
    }
    if (is_local) {
        (void) snprintf(self->detail, sizeof(self->detail),
                        "this node wants a token (listen.local = none); its operator uses "
                        "--server unix:%s",
                        listener_socket(frontd->socket));
        *ret_detail = self->detail;
    }
    return ERR_AUTH_FAILED;
}

int auth_greet(struct session *session, const Railgun__Hello *hello, const char **ret_detail)
{
    const char *why = "no token";
    *ret_detail = NULL;
    int result = hello->auth != NULL ? greet_user(session, hello, &why)
                                     : greet_local(session, hello->namespace_, ret_detail);
    if (result == ERR_AUTH_FAILED) {
        audit_refusal(session, "login refused", NULL, why);
    } else if (result == ERR_GOING_AWAY) {
        *ret_detail = OUTDATED;
    }
    return result;
}

int auth_renew(struct session *session, const Railgun__Auth *credential)
{
    const Railgun__UserToken *token = NULL;
    const Railgun__User *user = credential_user(session->frontd, credential, &token);
    if (user == NULL || session->who.user == NULL || strcmp(user->name, session->who.user) != 0) {
        audit_refusal(session, "login refused", NULL, "another token");
        return ERR_AUTH_FAILED;
    }
    identity_take(session, user, token);
    return 0;
}

/* --- changes --- */

static void auth_visit(void *ud, struct conn *conn)
{
    struct auth *self = ud;
    struct session *session = conn_ud(conn);
    struct identity *who = &session->who;
    const Railgun__UserToken *token = NULL;
    if (who->user == NULL) {
        return;
    }
    if (freshness_lacks_users(self->frontd->freshness)) {
        conn_fail(conn, ERR_GOING_AWAY, OUTDATED);
        return;
    }
    if (who->expires_us != 0 && clock_real_us() >= who->expires_us) {
        conn_fail(conn, ERR_AUTH_EXPIRED, NULL);
        return;
    }
    const Railgun__User *user = users_find_token(catalog_users(self->frontd->catalog),
                                                 span_of(who->token_id), clock_real_us(), &token);
    if (user == NULL || strcmp(user->name, who->user) != 0) {
        audit_refusal(session, "connection ended", NULL, "its token was revoked");
        conn_fail(conn, ERR_AUTH_EXPIRED, "the token was revoked, or its user was deleted");
        return;
    }
    if ((who->verbs & ~user_verbs(user)) != 0 ||
        !rules_equal(who->rules, users_rules(catalog_users(self->frontd->catalog), user))) {
        /* the client may have consumers or subscriptions that are no longer allowed */
        conn_fail(conn, ERR_AUTH_EXPIRED, "the user has other roles or rules now: connect again");
        return;
    }
    who->verbs = user_verbs(user);
    auth_expect(self, who->expires_us);
}

static void auth_look(struct auth *self)
{
    self->next_us = UINT64_MAX;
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
    if (self->users_serial != catalog_users_serial(self->frontd->catalog)) {
        auth_look(self);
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
