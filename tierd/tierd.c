/* tierd: transfers objects between logd and the store, which is a folder or a bucket that speaks
 * S3. This file has the configuration, the metrics and the main function; serve.h answers logd.
 * tierd has no keys: it sees only encrypted objects. Stores nothing on the node's own disk. */

#include "common/base/err.h"
#include "common/daemon/daemon.h"
#include "common/run/log.h"
#include "common/wire/bus.pb-c.h"
#include "tierd/follow.h"
#include "tierd/serve.h"

struct settings {
    struct daemon_conf daemon;
};

static const struct conf_key keys[] = {
    DAEMON_KEYS(struct settings, "/var/lib/railgun/tierd", "8474"),
};

static const struct conf_table settings_table = {
    .daemon = "tierd",
    .keys = keys,
    .count = sizeof(keys) / sizeof(keys[0]),
    .size = sizeof(struct settings),
};

struct tierd {
    struct owner *owner;
    struct daemon_context *context;
    struct serve *serve;
    struct follow *follow;
};

/* --- metrics --- */

static void put_metrics(void *ud, const struct metrics_out *out)
{
    const struct tierd *self = ud;
    struct serve_counts counts;
    serve_count(self->serve, &counts);
    metrics_put(out, "railgun_store_puts_total", counts.puts, "Objects written to the store.");
    metrics_put(out, "railgun_store_gets_total", counts.gets,
                "Objects, or parts of them, read from the store.");
    metrics_put(out, "railgun_store_lists_total", counts.lists,
                "Lists of objects read from the store.");
    metrics_put(out, "railgun_store_deletes_total", counts.deletes,
                "Objects deleted from the store.");
    metrics_put(out, "railgun_store_failed_total", counts.failed,
                "Requests to the store that failed, after all tries.");
    metrics_put(out, "railgun_store_sent_bytes_total", counts.sent_bytes,
                "Bytes of objects written to the store.");
    metrics_put(out, "railgun_store_received_bytes_total", counts.received_bytes,
                "Bytes of objects read from the store.");
    metrics_put(out, "railgun_store_waiting", counts.waiting,
                "Requests to the store that are not finished.");
    metrics_put(out, "railgun_store_failing", counts.failing,
                "1 if the object store does not work.");
    metrics_put(out, "railgun_store_cache_hits_total", counts.cache_hits,
                "Parts of objects that were read from the cache.");
    metrics_put(out, "railgun_store_cache_misses_total", counts.cache_misses,
                "Parts of objects that the cache did not have.");
    metrics_put(out, "railgun_store_cache_failing", counts.cache_failing,
                "1 if the cache in front of the object store does not work.");
}

/* --- the daemon --- */

static void tierd_on_state(void *ud, const char *problem)
{
    struct tierd *self = ud;
    daemon_ready(self->context); /* it has the address of the store */
    daemon_warn(self->context, problem);
}

static void tierd_on_up(void *ud, struct bus_link *link)
{
    struct tierd *self = ud;
    serve_on_up(self->serve, link);
    follow_on_up(self->follow, link);
}

static void tierd_on_down(void *ud, struct bus_link *link)
{
    (void) link;
    serve_on_down(((struct tierd *) ud)->serve);
}

static void tierd_on_message(void *ud, struct bus_link *link, struct bus_message *message)
{
    struct tierd *self = ud;
    if (message->type == RAILGUN__BUS_TYPE__BUS_CATALOG_STORE && !message->is_request) {
        follow_ask(self->follow);
    } else {
        serve_on_message(self->serve, link, message);
    }
}

static void tierd_on_drained(void *ud)
{
    daemon_drained(((struct tierd *) ud)->context);
}

static void tierd_drain(void *ud)
{
    serve_drain(((struct tierd *) ud)->serve, tierd_on_drained, ud);
}

static void tierd_stop(void *ud)
{
    struct tierd *self = ud;
    if (self != NULL) {
        owner_destroy(&self->owner);
    }
}

static int tierd_start(struct daemon_context *context, void **ret_self)
{
    struct owner *owner = owner_new(daemon_loop(context));
    struct tierd *self = OWNER_NEW(owner, struct tierd);
    struct bus *bus = daemon_bus(context);
    self->owner = owner;
    self->context = context;
    self->serve = serve_new(owner, daemon_loop(context), bus, tierd_on_state, self);
    int error = self->serve != NULL ? bus_bind(bus) : ERR_IO;
    if (error != 0) {
        log_error("tierd cannot start", "error=%s reason=\"%s\"", err_name(error),
                  err_reason(error));
        tierd_stop(self);
        return error;
    }
    metrics_source(daemon_metrics(self->context), put_metrics, self);
    *ret_self = self;
    self->follow = follow_new(owner, daemon_loop(context), bus, self->serve);
    daemon_not_ready(context, "waiting for the address of the store from raftd");
    return 0;
}

int main(int argc, char **argv)
{
    static const struct daemon_program program = {
        .name = "tierd",
        .purpose = "Transfers old records to and from the object store.",
        .table = &settings_table,
        .start = tierd_start,
        .drain = tierd_drain,
        .stop = tierd_stop,
        .handlers = {.on_up = tierd_on_up,
                     .on_down = tierd_on_down,
                     .on_message = tierd_on_message},
    };
    return daemon_main(argc, argv, &program);
}
