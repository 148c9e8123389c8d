/* pattern: the regular expressions with which Kafka's consumers subscribe. The syntax is PCRE2's,
 * which has all of RE2's that Kafka uses. Back references are refused. */
#ifndef FRONTD_BASE_PATTERN_H
#define FRONTD_BASE_PATTERN_H

#include "common/base/span.h"

enum { PATTERN_WORK_MAX = 3000000 }; /* steps for all topics */

struct pattern;

/* NULL if the text is not valid, or too large. */
struct pattern *pattern_new(struct span text);
/* Accepts NULL. */
void pattern_destroy(struct pattern **self);
/* Does the whole name match? The steps taken are added to *work. If that exceeds
 * PATTERN_WORK_MAX, the result means nothing. */
bool pattern_accepts(struct pattern *self, struct span name, uint64_t *work);

#endif
