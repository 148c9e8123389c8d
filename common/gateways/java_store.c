/* java_store: see the header. OpenSSL reads PKCS #12. JKS is a list of entries, followed by a
 * checksum that includes the password. */
#include "common/gateways/java_store.h"

#include <dlfcn.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/pkcs12.h>
#include <openssl/provider.h>
#include <openssl/sha.h>
#include <unistd.h>

#include "common/base/invariant.h"
#include "common/base/minmax.h"
#include "common/base/pem.h"

#define WRONG_PASSWORD "its password is wrong or missing, or the file is damaged"

enum { DIGEST = SHA_DIGEST_LENGTH, JKS_KEY = 1, JKS_CERTIFICATE = 2 };

/* --- PKCS #12 --- */

static void certificate_add(const X509 *certificate, struct buf *out)
{
    uint8_t *der = NULL;
    int size = certificate != NULL ? i2d_X509(certificate, &der) : 0;
    if (size > 0) {
        pem_add("CERTIFICATE", span_make(der, (size_t) size), out);
        OPENSSL_free(der);
    }
}

static void key_add(const EVP_PKEY *key, struct buf *out)
{
    PKCS8_PRIV_KEY_INFO *info = EVP_PKEY2PKCS8(key);
    uint8_t *der = NULL;
    int size = info != NULL ? i2d_PKCS8_PRIV_KEY_INFO(info, &der) : 0;
    if (size > 0) {
        pem_add("PRIVATE KEY", span_make(der, (size_t) size), out);
        OPENSSL_clear_free(der, (size_t) size);
    }
    PKCS8_PRIV_KEY_INFO_free(info);
}

/* A store has its certificates in any order, and also some that do not belong to the chain. */
static void chain_add(X509 *link, STACK_OF(X509) * others, struct buf *out)
{
    for (int left = sk_X509_num(others); link != NULL; left--) {
        certificate_add(link, out);
        X509 *issuer = left > 0 ? X509_find_by_subject(others, X509_get_issuer_name(link)) : NULL;
        link = issuer != NULL && X509_cmp(issuer, link) != 0 ? issuer : NULL;
    }
}

/* OpenSSL's old ciphers. A bundled OpenSSL has them beside it, not where it was built to look. */
static OSSL_PROVIDER *legacy_load(void)
{
    Dl_info library;
    LOCAL_BUF(path);
    bool is_found = dladdr(OpenSSL_version(OPENSSL_VERSION), &library) != 0;
    const char *slash = is_found ? strrchr(library.dli_fname, '/') : NULL;
    if (slash != NULL) {
        buf_append(&path, span_make(library.dli_fname, (size_t) (slash - library.dli_fname)));
        buf_append_text(&path, "/ossl-modules/legacy.so");
    }
    bool is_beside = access(buf_text(&path), R_OK) == 0;
    return OSSL_PROVIDER_try_load(NULL, is_beside ? buf_text(&path) : "legacy", true);
}

static const char *pkcs12_read(PKCS12 *file, const char *password, struct buf *certificates,
                               struct buf *key)
{
    OSSL_PROVIDER *legacy = legacy_load(); /* Java 8 uses RC2 */
    EVP_PKEY *found = NULL;
    X509 *own = NULL;
    STACK_OF(X509) *others = NULL;
    bool is_open =
        PKCS12_parse(file, PKCS12_mac_present(file) ? password : "", &found, &own, &others) == 1;
    if (is_open && key == NULL) {
        certificate_add(own, certificates);
        for (int i = 0; i < sk_X509_num(others); i++) {
            certificate_add(sk_X509_value(others, i), certificates);
        }
    } else if (is_open && found != NULL) {
        key_add(found, key);
        chain_add(own, others, certificates);
    }
    EVP_PKEY_free(found);
    X509_free(own);
    sk_X509_pop_free(others, X509_free);
    if (legacy != NULL) {
        (void) OSSL_PROVIDER_unload(legacy);
    }
    return is_open ? NULL : WRONG_PASSWORD;
}

/* --- JKS --- */

/* If the bytes end too early, nothing is left, not even the checksum. */
static struct span jks_take(struct span *rest, uint64_t size)
{
    struct span taken = span_make(rest->data, min_u64(size, rest->size));
    *rest = span_after(*rest, taken.size);
    return taken;
}

static uint64_t jks_number(struct span *rest, size_t size)
{
    struct span bytes = jks_take(rest, size);
    uint64_t number = 0;
    for (size_t i = 0; i < bytes.size; i++) {
        number = number << 8 | bytes.data[i];
    }
    return number;
}

/* SHA-1 of the password in UTF-16, a fixed text, and the bytes. */
static struct span jks_digest(const char *password, const char *text, struct span bytes,
                              uint8_t digest[DIGEST])
{
    LOCAL_SECRET(all);
    int size = 0;
    uint8_t *wide = OPENSSL_utf82uni(password, -1, NULL, &size);
    if (wide != NULL) {
        buf_append(&all, span_make(wide, (size_t) size - 2)); /* without the NUL */
        OPENSSL_clear_free(wide, (size_t) size);
    }
    buf_append_text(&all, text);
    buf_append(&all, bytes);
    INVARIANT(SHA1(all.data, all.size, digest) != NULL);
    return span_make(digest, DIGEST);
}

/* A protected key is a salt, the key XOR a chain of digests, and the key's own digest. */
static bool jks_key_add(struct span der, const char *password, struct buf *out)
{
    X509_SIG *info = d2i_X509_SIG(NULL, &der.data, (long) der.size);
    const ASN1_OCTET_STRING *content = NULL;
    if (info != NULL) {
        X509_SIG_get0(info, NULL, &content);
    }
    bool is_right = content != NULL && ASN1_STRING_length(content) > 2 * DIGEST;
    if (is_right) {
        LOCAL_SECRET(plain);
        uint8_t digest[DIGEST];
        struct span rest = {ASN1_STRING_get0_data(content), (size_t) ASN1_STRING_length(content)};
        struct span mask = jks_take(&rest, DIGEST);
        struct span hidden = jks_take(&rest, rest.size - DIGEST);
        for (size_t i = 0; i < hidden.size; i++) {
            mask = i % DIGEST == 0 ? jks_digest(password, "", mask, digest) : mask;
            buf_append_byte(&plain, hidden.data[i] ^ mask.data[i % DIGEST]);
        }
        is_right = span_equal(rest, jks_digest(password, "", buf_span(&plain), digest));
        pem_add("PRIVATE KEY", buf_span(&plain), out);
    }
    X509_SIG_free(info);
    return is_right;
}

static const char *jks_read(const struct java_store *store, struct buf *certificates,
                            struct buf *key)
{
    struct span rest = span_after(store->bytes, 8); /* magic number and version */
    struct span protected = {0};
    for (uint64_t left = jks_number(&rest, 4); left > 0 && rest.size != 0; left--) {
        uint64_t kind = jks_number(&rest, 4);
        (void) jks_take(&rest, jks_number(&rest, 2) + 8); /* name and date */
        struct span its_key = jks_take(&rest, kind == JKS_KEY ? jks_number(&rest, 4) : 0);
        bool is_first_key = kind == JKS_KEY && protected.size == 0;
        protected = is_first_key ? its_key : protected;
        uint64_t count = kind == JKS_KEY ? jks_number(&rest, 4) : kind == JKS_CERTIFICATE;
        for (uint64_t i = 0; i < count && rest.size != 0; i++) {
            (void) jks_take(&rest, jks_number(&rest, 2)); /* "X.509" */
            struct span der = jks_take(&rest, jks_number(&rest, 4));
            if (key != NULL ? is_first_key : i == 0) {
                pem_add("CERTIFICATE", der, certificates);
            }
        }
    }
    uint8_t digest[DIGEST];
    struct span entries = span_make(store->bytes.data, store->bytes.size - rest.size);
    struct span sum = jks_digest(store->password, "Mighty Aphrodite", entries, digest);
    if (rest.size != DIGEST || (*store->password != '\0' && !span_equal(rest, sum))) {
        return WRONG_PASSWORD;
    }
    const char *password = *store->key_password != '\0' ? store->key_password : store->password;
    return key == NULL || protected.size == 0 || jks_key_add(protected, password, key)
               ? NULL
               : "the password of its key is wrong";
}

/* --- any of them --- */

const char *java_store_read(const struct java_store *store, struct buf *certificates,
                            struct buf *key)
{
    const uint8_t *start = store->bytes.data;
    PKCS12 *file = d2i_PKCS12(NULL, &start, (long) store->bytes.size);
    const char *problem = NULL;
    if (file != NULL) {
        problem = pkcs12_read(file, store->password, certificates, key);
    } else if (span_begins_with(store->bytes, span_make("\xFE\xED\xFE\xED\0\0\0\2", 8))) {
        problem = jks_read(store, certificates, key);
    } else {
        pem_mend(store->bytes, certificates, key);
    }
    PKCS12_free(file);
    ERR_clear_error();
    if (problem == NULL && key != NULL && key->size == 0) {
        problem = "it has no private key in the format PKCS12, JKS or PEM";
    } else if (problem == NULL && certificates->size == 0) {
        problem = "it has no certificate in the format PKCS12, JKS or PEM";
    }
    return problem;
}
