/* server: HTTP on the client port, as the daemon sees it. web.h says how to write a route. */
#ifndef FRONTD_HTTP_WEB_SERVER_H
#define FRONTD_HTTP_WEB_SERVER_H

#include "frontd/http/web/web.h"

/* Check http.origins. Returns 0, or ERR_BAD_CONFIG with `problem`. */
int web_check(const struct settings *settings, struct buf *problem);
/* Serve the routes of these parts, the last of which is NULL. */
struct web *web_new(struct frontd *frontd, const struct web_part *const *parts);

/* Serve a new connection of a *foreign* port, which has only these routes. `state` becomes the
 * `part` of its calls. Its clients were written for another server. So they may send unknown
 * parameters, a token as their password, and any name in tls.names as Host. Errors are plain
 * text. */
void web_serve(struct session *session, const struct web_route *routes, void *state);
/* The item of `routes` that serves the call. */
const struct web_route *web_route_of(const struct web_call *call);

#endif
