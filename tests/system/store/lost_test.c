/* The object store loses objects: the commands upload them again, or say which records are gone. */
/* @rooms adminctl/store */
#include "tests/lib/test.h"
#include "tests/system/lib/cluster.h"

#include <stdio.h>
#include <sys/stat.h>

enum { SECONDS = 120, DEGRADED = 3, UNAVAILABLE = 5 };

/* Run a shell command. $A is adminctl, $S the folder of the store, $C that of the chunks. */
static int shell(struct cluster *cluster, const char *line)
{
    char program[4096];
    char all[10000];
    const char *dir = cluster->homes[0].dir;
    (void) snprintf(all, sizeof(all),
                    "set -o pipefail; A='%s --dir %s'; S='%s/store'; C='%s/data/logd/chunks'; %s",
                    program_path("bin/adminctl", program), dir, dir, dir, line);
    const char *const words[] = {"/bin/bash", "-c", all, NULL};
    return process_run(&cluster->said, SECONDS, words, NULL);
}

static void run(struct cluster *cluster, const char *line)
{
    ck_assert_msg(shell(cluster, line) == 0, "%s: %s %s", line, buf_text(&cluster->said.out),
                  buf_text(&cluster->said.err));
}

/* One node, and a stream in a second namespace with the objects 1 to 100 and 101 to 200. */
static void begin(struct cluster *cluster, const char *local)
{
    char path[300];
    cluster_open(cluster, 1);
    (void) snprintf(path, sizeof(path), "%s/etc", cluster->homes[0].dir);
    ck_assert_int_eq(mkdir(path, 0700), 0);
    (void) snprintf(path, sizeof(path), "%s/etc/logd.conf", cluster->homes[0].dir);
    FILE *file = fopen(path, "we");
    ck_assert_ptr_nonnull(file);
    (void) fprintf(file,
                   "run_dir = \"$NODE_DIR/run\"; data_dir = \"$NODE_DIR/data/logd\";"
                   "history = { local = \"%s\"; };",
                   local);
    ck_assert_int_eq(fclose(file), 0);
    cluster_start(cluster);
    run(cluster, "mkdir $S && $A store set dir:$S && $A -N shop stream ensure logs && "
                 "for i in 1 2; do head -c 1500000 /dev/urandom | base64 -w 20000 | "
                 "$A -N shop pub logs && $A store ship --wait || exit; done");
}

TEST_WITHIN(each_command_uploads_again_what_the_store_has_lost, 240)
{
    static const char has_both[] = "test $(find $S/s -type f -size +1000k | wc -l) = 2 && "
                                   "test $(ls $S/h/*/* | wc -l) -gt 0";
    struct cluster cluster CLOSED_BY(cluster_close);
    begin(&cluster, "1G");
    run(&cluster, "rm $S/s/*/* $S/h/*/* && $A store ship --wait && "
                  "test $(du -sk --apparent-size $S/s | cut -f1) -gt 2900 && ls $S/h/*/*");
    run(&cluster, "head -c 1500000 /dev/urandom | base64 -w 20000 | $A -N shop pub logs && "
                  "$A store ship --wait");
    run(&cluster, "truncate -s 1000 $S/s/*/* && $A store check");
    run(&cluster, "test $(find $S/s -type f -size +4000k | wc -l) = 1");
    run(&cluster, "head -c 1500000 /dev/urandom | base64 -w 20000 | $A -N shop pub logs && "
                  "$A store ship --wait");
    run(&cluster, "O=$(find $S/s -type f -size +4000k) && "
                  "printf 12345678 | dd of=$O bs=1 seek=500000 conv=notrunc && "
                  "$A stream verify --all && until [ ! -e $O ]; do sleep 0.1; done");
    run(&cluster, has_both);
    /* an empty store gets everything, without a command */
    run(&cluster, "mkdir $S.2 && $A store take-over dir:$S.2 --yes && S=$S.2 && "
                  "until [ \"$(cat $S/s/*/*.rgc | wc -c)\" -gt 6000000 ] && ls $S/h/*/*.rgh; do "
                  "sleep 0.1; done");
}

TEST_WITHIN(the_commands_and_the_health_name_records_that_nobody_has, 240)
{
    struct cluster cluster CLOSED_BY(cluster_close);
    struct process *said = &cluster.said;
    begin(&cluster, "1M");
    run(&cluster, "until [ $(cat $C/* | wc -c) -lt 2000000 ]; do sleep 0.1; done; "
                  "mv $(ls $S/s/*/* | head -1) $S.away");
    ck_assert_int_eq(shell(&cluster, "$A store ship --wait"), UNAVAILABLE);
    ck_assert(process_complained(said, "offsets 1 to 100"));
    ck_assert_int_eq(shell(&cluster, "$A store check"), UNAVAILABLE);
    ck_assert(process_complained(said, "offsets 1 to 100") && process_complained(said, "shop"));
    ck_assert_int_eq(shell(&cluster, "$A stream verify --all"), DEGRADED);
    run(&cluster, "{ $A stream verify --all; true; } | grep -E 'missing +1 +100'");
    run(&cluster, "until { $A cluster status; true; } | grep 'shop/logs.* 1 to 100'; do "
                  "sleep 0.1; done");
    run(&cluster, "$A -N shop stream purge logs --before 101 --yes logs && $A store ship --wait && "
                  "$A store check && $A stream verify --all && "
                  "until $A cluster status; do sleep 0.1; done");
}
