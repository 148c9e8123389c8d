/* role: see the header. One thread at a time asks for keys, and holds no lock meanwhile. The keys
 * must never be stored or logged. */
#include "tierd/store/role.h"

#include <pthread.h>
#include <stdio.h>

#include "common/base/clock.h"
#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/base/minmax.h"
#include "common/base/str.h"
#include "common/run/log.h"
#include "tierd/store/role_source.h"
#include "tierd/store/s3_exchange.h"
#include "tierd/store/xml.h"

enum {
    ASK_MS_MAX = 10000,
    PAUSE_MS_MIN = 1000, /* between two requests for keys */
    PAUSE_MS_MAX = 30000,
    PAUSES_PER_LIFE = 10, /* a pause takes this part of the time that the keys have left */
    LIFE_S_MIN = 2,       /* new keys may only seem to have expired: the store decides */
    TRIES = 3,            /* STS sometimes refuses a valid token */
    ANSWER_SIZE_MAX = 64 << 10,
    PROBLEM_SIZE = 512,
    HTTP_OK = 200,
    HTTP_TIMEOUT = 408,
    HTTP_TOO_MANY = 429,
    HTTP_SERVER = 500,
};

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static struct {
    struct credentials credentials;
    uint64_t renewal_ms;
    uint64_t expiry_ms;
    uint64_t asked_ms; /* when the last request ended; 0: there was none */
    bool is_asking;
    uint64_t refusals; /* in a row */
    int error;         /* of the last request */
    char problem[PROBLEM_SIZE];
} role;

bool role_is_named(void)
{
    return role_source_kind(aws_variable) != ROLE_NONE;
}

/* --- one request --- */

static bool is_passing(const struct s3_answer *answer)
{
    LOCAL_BUF(found);
    struct span code = xml_find(buf_span(&answer->error), "Code", &found);
    return answer->failure == S3_TRY_AGAIN || answer->status >= HTTP_SERVER ||
           answer->status == HTTP_TIMEOUT || answer->status == HTTP_TOO_MANY ||
           span_is(code, "Throttling") || span_is(code, "IDPCommunicationError");
}

static void explain(struct role_request *request, const struct s3_answer *answer,
                    struct buf *problem)
{
    buf_printf(problem, "%s%s%s: ", buf_text(&request->url),
               answer->proxy[0] != '\0' ? " through the proxy " : "", answer->proxy);
    if (answer->failure != S3_ANSWERED) {
        buf_printf(problem, "%s%s", answer->reason,
                   answer->failure == S3_UNTRUSTED ? ": name its authority in AWS_CA_BUNDLE" : "");
        return;
    }
    buf_printf(problem, "HTTP status %u", answer->status);
    if (answer->status == HTTP_OK) {
        buf_append_text(problem, ", but the answer has no valid keys");
    } else {
        xml_append_error(problem, buf_span(&answer->error), buf_span(&request->token));
    }
}

/* Returns what role_get does. */
static int ask(const struct role_call *call, struct role_request *request, struct role_keys *keys,
               struct buf *problem, uint64_t *ret_life_ms)
{
    LOCAL_SECRET(document);
    struct s3_answer answer = {0};
    const struct s3_call http = {
        .method = request->kind == ROLE_STS ? "POST" : "GET",
        .url = buf_text(&request->url),
        .is_local = request->is_local,
        .headers = buf_span(&request->headers),
        .content = buf_span(&request->content),
        .ca_file = "",
        .has_role = true,
        .time_ms = min_u64(call->time_ms / 2, ASK_MS_MAX), /* the store needs the rest */
        .is_stopping = call->is_stopping,
        .out = &document,
        .out_max = ANSWER_SIZE_MAX,
    };
    struct s3_exchange *exchange = s3_exchange_new();
    s3_exchange_run(exchange, &http, &answer);
    s3_exchange_destroy(&exchange);
    int error = 0;
    if (answer.failure == S3_ANSWERED &&
        role_keys_read(request->kind, buf_span(&document), keys) == 0) {
        /* The clock of this machine may be wrong. */
        uint64_t now_s = answer.time_s != 0 ? answer.time_s : clock_real_us() / 1000000;
        *ret_life_ms = (max_u64(keys->expiry_s, now_s + LIFE_S_MIN) - now_s) * 1000;
    } else {
        explain(request, &answer, problem);
        error = is_passing(&answer) ? ERR_TIER_UNAVAILABLE : ERR_BAD_CONFIG;
    }
    buf_erase(&answer.error);
    return error;
}

/* --- the shared keys --- */

static void lock(void)
{
    INVARIANT(pthread_mutex_lock(&mutex) == 0);
}

static void unlock(void)
{
    INVARIANT(pthread_mutex_unlock(&mutex) == 0);
}

static bool is_due(uint64_t now_ms)
{
    uint64_t left_ms = role.expiry_ms > now_ms ? role.expiry_ms - now_ms : 0;
    uint64_t pause_ms = role.error != 0 ? min_u64(left_ms / PAUSES_PER_LIFE, PAUSE_MS_MAX) : 0;
    return !role.is_asking && now_ms >= role.renewal_ms &&
           (role.asked_ms == 0 || now_ms >= role.asked_ms + max_u64(pause_ms, PAUSE_MS_MIN));
}

/* Called with the lock, which it releases while it waits. */
static void renew(const struct role_call *call)
{
    struct role_request request = {0};
    struct role_keys keys = {0};
    LOCAL_BUF(problem);
    uint64_t life_ms = 0;
    uint64_t began_us = clock_now_us();
    role.is_asking = true;
    unlock();
    int error = role_request_init(&request, aws_variable, &problem);
    bool can_ask = error == 0;
    error = can_ask ? ask(call, &request, &keys, &problem, &life_ms) : error;
    role_request_release(&request);
    lock();
    role.refusals = error == ERR_BAD_CONFIG ? role.refusals + 1 : 0;
    if (can_ask && error != 0 && role.refusals < TRIES) {
        error = ERR_TIER_UNAVAILABLE;
    }
    role.is_asking = false;
    role.asked_ms = call->now_ms + (clock_now_us() - began_us) / 1000;
    if (error == 0) {
        role.credentials = keys.credentials;
        role.renewal_ms = role.asked_ms + life_ms / 2;
        role.expiry_ms = role.asked_ms + life_ms;
    } else if (role.error == 0 && role.asked_ms < role.expiry_ms) {
        log_warn("cannot renew the keys of the role",
                 "reason=\"%s\" action=\"the old ones are used until they expire\"",
                 STR_ESCAPE(PROBLEM_SIZE, buf_span(&problem)));
    }
    role.error = error;
    (void) snprintf(role.problem, sizeof(role.problem), "%s", buf_text(&problem));
    credentials_clear(&keys.credentials);
}

int role_get(const struct role_call *call, struct buf *problem, struct credentials *ret_credentials)
{
    int error = 0;
    lock();
    if (is_due(call->now_ms)) {
        renew(call);
    }
    if (max_u64(call->now_ms, role.asked_ms) < role.expiry_ms) {
        *ret_credentials = role.credentials;
    } else {
        error = role.error != 0 && !role.is_asking ? role.error : ERR_TIER_UNAVAILABLE;
        buf_printf(problem, "cannot get the keys of the role: %s",
                   role.error != 0 ? role.problem : "new ones have not arrived yet");
    }
    unlock();
    return error;
}

void role_doubt(const struct credentials *credentials, bool have_expired)
{
    lock();
    if (credentials_equal(credentials, &role.credentials)) {
        role.renewal_ms = 0;
        role.expiry_ms = have_expired ? 0 : role.expiry_ms;
    }
    unlock();
}
