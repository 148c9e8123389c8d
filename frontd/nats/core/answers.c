/* answers: the reply subjects to which a connection may publish only because it got their messages.
 * Owns them. Must remember nothing for a client without that right. */
#include "frontd/nats/core/private.h"

#include "common/access/reply_rule.h"

#include "frontd/session/subject_rights.h"

enum { AWAITED_MAX = 65536 }; /* beyond it, the oldest is forgotten */

struct awaited {
    struct list link;
    struct span subject;
    uint64_t since_ms;
    uint64_t answers;
    uint8_t text[];
};

struct nats_answers {
    bool has_rule; /* see reply_rule.h */
    struct hash *by_subject;
    struct list by_age;
};

void nats_answers_follow_rules(struct nats_client *self)
{
    bool has_rule = reply_rule_is_in(self->gateway.session->who.rules);
    if (self->answers == NULL && (has_rule || self->responses.count != 0)) {
        self->answers = MEM_NEW(struct nats_answers);
        self->answers->by_subject = hash_new();
        list_init(&self->answers->by_age);
    }
    if (self->answers != NULL) {
        self->answers->has_rule = has_rule;
    }
}

void nats_answers_free(struct nats_client *self)
{
    if (self->answers != NULL) {
        hash_destroy_all(&self->answers->by_subject);
        MEM_FREE(self->answers);
    }
}

static bool is_open(const struct nats_client *client, const struct awaited *one)
{
    const struct nats_answers *self = client->answers;
    uint64_t age_ms = loop_now_ms(client->nats->frontd->loop) - one->since_ms;
    struct reply_rights left = {
        self->has_rule && one->answers < CREDS_RESPONSES_COUNT && age_ms <= CREDS_RESPONSES_MS,
        one->answers < client->responses.count && age_ms <= client->responses.ms,
    };
    return (left.of_user || left.of_login) &&
           reply_rule_allows(client->gateway.session->who.rules, left, one->subject);
}

static void forget(struct nats_answers *self, struct span subject)
{
    struct awaited *one = hash_remove(self->by_subject, subject);
    if (one != NULL) {
        list_remove(&one->link);
        mem_free(one);
    }
}

void nats_answers_await(struct nats_client *self, struct span subject)
{
    struct nats_answers *answers = self->answers;
    if (subject_rights_problem(self->gateway.session, subject) == NULL) {
        return;
    }
    forget(answers, subject);
    LIST_EACH (struct awaited, oldest, &answers->by_age, link) {
        if (hash_count(answers->by_subject) < AWAITED_MAX && is_open(self, oldest)) {
            break;
        }
        forget(answers, oldest->subject);
    }
    struct awaited *one = mem_new(sizeof(*one) + subject.size);
    one->subject = span_make(memcpy(one->text, subject.data, subject.size), subject.size);
    one->since_ms = loop_now_ms(self->nats->frontd->loop);
    list_push_back(&answers->by_age, &one->link);
    (void) hash_put(answers->by_subject, one->subject, one); /* the key is new */
}

bool nats_answers_allow(const struct nats_client *self, struct span subject)
{
    const struct awaited *one = hash_get(self->answers->by_subject, subject);
    return one != NULL && is_open(self, one);
}

void nats_answers_count(struct nats_client *self, struct span subject)
{
    struct awaited *one = hash_get(self->answers->by_subject, subject);
    if (one == NULL) {
        return;
    }
    one->answers++;
    if (!is_open(self, one)) {
        forget(self->answers, subject);
    }
}
