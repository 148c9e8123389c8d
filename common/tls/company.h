/* company: a certificate of the operator's own, in two files. A server presents it to clients
 * without a pin. The files may be PEM or DER, and the certificates may be in any order. */
#ifndef COMMON_TLS_COMPANY_H
#define COMMON_TLS_COMPANY_H

#include <stdbool.h>
#include <time.h>

#include "common/tls/tls.h"

struct company;

/* Borrows everything. Reads nothing yet. */
struct company *company_new(struct tls_context *server, const char *certificate_file,
                            const char *key_file);
void company_destroy(struct company **self); /* accepts NULL */

/* Read the files, and let the server present what they have. If that cannot work, the earlier
 * certificate stays. A certificate that is not valid at `now` is presented only if the earlier one
 * is not valid either: it may be this machine's clock that is wrong. Returns true if the files or
 * their problem have changed. */
bool company_look(struct company *self, time_t now);
/* Why the files cannot be used, with the name of the file; "": they are in use. */
const char *company_problem(const struct company *self);
/* The names and addresses for which the presented certificate is valid, for people. */
void company_names(const struct company *self, struct buf *out);

#endif
