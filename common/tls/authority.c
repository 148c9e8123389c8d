/* authority: see the header. Owns a P-256 key. Only authority_make may write the secret key, and
 * only to the caller's buffer. */
#include "common/tls/authority.h"

#include <arpa/inet.h>
#include <time.h>

#include <openssl/evp.h>
#include <openssl/pem.h>
#include <openssl/rand.h>
#include <openssl/x509.h>
#include <openssl/x509v3.h>

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/tls/pin.h"

enum { HOUR_S = 3600, CA_LIFE_S = 10 * 365 * 24 * HOUR_S, SERIAL_BYTES = 16, HOST_MAX = 253 };

struct authority {
    EVP_PKEY *key;
    char pin[PIN_SIZE];
};

int authority_make(struct buf *ret_secret)
{
    EVP_PKEY *key = EVP_EC_gen("P-256");
    uint8_t *bytes = NULL;
    int size = key != NULL ? i2d_PrivateKey(key, &bytes) : -1;
    if (size > 0) {
        buf_append(ret_secret, span_make(bytes, (size_t) size));
        OPENSSL_clear_free(bytes, (size_t) size);
    }
    EVP_PKEY_free(key);
    return size > 0 ? 0 : ERR_INTERNAL;
}

int authority_open(struct span secret, struct authority **ret_authority)
{
    const uint8_t *at = secret.data;
    X509_PUBKEY *public_key = NULL;
    EVP_PKEY *key = d2i_AutoPrivateKey(NULL, &at, (long) secret.size);
    if (key == NULL || X509_PUBKEY_set(&public_key, key) != 1) {
        EVP_PKEY_free(key);
        return ERR_BAD_FORMAT;
    }
    struct authority *self = MEM_NEW(struct authority);
    self->key = key;
    pin_of_key(public_key, self->pin);
    X509_PUBKEY_free(public_key);
    *ret_authority = self;
    return 0;
}

void authority_close(struct authority **self)
{
    if (*self != NULL) {
        EVP_PKEY_free((*self)->key);
        MEM_FREE(*self);
    }
}

const char *authority_pin(const struct authority *self)
{
    return self->pin;
}

/* --- certificates --- */

static bool add_extension(X509 *certificate, const X509V3_CTX *context, int kind, const char *value)
{
    X509V3_CTX copy = *context;
    X509_EXTENSION *extension = X509V3_EXT_conf_nid(NULL, &copy, kind, value);
    bool is_added = extension != NULL && X509_add_ext(certificate, extension, -1) == 1;
    X509_EXTENSION_free(extension);
    return is_added;
}

/* A certificate without extensions and signature. `own_name` is NULL for the authority's
 * certificate. */
static X509 *certificate_begin(const struct authority *self, EVP_PKEY *key, const char *own_name,
                               uint64_t life_s)
{
    char issuer[] = "Railgun CA";
    uint8_t serial[SERIAL_BYTES];
    X509 *made = X509_new();
    if (made == NULL || RAND_bytes(serial, sizeof(serial)) != 1) {
        X509_free(made);
        return NULL;
    }
    serial[0] &= 0x7f; /* the number must be positive */
    BIGNUM *number = BN_bin2bn(serial, sizeof(serial), NULL);
    time_t now = time(NULL);
    X509_NAME *subject = X509_get_subject_name(made);
    X509_NAME *from = X509_NAME_new();
    const char *name = own_name != NULL ? own_name : issuer;
    bool is_made =
        number != NULL && from != NULL && subject != NULL && X509_set_version(made, 2) == 1 &&
        BN_to_ASN1_INTEGER(number, X509_get_serialNumber(made)) != NULL &&
        ASN1_TIME_set(X509_getm_notBefore(made), 0) != NULL &&
        ASN1_TIME_set(X509_getm_notAfter(made), now + (time_t) life_s) != NULL &&
        X509_NAME_add_entry_by_txt(subject, "CN", MBSTRING_ASC, (const uint8_t *) name, -1, -1,
                                   0) == 1 &&
        X509_NAME_add_entry_by_txt(from, "CN", MBSTRING_ASC, (const uint8_t *) issuer, -1, -1, 0) ==
            1 &&
        /* several authorities may have the same name, but each has its own pin */
        X509_NAME_add_entry_by_txt(from, "OU", MBSTRING_ASC, (const uint8_t *) self->pin, -1, -1,
                                   0) == 1 &&
        X509_set_issuer_name(made, from) == 1 &&
        (own_name != NULL || X509_set_subject_name(made, from) == 1) &&
        X509_set_pubkey(made, key) == 1;
    BN_free(number);
    X509_NAME_free(from);
    if (!is_made) {
        X509_free(made);
        return NULL;
    }
    return made;
}

static int certificate_write(X509 *certificate, EVP_PKEY *key, struct buf *out)
{
    char *text = NULL;
    BIO *bio = BIO_new(BIO_s_mem());
    bool is_made = bio != NULL && X509_sign(certificate, key, EVP_sha256()) > 0 &&
                   PEM_write_bio_X509(bio, certificate) == 1;
    if (is_made) {
        long size = BIO_get_mem_data(bio, &text);
        buf_append(out, span_make(text, (size_t) size));
    }
    BIO_free(bio);
    return is_made ? 0 : ERR_INTERNAL;
}

static X509 *authority_x509(const struct authority *self)
{
    X509V3_CTX context = {0};
    X509 *made = certificate_begin(self, self->key, NULL, CA_LIFE_S);
    if (made == NULL) {
        return NULL;
    }
    X509V3_set_ctx(&context, made, made, NULL, NULL, 0);
    if (!add_extension(made, &context, NID_basic_constraints, "critical,CA:TRUE,pathlen:0") ||
        !add_extension(made, &context, NID_key_usage, "critical,keyCertSign") ||
        !add_extension(made, &context, NID_subject_key_identifier, "hash")) {
        X509_free(made);
        return NULL;
    }
    return made;
}

int authority_certificate(const struct authority *self, struct buf *out)
{
    X509 *made = authority_x509(self);
    int result = made != NULL ? certificate_write(made, self->key, out) : ERR_INTERNAL;
    X509_free(made);
    return result;
}

/* The names are joined with commas, so allow only characters of host names and addresses. */
static bool name_is_valid(const char *name)
{
    size_t size = strlen(name);
    return size != 0 && size <= HOST_MAX &&
           strspn(name, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_.:") ==
               size;
}

static void names_write(const struct authority *self, const char *const *names, size_t name_count,
                        struct buf *out)
{
    char own[PIN_NAME_SIZE];
    pin_name(self->pin, own);
    buf_printf(out, "DNS:%s", own);
    for (size_t i = 0; i < name_count; i++) {
        struct in6_addr address;
        bool is_address = inet_pton(AF_INET, names[i], &address) == 1 ||
                          inet_pton(AF_INET6, names[i], &address) == 1;
        bool is_new = true;
        for (size_t earlier = 0; earlier < i; earlier++) {
            is_new = is_new && strcmp(names[earlier], names[i]) != 0;
        }
        if (is_new && name_is_valid(names[i]) && (is_address || strchr(names[i], ':') == NULL)) {
            buf_printf(out, ",%s:%s", is_address ? "IP" : "DNS", names[i]);
        }
    }
}

int authority_sign(const struct authority *self, struct span public_key, const char *const *names,
                   size_t name_count, uint64_t life_ms, struct buf *out)
{
    const uint8_t *at = public_key.data;
    EVP_PKEY *key = public_key.size <= AUTHORITY_PUBLIC_KEY_MAX
                        ? d2i_PUBKEY(NULL, &at, (long) public_key.size)
                        : NULL;
    if (key == NULL) {
        return ERR_BAD_REQUEST;
    }
    LOCAL_BUF(all_names);
    names_write(self, names, name_count, &all_names);
    X509V3_CTX context = {0};
    X509 *issuer = authority_x509(self);
    X509 *made = certificate_begin(self, key, AUTHORITY_NODE_NAME, (life_ms + 999) / 1000);
    int result = ERR_INTERNAL;
    if (issuer != NULL && made != NULL) {
        X509V3_set_ctx(&context, issuer, made, NULL, NULL, 0);
        if (add_extension(made, &context, NID_basic_constraints, "critical,CA:FALSE") &&
            add_extension(made, &context, NID_key_usage, "critical,digitalSignature") &&
            add_extension(made, &context, NID_ext_key_usage, "serverAuth") &&
            add_extension(made, &context, NID_authority_key_identifier, "keyid:always") &&
            add_extension(made, &context, NID_subject_alt_name, buf_text(&all_names))) {
            result = certificate_write(made, self->key, out);
        }
    }
    if (result == 0) {
        result = certificate_write(issuer, self->key, out);
    }
    X509_free(made);
    X509_free(issuer);
    EVP_PKEY_free(key);
    return result;
}
