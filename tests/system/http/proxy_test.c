/* HTTP behind proxies, and input as common clients send it. The clients are in proxy_cases.py and
 * proxy_check.py. */
#include <stdlib.h>
#include <unistd.h>

#include "tests/lib/test.h"
#include "tests/system/lib/ctl.h"

enum { LONG = 240 };

#define PYTHON  "/usr/bin/python3", "-B"
#define UNSHARE "/usr/bin/unshare", "-rnmpf", "--kill-child", "--mount-proc"

static void run_with(struct node *node, const char *const *command)
{
    struct process said CLOSED_BY(process_release) = {0};
    char path[4096];
    ck_assert_int_eq(setenv("NODE", node_path(node, "", path), 1), 0);
    ck_assert_int_eq(setenv("ADMINCTL", program_path("bin/adminctl", path), 1), 0);
    ck_assert_msg(process_run(&said, LONG, command, NULL) == 0, "%.3000s", buf_text(&said.err));
}

static void run_case(struct node *node, const char *name)
{
    run_with(node, WORDS(PYTHON, "tests/system/http/proxy_cases.py", name));
    node_down(&node);
}

/* For a case that kills a daemon. */
static void run_fatal_case(enum node_daemon daemon, const char *name)
{
    int status = 0;
    struct node *node = NODE_UP();
    run_with(node, WORDS(PYTHON, "tests/system/http/proxy_cases.py", name));
    ck_assert(node_wait_end(node, daemon, LONG, &status));
    node_down(&node);
}

TEST_WITHIN(the_manuals_nginx_and_haproxy_serve_three_nodes_on_other_machines, LONG)
{
    struct process said CLOSED_BY(process_release) = {0};
    if (access("/usr/sbin/nginx", X_OK) != 0 || access("/usr/sbin/haproxy", X_OK) != 0) {
        test_skip("needs nginx and haproxy");
    } else if (process_run(&said, LONG, WORDS(UNSHARE, "ip", "link", "add", "type", "veth"),
                           NULL) != 0) {
        test_skip("no network of its own");
    } else {
        struct node *node = node_new();
        run_with(node, WORDS(UNSHARE, PYTHON, "tests/system/http/proxy_check.py"));
        node_destroy(&node);
    }
}

TEST_WITHIN(http_viewers_leave_room_for_publishers_and_each_limit_has_a_status, LONG)
{
    run_case(NODE_UP("frontd limits.connections=12", "frontd limits.loopback_connections=3"),
             "viewers");
    run_case(NODE_UP(), "viewers_in_quota");
}

TEST_WITHIN(http_counts_and_logs_the_clients_of_a_trusted_proxy_which_is_never_local, LONG)
{
    run_case(NODE_UP("frontd listen.trusted_proxies=10.0.0.0/8, 127.0.0.2",
                     "frontd limits.connections_per_address=3",
                     "frontd limits.loopback_connections=3"),
             "trusted");
}

TEST_WITHIN(http_1_0_reads_that_break_off_end_with_a_reset, LONG)
{
    run_fatal_case(NODE_FRONTD, "old_protocol");
}

TEST_WITHIN(http_health_fails_without_logd, LONG)
{
    run_fatal_case(NODE_LOGD, "health");
}

TEST_WITHIN(http_honours_or_refuses_each_condition, LONG)
{
    run_case(NODE_UP(), "conditions");
}

TEST_WITHIN(http_takes_latin_1_zones_an_event_id_in_the_url_and_tls_1_2, LONG)
{
    run_case(NODE_UP(), "clients");
}

TEST_WITHIN(http_bodies_are_described_by_openapi_with_every_field, LONG)
{
    struct node *node = NODE_UP();
    run_with(node, WORDS(PYTHON, "tests/system/http/openapi_bodies.py"));
    node_down(&node);
}

TEST_WITHIN(http_expands_compressed_bodies_within_limits, LONG)
{
    run_case(NODE_UP(), "compressed");
}
