/* The dashboard: the JSON of the monitoring port, the routes for operators, and the page. */
/* @rooms frontd/http/dashboard */
#include "tests/lib/test.h"
#include "tests/system/lib/cluster.h"
#include "tests/system/lib/node.h"
#include "tests/system/lib/process.h"
#include "tests/system/lib/web.h"

#include <stdio.h>
#include <string.h>

enum { OK = 200, BAD_REQUEST = 400, FORBIDDEN = 403, NOT_FOUND = 404, CONFLICT = 409 };

static struct node *node_with_orders(void)
{
    struct node *node = node_new();
    struct process said = {0};
    node_start_all(node);
    ck_assert_int_eq(node_shell(node, &said,
                                "$A -N blue stream ensure paint && "
                                "$A stream ensure orders --description '<i>sold</i>' && "
                                "printf '<i>apple</i>\\npear\\n' | $A pub orders && "
                                "$A consume orders -g shop -n 1"),
                     0);
    process_release(&said);
    return node;
}

static bool shows(const struct node *node, const char *path, const char *wanted)
{
    struct buf text = {0};
    bool found =
        web_get(node, NODE_FRONTD, path, &text) == OK && strstr(buf_text(&text), wanted) != NULL;
    buf_release(&text);
    return found;
}

TEST_WITHIN(the_dashboard_reads_streams_groups_records_and_events, 120)
{
    struct node *node = node_with_orders();
    struct process said = {0};
    struct buf text = {0};
    ck_assert(shows(node, "/", "<title>Railgun</title>"));
    ck_assert(shows(node, "/page.js", "location.replace("));
    ck_assert(shows(node, "/api/node", "\"daemon\": \"frontd-0\""));
    ck_assert(WAIT_FOR(shows(node, "/api/cluster", "\"health\": {\"state\": \"ok\""), 60));
    ck_assert(shows(node, "/api/streams", "\"name\": \"orders\""));
    ck_assert(shows(node, "/api/groups", "\"group\": \"shop\""));
    ck_assert(shows(node, "/api/group?stream=orders&group=shop", "\"dead\": 0"));
    ck_assert(shows(node, "/api/exchange?name=", "\"published\": 0"));
    ck_assert(shows(node, "/api/records?stream=orders", "\"payload\": \"<i>apple</i>\""));
    ck_assert(!shows(node, "/api/records?stream=orders&from=2", "apple"));
    ck_assert_int_eq(web_get(node, NODE_FRONTD, "/api/records?stream=none", &text), NOT_FOUND);
    ck_assert_int_eq(web_get(node, NODE_FRONTD, "/api/records", &text), BAD_REQUEST);
    ck_assert_int_eq(web_get(node, NODE_FRONTD, "/api/group", &text), BAD_REQUEST);
    ck_assert(shows(node, "/api/streams?namespace=blue", "\"name\": \"paint\""));
    ck_assert(!shows(node, "/api/streams?namespace=blue", "orders"));
    ck_assert(!shows(node, "/api/streams", "paint"));
    ck_assert_int_eq(web_get(node, NODE_FRONTD, "/api/streams?namespace=%3Ci%3E", &text),
                     BAD_REQUEST);
    ck_assert(shows(node, "/api/events", "{\"events\": ["));
    ck_assert(WAIT_FOR((node_shell(node, &said,
                                   "echo plum | $A pub orders && "
                                   "$A stream purge orders --yes orders"),
                        shows(node, "/api/events", "TRIMMED")),
                       60));
    process_release(&said);
    buf_release(&text);
    node_destroy(&node);
}

/* Send a request below /v1 with the token of this user; "": with none. Check the answer. */
static void expect(struct cluster *c, const char *user, const char *method, const char *path,
                   int status, const char *wanted)
{
    char end[16];
    (void) snprintf(end, sizeof(end), "status=%d", status);
    ck_assert_int_eq(
        cluster_shell(c, 0,
                      "T=$(grep -so 'rgt1[^@]*' $D/%s.token); curl -s --noproxy '*' -w "
                      "'status=%%{http_code}' ${T:+-H \"Authorization: Bearer $T\"} -X %s "
                      "'127.0.0.1:%u/v1/%s'",
                      user, method, cluster_client_port(c, 0), path),
        0);
    ck_assert_msg(cluster_said(c, end) && cluster_said(c, wanted), "%s %s as '%s': %.900s", method,
                  path, user, buf_text(&c->said.out));
}

#define SHOP "streams/orders/groups/shop/"

TEST_WITHIN(the_routes_for_operators_need_the_rights_of_their_commands, 120)
{
    static const char *const denied[][2] = {
        {"GET", "cluster"},
        {"GET", "cluster/plan"},
        {"GET", "daemons"},
        {"GET", "daemons/history"},
        {"GET", "connections"},
        {"GET", "users"},
        {"GET", SHOP "pending"},
        {"GET", SHOP "dead-letters"},
        {"GET", SHOP "dead-letters/records"},
        {"POST", "nodes/1/drain?force=true"},
        {"POST", "nodes/1/undrain"},
        {"POST", SHOP "pause"},
        {"POST", SHOP "resume"},
        {"POST", SHOP "seek?to=1"},
        {"POST", SHOP "dead-letters/replay?offsets=all"},
        {"POST", SHOP "dead-letters/drop?offsets=all"},
        {"POST", "streams/orders/purge?before=2"},
    };
    struct cluster c CLOSED_BY(cluster_close);
    cluster_open_healthy(&c, 1);
    ck_assert_int_eq(
        cluster_shell(&c, 0,
                      "$A stream ensure orders && $A -N blue stream ensure paint && "
                      "seq 5 | $A pub orders && $A group ensure orders shop --dlq dead "
                      "&& $A user add guest --role read > $D/guest.token && "
                      "$A user add till --rule 'allow pub stream:pay' > $D/till.token && "
                      "$A user add boss --role root > $D/boss.token"),
        0);
    for (size_t i = 0; i < sizeof(denied) / sizeof(denied[0]); i++) {
        expect(&c, "guest", denied[i][0], denied[i][1], FORBIDDEN, "DENIED");
        expect(&c, "boss", denied[i][0], denied[i][1], OK, "{");
    }
    expect(&c, "guest", "GET", SHOP "history", OK, "samples");
    expect(&c, "till", "GET", SHOP "history", FORBIDDEN, "DENIED");
    expect(&c, "till", "GET", "streams/none/history", FORBIDDEN, "DENIED");
    expect(&c, "guest", "GET", "streams/paint/history", NOT_FOUND, "no such stream");
    expect(&c, "guest", "DELETE", "connections/1", FORBIDDEN, "operator");
    expect(&c, "boss", "DELETE", "connections/1", NOT_FOUND, "has ended");
    expect(&c, "", "POST", "streams/orders/purge", BAD_REQUEST, "before: must be");
    expect(&c, "", "POST",
           "streams/orders/purge?before=9&stream_id=ff12108b-86f5-416a-9151-6f22711ac72c", CONFLICT,
           "STREAM_CHANGED");
    expect(&c, "", "POST", "nodes/first/drain", BAD_REQUEST, "node: must be");
    expect(&c, "", "POST", "nodes/9/drain", NOT_FOUND, "NOT_FOUND");
    expect(&c, "", "POST", "streams/none/undelete", NOT_FOUND, "NOT_FOUND");
    expect(&c, "", "GET", "mirrors/none/remarks", NOT_FOUND, "no such mirror");
    expect(&c, "", "GET", "exchanges/info?exchange=none", NOT_FOUND, "no such exchange");
    expect(&c, "", "GET", "topics/t?only_watches&group=g", BAD_REQUEST, "not in a group");
    expect(&c, "", "GET", "streams/orders/timers?by_due&after=31", BAD_REQUEST, "not with after");
    expect(&c, "", "GET", "users", FORBIDDEN, "root");
    expect(&c, "boss", "GET", "users?after=boss", OK, "{\"name\": \"guest\"");
    ck_assert(!cluster_said(&c, "\"hash\"") && !cluster_said(&c, "\"boss\""));
    expect(&c, "guest", "GET", "whoami", OK, "\"name\": \"guest\"");
    expect(&c, "till", "GET", "can-i?verb=pub&resource=stream:pay", OK, "\"allowed\": true");
    expect(&c, "till", "GET", "can-i?verb=sub&resource=stream:pay", OK, "\"allowed\": false");
    expect(&c, "till", "GET", "can-i", BAD_REQUEST, "verb");
    expect(&c, "guest", "GET", "namespaces", OK, "\"items\": [{\"name\": \"default\"");
    expect(&c, "", "GET", "namespaces?limit=1", OK, "\"name\": \"blue\"");
    expect(&c, "", "GET", "daemons", OK, "railgun_publish_latency_seconds");
    expect(&c, "boss", "GET", "connections?search=BOss", OK, "\"protocol\": \"http\"");
    expect(&c, "boss", "GET", "connections?search=nobody", OK, "\"count\": 0");
    expect(&c, "", "POST", SHOP "seek?to=-2", OK, "\"floor\": 3");
    expect(&c, "", "POST", SHOP "seek", BAD_REQUEST, "to: must be");
    expect(&c, "", "POST", SHOP "seek?to=soon", BAD_REQUEST, "to: must be");
    expect(&c, "", "POST", SHOP "pause?namespace=blue", NOT_FOUND, "NOT_FOUND");
    expect(&c, "", "POST", SHOP "dead-letters/replay", BAD_REQUEST, "offsets: must be");
    expect(&c, "", "POST", SHOP "dead-letters/replay?offsets=1,3-2", BAD_REQUEST, "offsets: must");
    expect(&c, "", "GET", SHOP "pending?limit=many", BAD_REQUEST, "limit: must be");
}

TEST_WITHIN(the_dashboard_works_in_a_browser, 750)
{
    char adminctl[4096];
    struct cluster c CLOSED_BY(cluster_close);
    cluster_open_healthy(&c, 3);
    const char *const words[] = {"/usr/bin/env",
                                 "python3",
                                 "-B",
                                 "tests/system/monitor/page_checks.py",
                                 program_path("bin/adminctl", adminctl),
                                 c.homes[0].dir,
                                 c.homes[1].dir,
                                 c.homes[2].dir,
                                 NULL};
    int code = process_run(&c.said, 700, words, NULL);
    (void) fprintf(stderr, "%s%s", buf_text(&c.said.out), buf_text(&c.said.err));
    ck_assert(test_in_time(!process_complained(&c.said, "\nTimeoutError: ")));
    ck_assert_int_eq(code, 0);
}
