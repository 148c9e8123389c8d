/* exchange_info: the route that describes an exchange as `adminctl es info` does. */
#ifndef FRONTD_HTTP_DASHBOARD_EXCHANGE_INFO_H
#define FRONTD_HTTP_DASHBOARD_EXCHANGE_INFO_H

#include "frontd/http/web/web.h"

/* GET /v1/exchanges/info */
void get_exchange_info(struct web_call *call);

#endif
