/* scram: see the header. Must never accept a proof that was made for another nonce. */
#include "common/access/scram.h"

#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>

#include "common/base/base64.h"
#include "common/base/invariant.h"
#include "common/base/mem.h"
#include "common/base/rand.h"
#include "common/base/str.h"

enum {
    NONCE_SIZE = 18,
    MESSAGE_SIZE_MAX = 2048,
};

struct mechanism {
    const EVP_MD *(*digest)(void);
    size_t size; /* of a key */
    size_t at;   /* in the verifiers */
};

static const struct mechanism *mechanism_of(uint32_t bits)
{
    static const struct mechanism mechanisms[] = {{EVP_sha256, 32, 0}, {EVP_sha512, 64, 64}};
    INVARIANT(bits == 256 || bits == 512);
    return &mechanisms[bits == 512];
}

struct scram {
    const struct mechanism *mechanism;
    struct buf user;
    struct buf binding; /* the attribute with which the client's last message must begin */
    struct buf nonce;   /* of both sides; empty before the first message */
    struct buf said;    /* the AuthMessage, which both sides sign */
    struct buf signature;
    struct buf proof;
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

struct scram_keys scram_keys_of_salted(uint32_t bits, const uint8_t *salted)
{
    const struct mechanism *mechanism = mechanism_of(bits);
    struct scram_keys keys = {0};
    uint8_t client_key[EVP_MAX_MD_SIZE];
    sign(mechanism, salted, span_of("Client Key"), client_key);
    hash(mechanism, span_make(client_key, mechanism->size), keys.stored);
    sign(mechanism, salted, span_of("Server Key"), keys.server);
    explicit_bzero(client_key, sizeof(client_key));
    return keys;
}

struct scram_keys scram_keys_of(uint32_t bits, struct span password, struct span salt,
                                uint32_t iterations)
{
    const struct mechanism *mechanism = mechanism_of(bits);
    uint8_t salted[EVP_MAX_MD_SIZE];
    int is_done = PKCS5_PBKDF2_HMAC((const char *) password.data, (int) password.size, salt.data,
                                    (int) salt.size, (int) iterations, mechanism->digest(),
                                    (int) mechanism->size, salted);
    INVARIANT(is_done == 1);
    struct scram_keys keys = scram_keys_of_salted(bits, salted);
    explicit_bzero(salted, sizeof(salted));
    return keys;
}

void scram_token_salt(uint32_t bits, struct span user, uint8_t ret_salt[SCRAM_SALT_SIZE])
{
    uint8_t digest[EVP_MAX_MD_SIZE];
    hash(mechanism_of(bits), user, digest);
    memcpy(ret_salt, digest, SCRAM_SALT_SIZE);
}

void scram_make_verifiers(struct span user, struct span token,
                          uint8_t ret_verifiers[SCRAM_VERIFIERS_SIZE])
{
    for (uint32_t bits = 256; bits <= 512; bits *= 2) {
        const struct mechanism *each = mechanism_of(bits);
        uint8_t salt[SCRAM_SALT_SIZE];
        scram_token_salt(bits, user, salt);
        struct scram_keys keys =
            scram_keys_of(bits, token, span_make(salt, sizeof(salt)), SCRAM_ITERATIONS);
        memcpy(ret_verifiers + each->at, keys.stored, each->size);
        memcpy(ret_verifiers + each->at + each->size, keys.server, each->size);
    }
}

/* --- messages --- */

/* Take the next attribute, and return its value. It is empty if the attribute has another name. */
static struct span take_attribute(struct span *rest, const char *name)
{
    struct span value = str_take(rest, ',');
    return span_is(str_take(&value, '='), name) ? value : span_of("");
}

bool scram_read_name(struct span text, struct buf *name)
{
    while (text.size != 0) {
        bool is_comma = span_begins_with(text, span_of("=2C"));
        bool is_escape = is_comma || span_begins_with(text, span_of("=3D"));
        if (text.data[0] == '\0' || (text.data[0] == '=' && !is_escape)) {
            return false;
        }
        buf_append_byte(name, is_comma ? ',' : text.data[0]);
        text = span_after(text, is_escape ? 3 : 1);
    }
    return name->size != 0;
}

/* "n,[a=USER],n=USER,r=NONCE", and extensions. With "y", the client could bind the channel. */
bool scram_take_first(struct scram *self, struct span message)
{
    struct span bare = message;
    struct span flag = str_take(&bare, ',');
    struct span acts_as = str_take(&bare, ',');
    struct span rest = bare;
    struct span user = take_attribute(&rest, "n");
    struct span nonce = take_attribute(&rest, "r");
    bool is_itself = acts_as.size == 0 || span_is(acts_as, "a=") ||
                     span_equal(take_attribute(&acts_as, "a"), user);
    if (message.size > MESSAGE_SIZE_MAX || !(span_is(flag, "n") || span_is(flag, "y")) ||
        nonce.size == 0 || !is_itself || !scram_read_name(user, &self->user)) {
        buf_reset(&self->user);
        return false;
    }
    base64_encode(&self->binding, span_make(message.data, message.size - bare.size));
    buf_append(&self->nonce, nonce);
    buf_append(&self->said, bare);
    return true;
}

void scram_challenge(struct scram *self, struct span salt, uint32_t iterations, struct buf *answer)
{
    uint8_t bytes[NONCE_SIZE];
    entropy_fill(bytes, sizeof(bytes));
    base64_encode(&self->nonce, span_make(bytes, sizeof(bytes)));
    buf_append_text(answer, "r=");
    buf_append(answer, buf_span(&self->nonce));
    buf_append_text(answer, ",s=");
    base64_encode(answer, salt);
    buf_printf(answer, ",i=%u", iterations);
    buf_append_byte(&self->said, ',');
    buf_append(&self->said, buf_span(answer));
    buf_append_byte(&self->said, ',');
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
    return base64_decode(take_attribute(&rest, "p"), &self->proof).size == self->mechanism->size;
}

/* --- one login --- */

struct scram *scram_new(uint32_t bits)
{
    struct scram *self = MEM_NEW(struct scram);
    self->mechanism = mechanism_of(bits);
    return self;
}

void scram_destroy(struct scram **self)
{
    if (*self != NULL) {
        buf_release(&(*self)->user);
        buf_release(&(*self)->binding);
        buf_release(&(*self)->nonce);
        buf_release(&(*self)->said);
        buf_release(&(*self)->signature);
        buf_erase(&(*self)->proof);
        explicit_bzero(*self, sizeof(**self));
        MEM_FREE(*self);
    }
}

void scram_take_last(struct scram *self, struct span message)
{
    self->has_proof =
        self->nonce.size != 0 && message.size <= MESSAGE_SIZE_MAX && take_last(self, message);
}

struct span scram_user(const struct scram *self)
{
    return self->user.size != 0 ? buf_span(&self->user) : span_of("");
}

bool scram_verify(struct scram *self, struct span stored_key, struct span server_key)
{
    const struct mechanism *mechanism = self->mechanism;
    uint8_t key[EVP_MAX_MD_SIZE];
    uint8_t result[EVP_MAX_MD_SIZE];
    if (!self->has_proof || stored_key.size != mechanism->size ||
        server_key.size != mechanism->size) {
        return false;
    }
    sign(mechanism, stored_key.data, buf_span(&self->said), key);
    for (size_t i = 0; i < mechanism->size; i++) {
        key[i] ^= self->proof.data[i];
    }
    hash(mechanism, span_make(key, mechanism->size), result);
    explicit_bzero(key, sizeof(key));
    if (CRYPTO_memcmp(result, stored_key.data, mechanism->size) != 0) {
        return false;
    }
    sign(mechanism, server_key.data, buf_span(&self->said), result);
    buf_reset(&self->signature);
    buf_append_text(&self->signature, "v=");
    base64_encode(&self->signature, span_make(result, mechanism->size));
    return true;
}

bool scram_verify_token(struct scram *self, struct span verifiers)
{
    size_t at = self->mechanism->at;
    size_t size = self->mechanism->size;
    return verifiers.size == SCRAM_VERIFIERS_SIZE &&
           scram_verify(self, span_make(verifiers.data + at, size),
                        span_make(verifiers.data + at + size, size));
}

struct span scram_signature(const struct scram *self)
{
    return buf_span(&self->signature);
}
