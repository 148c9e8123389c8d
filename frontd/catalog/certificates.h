/* certificates: the TLS certificates that this frontd presents to clients. raftd signs them, and
 * they are renewed in time. The operator may configure another one. */
#ifndef FRONTD_CATALOG_CERTIFICATES_H
#define FRONTD_CATALOG_CERTIFICATES_H

#include "frontd/base/frontd.h"

struct certificates;

/* Also enables TLS for the frontd's connections. */
struct certificates *certificates_new(struct frontd *frontd);
/* Call it after the connections were destroyed. */
/* The pin of the newest authority, for connection strings; NULL: not known yet. */
const char *certificates_pin(const struct certificates *self);
/* Why tls.certificate or tls.client_ca cannot be used; "": they can, or none is set. */
const char *certificates_problem(const struct certificates *self);
/* Ask raftd for new certificates. */
void certificates_renew(struct certificates *self);

#endif
