/* monitor: see the header. Has the routes. Must never show more than readiness without a login. */
#include "frontd/amqp/monitor/monitor.h"

#include "frontd/amqp/monitor/private.h"
#include "frontd/http/web/server.h"

enum { OWN_LOGIN = WEB_NO_LOGIN | WEB_LATE_TOKEN }; /* see caller_log_in */

static const struct web_route routes[] = {
    {"GET", "/api/queues", lengths_begin, NULL, OWN_LOGIN},
    {"GET", "/api/queues/", lengths_begin, NULL, OWN_LOGIN},
    {"GET", "/api/queues//", lengths_begin, NULL, OWN_LOGIN}, /* Flower does not encode "/" */
    {"GET", "/api/queues/{vhost}", lengths_begin, NULL, OWN_LOGIN},
    {"GET", "/api/queues/{vhost}/", lengths_begin, NULL, OWN_LOGIN},
    {"GET", "/api/queues/{vhost}/{queue}", lengths_begin, NULL, OWN_LOGIN},
    {"GET", "/api/health/checks/alarms", probe_alarms, NULL, OWN_LOGIN},
    {"GET", "/api/health/checks/local-alarms", probe_local_alarms, NULL, OWN_LOGIN},
    {"GET", "/api/health/checks/virtual-hosts", probe_ready, NULL, WEB_PUBLIC},
    {"GET", "/api/health/checks/ready-to-serve-clients", probe_ready, NULL, WEB_PUBLIC},
    {0},
};

static void monitor_begin(void *state, struct session *session)
{
    web_serve(session, routes, state);
}

const struct gateway_module amqp_monitor_module = {
    .name = "amqp_monitor", .is_http = true, .start = probes_new, .begin = monitor_begin};
