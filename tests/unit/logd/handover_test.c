/* A replica hands over the leadership of its stream without a failover. */
#include "tests/unit/logd/cluster_lib.h"

#include <poll.h>
#include <string.h>

#include "common/base/err.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/cluster.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "logd/cluster/heir.h"
#include "logd/consumers/body.h"
#include "logd/stream/lead.h"
#include "tests/lib/test.h"
#include "tests/unit/logd/pauses.h"

enum { GROUP = 55, CONSUMER = NODE_CONSUMER, FIRST = 0 /* of the placement */ };

static bool leads(struct trio *trio, unsigned number)
{
    return stream_leads(node_stream(&trio->nodes[number].node, TRIO_STREAM));
}

/* Tell all nodes which node is drained, as the catalogue does. `number` is TRIO if no node is
 * drained. */
static void drain(struct trio *trio, unsigned number)
{
    struct cluster_table table = {.node_count = TRIO, .next_node = TRIO + 1};
    struct buf packed CLOSED_BY(buf_release) = {0};
    struct buf changes CLOSED_BY(buf_release) = {0};
    for (unsigned i = 0; i < TRIO; i++) {
        const struct trio_node *own = &trio->nodes[i];
        struct cluster_node *node = &table.nodes[i];
        *node = (struct cluster_node){.node = i + 1,
                                      .host = "127.0.0.1",
                                      .port = own->cluster_port,
                                      .disk = own->disk,
                                      .drained = i == number ? CLUSTER_DRAINED : 0};
        memcpy(node->public_key, own->identity.public_key, CLUSTER_KEY_SIZE);
    }
    cluster_table_write(&table, false, &packed);
    pb_append_varint(&changes, CATALOG_CHANGES__REVISION, trio->nodes[0].node.revision);
    pb_append_bytes(&changes, CATALOG_CHANGES__CLUSTER, buf_span(&packed));
    for (unsigned i = 0; i < TRIO; i++) {
        if (trio->nodes[i].runs) {
            node_send_changes(&trio->nodes[i].node, &changes);
        }
    }
}

static void attach_to(struct node *node, struct span spec)
{
    struct buf meta CLOSED_BY(buf_release) = {0};
    struct answer answer CLOSED_BY(answer_clear);
    pb_append_varint(&meta, LOG_ATTACH__CONSUMER, CONSUMER);
    pb_append_varint(&meta, LOG_ATTACH__GROUP_ID, GROUP);
    pb_append_bytes(&meta, LOG_ATTACH__GROUP, span_of("g"));
    pb_append_bytes(&meta, LOG_ATTACH__SPEC, spec);
    pb_append_varint(&meta, LOG_ATTACH__CREDIT_MESSAGES, 1000);
    pb_append_varint(&meta, LOG_ATTACH__CREDIT_BYTES, 1 << 20);
    node_ask(node, RAILGUN__BUS_TYPE__BUS_LOG_ATTACH, TRIO_STREAM, buf_span(&meta), NULL, &answer);
    ck_assert_int_eq(answer.status, 0);
}

static void attach(struct node *node)
{
    attach_to(node, span_make("", 0));
}

static uint64_t info(struct node *node, uint32_t field)
{
    struct buf meta CLOSED_BY(buf_release) = {0};
    struct answer answer CLOSED_BY(answer_clear);
    pb_append_varint(&meta, 1, GROUP);
    node_ask(node, RAILGUN__BUS_TYPE__BUS_LOG_GROUP_INFO, TRIO_STREAM, buf_span(&meta), NULL,
             &answer);
    ck_assert_int_eq(answer.status, 0);
    return meta_number(buf_span(&answer.meta), field);
}

static void nack(struct node *node, uint64_t offset)
{
    struct buf meta CLOSED_BY(buf_release) = {0};
    size_t nack = pb_begin(&meta, ACK__NACKS);
    size_t range = pb_begin(&meta, NACK__RANGE);
    pb_append_varint(&meta, OFFSET_RANGE__FIRST, offset);
    pb_append_varint(&meta, OFFSET_RANGE__LAST, offset);
    pb_end(&meta, range);
    pb_append_varint(&meta, NACK__DELAY_MS, 0);
    pb_end(&meta, nack);
    struct bus_outgoing out = {.type = RAILGUN__BUS_TYPE__BUS_LOG_ACK_ONEWAY,
                               .subject = CONSUMER,
                               .meta = buf_span(&meta)};
    ck_assert_int_eq(bus_event(node->front_link, &out), 0);
}

struct other {
    struct trio *trio;
    unsigned number;
};

static bool another_leads(void *ud)
{
    struct other *other = ud;
    return !leads(other->trio, other->number);
}

static bool this_one_leads(void *ud)
{
    struct other *other = ud;
    return leads(other->trio, other->number);
}

TEST_WITH(trio, a_drained_node_hands_over_when_its_consumers_hold_nothing)
{
    unsigned drained = trio_leader(trio);
    struct node *node = &trio->nodes[drained].node;
    struct other other = {trio, drained};
    (void) trio_publish(trio, 1, 10);
    attach(node);
    while (info(node, GROUP_INFO__IN_FLIGHT) != 10) {
    }
    node_ack_later(node, 1, 6);
    drain(trio, drained);
    ck_assert_uint_eq(trio_publish(trio, 11, 5), 11); /* publishers need not wait */
    while (info(node, GROUP_INFO__IN_FLIGHT) != 4) {
    }
    for (unsigned i = 0; i < 100; i++) {
        trio_turn(trio);
        ck_assert(leads(trio, drained));
    }
    ck_assert_uint_eq(info(node, GROUP_INFO__IN_FLIGHT), 4); /* nothing new was delivered */
    node_ack_later(node, 7, 10);
    node_run_until(node, another_leads, &other);

    struct node *next = &trio->nodes[trio_leader(trio)].node;
    ck_assert_ptr_ne(next, node);
    ck_assert_uint_eq(info(next, GROUP_INFO__FLOOR), 10);
    attach(next);
    while (info(next, GROUP_INFO__IN_FLIGHT) != 5) {
    }
    ck_assert_uint_eq(trio_publish(trio, 16, 5), 16);
}

static bool waits_for_consumers(void *ud)
{
    const struct stream *stream = ud;
    return stream->ends_since_ms != 0;
}

TEST_WITHIN(an_only_replica_goes_on_if_its_heir_is_lost_while_consumers_finish, 60)
{
    struct trio trio CLOSED_BY(trio_end);
    struct node *node = &trio.nodes[0].node;
    trio_init(&trio);
    trio.is_single = true;
    trio_open(&trio);
    (void) trio_publish(&trio, 1, 10);
    trio_kill(&trio, 1, 0);
    trio_place(&trio, (const uint32_t[]){0, 2, 0});
    struct stream *stream = node_stream(node, TRIO_STREAM);
    while (!heir_exists(stream)) {
        trio_turn(&trio);
    }
    attach(node); /* only now, because a change of the catalogue would delete its group */
    while (info(node, GROUP_INFO__IN_FLIGHT) != 10) {
    }
    trio_start(&trio, 1);
    trio_run_until(&trio, waits_for_consumers, stream);
    ck_assert(!heir_give_vote(stream) && !heir_give_vote(stream)); /* it has had no turn */
    trio_kill(&trio, 1, 0);
    node_ack_later(node, 1, 10);
    while (info(node, GROUP_INFO__FLOOR) != 10) {
    }
    ck_assert_uint_eq(trio_publish(&trio, 11, 5), 11);
    while (info(node, GROUP_INFO__IN_FLIGHT) != 5) {
    }
    node_ack_later(node, 11, 15);
    trio_start(&trio, 1);
    trio_settle(&trio);
    trio_check_records(&trio, 16);
}

/* The dead letters that the drained node could not store are left to the next leader. */
TEST_WITH(trio, a_drained_node_does_not_wait_for_dead_letters_that_cannot_be_stored)
{
    unsigned drained = trio_leader(trio);
    struct node *node = &trio->nodes[drained].node;
    struct other other = {trio, drained};
    struct buf spec CLOSED_BY(buf_release) = {0};
    struct buf meta CLOSED_BY(buf_release) = {0};
    size_t dlq = pb_begin(&spec, GROUP_SPEC__DLQ);
    pb_append_bytes(&spec, DLQ_SPEC__STREAM, span_of("missing"));
    pb_end(&spec, dlq);
    (void) trio_publish(trio, 1, 1);
    attach_to(node, buf_span(&spec));
    while (info(node, GROUP_INFO__IN_FLIGHT) != 1) {
    }
    size_t nack = pb_begin(&meta, ACK__NACKS);
    size_t range = pb_begin(&meta, NACK__RANGE);
    pb_append_varint(&meta, OFFSET_RANGE__FIRST, 1);
    pb_append_varint(&meta, OFFSET_RANGE__LAST, 1);
    pb_end(&meta, range);
    pb_append_varint(&meta, NACK__REJECT, 1);
    pb_end(&meta, nack);
    struct answer answer CLOSED_BY(answer_clear);
    node_ask(node, RAILGUN__BUS_TYPE__BUS_LOG_ACK, CONSUMER, buf_span(&meta), NULL, &answer);
    ck_assert_int_eq(answer.status, 0);
    drain(trio, drained);
    node_run_until(node, another_leads, &other);
}

TEST_WITH(trio, a_logd_that_is_stopped_first_waits_for_acknowledgements)
{
    struct node *node = &trio->nodes[trio_leader(trio)].node;
    (void) trio_publish(trio, 1, 10);
    attach(node);
    while (info(node, GROUP_INFO__IN_FLIGHT) != 10) {
    }
    logd_drain(node->logd);
    for (unsigned i = 0; i < 20; i++) { /* far less time than logd waits for acknowledgements */
        trio_turn(trio);
    }
    ck_assert_uint_eq(trio_publish(trio, 11, 5), 11); /* publishers need not wait */
    ck_assert(!node->drained);
    node_ack_later(node, 1, 10);
    node_run_until(node, node_is_drained, node);
    ck_assert_uint_eq(info(&trio->nodes[trio_leader(trio)].node, GROUP_INFO__FLOOR), 10);
}

/* The message that was given back with a nack must not be delivered again: another node may lead by
 * now, and may know that the message is acknowledged. */
TEST_WITH(trio, a_leader_that_has_hung_stops_leading_before_it_delivers)
{
    unsigned hung = trio_leader(trio);
    struct node *node = &trio->nodes[hung].node;
    struct other other = {trio, hung};
    (void) trio_publish(trio, 1, 1);
    attach(node);
    while (info(node, GROUP_INFO__IN_FLIGHT) != 1) {
    }
    const uint64_t *redelivered = node_stream(node, TRIO_STREAM)->groups->count->redelivered;
    nack(node, 1);
    pauses_hide(false);
    (void) poll(NULL, 0, 700); /* longer than an election takes */
    pauses_hide(true);
    for (unsigned i = 0; i < TRIO; i++) {
        trio->nodes[i].runs = i == hung; /* nothing comes from the others yet */
    }
    node_run_until(node, another_leads, &other);
    ck_assert_uint_eq(*redelivered, 0);
    for (unsigned i = 0; i < TRIO; i++) {
        trio->nodes[i].runs = true;
    }
}

/* NOT_FOUND would tell the program that its group was deleted. */
TEST_WITH(trio, a_former_leader_answers_a_late_acknowledgement_with_not_delivered)
{
    static const uint16_t types[] = {RAILGUN__BUS_TYPE__BUS_LOG_ACK,
                                     RAILGUN__BUS_TYPE__BUS_LOG_EXTEND};
    unsigned former = trio_leader(trio);
    struct node *node = &trio->nodes[former].node;
    struct other other = {trio, former};
    attach(node);
    drain(trio, former);
    node_run_until(node, another_leads, &other);
    for (size_t i = 0; i < 2; i++) {
        struct answer answer CLOSED_BY(answer_clear);
        node_ask(node, types[i], CONSUMER, (struct span){0}, NULL, &answer);
        ck_assert_int_eq(answer.status, ERR_NOT_DELIVERED);
    }
}

TEST_WITHIN(a_drained_node_leads_only_while_no_other_one_can, 60)
{
    struct trio trio CLOSED_BY(trio_end);
    trio_begin(&trio);
    unsigned drained = trio_leader(&trio);
    struct other other = {&trio, drained};
    (void) trio_publish(&trio, 1, 1);
    drain(&trio, drained);
    node_run_until(&trio.nodes[drained].node, another_leads, &other);
    unsigned next = trio_leader(&trio);
    trio_kill(&trio, next, 0);
    (void) trio_publish(&trio, 2, 1);
    node_run_until(&trio.nodes[drained].node, another_leads, &other);
    ck_assert_uint_eq(trio_leader(&trio), TRIO - drained - next);
    trio_kill(&trio, TRIO - drained - next, 0);
    trio_start(&trio, next);
    (void) trio_publish(&trio, 3, 1);
}

TEST_WITHIN(a_stream_returns_to_its_first_node, 60)
{
    struct trio trio CLOSED_BY(trio_end);
    struct other other = {&trio, FIRST};
    trio_init(&trio);
    for (unsigned i = 0; i < TRIO; i++) {
        trio.nodes[i].node.options.return_ms = 1;
    }
    trio_open(&trio);
    trio_run_until(&trio, this_one_leads, &other);
    (void) trio_publish(&trio, 1, 1);
    trio_kill(&trio, FIRST, 0);
    (void) trio_publish(&trio, 2, 1);
    trio_start(&trio, FIRST);
    trio_run_until(&trio, this_one_leads, &other);
    ck_assert_uint_eq(trio_publish(&trio, 3, 1), 3);
}

TEST_WITHIN(the_first_node_of_the_placement_leads, 60)
{
    struct trio trio CLOSED_BY(trio_end);
    trio_init(&trio);
    for (unsigned i = 0; i < TRIO; i++) {
        trio.nodes[i].node.options.return_ms = 1;
    }
    trio_open(&trio);
    trio_place(&trio, (const uint32_t[]){1, 1, 1});
    trio_settle(&trio);
    trio_run_until(&trio, this_one_leads, &(struct other){&trio, FIRST});
    struct raft_member *wanted = trio.replicas.wanted.member; /* its order is the catalogue's */
    struct raft_member first = wanted[0];
    wanted[0] = wanted[1];
    wanted[1] = first;
    for (unsigned i = 0; i < TRIO; i++) {
        trio_tell(&trio, i);
    }
    trio_run_until(&trio, this_one_leads, &(struct other){&trio, 1});
    ck_assert_uint_eq(trio_publish(&trio, 1, 1), 1);
}

static bool has_level_7(void *logd)
{
    return logd_has_level(logd, CLUSTER_LEVEL_SEVEN);
}

TEST_WITHIN(a_follower_whose_raftd_is_behind_learns_the_level_before_it_stores_entries, 60)
{
    struct trio trio CLOSED_BY(trio_end);
    trio_begin(&trio);
    unsigned leader = trio_leader(&trio);
    const struct logd *follower = trio.nodes[(leader + 1) % TRIO].node.logd;
    ck_assert_uint_eq(trio_publish(&trio, 1, 1), 1);
    trio_agree(&trio);
    ck_assert(!logd_has_level(follower, CLUSTER_LEVEL_SEVEN));
    trio.level = CLUSTER_LEVEL_SEVEN;
    trio_tell(&trio, leader);
    trio_run_until(&trio, has_level_7, trio.nodes[leader].node.logd);
    ck_assert_uint_eq(trio_publish(&trio, 2, 1), 2);
    trio_agree(&trio);
    ck_assert(logd_has_level(follower, CLUSTER_LEVEL_SEVEN));
}

TEST_WITHIN(a_stream_does_not_return_at_once_to_a_node_that_shuts_down, 60)
{
    enum { RETURN_MS = 700, NEXT = (FIRST + 1) % TRIO, DRAINED = (FIRST + 2) % TRIO };
    struct trio trio CLOSED_BY(trio_end);
    struct other first = {&trio, FIRST};
    trio_init(&trio);
    for (unsigned i = 0; i < TRIO; i++) {
        trio.nodes[i].node.options.return_ms = RETURN_MS;
    }
    trio_open(&trio);
    drain(&trio, DRAINED); /* so only two nodes lead */
    trio_run_until(&trio, this_one_leads, &first);
    trio_kill(&trio, FIRST, 0);
    (void) trio_publish(&trio, 1, 1);
    trio_start(&trio, FIRST);
    trio_run_until(&trio, this_one_leads, &first);
    logd_drain(trio.nodes[FIRST].node.logd);
    trio_run_until(&trio, another_leads, &first);
    trio_run_until(&trio, this_one_leads, &first);
    struct node *next = &trio.nodes[NEXT].node;
    ck_assert_uint_ge(loop_now_ms(next->loop),
                      node_stream(next, TRIO_STREAM)->leads_since_ms + RETURN_MS);
}

TEST_WITHIN(a_stream_that_has_grown_goes_to_its_first_node, 60)
{
    struct trio trio CLOSED_BY(trio_end);
    struct other other = {&trio, FIRST};
    trio_init(&trio);
    trio.is_single = true;
    for (unsigned i = 0; i < TRIO; i++) {
        trio.nodes[i].node.options.return_ms = 1;
    }
    trio_open(&trio);
    (void) trio_publish(&trio, 1, 1);
    trio_kill(&trio, 1, 0);
    trio_kill(&trio, 2, 0);
    trio_place(&trio, (const uint32_t[]){1, 2, 3});
    struct loop *loop = trio.nodes[0].node.loop;
    for (uint64_t until_ms = loop_now_ms(loop) + 1500; loop_now_ms(loop) < until_ms;) {
        trio_turn(&trio); /* it begins the group, and looks for another leader in vain */
    }
    trio_start(&trio, 1);
    trio_start(&trio, 2);
    trio_settle(&trio);
    trio_run_until(&trio, this_one_leads, &other);
    ck_assert_uint_eq(trio_publish(&trio, 2, 1), 2);
}
