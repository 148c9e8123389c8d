/* adminctl stream freeze, with real daemons. */
#include "tests/lib/test.h"
#include "tests/system/lib/ctl.h"

TEST_WITHIN(freezing_stops_a_busy_pipeline_until_it_is_undone, 90)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    node_expect(
        node, "$A stream ensure p.in -V 3 && $A stream ensure p.out && $A group ensure p.in g", OK);
    node_expect(node, "$A stream freeze 'q.#'", NOT_FOUND);
    node_expect(node,
                "set -e; seq 50 | $A pub p.in\n"
                "$A pipe p.in -g g --to p.out --exec cat & trap \"kill $!\" EXIT\n"
                "until $A read p.out | grep -q .; do sleep 0.05; done\n"
                "$A stream freeze 'p.#'; $A stream freeze 'p.#'\n"
                "$A stream purge p.out --yes p.out 2>&1 | grep frozen\n"
                "$A stream freeze 'p.#' --undo; seq 51 60 | $A pub p.in\n"
                "until test $($A read p.out | grep -c .) -ge 60; do sleep 0.05; done\n"
                "diff <($A read p.out | grep . | sort -n) <(seq 60)",
                OK);
}

TEST_WITHIN(freezing_fails_while_another_stream_has_dead_letters_for_it, 60)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    node_expect(node,
                "set -e; $A stream ensure jobs; echo x | $A pub jobs\n"
                "$A group ensure jobs g --dlq dead; $A group ensure jobs h; $A stream freeze dead\n"
                "$A pipe jobs -g h --to dead 2> $D/pipe & trap \"kill $!\" EXIT\n"
                "until grep frozen $D/pipe; do sleep 0.05; done\n"
                "$A consume jobs -g g -n 1 --reject\n"
                "until $A dlq ls jobs g | grep REJECTED; do sleep 0.05; done",
                OK);
    node_expect(node, "$A stream freeze dead --wait 0", CONFLICT);
    node_expect(node, "$A stream freeze dead --undo && $A stream freeze dead,jobs", OK);
    node_expect(node, "$A read dead | grep -x x", OK);
}
