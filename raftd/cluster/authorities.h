/* authorities: the certificate authorities of the cluster, which sign for its frontds. The first is
 * made when a frontd first asks. Each raftd keeps all of them, with their keys, in
 * DATA_DIR/authorities, so that it can sign alone; when two raftds connect, they bring each other
 * up to date. */
#ifndef RAFTD_CLUSTER_AUTHORITIES_H
#define RAFTD_CLUSTER_AUTHORITIES_H

#include <stdbool.h>

#include "common/base/buf.h"
#include "common/bus/bus.h"
#include "common/run/owner.h"

struct authorities;

/* Returns 0, or ERR_BAD_FORMAT or ERR_IO if the file cannot be read. It is not replaced, because
 * that would lock out all clients. */
int authorities_open(struct owner *owner, struct bus *bus, const char *data_dir,
                     struct authorities **ret_authorities);

/* Is there an authority that can sign? */
bool authorities_exist(const struct authorities *self);
/* The age of the oldest one; 0: there is none, or it was made before the clock was set. */
uint64_t authorities_age_days(const struct authorities *self);
/* CatalogSign -> CatalogSignOk. Makes the first authority if there is none. The certificates also
 * name `host`, unless it is empty. */
int authorities_sign(struct authorities *self, struct span request, const char *host,
                     struct buf *answer);

/* Add or retire an authority, and tell all connected raftds and frontds. Returns 0; ERR_QUOTA if
 * there are 8 already; ERR_NOT_FOUND; ERR_BAD_REQUEST if it is the last one; or ERR_IO. */
int authorities_add(struct authorities *self);
int authorities_retire(struct authorities *self, struct span pin);
/* For repeated requests: was this authority retired? Was any made within this time? */
bool authorities_is_retired(const struct authorities *self, struct span pin);
bool authorities_has_new(const struct authorities *self, uint64_t within_ms);
/* Append the fields ClusterOk.authorities. */
void authorities_list(const struct authorities *self, struct buf *out);

/* A session begins. */
void authorities_on_up(struct authorities *self, struct bus_link *link);
/* Handle BUS_CATALOG_AUTHORITIES. */
void authorities_on_message(struct authorities *self, struct bus_link *link, struct span message);

#endif
