/* Metrics and health over HTTP, as a monitoring system asks for them. */
#include "tests/lib/test.h"
#include "tests/system/lib/node.h"
#include "tests/system/lib/process.h"
#include "tests/system/lib/web.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { OK = 200, FORBIDDEN = 403, UNAVAILABLE = 503, MANY = 200, A_TIME = 1000000000 };

static const enum node_daemon daemons[] = {NODE_RAFTD, NODE_LOGD, NODE_ROUTERD, NODE_FRONTD};

/* Check the metrics with Prometheus's own checker, if it is installed. */
static void check_with_promtool(const char *metrics)
{
    struct process said = {0};
    if (access("/usr/bin/promtool", X_OK) != 0) {
        (void) printf("promtool is missing: only our own checks run\n");
        return;
    }
    int code = process_run(
        &said, 30, (const char *const[]){"/usr/bin/promtool", "check", "metrics", NULL}, metrics);
    ck_assert_msg(code == 0, "promtool: %s%s", buf_text(&said.out), buf_text(&said.err));
    process_release(&said);
}

/* A metric without a help text shows its name instead. */
static void check_help(const char *metrics)
{
    char name[200];
    char help[200];
    unsigned count = 0;
    for (const char *line = metrics; (line = strstr(line, "# HELP ")) != NULL; line++) {
        ck_assert_int_eq(sscanf(line, "# HELP %199s %199s", name, help), 2);
        ck_assert_msg(strncmp(help, "railgun_", 8) != 0, "%s: say what it means", help);
        count++;
    }
    ck_assert_uint_gt(count, 10);
}

static uint64_t value_of(const char *metrics, const char *name)
{
    char line[200];
    (void) snprintf(line, sizeof(line), "\n%s ", name);
    const char *found = strstr(metrics, line);
    ck_assert_msg(found != NULL, "%s is missing", name);
    return strtoull(found + strlen(line), NULL, 10);
}

TEST_WITHIN(every_daemon_shows_its_metrics_and_health, 120)
{
    struct node *node = node_new();
    struct buf text = {0};
    node_start_all(node);
    for (size_t i = 0; i < sizeof(daemons) / sizeof(daemons[0]); i++) {
        ck_assert_int_eq(web_get(node, daemons[i], "/metrics", &text), OK);
        check_help(buf_text(&text));
        check_with_promtool(buf_text(&text));
        ck_assert(strstr(buf_text(&text), "\nrailgun_ready 1\n") != NULL);
        ck_assert_uint_gt(value_of(buf_text(&text), "railgun_start_time_seconds"), A_TIME);
        if (daemons[i] == NODE_LOGD) {
            uint64_t free_bytes = value_of(buf_text(&text), "railgun_disk_free_bytes");
            ck_assert_uint_gt(free_bytes, 0);
            ck_assert_uint_ge(value_of(buf_text(&text), "railgun_disk_size_bytes"), free_bytes);
        }
        ck_assert_int_eq(web_get(node, daemons[i], "/livez", &text), OK);
        ck_assert_int_eq(web_get(node, daemons[i], "/readyz", &text), OK);
        ck_assert_int_eq(web_get(node, daemons[i], "/healthz?verbose", &text), OK);
        ck_assert(strstr(buf_text(&text), "\"state\": \"ready\"") != NULL);
        ck_assert(strstr(buf_text(&text), node_daemon_name(daemons[i])) != NULL);
    }
    buf_release(&text);
    node_destroy(&node);
}

TEST_WITHIN(without_raftd_the_others_stay_alive, 120)
{
    struct node *node = node_new();
    struct buf text = {0};
    node_start(node, NODE_FRONTD);
    ck_assert(WAIT_FOR(web_get(node, NODE_FRONTD, "/livez", &text) == OK, 60));
    ck_assert_int_eq(web_get(node, NODE_FRONTD, "/readyz", &text), UNAVAILABLE);
    ck_assert(strstr(buf_text(&text), "waiting for the catalogue") != NULL);
    ck_assert_int_eq(web_get(node, NODE_FRONTD, "/metrics", &text), OK);
    ck_assert(strstr(buf_text(&text), "\nrailgun_ready 0\n") != NULL);
    node_start(node, NODE_RAFTD);
    node_start(node, NODE_LOGD);
    node_start(node, NODE_ROUTERD);
    node_wait_ready(node, NODE_FRONTD, 60);
    ck_assert_int_eq(web_get(node, NODE_FRONTD, "/readyz", &text), OK);
    node_wait_ready(node, NODE_LOGD, 60);
    node_wait_ready(node, NODE_ROUTERD, 60);
    node_kill(node, NODE_RAFTD);
    ck_assert_int_eq(web_get(node, NODE_FRONTD, "/livez", &text), OK);
    ck_assert_int_eq(web_get(node, NODE_LOGD, "/livez", &text), OK);
    ck_assert_int_eq(web_get(node, NODE_ROUTERD, "/livez", &text), OK);
    buf_release(&text);
    node_destroy(&node);
}

/* Create more streams than fit into one part of the answer. */
TEST_WITHIN(lag_and_size_are_shown_for_each_group_and_stream, 180)
{
    struct node *node = node_new();
    struct process said = {0};
    struct buf text = {0};
    node_start_all(node);
    ck_assert_int_eq(
        node_shell(node, &said,
                   "for i in $(seq 200); do echo \"{ name = \\\"s.$i\\\"; },\"; done | "
                   "sed '1i streams = (' | sed '$s/,$/);/' > $D/many.conf && "
                   "$A stream ensure -f $D/many.conf > /dev/null && "
                   "seq 9 | $A pub s.7 && $A consume s.7 -g shop -n 4"),
        0);
    ck_assert(
        WAIT_FOR(web_get(node, NODE_LOGD, "/metrics/detailed", &text) == OK &&
                     strstr(buf_text(&text),
                            "railgun_group_lag_records{stream=\"s.7\",group=\"shop\"} 5\n") != NULL,
                 60));
    const char *all = buf_text(&text);
    ck_assert(strstr(all, "railgun_stream_records{stream=\"s.7\"} 9\n") != NULL);
    unsigned count = 0;
    for (const char *at = all; (at = strstr(at, "railgun_stream_bytes{")) != NULL; at++) {
        count++;
    }
    ck_assert_uint_eq(count, MANY);
    check_with_promtool(all);
    process_release(&said);
    buf_release(&text);
    node_destroy(&node);
}

TEST_WITHIN(http_can_be_off_and_its_address_is_checked, 120)
{
    struct node *node = node_new();
    struct process said = {0};
    struct buf text = {0};
    char path[4096];
    node_set(node, NODE_RAFTD, "http.enabled=false");
    node_start(node, NODE_RAFTD);
    node_wait_ready(node, NODE_RAFTD, 60);
    ck_assert_int_eq(web_get(node, NODE_RAFTD, "/livez", &text), 0);
    const char *const words[] = {program_path("bin/raftd", path), "--check-config", "--set",
                                 "http.address=here", NULL};
    ck_assert_int_eq(process_run(&said, 30, words, NULL), 2);
    ck_assert(process_complained(&said, "http.address"));
    process_release(&said);
    buf_release(&text);
    node_destroy(&node);
}
