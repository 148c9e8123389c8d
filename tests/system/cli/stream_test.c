/* adminctl stream and group: ensure, set, lock, list and delete. */
#include "tests/system/lib/ctl.h"

TEST_WITHIN(a_stream_is_ensured_created_unchanged_differs_and_updated, 60)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    struct process said CLOSED_BY(process_release) = {0};
    ck_assert_int_eq(NODE_CTL(node, &said, "stream", "ensure", "orders", "--description", "first"),
                     OK);
    ck_assert(json_has_text(buf_text(&said.out), "result", "created"));
    ck_assert_int_eq(NODE_CTL(node, &said, "stream", "ensure", "orders"), OK);
    ck_assert(json_has_text(buf_text(&said.out), "result", "unchanged"));
    ck_assert_int_eq(NODE_CTL(node, &said, "stream", "ensure", "orders", "--description", "other"),
                     CONFLICT);
    ck_assert(json_has_text(buf_text(&said.out), "result", "differs"));
    ck_assert(json_has_text(buf_text(&said.out), "path", "description"));
    ck_assert(json_has_text(buf_text(&said.out), "current", "first"));
    ck_assert(json_has_text(buf_text(&said.out), "wanted", "other"));
    ck_assert(json_has_text(buf_text(&said.out), "error", "VERSION_CONFLICT"));
    ck_assert(process_complained(&said, "--version"));
    ck_assert_int_eq(NODE_CTL(node, &said, "group", "ensure", "orders", "g"), OK);
    ck_assert_int_eq(NODE_CTL(node, &said, "group", "set", "orders", "g", "mode=keyed"), CONFLICT);
    ck_assert(json_has_text(buf_text(&said.out), "error", "IMMUTABLE"));
    ck_assert(json_has_text(buf_text(&said.out), "class", "immutable"));
    ck_assert_int_eq(NODE_CTL(node, &said, "stream", "set", "orders", "max_age=1s"), CONFLICT);
    ck_assert(json_has_text(buf_text(&said.out), "error", "DIFFERS"));
    ck_assert(json_has_text(buf_text(&said.out), "class", "shrinks_data"));
    ck_assert(process_complained(&said, "--allow-data-loss"));
    ck_assert_int_eq(NODE_CTL(node, &said, "stream", "ensure", "orders", "--description", "other",
                              "--version", "2"),
                     OK);
    ck_assert(json_has_text(buf_text(&said.out), "result", "updated"));
    ck_assert_int_eq(NODE_CTL(node, &said, "stream", "ensure", "orders", "--version", "1"), OK);
    ck_assert(json_has_text(buf_text(&said.out), "result", "stale_version"));
    /* Without --version, adminctl uses the stored version, even if another client has raised it. */
    ck_assert_int_eq(NODE_CTL(node, &said, "stream", "ensure", "orders", "--description", "other"),
                     OK);
    ck_assert(json_has_text(buf_text(&said.out), "result", "unchanged"));
    ck_assert_int_eq(NODE_CTL(node, &said, "stream", "ensure", "orders", "--max-age", "7d"),
                     CONFLICT);
    ck_assert(json_has_text(buf_text(&said.out), "result", "differs"));
    ck_assert(process_complained(&said, "--version"));
    ck_assert_int_eq(NODE_CTL(node, &said, "stream", "ls"), OK);
    ck_assert(json_has_text(buf_text(&said.out), "name", "orders"));
    ck_assert_int_eq(NODE_CTL(node, &said, "stream", "delete", "orders"), USAGE);
    ck_assert_int_eq(NODE_CTL(node, &said, "stream", "delete", "orders", "--yes", "orders"), OK);
    ck_assert_int_eq(NODE_CTL(node, &said, "stream", "info", "orders"), CONFLICT);
    ck_assert(process_complained(&said, "STREAM_DELETED"));
    ck_assert_int_eq(NODE_CTL(node, &said, "stream", "info", "other"), NOT_FOUND);
}

TEST_WITHIN(a_dry_run_of_what_is_not_there_says_that_it_would_be_made, 60)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    struct process said CLOSED_BY(process_release) = {0};
    ck_assert_int_eq(
        NODE_CTL(node, &said, "stream", "ensure", "orders", "--max-age", "1d", "--dry-run"), OK);
    ck_assert(json_has_text(buf_text(&said.out), "action", "create"));
    ck_assert_int_eq(NODE_CTL(node, &said, "stream", "info", "orders"), NOT_FOUND);
    /* With --file, an option for a single stream would have no effect, so it is refused. */
    ck_assert_int_eq(
        NODE_CTL(node, &said, "stream", "ensure", "--file", "/dev/null", "--max-age", "1d"), USAGE);
    ck_assert_int_eq(NODE_CTL(node, &said, "stream", "ensure", "--file", "/dev/null"), 0);
    ck_assert(process_complained(&said, "nothing to do"));
}

TEST_WITHIN(set_takes_the_options_that_ensure_has, 60)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    struct process said CLOSED_BY(process_release) = {0};
    ck_assert_int_eq(SHELL("$A stream ensure s && $A group ensure s g"), OK);
    ck_assert_int_eq(SHELL("$A stream set s --max-age 7d max_records=9 --allow-data-loss && "
                           "$A stream info s -o json"),
                     OK);
    ck_assert(process_said(&said, "\"max_age_ms\": 604800000, \"max_bytes\": 0, "
                                  "\"max_records\": 9"));
    ck_assert_int_eq(SHELL("$A group set s g --ack-wait 30s && $A group info s g -o json"), OK);
    ck_assert(process_said(&said, "\"ack_wait_ms\": 30000"));
    ck_assert_int_eq(SHELL("$A stream lock s max-age dedup.window && $A stream lock s"), OK);
    ck_assert(process_said(&said, "dedup.window_ms"));
    ck_assert(process_said(&said, "max_age_ms"));
    ck_assert_int_eq(SHELL("$A stream set s"), USAGE);
    ck_assert_int_eq(SHELL("$A stream set s --max-age 30"), USAGE);
}

TEST_WITHIN(lists_show_how_many_records_there_are_and_how_many_a_group_has_left, 60)
{
    struct node *node CLOSED_BY(node_destroy) = NODE_UP();
    struct process said = {0};
    ck_assert_int_eq(SHELL("$A stream ensure a && $A stream ensure b && $A group ensure b new && "
                           "$A group ensure b used && seq 5 | $A pub b && "
                           "$A consume b -g used -n 3"),
                     OK);
    ck_assert_int_eq(SHELL("$A stream ls -o json"), OK);
    ck_assert_uint_eq(json_number(buf_text(&said.out), "\"a\"", "records"), 0);
    ck_assert_uint_eq(json_number(buf_text(&said.out), "\"b\"", "records"), 5);
    ck_assert_int_eq(SHELL("$A group ls -o json"), OK);
    ck_assert_uint_eq(json_number(buf_text(&said.out), "\"new\"", "lag"), 5);
    ck_assert_uint_eq(json_number(buf_text(&said.out), "\"used\"", "lag"), 2);
    ck_assert_uint_eq(json_number(buf_text(&said.out), "\"used\"", "members"), 0);
    ck_assert_int_eq(SHELL("$A status | awk '/-0 /{print $1}'"), OK);
    ck_assert_str_eq(buf_text(&said.out), "frontd-0\nlogd-0\nraftd-0\nrouterd-0\n");
    /* the catalogue has the names even if logd is down */
    node_kill(node, NODE_LOGD);
    ck_assert_int_eq(SHELL("$A stream ls -o json && $A group ls b -o json"), OK);
    ck_assert(process_said(&said, "\"name\": \"b\""));
    ck_assert(process_said(&said, "\"records\": null"));
    ck_assert(process_said(&said, "\"lag\": null"));
    process_release(&said);
    node_kill_all(node);
}
