/* history: the numbers of the last hour, with which the dashboard's graphs begin. */
#ifndef FRONTD_HTTP_DASHBOARD_HISTORY_H
#define FRONTD_HTTP_DASHBOARD_HISTORY_H

#include "frontd/http/web/web.h"

/* Its routes are described in operate.json. */
extern const struct web_part history_part;

#endif
