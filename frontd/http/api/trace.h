/* trace: the HTTP route that finds a message in all streams. */
#ifndef FRONTD_HTTP_API_TRACE_H
#define FRONTD_HTTP_API_TRACE_H

#include "frontd/http/web/web.h"

extern const struct web_part api_trace;

#endif
