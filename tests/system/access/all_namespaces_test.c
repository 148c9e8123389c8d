/* Commands that say "all" cover all namespaces, or say what they leave out. */
#include "tests/system/lib/ctl.h"

#define AS_USER "export RAILGUN_SERVER=file:$D/user; A=${A%% *}; "

TEST_WITHIN(namespaces_are_listed_for_those_who_may_use_them, 120)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    node_expect(node, "$A -N games stream ensure s && $A -N games group ensure s g", OK);
    node_expect(node, "$A -N shop user add ann --role read > $D/user", OK);
    node_expect(node, "$A quota set limited --streams 1 && $A -N chat es ensure rooms", OK);
    node_expect(node,
                "$A -o table namespace ls | tail -n +2 | xargs | grep -x "
                "'chat 0 0 1 0 default 0 0 0 [0-9] games 1 1 0 0 limited 0 0 0 0 shop 0 0 0 1'",
                OK);
    node_expect(node,
                AS_USER "$A namespace ls 2> $D/err | tail -n +2 | xargs | grep -x 'shop 0 0 0 -'",
                OK);
    node_expect(node, "grep 'only your own' $D/err", OK);
    node_expect(node, AS_USER "$A stream verify --all", DENIED);
}

TEST_WITHIN(ship_and_verify_and_top_cover_all_namespaces, 180)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    node_run(node, NODE_TIERD);
    node_expect(node, "mkdir $D/store && $A store set dir:$D/store", OK);
    node_expect(
        node,
        "for n in default games shop; do $A -N $n stream ensure s && $A -N $n pub s x || exit; "
        "done",
        OK);
    node_expect(node, "$A -N shop store ship --wait 2>&1 | grep 'left out.*default, games'", OK);
    node_expect(node, "$A store ship --wait && [ $(ls $D/store/s | wc -l) = 3 ]", OK);
    node_expect(node, "$A -o table stream verify --all | grep -c ' ok ' | grep -x 3", OK);
    node_expect(node, "$A -o table stream verify --all | grep games/s", OK);
    node_expect(node, "$A top --once -i 100ms | grep games/s", OK);

    node_expect(
        node,
        "$A user add ops --role operator --rule 'deny pub,sub,consume,ensure,manage stream:s' "
        "--force > $D/user",
        OK);
    node_expect(node, AS_USER "$A store ship --wait 2> $D/err", DENIED);
    node_expect(node, "grep \"hide streams of namespace 'games'\" $D/err", OK);
}
