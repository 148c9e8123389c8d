/* monitor: see the header. Has the routes. Must never show more than readiness without a login. */
#include "frontd/amqp/monitor/monitor.h"

#include "frontd/amqp/monitor/private.h"
#include "frontd/http/api/shared_status.h"
#include "frontd/http/web/server.h"

static void refuse_route(struct manage_call *call)
{
    manage_refuse(call, 501, "%s /api/%s" AMQP_UNSUPPORTED, call->route->method,
                  or_empty(web_param(call->web, "key")));
}

static void remove_absent_limit(struct manage_call *call)
{
    manage_respond(call, 204, NULL);
}

#define ROUTE(verb, where, ...)                                                                    \
    {                                                                                              \
        .method = (verb), .path = "/api/" where, .run = __VA_ARGS__                                \
    }
#define GET(where, ...)    ROUTE("GET", where, __VA_ARGS__)
#define PUT(where, ...)    ROUTE("PUT", where, __VA_ARGS__)
#define POST(where, ...)   ROUTE("POST", where, __VA_ARGS__)
#define DELETE(where, ...) ROUTE("DELETE", where, __VA_ARGS__)

/* The first route that fits is taken. Each also serves its path with a slash at the end. */
static const struct manage_route routes[] = {
    GET("overview", overview_get),
    GET("whoami", whoami_get),
    GET("cluster-name", cluster_name_get),
    GET("feature-flags", listing_of_cluster, feature_flags_source),
    GET("nodes", listing_of_cluster, nodes_source, ACCESS_OPERATE),
    GET("nodes/{NAME}", listing_of_one, nodes_source, ACCESS_OPERATE),

    GET("aliveness-test/{VHOST}", probe_ready),
    GET("healthchecks/node", probe_ready, .flags = MANAGE_PUBLIC),
    GET("health/checks/virtual-hosts", probe_ready, .flags = MANAGE_PUBLIC),
    GET("health/checks/ready-to-serve-clients", probe_ready, .flags = MANAGE_PUBLIC),
    GET("health/checks/is-in-service", probe_ready, .flags = MANAGE_PUBLIC),
    GET("health/checks/metadata-store/initialized", probe_ready, .flags = MANAGE_PUBLIC),
    GET("health/checks/alarms", probe_alarms, .flags = MANAGE_PROBE),
    GET("health/checks/local-alarms", probe_local_alarms, .flags = MANAGE_PROBE),
    GET("health/checks/port-listener/{PORT}", probe_listener, .flags = MANAGE_PROBE),
    GET("health/checks/protocol-listener/{PROTOCOL}", probe_listener, .flags = MANAGE_PROBE),

    GET("vhosts", listing_of_vhosts, vhosts_source),
    GET("vhosts/{VHOST}", listing_of_one, vhosts_source),
    PUT("vhosts/{VHOST}", vhost_put, NULL, ACCESS_OPERATE, MANAGE_ANY_VHOST),
    DELETE("vhosts/{VHOST}", vhost_delete, NULL, ACCESS_OPERATE),

    GET("queues", listing_of_vhosts, queues_source),
    GET("queues//", listing_of_cluster, queues_source), /* Flower does not encode "/" */
    GET("queues/detailed", listing_of_vhosts, queues_source),
    GET("queues/{VHOST}", listing_of_vhosts, queues_source),
    GET("queues/{VHOST}/{NAME}", listing_of_one, queues_source),
    PUT("queues/{VHOST}/{NAME}", queue_put),
    DELETE("queues/{VHOST}/{NAME}", queue_delete),
    DELETE("queues/{VHOST}/{NAME}/contents", queue_purge),
    POST("queues/{VHOST}/{NAME}/get", queue_get_messages, .flags = MANAGE_TAKES),
    GET("consumers", listing_of_vhosts, consumers_source),
    GET("consumers/{VHOST}", listing_of_vhosts, consumers_source),

    GET("exchanges", listing_of_vhosts, exchanges_source),
    GET("exchanges/{VHOST}", listing_of_vhosts, exchanges_source),
    GET("exchanges/{VHOST}/{NAME}", listing_of_one, exchanges_source),
    PUT("exchanges/{VHOST}/{NAME}", exchange_put),
    DELETE("exchanges/{VHOST}/{NAME}", exchange_delete),
    POST("exchanges/{VHOST}/{NAME}/publish", exchange_publish),
    POST("exchanges/{VHOST}//publish", exchange_publish),

    GET("bindings", listing_of_vhosts, bindings_source),
    GET("bindings/{VHOST}", listing_of_vhosts, bindings_source),
    GET("queues/{VHOST}/{QUEUE}/bindings", listing_of_vhosts, bindings_source),
    GET("exchanges/{VHOST}/{SOURCE}/bindings/source", listing_of_vhosts, bindings_source),
    GET("exchanges/{VHOST}/{EXCHANGE}/bindings/destination", listing_of_vhosts, bindings_source),
    GET("bindings/{VHOST}/e/{SOURCE}/q/{QUEUE}", listing_of_vhosts, bindings_source),
    GET("bindings/{VHOST}/e/{SOURCE}/e/{EXCHANGE}", listing_of_vhosts, bindings_source),
    POST("bindings/{VHOST}/e/{SOURCE}/q/{QUEUE}", binding_post),
    POST("bindings/{VHOST}/e/{SOURCE}/e/{EXCHANGE}", binding_post),
    GET("bindings/{VHOST}/e/{SOURCE}/q/{QUEUE}/{PROPERTIES}", listing_of_one, bindings_source),
    GET("bindings/{VHOST}/e/{SOURCE}/e/{EXCHANGE}/{PROPERTIES}", listing_of_one, bindings_source),
    DELETE("bindings/{VHOST}/e/{SOURCE}/q/{QUEUE}/{PROPERTIES}", binding_delete),
    DELETE("bindings/{VHOST}/e/{SOURCE}/e/{EXCHANGE}/{PROPERTIES}", binding_delete),

    GET("policies", listing_of_vhosts, policies_source),
    GET("policies/{VHOST}", listing_of_vhosts, policies_source),
    GET("policies/{VHOST}/{NAME}", listing_of_one, policies_source),
    PUT("policies/{VHOST}/{NAME}", policy_put, NULL, ACCESS_OPERATE),
    DELETE("policies/{VHOST}/{NAME}", policy_delete, NULL, ACCESS_OPERATE),

    GET("operator-policies", listing_of_vhosts, operator_policies_source),
    GET("operator-policies/{VHOST}", listing_of_vhosts, operator_policies_source),
    GET("operator-policies/{VHOST}/{NAME}", listing_of_one, operator_policies_source),
    PUT("operator-policies/{VHOST}/{NAME}", policy_put, NULL, ACCESS_OPERATE, MANAGE_OPERATORS),
    DELETE("operator-policies/{VHOST}/{NAME}", policy_delete, NULL, ACCESS_OPERATE,
           MANAGE_OPERATORS),

    GET("users/without-permissions", listing_of_cluster, users_without_rights_source, ACCESS_ROOT),
    GET("users", listing_of_cluster, users_source, ACCESS_ROOT),
    GET("users/{USER}", listing_of_one, users_source, ACCESS_ROOT),
    PUT("users/{USER}", user_put, NULL, ACCESS_ROOT),
    DELETE("users/{USER}", user_delete, NULL, ACCESS_ROOT),
    GET("permissions", listing_of_cluster, permissions_source, ACCESS_ROOT),
    GET("users/{USER}/permissions", listing_of_cluster, permissions_source, ACCESS_ROOT),
    GET("vhosts/{VHOST}/permissions", listing_of_cluster, permissions_source, ACCESS_ROOT),
    GET("permissions/{VHOST}/{USER}", listing_of_one, permissions_source, ACCESS_ROOT),
    PUT("permissions/{VHOST}/{USER}", permission_put, NULL, ACCESS_OPERATE), /* see there */
    DELETE("permissions/{VHOST}/{USER}", permission_delete, NULL, ACCESS_ROOT),

    GET("connections", listing_of_cluster, connections_source),
    GET("vhosts/{VHOST}/connections", listing_of_cluster, connections_source),
    GET("connections/username/{USER}", listing_of_cluster, connections_source),
    GET("connections/{NAME}", listing_of_one, connections_source),
    DELETE("connections/username/{USER}", connections_of_user_delete, NULL, ACCESS_OPERATE),
    DELETE("connections/{NAME}", connection_delete, NULL, ACCESS_OPERATE),

    GET("definitions", listing_of_definitions, NULL, ACCESS_OPERATE),
    GET("definitions/{VHOST}", listing_of_definitions, NULL, ACCESS_OPERATE),
    POST("definitions", definitions_post, NULL, ACCESS_OPERATE, MANAGE_LARGE_BODY),
    POST("definitions/{VHOST}", definitions_post, NULL, ACCESS_OPERATE, MANAGE_LARGE_BODY),

    /* Tools that compare a whole broker with a file read these lists, too. */
    GET("parameters", listing_of_cluster, empty_source),
    GET("global-parameters", listing_of_cluster, empty_source),
    GET("topic-permissions", listing_of_cluster, empty_source),
    GET("vhost-limits", listing_of_cluster, empty_source),
    GET("user-limits", listing_of_cluster, empty_source),
    GET("parameters/{COMPONENT}", listing_of_cluster, empty_source),
    GET("parameters/{COMPONENT}/{VHOST}", listing_of_cluster, empty_source),
    GET("users/{USER}/topic-permissions", listing_of_cluster, empty_source),
    GET("vhosts/{VHOST}/topic-permissions", listing_of_cluster, empty_source),
    GET("vhost-limits/{VHOST}", listing_of_cluster, empty_source),
    GET("user-limits/{USER}", listing_of_cluster, empty_source),
    DELETE("vhost-limits/{VHOST}/{NAME}", remove_absent_limit, NULL, ACCESS_OPERATE),
    DELETE("user-limits/{USER}/{NAME}", remove_absent_limit, NULL, ACCESS_OPERATE),

    GET("{key}", refuse_route, .flags = MANAGE_PUBLIC),
    PUT("{key}", refuse_route, .flags = MANAGE_PUBLIC),
    POST("{key}", refuse_route, .flags = MANAGE_PUBLIC),
    DELETE("{key}", refuse_route, .flags = MANAGE_PUBLIC),
};
enum { ROUTE_COUNT = sizeof(routes) / sizeof(routes[0]), FORMS = 2 };

static void route_start(struct web_call *call)
{
    const struct monitor *self = call->part;
    manage_begin(call, &routes[(web_route_of(call) - self->web_routes) / FORMS]);
}

static void *monitor_start(struct frontd *frontd, struct owner *owner)
{
    struct monitor *self = OWNER_NEW(owner, struct monitor);
    self->status = shared_status_new(frontd, owner);
    self->rates = rates_new(frontd);
    self->web_routes =
        owner_memory(owner, MEM_NEW_ARRAY((size_t) FORMS * ROUTE_COUNT + 1, struct web_route));
    for (size_t i = 0; i < ROUTE_COUNT; i++) {
        const struct manage_route *route = &routes[i];
        struct web_route *forms = &self->web_routes[FORMS * i];
        LOCAL_BUF(with_slash);
        unsigned flags =
            ((route->flags & MANAGE_PUBLIC) != 0 ? WEB_PUBLIC : WEB_NO_LOGIN | WEB_LATE_TOKEN) |
            (strcmp(route->method, "GET") != 0 ? WEB_BODY_IN_PIECES : 0);
        buf_printf(&with_slash, "%s/", route->path);
        forms[0] = forms[1] =
            (struct web_route){route->method, route->path, route_start, NULL, flags};
        forms[1].path = owner_memory(owner, mem_strdup(buf_text(&with_slash)));
    }
    return self;
}

static void monitor_begin(void *state, struct session *session)
{
    const struct monitor *self = state;
    web_serve(session, self->web_routes, state);
}

const struct gateway_module amqp_monitor_module = {
    .name = "amqp_monitor", .is_http = true, .start = monitor_start, .begin = monitor_begin};
