/* pushd: posts the records of pushes to their receivers. This file has the configuration, the
 * metrics and the main function; push.h is one push. pushd is a client of its node's frontd, and
 * stores only what memory.h describes. */

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/run/log.h"
#include "common/run/networks.h"
#include "pushd/roster.h"

enum { DRAIN_LOOK_MS = 10, DRAIN_MS_MAX = 3000 };

#define AT(field) offsetof(struct settings, field)
static const struct conf_key keys[] = {
    DAEMON_KEYS(struct settings, "/var/lib/railgun/pushd", "8475"),
    {"push.enabled", CONF_BOOL, AT(is_enabled), "true", 0, 0, false,
     "Serve pushes. If false, this node posts nothing."},
    {"push.allow", CONF_STRING, AT(allow), "", 0, 4000, true,
     "Loopback, link-local and private addresses to which pushes may connect, such as "
     "10.1.0.0/16, fd00::7. A node that listens only on loopback also allows loopback."},
    {"push.ca_file", CONF_STRING, AT(ca_file), "", 0, 4000, true,
     "PEM file with the certificate authorities for https. Empty: those of the system."},
    {"push.timeout", CONF_DURATION, AT(timeout_ms), "30s", 100, 600000, true,
     "How long a request to a receiver may take."},
    {"push.connect_timeout", CONF_DURATION, AT(connect_timeout_ms), "10s", 100, 600000, true,
     "How much of that time DNS, connecting and the TLS handshake may take."},
    {"push.idle_interval", CONF_DURATION, AT(idle_interval_ms), "10s", 100, 86400000, true,
     "A push without new records posts an empty batch this often, to find a receiver that was set "
     "back. From 100 to 1,000 pushes, the interval grows to ten times this."},
    {"push.bodies_total", CONF_SIZE, AT(bodies_bytes_max), "192M", 1 << 16, UINT64_C(1) << 36, true,
     "While the bodies of all open requests are this large, records above 256 KiB wait."},
};

static const struct conf_table settings_table = {
    .daemon = "pushd",
    .keys = keys,
    .count = sizeof(keys) / sizeof(keys[0]),
    .size = sizeof(struct settings),
};

struct pushd {
    struct daemon_context *daemon;
    struct push_context context;
    struct roster *roster;
    bool has_problem;
    struct wheel_timer drain_timer;
    uint64_t drain_until_ms;
};

static int pushd_check(const void *values, struct buf *problem)
{
    if (!networks_are_valid(((const struct settings *) values)->allow)) {
        buf_append_text(problem, "push.allow: must be addresses or networks, such as 10.1.0.0/16, "
                                 "with commas between them; names are not possible");
        return ERR_BAD_CONFIG;
    }
    return 0;
}

static void put_metrics(void *ud, const struct metrics_out *out)
{
    metrics_put(out, "railgun_push_active", push_count_active(ud),
                "Pushes for which this pushd is the active member.");
    metrics_put(out, "railgun_push_failing", push_count_failing(ud),
                "Active pushes whose last request has failed.");
}

static void pushd_add_metrics(struct push_context *context, struct metrics *metrics)
{
    context->requests_total =
        metrics_counter(metrics, "railgun_push_requests_total", "Requests to receivers.");
    context->records_total = metrics_counter(metrics, "railgun_push_records_total",
                                             "Records that receivers have taken.");
    context->failures_total = metrics_counter(metrics, "railgun_push_failures_total",
                                              "Requests to receivers that have failed.");
    metrics_source(metrics, put_metrics, context);
}

static void pushd_on_problem(void *ud, const char *problem)
{
    struct pushd *self = ud;
    if (self->context.settings->is_enabled && self->has_problem != (problem[0] != '\0')) {
        self->has_problem = !self->has_problem;
        daemon_warn(self->daemon, problem);
    }
}

/* Wait a moment for open requests: a receiver without a position would get them twice. */
static void pushd_on_drain_timer(struct wheel_timer *timer, void *ud)
{
    struct pushd *self = ud;
    struct loop *loop = self->context.loop;
    if (posts_open_count(self->context.posts) == 0 || loop_now_ms(loop) >= self->drain_until_ms) {
        daemon_drained(self->daemon);
    } else {
        loop_timer_start(loop, timer, DRAIN_LOOK_MS);
    }
}

static void pushd_drain(void *ud)
{
    struct pushd *self = ud;
    self->context.is_draining = true;
    self->drain_until_ms = loop_now_ms(self->context.loop) + DRAIN_MS_MAX;
    loop_timer_start(self->context.loop, &self->drain_timer, 0);
}

static void pushd_stop(void *ud)
{
    struct pushd *self = ud;
    if (self == NULL) {
        return;
    }
    struct push_context *context = &self->context;
    wheel_cancel(loop_wheel(context->loop), &self->drain_timer);
    tasks_finish(context->tasks);
    clients_destroy(&context->clients);
    roster_destroy(&self->roster);
    push_free_all(context);
    posts_destroy(&context->posts);
    memory_destroy(&context->memory);
    tasks_destroy(&context->tasks);
    mem_free(self);
}

static int pushd_start(struct daemon_context *daemon, void **ret_self)
{
    const struct settings *settings = daemon_values(daemon);
    struct loop *loop = daemon_loop(daemon);
    int error = bus_bind(daemon_bus(daemon)); /* only to be asked for its status */
    struct tasks *tasks = error == 0 ? tasks_new(loop) : NULL;
    if (tasks == NULL) {
        error = error != 0 ? error : ERR_IO;
        log_error("pushd cannot start", "error=%s reason=\"%s\"", err_name(error),
                  err_reason(error));
        return error;
    }
    struct pushd *self = MEM_NEW(struct pushd);
    self->daemon = daemon;
    self->context = (struct push_context){.loop = loop,
                                          .settings = settings,
                                          .tasks = tasks,
                                          .clients = clients_new(settings->daemon.run_dir),
                                          .memory = memory_open(settings->daemon.data_dir),
                                          .posts = posts_new(loop, settings)};
    list_init(&self->context.pushes);
    wheel_timer_init(&self->drain_timer, pushd_on_drain_timer, self);
    pushd_add_metrics(&self->context, daemon_metrics(daemon));
    self->roster = roster_new(&self->context, pushd_on_problem, self);
    *ret_self = self;
    daemon_ready(daemon); /* if frontd is missing, that is frontd's problem */
    return 0;
}

int main(int argc, char **argv)
{
    static const struct daemon_program program = {
        .name = "pushd",
        .purpose = "Posts the records of pushes to applications.",
        .table = &settings_table,
        .check = pushd_check,
        .start = pushd_start,
        .drain = pushd_drain,
        .stop = pushd_stop,
    };
    return daemon_main(argc, argv, &program);
}
