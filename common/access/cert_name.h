/* cert_name: gives each name in a certificate one spelling, whichever tool has printed it. */
#ifndef COMMON_ACCESS_CERT_NAME_H
#define COMMON_ACCESS_CERT_NAME_H

#include "common/base/buf.h"
#include "common/base/span.h"

/* `name` is a subject (RFC 2253, also with the spaces and quotes of its section 4), or "dns:",
 * "uri:" or "email:" and an alternative name. Appends its spelling, or returns false. The order of
 * a subject's parts and the case of its values are significant, as in Kafka. */
bool cert_name_normalize(struct span name, struct buf *out);

#endif
