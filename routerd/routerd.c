/* routerd: the router of ephemeral messages. This file has the configuration, the metrics and the
 * main function; serve.h and router.h serve the frontds. Stores nothing on disk: after a start, the
 * frontds register everything again. */

#include "common/base/err.h"
#include "common/daemon/daemon.h"
#include "common/run/log.h"

#include "routerd/router.h"
#include "routerd/serve.h"

struct settings {
    struct daemon_conf daemon;
    struct router_options router;
};

#define KEY(name, type, field, text, min, max, help)                                               \
    {                                                                                              \
        name, type, offsetof(struct settings, field), text, min, max, false, help                  \
    }

#define MIB (UINT64_C(1) << 20)

/* An answer with all subscriptions of an exchange (8 bytes each) must fit into a bus message of 68
 * MiB. */
enum { SUBSCRIPTIONS_MAX_HARD = 4000000 };

static const struct conf_key keys[] = {
    DAEMON_KEYS(struct settings, "/var/lib/railgun/routerd", "8472"),
    KEY("limits.subscriptions", CONF_NUMBER, router.subscriptions_max, "1000000", 1,
        SUBSCRIPTIONS_MAX_HARD, "Subscriptions in one exchange."),
    KEY("limits.exchanges", CONF_NUMBER, router.exchanges_max, "100000", 1, 10000000,
        "Exchanges with subscriptions."),
    KEY("limits.fanout", CONF_NUMBER, router.entities_max, "100000", 1, SUBSCRIPTIONS_MAX_HARD,
        "Receivers of one message: subscriptions without a group, and groups. A message with "
        "more receivers goes to nobody."),
    KEY("limits.names", CONF_NUMBER, router.names_max, "1000000", 1, 100000000,
        "Named response streams."),
    KEY("limits.held", CONF_SIZE, router.held_bytes_max, "64M", 64 << 10, 4096 * MIB,
        "Waiting lookups of one frontd. Above it, that frontd must ask again."),
    KEY("limits.outbound", CONF_SIZE, router.outbound_bytes_max, "128M", 72 * MIB, 4096 * MIB,
        "Data waiting to be sent to one frontd. Above it, its session is restarted."),
};

static const struct conf_table settings_table = {
    .daemon = "routerd",
    .keys = keys,
    .count = sizeof(keys) / sizeof(keys[0]),
    .size = sizeof(struct settings),
};

/* --- metrics --- */

static void put_metrics(void *ud, const struct metrics_out *out)
{
    const struct router *router = serve_router(ud);
    struct router_counts counts;
    router_count(router, &counts);
    metrics_put(out, "railgun_routes_ready", router_is_ready(router),
                "1 if all frontds have sent their subscriptions, otherwise 0.");
    metrics_put(out, "railgun_routes_subscriptions", counts.subscriptions, "Subscriptions.");
    metrics_put(out, "railgun_routes_matchers", counts.matchers,
                "Topic patterns of subscriptions.");
    metrics_put(out, "railgun_routes_groups", counts.groups, "Groups of subscriptions.");
    metrics_put(out, "railgun_routes_exchanges", counts.exchanges, "Exchanges with subscriptions.");
    metrics_put(out, "railgun_routes_names", counts.names, "Named response streams.");
    metrics_put(out, "railgun_routes_frontds", counts.frontds, "Connected frontds.");
    metrics_put(out, "railgun_routes_held", counts.held, "Lookups that wait for their answer.");
    metrics_put(out, "railgun_routes_held_bytes", counts.held_bytes, "Memory of waiting lookups.");
    metrics_put(out, "railgun_routes_outbound_bytes", counts.outbound_bytes,
                "Data that waits to be sent to frontds.");
    metrics_put(out, "railgun_routes_unconfirmed_frontds", counts.unconfirmed,
                "Frontds that wait for a confirmation.");
    metrics_put(out, "railgun_routes_lookups_total", counts.lookups, "Lookups of topics.");
    metrics_put(out, "railgun_routes_lookup_us_total", counts.lookup_us, "Time spent in lookups.");
    metrics_put(out, "railgun_routes_lookup_us_max", counts.lookup_us_max,
                "Longest lookup since the start.");
    metrics_put(out, "railgun_routes_subscribed_total", counts.subscribed, "Subscriptions added.");
    metrics_put(out, "railgun_routes_unsubscribed_total", counts.unsubscribed,
                "Subscriptions removed.");
    metrics_put(out, "railgun_routes_rejected_total", counts.rejected,
                "Subscriptions that were refused.");
    metrics_put(out, "railgun_routes_changes_total", counts.changes,
                "Changes of routes that were sent to frontds.");
    metrics_put(out, "railgun_routes_malformed_total", counts.malformed,
                "Invalid messages from frontds.");
    metrics_put(out, "railgun_routes_resets_total", counts.resets,
                "Sessions with frontds that were started again.");
    metrics_put(out, "railgun_routes_given_up_total", counts.given_up,
                "Sessions that routerd ended, because a frontd did not accept messages.");
}

/* --- the daemon --- */

static void routerd_on_ready(void *ud, const char *reason)
{
    struct daemon_context *context = ud;
    if (reason == NULL) {
        daemon_ready(context);
    } else {
        daemon_not_ready(context, reason);
    }
}

static void routerd_stop(void *ud)
{
    struct serve *serve = ud;
    serve_destroy(&serve);
}

static int routerd_start(struct daemon_context *context, void **ret_self)
{
    const struct settings *settings = (const struct settings *) daemon_values(context);
    struct serve_events events = {routerd_on_ready, context};
    struct bus *bus = daemon_bus(context);
    struct serve *serve =
        serve_new(daemon_loop(context), bus, settings->daemon.run_dir, &settings->router, &events);
    if (serve == NULL) {
        log_error("the run directory cannot be watched", "run_dir=\"%s\"",
                  settings->daemon.run_dir);
        return ERR_IO;
    }
    int result = bus_bind(bus);
    if (result != 0) {
        log_error("cannot bind the bus", "error=%s", err_name(result));
        serve_destroy(&serve);
        return result;
    }
    metrics_source(daemon_metrics(context), put_metrics, serve);
    *ret_self = serve;
    serve_start(serve);
    return 0;
}

int main(int argc, char **argv)
{
    static const struct daemon_program program = {
        .name = "routerd",
        .purpose = "Routes ephemeral messages: knows which clients subscribe to which topics.",
        .table = &settings_table,
        .start = routerd_start,
        .stop = routerd_stop,
        .handlers = {serve_on_up, serve_on_down, serve_on_message, serve_on_credit, NULL, NULL},
    };
    return daemon_main(argc, argv, &program);
}
