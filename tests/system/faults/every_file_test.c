/* Each file of a node that has been used gets a flipped bit or zeros at its end, is cut short, or
 * is deleted. One node of three then loses nothing and stops nothing. A single node has all
 * records, or says what is wrong. fsck agrees with the start. The files are listed, so new kinds
 * are covered, too.
 *
 * The seed chooses the bytes, the node, and whether it was stopped or killed. DAMAGE_COUNT says
 * how many damages are tried; 0: each file gets the one with the number DAMAGE_KIND. DAMAGE_FILE
 * leaves only the files whose names contain it. `make damage` tries all. */
#include "tests/lib/test.h"
#include "tests/system/lib/cluster.h"
#include "tests/system/lib/damage.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/rand.h"

enum { LONG = 40, FILES_MAX = 300, PATH_BYTES = 512 };

struct trial {
    struct cluster cluster;
    int node;       /* with the damage */
    char work[256]; /* has the store, and what is expected */
    const char *file;
    unsigned failures;
    struct buf fsck; /* what it has printed */
    int fsck_code;
};

#define SHELL(...) cluster_shell(&self->cluster, self->node, __VA_ARGS__)
#define MUST(condition, what)                                                                      \
    ck_assert_msg(condition, "%s: %.1200s%.900s", what, buf_text(&self->cluster.said.out),         \
                  buf_text(&self->cluster.said.err))
/* After a failure, the other damages are still tried. */
#define EXPECT(condition, what)                                                                    \
    do {                                                                                           \
        if (!(condition)) {                                                                        \
            return note_failure(self, what);                                                       \
        }                                                                                          \
    } while (0)

static const char *note_failure(struct trial *self, const char *what)
{
    self->failures++;
    (void) fprintf(stderr, "FAILED: %s\n%.1500s%.900s\nfsck: %.900s\n", what,
                   buf_text(&self->cluster.said.out), buf_text(&self->cluster.said.err),
                   buf_text(&self->fsck));
    (void) SHELL("grep -hv 'level=info\\|for HTTP' $D/log/*.log | head -n 12");
    (void) fputs(buf_text(&self->cluster.said.out), stderr);
    return what;
}

static uint64_t setting(const char *name, uint64_t usual_value)
{
    const char *text = getenv(name);
    return text != NULL && text[0] != '\0' ? strtoull(text, NULL, 10) : usual_value;
}

/* --- a node that has been used --- */

static void use_small_files(void)
{
    static const char *const settings[][2] = {
        {"RAILGUN_LOGD_JOURNAL_FILE_SIZE", "1M"},   {"RAILGUN_LOGD_JOURNAL_RESERVE", "4M"},
        {"RAILGUN_LOGD_LIMITS_BATCH_SIZE", "256k"}, {"RAILGUN_LOGD_HISTORY_SEAL", "true"},
        {"RAILGUN_LOGD_HISTORY_JOURNAL", "2M"},     {"RAILGUN_RAFTD_JOURNAL_FILE_BYTES", "1M"},
        {"RAILGUN_RAFTD_STORE_MAX_LAG", "24h"}, /* the saved folders get old meanwhile */

    };
    for (size_t i = 0; i < sizeof(settings) / sizeof(settings[0]); i++) {
        ck_assert_int_eq(setenv(settings[i][0], settings[i][1], 1), 0);
    }
}

/* What users see besides the records. */
#define FACTS                                                                                      \
    "{ $A store key && $A -o json cert ls | grep -o 'pin\": *\"[^\"]*' && $A user ls | cut -d' ' " \
    "-f1 && $A stream ls | cut -d' ' -f1; }"

/* Add a packed batch of each codec to the stream `long`. */
#define PACK                                                                                       \
    "for z in gzip snappy lz4 zstd; do "                                                           \
    "{ seq 3000 | gzip -n | base64 -w 0; seq -f %%0900g 1; } | tee -a $W/long | "                  \
    "kcat -P -b $(cat $D/run/*.kafka.address) -t long -z $z -X enable.idempotence=true; done\n"

static void use(struct trial *self)
{
    MUST(SHELL("set -e; W=%s; mkdir -p $W/store; $A store set dir:$W/store; "
               "$A user add anna --role read\n"
               "for s in long short gone; do $A stream ensure $s; done\n"
               "seq 100 > $W/short; $A pub short < $W/short; $A store ship --wait\n"
               "$A consume short -g workers -n 40; $A stream delete gone --yes gone --now\n" PACK
               "seq -f '%%0900g' 6000 | tee -a $W/long | $A pub long\n" PACK
               "echo last | tee -a $W/short | $A pub short\n" FACTS " > $W/facts",
               self->work) == 0,
         "the node cannot be used");
    MUST(WAIT_FOR(SHELL("ls $D/data/logd/chunks/*.rgc") == 0, LONG), "no records were sealed");
    MUST(WAIT_FOR(cluster_count_packed(&self->cluster, self->node) == 8, LONG),
         "batches are not packed");
    cluster_wait_ok(&self->cluster, self->node);
}

static void stop_all(struct trial *self, bool kills)
{
    for (int i = 0; i < self->cluster.count && kills; i++) {
        cluster_crash(&self->cluster, i);
    }
    for (int i = 0; i < self->cluster.count; i++) {
        (void) cluster_shell(
            &self->cluster, i,
            "$A down; for lock in $D/lock $D/data/*/lock; do flock $lock true; done");
    }
}

/* Save the folders of all nodes and the store, or bring them back. */
static void copy_all(struct trial *self, bool saves)
{
    for (int i = 0; i <= self->cluster.count; i++) {
        char store[PATH_BYTES];
        char saved[PATH_BYTES];
        (void) snprintf(store, sizeof(store), "%s/store", self->work);
        (void) snprintf(saved, sizeof(saved), "%s/saved-%d", self->work, i);
        const char *live = i < self->cluster.count ? self->cluster.homes[i].dir : store;
        const char *to = saves ? saved : live;
        MUST(SHELL("mkdir -p %s && rm -rf %s/* && cp -a %s/. %s && rm -f %s/log/*", to, to,
                   saves ? live : saved, to, to) == 0,
             "a folder cannot be copied");
    }
}

/* --- one damage --- */

/* A single node may read records from the store that are damaged on its disk. */
static bool has_everything(struct trial *self)
{
    return SHELL("set -eo pipefail; W=%s; $A cluster status\n"
                 "for s in long short; do $A read $s | cmp - $W/$s; done\n" FACTS
                 " | diff - $W/facts; [ %d = 1 ] || $A stream verify --all",
                 self->work, self->cluster.count) == 0;
}

static bool has_logged_file(struct trial *self)
{
    return SHELL("grep -hF '%s' $D/log/*.log | grep remedy=", self->file) == 0;
}

static const char *expect_work_to_go_on(struct trial *self)
{
    EXPECT(SHELL("$A pub short more && $A pub long more") == 0, "a publish fails");
    EXPECT(SHELL("$A consume short -g workers -n 1 --idle 30s") == 0, "the group fails");
    uint64_t next = strtoull(buf_text(&self->cluster.said.out), NULL, 10);
    EXPECT(next >= 1 && next <= 41, "the group has skipped messages");
    return self->fsck_code != 0 ? "mended" : "no harm";
}

/* A single node has no other copy of its records. */
static const char *expect_known_loss(struct trial *self)
{
    EXPECT(WAIT_FOR(SHELL("$A -o json cluster status | grep records_damaged") == 0, LONG),
           "the health does not name the loss");
    EXPECT(SHELL("for s in long short; do $A read $s > $D/read || continue\n"
                 "cmp $D/read %s/$s || exit 1; done",
                 self->work) == 0,
           "a read has left out records, and reported success");
    EXPECT(SHELL("$A -o json pub long more") == 0, "a publish fails");
    EXPECT(json_number(buf_text(&self->cluster.said.out), NULL, "first_offset") > 6008,
           "an offset is used again");
    return "the loss is reported";
}

/* The health also names damage that the store can mend, until that is done. */
static bool is_settled(struct trial *self, bool *ret_is_whole)
{
    bool has_loss =
        self->cluster.count == 1 && SHELL("$A -o json cluster status | grep records_damaged") == 0;
    *ret_is_whole = !has_loss && has_everything(self);
    return (has_loss && self->fsck_code == 1) || *ret_is_whole;
}

static const char *try_damage(struct trial *self)
{
    struct cluster *cluster = &self->cluster;
    bool is_whole = false;
    self->fsck_code = SHELL("$A fsck $D");
    buf_reset(&self->fsck);
    buf_append(&self->fsck, buf_span(&cluster->said.out));
    EXPECT(self->fsck_code <= 1, "fsck fails");
    for (int i = 1; i < cluster->count; i++) { /* the first one cannot become ready alone */
        int other = (self->node + i) % cluster->count;
        (void) CLUSTER_CTL(cluster, other, "up", "--detach", "--timeout", i == 1 ? "1ms" : "60s");
    }
    if (cluster_up(cluster, self->node, NULL) != 0) {
        EXPECT(cluster->count == 1, "the node does not start");
        EXPECT(self->fsck_code == 1, "fsck has not found why the node does not start");
        EXPECT(has_logged_file(self), "the log does not name the file and a remedy");
        return "the node says why it does not start";
    }
    EXPECT(WAIT_FOR(is_settled(self, &is_whole), LONG),
           "something is missing, and fsck or the health does not say so");
    EXPECT(!has_logged_file(self) || strstr(buf_text(&self->fsck), self->file) != NULL,
           "the start has named the file, but fsck has not");
    return is_whole ? expect_work_to_go_on(self) : expect_known_loss(self);
}

/* --- all files --- */

static void damage_files(int nodes, uint64_t usual_count)
{
    uint64_t seed = test_seed();
    const char *only = getenv("DAMAGE_FILE");
    struct trial trial = {.node = (int) (seed % (uint64_t) nodes)};
    struct trial *self = &trial;
    struct buf list CLOSED_BY(buf_release) = {0};
    const char *files[FILES_MAX];
    size_t count = 0;
    struct prng prng;
    (void) snprintf(self->work, sizeof(self->work), "%s", test_folder());
    use_small_files();
    cluster_open(&self->cluster, nodes);
    cluster_add_kafka(&self->cluster);
    cluster_start(&self->cluster);
    cluster_wait_ok(&self->cluster, 0);
    use(self);
    stop_all(self, seed % 2 != 0);
    copy_all(self, true);
    MUST(SHELL("$A fsck $D") == 0, "fsck finds damage where there is none");
    MUST(SHELL("cd $D && find * -type f ! -path 'etc/*' ! -path 'log/*' | grep -F '%s' | sort",
               only != NULL ? only : "") == 0,
         "the files cannot be listed");
    buf_append(&list, buf_span(&self->cluster.said.out));
    char *rest = (char *) (uintptr_t) buf_text(&list);
    while (rest[0] != '\0') {
        ck_assert_uint_lt(count, FILES_MAX);
        files[count++] = strsep(&rest, "\n");
    }
    ck_assert_uint_ne(count, 0);

    uint64_t rounds = setting("DAMAGE_COUNT", usual_count);
    uint64_t given_kind = setting("DAMAGE_KIND", DAMAGE_FLIP) % DAMAGE_KINDS;
    prng_init(&prng, seed);
    for (uint64_t i = 0; i < (rounds != 0 ? rounds : count); i++) {
        char path[PATH_BYTES];
        uint64_t turn =
            rounds != 0 ? prng_below(&prng, count * DAMAGE_KINDS) : i * DAMAGE_KINDS + given_kind;
        enum damage_kind kind = (enum damage_kind)(turn % DAMAGE_KINDS);
        self->file = files[turn / DAMAGE_KINDS];
        copy_all(self, false);
        (void) snprintf(path, sizeof(path), "%s/%s", self->cluster.homes[self->node].dir,
                        self->file);
        off_t at = damage_file(path, kind, prng_below(&prng, UINT32_MAX));
        const char *result = try_damage(self);
        (void) fprintf(stderr, "seed %" PRIu64 ", %s: %s (byte %jd): %s\n", seed, self->file,
                       damage_names[kind], (intmax_t) at, result);
        stop_all(self, false);
    }
    buf_release(&self->fsck);
    cluster_close(&self->cluster);
    ck_assert_uint_eq(self->failures, 0);
}

TEST_WITHIN(any_damaged_file_of_a_single_node_is_mended_or_named, 240)
{
    damage_files(1, 8);
}

TEST_WITHIN(any_damaged_file_on_one_node_of_three_is_mended, 300)
{
    damage_files(3, 4);
}

/* Only two nodes have the newest records. The one that has lost them meets the third one first. */
TEST_WITHIN(a_replica_whose_journal_was_cut_outvotes_nobody_and_is_replaced, 180)
{
    struct trial trial = {.node = 1};
    struct trial *self = &trial;
    struct cluster *cluster = &self->cluster;
    use_small_files();
    cluster_open_healthy(cluster, 3);
    MUST(SHELL("$A stream ensure s && $A pub s early && $A cluster status --wait") == 0,
         "no stream");
    cluster_down(cluster, 2);
    MUST(SHELL("$A pub s newest && $A user add newest --role read") == 0, "no publish");
    cluster_down(cluster, 0);
    cluster_down(cluster, 1);
    MUST(SHELL("for file in $(grep -la newest $D/data/*/journal/*.jnl); do\n"
               "truncate -s $(grep -abo newest $file | head -n 1 | cut -d: -f1) $file; done\n"
               "! $A fsck $D") == 0,
         "fsck finds no damage");
    cluster_begin(cluster, 1, NULL);
    cluster_begin(cluster, 2, NULL);
    ck_assert_int_eq(cluster_up(cluster, 0, NULL), 0);
    cluster_wait_ok(cluster, 0);
    cluster_down(cluster, 0);
    MUST(WAIT_FOR(SHELL("$A read s | grep newest && $A user ls | grep newest") == 0, LONG),
         "the other two nodes lack something");
    cluster_close(cluster);
}
