/* passwords: see the header. Owns the failures of addresses. Must never log a name that is not
 * bound: it may be a secret in the wrong field. */
#include "frontd/login/passwords.h"

#include <openssl/evp.h>

#include "common/access/password.h"
#include "common/base/clock.h"
#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/base/minmax.h"
#include "common/base/rand.h"
#include "common/wire/message.h"

#include "frontd/login/bearer.h"
#include "frontd/login/slow_checks.h"
#include "frontd/session/auth.h"

enum {
    SLOT_COUNT = 4096, /* addresses that share a slot also share their pauses */
    FAILURES_FREE = 5,
    PAUSE_STEP_MS = 10,
    PAUSE_MS_MAX = 500, /* NATS clients allow two seconds for a whole login */
    WINDOW_MS = 1000,
    WINDOW_FAILURES_MAX = 100, /* pauses run side by side, so they alone limit no rate */
    FORGIVE_MS = 10000,
    FORGET_AFTER_MS = 1000, /* changes of users often come in bulk */
    PATIENCE_MS = 1000,     /* a client that leaves sooner has not timed out */
    LOST_MIN = 3,           /* the first login with a costly hash may well time out */
    LOST_CALM_MS = 30000,
};
static const char KIND[] = "password:";

struct failures {
    uint64_t count;
    uint64_t last_ms;
    uint64_t window_end_ms;
    uint64_t in_window;
};

/* What an unknown name imitates. The pointers may be NULL, and hold until the users change. */
struct models {
    uint64_t users_serial;
    unsigned kinds; /* a bit for each enum binding_kind */
    const Railgun__UserBinding *slowest;
    const Railgun__UserBinding *oldest[2]; /* with a verifier for SHA-256, and for SHA-512 */
};

struct passwords {
    struct frontd *frontd;
    struct slow_checks *checks;
    struct models models;
    struct wheel_timer forget_timer;
    uint64_t seed;
    uint64_t *refused;
    uint64_t *turned_away;
    uint64_t *paused;
    uint64_t *timed_out;
    uint64_t lost;    /* logins that got no verdict, since the last calm */
    uint64_t lost_ms; /* the last of them */
    struct failures failures[SLOT_COUNT];
};

/* One login. */
struct attempt {
    struct proof proof;
    struct passwords *of;
    struct conn *conn;
    uint64_t address; /* a hash */
    struct buf name;  /* with KIND */
    struct buf password;
    struct slow_wait wait; /* its timer also ends the pause */
    uint64_t began_ms;
    bool has_paused;
    bool is_looked_at;
    struct scram *scram; /* instead of the password */
    uint32_t bits;
    struct buf salt; /* that the client was told; empty: none */
    uint32_t iterations;
};

/* --- bindings --- */

static const Railgun__UserBinding *binding_of(const struct attempt *self)
{
    const struct users *users = catalog_users(self->of->frontd->catalog);
    const Railgun__UserBinding *binding = NULL;
    return users_find_binding(users, buf_span(&self->name), &binding) != NULL ? binding : NULL;
}

/* Accepts and may return NULL. */
static const Railgun__UserScram *verifier_of(const Railgun__UserBinding *binding, uint32_t bits)
{
    for (size_t i = 0; binding != NULL && i < binding->n_scram; i++) {
        if (binding->scram[i]->bits == bits) {
            return binding->scram[i];
        }
    }
    return NULL;
}

static void models_consider(struct models *self, const Railgun__UserBinding *binding)
{
    uint64_t cost = password_cost(binding);
    self->kinds |= 1U << binding_kind_of(span_of(binding->name), NULL);
    if (cost != 0 && (self->slowest == NULL || cost > password_cost(self->slowest))) {
        self->slowest = binding;
    }
    for (size_t i = 0; cost != 0 && i < binding->n_scram; i++) {
        const Railgun__UserBinding **oldest = &self->oldest[binding->scram[i]->bits == 512];
        if (*oldest == NULL || binding->created_us < (*oldest)->created_us) {
            *oldest = binding;
        }
    }
}

static const struct models *models_of(struct passwords *self)
{
    const struct users *users = catalog_users(self->frontd->catalog);
    uint64_t serial = catalog_users_serial(self->frontd->catalog);
    if (self->models.users_serial != serial) {
        self->models = (struct models){.users_serial = serial};
        for (size_t i = 0; i < users_count(users); i++) {
            const Railgun__User *user = users_at(users, i);
            for (size_t k = 0; k < user->n_bindings; k++) {
                models_consider(&self->models, user->bindings[k]);
            }
        }
    }
    return &self->models;
}

bool passwords_kind_is_bound(struct passwords *self, enum binding_kind kind)
{
    return (models_of(self)->kinds & 1U << kind) != 0;
}

/* --- failures --- */

static struct failures *failures_of(const struct attempt *self)
{
    struct failures *failures = &self->of->failures[self->address % SLOT_COUNT];
    if (loop_now_ms(self->of->frontd->loop) >= failures->last_ms + FORGIVE_MS) {
        failures->count = 0;
    }
    if (loop_now_ms(self->of->frontd->loop) >= failures->window_end_ms) {
        failures->window_end_ms = loop_now_ms(self->of->frontd->loop) + WINDOW_MS;
        failures->in_window = 0;
    }
    return failures;
}

static void count_failure(const struct attempt *self)
{
    struct failures *failures = failures_of(self);
    failures->count++;
    failures->in_window++;
    failures->last_ms = loop_now_ms(self->of->frontd->loop);
}

static uint64_t lost_lately(const struct passwords *self)
{
    return loop_now_ms(self->frontd->loop) < self->lost_ms + LOST_CALM_MS ? self->lost : 0;
}

static void count_lost(struct passwords *self, uint64_t *metric)
{
    ++*metric;
    self->lost = lost_lately(self) + 1;
    self->lost_ms = loop_now_ms(self->frontd->loop);
}

uint64_t passwords_lost_logins(const struct passwords *self)
{
    return lost_lately(self) >= LOST_MIN ? self->lost : 0;
}

/* For the pause, which this begins, or for the slow check. */
static bool must_wait(struct attempt *self)
{
    struct loop *loop = self->of->frontd->loop;
    const struct failures *failures = failures_of(self);
    if (wheel_timer_is_running(&self->wait.timer) || list_is_linked(&self->wait.link)) {
        return true;
    }
    if (self->is_looked_at || failures->count <= FAILURES_FREE ||
        models_of(self->of)->slowest == NULL ||
        (self->has_paused && failures->in_window < WINDOW_FAILURES_MAX)) {
        self->is_looked_at = true;
        return false;
    }
    uint64_t pause_ms = min_u64((failures->count - FAILURES_FREE) * PAUSE_STEP_MS, PAUSE_MS_MAX);
    loop_timer_start(loop, &self->wait.timer,
                     self->has_paused ? failures->window_end_ms - loop_now_ms(loop) : pause_ms);
    *self->of->paused += !self->has_paused;
    self->has_paused = true;
    return true;
}

/* --- a password as it is --- */

static int check_password(struct attempt *self, const Railgun__UserBinding *binding,
                          struct proved *proved)
{
    struct slow_question question = {self->address, buf_span(&self->name),
                                     buf_span(&self->password), binding,
                                     models_of(self->of)->slowest};
    int result = question.slowest != NULL
                     ? slow_checks_ask(self->of->checks, &question, &self->wait)
                     : ERR_AUTH_FAILED;
    buf_set(&proved->verifier, buf_span(&self->wait.verifier));
    buf_append_text(&proved->why, binding != NULL ? "the password is wrong"
                                                  : "no whole token, and no password of this name");
    return result;
}

/* --- SCRAM --- */

/* The user whose tokens serve this login, or NULL. */
static const Railgun__User *token_user(const struct attempt *self)
{
    const struct users *users = catalog_users(self->of->frontd->catalog);
    bool has_password = verifier_of(binding_of(self), self->bits) != NULL;
    return !has_password ? users_find(users, scram_user(self->scram)) : NULL;
}

/* Append the salt for this name, and return the iterations. Anybody can recognise the salt of
 * tokens. So half of the unknown names get that one, and half get one that looks like a password's.
 * A stored key decides, so that the answer is the same on all nodes and after a restart. */
static uint32_t choose_salt(const struct attempt *self, struct buf *salt)
{
    const Railgun__UserScram *own = verifier_of(binding_of(self), self->bits);
    const Railgun__UserBinding *oldest = models_of(self->of)->oldest[self->bits == 512];
    bool has_one_salt = oldest != NULL && password_is_pair(oldest);
    const Railgun__UserScram *model = verifier_of(oldest, has_one_salt ? 256 : self->bits);
    uint8_t bytes[1 + SCRAM_SALT_SIZE_MAX] = {0};
    if (model != NULL) {
        int is_done = PKCS5_PBKDF2_HMAC(
            (const char *) model->stored_key.data, (int) model->stored_key.len, self->name.data,
            (int) self->name.size, 1, EVP_sha256(), 1 + (int) model->salt.len, bytes);
        INVARIANT(is_done == 1);
    }
    if (own != NULL) {
        buf_append(salt, bytes_of(own->salt));
        return own->iterations;
    }
    if (model != NULL && bytes[0] % 2 != 0 && token_user(self) == NULL) {
        buf_append(salt, span_make(bytes + 1, model->salt.len));
        return model->iterations;
    }
    scram_token_salt(self->bits, scram_user(self->scram), bytes);
    buf_append(salt, span_make(bytes, SCRAM_SALT_SIZE));
    return SCRAM_ITERATIONS;
}

static bool proves_token(const struct attempt *self, struct proved *proved)
{
    const Railgun__User *user = token_user(self);
    bool has_verifiers = false;
    if (user == NULL) {
        return false;
    }
    for (size_t i = 0; i < user->n_tokens; i++) {
        const Railgun__UserToken *token = user->tokens[i];
        has_verifiers = has_verifiers || token->has_scram;
        if (!user_token_is_over(token, clock_real_us()) &&
            scram_verify_token(self->scram, bytes_of(token->scram))) {
            buf_append_text(&proved->token_id, token->token_id);
            return true;
        }
    }
    buf_printf(&proved->why, "SCRAM for user %s: %s", user->name,
               has_verifiers         ? "the token is wrong, expired or revoked"
               : user->n_tokens == 0 ? "it needs a password or a token"
                                     : "its tokens are too old for SCRAM: it needs a new token");
    return false;
}

static int check_scram(const struct attempt *self, const Railgun__UserBinding *binding,
                       struct proved *proved)
{
    static const uint8_t NO_TOKEN[SCRAM_VERIFIERS_SIZE] = {0};
    const Railgun__UserScram *verifier = verifier_of(binding, self->bits);
    LOCAL_BUF(salt);
    if (self->salt.size != 0 && (choose_salt(self, &salt) != self->iterations ||
                                 !span_equal(buf_span(&salt), buf_span(&self->salt)))) {
        return ERR_OVERLOADED; /* the binding has changed meanwhile; the password may be right */
    }
    if (verifier != NULL) {
        struct span stored_key = bytes_of(verifier->stored_key);
        buf_set(&proved->verifier, stored_key);
        buf_append_text(&proved->why, "the password is wrong");
        bool fits = scram_verify(self->scram, stored_key, bytes_of(verifier->server_key));
        return fits ? 0 : ERR_AUTH_FAILED;
    }
    (void) scram_verify_token(self->scram, span_make(NO_TOKEN, sizeof(NO_TOKEN))); /* as slow */
    if (binding != NULL) {
        buf_append_text(&proved->why, proved->why.size != 0 ? ", and " : "");
        buf_printf(&proved->why, "the password has no verifier for SCRAM-SHA-%u", self->bits);
    } else if (proved->why.size == 0) {
        buf_append_text(&proved->why, "SCRAM without the name of a user");
    }
    return ERR_AUTH_FAILED;
}

/* --- attempts --- */

static int attempt_check(struct proof *proof, struct session *session, struct proved *proved)
{
    struct attempt *self = (struct attempt *) proof;
    const Railgun__UserBinding *binding = binding_of(self);
    if (self->scram != NULL && proves_token(self, proved)) {
        return 0;
    }
    buf_append_text(&proved->binding, binding != NULL ? binding->name : "");
    int result = must_wait(self)       ? ERR_AGAIN
                 : self->scram != NULL ? check_scram(self, binding, proved)
                                       : check_password(self, binding, proved);
    if (result == ERR_AGAIN) {
        conn_park(session->conn);
    } else if (result == ERR_AUTH_FAILED) {
        ++*self->of->refused;
        count_failure(self);
    } else if (result != 0) {
        count_lost(self->of, self->of->turned_away);
        count_failure(self);
    }
    return result;
}

static void attempt_wake(struct wheel_timer *timer, void *ud)
{
    const struct attempt *self = ud;
    (void) timer;
    conn_wake(self->conn);
}

static void attempt_destroy(struct proof *proof)
{
    struct attempt *self = (struct attempt *) proof;
    bool waits = list_is_linked(&self->wait.link) || wheel_timer_is_running(&self->wait.timer);
    if (waits && loop_now_ms(self->of->frontd->loop) >= self->began_ms + PATIENCE_MS) {
        count_lost(self->of, self->of->timed_out);
    }
    if (waits && self->is_looked_at) {
        count_failure(self); /* it may have learnt that this is not the remembered password */
    }
    list_remove(&self->wait.link);
    wheel_cancel(loop_wheel(self->of->frontd->loop), &self->wait.timer);
    buf_release(&self->wait.verifier);
    buf_erase(&self->name);
    buf_erase(&self->password);
    buf_release(&self->salt);
    scram_destroy(&self->scram);
    mem_free(self);
}

static struct attempt *attempt_offer(struct session *session)
{
    const struct limits_address *address =
        session->use.is_forwarded ? &session->use.client : &session->address;
    struct attempt *self = MEM_NEW(struct attempt);
    self->proof = (struct proof){.check = attempt_check, .destroy = attempt_destroy};
    self->of = session->frontd->passwords;
    self->conn = session->conn;
    self->began_ms = loop_now_ms(session->frontd->loop);
    self->address = hash_bytes(span_make(address->bytes, sizeof(address->bytes)), self->of->seed);
    buf_append_text(&self->name, KIND);
    list_init(&self->wait.link);
    wheel_timer_init(&self->wait.timer, attempt_wake, self);
    proof_offer(session, &self->proof);
    return self;
}

static bool is_token(const struct frontd *frontd, struct span password)
{
    struct span id;
    return token_id(password, &id) == 0 || bearer_is_token(frontd, password);
}

bool passwords_are_no_login(const struct session *session, struct span name, struct span password)
{
    const struct frontd *frontd = session->frontd;
    bool logins_are_off = frontd->settings->insecure_listen && !auth_needs_token(session);
    bool is_guest = span_is(name, "guest") && span_is(password, "guest");
    LOCAL_BUF(binding);
    buf_append_text(&binding, KIND);
    buf_append(&binding, name);
    return (is_guest || (logins_are_off && !is_token(frontd, password))) &&
           users_find_binding(catalog_users(frontd->catalog), buf_span(&binding), NULL) == NULL;
}

bool passwords_offer(struct session *session, struct span name, struct span password)
{
    if (name.size == 0 || !password_is_valid(password) || is_token(session->frontd, password)) {
        return false;
    }
    struct attempt *self = attempt_offer(session);
    buf_append(&self->name, name);
    buf_append(&self->password, password);
    return true;
}

static struct scram *scram_of(const struct session *session)
{
    INVARIANT(session->proof->check == attempt_check);
    return ((const struct attempt *) session->proof)->scram;
}

bool passwords_take_scram(struct session *session, uint32_t bits, struct span message,
                          struct buf *answer)
{
    if (session->proof != NULL) {
        scram_take_last(scram_of(session), message);
        return false;
    }
    struct attempt *self = attempt_offer(session);
    self->bits = bits;
    self->scram = scram_new(bits);
    if (!scram_take_first(self->scram, message)) {
        return false;
    }
    buf_append(&self->name, scram_user(self->scram));
    self->iterations = choose_salt(self, &self->salt);
    scram_challenge(self->scram, buf_span(&self->salt), self->iterations, answer);
    return true;
}

struct span passwords_scram_signature(const struct session *session)
{
    return scram_signature(scram_of(session));
}

/* --- life cycle --- */

static void forget_fire(struct wheel_timer *timer, void *ud)
{
    const struct passwords *self = ud;
    (void) timer;
    slow_checks_forget(self->checks, catalog_users(self->frontd->catalog));
}

void passwords_catalog_changed(struct passwords *self)
{
    loop_timer_ensure(self->frontd->loop, &self->forget_timer, FORGET_AFTER_MS);
}

struct passwords *passwords_new(struct frontd *frontd)
{
    struct passwords *self = OWNER_NEW(frontd->owner, struct passwords);
    struct metrics *metrics = daemon_metrics(frontd->context);
    self->frontd = frontd;
    self->checks = slow_checks_new(frontd);
    self->seed = entropy_u64();
    owner_timer(frontd->owner, &self->forget_timer, forget_fire, self);
    self->refused = metrics_counter(metrics, "railgun_passwords_refused_total",
                                    "Logins with a wrong password or an unknown name.");
    self->turned_away = metrics_counter(
        metrics, "railgun_passwords_turned_away_total",
        "Connections that were closed because their password could not be checked.");
    self->timed_out =
        metrics_counter(metrics, "railgun_passwords_timed_out_total",
                        "Logins that ended while their password waited for its check.");
    self->paused = metrics_counter(metrics, "railgun_passwords_paused_total",
                                   "Logins that paused because of failures from their address.");
    return self;
}
