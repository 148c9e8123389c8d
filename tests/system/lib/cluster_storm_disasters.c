/* cluster_storm_disasters: faults that an operator has to mend, while the programs go on. Each of
 * them leaves a copy of all that was acknowledged, so nothing may be lost. */
#include "tests/system/lib/cluster_storm.h"

#include <inttypes.h>
#include <stdio.h>

#include "tests/lib/test.h"
#include "tests/system/lib/pipeline.h"
#include "tests/system/lib/sync_consumer.h"

enum { LONG = 60, PIPELINE_PAUSE_MS = 500 };

/* The store is in the folder of the first node, which a wiped disk does not empty. */
static const char *home(const struct storm *self)
{
    return self->cluster.homes[0].dir;
}

static void retry(struct storm *self, int node, const char *command)
{
    storm_tell("an operator runs: %s", command);
    ck_assert_msg(WAIT_FOR(cluster_shell(&self->cluster, node, "%s", command) == 0, LONG),
                  "%s: %.1000s%.1000s", command, buf_text(&self->cluster.said.out),
                  buf_text(&self->cluster.said.err));
}

void disaster_set_store(struct storm *self)
{
    STORM_MUST(self, 0, "mkdir $D/store && $A store set dir:$D/store");
}

void disaster_lose_objects(struct storm *self, int node)
{
    retry(self, node, "$A store ship --wait");
    storm_wait_for_progress(self);
    storm_tell("the store loses a half of its objects");
    STORM_MUST(self, node,
               "RANDOM=%" PRIu64 "; for object in $(find %s/store/[shr] -name '*.rg?'); do "
               "((RANDOM %% 2)) || rm -f $object; done",
               prng_below(&self->prng, 30000), home(self));
    retry(self, node, "$A store check");
}

/* The second node ends only after records were acknowledged without the first one. So the survivor
 * has all. The pipeline rests: after a repair, outputs that waited may be stored twice. So do the
 * library's consumers, which would end with STREAM_CHANGED. */
static void leave_survivor(struct storm *self, int survivor)
{
    storm_wait_ok(self);
    pipeline_finish(&self->pipeline);
    for (int i = 0; i < STORM_NODES; i++) {
        sync_consumer_finish(&self->consumers[i]);
    }
    retry(self, survivor,
          "for s in " PIPELINE_STREAMS "; do $A -o json stream info $s > $D/info && "
          "! grep -q '\"transactions\"' $D/info || exit 1; done");
    for (int i = 1; i < STORM_NODES; i++) {
        int node = (survivor + i) % STORM_NODES;
        /* Only the leader may have the last entries of a stream that has no publisher. */
        retry(self, survivor,
              "for s in payments.dead " PIPELINE_STREAMS
              "; do $A stream info $s > /dev/null || exit 1; done");
        storm_wait_for_progress(self);
        storm_tell("node %u is lost", self->numbers[node]);
        cluster_crash(&self->cluster, node);
        STORM_MUST(self, node, "for lock in $D/lock $D/data/*/lock; do flock $lock true; done");
    }
}

void disaster_lose_majority(struct storm *self, int survivor, bool with_catalog)
{
    char token[CLUSTER_TOKEN_SIZE];
    char command[100];
    const int lost[] = {(survivor + 1) % STORM_NODES, (survivor + 2) % STORM_NODES};
    leave_survivor(self, survivor);
    if (with_catalog) {
        (void) snprintf(command, sizeof(command), "$A cluster recover --lost %u,%u --accept-loss",
                        self->numbers[lost[0]], self->numbers[lost[1]]);
        retry(self, survivor, command);
        retry(self, survivor, "$A stream repair --all --accept-loss && $A cluster resume");
        cluster_token(&self->cluster, survivor, token);
    }
    for (int i = 0; i < 2; i++) {
        cluster_wipe_disk(&self->cluster, lost[i], with_catalog ? "data" : "data/logd");
        ck_assert_msg(cluster_up(&self->cluster, lost[i], with_catalog ? token : NULL) == 0,
                      "%.1500s", buf_text(&self->cluster.said.err));
        storm_learn_number(self, lost[i]);
    }
    retry(self, survivor, "$A stream repair --all --accept-loss && $A store take-over --yes");
    storm_wait_for_progress(self);
    storm_wait_ok(self);
    for (int i = 0; i < STORM_NODES; i++) {
        self->consumers[i] = sync_consumer_start(&self->cluster, i, "payments");
    }
    self->pipeline =
        pipeline_start(&self->cluster, prng_below(&self->prng, 1000), PIPELINE_PAUSE_MS);
}
