/* scram: see the header. Must never accept a proof that was made for another nonce. */
#include "common/access/scram.h"

#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>

#include "common/base/invariant.h"
#include "common/base/json.h"
#include "common/base/mem.h"
#include "common/base/rand.h"
#include "common/base/str.h"

enum {
    SALT_SIZE = 18, /* its base64 has no padding */
    MESSAGE_SIZE_MAX = 2048,
};

struct mechanism {
    const char *name;
    const EVP_MD *(*digest)(void);
    size_t size; /* of a key */
    size_t at;   /* in the verifiers */
};
static const struct mechanism MECHANISMS[] = {{"SCRAM-SHA-256", EVP_sha256, 32, 0},
                                              {"SCRAM-SHA-512", EVP_sha512, 64, 64}};
enum { MECHANISM_COUNT = sizeof(MECHANISMS) / sizeof(MECHANISMS[0]) };

struct scram {
    const struct mechanism *mechanism;
    struct buf user;
    struct buf binding; /* the attribute with which the client's last message must begin */
    struct buf nonce;   /* of both sides; empty before the first message */
    struct buf said;    /* the AuthMessage, which both sides sign */
    struct buf signature;
    uint8_t proof[EVP_MAX_MD_SIZE + 2]; /* the decoder also writes the padding */
    bool has_proof;
};

/* --- keys --- */

static void hash(const struct mechanism *mechanism, struct span bytes, uint8_t *out)
{
    int is_done = EVP_Digest(bytes.data, bytes.size, out, NULL, mechanism->digest(), NULL);
    INVARIANT(is_done == 1);
}

static void sign(const struct mechanism *mechanism, const uint8_t *key, struct span text,
                 uint8_t *out)
{
    const uint8_t *done =
        HMAC(mechanism->digest(), key, (int) mechanism->size, text.data, text.size, out, NULL);
    INVARIANT(done != NULL);
}

void scram_make_verifiers(struct span user, struct span token,
                          uint8_t ret_verifiers[SCRAM_VERIFIERS_SIZE])
{
    uint8_t salt[EVP_MAX_MD_SIZE];
    uint8_t salted[EVP_MAX_MD_SIZE];
    uint8_t client_key[EVP_MAX_MD_SIZE];
    for (const struct mechanism *each = MECHANISMS; each < MECHANISMS + MECHANISM_COUNT; each++) {
        hash(each, user, salt);
        int is_done =
            PKCS5_PBKDF2_HMAC((const char *) token.data, (int) token.size, salt, SALT_SIZE,
                              SCRAM_ITERATIONS, each->digest(), (int) each->size, salted);
        INVARIANT(is_done == 1);
        sign(each, salted, span_of("Client Key"), client_key);
        hash(each, span_make(client_key, each->size), ret_verifiers + each->at);
        sign(each, salted, span_of("Server Key"), ret_verifiers + each->at + each->size);
    }
    explicit_bzero(salted, sizeof(salted));
    explicit_bzero(client_key, sizeof(client_key));
}

/* --- messages --- */

/* Take the next attribute, and return its value. It is empty if the attribute has another name. */
static struct span take_attribute(struct span *rest, const char *name)
{
    struct span value = str_take(rest, ',');
    return span_is(str_take(&value, '='), name) ? value : span_of("");
}

/* "n,[a=USER],n=USER,r=NONCE", and extensions. With "y", the client could bind the channel. */
static bool take_first(struct scram *self, struct span message, struct buf *answer)
{
    uint8_t bytes[EVP_MAX_MD_SIZE];
    struct span bare = message;
    struct span flag = str_take(&bare, ',');
    struct span identity = take_attribute(&bare, "a");
    struct span rest = bare;
    struct span user = take_attribute(&rest, "n");
    struct span nonce = take_attribute(&rest, "r");
    if (!(span_is(flag, "n") || span_is(flag, "y")) || user.size == 0 || nonce.size == 0 ||
        (identity.size != 0 && !span_equal(identity, user))) {
        return false;
    }
    buf_append(&self->user, user);
    json_base64(&self->binding, span_make(message.data, message.size - bare.size));
    entropy_fill(bytes, SALT_SIZE);
    buf_append(&self->nonce, nonce);
    json_base64(&self->nonce, span_make(bytes, SALT_SIZE));
    hash(self->mechanism, user, bytes);
    buf_append_text(answer, "r=");
    buf_append(answer, buf_span(&self->nonce));
    buf_append_text(answer, ",s=");
    json_base64(answer, span_make(bytes, SALT_SIZE));
    buf_printf(answer, ",i=%d", SCRAM_ITERATIONS);
    buf_append(&self->said, bare);
    buf_append_byte(&self->said, ',');
    buf_append(&self->said, buf_span(answer));
    buf_append_byte(&self->said, ',');
    return true;
}

/* "c=BINDING,r=NONCE", extensions, and ",p=PROOF". Before version 2.6.1, librdkafka repeats its own
 * nonce in front. */
static bool take_last(struct scram *self, struct span message)
{
    struct span rest = message;
    struct span binding = take_attribute(&rest, "c");
    struct span nonce = take_attribute(&rest, "r");
    const uint8_t *comma = message.size != 0 ? memrchr(message.data, ',', message.size) : NULL;
    if (comma == NULL || !span_equal(binding, buf_span(&self->binding)) ||
        nonce.size < self->nonce.size ||
        memcmp(nonce.data + nonce.size - self->nonce.size, self->nonce.data, self->nonce.size) !=
            0) {
        return false;
    }
    size_t size = (size_t) (comma - message.data);
    buf_append(&self->said, span_make(message.data, size));
    rest = span_make(comma + 1, message.size - size - 1);
    struct span proof = take_attribute(&rest, "p");
    return proof.size == (self->mechanism->size + 2) / 3 * 4 &&
           EVP_DecodeBlock(self->proof, proof.data, (int) proof.size) >=
               (int) self->mechanism->size;
}

/* --- one login --- */

struct scram *scram_new(struct span mechanism)
{
    for (size_t i = 0; i < MECHANISM_COUNT; i++) {
        if (span_is(mechanism, MECHANISMS[i].name)) {
            struct scram *self = MEM_NEW(struct scram);
            self->mechanism = &MECHANISMS[i];
            return self;
        }
    }
    return NULL;
}

void scram_destroy(struct scram **self)
{
    if (*self != NULL) {
        buf_release(&(*self)->user);
        buf_release(&(*self)->binding);
        buf_release(&(*self)->nonce);
        buf_release(&(*self)->said);
        buf_release(&(*self)->signature);
        explicit_bzero(*self, sizeof(**self));
        MEM_FREE(*self);
    }
}

bool scram_take(struct scram *self, struct span message, struct buf *answer)
{
    bool fits = message.size <= MESSAGE_SIZE_MAX;
    if (self->nonce.size == 0) {
        return fits && take_first(self, message, answer);
    }
    self->has_proof = fits && take_last(self, message);
    return false;
}

struct span scram_user(const struct scram *self)
{
    return self->user.size != 0 ? buf_span(&self->user) : span_of("");
}

bool scram_verify(struct scram *self, struct span verifiers)
{
    const struct mechanism *mechanism = self->mechanism;
    uint8_t key[EVP_MAX_MD_SIZE];
    uint8_t result[EVP_MAX_MD_SIZE];
    if (!self->has_proof || verifiers.size != SCRAM_VERIFIERS_SIZE) {
        return false;
    }
    const uint8_t *stored_key = verifiers.data + mechanism->at;
    sign(mechanism, stored_key, buf_span(&self->said), key);
    for (size_t i = 0; i < mechanism->size; i++) {
        key[i] ^= self->proof[i];
    }
    hash(mechanism, span_make(key, mechanism->size), result);
    explicit_bzero(key, sizeof(key));
    if (CRYPTO_memcmp(result, stored_key, mechanism->size) != 0) {
        return false;
    }
    sign(mechanism, stored_key + mechanism->size, buf_span(&self->said), result);
    buf_reset(&self->signature);
    buf_append_text(&self->signature, "v=");
    json_base64(&self->signature, span_make(result, mechanism->size));
    return true;
}

struct span scram_signature(const struct scram *self)
{
    return buf_span(&self->signature);
}
