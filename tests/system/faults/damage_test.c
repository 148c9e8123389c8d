/* Damaged and missing files. A flipped byte anywhere in a journal is reported as CORRUPT for the
 * exact range, never delivered and never removed; all other records are readable. Derived files may
 * be deleted. */
#include "tests/lib/test.h"
#include "tests/system/lib/damage.h"
#include "tests/system/lib/node.h"
#include "tests/system/lib/raw.h"

#include <dirent.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/wire/batch.h"
#include "common/wire/frame.h"
#include "common/wire/hot.h"
#include "common/wire/pb.h"
#include "common/wire/scan.h"

enum {
    LONG = 20,
    BATCH = 10,
    BATCHES = 300,
    RECORDS = BATCH * BATCHES,
    PADDING = 400,
    CHANNEL = 1
};

static void record_text(char *out, size_t size, unsigned number)
{
    int length = snprintf(out, size, "record-%06u-", number);
    memset(out + length, '.', PADDING);
    out[length + PADDING] = 0;
}

/* Publish RECORDS records in batches of BATCH, which fill several journal files. */
static void publish_all(struct node *node)
{
    struct raw *raw CLOSED_BY(raw_close) = raw_open(node);
    raw_ensure(raw, "orders", "workers", 0);
    for (unsigned b = 0; b < BATCHES; b++) {
        struct buf batch = {0};
        struct buf body = {0};
        struct buf frame = {0};
        char text[PADDING + 64];
        struct raw_frame answer;
        for (unsigned i = 1; i <= BATCH; i++) {
            record_text(text, sizeof(text), b * BATCH + i);
            batch_append(&batch, span_of(text), (struct span){0}, (struct span){0},
                         (struct span){0});
        }
        pb_append_bytes(&body, 1, span_of("orders"));
        pb_append_bytes(&body, 2, buf_span(&batch));
        frame_append(&frame, 0, b + 1, RAW_PUBLISH, buf_span(&body));
        ck_assert(raw_send_bytes(raw, buf_span(&frame)));
        raw_expect(raw, RAW_PUBLISH_OK, &answer);
        buf_release(&batch);
        buf_release(&body);
        buf_release(&frame);
    }
}

static struct node *node_with_records(void)
{
    struct node *node = NODE_UP("logd journal.file_size=1M", "logd limits.batch_size=256k");
    publish_all(node);
    return node;
}

/* Run a script on two paths, $1 and $2. */
static void shell(const char *script, const char *one, const char *two)
{
    struct process said CLOSED_BY(process_release) = {0};
    const char *const words[] = {"/bin/sh", "-euc", script, "sh", one, two, NULL};
    ck_assert_msg(process_run(&said, LONG, words, NULL) == 0, "%s: %s", script,
                  buf_text(&said.err));
}

static void find_record(const struct node *node, unsigned number, struct damage_place *ret_place)
{
    char dir[4096];
    char text[PADDING + 64];
    record_text(text, sizeof(text), number);
    damage_find(node_path(node, "data/logd/journal", dir), text, ret_place);
}

/* --- checking --- */

/* Read everything. All records must be as published, except [first, last], which must be reported
 * as damaged (0: none). */
static void expect_damage(struct node *node, uint64_t first, uint64_t last)
{
    struct raw *raw CLOSED_BY(raw_close) = raw_open(node);
    struct raw_page page = {0};
    uint64_t next = 1;
    uint64_t damaged = 0;
    while (next <= RECORDS) {
        raw_read(raw, "orders", next, &page);
        if (page.code != 0) {
            ck_assert_int_eq(page.code, -ERR_CORRUPT);
            ck_assert_uint_eq(page.damaged_first, first);
            ck_assert_uint_eq(page.damaged_last, last);
            ck_assert_uint_eq(next, first);
            next = last + 1;
            damaged++;
            continue;
        }
        struct span rest = buf_span(&page.batch);
        struct batch_record record;
        ck_assert_uint_eq(page.base, next);
        ck_assert_uint_eq(page.end, RECORDS + 1);
        for (; batch_next(&rest, &record) > 0; next++) {
            char text[PADDING + 64];
            record_text(text, sizeof(text), (unsigned) next);
            ck_assert_msg(span_is(record.payload, text), "offset %lu is wrong", next);
        }
        ck_assert_uint_eq(page.next, next);
    }
    ck_assert_uint_eq(damaged, first != 0);
    Railgun__DescribeOk *info = raw_describe(raw, "orders", NULL);
    ck_assert_uint_eq(info->stream->next_offset, RECORDS + 1);
    ck_assert_uint_eq(info->stream->n_corrupt, first != 0);
    if (first != 0) {
        ck_assert_uint_eq(info->stream->corrupt[0]->first, first);
        ck_assert_uint_eq(info->stream->corrupt[0]->last, last);
    }
    SCAN_FREE(&info);
    buf_release(&page.batch);
}

static uint64_t batch_first(unsigned record)
{
    return (record - 1) / BATCH * BATCH + 1;
}

static void expect_damage_around(struct node *node, unsigned record)
{
    expect_damage(node, batch_first(record), batch_first(record) + BATCH - 1);
}

/* A stopped node whose data can be restored. */
struct scene {
    struct node *node;
    char data[4096];
    char copy[4096];
};

static void scene_begin(struct scene *self)
{
    self->node = node_with_records();
    node_stop_all(self->node);
    (void) node_path(self->node, "data/logd", self->data);
    (void) node_path(self->node, "copy", self->copy);
    shell("cp -a $1 $2", self->data, self->copy);
}

static void scene_restore(struct scene *self)
{
    node_stop_all(self->node);
    shell("rm -rf $1 && cp -a $2 $1", self->data, self->copy);
}

static void scene_end(struct scene *self)
{
    node_destroy(&self->node);
}

TEST_WITHIN(a_flipped_byte_makes_its_batch_corrupt_and_nothing_else, 120)
{
    /* The changed byte lies `back` bytes before the text of the record. If `back` is 0 or less, the
     * byte is in the text, otherwise in the batch's encoding or in the frame's header of 80
     * bytes. */
    static const struct {
        unsigned record;
        off_t back;
    } flips[] = {{1505, 0},  {1501, -3}, {1501, 2}, {1501, 10}, {1501, 30},
                 {1501, 50}, {1501, 80}, {2993, 0}, {1, 0},     {1, 40}};
    struct scene scene CLOSED_BY(scene_end);
    scene_begin(&scene);
    for (size_t i = 0; i < sizeof(flips) / sizeof(flips[0]); i++) {
        struct damage_place place;
        find_record(scene.node, flips[i].record, &place);
        damage_flip(&place, flips[i].back);
        node_start_all(scene.node);
        expect_damage_around(scene.node, flips[i].record);
        node_restart(scene.node, NODE_LOGD); /* the damage stays */
        expect_damage_around(scene.node, flips[i].record);
        scene_restore(&scene);
    }
    node_start_all(scene.node);
    expect_damage(scene.node, 0, 0);
}

TEST_WITHIN(adminctl_finds_the_damage_of_a_stopped_node, 60)
{
    struct scene scene CLOSED_BY(scene_end);
    struct damage_place place;
    struct process said CLOSED_BY(process_release) = {0};
    scene_begin(&scene);
    find_record(scene.node, 1505, &place);
    ck_assert_int_eq(NODE_CTL(scene.node, &said, "inspect", place.path), 0);
    ck_assert_int_eq(NODE_CTL(scene.node, &said, "fsck", scene.data), 0);
    damage_flip(&place, 0);
    ck_assert_int_eq(NODE_CTL(scene.node, &said, "fsck", scene.data, "-o", "json"), 1);
    ck_assert_ptr_nonnull(
        strstr(buf_text(&said.out), "\"stream\": \"orders\", \"first\": 1501, \"last\": 1510,"));
    ck_assert_int_eq(NODE_CTL(scene.node, &said, "inspect", place.path), 1);
    ck_assert_int_eq(NODE_CTL(scene.node, &said, "inspect", "/nowhere/at.all"), 3);
    ck_assert_int_eq(NODE_CTL(scene.node, &said, "inspect", "/"), 2);
    ck_assert(process_complained(&said, "is a folder"));
    ck_assert_int_eq(NODE_CTL(scene.node, &said, "inspect", "/proc/self/exe"), 5);
    ck_assert(process_complained(&said, "not a journal file"));
    node_start_all(scene.node);
    ck_assert_int_eq(NODE_CTL(scene.node, &said, "fsck", scene.data), 4);
    ck_assert(process_complained(&said, "stop the node first"));
}

TEST_WITHIN(the_last_acknowledged_record_is_not_cut_when_it_is_damaged, 60)
{
    struct scene scene CLOSED_BY(scene_end);
    struct process said CLOSED_BY(process_release) = {0};
    struct damage_place place;
    int code = 0;
    scene_begin(&scene);
    find_record(scene.node, RECORDS, &place);
    damage_flip(&place, 0);
    node_start_all(scene.node);
    ck_assert_int_eq(NODE_CTL(scene.node, &said, "stream", "verify", "orders"), 3);
    ck_assert_ptr_nonnull(
        strstr(buf_text(&said.out),
               "\"node\": 1, \"state\": \"damaged\", \"first\": 2991, \"last\": 3000}"));
    expect_damage_around(scene.node, RECORDS);
    struct raw *raw CLOSED_BY(raw_close) = raw_open(scene.node);
    ck_assert_uint_eq(raw_publish(raw, "orders", "goes on behind it", &code), RECORDS + 1);
}

TEST_WITHIN(a_group_reports_damaged_records_and_continues_after_them, 60)
{
    struct scene scene CLOSED_BY(scene_end);
    struct damage_place place;
    uint64_t next = 1;
    unsigned told = 0;
    scene_begin(&scene);
    find_record(scene.node, 1505, &place);
    damage_flip(&place, 0);
    node_start_all(scene.node);
    struct raw *raw CLOSED_BY(raw_close) = raw_open(scene.node);
    raw_consume(raw, CHANNEL, "orders", "workers", RECORDS);
    while (next <= RECORDS) {
        struct raw_frame frame;
        ck_assert_msg(raw_receive(raw, LONG, &frame) == RAW_FRAME, "nothing came behind %lu", next);
        if (frame.field == RAW_GROUP_EVENT) {
            Railgun__GroupEvent *event = NULL;
            ck_assert_int_eq(SCAN_UNPACK(frame.body, railgun__group_event, &event), 0);
            ck_assert_int_eq(event->type, RAILGUN__GROUP_EVENT__TYPE__EVENT_CORRUPT);
            ck_assert_uint_eq(event->range->first, 1501);
            ck_assert_uint_eq(event->range->last, 1510);
            SCAN_FREE(&event);
            told++;
        } else if (frame.field == RAW_DELIVER) {
            struct hot_delivery delivery;
            ck_assert_int_eq(hot_deliver_read(frame.body, &delivery), 0);
            next = next == 1501 ? 1511 : next;
            ck_assert_uint_eq(delivery.base_offset, next);
            next += delivery.count;
            raw_post_ack(raw, CHANNEL, delivery.base_offset, next - 1);
            /* grants the bytes of the delivery, too */
            ck_assert(raw_credit(raw, CHANNEL, delivery.count));
        }
    }
    ck_assert_uint_eq(told, 1);
    Railgun__DescribeOk *info = raw_describe(raw, "orders", "workers");
    ck_assert_uint_eq(info->group->skipped, BATCH);
    ck_assert_uint_eq(info->group->check_errors, 0);
    SCAN_FREE(&info);
}

TEST_WITHIN(indexes_of_the_journal_may_be_removed, 60)
{
    struct scene scene CLOSED_BY(scene_end);
    struct damage_place place;
    scene_begin(&scene);
    shell("rm $1/journal/*.idx", scene.data, "");
    node_start_all(scene.node);
    expect_damage(scene.node, 0, 0);
    scene_restore(&scene);
    shell("rm $1/journal/*.idx", scene.data, "");
    find_record(scene.node, 705, &place);
    damage_flip(&place, 0);
    node_start_all(scene.node);
    expect_damage_around(scene.node, 705);
}

/* Acknowledge 1 to 100 and 151 to 160, durable. */
static void take_position(struct node *node)
{
    struct raw *raw CLOSED_BY(raw_close) = raw_open(node);
    struct raw_delivery delivery = {0};
    raw_consume(raw, CHANNEL, "orders", "workers", 400);
    while (delivery.base + delivery.count < 200) {
        ck_assert(raw_deliver(raw, CHANNEL, LONG, &delivery));
    }
    ck_assert_int_eq(raw_ack(raw, CHANNEL, 1, 100, false), 0);
    ck_assert_int_eq(raw_ack(raw, CHANNEL, 151, 160, true), 0);
}

static void expect_position(struct node *node)
{
    struct raw *raw CLOSED_BY(raw_close) = raw_open(node);
    Railgun__DescribeOk *info = raw_describe(raw, "orders", "workers");
    ck_assert_uint_eq(info->group->floor, 100);
    ck_assert_uint_eq(info->group->acked_above, 10);
    ck_assert_uint_eq(info->group->check_errors, 0);
    SCAN_FREE(&info);
    info = raw_describe(raw, "orders", NULL);
    ck_assert_uint_eq(info->stream->next_offset, RECORDS + 1);
    SCAN_FREE(&info);
}

TEST_WITHIN(the_databases_may_be_removed, 60)
{
    char raftd[4096];
    struct node *node CLOSED_BY(node_destroy) = node_with_records();
    char logd[4096];
    take_position(node);
    (void) node_path(node, "data/logd/db", logd);
    (void) node_path(node, "data/raftd/db", raftd);
    for (int killed = 0; killed < 2; killed++) {
        if (killed) {
            node_kill_all(node);
        } else {
            node_stop_all(node);
        }
        shell("rm -r $1 $2", logd, raftd);
        node_start_all(node);
        expect_position(node);
        expect_damage(node, 0, 0);
    }
}
