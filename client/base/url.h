/* url: parses connection strings: railgun://TOKEN@HOST:PORT/?ca=PIN&namespace=NAME. Nothing in them
 * is escaped. */
#ifndef CLIENT_BASE_URL_H
#define CLIENT_BASE_URL_H

#include <stdbool.h>

#include "common/base/span.h"

enum { URL_SIZE_MAX = 16 << 10 }; /* an issuer's token may list many groups */

/* Parts of the text; empty: missing. */
struct url {
    struct span token;
    struct span hosts; /* host:port[,host:port...] */
    struct span ca;
    struct span namespace_;
    bool is_listed; /* order=listed: the hosts are tried in their order */
};

/* Does it look like a connection string? Then never print it: it may have a token. */
bool url_is(struct span text);
/* Returns 0, or ERR_USAGE with *ret_problem, which says what is wrong without repeating any part of
 * the text. */
int url_parse(struct span text, struct url *ret_url, const char **ret_problem);

#endif
