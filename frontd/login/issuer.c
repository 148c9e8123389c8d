/* issuer: see the header. Owns a thread, which fetches the keys and writes their file. The loop
 * must never wait for it, and clients must never decide how often the issuer is asked. */
#include "frontd/login/issuer.h"

#include <curl/curl.h>

#include "common/base/clock.h"
#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/base/minmax.h"
#include "common/base/str.h"
#include "common/run/log.h"
#include "common/run/workers.h"

#include "frontd/login/discovery.h"
#include "frontd/login/kept_keys.h"

enum {
    PAUSE_MS = 10000, /* after a failure, and between fetches from a file or for unknown keys */
    PROBLEM_SIZE = 400,
};

/* What the thread brings back. */
struct fetched {
    struct jwt_keys *keys; /* NULL: the old ones stay */
    uint64_t at_us;
    struct buf problem;
    int save_error;
};

struct issuer {
    struct frontd *frontd;
    const struct oidc_settings *settings;
    struct jwt_keys *keys;
    uint64_t fetched_us;
    char problem[PROBLEM_SIZE];
    bool is_unsaved;

    uint64_t begun; /* fetches; one is under way if `ended` is less */
    uint64_t ended;
    uint64_t failed;
    bool is_wanted;          /* a login waits for a fetch that has not begun */
    uint64_t wanted_from_ms; /* when such a fetch may begin */
    uint64_t due_ms;         /* when the next one begins otherwise */
    struct wheel_timer timer;

    struct workers *thread;
    struct work work;
    struct fetched fetched; /* belongs to the thread during a fetch */
    atomic_bool is_stopping;
};

/* --- fetching --- */

/* @thread its own */
static void fetch_run(void *ud)
{
    struct issuer *self = ud;
    struct fetched *fetched = &self->fetched;
    LOCAL_BUF(key_set);
    if (!discovery_fetch(self->settings, &self->is_stopping, &key_set, &fetched->problem)) {
        return;
    }
    fetched->keys = jwt_keys_new(buf_span(&key_set));
    if (fetched->keys == NULL) {
        buf_printf(&fetched->problem,
                   "%s has no key set (JWKS): it must be JSON with a list of at most %d 'keys'",
                   self->settings->keys[0] != '\0' ? "oidc.keys" : "jwks_uri", JWT_KEYS_MAX);
        return;
    }
    if (jwt_keys_count(fetched->keys) == 0) { /* even an empty set replaces the old keys */
        buf_append_text(
            &fetched->problem,
            "it has no signing key with RSA (2048 to 8192 bits), P-256, P-384 or P-521");
    }
    fetched->at_us = clock_real_us();
    fetched->save_error = kept_keys_save(self->frontd, buf_span(&key_set), fetched->at_us);
}

static void fetch_begin(struct wheel_timer *timer, void *ud)
{
    struct issuer *self = ud;
    (void) timer;
    if (self->is_wanted) {
        self->is_wanted = false;
        self->wanted_from_ms = loop_now_ms(self->frontd->loop) + PAUSE_MS;
    }
    self->begun++;
    workers_add(self->thread, &self->work);
}

static void fetch_plan(struct issuer *self)
{
    uint64_t now_ms = loop_now_ms(self->frontd->loop);
    uint64_t at_ms = self->is_wanted ? min_u64(self->due_ms, self->wanted_from_ms) : self->due_ms;
    if (self->begun == self->ended) {
        loop_timer_start(self->frontd->loop, &self->timer, max_u64(at_ms, now_ms) - now_ms);
    }
}

static void take_keys(struct issuer *self, struct fetched *fetched)
{
    jwt_keys_destroy(&self->keys);
    self->keys = fetched->keys;
    self->fetched_us = fetched->at_us;
    fetched->keys = NULL;
    if (fetched->save_error != 0 && !self->is_unsaved) {
        log_warn("the issuer's keys cannot be kept",
                 "dir=\"%s\" error=%s action=\"they are used, but a restart may need the issuer\"",
                 self->frontd->settings->daemon.data_dir, err_name(fetched->save_error));
    }
    self->is_unsaved = fetched->save_error != 0;
}

static void take_problem(struct issuer *self, const char *problem)
{
    if (self->ended != 0 && strcmp(problem, self->problem) == 0) {
        return;
    }
    (void) str_format(self->problem, sizeof(self->problem), "%s", problem);
    if (problem[0] == '\0') {
        log_info("the issuer's keys are known", "keys=%zu", jwt_keys_count(self->keys));
    } else {
        log_warn("the issuer's keys cannot be fetched",
                 "problem=\"%s\" keys=%zu action=\"tried again; known keys serve for oidc.keep\"",
                 problem, jwt_keys_count(issuer_keys(self)));
    }
}

static void fetch_done(void *ud)
{
    struct issuer *self = ud;
    bool has_failed = self->fetched.problem.size != 0;
    if (self->fetched.keys != NULL) {
        take_keys(self, &self->fetched);
    }
    take_problem(self, buf_text(&self->fetched.problem));
    buf_reset(&self->fetched.problem);
    self->ended++;
    self->failed += has_failed;
    bool is_soon = has_failed || discovery_file(self->settings) != NULL;
    self->due_ms = loop_now_ms(self->frontd->loop) +
                   min_u64(self->settings->refresh_ms, is_soon ? PAUSE_MS : UINT64_MAX);
    self->is_wanted = false; /* logins that still miss a key say so again */
    fetch_plan(self);
    frontd_retry(self->frontd);
}

/* --- for logins --- */

const struct jwt_keys *issuer_keys(const struct issuer *self)
{
    uint64_t now_us = clock_real_us(); /* the clock may have been set back */
    uint64_t age_us = max_u64(now_us, self->fetched_us) - min_u64(now_us, self->fetched_us);
    return age_us / 1000 < self->settings->keep_ms ? self->keys : NULL;
}

int issuer_miss_key(struct issuer *self, struct issuer_wait *wait)
{
    if (self->problem[0] != '\0') {
        return ERR_OVERLOADED;
    }
    if (wait->deciding == 0) {
        wait->deciding = self->begun + 1; /* a fetch that is under way may be older than the key */
    }
    if (self->ended >= wait->deciding) {
        return issuer_keys(self) != NULL ? ERR_AUTH_FAILED : ERR_OVERLOADED;
    }
    if (self->begun < wait->deciding && !self->is_wanted) {
        self->is_wanted = true;
        fetch_plan(self);
    }
    wait->next = self->ended + 1;
    return ERR_AGAIN;
}

int issuer_doubt_key(struct issuer *self, struct issuer_wait *wait)
{
    bool is_soon =
        self->begun != self->ended || loop_now_ms(self->frontd->loop) >= self->wanted_from_ms;
    return is_soon && issuer_miss_key(self, wait) == ERR_AGAIN ? ERR_AGAIN : ERR_AUTH_FAILED;
}

bool issuer_is_awaited(const struct issuer *self, const struct issuer_wait *wait)
{
    return self->ended < wait->next;
}

const char *issuer_problem(const struct issuer *self)
{
    return self != NULL ? self->problem : "";
}

/* --- start and end --- */

static void put_metrics(void *ud, const struct metrics_out *out)
{
    const struct issuer *self = ud;
    uint64_t expiry_s = (self->fetched_us / 1000 + self->settings->keep_ms) / 1000;
    metrics_put(out, "railgun_oidc_keys", jwt_keys_count(issuer_keys(self)),
                "Usable keys of oidc.issuer. Without one, none of its tokens can log in.");
    metrics_put(out, "railgun_oidc_keys_expiry_seconds", self->keys != NULL ? expiry_s : 0,
                "Until when the keys of oidc.issuer serve if it stays away, since 1970.");
    metrics_put(out, "railgun_oidc_fetches_total", self->ended,
                "Attempts to fetch the keys of oidc.issuer.");
    metrics_put(out, "railgun_oidc_fetch_failures_total", self->failed,
                "Attempts to fetch the keys of oidc.issuer that have failed.");
}

static void take_kept_keys(struct issuer *self)
{
    LOCAL_BUF(key_set);
    int result = kept_keys_load(self->frontd, &key_set, &self->fetched_us);
    if (result == 0) {
        self->keys = jwt_keys_new(buf_span(&key_set));
    } else if (result != ERR_NOT_FOUND) {
        log_warn("the file with the issuer's keys is ignored",
                 "dir=\"%s\" error=%s action=\"logins wait for the issuer\"",
                 self->frontd->settings->daemon.data_dir, err_name(result));
    }
}

static void issuer_end(void *ud)
{
    struct issuer *self = ud;
    atomic_store(&self->is_stopping, true);
    workers_destroy(&self->thread);
    jwt_keys_destroy(&self->fetched.keys);
    jwt_keys_destroy(&self->keys);
    curl_global_cleanup();
}

int issuer_start(struct frontd *frontd)
{
    if (frontd->settings->oidc.issuer[0] == '\0') {
        return 0;
    }
    struct issuer *self = OWNER_NEW(frontd->owner, struct issuer);
    self->thread =
        workers_new(&(struct workers_options){.name = "issuer", .count = 1, .loop = frontd->loop});
    if (self->thread == NULL) {
        return ERR_IO;
    }
    CURLcode code = curl_global_init(CURL_GLOBAL_DEFAULT);
    INVARIANT(code == CURLE_OK);
    self->frontd = frontd;
    self->settings = &frontd->settings->oidc;
    self->work = (struct work){.run = fetch_run, .done = fetch_done, .ud = self};
    owner_buf(frontd->owner, &self->fetched.problem);
    owner_timer(frontd->owner, &self->timer, fetch_begin, self);
    owner_on_end(frontd->owner, issuer_end, self);
    metrics_source(daemon_metrics(frontd->context), put_metrics, self);
    take_kept_keys(self);
    fetch_plan(self);
    frontd->issuer = self;
    return 0;
}
