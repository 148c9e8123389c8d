/* curl_trust: lets libcurl find the system's authorities. It is inline, because the client library
 * has all of common/base, but no libcurl. */
#ifndef COMMON_BASE_CURL_TRUST_H
#define COMMON_BASE_CURL_TRUST_H

#include <curl/curl.h>

#include "common/base/authorities.h"

/* Call it for a new or reset handle, before you set another CURLOPT_CAINFO. */
static inline void curl_trust_system(CURL *curl)
{
    char *built_in = NULL;
    (void) curl_easy_getinfo(curl, CURLINFO_CAINFO, &built_in); /* else it stays NULL */
    const char *file = authorities_instead_of(built_in);
    if (file != NULL) {
        (void) curl_easy_setopt(curl, CURLOPT_CAINFO, file); /* else nobody is trusted */
    }
}

#endif
