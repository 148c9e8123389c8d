/* `stream backup` and `stream restore`: a restored stream equals its original, and a stream that is
 * not complete never looks as if it was. */
#include "tests/system/lib/ctl.h"

#include <stdio.h>
#include <string.h>

TEST_WITHIN(a_restored_stream_equals_its_backup, 60)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    struct process said CLOSED_BY(process_release) = {0};
    ck_assert_int_eq(SHELL("$A stream ensure s --dedup optional -V 3; $A stream ensure empty; "
                           "seq 300 | $A pub s -k key -H h=$'\\xff'; "
                           "for i in 1 2 3; do seq 100 | $A pub s --id \"$i-{n}\"; done; "
                           "$A stream purge s --before 40 --yes s; $A consume s -g some -n 10; "
                           "$A consume s -g all -n 561 && $A group pause s all; "
                           "$A group ensure s unused --from latest; "
                           "seq 5 | $A pub empty; $A stream purge empty --yes empty"),
                     OK);
    ck_assert_int_eq(SHELL("$A stream backup s $D/s.tar && $A stream restore $D/s.tar --as t && "
                           "cmp <($A stream export s) <($A stream export t)"),
                     OK);
    ck_assert_int_eq(
        SHELL("for s in s t; do for g in some all unused; do $A group info $s $g "
              "-o json | grep -oE '\"(floor|lag|version|paused)\": [^,]*'; done; "
              "$A stream info $s | grep -E '^(version|dedup_ids|first|last_r)'; done | "
              "sort | uniq -c | grep -v ' [24680] '"),
        FAILED); /* grep finds no line that only one of the streams has */
    ck_assert_str_eq(buf_text(&said.out), "");
    /* IDs are remembered, and offsets continue */
    ck_assert_int_eq(SHELL("seq 101 | $A pub t --id '3-{n}' -o json"), OK);
    ck_assert(process_said(&said, "\"stored\": 1, \"duplicates\": 100"));
    ck_assert(process_said(&said, "\"last_offset\": 601"));
    /* through a pipe, in another namespace, without records */
    ck_assert_int_eq(SHELL("$A stream backup empty - > $D/e.tar && "
                           "$A --namespace other stream restore $D/e.tar && "
                           "$A --namespace other pub empty x -o json"),
                     OK);
    ck_assert(process_said(&said, "\"last_offset\": 6"));
    /* other tools can read and write it; this node cannot have three replicas */
    ck_assert_int_eq(SHELL("cd $D && mkdir x && tar xf s.tar -C x && cd x && "
                           "sha256sum --quiet -c SHA256SUMS && "
                           "sed -i 's/\"replicas\": 1/\"replicas\": 3/' stream.json && "
                           "sha256sum stream.json 0* > SHA256SUMS && tar cf ../x.tar ./* && "
                           "$A stream restore ../x.tar --as x && "
                           "cmp <($A stream export s) <($A stream export x)"),
                     OK);
}

/* The backup waits for the pipe with its first chunk, long before it reads the key. */
TEST_WITHIN(the_backup_of_a_table_has_a_key_that_changes_meanwhile, 120)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    struct process said CLOSED_BY(process_release) = {0};
    ck_assert_int_eq(SHELL("set -e; $A stream ensure s --table --per-key 1000; "
                           "head -c 18M /dev/urandom | base64 -w 100000 | $A pub s -k large; "
                           "$A put s key first-value; $A stream backup s - | { head -c 1; "
                           "$A put s key second-value --ttl 1h >&2; cat; } > $D/s.tar; "
                           "$A stream restore $D/s.tar --as t; $A get t key"),
                     OK);
    ck_assert(process_said(&said, "second-value"));
}

TEST_WITHIN(a_backup_that_is_damaged_or_in_the_way_changes_nothing, 60)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    struct process said CLOSED_BY(process_release) = {0};
    ck_assert_int_eq(SHELL("$A stream ensure s; seq 1000 | $A pub s; $A stream backup s $D/s.tar"),
                     OK);
    ck_assert_int_eq(SHELL("$A stream backup s $D/s.tar"), FAILED);
    ck_assert(process_complained(&said, "File exists"));
    ck_assert_int_eq(
        SHELL("$A stream backup nowhere $D/n.tar || { test ! -e $D/n.tar && exit 3; }"), NOT_FOUND);
    ck_assert_int_eq(SHELL("$A stream backup s - > /dev/full"), FAILED);
    ck_assert(process_complained(&said, "No space left on device"));
    ck_assert_int_eq(SHELL("$A stream restore $D/s.tar"), CONFLICT);
    ck_assert(process_complained(&said, "--as NAME"));

    /* The place of each file depends on how the records were batched. */
    ck_assert_int_eq(SHELL("cd $D; sed s/retention/xetention/ s.tar > bad; "
                           "$A stream restore bad --as t"),
                     FAILED);
    ck_assert(process_complained(&said, "stream.json is damaged (bytes "));
    ck_assert_int_eq(SHELL("cd $D; head -c 2500 s.tar > cut; $A stream restore cut --as t"),
                     FAILED);
    ck_assert(process_complained(&said, "it is cut off: it ends at byte 2500"));
    ck_assert_int_eq(SHELL("seq 3000 > $D/text; $A stream restore $D/text --as t"), FAILED);
    ck_assert(process_complained(&said, "no tar file"));
    ck_assert_int_eq(SHELL("$A stream info t"), NOT_FOUND);
}

TEST_WITHIN(a_restore_continues_though_logd_is_killed, 90)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    struct process restore CLOSED_BY(process_release) = {0};
    struct process said CLOSED_BY(process_release) = {0};
    char path[4096];
    ck_assert_int_eq(SHELL("$A stream ensure s; seq 300000 | $A pub s; "
                           "$A stream backup s $D/s.tar; $A stream ensure t --set restoring=true"),
                     OK);
    ck_assert_int_eq(SHELL("! $A pub t x && ! $A read t --timeout 100ms"), OK);
    ck_assert(process_complained(&said, "the stream is being restored from a backup"));
    node_ctl_start(node, &restore, NULL,
                   (const char *const[]){"stream", "restore", node_path(node, "s.tar", path),
                                         "--as", "t", NULL});
    (void) WAIT_FOR(SHELL("$A stream info t -o json | grep -E 'next_offset\": .{3}'") == OK, 5);
    node_restart(node, NODE_LOGD);
    ck_assert(process_wait(&restore, 60));
    ck_assert_msg(restore.exit == OK, "%s", buf_text(&restore.err));
    ck_assert_int_eq(SHELL("cmp <($A stream export s) <($A stream export t)"), OK);
}
