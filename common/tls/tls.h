/* tls: TLS 1.3 on a non-blocking socket. It reads and writes like recv and sendmsg, and does the
 * handshake on the way. Everything received is decrypted at once, so the caller only has to wait
 * for the socket.
 *
 * All connections of a context share its buffers; a lock guards them, so one thread may send while
 * another receives. */
#ifndef COMMON_TLS_TLS_H
#define COMMON_TLS_TLS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/uio.h>

#include "common/base/buf.h"
#include "common/base/span.h"

enum {
    TLS_ROOM_MIN = 32 << 10,     /* smallest buffer for tls_receive */
    TLS_HANDSHAKE_MAX = 8 << 10, /* bytes that a client may send before the handshake is done */
};

struct tls_context;
struct tls;

/* --- servers --- */

struct tls_context *tls_server_new(void);
/* Make a key for this server, and append the public one (DER), which an authority can sign. */
int tls_server_make_key(struct tls_context *self, struct buf *ret_public_key);
/* tls_server_write_key appends the secret key (DER), tls_server_take_key uses an older one. Both
 * return 0, ERR_BAD_FORMAT or ERR_INTERNAL. */
int tls_server_write_key(const struct tls_context *self, struct buf *out);
int tls_server_take_key(struct tls_context *self, struct span secret);
/* Present these certificates from now on: one from each authority, as authority_sign made them. A
 * client that names none of the authorities gets the first. Open connections do not change. Returns
 * 0, or ERR_BAD_FORMAT: then nothing has changed. */
int tls_server_present(struct tls_context *self, const struct span *chains, size_t count);
/* The pin of the last authority given to tls_server_present; NULL: there is none. */
const char *tls_server_pin(const struct tls_context *self);
/* When the first of the cluster's certificates expires, or of the company's chain, in seconds since
 * 1970; 0: there is none. */
uint64_t tls_server_expiry_s(const struct tls_context *self, bool of_company);
/* Do the first three bytes of a connection begin a handshake? */
bool tls_is_begun(struct span bytes);
/* Accept a client that has sent `first` so far. The caller still owns the socket. */
struct tls *tls_accept(struct tls_context *self, int fd, struct span first);
/* Ask this client for a certificate (client_ca.h). Call it before tls_receive. */
void tls_ask_certificate(struct tls *self);

/* --- clients --- */

/* `authority`: the pin of a cluster, or "system" for the authorities that this system trusts.
 * Returns 0, or ERR_USAGE if it is neither. */
int tls_client_new(const char *authority, struct tls_context **ret_context);
/* With "system", also accept a certificate for this name or address: it is another name of the same
 * cluster, such as that of its load balancer. */
void tls_client_accept(struct tls_context *self, const char *host);
/* If the authority is "system", the server's certificate must be for `host`, or for one given to
 * tls_client_accept. Returns 0 or an error of tls_receive. */
int tls_connect(struct tls_context *self, int fd, const char *host, struct tls **ret_tls);

/* --- both --- */

void tls_context_free(struct tls_context **self); /* accepts NULL; its connections must be closed */
void tls_close(struct tls **self);                /* accepts NULL */

/* Is the handshake done? Before that, nothing can be sent. */
bool tls_is_open(const struct tls *self);
/* Does the handshake wait for a certificate? Then call tls_receive when there is one. */
bool tls_is_waiting(const struct tls *self);
/* Is there data that the socket has not accepted yet? Then call tls_send when it has room again. */
bool tls_has_unsent(const struct tls *self);

/* Read once. `room` is at least TLS_ROOM_MIN. Returns 0; ERR_AGAIN if no data for the caller came;
 * ERR_CLOSED; ERR_AUTH_FAILED if the server's certificate is not valid; or ERR_PROTOCOL. */
int tls_receive(struct tls *self, void *out, size_t room, size_t *ret_size);
/* Send what is left of earlier calls, then these bytes. *ret_sent is always set to how many of
 * these bytes were taken. Returns 0 if all went into the socket, ERR_AGAIN if it is full,
 * ERR_CLOSED, or ERR_IO. */
int tls_send(struct tls *self, const struct iovec *parts, size_t count, size_t *ret_sent);
/* Tell the other side that no more data follow. */
void tls_finish(struct tls *self);
/* Why the connection failed, for people; "" if there is nothing to say. */
const char *tls_problem(const struct tls *self);

/* In a server: the host name that the client has asked for (SNI), or NULL. */
const char *tls_asked_name(const struct tls *self);

#endif
