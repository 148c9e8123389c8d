/* Pushes with a filter: `from` stays at the previous `next` only if no wanted record is between. */
#include "tests/system/push/site.h"

#define PUB(keys) "printf '%s:x\\n' " keys " | $A pub orders -K :; "

TEST_WITH(site, a_filtered_push_leaves_no_gap_between_its_batches)
{
    RUN(PUB("b a b a a b") "push --filter a; ! push --group-mode keyed -V 2 || exit 1");
    TAKE(2, 6, 3);
    site_answer(site, "409", "{\"expected\": 1}");
    TAKE(1, 6, 3);
    site_answer(site, "200", "{\"accepted\": 3}");
    TAKE(3, 6, 2);
    site_answer(site, "200", "");
    WAIT_INFO("\"floor\": 6");
    /* What the filter has left out may be removed. */
    RUN("$A stream purge orders --before 7 --yes orders; " PUB("b a"));
    TAKE(6, 9, 1);
    site_answer(site, "200", "");
    WAIT_INFO("\"floor\": 8");
    /* A push that runs could post the first of these records alone. */
    RUN("$A push pause orders shop; " PUB("a b a") "$A push resume orders shop");
    TAKE(9, 12, 2);
    site_answer(site, "409", "{\"expected\": 7}"); /* the receiver was restored */
    TAKE(7, 12, 3);
}

TEST_WITH(site, a_filtered_push_shows_the_receiver_that_wanted_records_were_lost)
{
    RUN(PUB("a") "push --filter a");
    TAKE(1, 2, 1);
    site_answer(site, "200", "");
    WAIT_INFO("\"floor\": 1");
    RUN("$A push pause orders shop; " PUB(
        "a b a") "$A stream purge orders --before 3 --yes orders; "
                 "$A push resume orders shop");
    TAKE(4, 5, 1);
    site_answer(site, "200", "");
    WAIT_INFO("\"floor\": 4");
    RUN("$A push pause orders shop; " PUB("a b a") "$A group seek orders shop --to 6 --yes shop; "
                                                   "$A push resume orders shop");
    TAKE(7, 8, 1);
    site_answer(site, "409", "{\"expected\": 5}");
    TAKE(5, 8, 2);
}

TEST_WITH(site, an_idle_filtered_push_moves_its_receiver_past_unwanted_records)
{
    site_restart(site, "push.idle_interval=100ms");
    RUN(PUB("a b b") "push --filter a");
    TAKE(1, 2, 1);
    site_answer(site, "200", "");
    TAKE(2, 4, 0);
    site_answer(site, "200", "");
    TAKE(4, 4, 0);
}

TEST_WITH(site, a_filtered_push_that_cannot_check_removed_records_says_how_to_go_on)
{
    RUN(PUB("a b b") "push --filter a");
    TAKE(1, 2, 1);
    site_answer(site, "200", "");
    WAIT_INFO("\"floor\": 3");
    node_restart(site->node, NODE_PUSHD);
    RUN("$A stream purge orders --before 4 --yes orders; " PUB("b a"));
    TAKE(5, 6, 1);
    site_answer(site, "409", "{\"expected\": 2}");
    WAIT_INFO("set the receiver's position to 4,");
    RUN("$A push resume orders shop");
    TAKE(5, 6, 1);
    site_answer(site, "409", "{\"expected\": 4}");
    TAKE(4, 6, 1);
}

TEST_WITH(site, a_push_leaves_no_gap_at_records_that_were_removed_singly)
{
    RUN(PUB("b a b a b") "$A stream remove orders --key b --yes orders; push");
    TAKE(2, 5, 2);
    site_answer(site, "409", "{\"expected\": 1}");
    TAKE(1, 5, 2);
    site_answer(site, "200", "");
    WAIT_INFO("\"floor\": 5");
    RUN(PUB("a"));
    TAKE(5, 7, 1);
}

TEST_WITH(site, a_wider_filter_of_a_push_keeps_a_replayed_dead_letter_whose_record_is_gone)
{
    RUN("$A stream set orders retention=acked --allow-data-loss; "
        "push --filter a --format single --dlq orders.dead --dlq-max-failed 1; " PUB("a b"));
    site_take(site);
    site_answer(site, "422", "");
    RUN("until $A stream info orders -o json | grep -q '\"first_offset\": *2'; do sleep 0.1; done; "
        "$A push pause orders shop; $A dlq replay orders shop --all; "
        "$A group set orders shop filter=a,b; $A push resume orders shop");
    site_take(site);
    ck_assert(site_got(site, "Offset: 1\r"));
    site_answer(site, "200", "");
    site_take(site);
    ck_assert(site_got(site, "Offset: 2\r"));
}
