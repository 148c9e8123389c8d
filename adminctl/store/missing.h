/* missing: asks the leaders of streams whether the object store still has their records. What
 * it has lost is uploaded again meanwhile, if a disk has it. Functions return 0, or an exit code
 * after printing the error. */
#ifndef ADMINCTL_STORE_MISSING_H
#define ADMINCTL_STORE_MISSING_H

#include <stdbool.h>

#include "common/wire/client.pb-c.h"

#include "adminctl/base/ctl.h"

/* Let the leader check the stream's objects, and wait for it. The answer has a `stream`, with
 * `missing` or `check_failed`. */
int store_missing_find(struct ctl *ctl, const char *name, bool reads_all,
                       Railgun__DescribeOk **ret_answer);
/* It is an error if the store has lost records of the stream. */
int store_missing_say(const struct ctl *ctl, const char *name, const Railgun__StreamInfo *info);
/* Both, for all streams of all namespaces. */
int store_missing_check_all(struct ctl *ctl);
/* Let the cluster delete the damaged objects with recent changes. Upload all streams first. */
int store_missing_sweep(struct ctl *ctl);

#endif
