/* dashboard: the JSON below /api of the monitoring port, which scripts read; the page itself uses
 * the client port. It can also pause and resume groups and replay dead letters, but removes
 * nothing. It sends all requests through client connections of its own, so it may do what
 * listen.local allows, and only for the accounts that need no token. */
#ifndef FRONTD_HTTP_DASHBOARD_DASHBOARD_H
#define FRONTD_HTTP_DASHBOARD_DASHBOARD_H

struct frontd;
struct dashboard;

/* Returns NULL if HTTP is off. */
struct dashboard *dashboard_new(struct frontd *frontd);
/* Answers open requests. Accepts NULL. */
void dashboard_destroy(struct dashboard **self);

#endif
