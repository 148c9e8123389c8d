/* Appends to a key, its history, and saved positions, with adminctl. */
/* @rooms adminctl/messages */
#include "tests/lib/test.h"
#include "tests/system/lib/ctl.h"

#define OTHER_ID "93a63e96-d0a7-4230-8950-4e5d8ba30c8c"
#define OWN_ID   "$($A stream info s -o json | jq -r .stream_id)"

static void expect_output(const struct node *node, const char *script, const char *wanted)
{
    struct process said CLOSED_BY(process_release) = {0};
    ck_assert_int_eq(SHELL(script), OK);
    ck_assert_str_eq(buf_text(&said.out), wanted);
}

TEST(pub_appends_all_lines_or_none_if_the_key_has_the_offset)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    struct process said CLOSED_BY(process_release) = {0};
    node_expect(node, "$A stream ensure s && seq 2 | $A pub s -k a --if-offset 0", OK);
    node_expect(node, "$A pub s 3 -k b --if-offset 0", OK);
    ck_assert_int_eq(SHELL("seq 2 | $A pub s -k a --if-offset 3"), CONFLICT);
    ck_assert(process_complained(&said, "the key has offset 2"));
    const char *again = "seq 4 5 | $A pub s -k a --if-offset 2 --id 'c-{n}' -o json | jq -c "
                        "'[.offset, .duplicate]'";
    expect_output(node, again, "[5,false]\n");
    expect_output(node, again, "[5,true]\n");
    node_expect(node, "seq 8193 | $A pub s -k a --if-offset 5", FAILED);
    node_expect(node, "$A pub s -k a --if-offset 5 < /dev/null", USAGE);
    node_expect(node, "$A pub s x --if-offset 5", USAGE);
    node_expect(node, "$A pub s x -k a --if-offset 5 --once", USAGE);
    expect_output(node, "$A read s -f '%k%p '", "a1 a2 b3 a4 a5 ");
}

TEST(read_prints_the_last_records_of_a_key_newest_first)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    node_expect(node, "$A stream ensure s && seq 4 | $A pub s -k a && seq 5 | $A pub s -k b", OK);
    expect_output(node, "$A read s -k a --newest-first -f %p", "4321");
    expect_output(node, "$A read s -k a --newest-first --from -3 -f %p", "432");
    expect_output(node, "$A read s -k a --newest-first -n 2 -f %p", "43");
    expect_output(node, "$A read s -k c --newest-first -f %p", "");
    node_expect(node, "$A read s --newest-first", USAGE);
    node_expect(node, "$A read s -k a --newest-first --from 2", USAGE);
}

TEST(read_and_consume_continue_at_a_saved_offset_only_in_its_stream)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    struct process said CLOSED_BY(process_release) = {0};
    node_expect(node, "$A stream ensure s && seq 4 | $A pub s && $A consume s -g g -n 4", OK);
    expect_output(node, "$A read s --from 3 -f %p --stream-id " OWN_ID, "34");
    expect_output(node, "$A consume s -g g --from 3 -n 2 -f %p --stream-id " OWN_ID, "34");
    ck_assert_int_ne(SHELL("$A read s --from 3 --stream-id " OTHER_ID), OK);
    ck_assert(process_complained(&said, "STREAM_CHANGED"));
    ck_assert_int_ne(SHELL("$A consume s -g g --from 3 --stream-id " OTHER_ID), OK);
    ck_assert(process_complained(&said, "STREAM_CHANGED"));
    node_expect(node, "$A read s --stream-id 7", USAGE);
}
