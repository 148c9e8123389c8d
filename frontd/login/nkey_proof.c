/* nkey_proof: see the header. A signature costs about as much as a handshake of TLS, so it is
 * checked on the loop, but only for a key that is bound. */
#include "frontd/login/nkey_proof.h"

#include <openssl/evp.h>

#include "common/access/users.h"
#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/base/rand.h"

#include "frontd/session/proof.h"

struct nkey_proof {
    struct proof proof;
    struct buf nonce;
    struct buf signature;
    struct buf key;
    struct buf jwt;
    struct creds_use use;
    struct creds_responses *responses;
    uint64_t *payload_max;
};

void nkey_make_nonce(char ret_nonce[NKEY_NONCE_SIZE + 1])
{
    uint8_t bytes[NKEY_NONCE_SIZE / 4 * 3];
    entropy_fill(bytes, sizeof(bytes));
    (void) EVP_EncodeBlock((uint8_t *) ret_nonce, bytes, sizeof(bytes)); /* returns the size */
}

static int refuse(struct proved *proved, const char *why)
{
    buf_append_text(&proved->why, why);
    return ERR_AUTH_FAILED;
}

static bool is_bound(const struct session *session, const struct proved *proved)
{
    return users_find_binding(catalog_users(session->frontd->catalog), buf_span(&proved->binding),
                              NULL) != NULL;
}

static int check_nonce(const struct nkey_proof *self, struct span key, struct proved *proved)
{
    if (self->nonce.size != NKEY_NONCE_SIZE) {
        return ERR_OVERLOADED; /* the key was bound after INFO; the next one has a nonce */
    }
    return nkey_has_signed(key, buf_span(&self->nonce), buf_span(&self->signature))
               ? 0
               : refuse(proved, "the signature of the nonce is wrong");
}

static int check_key(struct proof *proof, struct session *session, struct proved *proved)
{
    struct nkey_proof *self = (struct nkey_proof *) proof;
    if (nkey_kind(buf_span(&self->key)) != 'U') {
        return refuse(proved, "no public key of a NATS user"); /* may be a seed: never log it */
    }
    buf_printf(&proved->binding, "nkey:%s", buf_text(&self->key));
    return is_bound(session, proved) ? check_nonce(self, buf_span(&self->key), proved)
                                     : refuse(proved, "it is not bound to a user");
}

/* Only the account's JWT has the scope of a signing key. Below level 7 it cannot be stored, and the
 * user's `subject:` rules stand for the scope. */
static int check_account(const struct nkey_proof *self, const struct session *session,
                         struct creds *creds, struct proved *proved)
{
    const struct catalog *catalog = session->frontd->catalog;
    const Railgun__UserBinding *binding = NULL;
    const Railgun__User *user =
        users_find_binding(catalog_users(catalog), buf_span(&proved->binding), &binding);
    if (binding->account != NULL) {
        bool is_good =
            creds_apply_account(creds, span_of(binding->account), &self->use, &proved->why);
        proved->expires_us = creds->expires_us;
        return is_good ? 0 : ERR_AUTH_FAILED;
    }
    if (!creds->is_scoped ||
        (!catalog_has_level(catalog, CLUSTER_LEVEL_SEVEN) &&
         rules_have(users_rules(catalog_users(catalog), user), RULES_SUBJECT))) {
        return 0;
    }
    return refuse(proved, "the file's signing key has a scope: bind the key with --account-file");
}

static int check_file(struct proof *proof, struct session *session, struct proved *proved)
{
    const struct nkey_proof *self = (const struct nkey_proof *) proof;
    struct creds creds;
    bool is_good = creds_read(buf_span(&self->jwt), &self->use, &creds, &proved->why);
    proved->expires_us = creds.expires_us;
    if (creds.key[0] != '\0') {
        buf_printf(&proved->binding, "nkey:%s", creds.issuer);
        buf_printf(&proved->holder, "nkey:%s", creds.key);
    }
    if (!is_good) {
        return ERR_AUTH_FAILED;
    }
    if (!is_bound(session, proved)) {
        return refuse(proved, "the key that signed the file is not bound to a user");
    }
    if (!nkey_has_signed(span_of(creds.issuer), creds.signed_part, creds.signature)) {
        return refuse(proved, "the signature of the file is wrong");
    }
    int result = check_account(self, session, &creds, proved);
    if (result == 0 && !creds.is_bearer) {
        result = check_nonce(self, span_of(creds.key), proved);
    }
    if (result == 0 && !creds_read_permissions(&creds, &proved->narrowing, self->responses)) {
        return refuse(proved, "the file's permissions are malformed, or more than 1,000");
    }
    *self->payload_max = min_u64(*self->payload_max, creds.payload_max);
    return result;
}

static void destroy(struct proof *proof)
{
    struct nkey_proof *self = (struct nkey_proof *) proof;
    buf_release(&self->nonce);
    buf_release(&self->signature);
    buf_erase(&self->key);
    buf_erase(&self->jwt);
    mem_free(self);
}

void nkey_offer(struct session *session, const struct nkey_login *login)
{
    struct nkey_proof *self = MEM_NEW(struct nkey_proof);
    self->proof =
        (struct proof){.check = login->jwt.size != 0 ? check_file : check_key, .destroy = destroy};
    self->responses = login->responses;
    self->payload_max = login->payload_max;
    self->use = login->use;
    buf_append(&self->nonce, login->nonce);
    buf_append(&self->signature, login->signature);
    buf_append(&self->key, login->key);
    buf_append(&self->jwt, login->jwt);
    proof_offer(session, &self->proof);
}
