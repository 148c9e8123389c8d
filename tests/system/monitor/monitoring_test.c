/* The files in monitoring/: the alerts fire when they should, and the daemons print every metric
 * that the files name. */
#include <ctype.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "tests/lib/test.h"
#include "tests/system/lib/node.h"
#include "tests/system/lib/process.h"
#include "tests/system/lib/web.h"

enum { OK = 200, NAME_BYTES = 128 };

static const char promtool[] = "/usr/bin/promtool";

static void run(const char *const *words)
{
    struct process said = {0};
    int code = process_run(&said, 60, words, NULL);
    ck_assert_msg(code == 0, "%s%s", buf_text(&said.out), buf_text(&said.err));
    process_release(&said);
}

TEST_WITHIN(each_alert_fires_when_it_should, 180)
{
    if (access(promtool, X_OK) != 0) {
        test_skip("promtool is missing (Debian package prometheus)");
        return;
    }
    run((const char *const[]){promtool, "check", "config", "monitoring/prometheus.yml", NULL});
    run((const char *const[]){promtool, "check", "rules", "monitoring/alerts.yml", NULL});
    run((const char *const[]){promtool, "test", "rules", "tests/system/monitor/alerts_test.yml",
                              NULL});
}

/* Every railgun_... in the file must begin a line of `metrics`. */
static void check_names(const char *path, const char *metrics)
{
    static char text[64 << 10];
    FILE *file = fopen(path, "r");
    ck_assert_msg(file != NULL, "%s cannot be opened", path);
    size_t size = fread(text, 1, sizeof(text) - 1, file);
    (void) fclose(file);
    ck_assert_uint_lt(size, sizeof(text) - 1);
    text[size] = '\0';
    unsigned count = 0;
    for (const char *at = text; (at = strstr(at, "railgun_")) != NULL; count++) {
        size_t name_size = 0;
        while (isalnum((unsigned char) at[name_size]) || at[name_size] == '_') {
            name_size++;
        }
        char line[NAME_BYTES];
        (void) snprintf(line, sizeof(line), "\n%.*s", (int) name_size, at);
        const char *found = strstr(metrics, line);
        while (found != NULL && strchr(" {", found[strlen(line)]) == NULL) {
            found = strstr(found + 1, line);
        }
        /* tests/gateways/numbers_test.py looks for those of the gateway */
        bool is_of_gateway = strstr(line, "_amqp_") != NULL || strstr(line, "_kafka_") != NULL ||
                             strstr(line, "_nats_") != NULL;
        ck_assert_msg(found != NULL || is_of_gateway, "%s: no daemon has the metric %s", path,
                      line + 1);
        at += name_size;
    }
    ck_assert_uint_gt(count, 10);
}

TEST_WITHIN(alerts_and_the_grafana_dashboard_use_metrics_that_exist, 180)
{
    static const enum node_daemon daemons[] = {NODE_RAFTD,   NODE_TIERD,  NODE_LOGD,
                                               NODE_ROUTERD, NODE_FRONTD, NODE_PUSHD};
    struct node *node = node_new();
    struct process said = {0};
    struct buf text = {0};
    struct buf all = {0};
    node_start_all(node);
    node_run(node, NODE_TIERD);
    node_run(node, NODE_PUSHD);
    ck_assert_int_eq(node_shell(node, &said,
                                "$A stream ensure orders && seq 9 | $A pub orders && "
                                "$A consume orders -g shop -n 4"),
                     0);
    ck_assert(WAIT_FOR(web_get(node, NODE_LOGD, "/metrics/detailed", &text) == OK &&
                           strstr(buf_text(&text), "group=\"shop\"") != NULL,
                       60));
    buf_append(&all, buf_span(&text));
    for (size_t i = 0; i < sizeof(daemons) / sizeof(daemons[0]); i++) {
        ck_assert_int_eq(web_get(node, daemons[i], "/metrics", &text), OK);
        buf_append(&all, buf_span(&text));
    }
    check_names("monitoring/alerts.yml", buf_text(&all));
    check_names("monitoring/grafana.json", buf_text(&all));
    run((const char *const[]){"/usr/bin/python3", "-m", "json.tool", "monitoring/grafana.json",
                              "/dev/null", NULL});
    process_release(&said);
    buf_release(&text);
    buf_release(&all);
    node_destroy(&node);
}
