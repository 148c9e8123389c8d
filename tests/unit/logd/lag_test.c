/* store.max_lag: changes get into objects that serve many streams, and these are deleted only when
 * nothing in them is needed. */
#include <string.h>

#include "common/chunk/recent.h"
#include "common/chunk/stream_head.h"
#include "common/wire/catalog.view.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "common/wire/store_check.h"
#include "logd/ship/lag.h"
#include "logd/ship/ship.h"
#include "logd/ship/store.h"
#include "tests/lib/test.h"
#include "tests/unit/logd/shipping.h"

enum { STREAMS = 5, HEADS = STREAMS + 1, MAX_LAG_MS = 150 }; /* one more stream is empty */
#define DAY_US UINT64_C(86400000000)

struct lagging {
    struct shipping shipping;
    struct node *node;
    struct depot *depot;
    struct buf settings;
};

static struct span master_key(void)
{
    return span_make(SHIPPING_KEY, CHUNK_KEY_BYTES);
}

/* What raftd answers from now on. */
static void set_store(struct lagging *self, bool may_change)
{
    buf_reset(&self->settings);
    pb_append_bytes(&self->settings, STORE_SETTINGS__STORE, span_of("\n\1a"));
    pb_append_bytes(&self->settings, STORE_SETTINGS__MASTER_KEY, master_key());
    pb_append_varint(&self->settings, STORE_SETTINGS__MAY_CHANGE, may_change);
    pb_append_varint(&self->settings, STORE_SETTINGS__MAX_LAG_MS, MAX_LAG_MS);
    self->node->store = buf_span(&self->settings);
}

static void lagging_begin(struct lagging *self)
{
    *self = (struct lagging){.node = &self->shipping.node, .depot = &self->shipping.depot};
    node_init(self->node);
    self->node->options.ship_look_ms = 20;
    snapshot_begin(&self->node->changes, self->node->revision, false);
    for (uint64_t i = 0; i < HEADS; i++) {
        catalog_stream_append(&self->node->changes, NODE_STREAM + i, 1, (struct span){0});
    }
    set_store(self, true);
    node_start(self->node);
    for (uint64_t i = 0; i < STREAMS; i++) {
        (void) node_publish(self->node, NODE_STREAM + i, 1, 3, 10);
    }
    depot_open(self->depot, self->node);
}

static void lagging_end(struct lagging *self)
{
    shipping_end(&self->shipping);
    buf_release(&self->settings);
}

#define RUN_UNTIL(self, condition)                                                                 \
    while (!(condition)) {                                                                         \
        loop_turn((self)->node->loop);                                                             \
    }

/* --- what the store has --- */

static size_t count_objects(const struct lagging *self, const char *folder)
{
    size_t count = 0;
    for (size_t i = 0; i < self->depot->count; i++) {
        count += strncmp(self->depot->objects[i].name, folder, strlen(folder)) == 0;
    }
    return count;
}

/* Visits all parts, in the order of the objects' names. */
struct walk {
    size_t object;
    struct recent_reader reader;
    struct recent_part part;
};

static bool walk_next(const struct lagging *self, struct walk *walk)
{
    while (!recent_next(&walk->reader, &walk->part)) {
        if (walk->object == self->depot->count) {
            return false;
        }
        const struct depot_object *object = &self->depot->objects[walk->object++];
        walk->reader = (struct recent_reader){0};
        if (object->name[0] == 'r') {
            walk->reader.rest = buf_span(&object->content);
        }
    }
    return true;
}

/* Does the newest series of the stream have all its records from `offset` on? */
static bool has_records(const struct lagging *self, uint64_t log_group, uint64_t offset)
{
    const struct stream *stream = node_stream(self->node, log_group);
    uint64_t series = 0;
    for (struct walk walk = {0}; walk_next(self, &walk);) {
        series = uuid_equal(&walk.part.stream, &stream->id) ? walk.part.series : series;
    }
    for (struct walk walk = {0}; walk_next(self, &walk);) {
        const struct recent_state *state = &walk.part.state;
        offset = walk.part.series == series && state->first == offset ? state->end : offset;
    }
    return series != 0 && offset == stream->next_offset;
}

/* Is there a part with records of this stream? */
static bool has_part(const struct lagging *self, const struct uuid *stream)
{
    struct walk walk = {0};
    bool has = false;
    while (!has && walk_next(self, &walk)) {
        has = uuid_equal(&walk.part.stream, stream) && walk.part.state.first != walk.part.state.end;
    }
    return has;
}

static void publish(struct lagging *self, uint64_t log_group, uint32_t count, size_t size)
{
    (void) node_publish(self->node, log_group, node_stream(self->node, log_group)->next_offset,
                        count, size);
}

static void wait_for_all(struct lagging *self)
{
    for (uint64_t i = 0; i < STREAMS; i++) {
        RUN_UNTIL(self, has_records(self, NODE_STREAM + i, 1));
    }
    RUN_UNTIL(self, count_objects(self, "h/") >= HEADS);
}

/* --- uploading --- */

TEST_WITH(lagging, one_object_has_the_new_records_of_many_streams)
{
    wait_for_all(lagging);
    ck_assert_uint_eq(count_objects(lagging, "h/"), HEADS); /* the keys, also of empty streams */
    size_t before = count_objects(lagging, "r/");
    depot_tell(lagging->depot, false);
    RUN_UNTIL(lagging, !store_is_usable(shipper_store(lagging->node->logd->shipper)));
    for (uint64_t i = 0; i < STREAMS; i++) {
        publish(lagging, NODE_STREAM + i, 3, 10);
    }
    RUN_UNTIL(lagging, lag_overdue_s(lagging->node->logd->lag) != 0);
    depot_tell(lagging->depot, true);
    wait_for_all(lagging);
    RUN_UNTIL(lagging, lag_overdue_s(lagging->node->logd->lag) == 0);
    ck_assert_uint_eq(count_objects(lagging, "r/"), before + 1);
    ck_assert_uint_eq(count_objects(lagging, "h/"), HEADS);
    ck_assert_uint_eq(count_objects(lagging, "s/"), 0);
}

TEST_WITH(lagging, recent_changes_count_only_when_they_were_read_back)
{
    const struct stream *stream = node_stream(lagging->node, NODE_STREAM);
    wait_for_all(lagging);
    unsigned puts = lagging->depot->puts;
    lagging->depot->damage_put = 1;
    publish(lagging, NODE_STREAM, 3, 10);
    RUN_UNTIL(lagging, stream->ship.recent_end == stream->next_offset);
    ck_assert_uint_ge(lagging->depot->puts, puts + 2);
    ck_assert(has_records(lagging, NODE_STREAM, 1));
    ck_assert_uint_eq(lagging->depot->damage_put, 0);
}

TEST_WITH(lagging, recent_changes_that_the_store_has_lost_are_uploaded_again)
{
    wait_for_all(lagging);
    publish(lagging, NODE_STREAM, 3, 10);
    RUN_UNTIL(lagging, has_records(lagging, NODE_STREAM, 1));
    while (lagging->depot->count != 0) {
        depot_drop(lagging->depot, 0);
    }
    wait_for_all(lagging);
    ck_assert_uint_eq(count_objects(lagging, "h/"), HEADS);
}

/* Only the damaged object would tell a restore that records are missing. */
TEST_WITH(lagging, a_damaged_object_stays_until_its_changes_were_uploaded_again)
{
    char name[CHUNK_OBJECT_NAME_BYTES];
    struct depot *depot = lagging->depot;
    const struct stream *stream = node_stream(lagging->node, NODE_STREAM);
    wait_for_all(lagging);
    for (unsigned i = 0; i < 12; i++) { /* more objects than one patrol reads */
        publish(lagging, NODE_STREAM, 1, 10);
        RUN_UNTIL(lagging, stream->ship.recent_end == stream->next_offset);
    }
    struct depot_object *object = &depot->objects[depot->count - 1];
    (void) snprintf(name, sizeof(name), "%s", object->name);
    object->content.data[object->content.size / 2] ^= 1;
    depot->refuses_puts = true;
    RUN_UNTIL(lagging, lag_overdue_s(lagging->node->logd->lag) != 0);
    ck_assert_uint_eq(count_objects(lagging, name), 1);
    depot->refuses_puts = false;
    RUN_UNTIL(lagging, count_objects(lagging, name) == 0);
    ck_assert(has_records(lagging, NODE_STREAM, 1));
}

TEST_WITH(lagging, a_stream_with_many_new_records_gets_objects_of_its_own)
{
    const struct stream *stream = node_stream(lagging->node, NODE_STREAM);
    wait_for_all(lagging);
    publish(lagging, NODE_STREAM, 110, 10000);
    RUN_UNTIL(lagging, stream->shipped.end == 114 && !stream->ship.wants_head);
    publish(lagging, NODE_STREAM, 1, 10);
    RUN_UNTIL(lagging, has_records(lagging, NODE_STREAM, 114));
}

/* A copy of the data directory, or a node that has just started. */
TEST_WITH(lagging, a_node_that_may_not_change_the_store_uploads_nothing_and_knows_since_when)
{
    wait_for_all(lagging);
    set_store(lagging, false);
    shipping_restart(&lagging->shipping);
    unsigned puts = lagging->depot->puts;
    publish(lagging, NODE_STREAM, 3, 10);
    RUN_UNTIL(lagging, lag_overdue_s(lagging->node->logd->lag) != 0);
    shipping_restart(&lagging->shipping);
    RUN_UNTIL(lagging, lag_overdue_s(lagging->node->logd->lag) != 0);
    ck_assert_uint_eq(lagging->depot->puts, puts);
    set_store(lagging, true);
    shipping_restart(&lagging->shipping);
    RUN_UNTIL(lagging, has_records(lagging, NODE_STREAM, 1));
    ck_assert_uint_eq(count_objects(lagging, "h/"), HEADS); /* a restart costs no heads */
}

/* --- deleting --- */

/* An object of another node, with one part that has the records 1 to 9. */
static void put_object(struct lagging *self, const struct uuid *stream, uint64_t days,
                       char ret_name[CHUNK_OBJECT_NAME_BYTES])
{
    struct buf object CLOSED_BY(buf_release) = {0};
    struct recent_part part = {
        .stream = *stream, .series = 1, .state = {.applied_index = 5, .first = 1, .end = 10}};
    ck_assert_int_eq(recent_put_part(&object, &part, SHIPPING_KEY, span_of("a"), span_of("")), 0);
    recent_put_end(&object, 1);
    recent_name(&(struct uuid){{7}}, timesource_real_us(timesource_system()) - days * DAY_US,
                ret_name);
    depot_put(self->depot, ret_name, buf_span(&object));
}

static void put_head(struct lagging *self, const struct uuid *stream, uint64_t index,
                     uint64_t shipped)
{
    struct buf state CLOSED_BY(buf_release) = {0};
    struct buf object CLOSED_BY(buf_release) = {0};
    uint8_t wrapped[CHUNK_WRAPPED_BYTES];
    char name[CHUNK_OBJECT_NAME_BYTES];
    size_t begin = pb_begin(&state, STATE_CONTENT__STREAM);
    pb_append_varint(&state, STREAM_STATE__APPLIED_INDEX, index);
    pb_append_varint(&state, STREAM_STATE__NEXT_OFFSET, 10);
    shipped_write(&(struct shipped){.end = shipped}, &state);
    pb_end(&state, begin);
    ck_assert_int_eq(chunk_key_wrap(SHIPPING_KEY, stream, SHIPPING_KEY, wrapped), 0);
    ck_assert_int_eq(stream_head_write(master_key(), stream, span_make(wrapped, sizeof(wrapped)),
                                       buf_span(&state), &object),
                     0);
    stream_head_name(stream, 1, name);
    depot_put(self->depot, name, buf_span(&object));
}

TEST_WITH(lagging, a_round_deletes_the_parts_that_are_not_needed_and_keeps_the_others)
{
    enum { REPLACED, GONE, LACKS_RECORDS, LACKS_STATE, BAD_HEAD, YOUNG, KINDS };
    char name[CHUNK_OBJECT_NAME_BYTES];
    char head[CHUNK_OBJECT_NAME_BYTES];
    struct uuid ids[KINDS];
    wait_for_all(lagging);
    for (unsigned i = 0; i < KINDS; i++) {
        ids[i] = uuid_random();
        put_object(lagging, &ids[i], i == YOUNG ? 1 : 3, name);
    }
    put_head(lagging, &ids[REPLACED], 6, 10);
    put_head(lagging, &ids[LACKS_RECORDS], 6, 9);
    put_head(lagging, &ids[LACKS_STATE], 4, 10);
    stream_head_name(&ids[BAD_HEAD], 1, head);
    depot_put(lagging->depot, head, span_of("not a head"));
    shipper_begin_round(lagging->node->logd->shipper);
    RUN_UNTIL(lagging, count_objects(lagging, "r/0700000000") == 1);
    ck_assert_uint_eq(count_objects(lagging, name), 1);
    ck_assert(!has_part(lagging, &ids[REPLACED]) && !has_part(lagging, &ids[GONE]));
    ck_assert(has_part(lagging, &ids[LACKS_RECORDS]) && has_part(lagging, &ids[LACKS_STATE]));
    ck_assert(has_part(lagging, &ids[BAD_HEAD]));
    RUN_UNTIL(lagging, !has_part(lagging, &node_stream(lagging->node, NODE_STREAM)->id));
    ck_assert_uint_eq(node_stream(lagging->node, NODE_STREAM)->shipped.end, 4);
}

/* In each round, another request of the sweep fails; in the last one, its upload. */
TEST_WITH(lagging, no_failed_request_lets_a_needed_part_be_deleted)
{
    enum { REQUESTS = 8 };
    char name[CHUNK_OBJECT_NAME_BYTES];
    struct uuid ids[REQUESTS];
    struct shipper *shipper = lagging->node->logd->shipper;
    wait_for_all(lagging);
    for (unsigned i = 1; i <= REQUESTS; i++) {
        unsigned sweeps = lagging->depot->sweeps;
        ids[i - 1] = uuid_random();
        put_head(lagging, &ids[i - 1], 6, 9);
        put_object(lagging, &ids[i - 1], 3, name);
        shipper_begin_round(shipper);
        RUN_UNTIL(lagging, lagging->depot->sweeps != sweeps);
        unsigned *fails = i < REQUESTS ? &lagging->depot->fail_any : &lagging->depot->fail_put;
        *fails = i < REQUESTS ? i : 1;
        RUN_UNTIL(lagging, *fails == 0);
        shipper_begin_round(shipper);
        RUN_UNTIL(lagging, count_objects(lagging, name) == 0);
        for (unsigned k = 0; k < i; k++) {
            ck_assert(has_part(lagging, &ids[k]));
        }
    }
}

/* An object of another node. */
static void put_bytes(struct lagging *self, const char *bytes, uint64_t days,
                      char ret_name[CHUNK_OBJECT_NAME_BYTES])
{
    recent_name(&(struct uuid){{7}}, timesource_real_us(timesource_system()) - days * DAY_US,
                ret_name);
    depot_put(self->depot, ret_name, span_of(bytes));
}

/* Sweep as `store check` does, and as a round does. Each deletes an object that comes later. */
static void sweep_both_ways(struct lagging *self)
{
    char name[CHUNK_OBJECT_NAME_BYTES];
    put_bytes(self, "", 8, name);
    lag_check(self->node->logd->lag, node_stream(self->node, NODE_STREAM), STORE_CHECK_SWEEP);
    RUN_UNTIL(self, count_objects(self, name) == 0);
    put_object(self, &(struct uuid){{9}}, 8, name);
    shipper_begin_round(self->node->logd->shipper);
    RUN_UNTIL(self, count_objects(self, name) == 0);
}

TEST_WITH(lagging, an_object_of_a_newer_format_is_not_swept)
{
    char name[CHUNK_OBJECT_NAME_BYTES];
    wait_for_all(lagging);
    put_bytes(lagging, "\x1a\x03new", 10, name);
    sweep_both_ways(lagging);
    ck_assert_uint_eq(count_objects(lagging, name), 1);
}

TEST_WITH(lagging, a_damaged_object_stays_while_a_stream_of_another_node_can_be_undeleted)
{
    char name[CHUNK_OBJECT_NAME_BYTES];
    struct buf changes CLOSED_BY(buf_release) = {0};
    struct node *node = lagging->node;
    struct uuid id = uuid_random();
    wait_for_all(lagging);
    pb_append_varint(&changes, CATALOG_CHANGES__REVISION, ++node->revision);
    size_t told = pb_begin(&changes, CATALOG_CHANGES__STREAMS);
    VIEW_WRITE(&changes, catalog_stream, WITH(log_group, NODE_STREAM + HEADS),
               WITH(stream_id, uuid_span(&id)), WITH(name, span_of("away")),
               WITH(deleted_us, timesource_real_us(timesource_system()) - 9 * DAY_US),
               WITH_MESSAGE(founders, catalog_replica, WITH(node, 2), WITH(incarnation, 1)));
    pb_end(&changes, told);
    node_send_changes(node, &changes);
    RUN_UNTIL(lagging, node->logd->catalog_progress.revision == node->revision);
    put_bytes(lagging, "", 10, name);
    sweep_both_ways(lagging);
    ck_assert_uint_eq(count_objects(lagging, name), 1);
}

/* Else a node that restarts every hour would never have a round. */
TEST_WITH(lagging, after_a_restart_a_round_begins_if_the_oldest_object_is_a_day_old)
{
    char name[CHUNK_OBJECT_NAME_BYTES];
    struct buf empty CLOSED_BY(buf_release) = {0};
    wait_for_all(lagging);
    recent_put_end(&empty, 0);
    recent_name(&lagging->node->logd->disk,
                timesource_real_us(timesource_system()) - DAY_US - DAY_US / 24, name);
    depot_put(lagging->depot, name, buf_span(&empty));
    ck_assert_uint_eq(count_objects(lagging, "s/"), 0);
    shipping_restart(&lagging->shipping);
    RUN_UNTIL(lagging, count_objects(lagging, name) == 0);
    ck_assert_uint_eq(node_stream(lagging->node, NODE_STREAM)->shipped.end, 4);
}
