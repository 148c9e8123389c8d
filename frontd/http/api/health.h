/* health: the route by which a load balancer asks whether this node can serve. */
#ifndef FRONTD_HTTP_API_HEALTH_H
#define FRONTD_HTTP_API_HEALTH_H

#include "frontd/http/web/web.h"

extern const struct web_part api_health;

/* Why a client on another machine is better off at another node; NULL: it is not. */
const char *api_health_problem(const struct frontd *frontd);

#endif
