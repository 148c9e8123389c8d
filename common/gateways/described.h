/* described: prepares the description of a stream or group for JSON. */
#ifndef COMMON_GATEWAYS_DESCRIBED_H
#define COMMON_GATEWAYS_DESCRIBED_H

#include "common/wire/client.pb-c.h"

/* Repeat the gateways' fields as lines of `labels`, where scripts for version 0.3.0 read them.
 * `answer` comes from scan_unpack. */
void described_add_labels(Railgun__DescribeOk *answer);

#endif
