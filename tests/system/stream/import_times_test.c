/* `stream import --keep-times`: the new stream has all records with their times, or it does not
 * exist. */
#include "tests/system/lib/ctl.h"

#include "common/base/str.h"

#define SHELL_HEAD                                                                                 \
    "set -eo pipefail; cd $D; "                                                                    \
    "line() { echo \"{\\\"ts_us\\\": $1, \\\"payload\\\": \\\"$2\\\"$3}\"; }; "

TEST_WITHIN(imported_records_keep_their_times, 60)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    struct process said CLOSED_BY(process_release) = {0};
    /* noon on 1, 2 and 3 January 2024 */
    ck_assert_int_eq(SHELL(SHELL_HEAD "{ line 1704110400000001 a; line 1704196800000000.0 b; echo; "
                                      "line 1704196800000000 c; line 1704283200000000 d; } | "
                                      "$A stream import s --keep-times -o json"),
                     OK);
    ck_assert(process_said(&said, "\"stored\": 4"));
    ck_assert_int_eq(SHELL("$A read s --from @2024-01-02T00:00:00Z --to @2024-01-03T00:00:00Z "
                           "-f '<%o%p>'; $A read s -n 1 -o json; $A pub s e"),
                     OK);
    ck_assert(process_said(&said, "<2b><3c>{\"offset\": 1, \"ts_us\": 1704110400000001,"));
    ck_assert_int_eq(SHELL(SHELL_HEAD "seq 50000 | $A pub s; $A stream export s all; "
                                      "$A stream import t all --keep-times; "
                                      "$A stream export t | cmp - all"),
                     OK);
}

TEST_WITHIN(the_new_stream_gets_the_settings_of_another, 60)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    struct process said CLOSED_BY(process_release) = {0};
    ck_assert_int_eq(SHELL(SHELL_HEAD
                           "$A stream ensure old --table --dedup required; "
                           "{ line 1704110400000000 1 ', \"key\": \"k\", \"id\": \"a\"'; "
                           "line $(date +%s%6N) 2 ', \"key\": \"k\", \"id\": \"b\"'; } | "
                           "$A stream import new --keep-times --like old; "
                           "test \"$($A get new k)\" = 2; $A pub new 2 -k k --id b -o json"),
                     OK);
    ck_assert(process_said(&said, "\"duplicates\": 1"));
    ck_assert_int_eq(
        SHELL(SHELL_HEAD "line 1704110400000000 a | $A stream import x --keep-times --like old"),
        USAGE);
    ck_assert(process_complained(&said, "requires IDs"));
    ck_assert_int_eq(SHELL(SHELL_HEAD "$A stream ensure brief --max-age 1h; "
                                      "line 1704110400000000 a | "
                                      "$A stream import x --keep-times --like brief"),
                     OK);
    ck_assert(process_complained(&said, "older than max_age"));
}

TEST_WITHIN(times_that_cannot_be_kept_are_refused_and_leave_no_stream, 60)
{
    static const struct {
        const char *arguments, *cause;
    } wrong[] = {
        {"1704110399999999 b", "line 2: the times go backwards"},
        {"1704110400000 b", "must be in microseconds"},
        {"1704110400000000000 b", "in the future"},
        {"'\"2024-01-02 12:00:00\"' b", "needs ts_us"},
        {"1704110400000000 b \", \\\"id\\\": \\\"$(printf %0129d 1)\\\"\"", "id is too long"},
        {"null b", "needs ts_us"},
        {"1704110400000000 b ', \"ttl_ms\": 5'", "need a table"},
        {"1704110400000000 b ', \"colour\": 5'", "'colour' would be lost"},
    };
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    struct process said CLOSED_BY(process_release) = {0};
    for (size_t i = 0; i < sizeof(wrong) / sizeof(wrong[0]); i++) {
        ck_assert_int_eq(SHELL(STR_FORMAT(512,
                                          SHELL_HEAD "{ line 1704110400000000 a; line %s; } | "
                                                     "$A stream import s --keep-times",
                                          wrong[i].arguments)),
                         USAGE);
        ck_assert_msg(process_complained(&said, wrong[i].cause), "%s", buf_text(&said.err));
        ck_assert_int_eq(SHELL("$A stream info s"), NOT_FOUND);
    }
    ck_assert_int_eq(SHELL(SHELL_HEAD "$A stream ensure s; $A pub s mine; "
                                      "line 1704110400000000 a > in; "
                                      "$A stream import s in --keep-times"),
                     CONFLICT);
    ck_assert(process_complained(&said, "--like s"));
    ck_assert_int_eq(SHELL("$A stream import new $D/in --keep-times --partition 1"), USAGE);
    ck_assert_int_eq(SHELL("test \"$($A read s)\" = mine"), OK);
}
