/* pattern: the regular expressions with which Kafka's consumers subscribe. The syntax is RE2's,
 * without \b, \p and characters given by number. A match takes at most as many steps as the sizes
 * of the pattern and the name multiplied. */
#ifndef FRONTD_KAFKA_ADMIN_PATTERN_H
#define FRONTD_KAFKA_ADMIN_PATTERN_H

#include "common/base/span.h"

struct pattern;

/* NULL if the text is not valid, or too large. */
struct pattern *pattern_new(struct span text);
/* Accepts NULL. */
void pattern_destroy(struct pattern **self);
/* Does the whole name match? It must be ASCII. The steps taken are added to *work. */
bool pattern_matches(struct pattern *self, struct span name, uint64_t *work);

#endif
