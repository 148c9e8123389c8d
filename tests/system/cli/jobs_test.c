/* Workers that run a process for each job: `--exec` of consume and pipe, and examples/worker.c. */
#include "tests/system/lib/ctl.h"

#include <stdlib.h>

/* The group g of s gives up at the first failure. `ended FILE` waits for the processes in it. */
#define HOLDS(line)                                                                                \
    node_expect(node,                                                                              \
                "set -e; cd $D; export A; $A stream ensure s;"                                     \
                "$A group ensure s g --dlq dead --dlq-max-failed 1;"                               \
                "await() { until eval \"$1\"; do sleep 0.05; done; };"                             \
                "ended() { for p in $(cat $1); do"                                                 \
                "  await \"! grep -qs '^State:.[^Z]' /proc/$p/status\"; done; };"                  \
                "reasons() { $A read dead --follow -n $1 -f '%h\\n' > reasons; };" line,           \
                OK)

/* A child, an orphan, and one in another session. */
#define FAMILY                                                                                     \
    "'sleep 100 & echo $! >> pids; (sleep 100 & echo $! >> pids);"                                 \
    " setsid sleep 100 & echo $! $$ >> pids; touch begun; wait'"

TEST_WITHIN(commands_run_at_once_and_no_more_than_the_count, 60)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    HOLDS("seq 20 | $A pub s; $A consume s -g g --concurrency 3 -n 5 --exec"
          "  'echo $(cat) >> begun; until [ $(wc -l < begun) -ge 3 ]; do sleep 0.05; done';"
          "[ \"$(sort begun | xargs)\" = '1 2 3 4 5' ];"
          "[ $($A consume s -g g -n 1) = 6 ];"
          "$A consume s -g g -n 1 --timeout 1m --exec true 2> said; grep -e --max-work said");
    node_expect(node, "$A consume s -g g --concurrency 2", USAGE);
    node_expect(node, "$A consume s -g g --concurrency 0 --exec true", USAGE);
}

TEST_WITHIN(strict_order_runs_one_command_in_each_partition, 60)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    HOLDS("$A stream ensure t --partitions 2;"
          "for p in 0 1; do seq 3 | $A pub t --partition $p; done;"
          "$A consume t --all-partitions -g g --mode exclusive --concurrency 6 --prefetch 20 -n 6"
          "  --exec 'exec >> p$RAILGUN_PARTITION; cat;"
          "  until [ -s p0 -a -s p1 ]; do sleep 0.05; done; printf .';"
          "[ $(cat p0 p1) = 1.2.3.1.2.3. ]");
}

TEST_WITHIN(a_busy_worker_leaves_the_jobs_of_all_partitions_to_others, 60)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    HOLDS("$A stream ensure t --partitions 3; $A group ensure t g --all-partitions --ack-wait 1h;"
          "for p in 0 1 2; do seq 2 | $A pub t --partition $p; done;"
          "$A consume t --all-partitions -g g -n 1 --exec"
          "  'touch begun; until [ -e go ]; do sleep 0.05; done' &"
          "await '[ -e begun ]'; $A consume t --all-partitions -g g -n 5; touch go; wait $!");
}

TEST_WITHIN(the_time_limit_kills_a_command_with_its_children_and_frees_its_place, 60)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    HOLDS("$A stream ensure out; touch pids; n=0; for verb in consume 'pipe --to out'; do"
          "  seq 2 | $A pub s; $A $verb s -g g --max-work 300ms --exec " FAMILY " &"
          "  reasons $((n += 2)); ended pids; kill $!; wait $!; done;"
          "[ $(grep -c 'the handler took too long' reasons) = 4 ]");
}

TEST_WITHIN(commands_end_when_adminctl_is_killed, 60)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    HOLDS("$A pub s x; $A consume s -g g --exec " FAMILY " &"
          "await '[ -e begun ]'; kill -9 $!; ended pids");
}

TEST_WITHIN(a_drain_waits_for_commands_unless_the_group_has_a_limit, 60)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    HOLDS("seq 3 | $A pub s; $A consume s -g g --concurrency 2 --exec"
          "  'touch j$(cat); until [ -e go ]; do sleep 0.05; done' &"
          "await '[ -e j1 -a -e j2 ]'; kill $!;"
          "await '$A group info s g -o json | grep -q draining'; touch go; wait $!;"
          "$A group set s g --drain-timeout 100ms; $A consume s -g g --exec " FAMILY " &"
          "await '[ -e begun ]'; kill $!; wait $!; ended pids;"
          "[ $($A consume s -g g -n 1) = 3 ]");
}

TEST_WITHIN(a_dead_letter_says_how_its_command_has_failed, 60)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    HOLDS("seq 3 | $A pub s; $A consume s -g g -n 1 2> said --exec 'case $(cat) in"
          "  1) seq 50000 >&2; printf \"no price \\377\\n\\n\" >&2; exit 7;; 2) kill -9 $$; esac';"
          "reasons 2; grep 'exit code 7: no price' reasons; grep 'signal 9' reasons;"
          "cmp <(seq 50000) <(head -n 50000 said)");
}

TEST_WITHIN(a_command_keeps_its_terminal_the_order_of_its_lines_and_its_background, 60)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    HOLDS("seq 3 | $A pub s; echo yes | script -qec \"$A consume s -g g -n 1 --max-work 1h"
          "  --exec '[ -t 2 ] && head -n 1 /dev/tty > typed'\" /dev/null; grep yes typed;"
          "$A consume s -g g -n 1 --exec 'echo a >&2; echo b; echo c >&2' > both 2>&1;"
          "[ \"$(head -n 3 both | xargs)\" = 'a b c' ];"
          "$A consume s -g g -n 1 2> said --exec"
          "  '(until [ -e go ]; do sleep 0.05; done; echo late >&2) &';"
          "touch go; await 'grep -q late said'");
}

TEST_WITHIN(the_example_worker_reports_failures_and_timeouts_and_drains, 60)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    ck_assert_int_eq(setenv("ADDRESS", node_address(node), 1), 0);
    HOLDS("worker=\"${A%%/bin/adminctl *}/examples/worker $ADDRESS s g 2\";"
          "printf 'pear\\n5\\n' | $A pub s; $worker 0 > said &"
          "reasons 1; await 'grep -q \"5 ms\" said'; kill $!; wait $!;"
          "$A pub s 100000; $worker 1 > said & reasons 2; kill $!; wait $!;"
          "grep 'no number' reasons; grep 'took too long' reasons; [ ! -s said ]");
}
