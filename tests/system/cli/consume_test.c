/* adminctl read and consume: what a group remembers, and commands that fail or are stopped. */
#include "tests/system/lib/ctl.h"

#include <stdio.h>

enum { LONG = 60 };

TEST_WITHIN(lines_go_in_and_come_out_and_a_group_remembers, 60)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    struct process said CLOSED_BY(process_release) = {0};
    node_ensure(node, "orders");
    ck_assert_int_eq(
        node_ctl(node, &said, "one\ntwo\n\nthr\xc3\xa9\xc3\xa9\n", WORDS("pub", "orders")), OK);
    ck_assert_uint_eq(json_number(buf_text(&said.out), NULL, "published"), 4);
    ck_assert_uint_eq(json_number(buf_text(&said.out), NULL, "first_offset"), 1);
    ck_assert_uint_eq(json_number(buf_text(&said.out), NULL, "last_offset"), 4);
    ck_assert_int_eq(NODE_CTL(node, &said, "read", "orders", "--from", "2", "--count", "1"), OK);
    ck_assert_uint_eq(json_number(buf_text(&said.out), NULL, "offset"), 2);
    ck_assert(json_has_text(buf_text(&said.out), "payload", "two"));
    ck_assert_int_eq(
        NODE_CTL(node, &said, "consume", "orders", "-g", "workers", "--count", "2", "-o", "table"),
        OK);
    ck_assert_str_eq(buf_text(&said.out), "one\ntwo\n");
    ck_assert_int_eq(NODE_CTL(node, &said, "group", "info", "orders", "workers"), OK);
    ck_assert_uint_eq(json_number(buf_text(&said.out), NULL, "floor"), 2);
    ck_assert_uint_eq(json_number(buf_text(&said.out), NULL, "lag"), 2);
    ck_assert_int_eq(NODE_CTL(node, &said, "consume", "orders", "-g", "workers", "--count", "2",
                              "-o", "table", "--exec",
                              "cat > /dev/null; test $RAILGUN_OFFSET != 9"),
                     OK);
    ck_assert_int_eq(NODE_CTL(node, &said, "group", "info", "orders", "workers"), OK);
    ck_assert_uint_eq(json_number(buf_text(&said.out), NULL, "floor"), 4);
    ck_assert_int_eq(NODE_CTL(node, &said, "group", "pending", "orders", "workers"), OK);
    ck_assert_int_eq(NODE_CTL(node, &said, "group", "ls", "orders"), OK);
    ck_assert(json_has_text(buf_text(&said.out), "group", "workers"));
    ck_assert_int_eq(NODE_CTL(node, &said, "stream", "info", "orders"), OK);
    ck_assert_uint_eq(json_number(buf_text(&said.out), NULL, "next_offset"), 5);
}

TEST_WITHIN(a_command_that_fails_gives_its_message_back, 60)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    struct process said CLOSED_BY(process_release) = {0};
    char marker[4096];
    char command[5000];
    node_ensure(node, "orders");
    ck_assert_int_eq(node_ctl(node, &said, "only\n", WORDS("pub", "orders")), OK);
    /* A command that fails the first time and succeeds the second time. */
    (void) snprintf(command, sizeof(command),
                    "echo $RAILGUN_ATTEMPT >> %s; test $RAILGUN_ATTEMPT = 2",
                    node_path(node, "attempts", marker));
    ck_assert_int_eq(NODE_CTL(node, &said, "consume", "orders", "-g", "workers", "--count", "1",
                              "--exec", command),
                     OK);
    ck_assert(process_complained(&said, "nacked 1"));
    ck_assert_int_eq(process_run(&said, LONG, WORDS("cat", marker), NULL), 0);
    ck_assert_str_eq(buf_text(&said.out), "1\n2\n");
}

TEST_WITHIN(a_message_on_which_the_command_fails_does_not_hold_up_the_others, 60)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    struct process said CLOSED_BY(process_release) = {0};
    ck_assert_int_eq(SHELL("$A stream ensure s && printf 'a\\nbad\\nb\\nc\\n' | $A pub s"), OK);
    ck_assert_int_eq(SHELL("$A consume s -g shared -n 3 --exec 'read l; [ $l != bad ] && echo $l'"),
                     OK);
    ck_assert_str_eq(buf_text(&said.out), "a\nb\nc\n");
    /* a message that fails once is delivered again soon enough for the default --idle */
    ck_assert_int_eq(SHELL("$A consume s -g again -n 4 --exec '[ $RAILGUN_OFFSET != 2 ] || "
                           "[ $RAILGUN_ATTEMPT -gt 1 ]'"),
                     OK);
    ck_assert(process_complained(&said, "acknowledged 4, nacked 1"));
    /* without a dead-letter stream, nothing can be rejected */
    ck_assert_int_eq(SHELL("$A consume s -g new --reject -n 1 --idle 100ms"), USAGE);
    ck_assert(process_complained(&said, "group 'new' has no dead-letter stream"));
    /* with strict order, later messages wait, and adminctl reports this */
    ck_assert_int_eq(SHELL("$A consume s -g ordered --mode exclusive --idle 300ms --exec "
                           "'read l; [ $l != bad ] && echo $l'"),
                     FAILED);
    ck_assert_str_eq(buf_text(&said.out), "a\n");
    ck_assert(process_complained(&said, "has strict order"));
}

TEST_WITHIN(what_is_done_is_acknowledged_though_more_messages_wait, 40)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    struct process said CLOSED_BY(process_release) = {0};
    ck_assert_int_eq(SHELL("$A stream ensure s && seq 100 | $A pub s"), OK);
    /* the command for the second message waits until the first one is acknowledged */
    ck_assert_int_eq(SHELL("export A; $A consume s -g slow -n 2 --prefetch 100 --exec "
                           "'[ $RAILGUN_OFFSET = 1 ] || until $A group info s slow -o json | "
                           "grep -q \"\\\"floor\\\": 1,\"; do sleep 0.1; done'"),
                     OK);
    /* the first line comes at once, not after many others */
    ck_assert_int_eq(SHELL("$A consume s -g paced --prefetch 100 --rate 1 | head -n 1"), OK);
    ck_assert_str_eq(buf_text(&said.out), "1\n");
}

TEST_WITHIN(a_command_that_is_interrupted_with_consume_has_not_failed, 60)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    struct process said CLOSED_BY(process_release) = {0};
    ck_assert_int_eq(SHELL("$A stream ensure s && $A pub s x && $A group ensure s g --dlq s.dead"),
                     OK);
    /* the command sends SIGINT to its process group, as Ctrl-C in a terminal does */
    ck_assert_int_eq(SHELL("setsid -w $A consume s -g g --reject --exec 'kill -INT 0; sleep 50'"),
                     OK);
    ck_assert(process_complained(&said, "nacked 1"));
    ck_assert_int_eq(SHELL("$A group pending s g -o json"), OK);
    ck_assert(process_said(&said, "\"first\": 1"));
    ck_assert(process_said(&said, "\"failed\": 0"));
}

TEST_WITHIN(who_follows_a_stream_learns_that_the_connection_is_lost, 60)
{
    struct node *node CLOSED_BY(node_destroy) = NODE_UP();
    struct process said = {0};
    ck_assert_int_eq(SHELL("$A stream ensure s && $A pub s x && "
                           "{ $A read s --follow > $D/out 2> $D/err & echo $! > $D/pid; } && "
                           "until grep -q x $D/out; do sleep 0.05; done"),
                     OK);
    node_kill(node, NODE_FRONTD);
    ck_assert_int_eq(SHELL("until grep -q 'connection lost' $D/err; do sleep 0.05; done; "
                           "kill $(cat $D/pid)"),
                     OK);
    process_release(&said);
    node_kill_all(node);
}
