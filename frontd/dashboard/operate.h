/* operate: the HTTP routes with which an operator looks at the cluster, and controls groups. */
#ifndef FRONTD_DASHBOARD_OPERATE_H
#define FRONTD_DASHBOARD_OPERATE_H

#include "frontd/web/web.h"

extern const struct web_part operate_part;

#endif
