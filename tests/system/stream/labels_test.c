/* What other protocols keep in streams: labels, subjects, and event_ms and is_null of records. */
#include "common/wire/scan.h"
#include "tests/system/lib/ctl.h"
#include "tests/system/lib/raw.h"

TEST(no_subject_belongs_to_two_streams)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    struct process said CLOSED_BY(process_release) = {0};
    ck_assert_int_eq(SHELL("$A stream ensure a --subjects 'eu.*.paid us.#' --labels k=v && "
                           "$A group ensure a g --labels x=y && $A group lock a g labels && "
                           "$A stream ensure b --subjects 'eu.*.sent eu.*.paid.late' && "
                           "$A -N other stream ensure c --subjects '#'"),
                     OK);
    ck_assert_int_ne(SHELL("$A stream ensure c --subjects 'x #.paid'"), OK);
    ck_assert(process_complained(&said, "overlap"));
    ck_assert_int_ne(SHELL("$A stream set b subjects=us"), OK);
    ck_assert(process_complained(&said, "overlap"));
    ck_assert_int_ne(SHELL("$A stream ensure c --subjects 'x  y'"), OK);

    node_restart(node, NODE_RAFTD);
    ck_assert_int_ne(SHELL("$A stream ensure c --subjects us.west.1"), OK);
    ck_assert(process_complained(&said, "overlap"));
    ck_assert_int_eq(SHELL("$A stream info a -o json && $A group info a g -o json"), OK);
    ck_assert(process_said(&said, "\"labels\": \"k=v\""));
    ck_assert(process_said(&said, "\"labels\": \"x=y\""));
    ck_assert(process_said(&said, "\"locked\": \"labels\""));

    ck_assert_int_eq(SHELL("$A stream backup a $D/a && $A stream restore $D/a --as copy"), OK);
    ck_assert(process_complained(&said, "gets no subjects"));
    ck_assert_int_eq(SHELL("$A stream delete a --yes a && $A stream set b subjects=us"), OK);
    ck_assert_int_ne(SHELL("$A stream undelete a"), OK);
    ck_assert(process_complained(&said, "overlap"));
}

TEST(event_times_and_null_records_survive_every_copy)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    struct process said CLOSED_BY(process_release) = {0};
    ck_assert_int_eq(
        SHELL("set -e; cd $D; for s in a imported piped; do $A stream ensure $s; done; "
              "{ echo '{\"event_ms\": 0, \"payload\": \"\"}'; "
              "echo '{\"event_ms\": 1700000000123, \"is_null\": true}'; "
              "echo '{\"payload\": \"x\"}'; } | $A stream import a; "
              "$A stream export a | $A stream import imported; "
              "$A stream backup a backup; $A stream restore backup --as restored; "
              "$A pipe a -g p --to piped -n 3; "
              "$A group ensure a d --dlq dead --dlq-max-age 1ms; "
              "$A consume a -g d & $A read dead --follow -n 3 > /dev/null; kill $!; wait; "
              "for s in a imported restored piped dead; do $A read $s -o json | "
              "grep -o '\"event_ms\": [0-9]*\\|\"is_null\": true\\|\"payload\": \"x*\"' | "
              "tr -d '\" \\n' | grep -x "
              "event_ms:0payload:event_ms:1700000000123is_null:truepayload:payload:x; "
              "done"),
        OK);
    ck_assert_int_ne(
        SHELL("echo '{\"is_null\": true, \"payload\": \"x\"}' | $A stream import a --skip 0"), OK);
    ck_assert(process_complained(&said, "must be empty"));
}

TEST(the_labels_of_gateways_become_their_fields)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    struct process said CLOSED_BY(process_release) = {0};
    ck_assert_int_eq(SHELL("$A stream ensure a --labels 'nats.dead_letters=true\n"
                           "kafka.partitions=2\nkafka.config.a=b\nk=v' && "
                           "$A group ensure a g --partition 0 --labels 'nats.until=7\nx=y'"),
                     OK);
    struct raw *raw CLOSED_BY(raw_close) = raw_open(node);
    LOCAL_MESSAGE(Railgun__DescribeOk, stream);
    LOCAL_MESSAGE(Railgun__DescribeOk, group);
    stream = raw_describe(raw, "a", NULL);
    group = raw_describe(raw, "a", "g");
    ck_assert_str_eq(stream->stream->spec->labels, "k=v");
    ck_assert_str_eq(stream->stream->spec->gateway, "kafka.config.a=b");
    ck_assert_uint_eq(stream->stream->spec->partitions, 2);
    ck_assert(stream->stream->spec->belongs_to_queue);
    ck_assert_str_eq(group->group->spec->labels, "x=y");
    ck_assert_str_eq(group->group->spec->gateway, "nats.until=7");
}
