/* What follows from the reports of the nodes: the health, and which node may stop. */
#include "tests/lib/test.h"

#include <string.h>

#include "common/daemon/report.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/catalog.view.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "common/wire/report.view.h"
#include "common/wire/scan.h"
#include "raftd/catalog/new_generation.h"
#include "raftd/health/erasures.h"
#include "raftd/health/health.h"
#include "raftd/health/spare.h"
#include "raftd/leader/plan_io.h"
#include "tests/lib/pb_find.h"
#include "tests/unit/raftd/catalog_lib.h"

enum { NODES = 4, ALL = 7, GROUP = CATALOG_LOG_GROUP_FIRST };
enum { RAFTD, LOGD, FRONTD, DAEMONS };
static const char *const names[DAEMONS] = {"raftd-0", "logd-0", "frontd-0"};

/* Four nodes. The first three vote on the catalogue, and have the stream "orders". */
struct world {
    struct catalog *catalog;
    struct reports *reports;
    struct health_memory memory;
    uint64_t now_ms;
    uint64_t authority_days;
    uint32_t catalog_leader;
    struct fake {
        bool is_down;
        bool is_drained;
        const char *states[DAEMONS]; /* NULL: ready */
        struct buf more[DAEMONS];    /* further fields of the DaemonReport */
    } nodes[NODES + 1];
    uint64_t group;    /* of the stream that is reported */
    uint32_t reporter; /* the node that reports the stream; 0: none */
    uint32_t leader;   /* the leader that it names; 0: itself */
    uint32_t caught_up;
    uint64_t bytes;
    uint32_t unready; /* a bit for each node that the last verdict calls catching up */
    struct buf text;
    struct buf words; /* the texts and remedies of the last verdict */
};

static void put_node(struct catalog *catalog, uint32_t number)
{
    put_disk(catalog, number, (uint8_t) number);
}

static void place(struct catalog *catalog, uint32_t third)
{
    struct buf command CLOSED_BY(buf_release) = {0};
    size_t replicas = pb_begin(&command, CATALOG_COMMAND__REPLICAS);
    pb_append_varint(&command, CATALOG_REPLICAS__LOG_GROUP, GROUP);
    pb_append_varint(&command, CATALOG_REPLICAS__NODES, 1);
    pb_append_varint(&command, CATALOG_REPLICAS__NODES, 2);
    pb_append_varint(&command, CATALOG_REPLICAS__NODES, third);
    pb_end(&command, replicas);
    ck_assert_int_eq(apply(catalog, &command), 0);
}

/* The stream's leader adds the replicas on the nodes 2 and 3 to its first one. */
static void add_members(struct catalog *catalog)
{
    struct buf command CLOSED_BY(buf_release) = {0};
    size_t replicas = pb_begin(&command, CATALOG_COMMAND__REPLICAS);
    pb_append_varint(&command, CATALOG_REPLICAS__LOG_GROUP, GROUP);
    pb_append_varint(&command, CATALOG_REPLICAS__REPORT, 1);
    for (uint32_t node = 2; node <= 3; node++) {
        size_t add = pb_begin(&command, CATALOG_REPLICAS__ADDS);
        pb_append_varint(&command, CATALOG_REPLICA__NODE, node);
        pb_append_varint(&command, CATALOG_REPLICA__INCARNATION, node);
        pb_end(&command, add);
    }
    pb_end(&command, replicas);
    ck_assert_int_eq(apply(catalog, &command), 0);
}

static void world_begin(struct world *self)
{
    struct buf command CLOSED_BY(buf_release) = {0};
    *self = (struct world){.catalog = catalog_new(NULL, NULL),
                           .catalog_leader = 1,
                           .group = GROUP,
                           .reporter = 2,
                           .caught_up = ALL};
    command_bootstrap(&command, 1);
    ck_assert_int_eq(apply(self->catalog, &command), 0);
    buf_reset(&command);
    command_level(&command, CLUSTER_LEVEL_SIX);
    ck_assert_int_eq(apply_and_reset(self->catalog, &command), 0);
    command_ensure_stream(&command, "orders", 1, "", 1);
    ck_assert_int_eq(apply(self->catalog, &command), 0);
    for (uint32_t node = 1; node <= NODES; node++) {
        put_node(self->catalog, node);
    }
    place(self->catalog, 3);
}

static void world_end(struct world *self)
{
    for (unsigned node = 1; node <= NODES; node++) {
        for (unsigned daemon = 0; daemon < DAEMONS; daemon++) {
            buf_release(&self->nodes[node].more[daemon]);
        }
    }
    buf_release(&self->text);
    buf_release(&self->words);
    health_memory_release(&self->memory);
    reports_destroy(&self->reports);
    catalog_destroy(&self->catalog);
}

static void put_stream(const struct world *self, struct buf *out)
{
    size_t streams = pb_begin(out, DAEMON_REPORT__STREAMS);
    size_t stream = pb_begin(out, STREAM_REPORTS__STREAMS);
    pb_append_varint(out, STREAM_REPORT__LOG_GROUP, self->group);
    for (uint32_t node = 1; node <= 3; node++) {
        pb_append_varint(out, STREAM_REPORT__VOTERS, node);
    }
    pb_append_varint(out, STREAM_REPORT__CAUGHT_UP, self->caught_up);
    VIEW_WRITE(out, stream_report, .bytes = self->bytes);
    if (self->leader != 0) {
        pb_append_varint(out, STREAM_REPORT__LEADER, self->leader);
    }
    pb_end(out, stream);
    pb_end(out, streams);
}

static void put_report(const struct world *self, uint32_t node, struct buf *out)
{
    const struct fake *fake = &self->nodes[node];
    for (unsigned daemon = 0; daemon < DAEMONS; daemon++) {
        const char *state = fake->states[daemon] != NULL ? fake->states[daemon] : "ready";
        size_t item = pb_begin(out, NODE_REPORT__DAEMONS);
        pb_append_bytes(out, DAEMON_REPORT__DAEMON, span_of(names[daemon]));
        pb_append_bytes(out, DAEMON_REPORT__VERSION, span_of("1"));
        pb_append_bytes(out, DAEMON_REPORT__STATE, span_of(state));
        buf_append(out, buf_span(&fake->more[daemon]));
        if (daemon == LOGD && node == self->reporter) {
            put_stream(self, out);
        }
        pb_end(out, item);
    }
}

static void collect(struct world *self)
{
    reports_destroy(&self->reports);
    self->reports = reports_new(NODES);
    self->reports->own = 1;
    self->reports->leader = self->catalog_leader;
    self->reports->voters =
        (struct replica_voters){.nodes = {1, 2, 3}, .count = 3, .caught_up = ALL};
    for (uint32_t node = 1; node <= NODES; node++) {
        struct report *report = &self->reports->nodes[node - 1];
        report->node = node;
        report->is_up = !self->nodes[node].is_down;
        report->is_drained = self->nodes[node].is_drained;
        if (report->is_up) {
            put_report(self, node, &report->message);
        }
    }
    reports_seal(self->reports);
}

/* No other node reaches this daemon. */
static void lose(struct world *self, uint32_t node, unsigned daemon)
{
    for (uint32_t other = 1; other <= NODES; other++) {
        if (other != node) {
            daemon_report_unreachable(&self->nodes[other].more[daemon == RAFTD ? RAFTD : FRONTD],
                                      node, names[daemon]);
        }
    }
    self->nodes[node].is_down |= daemon == RAFTD;
}

static void lose_node(struct world *self, uint32_t node)
{
    for (unsigned daemon = 0; daemon < DAEMONS; daemon++) {
        lose(self, node, daemon);
    }
}

/* The state, then the kind and node of each reason: "degraded node_down:3". */
static const char *health(struct world *self)
{
    struct buf verdict CLOSED_BY(buf_release) = {0};
    Railgun__Health *message = NULL;
    collect(self);
    const struct health_input input = {.catalog = self->catalog,
                                       .reports = self->reports,
                                       .now_ms = self->now_ms,
                                       .now_us = self->now_ms * 1000,
                                       .authority_days = self->authority_days};
    health_decide(&input, &self->memory, &verdict);
    struct span packed = pb_find_bytes(buf_span(&verdict), VERDICT__HEALTH);
    ck_assert_int_eq(SCAN_UNPACK(packed, railgun__health, &message), 0);
    self->unready = 0;
    for (uint32_t node = 1; node <= NODES; node++) {
        bool lags = view_has_number(verdict_view(buf_span(&verdict)).catching_up, node);
        self->unready |= (uint32_t) lags << node;
    }
    buf_reset(&self->text);
    buf_reset(&self->words);
    buf_append_text(&self->text, message->state);
    for (size_t i = 0; i < message->n_reasons; i++) {
        const Railgun__HealthReason *reason = message->reasons[i];
        ck_assert(reason->text[0] != '\0' && reason->remedy[0] != '\0');
        ck_assert(reason->n_streams == 0 ||
                  strstr(reason->streams[0], "default/orders") == reason->streams[0] ||
                  strcmp(reason->streams[0], "default/_mirror.east") == 0);
        buf_printf(&self->text, " %s:%u", reason->kind, reason->node);
        buf_printf(&self->words, "%s => %s\n", reason->text, reason->remedy);
    }
    SCAN_FREE(&message);
    return buf_text(&self->text);
}

static bool says(struct world *self, const char *text)
{
    return strstr(buf_text(&self->words), text) != NULL;
}

static enum spare spare(struct world *self, uint32_t node)
{
    collect(self);
    buf_reset(&self->text);
    return spare_node(self->catalog, self->reports, node, false, &self->text);
}

TEST_WITH(world, a_cluster_without_faults_is_ok_also_while_a_stream_moves)
{
    ck_assert_str_eq(health(world), "ok");
    place(world->catalog, 4);
    ck_assert_str_eq(health(world), "ok");
}

TEST_WITH(world, a_new_replica_keeps_its_node_unready_only_if_the_stream_lacks_one)
{
    place(world->catalog, 4);
    ck_assert_str_eq(health(world), "ok");
    ck_assert_uint_eq(world->unready, 0);
    lose_node(world, 3);
    ck_assert_str_eq(health(world), "degraded node_down:3 replica_missing:3");
    ck_assert_uint_eq(world->unready, 1U << 3 | 1U << 4);
}

TEST_WITH(world, a_hung_logd_counts_as_down_whatever_the_leader_says)
{
    world->nodes[3].states[LOGD] = "hung";
    lose(world, 3, LOGD);
    ck_assert_str_eq(health(world), "degraded daemon_down:3 replica_missing:3");
    ck_assert(says(world, "bring back logd of node 3") && !says(world, "cluster token"));
    ck_assert(!reports_can_take_replicas(world->reports, 3));
    ck_assert(reports_can_take_replicas(world->reports, 4));
}

TEST_WITH(world, a_node_that_is_connected_but_does_not_answer_gets_no_new_stream)
{
    world->nodes[4].is_down = true;
    collect(world);
    world->reports->nodes[3].has_session = true;
    ck_assert(reports_logd_is_up(world->reports, 4));
    ck_assert(!reports_can_take_replicas(world->reports, 4));
}

TEST_WITH(world, the_disk_is_named_if_only_the_daemons_that_need_it_are_silent)
{
    lose(world, 4, RAFTD);
    lose(world, 4, LOGD);
    ck_assert_str_eq(health(world), "degraded node_down:4");
    ck_assert(says(world, "the disk of node 4 may hang"));
    lose(world, 4, FRONTD);
    ck_assert_str_eq(health(world), "degraded node_down:4");
    ck_assert(!says(world, "disk"));
}

TEST_WITH(world, a_stream_without_a_leader_means_no_quorum_only_after_the_time_of_an_election)
{
    world->reporter = 0;
    ck_assert_str_eq(health(world), "degraded no_stream_leader:0");
    ck_assert(says(world, "only replica on node 1")); /* the others are only wanted so far */
    add_members(world->catalog);
    world->now_ms += HEALTH_ELECTION_MS;
    ck_assert_str_eq(health(world), "no quorum no_stream_leader:0");
    ck_assert(says(world, "replicas on nodes 1, 2, 3 => their nodes run"));
    world->reporter = 1;
    ck_assert_str_eq(health(world), "ok");
    world->reporter = 0;
    ck_assert_str_eq(health(world), "degraded no_stream_leader:0");
}

TEST_WITH(world, a_leader_whose_followers_are_down_does_not_count)
{
    world->reporter = 1;
    lose_node(world, 2);
    lose_node(world, 3);
    ck_assert_str_eq(health(world),
                     "no quorum no_catalog_leader:0 node_down:2 node_down:3 no_stream_leader:0");
    ck_assert(says(world, "on nodes 1, 2 (no answer), 3 (no answer) => bring back the nodes"));
    ck_assert(says(world, "only 1 of its 3 voters") && says(world, "cluster recover"));
    ck_assert(!says(world, "node remove"));
}

TEST_WITH(world, a_leader_whose_followers_store_nothing_means_no_quorum_after_a_while)
{
    world->caught_up = 2;
    ck_assert_str_eq(health(world), "degraded replica_behind:1 replica_behind:3");
    world->now_ms += HEALTH_ELECTION_MS;
    ck_assert_str_eq(health(world),
                     "no quorum no_stream_leader:0 replica_behind:1 replica_behind:3");
    ck_assert(says(world, "too few replicas store") && says(world, "MTU"));
    world->caught_up = 3;
    ck_assert_str_eq(health(world), "degraded replica_behind:3");
}

TEST_WITH(world, each_problem_that_a_daemon_reports_is_a_reason_with_a_remedy)
{
    static const struct {
        unsigned daemon;
        Railgun__DaemonProblem__Kind problem;
        const char *health;
        const char *words;
    } cases[] = {
        {LOGD, RAILGUN__DAEMON_PROBLEM__KIND__DISK_SLOW, "degraded disk_slow:4", "disk of node 4"},
        {LOGD, RAILGUN__DAEMON_PROBLEM__KIND__DISK_LAGS, "degraded disk_slow:4", "takes 90 ms"},
        {FRONTD, RAILGUN__DAEMON_PROBLEM__KIND__LOGINS, "degraded logins_slow:4", "90 logins"},
        {LOGD, RAILGUN__DAEMON_PROBLEM__KIND__SEAL_BEHIND, "degraded seal_behind:4", "for 90 s"},
        {LOGD, RAILGUN__DAEMON_PROBLEM__KIND__CLOCK, "degraded clock_wrong:4", "is 90 s away"},
        {LOGD, RAILGUN__DAEMON_PROBLEM__KIND__DAMAGED, "degraded records_damaged:4", "90 damaged"},
        {RAFTD, RAILGUN__DAEMON_PROBLEM__KIND__RECOVERING, "degraded recovery_open:4", "recover"},
        {RAFTD, RAILGUN__DAEMON_PROBLEM__KIND__STORE, "degraded store_down:4", "store check"},
        {RAFTD, RAILGUN__DAEMON_PROBLEM__KIND__CONFLICT, "degraded disk_conflict:4", "a history"},
    };
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        struct buf *more = &world->nodes[4].more[cases[i].daemon];
        daemon_report_problem(more, cases[i].problem, 90);
        ck_assert_str_eq(health(world), cases[i].health);
        ck_assert_msg(says(world, cases[i].words), "%s", buf_text(&world->words));
        buf_reset(more);
    }
}

TEST_WITH(world, streams_are_named_if_their_outputs_wait)
{
    struct buf *more = &world->nodes[2].more[LOGD];
    size_t problem = pb_begin(more, DAEMON_REPORT__PROBLEMS);
    pb_append_varint(more, DAEMON_PROBLEM__KIND, RAILGUN__DAEMON_PROBLEM__KIND__OUTPUTS_WAIT);
    pb_append_varint(more, DAEMON_PROBLEM__NUMBER, 1);
    pb_append_varint(more, DAEMON_PROBLEM__LOG_GROUP, GROUP);
    pb_end(more, problem);
    ck_assert_str_eq(health(world), "degraded outputs_wait:2");
    ck_assert_msg(says(world, "1 stream with outputs"), "%s", buf_text(&world->words));
    daemon_report_problem(more, RAILGUN__DAEMON_PROBLEM__KIND__OUTPUTS_WAIT, 7);
    ck_assert_str_eq(health(world), "degraded outputs_wait:2 outputs_wait:2");
    ck_assert_msg(says(world, "7 deleted or further streams"), "%s", buf_text(&world->words));
}

TEST_WITH(world, late_timers_degrade_the_cluster_and_say_why)
{
    struct buf *more = &world->nodes[2].more[LOGD];
    size_t problem = pb_begin(more, DAEMON_REPORT__PROBLEMS);
    pb_append_varint(more, DAEMON_PROBLEM__KIND, RAILGUN__DAEMON_PROBLEM__KIND__TIMERS_LATE);
    pb_append_varint(more, DAEMON_PROBLEM__LOG_GROUP, GROUP);
    pb_append_bytes(more, DAEMON_PROBLEM__CAUSE, span_of("the stream is full"));
    pb_end(more, problem);
    ck_assert_str_eq(health(world), "degraded timers_late:0");
    ck_assert_msg(says(world, "are held: the stream is full"), "%s", buf_text(&world->words));
}

/* Begin erasure 1000, which the nodes 1 and 2 have finished. */
static void begin_erasure(struct world *world)
{
    LOCAL_BUF(command);
    VIEW_WRITE(&command, catalog_command, .now_us = 1000,
               WITH_MESSAGE(erase, catalog_erase, .namespace_ = span_of("default"),
                            WITH_MESSAGE(erase, erase, .stream = span_of("orders"))));
    ck_assert_int_eq(apply(world->catalog, &command), 0);
    VIEW_WRITE(&world->nodes[1].more[LOGD], daemon_report, .erased = 1000);
    VIEW_WRITE(&world->nodes[2].more[LOGD], daemon_report, .erased = 7000);
}

TEST_WITH(world, an_erasure_is_finished_only_when_every_node_says_so)
{
    begin_erasure(world);
    VIEW_WRITE(&world->nodes[3].more[LOGD], daemon_report, .erased = 1000);
    collect(world);
    ck_assert_uint_eq(erasures_finished(world->catalog, world->reports), 0);
    VIEW_WRITE(&world->nodes[4].more[LOGD], daemon_report, .erased = 9000);
    collect(world);
    ck_assert_uint_eq(erasures_finished(world->catalog, world->reports), 1000);
    lose_node(world, 4);
    collect(world);
    ck_assert_uint_eq(erasures_finished(world->catalog, world->reports), 0);
}

TEST_WITH(world, an_overdue_erasure_names_each_node_and_place)
{
    LOCAL_BUF(rest);
    begin_erasure(world);
    VIEW_WRITE(&world->nodes[3].more[LOGD], daemon_report, WITH(erased, 0));
    pb_append_bytes(
        &world->nodes[3].more[LOGD], DAEMON_REPORT__ERASURE_LEFT,
        VIEW_WRITE(&rest, erasure_rest, .place = RAILGUN__ERASURE_REST__PLACE__JOURNAL));
    world->now_ms = 1 + CLUSTER_ERASE_WITHIN_MS;
    ck_assert_str_eq(health(world), "ok");
    world->now_ms++;
    ck_assert_str_eq(health(world), "degraded erasure_overdue:3 erasure_overdue:4");
    ck_assert_msg(says(world, "on node 3 (journal)") && says(world, "=> start node 4"), "%s",
                  buf_text(&world->words));
}

TEST_WITH(world, streams_are_named_if_their_removed_set_is_large)
{
    struct buf *more = &world->nodes[2].more[LOGD];
    size_t problem = pb_begin(more, DAEMON_REPORT__PROBLEMS);
    pb_append_varint(more, DAEMON_PROBLEM__KIND, RAILGUN__DAEMON_PROBLEM__KIND__LARGE_SET);
    pb_append_varint(more, DAEMON_PROBLEM__LOG_GROUP, GROUP);
    pb_end(more, problem);
    ck_assert_str_eq(health(world), "degraded removed_set_large:0");
    ck_assert_msg(says(world, "1 stream whose set"), "%s", buf_text(&world->words));
}

static const char *mirror_health(struct world *world, uint32_t kind, uint64_t number)
{
    struct buf *more = &world->nodes[2].more[LOGD];
    buf_reset(more);
    VIEW_WRITE(more, daemon_report,
               WITH_MESSAGE(problems, daemon_problem, .kind = kind, .number = number,
                            .log_group = GROUP, .mirror = span_of("east"),
                            .cause = span_of("wrong token")));
    return health(world);
}
#define MIRROR(kind, number, reason)                                                               \
    (strstr(mirror_health(world, RAILGUN__DAEMON_PROBLEM__KIND__MIRROR_##kind, number), reason) != \
     NULL)

static void add_stream(struct world *self, const char *name, const struct stream_spec_view *spec)
{
    LOCAL_BUF(command);
    struct uuid id = uuid_random();
    struct ensure_view ensure = {.kind = RAILGUN__KIND__KIND_STREAM,
                                 .name = span_of(name),
                                 .version = 1,
                                 .stream_view = spec};
    VIEW_WRITE(&command, catalog_command, .now_us = 1, .fresh_id = span_make(&id, sizeof(id)),
               WITH_MESSAGE(ensure, catalog_ensure, .ensure_view = &ensure));
    ck_assert_int_eq(apply(self->catalog, &command), 0);
}

TEST_WITH(world, copies_are_judged_by_the_settings_of_their_mirror)
{
    ck_assert(MIRROR(LAG, 1, "mirror_stopped") && says(world, "no such mirror"));
    ck_assert(!MIRROR(SPLIT, 1, "mirror_"));
    struct stream_spec_view spec = {
        WITH_MESSAGE(mirror, mirror_spec, .from = span_of("railgun://east"))};
    add_stream(world, "_mirror.east", &spec);
    ck_assert(!MIRROR(LAG, 60000, "mirror_"));
    ck_assert(MIRROR(LAG, 60001, "mirror_behind"));
    ck_assert(MIRROR(SPLIT, 1, "mirror_split"));
    ck_assert(MIRROR(STOPPED, 1, "mirror_stopped") && says(world, "wrong token"));
    ck_assert(!MIRROR(FROZEN, 1, "promote_open"));
    world->now_ms += 30000;
    ck_assert(MIRROR(FROZEN, 1, "promote_open") && says(world, "neither site"));
}

TEST_WITH(world, a_topic_is_named_if_it_stays_half_promoted)
{
    add_stream(world, "orders._p1", &(struct stream_spec_view){.copy_of = span_of("east")});
    ck_assert_ptr_null(strstr(health(world), "promote_open"));
    world->now_ms += 30000;
    ck_assert_ptr_nonnull(strstr(health(world), "promote_open"));
}

TEST_WITH(world, a_restore_is_named_when_none_of_its_streams_grows)
{
    add_stream(world, "orders2", &(struct stream_spec_view){.restoring = true});
    add_stream(world, "orders3", &(struct stream_spec_view){.restoring = true});
    world->group = GROUP + 1;
    for (unsigned i = 0; i < 3; i++, world->now_ms += 30000) {
        world->bytes++;
        ck_assert_ptr_null(strstr(health(world), "restore_open"));
    }
    ck_assert(strstr(health(world), "restore_open") != NULL && says(world, "2 streams closed"));
}

static void freeze(struct world *self, Railgun__StreamSpec__Frozen step)
{
    LOCAL_BUF(command);
    struct ensure_view ensure = {.kind = RAILGUN__KIND__KIND_STREAM,
                                 .name = span_of("orders"),
                                 .mode = RAILGUN__ENSURE__MODE__MODE_UPDATE_ONLY,
                                 WITH_MESSAGE(stream, stream_spec, WITH(frozen, step))};
    VIEW_WRITE(&command, catalog_command, .now_us = 1, .fresh_id = span_of("0123456789abcdef"),
               WITH_MESSAGE(ensure, catalog_ensure, .ensure_view = &ensure));
    ck_assert_int_eq(apply(self->catalog, &command), 0);
}

TEST_WITH(world, a_stream_is_named_if_it_stays_half_frozen)
{
    freeze(world, RAILGUN__STREAM_SPEC__FROZEN__FROZEN_CLOSING);
    ck_assert_str_eq(health(world), "ok");
    world->now_ms += 30000;
    ck_assert_str_eq(health(world), "degraded freeze_open:0");
    freeze(world, RAILGUN__STREAM_SPEC__FROZEN__FROZEN_YES);
    ck_assert_str_eq(health(world), "ok");
}

TEST_WITH(world, a_recovered_cluster_is_degraded_while_it_is_on_hold)
{
    catalog_begin_generation(world->catalog, &(struct catalog_loss){.generation = 7});
    ck_assert_str_eq(health(world), "degraded on_hold:0");
    ck_assert(says(world, "adminctl cluster resume"));
}

TEST_WITH(world, streams_are_named_if_most_of_their_disks_are_full)
{
    daemon_report_problem(&world->nodes[1].more[LOGD], RAILGUN__DAEMON_PROBLEM__KIND__DISK_FULL, 1);
    ck_assert_str_eq(health(world), "degraded disk_full:1");
    daemon_report_problem(&world->nodes[3].more[LOGD], RAILGUN__DAEMON_PROBLEM__KIND__DISK_FULL, 1);
    ck_assert_str_eq(health(world), "degraded disk_full:1 disk_full:3 disk_full:0");
    ck_assert(says(world, "1 stream refusing publishes"));
    world->caught_up = 2;
    (void) health(world); /* the time counts from here */
    world->now_ms += HEALTH_ELECTION_MS;
    ck_assert_ptr_null(strstr(health(world), "no quorum"));
}

TEST_WITH(world, the_remedy_for_an_old_copy_begins_with_what_loses_nothing)
{
    daemon_report_problem(&world->nodes[3].more[LOGD], RAILGUN__DAEMON_PROBLEM__KIND__OLD_COPY, 1);
    ck_assert_str_eq(health(world), "degraded old_copy:3");
    ck_assert(says(world, "=> start all nodes that are down"));
}

TEST_WITH(world, an_election_of_the_catalogue_is_not_an_outage_at_first)
{
    world->catalog_leader = 0;
    ck_assert_str_eq(health(world), "degraded no_catalog_leader:0");
    world->now_ms += HEALTH_ELECTION_MS;
    ck_assert_str_eq(health(world), "no quorum no_catalog_leader:0");
    ck_assert(!says(world, "majority") && !says(world, "cluster recover"));
}

TEST_WITH(world, a_link_that_is_cut_for_one_daemon_in_one_direction_is_a_reason)
{
    daemon_report_unreachable(&world->nodes[4].more[LOGD], 9, "logd-0"); /* a removed node */
    ck_assert_str_eq(health(world), "ok");
    daemon_report_unreachable(&world->nodes[4].more[FRONTD], 3, "logd-0");
    ck_assert_str_eq(health(world), "degraded link_cut:4");
}

TEST_WITH(world, problems_of_disks_and_drained_nodes_are_reasons)
{
    daemon_report_problem(&world->nodes[4].more[LOGD], RAILGUN__DAEMON_PROBLEM__KIND__DISK_FULL, 1);
    daemon_report_problem(&world->nodes[2].more[LOGD], RAILGUN__DAEMON_PROBLEM__KIND__DAMAGED, 7);
    world->nodes[3].is_drained = true;
    ck_assert_str_eq(health(world), "degraded disk_full:4 records_damaged:2 node_drained:3");
    ck_assert(!reports_can_take_replicas(world->reports, 4));
}

TEST_WITH(world, a_stream_goes_on_while_only_the_raftd_of_its_leader_is_down)
{
    lose(world, 2, RAFTD);
    world->reporter = 1;
    world->leader = 2;
    world->caught_up = 1 | 4; /* the nodes 1 and 3 */
    ck_assert_str_eq(health(world), "degraded daemon_down:2");
}

TEST_WITH(world, below_level_6_the_cluster_is_down_and_says_how_to_raise_the_level)
{
    catalog_destroy(&world->catalog);
    world->catalog = catalog_bootstrapped();
    for (uint32_t node = 1; node <= NODES; node++) {
        put_node(world->catalog, node);
    }
    ck_assert_str_eq(health(world), "no quorum old_level:0");
    ck_assert(says(world, "adminctl cluster upgrade"));
}

TEST_WITH(world, a_node_may_stop_only_if_the_other_voters_are_caught_up)
{
    ck_assert_int_eq(spare(world, 1), SPARE_YES);
    world->caught_up = 3;
    ck_assert_int_eq(spare(world, 3), SPARE_YES);
    ck_assert_int_eq(spare(world, 4), SPARE_YES);
    ck_assert_int_eq(spare(world, 1), SPARE_SOON);
    ck_assert_str_eq(buf_text(&world->text), "1 stream (default/orders) would have no majority, "
                                             "because node 3 is not caught up");
    world->nodes[3].states[LOGD] = "hung";
    ck_assert_int_eq(spare(world, 1), SPARE_NO);
}

TEST_WITH(world, a_node_may_stop_only_if_the_other_voters_reach_each_other)
{
    daemon_report_unreachable(&world->nodes[2].more[RAFTD], 3, "raftd-0");
    ck_assert_int_eq(spare(world, 1), SPARE_SOON);
    ck_assert_str_eq(buf_text(&world->text),
                     "the catalogue would have no majority, because node 2 cannot reach node 3");
    ck_assert_int_eq(spare(world, 2), SPARE_YES);
    ck_assert_int_eq(spare(world, 3), SPARE_YES);
    buf_reset(&world->nodes[2].more[RAFTD]);
    daemon_report_unreachable(&world->nodes[3].more[LOGD], 1, "logd-0");
    ck_assert_int_eq(spare(world, 2), SPARE_SOON);
    ck_assert_str_eq(buf_text(&world->text), "1 stream (default/orders) would have no majority, "
                                             "because node 3 cannot reach node 1");
    ck_assert_int_eq(spare(world, 1), SPARE_YES);
}

TEST_WITH(world, an_election_during_a_move_only_delays_the_stop_of_its_source)
{
    add_members(world->catalog);
    place(world->catalog, 4);
    world->reporter = 0;
    world->nodes[2].states[LOGD] = "hung";
    ck_assert_int_eq(spare(world, 3), SPARE_SOON);
    world->nodes[3].states[LOGD] = "hung";
    ck_assert_int_eq(spare(world, 3), SPARE_NO);
}

TEST_WITH(world, a_drained_node_counts_as_stopped)
{
    world->nodes[3].is_drained = true;
    ck_assert_int_eq(spare(world, 2), SPARE_NO);
    ck_assert_ptr_nonnull(strstr(buf_text(&world->text), "node 3 is drained"));
    ck_assert_int_eq(spare(world, 3), SPARE_YES);
}

TEST_WITH(world, a_voter_that_the_catalogue_needs_may_not_stop)
{
    lose(world, 3, RAFTD);
    ck_assert_int_eq(spare(world, 2), SPARE_NO);
    ck_assert_ptr_nonnull(strstr(buf_text(&world->text), "the catalogue would have no majority"));
    ck_assert_int_eq(spare(world, 4), SPARE_YES);
}

TEST_WITH(world, a_voter_that_other_nodes_reach_is_not_said_to_be_down)
{
    world->nodes[3].is_down = true;
    ck_assert_int_eq(spare(world, 2), SPARE_NO);
    ck_assert_ptr_nonnull(strstr(buf_text(&world->text), "node 1 cannot reach node 3"));
}

TEST_WITH(world, a_node_with_a_slow_disk_takes_no_replicas)
{
    collect(world);
    ck_assert(reports_can_take_replicas(world->reports, 4));
    daemon_report_problem(&world->nodes[4].more[LOGD], RAILGUN__DAEMON_PROBLEM__KIND__DISK_SLOW, 1);
    collect(world);
    ck_assert(!reports_can_take_replicas(world->reports, 4));
}

TEST_WITH(world, a_node_with_an_outdated_catalogue_takes_no_replicas)
{
    daemon_report_problem(&world->nodes[4].more[LOGD], RAILGUN__DAEMON_PROBLEM__KIND__OLD_CATALOG,
                          1);
    collect(world);
    ck_assert(!reports_can_take_replicas(world->reports, 4));
}

TEST_WITH(world, a_node_lacks_space_if_its_disk_is_full_or_too_little_is_free)
{
    daemon_report_problem(&world->nodes[3].more[LOGD], RAILGUN__DAEMON_PROBLEM__KIND__DISK_FULL, 1);
    pb_append_varint(&world->nodes[4].more[LOGD], DAEMON_REPORT__DISK_BYTES, 1000);
    pb_append_varint(&world->nodes[4].more[LOGD], DAEMON_REPORT__DISK_USED, 900);
    collect(world);
    ck_assert(!reports_lacks_space(world->reports, 2, UINT64_MAX)); /* not known */
    ck_assert(reports_lacks_space(world->reports, 3, 0));
    ck_assert(!reports_lacks_space(world->reports, 4, 100));
    ck_assert(reports_lacks_space(world->reports, 4, 101));
}

TEST_WITH(world, the_plan_knows_the_cut_links_between_logds_that_are_up)
{
    struct plan plan CLOSED_BY(plan_io_release) = {0};
    world->nodes[3].states[LOGD] = "hung";
    daemon_report_unreachable(&world->nodes[4].more[LOGD], 2, "logd-0");
    daemon_report_unreachable(&world->nodes[4].more[LOGD], 3, "logd-0");
    daemon_report_unreachable(&world->nodes[4].more[LOGD], 9, "logd-0");
    collect(world);
    plan_io_read(&plan, world->catalog, world->reports, 0);
    ck_assert_uint_eq(plan.streams[0].leader, 1);
    for (size_t i = 0; i < (size_t) NODES * NODES; i++) {
        ck_assert(plan.cuts[i] == (i == 1 * NODES + 3 || i == 3 * NODES + 1));
    }
}

/* The catalogue names a replica no more when it is given up. */
TEST_WITH(world, a_node_is_not_removed_while_it_may_have_the_last_copy_of_uploaded_records)
{
    enum { EMPTY, STARTS, WAITS, STATES };
    for (int state = EMPTY; state < STATES; state++) {
        struct plan plan CLOSED_BY(plan_io_release) = {0};
        world->nodes[4].states[LOGD] = state == STARTS ? "starting" : NULL;
        daemon_report_problem(&world->nodes[4].more[LOGD], RAILGUN__DAEMON_PROBLEM__KIND__LEAVING,
                              state == WAITS);
        collect(world);
        plan_io_read(&plan, world->catalog, world->reports, 0);
        plan.nodes[3].is_removing = true;
        ck_assert_int_eq(plan_forgets(&plan, &plan.nodes[3]), state == EMPTY);
    }
}

TEST_WITH(world, a_node_is_not_removed_because_all_answers_about_it_are_late)
{
    world->nodes[4].is_down = true;
    for (uint32_t node = 1; node < NODES; node++) {
        world->nodes[node].states[FRONTD] = "hung";
    }
    for (int has_session = 0; has_session <= 1; has_session++) {
        struct plan plan CLOSED_BY(plan_io_release) = {0};
        collect(world);
        world->reports->nodes[3].has_session = has_session;
        plan_io_read(&plan, world->catalog, world->reports, 0);
        plan.nodes[3].is_removing = true;
        ck_assert_int_eq(plan_forgets(&plan, &plan.nodes[3]), !has_session);
    }
}

/* In a large cluster, most nodes never try to reach it. */
TEST_WITH(world, a_silent_logd_that_its_near_nodes_miss_is_down)
{
    world->nodes[3].is_down = true;
    daemon_report_unreachable(&world->nodes[1].more[FRONTD], 3, "logd-0");
    daemon_report_unreachable(&world->nodes[2].more[FRONTD], 3, "logd-0");
    collect(world);
    world->reports->is_large = true;
    for (size_t i = 0; i < world->reports->count; i++) {
        world->reports->nodes[i].index = i < 3 ? i : 100; /* only the first three are near */
    }
    ck_assert(!reports_reach(world->reports, 3, span_of("logd-0")));
    world->reports->nodes[3].index = 3;
    ck_assert(reports_reach(world->reports, 3, span_of("logd-0")));
}

TEST_WITH(world, a_damaged_report_still_gives_a_verdict_that_clients_can_read)
{
    struct prng prng;
    prng_init(&prng, 1);
    for (unsigned round = 0; round < 2000; round++) {
        struct buf *more = &world->nodes[2].more[LOGD];
        buf_reset(more);
        pb_append_bytes(more, DAEMON_REPORT__STATE, span_of("starting"));
        pb_append_bytes(more, DAEMON_REPORT__DETAIL, span_of("for a while"));
        daemon_report_unreachable(more, 3, "logd-0");
        put_stream(world, more);
        more->data[prng_below(&prng, more->size)] = (uint8_t) prng_below(&prng, 256);
        ck_assert_str_ne(health(world), "");
    }
}

TEST_WITH(world, the_end_of_an_authority_is_announced_a_year_before)
{
    world->authority_days = 3284;
    ck_assert_str_eq(health(world), "ok");
    world->authority_days++;
    ck_assert_str_eq(health(world), "degraded authority_old:0");
    ck_assert_msg(says(world, "expire in 365 days"), "%s", buf_text(&world->words));
}
