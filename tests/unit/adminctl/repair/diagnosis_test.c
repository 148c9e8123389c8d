/* Which streams need a repair, and with which replica they continue. */
#include "adminctl/repair/diagnosis.h"

#include "tests/lib/test.h"

#define STATE(name) RAILGUN__REPLICA_REPORT__STATE__##name

enum { NODES = 4, VOTERS = 3 };

/* A stream whose founders are on the first three of four nodes. All nodes answer, and none has a
 * replica. */
struct scene {
    Railgun__CatalogStream stream;
    Railgun__CatalogReplica founders[VOTERS];
    Railgun__CatalogReplica *pointers[VOTERS];
    Railgun__ReplicaReport reports[NODES];
    struct node_answer nodes[NODES];
    struct diagnosis diagnosis;
};

static void scene_init(struct scene *self)
{
    railgun__catalog_stream__init(&self->stream);
    for (uint32_t i = 0; i < VOTERS; i++) {
        railgun__catalog_replica__init(&self->founders[i]);
        self->founders[i].node = i + 1;
        self->founders[i].incarnation = 1;
        self->pointers[i] = &self->founders[i];
    }
    self->stream.founders = self->pointers;
    self->stream.n_founders = VOTERS;
    for (uint32_t i = 0; i < NODES; i++) {
        railgun__replica_report__init(&self->reports[i]);
        self->nodes[i] = (struct node_answer){i + 1, true, &self->reports[i]};
    }
    self->diagnosis = (struct diagnosis){&self->stream, self->nodes, NODES, false};
}

static void put(struct scene *self, uint32_t node, Railgun__ReplicaReport__State state,
                uint64_t term, uint64_t index)
{
    Railgun__ReplicaReport *report = &self->reports[node - 1];
    report->state = state;
    report->incarnation = report->highest_incarnation = 1;
    report->term = report->last_term = term;
    report->last_index = index;
    report->voters = self->pointers;
    report->n_voters = VOTERS;
}

static void expect(const struct scene *self, uint32_t from, enum diagnosis_verdict verdict,
                   uint32_t node)
{
    struct diagnosis_choice choice = diagnosis_choose(&self->diagnosis, from);
    ck_assert_int_eq(choice.verdict, verdict);
    ck_assert_uint_eq(choice.node, node);
}

TEST(a_stream_with_a_majority_is_not_repaired)
{
    struct scene scene;
    scene_init(&scene);
    put(&scene, 1, STATE(VOTES), 2, 10);
    put(&scene, 2, STATE(VOTES), 2, 9);
    scene.nodes[2].answers = false;
    expect(&scene, 0, DIAGNOSIS_HAVE_MAJORITY, 0);
    expect(&scene, 2, DIAGNOSIS_HAVE_MAJORITY, 0);
}

TEST(replicas_that_cannot_elect_a_leader_make_no_majority)
{
    struct scene scene;
    scene_init(&scene);
    put(&scene, 1, STATE(VOTES), 2, 10);
    put(&scene, 2, STATE(SUSPECT), 2, 9);
    expect(&scene, 0, DIAGNOSIS_CHOSEN, 1);
    put(&scene, 2, STATE(VOTES), 0, 0);
    scene.reports[1].incarnation = 2; /* a new replica on a new disk */
    expect(&scene, 0, DIAGNOSIS_CHOSEN, 1);
}

TEST(a_repair_waits_for_each_node_with_a_replica)
{
    struct scene scene;
    scene_init(&scene);
    put(&scene, 1, STATE(VOTES), 2, 10);
    scene.nodes[3].answers = false;
    expect(&scene, 0, DIAGNOSIS_CHOSEN, 1);
    scene.nodes[2].answers = false;
    expect(&scene, 0, DIAGNOSIS_SILENT, 3);
    expect(&scene, 1, DIAGNOSIS_SILENT, 3);
}

TEST(a_higher_term_wins_against_a_longer_log_also_on_an_old_copy)
{
    struct scene scene;
    scene_init(&scene);
    put(&scene, 1, STATE(VOTES), 2, 50);
    put(&scene, 2, STATE(STOPPED), 3, 20);
    put(&scene, 3, STATE(STOPPED), 3, 19);
    expect(&scene, 0, DIAGNOSIS_CHOSEN, 2);
    expect(&scene, 1, DIAGNOSIS_CHOSEN, 1);
    expect(&scene, 4, DIAGNOSIS_NO_REPLICA, 2);
    expect(&scene, 5, DIAGNOSIS_NO_NODE, 5);
}

TEST(a_repair_continues_above_every_known_incarnation_and_term)
{
    struct scene scene;
    scene_init(&scene);
    put(&scene, 1, STATE(VOTES), 2, 10);
    scene.reports[3].highest_incarnation = 6; /* a replica that this disk has removed */
    scene.stream.report = UINT64_C(1000000) << 32;
    struct diagnosis_choice choice = diagnosis_choose(&scene.diagnosis, 0);
    ck_assert_uint_gt(choice.incarnation, 6);
    ck_assert_uint_gt(choice.term, 1000000);
}

TEST(a_damaged_replica_is_given_up_only_when_the_operator_says_so)
{
    struct scene scene;
    scene_init(&scene);
    put(&scene, 2, STATE(DAMAGED), 0, 0);
    expect(&scene, 0, DIAGNOSIS_DAMAGED, 2);
    expect(&scene, 2, DIAGNOSIS_CHOSEN, 2);
    ck_assert(diagnosis_choose(&scene.diagnosis, 2).report == NULL);
}

TEST(replicas_that_a_recovered_catalogue_does_not_know_are_repaired)
{
    struct scene scene;
    scene_init(&scene);
    put(&scene, 1, STATE(LEADS), 2, 10);
    put(&scene, 2, STATE(VOTES), 2, 9);
    scene.founders[2].incarnation = 2; /* a voter, for the replicas */
    expect(&scene, 0, DIAGNOSIS_HAVE_MAJORITY, 0);
    scene.diagnosis.is_on_hold = true;
    expect(&scene, 0, DIAGNOSIS_CHOSEN, 1);
    scene.diagnosis = (struct diagnosis){NULL, scene.nodes, NODES, false};
    expect(&scene, 0, DIAGNOSIS_CHOSEN, 1);
}

static void damage(struct scene *self, uint32_t node, uint64_t *range)
{
    self->reports[node - 1].corrupt = range;
    self->reports[node - 1].n_corrupt = 2;
}

TEST(no_readable_record_is_given_up_for_a_corrupt_one_unless_the_operator_says_so)
{
    struct scene scene;
    scene_init(&scene);
    for (uint32_t node = 1; node <= 2; node++) {
        put(&scene, node, STATE(STOPPED), 2, 10);
        scene.reports[node - 1].first_offset = 1;
        scene.reports[node - 1].next_offset = 101;
    }
    damage(&scene, 1, (uint64_t[]){20, 29});
    ck_assert_uint_eq(diagnosis_corrupt(&scene.reports[0]), 10);
    expect(&scene, 0, DIAGNOSIS_CHOSEN, 2);
    damage(&scene, 2, (uint64_t[]){20, 24}); /* neither has these */
    expect(&scene, 0, DIAGNOSIS_CHOSEN, 2);
    damage(&scene, 2, (uint64_t[]){29, 30});
    expect(&scene, 0, DIAGNOSIS_CORRUPT, 2);
    ck_assert_uint_eq(diagnosis_choose(&scene.diagnosis, 0).other, 1);
    expect(&scene, 2, DIAGNOSIS_CHOSEN, 2);

    scene.reports[1].last_index = 5;
    scene.reports[1].next_offset = 21;
    expect(&scene, 0, DIAGNOSIS_CORRUPT, 1);
    scene.reports[1].next_offset = 20; /* it ends before the damage */
    expect(&scene, 0, DIAGNOSIS_CHOSEN, 1);
}

TEST(a_stream_that_a_node_has_deleted_for_good_is_not_repaired)
{
    struct scene scene;
    scene_init(&scene);
    scene.reports[1].highest_incarnation = UINT32_MAX;
    expect(&scene, 0, DIAGNOSIS_DELETED, 2);
    expect(&scene, 1, DIAGNOSIS_DELETED, 2);
    scene.stream.deleted_us = 1;
    expect(&scene, 0, DIAGNOSIS_HAVE_MAJORITY, 0);
}
