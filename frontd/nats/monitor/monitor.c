/* monitor: see the header. Has the routes. Must never show more than health without a login. */
#include "frontd/nats/monitor/monitor.h"

#include "common/base/clock.h"

#include "frontd/nats/monitor/private.h"
#include "frontd/http/web/server.h"

static void index_page(struct web_call *call)
{
    web_respond(call, 200, "text/html",
                span_of("<!DOCTYPE html><title>Railgun: NATS monitoring</title>\n"
                        "<a href=healthz>Health</a> <a href=varz>Server</a>\n"
                        "<a href=connz>Connections</a> <a href=jsz>JetStream</a>\n"));
}

/* There are no leaf nodes, and no gateways to other clusters. */
static void leafz(struct web_call *call)
{
    LOCAL_PAGE(out);
    json_put_number(&out, "leafnodes", 0);
    json_put_value(&out, "leafs", span_of("[]"));
    page_send(call, &out);
}

static void gatewayz(struct web_call *call)
{
    LOCAL_PAGE(out);
    json_put_value(&out, "outbound_gateways", span_of("{}"));
    json_put_value(&out, "inbound_gateways", span_of("{}"));
    page_send(call, &out);
}

static const struct web_route routes[] = {
    {"GET", "/", index_page, NULL, WEB_PUBLIC},
    {"GET", "/healthz", monitor_healthz_of_stream, "account stream consumer", WEB_BY_QUERY},
    {"GET", "/healthz", monitor_healthz, NULL, WEB_PUBLIC},
    {"OPTIONS", "/healthz", monitor_healthz, NULL, WEB_PUBLIC}, /* for HAProxy */
    {"GET", "/varz", monitor_varz, NULL, 0},
    {"GET", "/jsz", monitor_jsz, NULL, 0},
    {"GET", "/routez", monitor_routez, NULL, 0},
    {"GET", "/connz", monitor_connz, NULL, 0},
    {"GET", "/subsz", monitor_subsz, NULL, 0},
    {"GET", "/subscriptionsz", monitor_subsz, NULL, 0},
    {"GET", "/accountz", monitor_accountz, NULL, 0},
    {"GET", "/accstatz", monitor_accstatz, NULL, 0},
    {"GET", "/leafz", leafz, NULL, 0},
    {"GET", "/gatewayz", gatewayz, NULL, 0},
    {0},
};

static void monitor_begin(void *state, struct session *session)
{
    web_serve(session, routes, state);
}

static void *monitor_start(struct frontd *frontd, struct owner *owner)
{
    struct monitor *self = OWNER_NEW(owner, struct monitor);
    self->status = shared_status_new(frontd, owner);
    self->frontd = frontd;
    self->start_us = clock_real_us();
    self->sampled_us = clock_now_us();
    return self;
}

const struct gateway_module nats_monitor_module = {
    .name = "nats_monitor", .is_http = true, .start = monitor_start, .begin = monitor_begin};
