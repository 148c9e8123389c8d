/* A removal of records also removes their dead letters, and only theirs. */
#include "tests/system/lib/ctl.h"

#include "common/base/str.h"

/* The stream `jobs` has ann:1, bob:2, ann:3 and ann:4. Its two groups, and a group of the stream
 * `other`, have rejected them all into one stream. The user who then removes records may
 * manage only `jobs`. */
static void expect_after(const char *settings, const char *removal, const char *left)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    node_expect(
        node,
        STR_FORMAT(
            2000,
            "set -e; is() { got=$(eval \"$2\" | xargs); test \"$got\" = \"$1\" || "
            "{ echo \"$2: $got\" >&2; exit 1; }; }; "
            "$A stream ensure jobs %s; $A stream ensure other; "
            "for at in 'jobs a' 'jobs b' 'other a'; do $A group ensure $at --dlq dead; done; "
            "for s in jobs other; do printf 'ann:1\\nbob:2\\nann:3\\nann:4\\n' | $A pub $s -K :; "
            "done; "
            "for at in 'jobs -g a' 'jobs -g b' 'other -g a'; do $A consume $at -n 4 --reject; "
            "done; "
            "until test $($A dlq ls -o json | grep -o dlq_offset | wc -l) = 12; do sleep 0.1; "
            "done; "
            "narrow=$($A user add narrow --rule 'allow manage,sub stream:jobs'); "
            "RAILGUN_SERVER=$narrow ${A%%%% *} stream remove jobs %s --yes jobs; "
            "is \"$(echo %s %s 1 2 3 4 | xargs -n 1 | sort | xargs)\" '$A read dead | sort'; "
            "for g in a b; do $A dlq replay jobs $g --all; "
            "is '%s' \"$A consume jobs -g $g -n $(echo %s | wc -w)\"; "
            "$A group info jobs $g -o json | grep -q '\"lag\": 0'; done",
            settings, removal, left, left, left, left),
        OK);
}

TEST_WITHIN(a_removal_by_key_takes_the_dead_letters_of_records_that_have_left_their_queue, 120)
{
    expect_after("--retention acked", "--key ann", "2");
}

TEST_WITHIN(a_removal_takes_the_dead_letters_of_exactly_its_records, 240)
{
    expect_after("", "--offsets 2-3", "1 4");
    expect_after("", "--filter 'ann.#' --before 4", "2 4");
    expect_after("", "--key ann --keep 2", "2 3 4");
}

TEST_WITHIN(a_removal_takes_many_dead_letters_but_none_of_an_earlier_stream, 240)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    node_expect(node,
                "set -e; reject() { $A stream ensure jobs --retention acked; "
                "$A group ensure jobs a --dlq dead; "
                "seq $1 | sed 's/.*/ann:x\\nbob:x/' | $A pub jobs -K :; "
                "$A consume jobs -g a -n $(($1 * 2)) --reject > /dev/null; "
                "until test $($A read dead | wc -l) = $2; do sleep 0.1; done; }; "
                "reject 1 2; $A stream delete jobs --yes jobs; reject 5000 10002; "
                "until test -z \"$($A read jobs -n 1)\"; do sleep 0.1; done; "
                "$A stream remove jobs --key ann --keep 1 --yes jobs; "
                "test $($A read dead --key ann | wc -l) = 5001; "
                "$A stream remove jobs --key ann --yes jobs; "
                "test $($A read dead --key ann | wc -l) = 1; "
                "test $($A read dead --key bob | wc -l) = 5001",
                OK);
}
