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
    CLIENT_CHAIN_BYTES = 32 << 10,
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
    const struct client_ca *client_ca; /* NULL: no client is asked for a certificate */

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

struct tls {
    struct tls_context *context;
    SSL *ssl; /* NULL in a server until the first call of tls_receive */
    int fd;
    struct buf first;  /* bytes that were received before TLS began */
    struct buf unsent; /* encrypted bytes that the socket has not accepted yet */
    size_t handshake_bytes;
    bool asks_certificate;
    X509 *authority; /* by which the client's certificate was verified; NULL: it was not */
    bool is_open;
    bool is_waiting;
    /* the error that further calls return; 0: none. After ERR_CLOSED, sending still works */
    int ended;
    char problem[160];
};

/* Create a context for a server or a client. Ends the process if OpenSSL has no memory. */
struct tls_context *context_new(const SSL_METHOD *method);
struct tls *session_new(struct tls_context *context, int fd);
/* Continue the handshake. */
int session_begin(struct tls *self);
void certificate_free(struct tls_certificate *self);
/* The earlier of this time (0: none) and the expiry of the certificate, which may be NULL. */
uint64_t certificate_earlier_expiry_s(uint64_t earliest_s, const X509 *certificate);

/* Read a file of the operator. If that fails, append the reason to `flaw` and return false. */
bool company_file_read(const char *setting, const char *path, struct buf *out, struct buf *flaw);
/* Add all certificates of a file to `all`. Returns NULL, or what is wrong with the file. */
const char *company_file_parse(const struct buf *content, STACK_OF(X509) * all);

#endif
