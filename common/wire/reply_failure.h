/* reply_failure: a responder marks a reply as a failure with a header, whose value says why. */
#ifndef COMMON_WIRE_REPLY_FAILURE_H
#define COMMON_WIRE_REPLY_FAILURE_H

#include <stdbool.h>

#include "common/base/span.h"

#define REPLY_FAILURE_HEADER "rg-error"

/* Is this encoded EsMessage a failure? Then *ret_text is the first part of the header's value that
 * is UTF-8 text, or a standard text if there is no such part. */
bool reply_failure_find(struct span message, struct span *ret_text);
/* The longest beginning of `text` that is UTF-8, and short enough for an error's detail. */
struct span reply_failure_cut(struct span text);

#endif
