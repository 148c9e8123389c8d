/* original: shows the name that a group has in another protocol (common/base/foreign_name.h). */
#ifndef COMMON_SHOW_ORIGINAL_H
#define COMMON_SHOW_ORIGINAL_H

#include "common/show/output.h"

/* Set the empty `name` to the original of an encoded name. False if there is none that can be
 * typed in its place. */
bool original_of_group(struct span group, struct buf *name);
/* Add it to JSON as "original_name". */
void original_put_group(struct output *out, const char *group);
/* Put it into each field "group". */
void original_replace_groups(struct output *out);

#endif
