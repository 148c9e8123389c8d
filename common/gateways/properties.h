/* properties: reads and writes Java's files of properties, in UTF-8. */
#ifndef COMMON_GATEWAYS_PROPERTIES_H
#define COMMON_GATEWAYS_PROPERTIES_H

#include <stdbool.h>

#include "common/base/buf.h"

/* Set only `rest` at first. */
struct properties {
    struct span rest;
    unsigned lines_read;
    unsigned line;      /* where the last property began */
    bool has_separator; /* otherwise its line is a single word */
};

/* Replace `name` and `value` with the next property. Returns false if there is none. */
bool properties_next(struct properties *self, struct buf *name, struct buf *value);
void properties_add(struct buf *out, const char *name, struct span value);

#endif
