/* cut_url: the URL of a push or a mirror, as a user gets it who may not manage that object. Only
 * the scheme and the host are left. No valid URL has the mark, which is not ASCII. */
#ifndef COMMON_WIRE_CUT_URL_H
#define COMMON_WIRE_CUT_URL_H

#include <string.h>

#include "common/base/span.h"

#define CUT_URL_MARK "/\xe2\x80\xa6" /* an ellipsis */

/* What follows the host and the port; empty if that is at most a slash. */
static inline struct span url_after_host(struct span url)
{
    size_t at = span_find(url, '/') + 2;
    while (at < url.size && strchr("/?#", url.data[at]) == NULL) {
        at++;
    }
    return at + 1 < url.size ? span_after(url, at) : span_of("");
}

static inline bool url_is_cut(struct span url)
{
    return span_is(url_after_host(url), CUT_URL_MARK);
}

#endif
