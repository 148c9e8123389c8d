/* tls: see the header. Owns the state of OpenSSL and the encrypted bytes that the socket has not
 * accepted yet. OpenSSL reads from and writes to buffers of the context, so that one system call
 * moves many records. */
#include "common/tls/tls.h"

#include <errno.h>
#include <stdio.h>
#include <sys/socket.h>

#include <openssl/err.h>

#include "common/base/causes.h"
#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/base/mem.h"
#include "common/tls/private.h"

/* --- what OpenSSL reads and writes --- */

static int bio_read(BIO *bio, char *out, int size)
{
    struct tls_context *context = BIO_get_data(bio);
    size_t have = context->input_end - context->input_at;
    size_t count = have < (size_t) size ? have : (size_t) size;
    BIO_clear_retry_flags(bio);
    if (count == 0) {
        BIO_set_retry_read(bio);
        return -1;
    }
    memcpy(out, context->input + context->input_at, count);
    context->input_at += count;
    return (int) count;
}

static int bio_write(BIO *bio, const char *bytes, int size)
{
    struct tls_context *context = BIO_get_data(bio);
    BIO_clear_retry_flags(bio);
    buf_append(&context->output, span_make(bytes, (size_t) size));
    return size;
}

static long bio_control(BIO *bio, int command, long number, void *pointer)
{
    (void) bio;
    (void) number;
    (void) pointer;
    return command == BIO_CTRL_FLUSH ? 1 : 0;
}

struct tls_context *context_new(const SSL_METHOD *method)
{
    /* older versions do not know the first name, and FIPS forbids X25519 */
    char groups[][32] = {"X25519MLKEM768:X25519:P-256", "X25519:P-256", "P-256"};
    struct tls_context *self = MEM_NEW(struct tls_context);
    int result = pthread_mutex_init(&self->lock, NULL);
    INVARIANT(result == 0);
    self->ssl = SSL_CTX_new(method);
    /* Without an index of its own: a process has only 127 of them. */
    self->bio = BIO_meth_new(BIO_TYPE_SOURCE_SINK, "railgun");
    INVARIANT(self->ssl != NULL && self->bio != NULL);
    (void) BIO_meth_set_read(self->bio, bio_read);
    (void) BIO_meth_set_write(self->bio, bio_write);
    (void) BIO_meth_set_ctrl(self->bio, bio_control);
    INVARIANT(SSL_CTX_set_min_proto_version(self->ssl, TLS1_3_VERSION) == 1);
    /* Without this list, the system's settings could choose a much slower key exchange. P-384 takes
     * 3 ms, ten times as long as those in the list. A client that begins with P-384 is asked to use
     * one from the list instead. */
    result = 0;
    for (size_t i = 0; i < sizeof(groups) / sizeof(groups[0]) && result != 1; i++) {
        result = (int) SSL_CTX_set1_groups_list(self->ssl, groups[i]);
    }
    INVARIANT(result == 1);
    (void) SSL_CTX_set_session_cache_mode(self->ssl, SSL_SESS_CACHE_OFF);
    (void) SSL_CTX_set_mode(self->ssl, SSL_MODE_RELEASE_BUFFERS);
    return self;
}

void tls_context_free(struct tls_context **self)
{
    struct tls_context *context = *self;
    *self = NULL;
    if (context == NULL) {
        return;
    }
    for (size_t i = 0; i < context->certificate_count; i++) {
        certificate_free(&context->certificates[i]);
    }
    certificate_free(&context->company);
    EVP_PKEY_free(context->key);
    SSL_CTX_free(context->ssl);
    BIO_meth_free(context->bio);
    (void) pthread_mutex_destroy(&context->lock); /* nobody uses it */
    buf_release(&context->hosts);
    buf_release(&context->output);
    mem_free(context);
}

/* --- one connection --- */

static void session_make_ssl(struct tls *self)
{
    BIO *bio = BIO_new(self->context->bio);
    self->ssl = SSL_new(self->context->ssl);
    INVARIANT(self->ssl != NULL && bio != NULL);
    BIO_set_data(bio, self->context);
    BIO_set_init(bio, 1);
    SSL_set_bio(self->ssl, bio, bio);
}

struct tls *session_new(struct tls_context *context, int fd)
{
    struct tls *self = MEM_NEW(struct tls);
    self->context = context;
    self->fd = fd;
    session_make_ssl(self);
    return self;
}

struct tls *tls_accept(struct tls_context *self, int fd, struct span first)
{
    struct tls *tls = MEM_NEW(struct tls);
    tls->context = self;
    tls->fd = fd;
    buf_append(&tls->first, first);
    return tls;
}

void tls_ask_certificate(struct tls *self)
{
    self->asks_certificate = self->context->client_ca != NULL;
}

bool tls_is_begun(struct span bytes)
{
    return bytes.size >= 3 && bytes.data[0] == 0x16 && bytes.data[1] == 3 && bytes.data[2] <= 4;
}

void tls_close(struct tls **self)
{
    if (*self != NULL) {
        SSL_free((*self)->ssl);
        X509_free((*self)->authority);
        buf_release(&(*self)->first);
        buf_release(&(*self)->unsent);
        MEM_FREE(*self);
    }
}

bool tls_is_open(const struct tls *self)
{
    return self->is_open;
}

bool tls_is_waiting(const struct tls *self)
{
    return self->is_waiting;
}

bool tls_has_unsent(const struct tls *self)
{
    return self->unsent.size != 0;
}

const char *tls_problem(const struct tls *self)
{
    return self->problem;
}

/* --- sending --- */

/* Send from the start of `bytes`. */
static int session_push(const struct tls *self, struct span bytes, size_t *ret_sent)
{
    *ret_sent = 0;
    while (*ret_sent < bytes.size) {
        ssize_t sent = send(self->fd, bytes.data + *ret_sent, bytes.size - *ret_sent,
                            MSG_NOSIGNAL | MSG_DONTWAIT);
        if (sent < 0 && errno != EINTR) {
            return err_from_errno(errno);
        }
        *ret_sent += sent > 0 ? (size_t) sent : 0;
    }
    return 0;
}

/* Send what is encrypted, and keep what the socket does not accept. */
static int session_flush(struct tls *self)
{
    struct buf *output = &self->context->output;
    size_t sent = 0;
    int result = 0;
    if (self->unsent.size != 0) {
        result = session_push(self, buf_span(&self->unsent), &sent);
        buf_consume(&self->unsent, sent);
    }
    if (self->unsent.size == 0) {
        buf_release(&self->unsent);
    }
    sent = 0;
    if (result == 0) {
        result = session_push(self, buf_span(output), &sent);
    }
    buf_append(&self->unsent, span_after(buf_span(output), sent));
    buf_reset(output);
    /* A limit is needed, because the other side may ask for answers that it never reads. */
    return self->unsent.size > UNSENT_MAX ? ERR_OVERLOADED : result;
}

/* Collect up to one record from the parts, beginning at byte `from`. Large parts are used in
 * place. */
static struct span record_next(struct tls_context *context, const struct iovec *parts, size_t count,
                               size_t from)
{
    size_t size = 0;
    for (size_t i = 0; i < count && size < RECORD_BYTES; i++) {
        if (from >= parts[i].iov_len) {
            from -= parts[i].iov_len;
            continue;
        }
        size_t have = parts[i].iov_len - from;
        const uint8_t *at = (const uint8_t *) parts[i].iov_base + from;
        from = 0;
        if (size == 0 && (have >= RECORD_BYTES || i + 1 == count)) {
            return span_make(at, have < RECORD_BYTES ? have : RECORD_BYTES);
        }
        size_t room = RECORD_BYTES - size;
        memcpy(context->record + size, at, have < room ? have : room);
        size += have < room ? have : room;
    }
    return span_make(context->record, size);
}

static int session_send(struct tls *self, const struct iovec *parts, size_t count, size_t *ret_sent)
{
    const struct buf *output = &self->context->output;
    int result = session_flush(self); /* what is left of earlier calls */
    bool is_more = true;
    while (result == 0 && is_more) {
        while (is_more && output->size < OUTPUT_BYTES) {
            struct span record = record_next(self->context, parts, count, *ret_sent);
            size_t taken = 0;
            is_more = record.size != 0;
            ERR_clear_error();
            if (is_more && SSL_write_ex(self->ssl, record.data, record.size, &taken) != 1) {
                return ERR_CLOSED;
            }
            *ret_sent += taken;
        }
        result = session_flush(self);
    }
    return result;
}

int tls_send(struct tls *self, const struct iovec *parts, size_t count, size_t *ret_sent)
{
    *ret_sent = 0;
    if (self->ended != 0 && self->ended != ERR_CLOSED) {
        return self->ended;
    }
    (void) pthread_mutex_lock(&self->context->lock); /* cannot fail */
    int result = session_send(self, parts, self->is_open ? count : 0, ret_sent);
    (void) pthread_mutex_unlock(&self->context->lock);
    return result;
}

void tls_finish(struct tls *self)
{
    (void) pthread_mutex_lock(&self->context->lock); /* cannot fail */
    if (self->is_open && (self->ended == 0 || self->ended == ERR_CLOSED)) {
        ERR_clear_error();
        (void) SSL_shutdown(self->ssl); /* the answer of the other side is not needed */
        (void) session_flush(self);     /* if this fails, the connection just ends */
    }
    (void) pthread_mutex_unlock(&self->context->lock);
}

/* --- receiving --- */

/* Why a client has refused the server's certificate. */
static const char *session_objection(const struct tls *self, long verified)
{
    char name[sizeof(AUTHORITY_NODE_NAME) + 1] = "";
    const X509 *own = sk_X509_value(SSL_get_peer_cert_chain(self->ssl), 0);
    if (own != NULL) { /* if this fails, the name stays empty */
        (void) X509_NAME_get_text_by_NID(X509_get_subject_name(own), NID_commonName, name,
                                         sizeof(name));
    }
    if (verified == X509_V_ERR_APPLICATION_VERIFICATION) {
        return "it is of " PHRASE_OTHER_CLUSTER ", or its authority was retired";
    }
    if (verified == X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN &&
        strcmp(name, AUTHORITY_NODE_NAME) == 0) {
        return "it is the cluster's own, which needs ca=PIN: the node has no usable "
               "tls.certificate";
    }
    if (verified == X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY) {
        return "this machine does not know its authority, or tls.certificate lacks an intermediate "
               "one";
    }
    return X509_verify_cert_error_string(verified);
}

static int session_failed(struct tls *self)
{
    long verified = SSL_get_verify_result(self->ssl);
    unsigned long code = ERR_peek_last_error();
    const char *reason = ERR_reason_error_string(code);
    if (!self->is_open && verified != X509_V_OK) {
        (void) snprintf(self->problem, sizeof(self->problem),
                        "the server's " PHRASE_CERTIFICATE ": %s",
                        session_objection(self, verified));
        return ERR_AUTH_FAILED;
    }
    (void) snprintf(self->problem, sizeof(self->problem), PHRASE_TLS ": %s",
                    reason != NULL ? reason : "the connection was closed");
    return ERR_PROTOCOL;
}

/* Find out why OpenSSL stopped. Returns 0 if it needs more input or a certificate, else an
 * error. */
static int session_stopped(struct tls *self, int outcome)
{
    int reason = SSL_get_error(self->ssl, outcome);
    self->is_waiting = reason == SSL_ERROR_WANT_X509_LOOKUP;
    if (reason == SSL_ERROR_WANT_READ || self->is_waiting) {
        return 0;
    }
    return reason == SSL_ERROR_ZERO_RETURN ? ERR_CLOSED : session_failed(self);
}

int session_begin(struct tls *self)
{
    int result = 0;
    (void) pthread_mutex_lock(&self->context->lock); /* cannot fail */
    ERR_clear_error();
    int outcome = SSL_do_handshake(self->ssl);
    if (outcome != 1) {
        result = session_stopped(self, outcome);
    }
    if (result == 0) {
        result = session_flush(self);
    }
    (void) pthread_mutex_unlock(&self->context->lock);
    return result == ERR_AGAIN ? 0 : result;
}

/* Fill the context's input. */
static int input_read(struct tls *self, size_t room)
{
    struct tls_context *context = self->context;
    size_t most = room < INPUT_BYTES ? room : INPUT_BYTES;
    context->input_at = 0;
    context->input_end = 0;
    if (!self->is_open && most > TLS_HANDSHAKE_MAX) {
        most = TLS_HANDSHAKE_MAX;
    }
    if (self->first.size != 0) {
        if (self->first.size > most) {
            return ERR_PROTOCOL;
        }
        memcpy(context->input, self->first.data, self->first.size);
        context->input_end = self->first.size;
        buf_release(&self->first);
        return 0;
    }
    ssize_t got = 0;
    do {
        got = recv(self->fd, context->input, most, MSG_DONTWAIT);
    } while (got < 0 && errno == EINTR);
    if (got < 0 && errno == EAGAIN && self->is_waiting) {
        return 0; /* there may be a certificate now, so continue */
    }
    if (got < 0) {
        return err_from_errno(errno);
    }
    context->input_end = (size_t) got;
    return got != 0 ? 0 : ERR_CLOSED;
}

static int input_decrypt(struct tls *self, uint8_t *out, size_t room, size_t *ret_size)
{
    const struct tls_context *context = self->context;
    bool was_open = self->is_open;
    int result = 0;
    for (;;) {
        size_t got = 0;
        ERR_clear_error();
        int outcome = SSL_read_ex(self->ssl, out + *ret_size, room - *ret_size, &got);
        *ret_size += got;
        if (outcome != 1) {
            result = session_stopped(self, outcome);
            break;
        }
        INVARIANT(*ret_size < room); /* see tls_receive */
    }
    self->is_open = SSL_is_init_finished(self->ssl) == 1;
    if (!was_open) {
        size_t most = TLS_HANDSHAKE_MAX + (self->asks_certificate ? CLIENT_CHAIN_BYTES : 0U);
        self->handshake_bytes += context->input_end;
        if (!self->is_open && self->handshake_bytes > most && SSL_is_server(self->ssl)) {
            return ERR_PROTOCOL;
        }
    }
    if (result == 0 && context->input_at != context->input_end) {
        return ERR_PROTOCOL; /* these bytes may only come after our answer */
    }
    return result;
}

int tls_receive(struct tls *self, void *out, size_t room, size_t *ret_size)
{
    INVARIANT(room >= TLS_ROOM_MIN);
    *ret_size = 0;
    if (self->ended != 0) {
        return self->ended;
    }
    if (self->ssl == NULL) { /* tls_accept does not make it, because that takes time */
        session_make_ssl(self);
        SSL_set_accept_state(self->ssl);
        SSL_set_verify(self->ssl, self->asks_certificate ? SSL_VERIFY_PEER : SSL_VERIFY_NONE, NULL);
    }
    (void) pthread_mutex_lock(&self->context->lock); /* cannot fail */
    /* The output can be larger than this input by up to one record: the input may complete a record
     * whose first part was read earlier. */
    int result = input_read(self, room - RECORD_BYTES - 1);
    if (result == 0) {
        result = input_decrypt(self, out, room, ret_size);
        int flushed = session_flush(self); /* answers of the handshake */
        if (result == 0 && flushed != ERR_AGAIN) {
            result = flushed;
        }
    }
    (void) pthread_mutex_unlock(&self->context->lock);
    if (result != ERR_AGAIN) {
        self->ended = result;
    }
    if (*ret_size != 0) {
        return 0; /* the next call returns the error */
    }
    return result != 0 ? result : ERR_AGAIN;
}

const char *tls_asked_name(const struct tls *self)
{
    return SSL_get_servername(self->ssl, TLSEXT_NAMETYPE_host_name);
}
