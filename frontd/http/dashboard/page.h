/* page: serves the dashboard. Its files are in the folder `page`, and are built into frontd. */
#ifndef FRONTD_HTTP_DASHBOARD_PAGE_H
#define FRONTD_HTTP_DASHBOARD_PAGE_H

#include "common/http/http.h"

#include "frontd/http/web/web.h"

extern const struct web_part page_part;

/* Let `/` of the monitoring port lead to the dashboard. */
void page_forward(struct http *http, struct frontd *frontd);

#endif
