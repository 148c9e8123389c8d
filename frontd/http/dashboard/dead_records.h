/* dead_records: the route that lists dead letters as `adminctl dlq ls` does, with their records. */
#ifndef FRONTD_HTTP_DASHBOARD_DEAD_RECORDS_H
#define FRONTD_HTTP_DASHBOARD_DEAD_RECORDS_H

#include "frontd/http/web/web.h"

/* GET /v1/streams/{stream}/groups/{group}/dead-letters/records */
void get_dead_records(struct web_call *call);

#endif
