/* Streams and groups in namespaces, as an operator and programs use them. */
#include "tests/system/lib/ctl.h"

#include <signal.h>

enum { LONG = 20 };

TEST_WITHIN(each_namespace_has_its_own_streams_and_groups, 180)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    node_expect(node, "$A stream ensure orders && $A -N games stream ensure orders", OK);
    node_expect(node, "$A -N games stream ensure scores", OK);
    node_expect(node, "$A pub orders of-default && $A -N games pub orders of-games", OK);
    node_expect(node, "$A pub scores hello", NOT_FOUND);
    node_expect(node, "$A -N games group ensure orders players --dlq orders.dead", OK);
    node_expect(node, "$A -N games consume orders -g players --count 1 | grep of-games", OK);
    node_expect(node, "$A consume orders -g clerks --count 1 | grep of-default", OK);

    node_kill_all(node);
    node_start_all(node);
    node_expect(node, "$A read orders | grep of-default && ! $A read orders | grep of-games", OK);
    node_expect(node, "$A -N games read orders | grep of-games", OK);
    node_expect(node, "$A group ls | grep clerks && ! $A group ls | grep players", OK);
    node_expect(node, "$A -N games group ls | grep players && ! $A -N games group ls | grep clerks",
                OK);
    node_expect(
        node, "$A -N games stream ls | grep orders.dead && ! $A stream ls | grep orders.dead", OK);

    node_expect(node, "$A -N games stream delete orders --yes orders", OK);
    node_expect(
        node, "! $A -N games stream ls | grep -w 'orders '; $A read orders | grep of-default", OK);
    node_expect(node, "$A -N games stream delete scores --yes scores", OK);
    node_expect(node, "$A stream undelete scores", NOT_FOUND);
    node_expect(
        node, "$A -N games stream undelete orders && $A -N games read orders | grep of-games", OK);
}

TEST_WITHIN(a_group_that_nobody_uses_is_deleted_only_in_its_namespace, 120)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    node_expect(node, "$A stream ensure orders && $A group ensure orders idlers", OK);
    node_expect(node, "$A -N games stream ensure orders", OK);
    node_expect(node, "$A -N games pub orders x && $A -N games consume orders -g idlers -n 1", OK);
    node_expect(node, "$A -N games group set orders idlers --inactive-ttl 1s", OK);
    node_expect(node, "while $A -N games group ls | grep -q idlers; do sleep 0.1; done", OK);
    node_expect(node, "$A group ls | grep idlers", OK);
}

TEST_WITHIN(dead_letters_stay_in_the_namespace_of_their_group, 120)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    node_expect(node, "$A stream ensure dead && $A stream ensure orders", OK);
    node_expect(node, "export A=\"$A -N games\"; $A stream ensure orders && $A pub orders spoilt",
                OK);
    node_expect(node,
                "export A=\"$A -N games\"; $A group ensure orders players --dlq dead && "
                "$A consume orders -g players --count 1 --reject; "
                "until $A read dead | grep spoilt; do sleep 0.1; done; $A dlq ls orders players",
                OK);
    node_expect(node, "! $A read dead | grep spoilt", OK);
    /* a dead-letter stream of another namespace does not affect this namespace */
    node_expect(node, "$A group ensure dead clerks --dlq orders.dead", OK);
}

TEST_WITHIN(a_user_reaches_only_its_namespace, 120)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    node_expect(node, "$A stream ensure orders && $A -N games stream ensure orders", OK);
    node_expect(node, "$A pub orders of-default && $A -N games pub orders of-games", OK);
    node_expect(node, "$A -N games user add ann --role read,admin > $D/s", OK);
    node_expect(node, "export RAILGUN_SERVER=file:$D/s; ${A%% *} read orders | grep of-games", OK);
    node_expect(node, "export RAILGUN_SERVER=file:$D/s; ${A%% *} -N default read orders", DENIED);
    node_expect(node, "export RAILGUN_SERVER=file:$D/s; ${A%% *} stream ensure ours", OK);
    node_expect(node, "$A -N games stream ls | grep ours && ! $A stream ls | grep ours", OK);
}

TEST_WITHIN(a_watcher_gets_the_events_of_its_namespace, 120)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    struct process watch = {0};
    const char *words[] = {"-N", "games", "events", NULL};
    node_expect(node, "$A stream ensure orders && $A -N games stream ensure orders", OK);
    node_expect(node, "$A group ensure orders clerks && $A -N games group ensure orders players",
                OK);
    node_ctl_start(node, &watch, NULL, words);
    /* We cannot see when the command starts to watch, so repeat until it reports an event. */
    bool was_told = false;
    for (unsigned i = 0; i < 50 && !was_told; i++) {
        node_expect(node, "$A -N games group pause orders players && $A group pause orders clerks",
                    OK);
        node_expect(node,
                    "$A -N games group resume orders players && $A group resume orders clerks", OK);
        process_look(&watch);
        was_told = process_said(&watch, "players");
    }
    (void) kill(watch.pid, SIGINT); /* the command may have ended already */
    ck_assert(process_wait(&watch, LONG));
    ck_assert(was_told);
    ck_assert_msg(!process_said(&watch, "clerks"), "%s", buf_text(&watch.out));
    process_release(&watch);
}

TEST_WITHIN(quotas_limit_what_a_namespace_stores_and_survive_restarts, 180)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    node_expect(node, "$A -N games stream ensure orders && $A stream ensure orders", OK);
    node_expect(node, "$A quota set games --streams 1 && $A quota set games --bytes 1", OK);
    node_expect(node, "$A quota set default --bytes 1G", OK);
    node_expect(node, "$A -N games pub orders x > /dev/null; $A -N games stream ensure more",
                FAILED);
    node_expect(node, "$A -N games stream ensure more 2>&1 | grep 'as its quota allows'", OK);
    node_expect(node, "$A quota set gmes --streams 2 2>&1 | grep 'gmes.*no streams and no users'",
                OK);
    node_expect(node, "! $A quota set games --streams 1 2>&1 | grep 'no streams'", OK);
    node_kill_all(node);
    node_start_all(node);
    node_expect(node,
                "until $A -o json quota ls | "
                "grep '\"games\", \"streams_used\": 1, \"streams\": 1, .*\"bytes_used\": [1-9]'; "
                "do sleep 0.1; done",
                OK);
    node_expect(node, "$A -N games stream ensure more", FAILED);
    node_expect(node, "while $A -N games pub orders x > /dev/null; do sleep 0.1; done", OK);
    node_expect(node, "$A -N games pub orders x 2>&1 | grep 'QUOTA.*as many bytes'", OK);
    node_expect(node, "$A pub orders x", OK); /* the other namespace has room */
    node_expect(node, "$A quota set games --bytes 0", OK);
    node_expect(node, "until $A -N games pub orders x > /dev/null; do sleep 0.1; done", OK);
    node_expect(node, "$A quota set games", USAGE);
}
