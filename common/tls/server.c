/* server: the certificates of a server, and which one a client gets. */
#include <openssl/pem.h>
#include <openssl/x509v3.h>

#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/tls/private.h"

static const uint8_t PROTOCOL[] = "\x05rgp/1\x08http/1.1\x08http/1.0"; /* names for ALPN */

void certificate_free(struct tls_certificate *self)
{
    X509_free(self->own);
    sk_X509_pop_free(self->chain, X509_free);
    EVP_PKEY_free(self->key);
    *self = (struct tls_certificate){0};
}

/* --- choosing --- */

static const struct tls_certificate *certificate_choose(const struct tls_context *self,
                                                        const char *wanted)
{
    char name[PIN_NAME_SIZE];
    for (size_t i = 0; i < self->certificate_count && wanted != NULL; i++) {
        pin_name(self->certificates[i].pin, name);
        if (strcmp(wanted, name) == 0) {
            return &self->certificates[i];
        }
    }
    if (self->company.own != NULL) {
        return &self->company;
    }
    return self->certificate_count != 0 ? &self->certificates[0] : NULL;
}

static int on_certificate(SSL *ssl, void *ud)
{
    const struct tls_certificate *chosen =
        certificate_choose(ud, SSL_get_servername(ssl, TLSEXT_NAMETYPE_host_name));
    if (chosen == NULL) {
        return -1; /* the handshake waits until there is a certificate */
    }
    return SSL_use_cert_and_key(ssl, chosen->own, chosen->key, chosen->chain, 1);
}

/* Refuse clients that expect another protocol. Otherwise an attacker could redirect the connection
 * of a mail program, for example, to this server. */
static int on_protocol(SSL *ssl, const uint8_t **out, uint8_t *out_size, const uint8_t *offered,
                       unsigned offered_size, void *ud)
{
    uint8_t *found = NULL;
    (void) ssl;
    (void) ud;
    int result = SSL_select_next_proto(&found, out_size, PROTOCOL, sizeof(PROTOCOL) - 1, offered,
                                       offered_size);
    *out = found;
    return result == OPENSSL_NPN_NEGOTIATED ? SSL_TLSEXT_ERR_OK : SSL_TLSEXT_ERR_ALERT_FATAL;
}

struct tls_context *tls_server_new(void)
{
    struct tls_context *self = context_new(TLS_server_method());
    (void) SSL_CTX_set_num_tickets(self->ssl, 0); /* no session resumption */
    (void) SSL_CTX_set_options(self->ssl, SSL_OP_NO_TICKET | SSL_OP_CIPHER_SERVER_PREFERENCE |
                                              SSL_OP_PRIORITIZE_CHACHA | SSL_OP_NO_RENEGOTIATION);
    int result =
        SSL_CTX_set_ciphersuites(self->ssl, "TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384:"
                                            "TLS_CHACHA20_POLY1305_SHA256");
    INVARIANT(result == 1);
    /* Proxies and older clients offer only TLS 1.2: allow its ciphers that resemble those above. */
    result = SSL_CTX_set_cipher_list(self->ssl, "ECDHE+AESGCM:ECDHE+CHACHA20");
    INVARIANT(result == 1 && SSL_CTX_set_min_proto_version(self->ssl, TLS1_2_VERSION) == 1);
    SSL_CTX_set_cert_cb(self->ssl, on_certificate, self);
    SSL_CTX_set_alpn_select_cb(self->ssl, on_protocol, NULL);
    return self;
}

/* --- expiry --- */

uint64_t certificate_earlier_expiry_s(uint64_t earliest_s, const X509 *certificate)
{
    struct tm end;
    if (certificate == NULL || ASN1_TIME_to_tm(X509_get0_notAfter(certificate), &end) != 1) {
        return earliest_s;
    }
    time_t end_s = timegm(&end);
    return end_s > 0 && (earliest_s == 0 || (uint64_t) end_s < earliest_s) ? (uint64_t) end_s
                                                                           : earliest_s;
}

uint64_t tls_server_expiry_s(const struct tls_context *self, bool of_company)
{
    const struct tls_certificate *all = of_company ? &self->company : self->certificates;
    uint64_t earliest_s = 0;
    for (size_t i = 0; i < (of_company ? 1 : self->certificate_count); i++) {
        earliest_s = certificate_earlier_expiry_s(earliest_s, all[i].own);
        for (int link = 0; link < sk_X509_num(all[i].chain); link++) {
            earliest_s =
                certificate_earlier_expiry_s(earliest_s, sk_X509_value(all[i].chain, link));
        }
    }
    return earliest_s;
}

/* --- reading certificates --- */

int tls_server_make_key(struct tls_context *self, struct buf *ret_public_key)
{
    uint8_t *bytes = NULL;
    EVP_PKEY *key = EVP_EC_gen("P-256");
    int size = key != NULL ? i2d_PUBKEY(key, &bytes) : -1;
    if (size <= 0) {
        EVP_PKEY_free(key);
        return ERR_INTERNAL;
    }
    buf_append(ret_public_key, span_make(bytes, (size_t) size));
    OPENSSL_free(bytes);
    EVP_PKEY_free(self->key);
    self->key = key;
    return 0;
}

int tls_server_write_key(const struct tls_context *self, struct buf *out)
{
    uint8_t *bytes = NULL;
    int size = i2d_PrivateKey(self->key, &bytes);
    if (size <= 0) {
        return ERR_INTERNAL;
    }
    buf_append(out, span_make(bytes, (size_t) size));
    OPENSSL_clear_free(bytes, (size_t) size);
    return 0;
}

int tls_server_take_key(struct tls_context *self, struct span secret)
{
    const uint8_t *at = secret.data;
    EVP_PKEY *key = secret.size != 0 ? d2i_AutoPrivateKey(NULL, &at, (long) secret.size) : NULL;
    if (key == NULL) {
        return ERR_BAD_FORMAT;
    }
    EVP_PKEY_free(self->key);
    self->key = key;
    return 0;
}

/* Read a certificate and the certificates of its authorities. */
static int chain_read(struct span text, struct tls_certificate *ret_certificate)
{
    BIO *bio = BIO_new_mem_buf(text.data, (int) text.size);
    struct tls_certificate read = {.chain = sk_X509_new_null()};
    INVARIANT(bio != NULL && read.chain != NULL);
    X509 *next = PEM_read_bio_X509_AUX(bio, NULL, NULL, NULL);
    read.own = next;
    while (next != NULL && (next = PEM_read_bio_X509(bio, NULL, NULL, NULL)) != NULL) {
        if (sk_X509_push(read.chain, next) == 0) {
            X509_free(next);
            break;
        }
    }
    BIO_free(bio);
    if (read.own == NULL) {
        certificate_free(&read);
        return ERR_BAD_FORMAT;
    }
    *ret_certificate = read;
    return 0;
}

int tls_server_present(struct tls_context *self, const struct span *chains, size_t count)
{
    struct tls_certificate read[CERTIFICATES_MAX] = {0};
    size_t done = 0;
    int result = count <= CERTIFICATES_MAX && self->key != NULL ? 0 : ERR_BAD_FORMAT;
    while (result == 0 && done < count) {
        struct tls_certificate *one = &read[done];
        result = chain_read(chains[done], one);
        if (result == 0) {
            done++;
            one->key = self->key;
            (void) EVP_PKEY_up_ref(self->key); /* cannot fail */
            const X509 *authority = sk_X509_value(one->chain, 0);
            if (authority == NULL || X509_check_private_key(one->own, self->key) != 1) {
                result = ERR_BAD_FORMAT;
            } else {
                pin_of_key(X509_get_X509_PUBKEY(authority), one->pin);
            }
        }
    }
    struct tls_certificate *dropped = result == 0 ? self->certificates : read;
    size_t dropped_count = result == 0 ? self->certificate_count : done;
    for (size_t i = 0; i < dropped_count; i++) {
        certificate_free(&dropped[i]);
    }
    if (result == 0) {
        memcpy(self->certificates, read, sizeof(read));
        self->certificate_count = count;
    }
    return result;
}

const char *tls_server_pin(const struct tls_context *self)
{
    return self->certificate_count != 0 ? self->certificates[self->certificate_count - 1].pin
                                        : NULL;
}
