/* The receivers of examples/ end with every record exactly once, in order. */
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "common/base/rand.h"
#include "common/wire/push_secret.h"
#include "tests/system/lib/cluster.h"
#include "tests/system/push/site.h"

enum { ROUNDS = 12, ROUND_RECORDS = 300, PART_RECORDS = ROUND_RECORDS / 2, WAIT_S = 60 };

struct example {
    const char *command;
    char database[4096];
    char port[8];
    struct process process;
};

static void example_start(struct example *self)
{
    process_start(
        &self->process,
        WORDS("/bin/sh", "-c", "exec $0 \"$1\" $2", self->command, self->database, self->port),
        NULL);
    bool listens =
        WAIT_FOR((process_look(&self->process), process_said(&self->process, "listening")), WAIT_S);
    ck_assert_msg(listens, "%s", buf_text(&self->process.err));
}

/* The secret is in $PUSH_SECRET, and the receiver's address in $RECEIVER. */
static void example_open(struct example *self, const char *command)
{
    struct buf text CLOSED_BY(buf_release) = {0};
    *self = (struct example){.command = command, .port = "0"};
    (void) snprintf(self->database, sizeof(self->database), "%s/shop.db", test_folder());
    push_secret_make(&text);
    ck_assert_int_eq(setenv("PUSH_SECRET", buf_text(&text), 1), 0);
    ck_assert_int_eq(setenv("DATABASE", self->database, 1), 0);
    /* below the ports that the system gives to clients, so that it stays free over restarts */
    (void) snprintf(self->port, sizeof(self->port), "%d", 19000 + getpid() % 1000);
    example_start(self);
    buf_reset(&text);
    buf_printf(&text, "http://127.0.0.1:%s/", self->port);
    ck_assert_int_eq(setenv("RECEIVER", buf_text(&text), 1), 0);
}

static void example_close(struct example *self)
{
    process_release(&self->process);
}

/* Run Python with `db`, the receiver's database. Opening it repairs what a kill has left. */
static void on_database(const char *code)
{
    struct process said CLOSED_BY(process_release) = {0};
    struct buf all CLOSED_BY(buf_release) = {0};
    buf_printf(&all,
               "import os, sqlite3\nname = os.environ['DATABASE']\n"
               "db = sqlite3.connect(name, timeout=60)\n%s",
               code);
    int exit_code =
        process_run(&said, WAIT_S, WORDS("/usr/bin/python3", "-c", buf_text(&all)), NULL);
    ck_assert_msg(exit_code == 0, "%.2000s", buf_text(&said.err));
}

static void check_database(unsigned count)
{
    char code[600];
    (void) snprintf(code, sizeof(code),
                    "import time\nend = time.time() + %d\n"
                    "while db.execute('SELECT next FROM position').fetchall()[0][0] <= %u and "
                    "time.time() < end: time.sleep(.02)\n"
                    "rows = db.execute('SELECT * FROM records ORDER BY rowid').fetchall()\n"
                    "wrong = [(n, row) for n, row in enumerate(rows, 1) if row != (n, str(n))]\n"
                    "assert len(rows) == %u and not wrong, (len(rows), wrong[:5])",
                    WAIT_S - 10, count, count);
    on_database(code);
}

static void publish(struct cluster *cluster, unsigned part)
{
    int code = cluster_shell(cluster, 0, "seq %u %u | $A pub orders --once",
                             part * PART_RECORDS + 1, (part + 1) * PART_RECORDS);
    ck_assert_msg(code == 0, "%s", buf_text(&cluster->said.err));
}

/* The node of the active pushd. */
static int active_node(struct cluster *cluster)
{
    for (int i = 0; i < cluster->count; i++) {
        if (CLUSTER_CTL(cluster, i, "status", "--counters") == OK &&
            json_number(buf_text(&cluster->said.out), NULL, "railgun_push_active") == 1) {
            return i;
        }
    }
    return 0;
}

static void disturb(struct cluster *cluster, int node, unsigned round)
{
    if (round % 6 == 1 || round % 6 == 4) {
        cluster_kill(cluster, node, "pushd-0");
    } else if (round % 6 == 2) {
        ck_assert(WAIT_FOR(CLUSTER_CTL(cluster, 0, "stream", "info", "orders") == OK, WAIT_S));
        uint64_t leader = json_number(buf_text(&cluster->said.out), NULL, "leader");
        cluster_kill(cluster, leader >= 1 && leader <= 3 ? (int) leader - 1 : node, "logd-0");
    } else if (round % 6 == 5) {
        cluster_crash(cluster, node);
        ck_assert_int_eq(cluster_up(cluster, node, NULL), OK);
    }
}

TEST_WITHIN(a_push_is_exactly_once_while_receiver_daemons_and_nodes_are_killed, 300)
{
    struct cluster cluster CLOSED_BY(cluster_close);
    struct example receiver CLOSED_BY(example_close);
    struct prng prng;
    uint64_t seed = test_seed();
    prng_init(&prng, seed);
    ck_assert_int_eq(setenv("RAILGUN_PUSHD_PUSH_IDLE_INTERVAL", "200ms", 1), 0);
    ck_assert_int_eq(setenv("RAILGUN_PUSHD_PUSH_ALLOW", "127.0.0.1", 1), 0);
    cluster_open_healthy(&cluster, 3);
    example_open(&receiver, "/usr/bin/python3 -B examples/receiver.py");
    /* With small batches, the push is at work during the kills. */
    int code =
        cluster_shell(&cluster, 0,
                      "$A stream ensure orders && echo $PUSH_SECRET | $A push ensure orders "
                      "shop --url $RECEIVER --secret-file - --backoff 20ms --max-in-flight 7");
    ck_assert_msg(code == 0, "%s", buf_text(&cluster.said.err));

    for (unsigned round = 0; round < ROUNDS; round++) {
        int node = active_node(&cluster);
        publish(&cluster, 2 * round);
        disturb(&cluster, node, round);
        publish(&cluster, 2 * round + 1);
        for (uint64_t until_ms = now_ms() + prng_below(&prng, 100); deadline_turn(until_ms);) {
            /* chooses the moment of the kill */
        }
        example_close(&receiver);
        if (round == 3) {
            on_database("db.backup(sqlite3.connect(name + '.copy'))");
        }
        example_start(&receiver);
    }
    check_database(ROUNDS * ROUND_RECORDS);

    /* No record comes any more. */
    example_close(&receiver);
    on_database("sqlite3.connect(name + '.copy').backup(db)");
    example_start(&receiver);
    cluster_kill(&cluster, active_node(&cluster), "pushd-0");
    check_database(ROUNDS * ROUND_RECORDS);
}

TEST_WITHIN(a_node_whose_raftd_hangs_does_not_go_on_with_the_old_url_of_a_push, 120)
{
    struct cluster cluster CLOSED_BY(cluster_close);
    struct site own = {.connection = -1};
    struct site *site = &own;
    unsigned old_port = 0;
    int old_listener = site_listen(false, &old_port);
    site->listener = site_listen(false, &site->port);
    ck_assert_int_eq(setenv("RAILGUN_PUSHD_PUSH_ALLOW", "127.0.0.1", 1), 0);
    ck_assert_int_eq(setenv("RAILGUN_PUSHD_PUSH_IDLE_INTERVAL", "200ms", 1), 0);
    ck_assert_int_eq(setenv("RAILGUN_PUSHD_PUSH_TIMEOUT", "10m", 1), 0); /* it does not give up */
    cluster_open_healthy(&cluster, 3);
    ck_assert_int_eq(cluster_shell(&cluster, 0,
                                   "$A stream ensure orders && $A push ensure orders shop --url "
                                   "http://127.0.0.1:%u/ && until $A push ls | grep running; do "
                                   ":; done",
                                   old_port),
                     0);
    int stale = active_node(&cluster);
    int other = (stale + 1) % 3;
    cluster_hang(&cluster, stale, "raftd-0");
    ck_assert(WAIT_FOR(cluster_shell(&cluster, other,
                                     "$A group set orders shop push.url=http://127.0.0.1:%u/",
                                     site->port) == 0,
                       WAIT_S));
    site_take(site); /* an empty batch */
    cluster_resume(&cluster, stale, "raftd-0");
    site_answer(site, NULL, NULL);
    buf_release(&site->request);
    (void) close(site->listener);
    (void) close(old_listener);
}

static void check_example(struct site *site, const char *command)
{
    struct example receiver CLOSED_BY(example_close);
    example_open(&receiver, command);
    RUN("seq 2000 | $A pub orders; URL=$RECEIVER; push");
    WAIT_INFO("answered 401");
    /* the right secret is the second of two */
    RUN("$A push pause orders shop; echo $PUSH_SECRET | $A push rotate orders shop --secret-file "
        "-; "
        "$A push rotate orders shop");
    node_restart(site->node, NODE_PUSHD);
    RUN("$A push resume orders shop");
    check_database(2000);
    RUN("$A group seek orders shop --to first --yes shop; $A pub orders 2001");
    check_database(2001);
    RUN("$A stream delete orders --yes orders; $A stream ensure orders; $A pub orders 1; "
        "URL=$RECEIVER; echo $PUSH_SECRET | push --secret-file -");
    WAIT_INFO("answered 410");
}

TEST_WITHIN(the_python_receiver_of_a_push_checks_signature_position_and_stream, 90)
{
    struct site site CLOSED_BY(site_end);
    site_begin(&site);
    check_example(&site, "/usr/bin/python3 -B examples/receiver.py");
}

TEST_WITHIN(the_npm_package_standardwebhooks_verifies_the_signatures_of_a_push, 90)
{
    if (access("examples/receiver/node_modules", F_OK) != 0) {
        test_skip("its packages are missing: npm ci --prefix examples/receiver");
        return;
    }
    struct site site CLOSED_BY(site_end);
    site_begin(&site);
    check_example(&site, "node examples/receiver/receiver.js");
}
