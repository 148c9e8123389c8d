/* streams: the HTTP routes that ensure, describe, list and delete streams and groups. */
#ifndef FRONTD_HTTP_API_STREAMS_H
#define FRONTD_HTTP_API_STREAMS_H

#include "frontd/http/web/web.h"

extern const struct web_part api_streams;

#endif
