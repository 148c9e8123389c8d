/* store: shared by the commands about the object store. */
#ifndef ADMINCTL_STORE_STORE_H
#define ADMINCTL_STORE_STORE_H

#include "common/base/uuid.h"
#include "common/wire/client.pb-c.h"

#include "adminctl/base/ctl.h"

/* Ask the cluster. Returns 0 with the answer, or an exit code after printing the error. The reason
 * that the node gives says also what to do. */
int store_send(struct ctl *ctl, Railgun__Cluster *request, const char *what,
               Railgun__ClusterOk **ret_answer);
int store_ask(struct ctl *ctl, Railgun__Cluster__Op op, const char *what,
              Railgun__ClusterOk **ret_answer);
/* Set the store at this address, with the credentials of this shell. NULL: the one in use. The
 * request may have `take_over` or `master_key`. Returns the same. */
int store_use(struct ctl *ctl, const char *url, Railgun__Cluster *request,
              Railgun__ClusterOk **ret_answer);

/* Print the address and state of the store. `behind` may be NULL. Returns an exit code. */
int store_show(const struct ctl *ctl, const Railgun__ClusterOk *answer, const char *behind);

/* Returns 0 if a store is set and does not fail. Otherwise prints why, and returns the exit code.
 * `ret_wait` gets the reason if uploads have to wait, else "". It may be NULL. */
int store_require(struct ctl *ctl, struct buf *ret_wait);

/* Upload all streams, as `store ship` does. Returns 0, or an exit code after printing the error. */
int store_ship_all(struct ctl *ctl, bool waits);

/* Wait until all objects of these streams are deleted in the store, as long as some are being
 * deleted. Returns 0, or an exit code after printing the error. */
int store_wait_erased(struct ctl *ctl, const struct uuid *streams, size_t count);

#endif
