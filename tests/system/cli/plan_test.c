/* `stream ensure -f`: a file changes everything or nothing, and its dry run says which. */
#include <stdlib.h>

#include "common/base/str.h"
#include "tests/system/lib/cluster.h"
#include "tests/system/lib/ctl.h"

/* `program` refuses both runs with this error. The file also has parts that are in order. */
static void expect_refusal(const struct node *node, const char *program, const char *streams,
                           const char *error)
{
    node_expect(
        node,
        STR_FORMAT(
            2048,
            "tr \"'\" '\"' > $D/plan <<< \"streams = ({name = 'fine'; groups = ({name = 'g';});},"
            "  {name = 'old'; version = 2; description = 'changed';}, %s);\";"
            "for how in --dry-run ''; do"
            "  %s stream ensure -f $D/plan --allow-data-loss $how > $D/out; code=$?; cat $D/out;"
            "  [ $code = 4 ] && grep -q '^refused .*%s' $D/out || exit 1; "
            "done; ! $A stream info fine && ! $A stream info old | grep changed",
            streams, program, error),
        OK);
}

TEST_WITHIN(a_dry_run_finds_what_the_parts_of_a_file_do_to_each_other, 120)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    node_expect(node, "$A stream ensure old && $A stream ensure sales --set 'subjects=sales.*'",
                OK);
    expect_refusal(node, "$A", "{name = 'a'; subjects = 'x.*';}, {name = 'b'; subjects = 'x.y';}",
                   "overlap");
    expect_refusal(node, "$A", "{name = 'a'; subjects = 'sales.eu';}", "overlap");
    expect_refusal(node, "$A", "{name = 'a'; replicas = 3;}", "replicas");
    expect_refusal(node, "$A",
                   "{name = 'a'; groups = ({name = 'k'; mode = 'keyed';"
                   " dlq = {stream = 'd'; max_distance = 5;};});}",
                   "keyed");
    node_expect(node, "$A stream lock sales subjects", OK);
    expect_refusal(node, "$A",
                   "{name = 'sales'; version = 2; subjects = 'z';},"
                   "{name = 'a'; subjects = 'sales.eu';}",
                   "overlap");
    node_expect(node, "$A stream set sales description=newer", OK);
    expect_refusal(node, "$A", "{name = 'sales'; description = 'other';}", "VERSION_CONFLICT");
    node_expect(node, "$A quota set default --streams 4 --groups 2", OK);
    expect_refusal(node, "$A", "{name = 'a';}, {name = 'b';}", "QUOTA");
    expect_refusal(node, "$A", "{name = 'a'; groups = ({name = 'g';}, {name = 'h';});}", "QUOTA");
    expect_refusal(node, "$A", "{name = 'a'; groups = ({name = 'g'; dlq = {stream = 'd';};});}",
                   "QUOTA");
    ck_assert(!node_logged(node, NODE_FRONTD, "ensure fine"));
}

TEST_WITHIN(each_part_of_a_file_needs_its_rights_and_is_logged, 120)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    const char *app = "RAILGUN_SERVER=$(< $D/app) ${A%% *}";
    node_expect(node,
                "$A stream ensure old && $A stream ensure full && $A user add app "
                "--rule 'allow ensure stream:#' --rule 'deny ensure stream:secret' > $D/app",
                OK);
    expect_refusal(node, app, "{name = 'secret';}", "DENIED");
    expect_refusal(node, app, "{name = 'full'; version = 2; max_records = 1;}", "DENIED");
    expect_refusal(node, app,
                   "{name = 'a'; groups = ({name = 'g'; dlq = {stream = 'd';};});},"
                   "{name = 'd'; max_records = 1; dedup = {mode = 'optional';};}",
                   "DENIED");
    node_expect(node,
                STR_FORMAT(256,
                           "echo 'streams = ({name = \"x\"; groups = ({name = \"g\";});});' |"
                           "%s stream ensure -f -",
                           app),
                OK);
    ck_assert(WAIT_FOR(node_logged(node, NODE_FRONTD, "\"ensure x@g\" result=created"), 30));
    ck_assert(node_logged(node, NODE_FRONTD, "\"ensure x\" result=created"));
}

TEST_WITHIN(of_files_that_exclude_each_other_one_is_applied_on_all_nodes, 240)
{
    struct cluster cluster;
    cluster_open_healthy(&cluster, 3);
    int code = cluster_shell(
        &cluster, 1,
        "for p in a b c d; do"
        "  echo \"streams = ($(seq -f \"{name = \\\"$p%%g\\\";},\" 9)"
        "    {name = \\\"$p\\\"; subjects = \\\"one\\\";});\" | $A stream ensure -f - & "
        "done > $D/out; wait; [ $(grep -c ^created $D/out) = 10 ]");
    ck_assert_msg(code == 0, "%s", buf_text(&cluster.said.err));
    cluster_crash(&cluster, 0);
    ck_assert_int_eq(cluster_up(&cluster, 0, NULL), 0);
    for (int i = 0; i < 3; i++) {
        ck_assert(WAIT_FOR(
            cluster_shell(&cluster, i, "[ $($A stream ls | grep -c '^[a-d]') = 10 ]") == 0, 60));
    }
    cluster_close(&cluster);
}

TEST_WITHIN(a_file_with_the_most_objects_and_bytes_is_applied, 240)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP("frontd timeouts.request=2m");
    node_expect(node,
                "echo \"streams = ({name = \\\"s\\\"; groups = ("
                "$(seq -s, -f '{name = \"g%g\"; description = \"'$(printf %0380d)'\";}' "
                "9999));});\" > $D/plan;"
                "[ $($A --timeout 2m stream ensure -f $D/plan | grep -c ^created) = 10000 ]",
                OK);
    node_kill_all(node);
    node_start_all(node);
    node_expect(node,
                "[ $($A --timeout 2m stream ensure -f $D/plan | grep -c ^unchanged) = 10000 ]", OK);
}

/* They take 74 MB: more than a message between other daemons may have. */
TEST_WITHIN(a_node_joins_a_cluster_whose_stream_has_many_large_groups, 400)
{
    struct cluster cluster;
    char token[CLUSTER_TOKEN_SIZE];
    ck_assert_int_eq(setenv("RAILGUN_FRONTD_TIMEOUTS_REQUEST", "2m", 1), 0);
    cluster_open(&cluster, 2);
    ck_assert_int_eq(cluster_up(&cluster, 0, NULL), 0);
    for (int first = 0; first < 9000; first += 500) {
        (void) cluster_shell(
            &cluster, 0,
            "echo \"streams = ({name = \\\"s\\\"; groups = ($(seq -s, -f "
            "'{name = \"g%%g\"; labels = \"a='$(printf %%08100d)'\";}' %d %d));});\" |"
            "$A --timeout 5m stream ensure -f - > /dev/null",
            first, first + 499);
        ck_assert_msg(process_exited_with(&cluster.said, OK), "%s", buf_text(&cluster.said.err));
    }
    (void) cluster_shell(&cluster, 0, "$A --timeout 5m stream set s description=changed");
    ck_assert_msg(process_exited_with(&cluster.said, OK), "%s", buf_text(&cluster.said.err));
    ck_assert(WAIT_FOR(cluster_shell(&cluster, 0, "$A stream info s | grep changed") == 0, 60));
    cluster_token(&cluster, 0, token);
    ck_assert(WAIT_FOR(cluster_up(&cluster, 1, token) == 0, 120)); /* raftd may still be busy */
    ck_assert(WAIT_FOR(cluster_shell(&cluster, 1, "$A group info s g8999") == 0, 120));
    cluster_close(&cluster);
}
