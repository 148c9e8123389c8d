/* strict: reads a view (view.h), but refuses a field of the wrong wire type instead of skipping it.
 * Use it where a skipped field would lose data. Unlike a view's _check, it does not look into texts
 * and nested messages, so it accepts whatever earlier releases have stored in them. */
#ifndef COMMON_WIRE_STRICT_H
#define COMMON_WIRE_STRICT_H

#include "common/wire/view.h"

enum strict_fields {
    STRICT_MESSAGES, /* only the fields that are messages */
    STRICT_ALL,      /* not for types with packed fields */
};

/* Returns 0 or ERR_PROTOCOL. The view is filled in both cases. */
int strict_read(const struct view_type *type, enum strict_fields which, struct span bytes,
                void *view);

#endif
