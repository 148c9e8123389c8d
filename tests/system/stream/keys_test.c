/* Reads by key, with adminctl and the library. */
#include "client/railgun.h"
#include "tests/system/lib/cluster.h"
#include "tests/system/lib/ctl.h"

/* `is TEXT COMMAND...` compares the output, with spaces for line ends. */
#define SCRIPT(text)                                                                               \
    "set -e; is() { want=$1; shift; got=$(\"$@\"); [ \"$(echo $got)\" = \"$want\" ] || "           \
    "{ echo \"$*: $got\" >&2; exit 99; }; }; "                                                     \
    "ends() { code=$1; shift; \"$@\" && return 1 || [ $? = $code ]; }; " text

TEST(adminctl_reads_by_key_in_each_namespace_for_those_who_may_read)
{
    struct node *node = NODE_UP();
    node_expect(
        node,
        SCRIPT("$A stream ensure s; printf 'eu.a:1\\nus.b:2\\neu.a:3\\neu.c:4\\n' | $A pub s -K :; "
               "$A pub s none; is 3 $A get s eu.a; is '2=us.b' $A get s us.b -f '%o=%k'; "
               "$A get s eu.c -o json | grep '\"offset\": 4'; ends 3 $A get s eu; ends 3 $A get t "
               "eu.a; "
               "is '1 3 4' $A read s --filter 'eu.*'; is '3 4' $A read s --filter 'eu.#' "
               "--last-per-key; "
               "is '2 3 4' $A read s --last-per-key; is 3 $A read s --key eu.a --from 2; "
               "is '' $A read s --filter none; ends 2 $A read s --filter 'eu*'; "
               "ends 2 $A read s --key ''; "
               "$A -N other stream ensure s; $A -N other pub s five --key eu.a; "
               "is five $A -N other get s eu.a; is 3 $A get s eu.a; "
               "$A user add writer --role write > $D/writer; $A user add reader --role read > "
               "$D/reader; "
               "is 3 ${A%% *} --server file:$D/reader get s eu.a; "
               "ends 6 ${A%% *} --server file:$D/writer get s eu.a; "
               "$A stream delete s --now --yes s; $A stream ensure s; ends 3 $A get s eu.a"),
        OK);
    node_down(&node);
}

TEST(adminctl_puts_deletes_lists_and_removes_the_keys_of_a_table)
{
    struct node *node = NODE_UP();
    node_expect(
        node,
        SCRIPT("$A stream ensure --table t; $A stream ensure t --per-key 1 --tombstone-age 1d; "
               "echo 'streams = ({name = \"p\"; table = true;});' | $A stream ensure -f -; "
               "$A stream ensure p --table true; $A put t a 1; printf 2 | $A put t a; "
               "ends 4 $A put t a 3 --if-offset 1; ends 4 $A del t a --if-offset 0; "
               "$A put t b 4 --if-offset 0 --ttl 1h; $A put t c 5; $A del t c --if-offset 4; "
               "ends 3 $A get t c; is 'a b' $A keys t; is b $A keys t b; ends 2 $A put t '' 1; "
               "is '2put2 3put4 5del' $A read t -f '%o%d%p '; "
               "$A stream info t -o json | grep '\"keys\": 3'; "
               "$A stream export t | $A stream import p; is 'a b' $A keys p; "
               "$A get p b -o json | grep '\"replaces\": true, \"ttl_ms\": 3600000'; "
               "ends 2 $A stream remove t --yes t; ends 2 $A stream remove t --key '' --yes t; "
               "$A stream remove t --offsets 3-5 --yes t -o json | grep '\"removed\": 2'; "
               "is 2 $A read t; $A stream remove t --key a --yes t; is '' $A read t; "
               "$A put t $'a\\n\\eb' 1; is 'a\\x0a\\x1bb' $A keys t"),
        OK);
    node_down(&node);
}

TEST_WITHIN(keys_can_be_deleted_at_a_quota_and_their_space_comes_back, 120)
{
    struct node *node = NODE_UP();
    node_expect(
        node,
        SCRIPT("G=\"$A -N games\"; $G stream ensure t --table --per-key 3 --tombstone-age 1d; "
               "$G stream ensure c --per-key 1; $G stream ensure s; "
               "for s in t c; do seq -f k%g:1 9 | $G pub $s -K :; seq 99999 | $G put $s a; done; "
               "$A quota set games --bytes 1k; $G put t b 1 2>&1 | grep QUOTA; "
               "$G del s a 2>&1 | grep QUOTA; $G del t a; $G del c a; "
               "until $G put t b 1; do sleep 0.1; done"),
        OK);
    node_down(&node);
}

TEST(a_filtered_read_goes_over_many_empty_pages_and_follows)
{
    struct node *node = NODE_UP();
    node_expect(
        node,
        SCRIPT("$A stream ensure s; $A pub s first --key rare; "
               "yes \"other:$(printf %9000s)\" | head -n 1500 | $A pub s -K :; "
               "is first $A read s --key rare; $A read s --filter rare --follow -n 2 > $D/got & "
               "$A pub s no --key other; $A pub s second --key rare; wait $!; "
               "is 'first second' cat $D/got; is 'no second' $A read s --last-per-key"),
        OK);
    node_down(&node);
}

static void run_with_restarts(const char *script)
{
    struct cluster cluster CLOSED_BY(cluster_close);
    cluster_open_healthy(&cluster, 1);
    int code = cluster_shell(&cluster, 0, "%s", script);
    ck_assert_msg(code == OK, "exit code %d: %s", code, buf_text(&cluster.said.err));
}

TEST_WITHIN(reads_groups_and_removals_by_key_leave_other_records_on_the_disk, 90)
{
    run_with_restarts(SCRIPT(
        "$A stream ensure s; $A pub s first --key rare.1; "
        "yes \"other:$(printf %9000s)\" | head -n 3000 | $A pub s -K :; "
        "$A pub s second --key rare.2; $A group ensure s g --filter 'rare.*'; "
        "$A group ensure s k --filter '*.1,*.2' --group-mode keyed; "
        "$A down; $A up --detach; "
        "taken() { awk 'NR == 1 {print $2}' /proc/$(cat $D/data/logd/lock)/io; }; "
        "before=$(taken); is first $A get s rare.1; ends 3 $A get s none; "
        "is 'first second' $A read s --filter 'rare.#'; is 'rare.1 other rare.2' $A keys s; "
        "is 'first second' $A consume s -g g -n 2; is 'first second' $A consume s -g k -n 2; "
        "$A stream remove s --key rare.1 --yes s; ends 3 $A get s rare.1; "
        "[ $(($(taken) - before)) -lt 20000000 ]; "
        "$A stream remove s --key other --keep 2 --yes s; "
        "is '3000 3001 3002' $A read s -f '%o '"));
}

TEST_WITHIN(summaries_of_keys_are_not_used_for_offsets_that_get_other_records, 90)
{
    run_with_restarts(
        SCRIPT("fill() { yes \"$1:$(printf %9000s)\" | head -n 40 | $A pub s -K :; }; "
               "stop() { $A down; flock $D/data/logd/lock true; }; "
               "$A stream ensure s; fill a; stop; cp -a $D/data/logd $D/old; "
               "$A up --detach; fill b; stop; rm -r $D/old/keys; mv $D/data/logd/keys $D/old; "
               "rm -r $D/data/logd; mv $D/old $D/data/logd; "
               "$A up --detach; fill c; stop; $A up --detach; "
               "is 'a c' $A keys s; is 80 $A get s c -f %o; ends 3 $A get s b"));
}

static void expect_last(struct rg_client *client, const char *payload, uint64_t offset)
{
    struct rg_record *record = NULL;
    struct rg_header header;
    size_t cursor = 0;
    int result = 0;
    do {
        result = rg_get(client, "s", (struct rg_bytes){"a", 1}, &record);
    } while (rg_error_is_retryable(result));
    ck_assert_msg(result == 0 && record != NULL, "%s", rg_last_error(client));
    ck_assert_uint_eq(record->offset, offset);
    ck_assert(span_is(span_make(record->payload.data, record->payload.size), payload));
    ck_assert(rg_record_header(record, &cursor, &header) && header.value.size == 3);
    rg_record_free(&record);
}

static int leader_of_stream(struct cluster *cluster, int index)
{
    (void) cluster_shell(cluster, index, "$A stream info s | awk '$2 == \"leader\" {print $1}'");
    return buf_text(&cluster->said.out)[0] - '1';
}

TEST_WITHIN(the_last_record_of_a_key_is_found_again_by_a_new_leader, 90)
{
    struct cluster cluster CLOSED_BY(cluster_close);
    struct rg_client *client CLOSED_BY(rg_close) = NULL;
    struct rg_reader *reader CLOSED_BY(rg_reader_close) = NULL;
    struct rg_record *none = NULL;
    struct rg_record record;
    const struct rg_read_options options = {.filter = "a", .last_per_key = true};
    cluster_open_healthy(&cluster, 3);
    ck_assert_int_eq(cluster_shell(&cluster, 0,
                                   "$A stream ensure s && "
                                   "printf 'a:1\\na:2\\nb:3\\n' | $A pub s -K : -H h=one"),
                     OK);
    int leader = leader_of_stream(&cluster, 0);
    ck_assert(leader >= 0 && leader < 3);
    int other = (leader + 1) % 3;
    ck_assert_int_eq(rg_connect(cluster.addresses[other], NULL, &client), 0);
    expect_last(client, "2", 2);
    ck_assert(rg_get(client, "s", (struct rg_bytes){"c", 1}, &none) == 0 && none == NULL);
    ck_assert_int_eq(rg_reader_open_with(client, "s", (struct rg_start){0}, &options, &reader), 0);
    ck_assert(rg_reader_next(reader, 60000, &record) == 0 && record.offset == 2);
    ck_assert_uint_eq(rg_reader_offset(reader), 4);
    cluster_crash(&cluster, leader);
    expect_last(client, "2", 2);
    ck_assert_int_eq(cluster_shell(&cluster, other, "$A pub s 4 --key a -H h=two"), OK);
    expect_last(client, "4", 4);
    ck_assert(rg_reader_next(reader, 60000, &record) == 0 && record.offset == 4);
}
