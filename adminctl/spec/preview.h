/* preview: --dry-run, for commands that may lose data. The server makes the plan. */
#ifndef ADMINCTL_SPEC_PREVIEW_H
#define ADMINCTL_SPEC_PREVIEW_H

#include "common/wire/client.pb-c.h"

#include "adminctl/base/ctl.h"

extern bool preview_given;
#define PREVIEW_OPTION                                                                             \
    {                                                                                              \
        "dry-run", 0, OPTION_FLAG, &preview_given, NULL, "change nothing; show what would be lost" \
    }

/* The scope of a request for all that the user has chosen with the options of PARTITIONS. */
Railgun__Scope preview_scope(const struct ctl *ctl);
/* Ask, and print the plan. Returns 0, or an exit code after printing the error. */
int preview_show(struct ctl *ctl, const Railgun__Preview *request);

#endif
