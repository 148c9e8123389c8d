/* plan: compares a file of streams, groups and exchanges with what exists, shows what would change,
 * and applies it. */
#ifndef ADMINCTL_SPEC_PLAN_H
#define ADMINCTL_SPEC_PLAN_H

#include <stdbool.h>

#include "adminctl/base/ctl.h"
#include "adminctl/spec/planfile.h"

/* Plan the file and print every object. If nothing is refused and `dry_run` is false, apply it in
 * order. Returns CTL_OK; CTL_CONFLICT: a part is refused, so nothing was applied; or another exit
 * code if planning failed. */
int plan_run(struct ctl *ctl, const char *path, bool dry_run, bool allow_data_loss);

/* Show what would change for one stream or exchange, as if it were alone in a file. */
int plan_one(struct ctl *ctl, const struct planfile_object *object, bool allow_data_loss);
/* Ensure a topic, or a group in all its partitions, and print one result as ensure_ask does. */
int plan_ensure(struct ctl *ctl, const struct planfile_object *object, bool allow_data_loss);

/* The request for one object. It borrows from it. */
Railgun__Ensure plan_request(const struct planfile_object *object, bool allow_data_loss);

#endif
