/* client: decides which servers a client trusts: those of the cluster with its pin, or those that
 * the system trusts. */
#include <openssl/x509v3.h>

#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/base/str.h"
#include "common/tls/system_trust.h"
#include "common/tls/private.h"

enum { HOST_SIZE = 256 };

static const uint8_t PROTOCOL[] = "\x05rgp/1"; /* the protocol's name for ALPN */

/* Find the authority with this pin among the certificates from the server. NULL if there is
 * none. */
static X509 *chain_find(STACK_OF(X509) * chain, const char *pin)
{
    char found[PIN_SIZE];
    for (int i = 0; i < sk_X509_num(chain); i++) {
        X509 *one = sk_X509_value(chain, i);
        pin_of_key(X509_get_X509_PUBKEY(one), found);
        if (strcmp(found, pin) == 0) {
            return one;
        }
    }
    return NULL;
}

/* Trust only the authority with the pin, and let OpenSSL check the rest. */
static int on_verify(X509_STORE_CTX *given, void *ud)
{
    const struct tls_context *self = ud;
    char name[PIN_NAME_SIZE];
    STACK_OF(X509) *chain = X509_STORE_CTX_get0_untrusted(given);
    X509 *authority = chain_find(chain, self->pin);
    if (authority == NULL) {
        X509_STORE_CTX_set_error(given, X509_V_ERR_APPLICATION_VERIFICATION);
        return 0;
    }
    STACK_OF(X509) *trusted = sk_X509_new_null();
    X509_STORE_CTX *check = X509_STORE_CTX_new();
    INVARIANT(trusted != NULL && check != NULL && sk_X509_push(trusted, authority) != 0);
    pin_name(self->pin, name);
    int is_valid = X509_STORE_CTX_init(check, NULL, X509_STORE_CTX_get0_cert(given), chain);
    if (is_valid == 1) {
        X509_STORE_CTX_set0_trusted_stack(check, trusted);
        X509_VERIFY_PARAM *rules = X509_STORE_CTX_get0_param(check);
        is_valid = X509_VERIFY_PARAM_set1_host(rules, name, 0) == 1 &&
                   X509_STORE_CTX_set_purpose(check, X509_PURPOSE_SSL_SERVER) == 1 &&
                   X509_verify_cert(check) == 1;
        int error = X509_STORE_CTX_get_error(check);
        X509_STORE_CTX_set_error(given,
                                 is_valid || error != X509_V_OK ? error : X509_V_ERR_UNSPECIFIED);
    }
    X509_STORE_CTX_free(check);
    sk_X509_free(trusted);
    return is_valid == 1;
}

/* OpenSSL has compared the certificate with the host that was dialled. If that is its only
 * objection, try the other names of the cluster. */
static int on_objection(int is_valid, X509_STORE_CTX *check)
{
    int error = X509_STORE_CTX_get_error(check);
    if (is_valid == 1 ||
        (error != X509_V_ERR_HOSTNAME_MISMATCH && error != X509_V_ERR_IP_ADDRESS_MISMATCH)) {
        return is_valid;
    }
    const SSL *ssl = X509_STORE_CTX_get_ex_data(check, SSL_get_ex_data_X509_STORE_CTX_idx());
    const struct tls_context *self = SSL_CTX_get_app_data(SSL_get_SSL_CTX(ssl));
    X509 *own = X509_STORE_CTX_get0_cert(check);
    for (size_t at = 0; at < self->hosts.size;) {
        const char *host = (const char *) self->hosts.data + at;
        size_t size = strlen(host);
        int found = X509_check_ip_asc(own, host, 0);   /* negative: it is a name */
        if (found < 0 && size > 1 && host[0] != '.') { /* for OpenSSL, ".a" is any name below a */
            found = X509_check_host(own, host, size - (host[size - 1] == '.'), 0, NULL);
        }
        if (found == 1) {
            X509_STORE_CTX_set_error(check, X509_V_OK);
            return 1;
        }
        at += size + 1;
    }
    return 0;
}

void tls_client_accept(struct tls_context *self, const char *host)
{
    buf_append(&self->hosts, span_make(host, strlen(host) + 1));
}

int tls_client_new(const char *authority, struct tls_context **ret_context)
{
    bool is_system = strcmp(authority, "system") == 0;
    if (!is_system && !pin_is_valid(span_of(authority))) {
        return ERR_USAGE;
    }
    struct tls_context *self = context_new(TLS_client_method());
    SSL_CTX_set_verify(self->ssl, SSL_VERIFY_PEER, is_system ? on_objection : NULL);
    int result = SSL_CTX_set_app_data(self->ssl, self);
    INVARIANT(result == 1);
    /* fails only if there is no memory */
    (void) SSL_CTX_set_alpn_protos(self->ssl, PROTOCOL, sizeof(PROTOCOL) - 1);
    if (is_system) {
        tls_trust_system(self->ssl);
    } else {
        memcpy(self->pin, authority, PIN_SIZE);
        SSL_CTX_set_cert_verify_callback(self->ssl, on_verify, self);
    }
    *ret_context = self;
    return 0;
}

int tls_connect(struct tls_context *self, int fd, const char *host, struct tls **ret_tls)
{
    char name[HOST_SIZE];
    struct tls *tls = session_new(self, fd);
    SSL *ssl = tls->ssl;
    SSL_set_connect_state(ssl);
    *ret_tls = tls;
    if (self->pin[0] != 0) {
        pin_name(self->pin, name);
    } else if (X509_VERIFY_PARAM_set1_ip_asc(SSL_get0_param(ssl), host) == 1) {
        return session_begin(tls); /* the server's name in the handshake cannot be an address */
    } else if (str_copy(name, sizeof(name), span_of(host)) != 0 || SSL_set1_host(ssl, name) != 1) {
        return ERR_USAGE;
    }
    return SSL_set_tlsext_host_name(ssl, name) == 1 ? session_begin(tls) : ERR_NO_MEMORY;
}
