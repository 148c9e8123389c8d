/* private: what the files of common/tls share. */
#ifndef COMMON_TLS_PRIVATE_H
#define COMMON_TLS_PRIVATE_H

#include <pthread.h>

#include <openssl/ssl.h>

#include "common/tls/pin.h"
#include "common/tls/tls.h"

enum {
    INPUT_BYTES = 128 << 10,
    OUTPUT_BYTES = 64 << 10, /* encrypt up to this size, then write to the socket */
    RECORD_BYTES = 16 << 10,
    UNSENT_MAX = 4 * OUTPUT_BYTES,
};

/* A certificate that the server presents. */
struct tls_certificate {
    X509 *own;
    STACK_OF(X509) * chain;
    EVP_PKEY *key;
    char pin[PIN_SIZE]; /* the pin of its authority; "": the operator's own certificate */
};

enum { CERTIFICATES_MAX = 8 };

struct tls_context {
    SSL_CTX *ssl;
    BIO_METHOD *bio;
    pthread_mutex_t lock;

    /* used by servers: */
    EVP_PKEY *key;
    struct tls_certificate certificates[CERTIFICATES_MAX];
    size_t certificate_count;
    struct tls_certificate company;

    /* used by clients: */
    char pin[PIN_SIZE]; /* "": trust the system's authorities */
    struct buf hosts;   /* see tls_client_accept; each ends with a NUL */

    /* only valid during one call: */
    size_t input_at;
    size_t input_end;
    struct buf output;
    uint8_t input[INPUT_BYTES];
    uint8_t record[RECORD_BYTES];
};

/* Create a context for a server or a client. Ends the process if OpenSSL has no memory. */
struct tls_context *context_new(const SSL_METHOD *method);
struct tls *session_new(struct tls_context *context, int fd);
SSL *session_ssl(struct tls *self);
/* Continue the handshake. */
int session_begin(struct tls *self);
void certificate_free(struct tls_certificate *self);

#endif
