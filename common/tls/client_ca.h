/* client_ca: the authorities that sign the certificates of a server's clients.
 *
 * The handshake only makes sure that a client has the key of its certificate. The certificate is
 * judged later, and only if the client logs in with it: any other login works whatever it shows.
 * Sessions are never resumed, so each connection has the whole chain. */
#ifndef COMMON_TLS_CLIENT_CA_H
#define COMMON_TLS_CLIENT_CA_H

#include <time.h>

#include "common/tls/tls.h"

struct client_ca;

/* Borrows both. Reads nothing yet. The server now asks the clients of tls_ask_certificate. */
struct client_ca *client_ca_new(struct tls_context *server, const char *file);
void client_ca_destroy(struct client_ca **self); /* accepts NULL */
/* Read the file. If it cannot be used, the earlier authorities stay. Returns true if the
 * authorities or the problem have changed. */
bool client_ca_look(struct client_ca *self, time_t now);
/* Why the file cannot be used, with its name; "": it is in use. */
const char *client_ca_problem(const struct client_ca *self);

/* --- a connection of that server --- */

/* Is the handshake done, and has the client shown a certificate? Accepts NULL. The next two
 * functions need that. */
bool client_ca_is_shown(const struct tls *tls);
/* Returns 0 and when the chain expires; ERR_AUTH_FAILED and a constant reason; or ERR_AGAIN if no
 * authority could be read yet. */
int client_ca_verify(struct tls *tls, time_t now, uint64_t *ret_expiry_s, const char **ret_why);
/* Visit the subject (RFC 2253, with numbers and encoded values), then each alternative name as
 * "dns:NAME", "uri:NAME" or "email:NAME". These may have any bytes. */
typedef void client_ca_name_fn(void *ud, struct span name);
void client_ca_each_name(const struct tls *tls, client_ca_name_fn *visit, void *ud);
/* Was its certificate verified, but today's authorities would refuse it? Accepts NULL. */
bool client_ca_is_withdrawn(struct tls *tls, time_t now);

#endif
