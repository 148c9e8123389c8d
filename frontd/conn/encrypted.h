/* encrypted: what logins with a client certificate need of a connection. */
#ifndef FRONTD_CONN_ENCRYPTED_H
#define FRONTD_CONN_ENCRYPTED_H

struct conn;
struct tls;

/* If this client begins TLS and tls.client_ca is set, ask it for a certificate. Not for ports that
 * browsers use: any web site could make them log in with one. */
void conn_ask_certificate(struct conn *self);
struct tls *conn_tls(const struct conn *self); /* NULL: plaintext */

#endif
