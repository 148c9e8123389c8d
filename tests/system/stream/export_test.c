/* `stream export` and `stream import`: each record comes back once and unchanged. An interrupted
 * command says how to continue. */
#include "tests/system/lib/ctl.h"

#include <stdio.h>
#include <string.h>

enum { LINES = 100000 };

TEST_WITHIN(exported_records_come_back_unchanged_and_once, 60)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    struct process said CLOSED_BY(process_release) = {0};
    ck_assert_int_eq(SHELL("cd $D; for s in a b c; do $A stream ensure $s; done; "
                           "$A stream ensure ids --dedup optional; "
                           "seq 5 | $A pub a -k 'a \"key\"' -H h=$'\\xff'; "
                           "printf 'a\\0b\\n\\xff\\n\\n\\xc3\\xa9\\\\\\n' | $A pub a --id 'i{n}'"),
                     OK);
    ck_assert_int_eq(SHELL("$A stream export a $D/file && $A stream import b $D/file && "
                           "$A stream export b > $D/again && "
                           "cmp <(sed 's/\"ts_us\": [0-9]*//' $D/file) "
                           "<(sed 's/\"ts_us\": [0-9]*//' $D/again) && wc -l < $D/again"),
                     OK);
    ck_assert(process_said(&said, "\n9\n"));
    /* pieces join without a gap or an overlap */
    ck_assert_int_eq(SHELL("{ $A stream export a --to 4; $A stream export a --from 4 --to -2; "
                           "$A stream export a --from -2; } | cmp - $D/file"),
                     OK);
    ck_assert_int_eq(SHELL("$A stream export a - --format raw --to 4 | "
                           "$A stream import c --format raw && $A read c | tr '\\n' ' '"),
                     OK);
    ck_assert(process_said(&said, "1 2 3 "));

    /* a second import stores nothing twice */
    ck_assert_int_eq(SHELL("$A stream import b $D/file"), CONFLICT);
    ck_assert(process_complained(&said, "--skip 0"));
    ck_assert_int_eq(SHELL("tail -n 4 $D/file > $D/four; for i in 1 2; do $A stream import ids "
                           "$D/four -o json; done"),
                     OK);
    ck_assert(process_said(&said, "\"stored\": 0, \"duplicates\": 4"));

    ck_assert_int_eq(SHELL("$A stream export a $D/file"), FAILED);
    ck_assert(process_complained(&said, "exists"));
    ck_assert_int_eq(SHELL("$A stream export nowhere $D/new || { test ! -e $D/new && exit 3; }"),
                     NOT_FOUND);
    ck_assert_int_eq(SHELL("$A stream import nowhere $D/file"), NOT_FOUND);
}

TEST_WITHIN(an_import_takes_records_that_only_other_protocols_can_publish, 60)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    struct process said CLOSED_BY(process_release) = {0};
    ck_assert_int_eq(
        SHELL(
            "set -eo pipefail; cd $D; $A stream ensure a; { "
            "echo '{\"event_ms\": 1, \"key\": \"\", \"headers\": [{\"name\": \"\", \"value\": "
            "\"\", \"is_null\": false}], \"payload\": \"\"}'; "
            "printf '{\"payload\": \"%1500000s\"}\\n'; printf '{\"headers\": ['; "
            "printf '{\"name\": \"%s\", \"value\": \"\"}, ' {1..99}; "
            "printf '{\"name\": \"h\", \"value\": \"%20000s\"}], \"payload\": \"\"}\\n'; } > odd; "
            "$A stream import a odd; $A stream ensure again; "
            "$A stream export a | $A stream import again; for s in a again; do "
            "$A read $s -o json | cut -d ' ' -f 5- | cmp - <(cut -c 2- odd); done"),
        OK);
    ck_assert_int_ne(SHELL("$A stream ensure b --record-max 1000; $A stream import b $D/odd"), OK);
    ck_assert(process_complained(&said, "the stream's record_max_bytes"));
}

TEST_WITHIN(an_interrupted_export_or_import_says_how_to_continue, 60)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    struct process said CLOSED_BY(process_release) = {0};
    ck_assert_int_eq(SHELL("$A stream ensure a; $A stream ensure b; seq 20000 | $A pub a"), OK);
    /* the file may have 100 KiB: it ends with a whole record, and the rest can be added */
    ck_assert_int_eq(SHELL("cd $D; (ulimit -f 100; trap '' XFSZ; $A stream export a file); "
                           "test $? = 1 && test ! -e file && mv file.incomplete-* file && "
                           "tail -n 1 file"),
                     OK);
    ck_assert(process_said(&said, "\"}\n"));
    ck_assert(process_complained(&said, "To continue: adminctl stream export a --from "));
    ck_assert_int_eq(
        SHELL("cd $D; next=$(($(wc -l < file) + 1)); "
              "$A stream export a --from $next >> file; $A stream export a | cmp - file"),
        OK);
    /* a damaged line ends the import; after it is mended, the rest follows */
    ck_assert_int_eq(SHELL("cd $D; sed '12345s/.$//' file > bad; $A stream import b bad"), USAGE);
    ck_assert(process_complained(&said, "bad, line 12345: not stored"));
    ck_assert(process_complained(&said, "adminctl stream import --skip 12344 b bad"));
    ck_assert_int_eq(SHELL("$A stream import b $D/file --skip 12344 && "
                           "cmp <($A read a) <($A read b)"),
                     OK);
    /* the command also works for names that look like options */
    ck_assert_int_eq(SHELL("cd $D; $A stream ensure -- -c; cp bad ./-file; "
                           "$A stream import -- -c -file 2> said; cp file ./-file; "
                           "eval \"$(sed -n \"s|.*after them: adminctl|$A|p\" said)\" && "
                           "cmp <($A read a) <($A read -- -c)"),
                     OK);
}

TEST_WITHIN(an_export_has_only_the_chosen_keys_also_when_it_is_continued, 60)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    struct process said CLOSED_BY(process_release) = {0};
    ck_assert_int_eq(
        SHELL("set -eo pipefail; cd $D; $A stream ensure a; $A stream ensure t --partitions 3; "
              "printf '%s\\n' eu.a:1 us.a:2 eu.b:3 eu.a:4 us.b:5 > in; "
              "for s in a t; do $A pub $s -K : < in; done; "
              "is() { test \"$($A stream export \"${@:2}\" | sed 's/.*\"payload\": \"//' | "
              "sort | tr -dc 0-9)\" = \"$1\"; }; "
              "for s in a t; do is 134 $s --filter 'eu.*'; is 14 $s --key eu.a; "
              "is '' $s --key none; done; is 13 a --filter 'eu.*' --to 4"),
        OK);
    ck_assert_int_eq(SHELL("$A stream export a --key ''"), USAGE);
    ck_assert_int_eq(
        SHELL("set -e; cd $D; $A stream ensure big; seq 9000 | sed 's/.*\\(.\\)/k.\\1:&/' | "
              "$A pub big -K :; chosen=(big --filter 'k.1,k.2' --to 8000); "
              "(ulimit -f 100; trap '' XFSZ; $A stream export \"${chosen[@]}\" file 2> said) && "
              "false; eval \"$(sed -n \"s|.*To continue: adminctl|$A|p\" said)\"; "
              "$A stream export \"${chosen[@]}\" | cmp - file.incomplete-*"),
        OK);
}

TEST_WITHIN(an_import_stores_each_line_once_though_logd_is_killed, 90)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    struct process import CLOSED_BY(process_release) = {0};
    struct process said CLOSED_BY(process_release) = {0};
    struct buf lines CLOSED_BY(buf_release) = {0};
    struct buf wanted CLOSED_BY(buf_release) = {0};
    for (int i = 1; i <= LINES; i++) {
        buf_printf(&lines, "{\"payload\": \"%d\"}\n", i);
    }
    node_ensure(node, "a");
    node_ctl_start(node, &import, buf_text(&lines),
                   (const char *const[]){"stream", "import", "a", NULL});
    ck_assert(WAIT_FOR(SHELL("$A read a -n 1 | grep 1") == OK, 20));
    node_restart(node, NODE_LOGD);
    ck_assert(process_wait(&import, 60));
    ck_assert_msg(import.exit == OK, "%s", buf_text(&import.err));
    buf_printf(&wanted, "seq %d | cmp - <($A read a)", LINES);
    ck_assert_int_eq(SHELL(buf_text(&wanted)), OK);
}

TEST_WITHIN(no_key_is_missing_if_all_change_during_an_export_or_a_backup, 90)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    struct process said CLOSED_BY(process_release) = {0};
    ck_assert_int_eq(
        SHELL("set -eo pipefail; cd $D; $A stream ensure t --table; $A stream ensure e --table; "
              "v=$(head -c 45000 /dev/urandom | base64 -w0); for k in {1..200}; do "
              "printf '{\"key\": \"%s\", \"payload\": \"%s\"}\\n' $k $v; done > all; "
              "put() { tac all | $A stream import t --skip 0 >&2; }; put; "
              "stall() { dd bs=1000 count=1; put; cat; }; "
              "$A stream export t | stall | $A stream import e; "
              "$A stream backup t - | stall > t.tar; $A stream restore t.tar --as b; "
              "for s in e b; do $A keys $s | sort -n | cmp - <(seq 200); done"),
        OK);
}
