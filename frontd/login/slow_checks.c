/* slow_checks: see the header. Owns the thread, which gets one check at a time and sees only its
 * copies. Must never keep a password after its check. */
#include "frontd/login/slow_checks.h"

#include <openssl/crypto.h>
#include <openssl/hmac.h>

#include "common/access/password.h"
#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/base/minmax.h"
#include "common/base/rand.h"
#include "common/run/workers.h"

#include "frontd/login/places.h"

enum { SLOT_COUNT = 1024 };

struct check {
    struct list place;
    struct list waits;
    uint64_t address;
    uint8_t digest[SLOW_DIGEST_SIZE];
    struct buf password;
    Railgun__UserBinding *binding; /* or NULL */
    Railgun__UserBinding *slowest;
    bool tries_slowest; /* after a failure, only to take its time */
    uint64_t began_ms;
    struct span verifier; /* the result, in `binding` */
};

struct success {
    struct buf name;
    struct buf verifier;
    uint8_t digest[SLOW_DIGEST_SIZE];
};

struct slow_checks {
    struct loop *loop;
    struct workers *workers; /* NULL until needed */
    struct work work;
    struct check *running;
    struct places places;
    struct hash *checks;    /* by digest */
    struct hash *successes; /* by name */
    uint8_t key[SLOW_DIGEST_SIZE];
    uint64_t slowest_cost; /* a failure of this cost took `slowest_ms` the last time */
    uint64_t slowest_ms;
    uint64_t refused_ms[SLOT_COUNT]; /* by address: when its last refusal is due */
    uint64_t *done;
    uint64_t *recalled;
};

static void append_binding(struct buf *out, const Railgun__UserBinding *binding)
{
    size_t size = protobuf_c_message_get_packed_size(&binding->base);
    buf_advance(out, protobuf_c_message_pack(&binding->base, buf_reserve(out, size)));
}

static Railgun__UserBinding *copy_binding(const Railgun__UserBinding *binding)
{
    LOCAL_BUF(bytes);
    append_binding(&bytes, binding);
    Railgun__UserBinding *copy = railgun__user_binding__unpack(NULL, bytes.size, bytes.data);
    INVARIANT(copy != NULL);
    return copy;
}

/* It covers the binding, so that no answer outlives a change of the password. */
static void digest_question(const struct slow_checks *self, const struct slow_question *question,
                            uint8_t ret_digest[SLOW_DIGEST_SIZE])
{
    LOCAL_SECRET(text);
    buf_printf(&text, "%d %zu %zu ", question->binding != NULL, question->name.size,
               question->password.size);
    append_binding(&text, question->binding != NULL ? question->binding : question->slowest);
    buf_append(&text, question->name);
    buf_append(&text, question->password);
    const uint8_t *done =
        HMAC(EVP_sha256(), self->key, sizeof(self->key), text.data, text.size, ret_digest, NULL);
    INVARIANT(done != NULL);
}

/* --- successes --- */

static void success_free(void *ud)
{
    struct success *success = ud;
    buf_release(&success->name);
    buf_release(&success->verifier);
    explicit_bzero(success, sizeof(*success));
    mem_free(success);
}

static void remember(struct slow_checks *self, const struct check *check)
{
    struct success *success = hash_get(self->successes, span_of(check->binding->name));
    if (success == NULL) {
        success = MEM_NEW(struct success);
        buf_append_text(&success->name, check->binding->name);
        (void) hash_put(self->successes, buf_span(&success->name), success); /* the key is new */
    }
    buf_set(&success->verifier, check->verifier);
    memcpy(success->digest, check->digest, SLOW_DIGEST_SIZE);
}

void slow_checks_forget(struct slow_checks *self, const struct users *users)
{
    HASH_EACH (struct success, success, self->successes) {
        const Railgun__UserBinding *binding = NULL;
        if (users_find_binding(users, buf_span(&success->name), &binding) == NULL ||
            !password_has_verifier(binding, buf_span(&success->verifier))) {
            success_free(hash_remove(self->successes, buf_span(&success->name)));
        }
    }
}

/* --- checks --- */

static void check_end(struct slow_checks *self, struct check *check, int result, uint64_t after_ms)
{
    LIST_POP_EACH (struct slow_wait, wait, &check->waits, link) {
        wait->result = result;
        buf_set(&wait->verifier, check->verifier);
        loop_timer_start(self->loop, &wait->timer, after_ms);
    }
    (void) hash_remove(self->checks, span_make(check->digest, SLOW_DIGEST_SIZE)); /* returns it */
    buf_erase(&check->password);
    railgun__user_binding__free_unpacked(check->binding, NULL);
    railgun__user_binding__free_unpacked(check->slowest, NULL);
    mem_free(check);
}

/* @thread the slow one */
static void check_run(void *ud)
{
    const struct slow_checks *self = ud;
    struct check *check = self->running;
    if (check->binding != NULL) {
        check->verifier = password_check(check->binding, buf_span(&check->password));
    }
    if (check->verifier.size == 0 && check->tries_slowest) {
        (void) password_check(check->slowest, span_of("-"));
    }
}

static bool is_slowest(const struct check *check)
{
    return check->binding != NULL && password_cost(check->binding) == password_cost(check->slowest);
}

static void begin_next(struct slow_checks *self)
{
    struct list *place = self->running == NULL ? places_take(&self->places) : NULL;
    if (place != NULL) {
        struct check *check = self->running = LIST_ENTRY(place, struct check, place);
        bool is_measured = self->slowest_cost == password_cost(check->slowest);
        /* An unknown name keeps the measurement fresh, but not while others wait. */
        check->tries_slowest =
            is_measured ? check->binding == NULL && self->places.count == 0 : !is_slowest(check);
        check->began_ms = loop_now_ms(self->loop);
        workers_add(self->workers, &self->work);
    }
}

/* An address gets its answers as if each refusal had kept a place, and had kept the thread as long
 * as the slowest check. */
static void check_refuse(struct slow_checks *self, struct check *check)
{
    uint64_t now_ms = loop_now_ms(self->loop);
    uint64_t *last_ms = &self->refused_ms[check->address % SLOT_COUNT];
    uint64_t due_ms = max_u64(*last_ms, check->began_ms) + self->slowest_ms;
    if (due_ms > now_ms + PLACES_MAX * max_u64(self->slowest_ms, 1)) {
        check_end(self, check, ERR_OVERLOADED, 0);
    } else {
        *last_ms = max_u64(due_ms, now_ms);
        check_end(self, check, ERR_AUTH_FAILED, *last_ms - now_ms);
    }
}

static void check_done(void *ud)
{
    struct slow_checks *self = ud;
    struct check *check = self->running;
    uint64_t took_ms = loop_now_ms(self->loop) - check->began_ms;
    self->running = NULL;
    *self->done += check->binding != NULL || check->tries_slowest;
    if (check->verifier.size != 0) {
        INVARIANT(check->binding != NULL);
        remember(self, check);
        check_end(self, check, 0, 0);
    } else {
        if (check->tries_slowest || is_slowest(check)) {
            self->slowest_cost = password_cost(check->slowest);
            self->slowest_ms = took_ms;
        }
        check_refuse(self, check);
    }
    begin_next(self);
}

static void check_add(struct slow_checks *self, const struct slow_question *question,
                      struct slow_wait *wait)
{
    struct check *check = MEM_NEW(struct check);
    check->address = question->address;
    list_init(&check->waits);
    list_push_back(&check->waits, &wait->link);
    memcpy(check->digest, wait->digest, SLOW_DIGEST_SIZE);
    buf_append(&check->password, question->password);
    check->binding = question->binding != NULL ? copy_binding(question->binding) : NULL;
    check->slowest = copy_binding(question->slowest);
    (void) hash_put(self->checks, span_make(check->digest, SLOW_DIGEST_SIZE), check); /* is new */
    if (self->workers == NULL) {
        self->workers = workers_new(
            &(struct workers_options){.name = "passwords", .count = 1, .loop = self->loop});
    }
    struct list *left_out = self->workers != NULL
                                ? places_add(&self->places, question->address, &check->place)
                                : &check->place;
    if (left_out != NULL) {
        check_end(self, LIST_ENTRY(left_out, struct check, place), ERR_OVERLOADED, 0);
    }
    begin_next(self);
}

int slow_checks_ask(struct slow_checks *self, const struct slow_question *question,
                    struct slow_wait *wait)
{
    uint8_t digest[SLOW_DIGEST_SIZE];
    digest_question(self, question, digest);
    if (CRYPTO_memcmp(digest, wait->digest, sizeof(digest)) == 0) {
        return wait->result;
    }
    const struct success *success = hash_get(self->successes, question->name);
    if (success != NULL && CRYPTO_memcmp(digest, success->digest, sizeof(digest)) == 0) {
        ++*self->recalled;
        buf_set(&wait->verifier, buf_span(&success->verifier));
        return 0;
    }
    memcpy(wait->digest, digest, sizeof(digest));
    wait->result = ERR_AGAIN;
    struct check *equal = hash_get(self->checks, span_make(digest, sizeof(digest)));
    if (equal != NULL) {
        list_push_back(&equal->waits, &wait->link);
    } else {
        check_add(self, question, wait);
    }
    return ERR_AGAIN;
}

/* --- life cycle --- */

static void slow_checks_end(void *ud)
{
    struct slow_checks *self = ud;
    workers_destroy(&self->workers);
    struct list *place = self->running != NULL ? &self->running->place : NULL;
    for (; place != NULL; place = places_take(&self->places)) {
        check_end(self, LIST_ENTRY(place, struct check, place), ERR_OVERLOADED, 0);
    }
}

static void put_metrics(void *ud, const struct metrics_out *out)
{
    const struct slow_checks *self = ud;
    metrics_put(out, "railgun_password_checks_waiting", self->places.count,
                "Passwords that wait for their check; at most 256.");
}

struct slow_checks *slow_checks_new(struct frontd *frontd)
{
    struct slow_checks *self = OWNER_NEW(frontd->owner, struct slow_checks);
    struct metrics *metrics = daemon_metrics(frontd->context);
    self->loop = frontd->loop;
    self->work = (struct work){.run = check_run, .done = check_done, .ud = self};
    places_init(&self->places);
    self->checks = owner_hash(frontd->owner, NULL);
    self->successes = owner_hash(frontd->owner, success_free);
    entropy_fill(self->key, sizeof(self->key));
    self->done =
        metrics_counter(metrics, "railgun_password_checks_total", "Slow checks of passwords.");
    self->recalled = metrics_counter(metrics, "railgun_passwords_remembered_total",
                                     "Logins with a password that had been checked before.");
    metrics_source(metrics, put_metrics, self);
    owner_on_end(frontd->owner, slow_checks_end, self);
    return self;
}
