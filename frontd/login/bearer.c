/* bearer: see the header. Must never log a token, or a claim that the issuer has not signed. */
#include "frontd/login/bearer.h"

#include "common/access/scram.h"
#include "common/access/users.h"
#include "common/base/clock.h"
#include "common/base/err.h"
#include "common/base/str.h"

#include "frontd/catalog/catalog.h"
#include "frontd/login/issuer.h"

struct bearer {
    struct proof proof;
    struct buf token;
    struct buf acts_as;
    struct issuer_wait wait;
};

/* --- the message --- */

/* The form is "n,[a=NAME],^Aauth=Bearer TOKEN^A^A". Further pairs, before or after, are ignored. */
struct span bearer_read(struct span message, struct buf *acts_as)
{
    const struct span none = span_of("");
    struct span channel = str_take(&message, ',');
    struct span name = str_take(&message, ',');
    struct span value = none;
    size_t count = 0;
    if ((!span_is(channel, "n") && !span_is(channel, "y")) ||
        (name.size != 0 &&
         !(span_is(str_take(&name, '='), "a") && scram_read_name(name, acts_as))) ||
        str_take(&message, '\1').size != 0) {
        return none;
    }
    while (message.size != 0 && message.data[0] != '\1') {
        struct span pair = str_take(&message, '\1');
        if (span_is(str_take(&pair, '='), "auth")) {
            value = pair;
            count++;
        }
    }
    if (message.size != 1 || count != 1 || !str_is_any_case(str_take(&value, ' '), "Bearer")) {
        return none;
    }
    return str_trim(value);
}

/* --- the proof --- */

static const char *subject_problem(const struct bearer *self, const struct frontd *frontd,
                                   struct span subject)
{
    const Railgun__UserBinding *binding = NULL;
    if (self->acts_as.size != 0 && !span_equal(buf_span(&self->acts_as), subject)) {
        return "the client wants to act as another subject";
    }
    if (users_find_identity(catalog_users(frontd->catalog), "oidc", subject, &binding) != NULL &&
        strcmp(or_empty(binding->issuer), frontd->settings->oidc.issuer) != 0) {
        return "the subject was bound for another issuer";
    }
    return NULL;
}

static int bearer_check(struct proof *proof, struct session *session, struct proved *proved)
{
    struct bearer *self = (struct bearer *) proof;
    const struct frontd *frontd = session->frontd;
    const struct jwt_question question = {.token = buf_span(&self->token),
                                          .keys = issuer_keys(frontd->issuer),
                                          .settings = &frontd->settings->oidc,
                                          .now_us = clock_real_us()};
    struct jwt_answer answer = {0};
    if (issuer_is_awaited(frontd->issuer, &self->wait)) {
        return ERR_AGAIN; /* connections are retried often, and a check takes time */
    }
    int result = jwt_check(&question, &answer);
    if (result == ERR_NOT_FOUND) {
        result = issuer_miss_key(frontd->issuer, &self->wait);
    } else if (result == ERR_DIFFERS) {
        result = issuer_doubt_key(frontd->issuer, &self->wait);
    } else if (result == ERR_AUTH_EXPIRED) {
        result = ERR_OVERLOADED; /* the client will soon have a new one, and must not give up */
    } else if (result == 0) {
        answer.problem = subject_problem(self, frontd, buf_span(&answer.subject));
        result = answer.problem == NULL ? 0 : ERR_AUTH_FAILED;
    }
    if (answer.subject.size != 0) {
        buf_printf(&proved->binding, "oidc:%s", buf_text(&answer.subject));
    }
    proved->expires_us = answer.expires_us;
    buf_append_text(&proved->why, or_empty(answer.problem));
    buf_release(&answer.subject);
    return result;
}

static void bearer_destroy(struct proof *proof)
{
    struct bearer *self = (struct bearer *) proof;
    buf_erase(&self->token);
    buf_release(&self->acts_as);
    mem_free(self);
}

struct proof *bearer_proof(struct span message)
{
    struct bearer *self = MEM_NEW(struct bearer);
    self->proof = (struct proof){bearer_check, bearer_destroy, .gateway_closes = true};
    buf_append(&self->token, bearer_read(message, &self->acts_as));
    return &self->proof;
}
