/* client_ca: see the header. Owns the authorities. Must never trust those of the system or of the
 * cluster, nor a certificate before the handshake has proved its key. */
#include "common/tls/client_ca.h"

#include <openssl/err.h>
#include <openssl/x509v3.h>

#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/base/mem.h"
#include "common/tls/private.h"

enum {
    INTERMEDIATES_MAX = 8,
    SECURITY_LEVEL = 2, /* no SHA-1, and no RSA below 2,048 bits */
};

struct client_ca {
    struct tls_context *server;
    const char *file;
    uint8_t hash[SHA256_DIGEST_LENGTH]; /* of the file from which the authorities are */
    STACK_OF(X509) * authorities;
    X509_STORE *store; /* has the same; both are NULL until the file can be used */
    struct buf problem;
};

/* --- the file --- */

/* Takes `authorities`. Clients get their names, to choose among several certificates. */
static void authorities_use(struct client_ca *self, STACK_OF(X509) * authorities)
{
    sk_X509_pop_free(self->authorities, X509_free);
    X509_STORE_free(self->store);
    SSL_CTX_set_client_CA_list(self->server->ssl, NULL);
    self->authorities = authorities;
    self->store = X509_STORE_new();
    INVARIANT(self->store != NULL);
    for (int i = 0; i < sk_X509_num(authorities); i++) {
        X509 *one = sk_X509_value(authorities, i);
        bool is_added = X509_STORE_add_cert(self->store, one) == 1 &&
                        SSL_CTX_add_client_CA(self->server->ssl, one) == 1;
        INVARIANT(is_added);
    }
}

/* Returns true if there are new authorities. */
static bool authorities_read(struct client_ca *self, struct buf *problem)
{
    LOCAL_SECRET(content); /* the file may also have a key */
    uint8_t hash[SHA256_DIGEST_LENGTH];
    if (!company_file_read("tls.client_ca", self->file, &content, problem) ||
        memcmp(SHA256(content.data, content.size, hash), self->hash, sizeof(hash)) == 0) {
        return false;
    }
    STACK_OF(X509) *read = sk_X509_new_null();
    INVARIANT(read != NULL);
    const char *cause = company_file_parse(&content, read);
    if (cause != NULL) {
        buf_printf(problem, "tls.client_ca: %s %s", self->file, cause);
        sk_X509_pop_free(read, X509_free);
    } else {
        memcpy(self->hash, hash, sizeof(hash));
        authorities_use(self, read);
    }
    ERR_clear_error();
    return cause == NULL;
}

static bool has_valid_authority(const struct client_ca *self, time_t now)
{
    for (int i = 0; i < sk_X509_num(self->authorities); i++) {
        const X509 *one = sk_X509_value(self->authorities, i);
        if (X509_cmp_time(X509_get0_notBefore(one), &now) < 0 &&
            X509_cmp_time(X509_get0_notAfter(one), &now) > 0) {
            return true;
        }
    }
    return false;
}

bool client_ca_look(struct client_ca *self, time_t now)
{
    LOCAL_BUF(problem);
    bool is_changed = authorities_read(self, &problem);
    if (problem.size == 0 && !has_valid_authority(self, now)) {
        buf_printf(&problem,
                   "tls.client_ca: no certificate in %s is valid now, by the clock of this node",
                   self->file);
    }
    is_changed = is_changed || !span_equal(buf_span(&problem), buf_span(&self->problem));
    buf_set(&self->problem, buf_span(&problem));
    (void) buf_text(&self->problem); /* adds the NUL for client_ca_problem */
    return is_changed;
}

const char *client_ca_problem(const struct client_ca *self)
{
    return self->problem.size != 0 ? (const char *) self->problem.data : "";
}

/* Let the handshake go on with any certificate. In TLS 1.2, the curves for the key exchange also
 * limit the client's key. One of them is chosen by now, so the slow ones can be added. */
static int on_chain(X509_STORE_CTX *check, void *ud)
{
    char curves[] = "P-256:P-384:P-521";
    SSL *ssl = X509_STORE_CTX_get_ex_data(check, SSL_get_ex_data_X509_STORE_CTX_idx());
    (void) ud;
    return SSL_version(ssl) != TLS1_2_VERSION || SSL_set1_groups_list(ssl, curves) == 1;
}

struct client_ca *client_ca_new(struct tls_context *server, const char *file)
{
    struct client_ca *self = MEM_NEW(struct client_ca);
    self->server = server;
    self->file = file;
    server->client_ca = self;
    SSL_CTX_set_cert_verify_callback(server->ssl, on_chain, NULL);
    (void) SSL_CTX_set_max_cert_list(server->ssl, CLIENT_CHAIN_BYTES); /* returns the old limit */
    return self;
}

void client_ca_destroy(struct client_ca **self)
{
    if (*self != NULL) {
        (*self)->server->client_ca = NULL;
        sk_X509_pop_free((*self)->authorities, X509_free);
        X509_STORE_free((*self)->store);
        buf_release(&(*self)->problem);
        MEM_FREE(*self);
    }
}

/* --- a client --- */

bool client_ca_is_shown(const struct tls *tls)
{
    return tls != NULL && tls->is_open && SSL_get0_peer_certificate(tls->ssl) != NULL;
}

/* Returns X509_V_OK, or why these authorities do not vouch for the client. */
static int verify_by(X509_STORE *store, struct tls *tls, time_t now, uint64_t *ret_expiry_s)
{
    X509_STORE_CTX *check = X509_STORE_CTX_new();
    bool is_ready = check != NULL &&
                    X509_STORE_CTX_init(check, store, SSL_get0_peer_certificate(tls->ssl),
                                        SSL_get_peer_cert_chain(tls->ssl)) == 1 &&
                    X509_STORE_CTX_set_default(check, "ssl_client") == 1;
    INVARIANT(is_ready);
    /* As in Java and Go, each certificate of the file is trusted, even if it is no root. */
    X509_STORE_CTX_set_flags(check, X509_V_FLAG_PARTIAL_CHAIN);
    X509_STORE_CTX_set_time(check, 0, now);
    X509_STORE_CTX_set_depth(check, INTERMEDIATES_MAX);
    X509_VERIFY_PARAM_set_auth_level(X509_STORE_CTX_get0_param(check), SECURITY_LEVEL);
    bool is_valid = X509_verify_cert(check) == 1;
    if (is_valid) {
        const STACK_OF(X509) *chain = X509_STORE_CTX_get0_chain(check);
        *ret_expiry_s = 0;
        for (int i = 0; i < sk_X509_num(chain); i++) {
            *ret_expiry_s = certificate_earlier_expiry_s(*ret_expiry_s, sk_X509_value(chain, i));
        }
        X509_free(tls->authority);
        int trusted = X509_STORE_CTX_get_num_untrusted(check); /* the first one from the file */
        tls->authority = sk_X509_value(chain, trusted < sk_X509_num(chain) ? trusted : 0);
        (void) X509_up_ref(tls->authority); /* cannot fail */
    }
    int flaw = X509_STORE_CTX_get_error(check);
    X509_STORE_CTX_free(check);
    ERR_clear_error();
    return is_valid ? X509_V_OK : flaw != X509_V_OK ? flaw : X509_V_ERR_UNSPECIFIED;
}

static int verify_by_one(X509 *authority, struct tls *tls, time_t now, uint64_t *ret_expiry_s)
{
    X509_STORE *store = X509_STORE_new();
    bool is_ready = store != NULL && X509_STORE_add_cert(store, authority) == 1;
    INVARIANT(is_ready);
    int flaw = verify_by(store, tls, now, ret_expiry_s);
    X509_STORE_free(store);
    return flaw;
}

/* Does one of the client's certificates have an issuer of this name? */
static bool names_issuer(const struct tls *tls, const X509_NAME *name)
{
    const STACK_OF(X509) *chain = SSL_get_peer_cert_chain(tls->ssl);
    for (int i = 0; i < sk_X509_num(chain); i++) {
        if (X509_NAME_cmp(X509_get_issuer_name(sk_X509_value(chain, i)), name) == 0) {
            return true;
        }
    }
    return X509_NAME_cmp(X509_get_issuer_name(SSL_get0_peer_certificate(tls->ssl)), name) == 0;
}

int client_ca_verify(struct tls *tls, time_t now, uint64_t *ret_expiry_s, const char **ret_why)
{
    const struct client_ca *self = tls->context->client_ca;
    INVARIANT(client_ca_is_shown(tls));
    if (self->store == NULL) {
        return ERR_AGAIN;
    }
    int flaw = verify_by(self->store, tls, now, ret_expiry_s);
    /* OpenSSL builds one chain, by names, and checks its signatures afterwards. So an authority can
     * hide another one of the same name. */
    for (int i = 0; flaw != X509_V_OK && i < sk_X509_num(self->authorities); i++) {
        X509 *one = sk_X509_value(self->authorities, i);
        if (names_issuer(tls, X509_get_subject_name(one))) {
            int other = verify_by_one(one, tls, now, ret_expiry_s);
            flaw = other == X509_V_OK || flaw == X509_V_ERR_CERT_SIGNATURE_FAILURE ? other : flaw;
        }
    }
    if (flaw != X509_V_OK) {
        *ret_why = X509_verify_cert_error_string(flaw);
    }
    return flaw == X509_V_OK ? 0 : ERR_AUTH_FAILED;
}

bool client_ca_is_withdrawn(struct tls *tls, time_t now)
{
    uint64_t expiry_s = 0;
    const char *why = NULL;
    if (tls == NULL || tls->authority == NULL) {
        return false;
    }
    /* Most changes keep the authority, and signatures are too slow to check for all clients. */
    const STACK_OF(X509) *authorities = tls->context->client_ca->authorities;
    for (int i = 0; i < sk_X509_num(authorities); i++) {
        if (X509_cmp(sk_X509_value(authorities, i), tls->authority) == 0) {
            return false;
        }
    }
    return !client_ca_is_shown(tls) || client_ca_verify(tls, now, &expiry_s, &why) != 0;
}

void client_ca_each_name(const struct tls *tls, client_ca_name_fn *visit, void *ud)
{
    const unsigned long form = XN_FLAG_SEP_COMMA_PLUS | XN_FLAG_DN_REV | XN_FLAG_FN_OID |
                               ASN1_STRFLGS_DUMP_ALL | ASN1_STRFLGS_DUMP_DER;
    const X509 *own = SSL_get0_peer_certificate(tls->ssl);
    BIO *subject = BIO_new(BIO_s_mem());
    INVARIANT(subject != NULL);
    if (X509_NAME_print_ex(subject, X509_get_subject_name(own), 0, form) > 0) {
        char *text = NULL;
        long size = BIO_get_mem_data(subject, &text);
        visit(ud, span_make(text, (size_t) size));
    }
    BIO_free(subject);
    GENERAL_NAMES *names = X509_get_ext_d2i(own, NID_subject_alt_name, NULL, NULL);
    for (int i = 0; i < sk_GENERAL_NAME_num(names); i++) {
        const GENERAL_NAME *name = sk_GENERAL_NAME_value(names, i);
        const char *kind = name->type == GEN_DNS     ? "dns:"
                           : name->type == GEN_URI   ? "uri:"
                           : name->type == GEN_EMAIL ? "email:"
                                                     : NULL;
        if (kind != NULL) {
            LOCAL_BUF(text);
            buf_append_text(&text, kind);
            buf_append(&text, span_make(ASN1_STRING_get0_data(name->d.ia5),
                                        (size_t) ASN1_STRING_length(name->d.ia5)));
            visit(ud, buf_span(&text));
        }
    }
    GENERAL_NAMES_free(names);
    ERR_clear_error();
}
