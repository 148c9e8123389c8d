/* adminctl pipe: what becomes an output, and what ends a stage. */
#include "tests/system/lib/ctl.h"

#define HOLDS(line) node_expect(node, "set -e -o pipefail; " line, OK)

TEST_WITHIN(a_pipe_copies_payloads_keys_and_headers_and_remembers_its_position, 60)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    HOLDS("$A stream ensure a; $A stream ensure b; $A pub a first --key k -H colour=red;"
          "(echo; seq 5000) | $A pub a; $A pipe a -g g --to b -n 1234;"
          "[ $($A read b | wc -l) = 1234 ]; $A pipe a -g g --to b --idle 300ms;"
          "cmp <($A read a -f '%o %k %h %p\\n') <($A read b -f '%o %k %h %p\\n');"
          "$A read b -n 1 -f '%k %h' | grep 'k .*colour.*red'");
}

TEST_WITHIN(a_pipe_stores_what_its_command_prints_only_if_the_command_succeeds, 60)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    HOLDS("for s in a whole lines; do $A stream ensure $s; done;"
          "printf 'x y\\n\\nz\\n' | $A pub a --key k;"
          "$A pipe a -g whole --to whole -n 3 --mode exclusive"
          "  --exec 'tr a-z A-Z; [ $RAILGUN_OFFSET != 1 ] || [ $RAILGUN_ATTEMPT = 2 ]';"
          "[ \"$($A read whole -f '%k:%p;')\" = 'k:X Y;k:Z;' ];"
          "$A pipe a -g lines --to lines -n 3 --lines --exec 'tr \" \" \"\\n\"; echo $RAILGUN_KEY';"
          "[ \"$($A read lines -f '%p;')\" = 'x;yk;k;zk;' ]");
}

TEST_WITHIN(a_command_can_tell_a_tombstone_from_an_empty_value, 60)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    HOLDS("for s in a b; do $A stream ensure $s --table; done; $A put a x ''; $A del a y;"
          "$A pipe a -g g --to b -n 2 --exec 'printf =$RAILGUN_NULL';"
          "[ $($A read b -f '%k%p,') = x=,y=true, ];"
          "($A put b y 1 --if-offset 0 2>&1 || true) | grep 'the key has offset 2'");
}

TEST_WITHIN(an_output_that_is_too_large_makes_only_its_message_a_dead_letter, 60)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    HOLDS("for s in a b dead; do $A stream ensure $s --dedup optional; done;"
          "$A group ensure a g --dlq dead --dlq-max-failed 1;"
          "printf '1\\n2000000\\n5000000\\n2\\n' | $A pub a;"
          "$A pipe a -g g --to b -n 2 --exec 'head -c $(cat) /dev/zero';"
          "[ $($A read b -f '%p' | wc -c) = 3 ];"
          "[ \"$($A read dead --follow -n 2 | sort | xargs)\" = '2000000 5000000' ]");
}

TEST_WITHIN(a_pipe_ends_if_it_can_store_nothing_and_acknowledges_nothing, 60)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    HOLDS("$A stream ensure a; $A stream ensure ids --dedup required; seq 3 | $A pub a");
    node_expect(node, "$A pipe a -g g --to a", USAGE);
    node_expect(node, "$A pipe a -g g --to b --lines", USAGE);
    node_expect(node, "$A pipe a -g g --to missing", NOT_FOUND);
    node_expect(node, "$A pipe a -g g --to 'no name'", USAGE);
    HOLDS("$A stream ensure gone; $A stream delete gone --yes gone;"
          "$A user add reader --role consume > $D/reader");
    node_expect(node, "$A pipe a -g g --to gone", CONFLICT);
    HOLDS("! RAILGUN_SERVER=file:$D/reader ${A%% *} pipe a -g g --to ids 2> $D/said;"
          "grep DENIED $D/said");
    node_expect(node, "$A group info a g", NOT_FOUND); /* so no message has counted as failed */
    HOLDS("$A stream ensure fenced; $A stream set fenced fence=5");
    node_expect(node, "$A pipe a -g g --to fenced", CONFLICT);
    HOLDS("! $A pipe a -g g --to ids 2> $D/said; grep -i \"ids.* ID\" $D/said");
    HOLDS("[ $($A consume a -g g -n 3 | wc -l) = 3 ]");
}

TEST_WITHIN(a_filter_or_mode_on_the_command_line_is_never_ignored_in_silence, 60)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    HOLDS("$A stream ensure a; $A stream ensure b; $A pub a 1 --key eu.x; $A pub a 2 --key us.x;"
          "$A pipe a -g g --to b --filter 'us.*' -n 1; [ $($A read b) = 2 ]");
    node_expect(node, "$A pipe a -g g --to b --filter 'eu.*' --idle 1s", CONFLICT);
    node_expect(node, "$A consume a -g g --filter 'eu.*' --idle 1s", CONFLICT);
    node_expect(node, "$A consume a -g g --mode keyed --idle 1s", CONFLICT);
    node_expect(node, "$A pipe a --to b -g g --mode keyed --idle 1s", CONFLICT);
    HOLDS("$A consume a -g x --mode exclusive -n 1");
    node_expect(node, "$A consume a -g x --mode exclusive --order relaxed --idle 1s", CONFLICT);
}
