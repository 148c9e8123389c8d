/* HTTP on the client port: the server, and the routes of streams. The clients are in http_cases.py,
 * event_cases.py and openapi_check.py. */
/* @rooms frontd/http/web frontd/http/api */
#include <stdio.h>
#include <stdlib.h>

#include "tests/lib/test.h"
#include "tests/system/lib/cluster.h"
#include "tests/system/lib/ctl.h"
#include "tests/system/lib/own_network.h"

enum { LONG = 240 };

static void run_script(const char *folder, const char *script, const char *name)
{
    struct process said CLOSED_BY(process_release) = {0};
    char path[4096];
    ck_assert_int_eq(setenv("NODE", folder, 1), 0);
    ck_assert_int_eq(setenv("ADMINCTL", program_path("bin/adminctl", path), 1), 0);
    (void) snprintf(path, sizeof(path), "tests/system/http/%s", script);
    int code = process_run(&said, LONG, WORDS("/usr/bin/python3", "-B", path, name), NULL);
    ck_assert_msg(code == 0, "%.3000s", buf_text(&said.err));
}

static void run_case(struct node *node, const char *name)
{
    char folder[4096];
    run_script(node_path(node, "", folder), "http_cases.py", name);
    node_down(&node);
}

static void run_event_case(const char *name)
{
    char folder[4096];
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    run_script(node_path(node, "", folder), "event_cases.py", name);
}

TEST_WITHIN(http_manages_streams_and_groups_with_the_json_of_adminctl, LONG)
{
    run_case(NODE_UP(), "manage");
}

TEST_WITHIN(http_publishes_and_reads_any_bytes_and_files_as_people_save_them, LONG)
{
    run_case(NODE_UP(), "records");
}

TEST_WITHIN(http_says_how_many_lines_are_stored_and_stores_a_repeated_body_once, LONG)
{
    run_case(NODE_UP("frontd limits.batch_records=10"), "repeats");
}

TEST_WITHIN(http_events_resume_without_a_gap_and_notice_a_replaced_stream, LONG)
{
    run_case(NODE_UP("frontd timeouts.heartbeat=1s"), "events");
}

TEST_WITHIN(http_keys_honour_conditions_and_reads_pass_removed_records, LONG)
{
    run_case(NODE_UP(), "tables");
}

TEST_WITHIN(http_reads_and_follows_by_filter_and_key, LONG)
{
    run_case(NODE_UP(), "by_key");
}

TEST_WITHIN(http_works_through_a_keyed_group_and_commits_outputs_once, LONG)
{
    run_case(NODE_UP(), "processing");
}

TEST_WITHIN(http_appends_all_or_nothing_to_a_key_and_ignores_no_condition, LONG)
{
    run_event_case("appends");
}

TEST_WITHIN(http_commits_an_append_only_if_its_key_has_the_offset, LONG)
{
    run_event_case("commits");
}

TEST_WITHIN(http_reads_end_before_the_position_to, LONG)
{
    run_event_case("ends");
}

TEST_WITHIN(http_reads_the_last_records_of_a_key_newest_first, LONG)
{
    run_event_case("histories");
}

TEST_WITHIN(http_refuses_a_saved_offset_of_a_replaced_stream, LONG)
{
    run_event_case("positions");
}

TEST_WITHIN(http_events_of_a_burst_reach_many_readers_within_the_limit_of_output, LONG)
{
    run_case(NODE_UP("frontd limits.outbound_total=64M"), "crowd");
}

TEST_WITHIN(http_readers_of_large_records_take_turns_and_are_not_closed, LONG)
{
    run_case(NODE_UP("frontd limits.outbound_total=16M"), "large_crowd");
}

TEST_WITHIN(http_connections_are_kept_pipelined_and_may_be_old_or_half_closed, LONG)
{
    run_case(NODE_UP(), "protocol");
}

TEST_WITHIN(http_requests_that_are_slow_too_large_or_malformed_store_nothing, LONG)
{
    run_case(NODE_UP("frontd timeouts.hello=2s", "frontd timeouts.frame=2s",
                     "frontd timeouts.heartbeat=1s"),
             "bad_input");
}

TEST_WITHIN(http_requests_with_an_unclear_end_are_refused_and_end_their_connection, LONG)
{
    run_case(NODE_UP(), "framing");
}

TEST_WITHIN(http_clients_are_counted_and_slowed_down_by_the_quotas_of_their_namespace, LONG)
{
    run_case(NODE_UP("frontd timeouts.request=3s"), "quotas");
}

TEST_WITHIN(http_clients_that_leave_at_any_moment_harm_nobody, LONG)
{
    run_case(NODE_UP(), "rude");
}

TEST_WITHIN(http_gives_nothing_to_pages_of_sites_that_are_not_listed, LONG)
{
    run_case(NODE_UP("frontd http.origins=https://shop.example, *"), "origins");
    run_case(NODE_UP(), "no_origins");
}

TEST_WITHIN(http_requests_have_the_rights_of_their_own_token_while_it_is_valid, LONG)
{
    run_case(NODE_UP(), "users");
}

TEST_WITHIN(http_moves_100_mb_in_bounded_memory_and_a_broken_read_looks_broken, LONG)
{
    if (test_slowness() <= 1) { /* a sanitizer keeps freed memory */
        ck_assert_int_eq(setenv("MEASURES_MEMORY", "", 1), 0);
    }
    run_case(NODE_UP(), "large");
}

TEST_WITHIN(http_calls_end_in_order_when_frontd_drains, LONG)
{
    char folder[4096];
    int status = -1;
    struct node *node = NODE_UP();
    run_script(node_path(node, "", folder), "http_cases.py", "drain");
    ck_assert(node_wait_end(node, NODE_FRONTD, LONG, &status) && status == 0);
    node_down(&node);
}

TEST_WITHIN(http_tells_an_unknown_outcome_from_a_refusal_while_logd_hangs, LONG)
{
    run_case(NODE_UP("frontd timeouts.request=2s"), "outage");
}

TEST_WITHIN(http_bodies_and_events_go_on_when_the_leader_on_another_node_dies, LONG)
{
    struct cluster cluster;
    struct buf folders CLOSED_BY(buf_release) = {0};
    cluster_open_healthy(&cluster, 3);
    buf_printf(&folders, "%s:%s:%s", cluster.homes[0].dir, cluster.homes[1].dir,
               cluster.homes[2].dir);
    ck_assert_int_eq(setenv("NODES", buf_text(&folders), 1), 0);
    run_script(cluster.homes[0].dir, "http_cases.py", "failover");
    cluster_close(&cluster);
}

TEST_WITHIN(http_clients_on_other_machines_need_tls_and_a_token, LONG)
{
    char folder[4096];
    if (!own_network()) {
        return;
    }
    ck_assert_int_eq(setenv("ADDRESS", OWN_ADDRESS, 1), 0);
    struct node *node = node_new();
    ck_assert_int_eq(setenv("RAILGUN_FRONTD_LISTEN_ADVERTISE", OWN_ADDRESS, 1), 0);
    node_expect(node, "$A up --detach --listen 0.0.0.0", OK);
    run_script(node_path(node, "", folder), "http_cases.py", "remote");
    node_expect(node, "$A down", OK);
    node_destroy(&node);
}

TEST_WITHIN(http_routes_are_all_described_by_openapi_and_answer_as_described, LONG)
{
    char folder[4096];
    struct node *node = NODE_UP();
    run_script(node_path(node, "", folder), "openapi_check.py", NULL);
    node_down(&node);
}
