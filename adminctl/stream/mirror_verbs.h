/* mirror_verbs: the parts of `adminctl mirror` that have their own files. Each returns an exit
 * code. */
#ifndef ADMINCTL_STREAM_MIRROR_VERBS_H
#define ADMINCTL_STREAM_MIRROR_VERBS_H

#include "adminctl/base/request.h"

struct survey;

int mirror_ls(struct ctl *ctl);
int mirror_info(struct ctl *ctl);
/* Print the table of a promotion. `end` names the first offset that was not copied. */
int mirror_show_copies(const struct survey *self, const char *end);

/* Show what this Ensure of a mirror would lead to. */
int mirror_dry_run(struct ctl *ctl, const Railgun__Ensure *request);
int mirror_promote(struct ctl *ctl, bool accepts_loss, uint64_t timeout_ms);
int mirror_verify(struct ctl *ctl);

#endif
