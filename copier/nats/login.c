/* login: reads a mirror's secret: a login, and then perhaps certificates. Must never show it. */
#include <openssl/evp.h>

#include "common/base/json.h"
#include "common/base/text.h"
#include "copier/nats/private.h"

/* An NKey is a prefix, 32 bytes and a CRC-16, in base 32. */
static const char DIGITS[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567";
enum { KEY_BYTES = 32, SEED_DIGITS = 58, PUBLIC_DIGITS = 56, CRC_POLYNOMIAL = 0x1021 };

/* libnats does not derive a user's public key from the seed. `out` is zeroed. */
static bool public_key(const char *seed, char *out)
{
    uint8_t secret[2 + KEY_BYTES] = {0};
    uint8_t key[1 + KEY_BYTES + 3] = {('U' - 'A') << 3};
    size_t size = KEY_BYTES;
    unsigned crc = 0;
    for (unsigned bit = 0; bit < 8 * sizeof(secret); bit++) {
        long digit = strchr(DIGITS, seed[bit / 5]) - DIGITS;
        secret[bit / 8] |= (uint8_t) ((digit >> (4 - bit % 5) & 1) << (7 - bit % 8));
    }
    EVP_PKEY *pair = EVP_PKEY_new_raw_private_key(EVP_PKEY_ED25519, NULL, secret + 2, size);
    bool is_good = pair != NULL && EVP_PKEY_get_raw_public_key(pair, key + 1, &size) == 1;
    EVP_PKEY_free(pair);
    for (unsigned bit = 0; bit < 8 * (1 + KEY_BYTES); bit++) {
        crc = crc << 1 ^
              ((crc >> 15 ^ (unsigned) key[bit / 8] >> (7 - bit % 8)) & 1) * CRC_POLYNOMIAL;
    }
    key[1 + KEY_BYTES] = (uint8_t) crc;
    key[2 + KEY_BYTES] = (uint8_t) (crc >> 8);
    for (unsigned bit = 0; bit < 5 * PUBLIC_DIGITS; bit += 5) {
        out[bit / 5] = DIGITS[(key[bit / 8] << 8 | key[bit / 8 + 1]) >> (11 - bit % 8) & 31];
    }
    return is_good;
}

static natsStatus give_jwt(char **ret_jwt, char **ret_error, void *ud)
{
    (void) ret_error;
    *ret_jwt = strdup(((struct credentials *) ud)->jwt); /* libnats frees it */
    return *ret_jwt != NULL ? NATS_OK : NATS_NO_MEMORY;
}

static natsStatus sign(char **ret_error, unsigned char **ret_signature, int *ret_size,
                       const char *nonce, void *ud)
{
    (void) ret_error;
    return nats_Sign(((struct credentials *) ud)->seed, nonce, ret_signature, ret_size);
}

/* Returns false if the line has no meaning. */
static bool line_read(struct credentials *self, const char *line, bool is_creds)
{
    struct span value = span_of(line);
    struct span name = text_trim(str_take(&value, '='));
    const char **field = span_is(name, "user")       ? &self->user
                         : span_is(name, "password") ? &self->password
                         : span_is(name, "token")    ? &self->token
                                                     : NULL;
    bool *flag = span_is(name, "tls")               ? &self->needs_tls
                 : span_is(name, "handshake_first") ? &self->is_handshake_first
                                                    : NULL;
    if (flag != NULL && value.size != 0) {
        return str_to_bool(text_trim(value), flag) == 0;
    }
    if (field != NULL && value.size != 0) {
        *field = (const char *) text_trim(value).data;
    } else if (strncmp(line, "SU", 2) == 0 && strspn(line, DIGITS) == SEED_DIGITS) {
        self->seed = line;
    } else if (is_creds) { /* such a file also has prose */
        self->jwt = strncmp(line, "eyJ", 3) == 0 ? line : self->jwt;
    } else if (*line != '\0' && *line != '#' && (*line != 'U' || self->seed == NULL)) {
        bool is_first = self->token == NULL;
        self->token = line;
        return is_first && strspn(line + name.size, "=") == strlen(line + name.size);
    }
    return true;
}

/* libnats puts these texts into JSON as they are. */
static const char *escape(const char *text, struct buf *room)
{
    if (text == NULL) {
        return NULL;
    }
    json_quoted(room, span_of(text));
    room->size--; /* without the quotes */
    return buf_text(room) + 1;
}

void credentials_release(struct credentials *self)
{
    buf_erase(&self->secret);
    buf_erase(&self->own);
    buf_release(&self->trusted);
    *self = (struct credentials){0};
}

const char *login_apply(struct credentials *self, const char *secret, natsOptions *options)
{
    bool is_tls_address = self->needs_tls;
    struct buf *pem = NULL;
    char key[PUBLIC_DIGITS + 1] = "";
    bool is_creds = strstr(secret, "BEGIN NATS USER JWT") != NULL;
    bool is_good = true;
    buf_append_text(&self->secret, secret);
    for (struct span rest = span_of(buf_text(&self->secret)); is_good && rest.size != 0;) {
        struct span text = text_trim(str_take(&rest, '\n'));
        char *line = (char *) self->secret.data + (text.data - self->secret.data);
        line[text.size] = '\0';
        if (str_ends_with(line, "PRIVATE KEY-----") || str_ends_with(line, "CERTIFICATE-----")) {
            pem = self->own.size != 0 || strstr(line, "KEY") != NULL ? &self->own : &self->trusted;
        }
        if (pem != NULL) {
            buf_printf(pem, "%s\n", line);
            pem = strstr(line, "-END ") == NULL ? pem : NULL;
        } else {
            is_good = line_read(self, line, is_creds);
        }
    }
    LOCAL_SECRET(user);
    LOCAL_SECRET(password);
    LOCAL_SECRET(token);
    self->needs_tls |= is_tls_address || self->trusted.size + self->own.size != 0;
    is_good = is_good && natsOptions_SetSecure(options, self->needs_tls) == NATS_OK &&
              natsOptions_SetUserInfo(options, escape(self->user, &user),
                                      escape(self->password, &password)) == NATS_OK &&
              natsOptions_SetToken(options, escape(self->token, &token)) == NATS_OK;
    if (is_good && is_creds) {
        is_good =
            self->jwt != NULL && self->seed != NULL &&
            natsOptions_SetUserCredentialsCallbacks(options, give_jwt, self, sign, self) == NATS_OK;
    } else if (is_good && self->seed != NULL) {
        is_good =
            public_key(self->seed, key) && natsOptions_SetNKey(options, key, sign, self) == NATS_OK;
    }
    if (self->trusted.size != 0 &&
        natsOptions_SetCATrustedCertificates(options, buf_text(&self->trusted)) != NATS_OK) {
        return "has a damaged certificate";
    }
    if (self->own.size != 0 &&
        (strstr(buf_text(&self->own), "ENCRYPTED") != NULL ||
         natsOptions_SetCertificatesChain(options, buf_text(&self->own), buf_text(&self->own)) !=
             NATS_OK)) {
        return "needs the private key without a passphrase, and its certificate after it";
    }
    return is_good ? NULL
                   : "must have a whole .creds file, an NKey seed, or the lines user=, password=, "
                     "token= or tls=true";
}
