/* copy: how adminctl and HTTP show the state of a mirror's copy. */
#ifndef COMMON_SHOW_COPY_H
#define COMMON_SHOW_COPY_H

#include "common/show/output.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/client.view.h"

/* One word. */
const char *show_copy_state(const struct copy_info_view *copy, uint64_t max_lag_ms);
/* Of a promoted stream: only a split. */
struct span show_copy_problem(const struct copy_info_view *copy);
/* In JSON, add the object "copy", unless `info` is NULL. Its state is never "behind", because only
 * the mirror knows the limit. */
void show_copy(struct output *out, const Railgun__CopyInfo *info);

#endif
