/* A push skips no record in silence, and does not forget why it has stopped. */
#include "tests/system/push/site.h"

/* The receiver has the offsets 1 to 6. The restored stream shares 1 to 3, and has grown to 9. */
TEST_WITHIN(after_a_restore_a_push_takes_only_a_position_that_both_streams_share, 120)
{
    struct site own CLOSED_BY(site_end);
    struct site *site = &own;
    site_begin(site);
    RUN("$A pub orders one; push");
    TAKE(1, 2, 1);
    site_answer(site, "200", "");
    WAIT_INFO("\"floor\": 1");
    RUN("$A push pause orders shop; seq 2 | $A pub orders; $A stream backup orders $D/orders.tar; "
        "$A stream delete orders --now --yes orders; $A stream restore $D/orders.tar; "
        "seq 6 | $A pub orders");
    node_restart(site->node, NODE_PUSHD);
    RUN("$A push rotate orders shop; $A push resume orders shop");
    TAKE(2, 2, 0);
    site_answer(site, "409", "{\"expected\": 7}");
    WAIT_INFO("Set the receiver's position to 4");
    ck_assert(process_said(&site->said, "\"paused\""));
    RUN("$A push resume orders shop");
    TAKE(2, 2, 0);
    site_answer(site, "409", "{\"expected\": 4}");
    TAKE(4, 4, 0);
    site_answer(site, "200", "");
    TAKE(4, 10, 6);
    node_restart(site->node, NODE_PUSHD); /* the answer is lost, and the next pushd believes it */
    site_answer(site, NULL, NULL);
    TAKE(4, 10, 6);
    site_answer(site, "409", "{\"expected\": 10}");
    WAIT_INFO("\"floor\": 9");
}

TEST_WITH(site, a_push_of_a_stream_that_was_made_again_takes_no_position_of_the_deleted_one)
{
    RUN("seq 2 | $A pub orders; push");
    TAKE(1, 3, 2);
    site_answer(site, "200", "");
    node_kill(site->node, NODE_PUSHD);
    RUN("$A stream delete orders --now --yes orders; $A stream ensure orders; "
        "seq 5 | $A pub orders; push");
    node_restart(site->node, NODE_PUSHD);
    TAKE(1, 1, 0);
    node_kill(site->node, NODE_PUSHD); /* it has reported nothing yet */
    site_answer(site, NULL, NULL);
    node_restart(site->node, NODE_PUSHD);
    TAKE(1, 1, 0);
    site_answer(site, "409", "{\"expected\": 3}");
    WAIT_INFO("Set the receiver's position to 1");
    node_restart(site->node, NODE_PUSHD);
    RUN("$A push resume orders shop");
    TAKE(1, 1, 0);
    site_answer(site, "409", "{\"expected\": 3}");
    WAIT_INFO("\"paused\"");
    RUN("$A group seek orders shop --to 3 --yes shop; $A push resume orders shop");
    TAKE(3, 3, 0);
    site_answer(site, "400", ""); /* a receiver that takes no empty batch still gets records */
    TAKE(3, 6, 3);
}

TEST_WITH(site, after_a_repair_a_push_takes_no_position_of_the_lost_records)
{
    RUN("seq 2 | $A pub orders; push");
    TAKE(1, 3, 2);
    site_answer(site, "200", "");
    WAIT_INFO("\"floor\": 2");
    node_kill(site->node, NODE_PUSHD);
    node_kill(site->node, NODE_LOGD);
    RUN("rm -r $D/data/logd/*");
    node_restart(site->node, NODE_LOGD);
    RUN("until $A stream repair orders --accept-loss; do :; done; "
        "until seq 5 | $A pub orders; do :; done");
    node_restart(site->node, NODE_PUSHD);
    TAKE(1, 1, 0);
    site_answer(site, "409", "{\"expected\": 3}");
    WAIT_INFO("Set the receiver's position to 1");
}

TEST_WITH(site, records_that_a_push_has_lost_are_reported_until_the_loss_is_accepted)
{
    RUN("push --format single; $A push pause orders shop; seq 5 | $A pub orders; "
        "$A stream purge orders --before 4 --yes orders; $A push resume orders shop");
    site_take(site);
    ck_assert(site_got(site, "Railgun-Offset: 4\r\n"));
    node_restart(site->node, NODE_LOGD);
    WAIT_INFO("3 records were removed");
    RUN("until $A cluster status | grep \"'shop', have lost 3 records\"; do :; done; "
        "$A push resume orders shop --accept-loss; $A cluster status --wait; "
        "$A push info orders shop > $D/info; ends 1 grep removed $D/info");
}

TEST_WITHIN(the_failure_of_a_push_and_the_reason_for_its_pause_outlive_restarts, 120)
{
    struct site own CLOSED_BY(site_end);
    struct site *site = &own;
    site_begin(site);
    RUN("$A pub orders one; $A push ensure orders shop --url $URL --backoff 1h");
    TAKE(1, 2, 1);
    site_answer(site, "500", "no disk");
    WAIT_INFO("\"next_try\": \"2");
    WAIT_INFO("\"failing\"");
    node_kill(site->node, NODE_PUSHD);
    node_restart(site->node, NODE_LOGD);
    node_restart(site->node, NODE_PUSHD);
    WAIT_INFO("\"failing\"");
    ck_assert(process_said(&site->said, "answered 500; it said: no disk"));
    RUN("until curl -s http://$(cat $D/run/pushd-0.http)/metrics | "
        "grep -x 'railgun_push_failing 1'; do :; done; $A push resume orders shop");
    TAKE(1, 2, 1);
    site_answer(site, "410", "");
    WAIT_INFO("\"paused\"");
    node_kill(site->node, NODE_PUSHD);
    node_restart(site->node, NODE_LOGD);
    WAIT_INFO("answered 410");
    ck_assert(process_said(&site->said, "\"receiver\""));
}
