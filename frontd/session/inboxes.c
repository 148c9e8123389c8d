/* inboxes: see the header. Owns the hashes of reply subjects, in two generations for each user. The
 * requests of one user must never push out those of another. */
#include "frontd/session/inboxes.h"

#include "common/access/reserved.h"
#include "common/access/users.h"
#include "common/base/rand.h"
#include "common/base/topic.h"
#include "common/wire/es.h"

#include "frontd/session/auth.h"
#include "frontd/session/named_rules.h"

enum {
    GENERATION_MS = 600000,
    GENERATION_SUBJECTS_MAX = 100000,
};

struct responder {
    uint64_t id;
    struct hash64 *newer;
    struct hash64 *older;
};

struct inboxes {
    struct frontd *frontd;
    uint64_t seed;
    struct hash64 *responders;
    struct wheel_timer timer; /* runs while there are responders */
};

static void responder_free(void *ud)
{
    struct responder *self = ud;
    hash64_destroy(&self->newer);
    hash64_destroy(&self->older);
    mem_free(self);
}

static void responder_age(struct responder *self)
{
    hash64_destroy(&self->older);
    self->older = self->newer;
    self->newer = hash64_new();
}

static void responder_keep(struct responder *self, uint64_t subject)
{
    if (hash64_count(self->newer) == GENERATION_SUBJECTS_MAX) {
        responder_age(self);
    }
    (void) hash64_put(self->newer, subject, self); /* only the key matters */
}

static void inboxes_age(struct wheel_timer *timer, void *ud)
{
    struct inboxes *self = ud;
    HASH64_EACH (struct responder, responder, self->responders) {
        if (hash64_count(responder->newer) == 0) {
            responder_free(hash64_remove(self->responders, responder->id));
        } else {
            responder_age(responder);
            loop_timer_ensure(self->frontd->loop, timer, GENERATION_MS);
        }
    }
}

struct inboxes *inboxes_new(struct frontd *frontd)
{
    struct inboxes *self = OWNER_NEW(frontd->owner, struct inboxes);
    self->frontd = frontd;
    self->seed = entropy_u64();
    self->responders = owner_hash64(frontd->owner, responder_free);
    owner_timer(frontd->owner, &self->timer, inboxes_age, self);
    return self;
}

static uint64_t hash_of(const struct inboxes *self, struct span first, struct span second)
{
    return hash_bytes(second, hash_bytes(first, self->seed));
}

static uint64_t responder_id(const struct session *session)
{
    return hash_of(session->frontd->inboxes, session->namespace_, span_of_field(session->who.user));
}

static struct responder *responder_ensure(const struct session *session)
{
    struct inboxes *self = session->frontd->inboxes;
    uint64_t id = responder_id(session);
    struct responder *responder = hash64_get(self->responders, id);
    if (responder == NULL) {
        responder = MEM_NEW(struct responder);
        *responder = (struct responder){id, hash64_new(), hash64_new()};
        (void) hash64_put(self->responders, id, responder); /* the key was not in the table */
        loop_timer_ensure(self->frontd->loop, &self->timer, GENERATION_MS);
    }
    return responder;
}

bool inboxes_any_reserved(const struct session *session)
{
    const struct users *users = catalog_users(session->frontd->catalog);
    return reserved_has_inboxes(users_reserved(users), session->namespace_);
}

bool inboxes_is_open(const struct session *session, enum access_verb verb, struct span matcher)
{
    struct rules_wish wish = {.verb = verb, .kind = RULES_TOPIC, .name = matcher};
    return named_rules_is_open_inbox(named_rules_of(session), &wish);
}

void inboxes_note_requests(const struct session *session, struct span messages)
{
    if ((session->who.verbs & ACCESS_PUB) != 0 || !inboxes_any_reserved(session)) {
        return;
    }
    struct es_limits limits = es_limits_accepted();
    for (struct es_message message; es_next(&messages, &limits, &message) == 1;) {
        if (!topic_is_reply(message.reply_to)) {
            continue;
        }
        struct span key;
        struct span topic = topic_split_inbox(span_after(message.reply_to, 1), &key);
        if (reserved_is_long_inbox(topic) && auth_is_reserved(session, RULES_TOPIC, topic)) {
            responder_keep(responder_ensure(session),
                           hash_of(session->frontd->inboxes, topic, key));
        }
    }
}

bool inboxes_await_answer(const struct session *session, struct span topic, struct span key)
{
    if ((session->who.verbs & ACCESS_PUB) != 0 || !reserved_is_long_inbox(topic)) {
        return false;
    }
    const struct inboxes *self = session->frontd->inboxes;
    struct responder *responder = hash64_get(self->responders, responder_id(session));
    const struct rules_wish wish = {.verb = ACCESS_PUB, .kind = RULES_TOPIC, .name = topic};
    if (responder == NULL || rules_denial(session->who.rules, &wish) != NULL) {
        return false;
    }
    uint64_t subject = hash_of(self, topic, key);
    if (hash64_remove(responder->older, subject) != NULL) {
        responder_keep(responder, subject); /* more answers may follow */
    }
    return hash64_get(responder->newer, subject) != NULL;
}
