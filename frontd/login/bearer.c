/* bearer: see the header. Must never log a token, or a claim that the issuer has not signed. */
#include "frontd/login/bearer.h"

#include "common/access/scram.h"
#include "common/access/users.h"
#include "common/base/clock.h"
#include "common/base/err.h"
#include "common/base/str.h"

#include "frontd/catalog/catalog.h"
#include "frontd/login/claims.h"
#include "frontd/login/issuer.h"

struct bearer {
    struct proof proof;
    struct buf token;
    struct buf acts_as;
    struct issuer_wait wait;
    bool is_in_frame; /* the token came in Hello or Auth */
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

/* Find the binding for a valid token. proved->binding has "oidc:SUBJECT", which goes first. */
static int identify(const struct bearer *self, const struct frontd *frontd, struct span subject,
                    struct proved *proved)
{
    const struct users *users = catalog_users(frontd->catalog);
    const char *issuer = frontd->settings->oidc.issuer;
    const Railgun__UserBinding *binding = NULL;
    json_auto_t *claims = jwt_claims(buf_span(&self->token));
    LOCAL_BUF(claim);
    buf_append(&proved->person, claims_person(claims, subject));
    if (self->acts_as.size != 0 && !span_equal(buf_span(&self->acts_as), subject)) {
        buf_append_text(&proved->why, "the client wants to act as another subject");
        return ERR_AUTH_FAILED;
    }
    if (users_find_binding(users, buf_span(&proved->binding), &binding) != NULL) {
        bool is_own = strcmp(or_empty(binding->issuer), issuer) == 0;
        buf_append_text(&proved->why, is_own ? "" : "the subject was bound for another issuer");
        return is_own ? 0 : ERR_AUTH_FAILED;
    }
    int result = claims_find_binding(users, issuer, claims, &claim, &proved->why);
    if (result == 0) {
        buf_append(&proved->holder, buf_span(&proved->binding));
        buf_set(&proved->binding, buf_span(&claim));
    }
    return result != ERR_DIFFERS ? 0 : ERR_AUTH_FAILED; /* auth.c refuses an unbound subject */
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
    if (answer.subject.size != 0) {
        buf_printf(&proved->binding, "oidc:%s", buf_text(&answer.subject));
    }
    proved->expires_us = answer.expires_us;
    buf_append_text(&proved->why, or_empty(answer.problem));
    if (result == ERR_NOT_FOUND) {
        result = issuer_miss_key(frontd->issuer, &self->wait);
    } else if (result == ERR_DIFFERS) {
        result = issuer_doubt_key(frontd->issuer, &self->wait);
    } else if (result == ERR_AUTH_EXPIRED) {
        /* The client of a gateway will soon have a new token, and must not give up. Native and HTTP
         * clients take a refusal as the reason to get a new token. */
        result = settings_is_gateway(frontd->settings) ? ERR_OVERLOADED : ERR_AUTH_FAILED;
    } else if (result == 0) {
        result = identify(self, frontd, buf_span(&answer.subject), proved);
    }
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

/* --- in the place of a user's token --- */

bool bearer_is_token(const struct frontd *frontd, struct span text)
{
    bool is_json = span_begins_with(str_take(&text, '.'), span_of("eyJ")); /* {" in base64 */
    return frontd->issuer != NULL && is_json && span_find(text, '.') < text.size;
}

/* Return the proof that bearer_offer has given to the session, or NULL. */
static const struct bearer *offered_to(const struct session *session)
{
    const struct bearer *self = (const struct bearer *) session->proof;
    return self != NULL && session->proof->check == bearer_check && self->is_in_frame ? self : NULL;
}

void bearer_offer(struct session *session, const Railgun__Auth *auth)
{
    bool has_token = auth != NULL && span_is(span_of_field(auth->mechanism), "token");
    struct span token = has_token ? span_make(auth->data.data, auth->data.len) : span_of("");
    const struct bearer *waiting = offered_to(session);
    if (waiting != NULL && !span_equal(buf_span(&waiting->token), token)) {
        proof_offer(session, NULL);
    }
    if (session->proof == NULL && bearer_is_token(session->frontd, token)) {
        struct bearer *self = MEM_NEW(struct bearer);
        self->proof = (struct proof){.check = bearer_check, .destroy = bearer_destroy};
        self->is_in_frame = true;
        buf_append(&self->token, token);
        proof_offer(session, &self->proof);
    }
}

void bearer_withdraw(struct session *session)
{
    if (offered_to(session) != NULL) {
        proof_offer(session, NULL);
    }
}
