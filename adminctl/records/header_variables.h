/* header_variables: gives a command the headers of its message as environment variables. */
#ifndef ADMINCTL_RECORDS_HEADER_VARIABLES_H
#define ADMINCTL_RECORDS_HEADER_VARIABLES_H

#include "common/base/span.h"

/* Set RAILGUN_HEADER_NAME for each header of a Record or an EsMessage, and remove all other such
 * variables. Also set RAILGUN_OMITTED_HEADERS, and OpenTelemetry's TRACEPARENT and TRACESTATE. Call
 * this only in the command's own process. */
void header_variables_set(struct span message);

#endif
