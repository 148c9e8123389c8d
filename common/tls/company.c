/* company: see the header. Owns the certificate of the files until the server presents it. Must
 * never wait for a file or ask for a password, and never keeps the text of the key. */
#include "common/tls/company.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/pkcs12.h>
#include <openssl/x509v3.h>

#include "common/base/invariant.h"
#include "common/base/mem.h"
#include "common/base/pem.h"
#include "common/base/text.h"
#include "common/tls/private.h"

enum { FILE_BYTES_MAX = 64 << 10, TRIAL_STEPS = 4, NAME_SIZE = 80 };

struct company {
    struct tls_context *server;
    const char *certificate_file;
    const char *key_file;
    uint8_t hash[SHA256_DIGEST_LENGTH]; /* of both files as they were read last */
    struct tls_certificate waiting;     /* from the files; empty: none, or it is presented */
    struct buf flaw;                    /* what is wrong with the files at any time */
    struct buf problem;                 /* the flaw, or why they are not valid now */
};

/* --- files --- */

/* Follows symbolic links, because Kubernetes mounts secrets as links. */
bool company_file_read(const char *setting, const char *path, struct buf *out, struct buf *flaw)
{
    struct stat status;
    const char *cause = NULL;
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    if (fd < 0 && errno == EACCES && access(path, R_OK) == 0) {
        cause = "a sandbox forbids it; if its folder is new, restart frontd";
    } else if (fd < 0 || fstat(fd, &status) < 0) {
        cause = strerror(errno);
    } else if (!S_ISREG(status.st_mode)) {
        cause = "it is not a regular file";
    } else if (status.st_size == 0) {
        cause = "it is empty";
    } else if (status.st_size > FILE_BYTES_MAX) {
        cause = "it is larger than 64 KiB";
    } else {
        ssize_t got = read(fd, buf_reserve(out, FILE_BYTES_MAX), FILE_BYTES_MAX);
        cause = got < 0 ? strerror(errno) : got == 0 ? "it is empty" : NULL;
        buf_advance(out, got > 0 ? (size_t) got : 0);
    }
    if (fd >= 0) {
        (void) close(fd); /* no data was written, so an error does no harm */
    }
    if (cause != NULL) {
        buf_printf(flaw, "%s: cannot read %s: %s", setting, path, cause);
        return false;
    }
    /* OpenSSL would skip a block in UTF-16, even after good ones. DER is no text at all. */
    LOCAL_SECRET(text);
    if (memmem(out->data, out->size, "B\0E\0G\0I\0N", 9) != NULL) {
        buf_printf(flaw, "%s: %s, line %u: " TEXT_NOT_UTF8, setting, path,
                   text_decode(buf_span(out), &text));
        return false;
    }
    return true;
}

static size_t count_of(const struct buf *content, const char *text)
{
    size_t count = 0;
    size_t size = strlen(text);
    for (size_t at = 0; at + size <= content->size; at++) {
        count += memcmp(content->data + at, text, size) == 0;
    }
    return count;
}

static bool is_pkcs12(const struct buf *content)
{
    const uint8_t *at = content->data;
    PKCS12 *bundle = d2i_PKCS12(NULL, &at, (long) content->size);
    bool is_bundle = bundle != NULL;
    PKCS12_free(bundle);
    return is_bundle;
}

static BIO *bio_of(const struct buf *content)
{
    BIO *bio = BIO_new_mem_buf(content->data, (int) content->size);
    INVARIANT(bio != NULL);
    return bio;
}

static const char PKCS12_CAUSE[] = "is a PKCS #12 bundle: unpack it with openssl pkcs12 -noenc";

const char *company_file_parse(const struct buf *content, STACK_OF(X509) * all)
{
    char none[] = ""; /* a password, because OpenSSL would ask for one on the terminal */
    LOCAL_SECRET(pem);
    pem_mend(buf_span(content), &pem, &pem);
    bool is_pem = pem.size != 0;
    BIO *bio = bio_of(is_pem ? &pem : content);
    X509 *next = NULL;
    size_t left = content->size;
    while ((next = is_pem ? PEM_read_bio_X509_AUX(bio, NULL, NULL, none)
                          : d2i_X509_bio(bio, NULL)) != NULL) {
        int count = sk_X509_push(all, next);
        INVARIANT(count > 0);
        left = BIO_ctrl_pending(bio);
    }
    BIO_free(bio);
    size_t count = (size_t) sk_X509_num(all);
    if (is_pem ? 2 * count < count_of(content, " CERTIFICATE-----") : count != 0 && left > 2) {
        return "has a certificate that is damaged or cut short";
    }
    if (count != 0) {
        return NULL;
    }
    if (count_of(content, "PRIVATE KEY-----") != 0) {
        return "has a key, but no certificate";
    }
    if (count_of(content, "CERTIFICATE REQUEST-----") != 0) {
        return "is a request for a certificate: have your authority sign it";
    }
    return is_pkcs12(content) ? PKCS12_CAUSE : "has no certificate in PEM or DER";
}

/* Returns NULL, or what is wrong with the file. */
static const char *key_parse(const struct buf *content, EVP_PKEY **ret_key)
{
    char none[] = ""; /* a password, because OpenSSL would ask for one on the terminal */
    LOCAL_SECRET(pem);
    pem_mend(buf_span(content), &pem, &pem);
    bool is_pem = pem.size != 0;
    BIO *bio = bio_of(is_pem ? &pem : content);
    *ret_key =
        is_pem ? PEM_read_bio_PrivateKey(bio, NULL, NULL, none) : d2i_PrivateKey_bio(bio, NULL);
    BIO_free(bio);
    if (*ret_key != NULL) {
        return NULL;
    }
    const uint8_t *at = content->data;
    X509_SIG *sealed = d2i_X509_SIG(NULL, &at, (long) content->size);
    bool is_encrypted = sealed != NULL || count_of(content, "ENCRYPTED") != 0;
    X509_SIG_free(sealed);
    if (is_encrypted) {
        return "is encrypted with a password: write a copy without it, with openssl pkey";
    }
    return is_pkcs12(content) ? PKCS12_CAUSE : "has no private key in PEM or DER";
}

/* --- the chain --- */

static bool ends_later(const X509 *one, const X509 *other)
{
    return ASN1_TIME_compare(X509_get0_notAfter(one), X509_get0_notAfter(other)) > 0;
}

/* Take the issuer of `issued` out of `all`; if that is NULL, the certificate for `key`. Of several,
 * it is the one that expires last. Returns NULL if there is none. */
static X509 *chain_take(STACK_OF(X509) * all, X509 *issued, const EVP_PKEY *key)
{
    int best = -1;
    for (int i = 0; i < sk_X509_num(all); i++) {
        X509 *one = sk_X509_value(all, i);
        bool fits = issued != NULL ? X509_check_issued(one, issued) == X509_V_OK
                                   : X509_check_private_key(one, key) == 1;
        if (fits && (best < 0 || ends_later(one, sk_X509_value(all, best)))) {
            best = i;
        }
    }
    return best >= 0 ? sk_X509_delete(all, best) : NULL;
}

/* Move the issuers of self->own from `all` to its chain, in order. The other certificates follow,
 * because some clients may need them, unless they have expired. */
static void chain_sort(struct tls_certificate *self, STACK_OF(X509) * all, time_t now)
{
    X509 *last = self->own;
    while (X509_self_signed(last, 0) != 1 && (last = chain_take(all, last, NULL)) != NULL) {
        int count = sk_X509_push(self->chain, last);
        INVARIANT(count > 0);
    }
    while ((last = sk_X509_shift(all)) != NULL) {
        if (X509_cmp_time(X509_get0_notAfter(last), &now) < 0 ||
            X509_check_private_key(last, self->key) == 1 || sk_X509_push(self->chain, last) == 0) {
            X509_free(last);
        }
    }
}

/* Try a handshake in memory, with a client that trusts everybody. It fails if OpenSSL finds a key
 * or a signature too weak, or if TLS 1.3 lacks the kind of key. Returns NULL or the reason. */
static const char *trial_failure(const struct tls_certificate *self)
{
    SSL_CTX *context = SSL_CTX_new(TLS_method());
    INVARIANT(context != NULL && SSL_CTX_set_min_proto_version(context, TLS1_3_VERSION) == 1);
    SSL *server = SSL_new(context);
    SSL *client = SSL_new(context);
    BIO *ends[2] = {NULL, NULL};
    size_t room = 2 * (size_t) FILE_BYTES_MAX;
    int result = BIO_new_bio_pair(&ends[0], room, &ends[1], room);
    INVARIANT(server != NULL && client != NULL && result == 1);
    SSL_set_bio(server, ends[0], ends[0]);
    SSL_set_bio(client, ends[1], ends[1]);
    ERR_clear_error();
    bool is_taken = SSL_use_cert_and_key(server, self->own, self->key, self->chain, 1) == 1;
    result = 0;
    for (int i = 0; i < TRIAL_STEPS && is_taken && result != 1 && ERR_peek_error() == 0; i++) {
        result = i % 2 == 0 ? SSL_connect(client) : SSL_accept(server);
    }
    const char *reason = ERR_reason_error_string(ERR_peek_error());
    SSL_free(server);
    SSL_free(client);
    SSL_CTX_free(context);
    return result == 1 ? NULL : reason != NULL ? reason : "the handshake fails";
}

/* Fill self->waiting, or write self->flaw. */
static void company_parse(struct company *self, struct buf *chain, struct buf *key, time_t now)
{
    struct tls_certificate *read = &self->waiting;
    STACK_OF(X509) *all = sk_X509_new_null();
    read->chain = sk_X509_new_null();
    INVARIANT(all != NULL && read->chain != NULL);
    const char *cause = company_file_parse(chain, all);
    if (cause != NULL) {
        buf_printf(&self->flaw, "tls.certificate: %s %s", self->certificate_file, cause);
    } else if ((cause = key_parse(key, &read->key)) != NULL) {
        buf_printf(&self->flaw, "tls.key: %s %s", self->key_file, cause);
    } else if ((read->own = chain_take(all, NULL, read->key)) == NULL) {
        buf_printf(&self->flaw, "tls.key: %s is not the key of a certificate in %s", self->key_file,
                   self->certificate_file);
    } else if (X509_check_purpose(read->own, X509_PURPOSE_SSL_SERVER, 0) != 1) {
        buf_printf(&self->flaw,
                   "tls.certificate: %s is not for servers: it needs the key usages serverAuth and "
                   "digitalSignature",
                   self->certificate_file);
    } else {
        chain_sort(read, all, now);
        if ((cause = trial_failure(read)) != NULL) {
            buf_printf(&self->flaw,
                       "tls.certificate: %s has a key or a signature that is too weak, or not "
                       "for TLS 1.3 (%s)",
                       self->certificate_file, cause);
        }
    }
    sk_X509_pop_free(all, X509_free);
    ERR_clear_error();
    if (self->flaw.size != 0) {
        certificate_free(read);
    }
}

/* --- names and times --- */

/* Names come from outside, and go into log lines. */
static void put_printable(const ASN1_STRING *name, struct buf *out)
{
    const uint8_t *bytes = ASN1_STRING_get0_data(name);
    for (int i = 0; i < ASN1_STRING_length(name) && i < NAME_SIZE; i++) {
        bool is_plain = bytes[i] >= ' ' && bytes[i] <= '~' && bytes[i] != '"';
        buf_append_byte(out, is_plain ? bytes[i] : (uint8_t) '?');
    }
}

static void put_common_name(const X509 *certificate, struct buf *out)
{
    const X509_NAME *subject = X509_get_subject_name(certificate);
    int at = X509_NAME_get_index_by_NID(subject, NID_commonName, -1);
    if (at >= 0) {
        put_printable(X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, at)), out);
    }
}

void company_names(const struct company *self, struct buf *out)
{
    const X509 *own = self->server->company.own;
    size_t begin = out->size;
    if (own == NULL) {
        return;
    }
    GENERAL_NAMES *names = X509_get_ext_d2i(own, NID_subject_alt_name, NULL, NULL);
    for (int i = 0; i < sk_GENERAL_NAME_num(names); i++) {
        const GENERAL_NAME *name = sk_GENERAL_NAME_value(names, i);
        const char *comma = out->size != begin ? "," : "";
        char address[INET6_ADDRSTRLEN];
        int size = name->type == GEN_IPADD ? ASN1_STRING_length(name->d.iPAddress) : 0;
        if (name->type == GEN_DNS) {
            buf_append_text(out, comma);
            put_printable(name->d.dNSName, out);
        } else if ((size == 4 || size == 16) && inet_ntop(size == 4 ? AF_INET : AF_INET6,
                                                          ASN1_STRING_get0_data(name->d.iPAddress),
                                                          address, sizeof(address)) != NULL) {
            buf_printf(out, "%s%s", comma, address);
        }
    }
    GENERAL_NAMES_free(names);
    if (out->size == begin) {
        put_common_name(own, out);
    }
}

/* The first certificate of the chain that is not valid at `now`; NULL: all are. */
static const X509 *chain_find_invalid(const struct tls_certificate *self, time_t now)
{
    for (int i = -1; i < sk_X509_num(self->chain); i++) {
        const X509 *one = i < 0 ? self->own : sk_X509_value(self->chain, i);
        if (X509_cmp_time(X509_get0_notBefore(one), &now) >= 0 ||
            X509_cmp_time(X509_get0_notAfter(one), &now) <= 0) {
            return one;
        }
    }
    return NULL;
}

static void put_invalid(const struct company *self, const struct tls_certificate *read, time_t now,
                        struct buf *out)
{
    struct tm when;
    char date[32] = "an unreadable date";
    const X509 *one = chain_find_invalid(read, now);
    if (one == NULL) {
        return;
    }
    bool is_early = X509_cmp_time(X509_get0_notBefore(one), &now) >= 0;
    if (ASN1_TIME_to_tm(is_early ? X509_get0_notBefore(one) : X509_get0_notAfter(one), &when) ==
        1) {
        (void) strftime(date, sizeof(date), "%Y-%m-%dT%H:%M:%SZ", &when); /* it fits */
    }
    buf_append_text(out, "tls.certificate: ");
    if (one != read->own) {
        buf_append_text(out, "the authority '");
        put_common_name(one, out);
        buf_append_text(out, "' in ");
    }
    buf_printf(out, "%s %s %s, by the clock of this node", self->certificate_file,
               is_early ? "is not valid before" : "expired at", date);
}

/* --- life --- */

/* Returns true if the files have changed. */
static bool company_read(struct company *self, time_t now)
{
    struct buf chain = {0};
    LOCAL_SECRET(key);
    LOCAL_BUF(flaw);
    uint8_t parts[3][SHA256_DIGEST_LENGTH];
    uint8_t hash[SHA256_DIGEST_LENGTH];
    bool is_read = company_file_read("tls.certificate", self->certificate_file, &chain, &flaw) &&
                   company_file_read("tls.key", self->key_file, &key, &flaw);
    (void) SHA256(chain.data, chain.size, parts[0]); /* these return their last argument */
    (void) SHA256(key.data, key.size, parts[1]);
    (void) SHA256(flaw.data, flaw.size, parts[2]);
    (void) SHA256((const uint8_t *) parts, sizeof(parts), hash);
    bool is_changed = memcmp(hash, self->hash, sizeof(hash)) != 0;
    if (is_changed) {
        memcpy(self->hash, hash, sizeof(hash));
        certificate_free(&self->waiting);
        buf_set(&self->flaw, buf_span(&flaw));
    }
    if (is_changed && is_read) {
        company_parse(self, &chain, &key, now);
    }
    buf_erase(&chain); /* one file may have both */
    return is_changed;
}

bool company_look(struct company *self, time_t now)
{
    struct tls_certificate *presented = &self->server->company;
    struct buf problem = {0};
    bool is_changed = company_read(self, now);
    if (self->waiting.own != NULL &&
        (presented->own == NULL || chain_find_invalid(&self->waiting, now) == NULL ||
         chain_find_invalid(presented, now) != NULL)) {
        certificate_free(presented);
        *presented = self->waiting;
        self->waiting = (struct tls_certificate){0};
    }
    buf_append(&problem, buf_span(&self->flaw));
    if (problem.size == 0) {
        put_invalid(self, self->waiting.own != NULL ? &self->waiting : presented, now, &problem);
    }
    is_changed = is_changed || !span_equal(buf_span(&problem), buf_span(&self->problem));
    buf_release(&self->problem);
    self->problem = problem;
    (void) buf_text(&self->problem); /* adds the NUL for company_problem */
    return is_changed;
}

const char *company_problem(const struct company *self)
{
    return self->problem.size != 0 ? (const char *) self->problem.data : "";
}

struct company *company_new(struct tls_context *server, const char *certificate_file,
                            const char *key_file)
{
    struct company *self = MEM_NEW(struct company);
    self->server = server;
    self->certificate_file = certificate_file;
    self->key_file = key_file;
    return self;
}

void company_destroy(struct company **self)
{
    if (*self != NULL) {
        certificate_free(&(*self)->waiting);
        buf_release(&(*self)->flaw);
        buf_release(&(*self)->problem);
        MEM_FREE(*self);
    }
}
