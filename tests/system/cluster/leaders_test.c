/* The node that leads a stream gets a slow disk, or stops leading while somebody watches events. */
/* @rooms raftd/leader */
#include <signal.h>
#include <string.h>

#include "tests/lib/test.h"
#include "tests/system/lib/cluster.h"
#include "tests/system/lib/machine.h"

enum { NODES = 3, LONG = 60, SLOW_SYNC_MS = 12000 };

#define SHELL(cluster, index, ...)                                                                 \
    ck_assert_msg(cluster_shell((cluster), (index), __VA_ARGS__) == 0, "%s%s",                     \
                  buf_text(&(cluster)->said.out), buf_text(&(cluster)->said.err))

/* The index of the node that leads the stream, as the node `asked` sees it. */
static int leader_of(struct cluster *cluster, int asked, const char *stream)
{
    SHELL(cluster, asked, "$A stream info %s | awk '$2 == \"leader\" {print $1}'", stream);
    int node = buf_text(&cluster->said.out)[0] - '0';
    ck_assert(node >= 1 && node <= NODES);
    return node - 1;
}

static void start(struct cluster *cluster)
{
    cluster_start(cluster);
    cluster_wait_ok(cluster, 0);
}

/* Requests end after 9 s, so none would succeed if it waited for the slow disk. */
TEST_WITHIN(a_slow_disk_of_the_leader_stops_neither_the_catalogue_nor_a_stream, 180)
{
    struct cluster cluster CLOSED_BY(cluster_close);
    char stream[] = "s0";
    cluster_open(&cluster, NODES);
    if (!machines_open(&cluster)) {
        return;
    }
    start(&cluster); /* the first node leads the catalogue */
    do {
        ck_assert_int_lt(stream[1]++, '9');
        SHELL(&cluster, 1, "$A stream ensure %s", stream);
    } while (leader_of(&cluster, 1, stream) != 0);
    machine_slow_disk(&cluster, 0, SLOW_SYNC_MS);
    SHELL(&cluster, 1, "head -c 200000 /dev/zero >$D/record; $A pub %s --whole --file $D/record",
          stream);
    ck_assert_int_ne(leader_of(&cluster, 1, stream), 0);
    ck_assert_int_eq(CLUSTER_CTL(&cluster, 1, "stream", "info", stream), 0);
    ck_assert_uint_eq(json_number(buf_text(&cluster.said.out), NULL, "records"), 1);
    SHELL(&cluster, 1, "$A stream ensure other && $A pub other x");
    machine_slow_disk(&cluster, 0, 0);
}

/* The hand-over lasts until the next leader's disk has its vote. */
TEST_WITHIN(changes_wait_while_the_catalogue_is_handed_over, 120)
{
    struct cluster cluster CLOSED_BY(cluster_close);
    cluster_open(&cluster, NODES);
    if (!machines_open(&cluster)) {
        return;
    }
    start(&cluster);
    machine_slow_disk(&cluster, 1, 100);
    machine_slow_disk(&cluster, 2, 100);
    SHELL(&cluster, 0,
          "$A node drain 1 & for i in 1 2 3 4 5 6; do $A node undrain 2 || exit; done; wait $!");
}

/* The request waits for the election, and the new leader answers it. */
TEST_WITHIN(stream_info_names_the_leader_that_was_elected_while_it_waited, 120)
{
    struct cluster cluster CLOSED_BY(cluster_close);
    cluster_open(&cluster, NODES);
    start(&cluster);
    SHELL(&cluster, 0, "$A stream ensure orders");
    int first = leader_of(&cluster, 0, "orders");
    cluster_hang(&cluster, first, "logd-0");
    ck_assert_int_ne(leader_of(&cluster, (first + 1) % NODES, "orders"), first);
    cluster_resume(&cluster, first, "logd-0");
}

static unsigned count_said(struct process *watch, const char *text)
{
    unsigned count = 0;
    process_look(watch);
    for (const char *at = buf_text(&watch->out); (at = strstr(at, text)) != NULL; at++) {
        count++;
    }
    return count;
}

/* Pause and resume the group until the watcher has seen it. */
static bool is_seen(struct cluster *cluster, struct process *watch, unsigned before)
{
    SHELL(cluster, 0, "$A group pause orders shop && $A group resume orders shop");
    return count_said(watch, "RESUMED") > before;
}

static bool all_have_applied(struct cluster *cluster)
{
    return cluster_shell(cluster, 0, "$A stream verify orders") == 0;
}

TEST_WITHIN(each_event_comes_once_before_and_after_a_change_of_leader, 180)
{
    struct cluster cluster CLOSED_BY(cluster_close);
    struct process watch CLOSED_BY(process_release) = {0};
    char program[4096];
    cluster_open(&cluster, NODES);
    start(&cluster);
    SHELL(&cluster, 0,
          "$A stream ensure orders && seq 30 | $A pub orders && $A consume orders -g shop -n 1");
    int first = leader_of(&cluster, 0, "orders");
    process_start(&watch,
                  (const char *const[]){program_path("bin/adminctl", program), "--dir",
                                        cluster.homes[(first + 1) % NODES].dir, "-o", "json",
                                        "events", "orders", NULL},
                  NULL);
    ck_assert(WAIT_FOR(is_seen(&cluster, &watch, 0), LONG));
    for (unsigned round = 1; round <= 2; round++) {
        SHELL(&cluster, 0, "$A stream purge orders --before %u --yes orders", 10 * round);
        ck_assert(WAIT_FOR(all_have_applied(&cluster), LONG));
        unsigned before = count_said(&watch, "RESUMED");
        ck_assert(WAIT_FOR(is_seen(&cluster, &watch, before + 1), LONG));
        ck_assert_uint_eq(count_said(&watch, "TRIMMED"), round);
        ck_assert_uint_eq(count_said(&watch, "GAP"), round);
        if (round == 1) {
            cluster_kill(&cluster, first, "logd-0");
        }
    }
}
