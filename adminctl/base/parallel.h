/* parallel: sends many changes at once, so that they share the syncs of the catalogue. */
#ifndef ADMINCTL_BASE_PARALLEL_H
#define ADMINCTL_BASE_PARALLEL_H

#include "adminctl/base/request.h"
#include "common/wire/client.view.h"

typedef int parallel_fn(struct ctl *ctl, const struct list_item_view *item, void *ud);
/* Call `change` for each item of a ListOk, in several threads. Returns 0, or the exit code of the
 * first call that has failed; no call begins after that. */
int parallel_each(struct ctl *ctl, struct span list, parallel_fn *change, void *ud);

#endif
