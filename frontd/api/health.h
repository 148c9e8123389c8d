/* health: the route by which a load balancer asks whether this node can serve. */
#ifndef FRONTD_API_HEALTH_H
#define FRONTD_API_HEALTH_H

#include "frontd/web/web.h"

extern const struct web_part api_health;

#endif
