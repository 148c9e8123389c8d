/* Health and metrics tell when sealing does not keep the journal small. */
#include "tests/lib/test.h"
#include "tests/system/lib/cluster.h"
#include "tests/system/lib/machine.h"

#include <stdlib.h>

enum { LONG = 60 };

#define SHELL(...) (cluster_shell(&cluster, 0, __VA_ARGS__) == 0)
#define METRIC                                                                                     \
    "curl -s --noproxy '*' $(cat $D/run/logd-0.http)/metrics | grep "                              \
    "'^railgun_seal_behind_seconds "

TEST_WITHIN(a_journal_that_stays_too_large_for_five_minutes_makes_a_node_degraded, 120)
{
    struct cluster cluster CLOSED_BY(cluster_close);
    ck_assert_int_eq(setenv("RAILGUN_LOGD_JOURNAL_FILE_SIZE", "1M", 1), 0);
    ck_assert_int_eq(setenv("RAILGUN_LOGD_LIMITS_BATCH_SIZE", "256k", 1), 0);
    ck_assert_int_eq(setenv("RAILGUN_LOGD_HISTORY_SEAL", "true", 1), 0);
    ck_assert_int_eq(setenv("RAILGUN_LOGD_HISTORY_JOURNAL", "2M", 1), 0);
    cluster_open(&cluster, 1);
    if (!machines_open(&cluster)) {
        return;
    }
    machine_skip(&cluster, 0, 0);
    ck_assert(SHELL("C=$D/data/logd/chunks; mkdir -p $C && mount -t tmpfs -o ro none $C"));
    ck_assert_int_eq(cluster_up(&cluster, 0, NULL), 0);
    ck_assert(SHELL("$A stream ensure s && seq -f %%0900g 9000 | $A pub s"));
    ck_assert(WAIT_FOR(SHELL(METRIC "[1-9]'"), LONG));
    cluster_wait_ok(&cluster, 0);
    machine_skip(&cluster, 0, 300);
    ck_assert(WAIT_FOR(SHELL("$A -o json cluster status | grep seal_behind"), LONG));

    ck_assert(SHELL("mount -o remount,rw $D/data/logd/chunks"));
    machine_skip(&cluster, 0, 600); /* past the pause after a failure */
    cluster_wait_ok(&cluster, 0);
    ck_assert(SHELL(METRIC "0'"));
    /* Threads with logd's own priority have caught up. */
    pid_t logd = cluster_pid(&cluster, 0, "logd-0");
    ck_assert(SHELL("ps -L -o ni=,comm= -p %d | grep -w -- \"$(nice) seal-urgent\"", (int) logd));
}
