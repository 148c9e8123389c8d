/* mirror_remarks: the route that has the remarks of `adminctl mirror info`. */
#ifndef FRONTD_HTTP_DASHBOARD_MIRROR_REMARKS_H
#define FRONTD_HTTP_DASHBOARD_MIRROR_REMARKS_H

#include "frontd/http/web/web.h"

/* GET /v1/mirrors/{mirror}/remarks */
void get_mirror_remarks(struct web_call *call);

#endif
