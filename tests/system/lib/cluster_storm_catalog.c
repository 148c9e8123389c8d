/* cluster_storm_catalog: changes a stream while the node of its leader has a fault. Records that
 * are acknowledged after the change would be lost, or be stored against a fence, if a daemon acted
 * on the old catalogue. */
#include "tests/system/lib/cluster_storm.h"

#include <stdio.h>
#include <string.h>

#include "tests/lib/test.h"

enum { HANDOVER_SECONDS = 10, RECORDS = 20 };

/* In the commands, $S is the stream. */
static const struct {
    const char *name;
    const char *prepare;
    const char *change;
    const char *publish_options;
    const char *use;  /* after the publishes; it may fail */
    const char *list; /* prints the records that must be there */
} kinds[CHANGES] = {
    [RAISED_LIMIT] = {"raised limit", "$A stream ensure $S --max-records 5",
                      "$A stream set $S max_records=1000", "", "true", "$A read $S"},
    [REPLACED_STREAM] = {"replaced stream", "$A stream ensure $S",
                         "$A stream delete $S --now --yes $S && $A stream ensure $S", "", "true",
                         "$A read $S"},
    [NEW_GROUP] = {"new group", "$A stream ensure $S --retention acked && $A group ensure $S old",
                   "$A group ensure $S new", "", "$A --timeout 2s consume $S -g old --idle 1s",
                   "$A consume $S -g new -n $COUNT --idle 20s"},
    [NEW_FENCE] = {"new fence", "$A stream ensure $S --fence old", "$A stream set $S fence=new",
                   "--fence old", "true", NULL},
};

static bool is_led_by(struct storm *storm, const char *stream, int node)
{
    return cluster_shell(&storm->cluster, node, "$A stream info %s | grep -qE '^ *%u +leader'",
                         stream, storm->numbers[node]) == 0;
}

void probe_prepare(struct probe *self, struct storm *storm, enum change change, int leader)
{
    const unsigned *numbers = storm->numbers;
    *self = (struct probe){.change = change};
    (void) snprintf(self->stream, sizeof(self->stream), "probe-%u", ++storm->probes);
    STORM_MUST(storm, leader,
               "S=%s; %s && { $A pub $S first --fence old || $A pub $S first; } && "
               "$A stream move $S --to %u,%u,%u",
               self->stream, kinds[change].prepare, numbers[leader],
               numbers[(leader + 1) % STORM_NODES], numbers[(leader + 2) % STORM_NODES]);
    /* A node whose disk has just had a fault takes no stream: then another one leads. */
    if (!WAIT_FOR(is_led_by(storm, self->stream, leader), HANDOVER_SECONDS)) {
        storm_tell("node %u leads no new stream", numbers[leader]);
    }
}

static bool is_named(const char *warning, unsigned number)
{
    char last[32];
    char other[32];
    (void) snprintf(last, sizeof(last), "node %u:", number);
    (void) snprintf(other, sizeof(other), "node %u,", number);
    return strstr(warning, last) != NULL || strstr(warning, other) != NULL;
}

void probe_change(struct probe *self, struct storm *storm, int node)
{
    struct cluster *cluster = &storm->cluster;
    bool is_excused[STORM_NODES];
    self->is_confirmed =
        cluster_shell(cluster, node, "S=%s; %s", self->stream, kinds[self->change].change) == 0;
    storm_tell("%s of %s: %s %s", kinds[self->change].name, self->stream,
               self->is_confirmed ? "done" : "failed", buf_text(&cluster->said.err));
    if (!self->is_confirmed) {
        return;
    }
    /* the clients of a node that the answer names may be served as before */
    for (int i = 0; i < STORM_NODES; i++) {
        is_excused[i] = i != node && is_named(buf_text(&cluster->said.err), storm->numbers[i]);
    }
    for (int i = 0; i < STORM_NODES; i++) {
        self->is_stored[i] =
            !is_excused[i] &&
            cluster_shell(cluster, i, "seq -f 'through %d: %%g' %d | $A --timeout 2s pub %s %s", i,
                          RECORDS, self->stream, kinds[self->change].publish_options) == 0;
    }
    (void) cluster_shell(cluster, node, "S=%s; %s", self->stream, kinds[self->change].use);
}

static void check_records(const struct probe *self, struct storm *storm, int node)
{
    for (int i = 1; i <= RECORDS; i++) {
        char line[40];
        (void) snprintf(line, sizeof(line), "through %d: %d\n", node, i);
        ck_assert_msg(strstr(buf_text(&storm->cluster.said.out), line) != NULL,
                      "%s of %s: record %d through node %u was acknowledged, but is missing",
                      kinds[self->change].name, self->stream, i, storm->numbers[node]);
    }
}

void probe_check(const struct probe *self, struct storm *storm)
{
    const char *list = kinds[self->change].list;
    if (self->is_confirmed && list != NULL) {
        STORM_MUST(storm, 0, "S=%s; COUNT=$($A read $S | wc -l); ((COUNT == 0)) || %s",
                   self->stream, list);
    }
    for (int i = 0; i < STORM_NODES; i++) {
        if (self->is_stored[i]) {
            ck_assert_msg(list != NULL, "%s: node %u accepted the old fence", self->stream,
                          storm->numbers[i]);
            check_records(self, storm, i);
        }
    }
}
