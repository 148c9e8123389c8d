/* All replicas of a stream must have the same state, whatever the leader does, whoever leads, and
 * whatever is cut. The test runs random operations and then compares the replicas. It also checks
 * that publishers got correct answers. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/err.h"
#include "common/base/hash.h"
#include "common/base/mem.h"
#include "common/base/rand.h"
#include "common/wire/batch.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "logd/base/kinds.h"
#include "logd/consumers/dead_move.h"
#include "logd/consumers/groups.h"
#include "logd/consumers/body.h"
#include "logd/ids/ids.h"
#include "logd/recovery/database.h"
#include "logd/recovery/snapshot.h"
#include "logd/stream/retention.h"
#include "tests/lib/test.h"
#include "tests/unit/logd/lead/talk.h"

enum {
    ROUNDS = 12,
    STEPS = 60,
    GROUPS = 4,
    CONSUMERS = 6,
    IDS = 40,
    PUBLISHES_MAX = 4000,
    WINDOW_MS = 20000, /* the window for message IDs */
    /* A leader whose last entries were cut may forget IDs too early, by at most this time. */
    LATE_MS = 4000,
};

struct published {
    uint64_t ticket;
    uint64_t first; /* number of the first payload */
    uint32_t count;
};

struct world {
    uint64_t dedup_mode;
    struct prng prng;
    struct published published[PUBLISHES_MAX];
    unsigned published_count;
    uint64_t next_payload;
    uint64_t next_consumer;
    uint64_t version;
};

static uint64_t below(struct world *self, uint64_t bound)
{
    return prng_below(&self->prng, bound);
}

/* --- configurations --- */

static void stream_spec(struct world *self, struct buf *spec)
{
    uint64_t mode = self->dedup_mode;
    size_t dedup = pb_begin(spec, STREAM_SPEC__DEDUP);
    pb_append_varint(spec, DEDUP_SPEC__MODE, mode);
    pb_append_varint(spec, DEDUP_SPEC__REFRESH, below(self, 2));
    pb_append_varint(spec, DEDUP_SPEC__WINDOW_MS, WINDOW_MS);
    pb_end(spec, dedup);
    if (below(self, 2) == 0) {
        pb_append_varint(spec, STREAM_SPEC__MAX_RECORDS, 20 + below(self, 200));
    }
}

/* Group 1 is exclusive, group 2 has dead letters, group 3 has both. */
static void group_spec(uint64_t group, struct buf *spec)
{
    if (group % 2 == 1) {
        pb_append_varint(spec, GROUP_SPEC__MODE, 1);
        pb_append_varint(spec, GROUP_SPEC__ORDER, group == 3);
    }
    if (group >= 2) {
        size_t dlq = pb_begin(spec, GROUP_SPEC__DLQ);
        pb_append_bytes(spec, DLQ_SPEC__STREAM, span_of("dead"));
        pb_append_varint(spec, DLQ_SPEC__MAX_FAILED, 2);
        pb_end(spec, dlq);
    }
}

/* --- operations --- */

static void publish(struct world *self, unsigned node)
{
    uint32_t count = 1 + (uint32_t) below(self, 5);
    if (below(self, 2) == 0) { /* with IDs: the same ID always has the same payload */
        uint64_t id = 1 + below(self, IDS);
        (void) talk_publish(node, id, count, id);
        return;
    }
    ck_assert_uint_lt(self->published_count, PUBLISHES_MAX);
    self->published[self->published_count++] = (struct published){
        talk_publish(node, self->next_payload, count, 0), self->next_payload, count};
    self->next_payload += count;
}

static void consume(struct world *self, unsigned node)
{
    struct buf spec CLOSED_BY(buf_release) = {0};
    uint64_t group = below(self, GROUPS);
    group_spec(group, &spec);
    (void) talk_attach(node, ++self->next_consumer, TALK_GROUP + group, buf_span(&spec));
}

/* Acknowledge or nack a random part of a delivery, sometimes more than once. */
static void report(struct world *self, unsigned node)
{
    if (rig.delivery_count == 0) {
        return;
    }
    size_t at = below(self, rig.delivery_count);
    struct rig_delivery delivery = rig.deliveries[at];
    if (below(self, 4) != 0) {
        rig.deliveries[at] = rig.deliveries[--rig.delivery_count];
    }
    uint64_t count = delivery.last - delivery.first + 1;
    uint64_t first = delivery.first + below(self, count);
    uint64_t last = first + below(self, delivery.last - first + 1);
    if (delivery.node != node) {
        return;
    }
    if (below(self, 2) == 0) {
        (void) talk_ack(node, delivery.consumer, first, last);
    } else {
        uint64_t delay_ms = below(self, 2) * below(self, 5000);
        (void) talk_nack(node, delivery.consumer, first, last, delay_ms, below(self, 3) == 0);
    }
}

static void control(struct world *self, unsigned node)
{
    const struct stream *stream = rig_stream(node, RIG_STREAM);
    uint64_t group = TALK_GROUP + below(self, GROUPS);
    uint64_t to =
        stream->first_offset + below(self, 1 + stream->next_offset - stream->first_offset);
    switch (below(self, 5)) {
    case 0:
        (void) talk_control(node, group, RAILGUN__GROUP_CONTROL__OP__PAUSE, 0);
        break;
    case 1:
        (void) talk_control(node, group, RAILGUN__GROUP_CONTROL__OP__SEEK, to);
        break;
    case 2:
        (void) talk_control(node, group, RAILGUN__GROUP_CONTROL__OP__RELEASE, 0);
        break;
    case 3:
        (void) talk_dead_letters(node, group, RAILGUN__DEAD_LETTERS__OP__REPLAY);
        break;
    default:
        (void) talk_control(node, group, RAILGUN__GROUP_CONTROL__OP__RESUME, 0);
        break;
    }
}

static void snapshot(unsigned node)
{
    struct snapshot made = {0};
    snapshot_make(&made, rig_stream(node, RIG_STREAM));
    (void) snapshot_go_on(&made); /* fails if the leader's log has no configuration yet */
    snapshot_drop(&made);
}

static void configure(struct world *self)
{
    struct buf spec CLOSED_BY(buf_release) = {0};
    stream_spec(self, &spec);
    rig_configure(RIG_STREAM, ++self->version, buf_span(&spec));
}

static void change_leader(struct world *self)
{
    for (uint64_t group = RIG_STREAM; group < RIG_STREAM + RIG_STREAMS; group++) {
        if (below(self, 2) == 0) {
            rig_step_down(group, below(self, rig_open_count(group) + 1), below(self, 2) == 0);
            rig_elect(group, (unsigned) below(self, RIG_NODES));
        }
    }
}

static void restart(struct world *self)
{
    unsigned node = (unsigned) below(self, RIG_NODES);
    if (rig_log(RIG_STREAM)->leader != node && rig_log(RIG_DEAD)->leader != node &&
        list_is_empty(&rig_stream(node, RIG_STREAM)->publishes)) {
        rig_restart(node, below(self, 2) == 0, below(self, 2) * below(self, 5000));
    }
}

static void step(struct world *self)
{
    unsigned node = rig_log(RIG_STREAM)->leader;
    uint64_t dice = below(self, 100);
    if (dice < 30) {
        publish(self, node);
    } else if (dice < 36) {
        consume(self, node);
    } else if (dice < 60) {
        report(self, node);
    } else if (dice < 63) {
        control(self, node);
    } else if (dice < 65) {
        (void) talk_purge(node, rig_stream(node, RIG_STREAM)->first_offset + below(self, 10));
    } else if (dice < 66) {
        (void) talk_forget_id(node, 1 + below(self, IDS));
    } else if (dice < 67) {
        snapshot(node);
    } else if (dice < 69) {
        configure(self);
    } else if (dice < 71) {
        retention_look(rig_stream(node, RIG_STREAM));
    } else if (dice < 74) {
        change_leader(self);
    } else if (dice < 75) {
        restart(self);
    } else if (dice < 78) {
        rig_wait_ms(below(self, 3000));
    } else if (dice < 85) {
        uint64_t group = RIG_STREAM + below(self, RIG_STREAMS);
        rig_flush(group);
    } else {
        uint64_t group = RIG_STREAM + below(self, RIG_STREAMS);
        rig_commit(group, below(self, rig_open_count(group) + 1));
        rig_apply((unsigned) below(self, RIG_NODES), group, UINT64_MAX);
    }
}

/* --- the comparison --- */

static void dump(const char *what, struct span bytes)
{
    struct pb_field field;
    printf("%s:", what);
    while (pb_next(&bytes, &field) == 1) {
        if (field.type == PB_BYTES) {
            printf(" %u:<", field.number);
            for (size_t i = 0; i < field.bytes.size; i++) {
                printf("%02x", field.bytes.data[i]);
            }
            printf(">");
        } else {
            printf(" %u:%" PRIu64, field.number, field.value);
        }
    }
    printf("\n");
    (void) fflush(stdout);
}

/* Check that two encoded states are equal, and release both. */
static void check_equal(struct buf *one, struct buf *other, unsigned node)
{
    bool is_equal = span_equal(buf_span(one), buf_span(other));
    if (!is_equal) {
        dump("node 0", buf_span(one));
        dump("other", buf_span(other));
    }
    ck_assert_msg(is_equal, "node %u has another state than node 0", node);
    buf_release(one);
    buf_release(other);
}

static int put_group(void *ud, uint64_t group_id, bool dropped, struct span state)
{
    struct buf *states = ud;
    ck_assert(!dropped && group_id >= TALK_GROUP && group_id < TALK_GROUP + GROUPS);
    buf_append(&states[group_id - TALK_GROUP], state);
    return 0;
}

static void check_groups(unsigned node, uint64_t log_group)
{
    struct buf states[2][GROUPS] = {0};
    ck_assert_int_eq(groups_visit(rig_stream(0, log_group)->groups, put_group, states[0]), 0);
    ck_assert_int_eq(groups_visit(rig_stream(node, log_group)->groups, put_group, states[1]), 0);
    for (unsigned i = 0; i < GROUPS; i++) {
        check_equal(&states[0][i], &states[1][i], node);
    }
}

static void check_stream(unsigned node, uint64_t log_group)
{
    struct buf states[2] = {0};
    for (unsigned i = 0; i < 2; i++) {
        database_encode_stream(rig_stream(i == 0 ? 0 : node, log_group), &states[i]);
    }
    check_equal(&states[0], &states[1], node);
}

static void check_ids(unsigned node)
{
    struct stream *streams[2] = {rig_stream(0, RIG_STREAM), rig_stream(node, RIG_STREAM)};
    uint64_t now_us = streams[0]->ts_us > streams[1]->ts_us ? streams[0]->ts_us : streams[1]->ts_us;
    ck_assert((streams[0]->ids == NULL) == (streams[1]->ids == NULL));
    if (streams[0]->ids == NULL) {
        return;
    }
    ids_expire(streams[0]->ids, now_us);
    ids_expire(streams[1]->ids, now_us);
    for (uint64_t id = 1; id < IDS + 5; id++) {
        char name[32];
        struct ids_entry entries[2] = {0};
        (void) snprintf(name, sizeof(name), "id-%" PRIu64, id);
        for (unsigned i = 0; i < 2; i++) {
            struct ids_key key = ids_key_make(&streams[i]->id, span_of(name));
            const struct timeline *timeline = &streams[i]->timeline;
            if (ids_find(streams[i]->ids, &key, &entries[i]) == 0 ||
                timeline_steady(timeline, now_us) - timeline_steady(timeline, entries[i].ts_us) >
                    (WINDOW_MS - LATE_MS) * UINT64_C(1000)) {
                entries[i] = (struct ids_entry){0};
            }
        }
        ck_assert_msg(entries[0].offset == entries[1].offset &&
                          entries[0].payload == entries[1].payload,
                      "%s is at %" PRIu64 " on node 0 and at %" PRIu64 " on node %u", name,
                      entries[0].offset, entries[1].offset, node);
    }
}

static void check_records(unsigned node)
{
    const struct stream *stream = rig_stream(0, RIG_STREAM);
    for (uint64_t at = stream->first_offset; at < stream->next_offset; at++) {
        ck_assert_uint_ne(talk_read(node, at), 0);
        ck_assert_uint_eq(talk_read(node, at), talk_read(0, at));
    }
}

/* Returns the offset of each payload in the log; 0: it is not there. */
static uint64_t *payload_offsets(const struct world *self)
{
    uint64_t *offsets = mem_new_array(self->next_payload, sizeof(*offsets));
    const struct rig_log *log = rig_log(RIG_STREAM);
    for (uint64_t index = 1; index <= log->committed; index++) {
        const struct journal_entry *entry = &log->entries[index];
        struct span rest = entry->payload.bytes;
        struct batch_record record;
        for (uint64_t offset = entry->base;
             entry->kind == LOG_KIND_BATCH && batch_next(&rest, &record) == 1; offset++) {
            uint64_t payload;
            memcpy(&payload, record.payload.data, sizeof(payload));
            ck_assert_msg(payload < 1000 || offsets[payload] == 0, "a record is stored twice");
            offsets[payload] = offset;
        }
    }
    return offsets;
}

static void check_answers(const struct world *self)
{
    uint64_t *offsets = payload_offsets(self);
    for (unsigned i = 0; i < self->published_count; i++) {
        const struct published *published = &self->published[i];
        const struct rig_answer *answer = &rig.answers[published->ticket];
        ck_assert(answer->is_done);
        ck_assert(answer->error == 0 || answer->error == ERR_NOT_LEADER);
        uint64_t base = talk_number(published->ticket, PUBLISH_OK__BASE_OFFSET);
        for (uint32_t j = 0; j < published->count; j++) {
            ck_assert_uint_eq(offsets[published->first + j], answer->error == 0 ? base + j : 0);
        }
    }
    mem_free(offsets);
}

/* Check that these dead letters of a group have their copies. */
static void check_copies(uint64_t group, const struct dead_list *letters)
{
    char id[UUID_TEXT_SIZE];
    char name[32];
    uuid_format(&rig_stream(0, RIG_STREAM)->id, id);
    (void) snprintf(name, sizeof(name), "group-%" PRIu64, group);
    const struct deadletter_origin origin = {
        .stream = span_of("orders"), .group = span_of(name), .stream_id = span_of(id)};
    DEAD_LIST_EACH (range, letters, 0) {
        for (uint64_t at = range->first; range->dlq_first != 0 && at <= range->last; at++) {
            struct stream_page page;
            uint64_t corrupt_last;
            uint64_t ts_us;
            uint64_t copy = range->dlq_first + (at - range->first);
            ck_assert_int_eq(stream_read(rig_stream(0, RIG_DEAD), copy, 1, 1, &page, &corrupt_last),
                             0);
            ck_assert(deadletter_is_copy(&origin, at, page.batch.bytes, &ts_us));
            stream_page_release(&page);
        }
    }
}

/* Check that all dead letters were moved, each of them once. */
static void check_dead_letters(void)
{
    struct hash *ids = hash_new();
    const struct rig_log *log = rig_log(RIG_DEAD);
    for (uint64_t index = 1; index <= log->committed; index++) {
        struct span rest = log->entries[index].payload.bytes;
        struct batch_record record;
        while (log->entries[index].kind == LOG_KIND_BATCH && batch_next(&rest, &record) == 1) {
            ck_assert_msg(hash_put(ids, record.id, ids) == NULL, "a dead letter is stored twice");
        }
    }
    hash_destroy(&ids);
    for (uint64_t group = TALK_GROUP; group < TALK_GROUP + GROUPS; group++) {
        struct hosted *hosted = groups_find(rig_stream(0, RIG_STREAM)->groups, group);
        if (hosted != NULL) {
            const struct group_dead *dead = &group_replicated(hosted->group)->dead;
            ck_assert_uint_eq(dead->dying.total, 0);
            check_copies(group, &dead->dead);
            check_copies(group, &dead->reopened);
        }
    }
}

static void check_all(const struct world *self)
{
    for (unsigned node = 1; node < RIG_NODES; node++) {
        check_stream(node, RIG_STREAM);
        check_stream(node, RIG_DEAD);
        check_groups(node, RIG_STREAM);
        check_ids(node);
        check_records(node);
    }
    check_answers(self);
    check_dead_letters();
}

static void check_random_steps(uint64_t dedup_mode)
{
    struct world *world = MEM_NEW(struct world);
    struct buf spec CLOSED_BY(buf_release) = {0};
    uint64_t seed = test_seed();
    prng_init(&world->prng, seed);
    world->next_payload = 1000;
    world->version = 1;
    world->dedup_mode = dedup_mode;
    stream_spec(world, &spec);
    rig_configure(RIG_STREAM, ++world->version, buf_span(&spec));
    for (unsigned round = 0; round < ROUNDS; round++) {
        for (unsigned i = 0; i < STEPS; i++) {
            step(world);
        }
        rig_settle();
        check_all(world);
    }
    mem_free(world);
}

TEST_WITHIN(replicas_have_the_same_state_whatever_happens, 60)
{
    check_random_steps(RAILGUN__DEDUP_SPEC__MODE__DEDUP_OPTIONAL);
}

TEST_WITHIN(replicas_begin_to_remember_ids_at_the_same_record_whatever_happens, 60)
{
    rig_end(); /* that stream has had its IDs from the beginning */
    rig_begin(span_of(""));
    check_random_steps(RAILGUN__DEDUP_SPEC__MODE__DEDUP_AUTO);
}
