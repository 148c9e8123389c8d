/* adminctl pub: how input becomes records, and what it reports about lines that are not stored. */
#include "tests/system/lib/ctl.h"

#include <stdio.h>
#include <string.h>

TEST_WITHIN(records_are_made_of_texts_lines_files_and_keys, 60)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    struct process said CLOSED_BY(process_release) = {0};
    ck_assert_int_eq(SHELL("$A stream ensure s && $A pub s hello && $A pub s -- -5 && "
                           "printf 'a\\0b\\n\\0' | $A pub s --delimiter '\\0' && "
                           "printf 'a\\nb\\n' | $A pub s --whole && "
                           "printf 'k:v\\nnone\\n' | $A pub s -K :"),
                     OK);
    ck_assert_int_eq(SHELL("$A read s -f '%o(%k)%p|'"), OK);
    ck_assert_str_eq(buf_text(&said.out), "1()hello|2()-5|3()a|4()b\n|5()a\nb\n|6(k)v|7()none|");
    ck_assert_int_eq(SHELL("printf 'a\\r\\n' | $A pub s"), OK);
    ck_assert(process_complained(&said, "-D '\\r\\n'"));
    ck_assert_int_eq(SHELL("printf 'a\\r\\nb' | $A pub s -D '\\r\\n' && $A read s --from -2"), OK);
    ck_assert_uint_eq(said.err.size, 0);
    ck_assert(process_said(&said, "a\nb\n"));
    ck_assert_int_eq(SHELL("$A pub s text --file x"), USAGE);
    ck_assert_int_eq(SHELL("echo input | $A pub s - && $A read s --from -1"), OK);
    ck_assert_str_eq(buf_text(&said.out) + strlen(buf_text(&said.out)) - 6, "input\n");
    /* message IDs */
    ck_assert_int_eq(SHELL("seq 3 | $A pub s --id '{line}'"), OK);
    ck_assert(!process_complained(&said, "adminctl"));
    ck_assert_int_eq(SHELL("$A stream ensure d --dedup optional > /dev/null; "
                           "seq 3 | $A pub d --id '{line}' | grep published; "
                           "seq 3 | $A pub d --id '{line}' | grep -E 'published|duplicates'"),
                     OK);
    ck_assert_str_eq(buf_text(&said.out),
                     "published         3\npublished         0\nduplicates        3\n");
    ck_assert_uint_eq(said.err.size, 0);
}

/* Check the last JSON object that was printed. */
static void expect_counts(struct process *said, uint64_t stored, uint64_t failed,
                          uint64_t not_tried)
{
    const char *text = buf_text(&said->out);
    ck_assert_msg(json_number(text, NULL, "stored") == stored &&
                      json_number(text, NULL, "failed") == failed &&
                      json_number(text, NULL, "not_tried") == not_tried,
                  "%s%s", text, buf_text(&said->err));
}

TEST_WITHIN(a_line_that_cannot_be_stored_is_named_and_all_are_counted, 60)
{
    static const char *const ways[] = {"", "--once", "--id 'i-{n}'"};
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    struct process said CLOSED_BY(process_release) = {0};
    char line[400];
    ck_assert_int_eq(SHELL("$A stream ensure small --record-max 100 --set dedup.mode=optional"),
                     OK);
    for (size_t i = 0; i < sizeof(ways) / sizeof(ways[0]); i++) {
        /* longer than any record: later lines are not tried */
        (void) snprintf(line, sizeof(line),
                        "$A stream ensure s%zu; cd $D; { seq 2; head -c 1100000 /dev/zero | "
                        "tr '\\0' x; echo; seq 7; } > lines; $A pub s%zu -f lines -o json %s",
                        i, i, ways[i]);
        ck_assert_int_eq(SHELL(line), FAILED);
        expect_counts(&said, 2, 1, 7);
        ck_assert(process_complained(&said, "lines, line 3: not stored"));
        ck_assert(process_complained(&said, "1048576"));
        (void) snprintf(line, sizeof(line), "$A read s%zu | wc -l", i);
        ck_assert_int_eq(SHELL(line), OK);
        ck_assert_str_eq(buf_text(&said.out), "2\n");
    }
    /* longer than this stream allows: the server refuses the whole batch that has this line */
    ck_assert_int_eq(SHELL("{ seq 2; seq -s, 99; seq 2; } | $A pub small -o json"), FAILED);
    ck_assert_uint_eq(json_number(buf_text(&said.out), NULL, "failed"), 1);
    ck_assert_uint_eq(json_number(buf_text(&said.out), NULL, "stored") +
                          json_number(buf_text(&said.out), NULL, "not_tried"),
                      4);
    ck_assert(process_complained(&said, "line 3"));
    ck_assert(process_complained(&said, "at most 100 bytes"));
    ck_assert_int_eq(SHELL("seq 3 | $A pub nowhere -o json"), NOT_FOUND);
    ck_assert(process_complained(&said, "line 1"));
    ck_assert_int_eq(SHELL("$A pub small -f / -o json"), FAILED);
    ck_assert(process_complained(&said, "Is a directory"));
    /* if a line cannot be published to a topic, its number is reported, too */
    ck_assert_int_eq(SHELL("$A es pub t < $D/lines"), FAILED);
    ck_assert(process_said(&said, "published  2"));
    ck_assert(process_complained(&said, "standard input, line 3: not published to 't'"));
    ck_assert_int_eq(SHELL("$A es pub t < /"), FAILED);
    ck_assert(process_complained(&said, "Is a directory"));
}

TEST_WITHIN(lines_whose_ids_are_known_are_counted_as_duplicates, 60)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    struct process said CLOSED_BY(process_release) = {0};
    ck_assert_int_eq(NODE_CTL(node, &said, "stream", "ensure", "orders", "--dedup", "optional"),
                     OK);
    ck_assert_int_eq(node_ctl(node, &said, "a\nb\na\n",
                              (const char *const[]){"pub", "orders", "--id", "{hash}", NULL}),
                     OK);
    ck_assert_uint_eq(json_number(buf_text(&said.out), NULL, "duplicates"), 1);
    ck_assert_int_eq(NODE_CTL(node, &said, "stream", "info", "orders"), OK);
    ck_assert_uint_eq(json_number(buf_text(&said.out), NULL, "records"), 2);
}

TEST_WITHIN(who_stops_pub_is_told_what_is_stored, 60)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    struct process said CLOSED_BY(process_release) = {0};
    ck_assert_int_eq(SHELL("$A stream ensure s"), OK);
    /* pub is stopped when the first line is stored, while it waits for the next one */
    ck_assert_int_eq(SHELL("mkfifo $D/lines; $A pub s -f $D/lines -o json & "
                           "exec 3> $D/lines; echo one >&3; $A read s --follow -n 1; "
                           "kill -INT $!; wait $!"),
                     FAILED);
    ck_assert(process_said(&said, "\"published\": 1"));
    ck_assert(process_complained(&said, "stopped"));
}
