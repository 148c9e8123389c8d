/* Reading records from the disk, to compare replicas and to find damage. */
#include "logd/readers/verify.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <unistd.h>

#include "common/wire/bus.pb-c.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "logd/records/cold.h"
#include "tests/lib/test.h"
#include "tests/unit/logd/cluster_lib.h"

enum { FRAME_HEADER = 80 };

static struct verify_part part_of(struct node *node, uint64_t first, uint64_t before)
{
    struct verify_part part;
    ck_assert_int_eq(verify_read(node_stream(node, NODE_STREAM), first, before, &part), 0);
    return part;
}

static void check_part(struct node *node, uint64_t first, uint64_t next, bool is_damaged)
{
    struct verify_part part = part_of(node, first, UINT64_MAX);
    ck_assert_uint_eq(part.first, first);
    ck_assert_uint_eq(part.next, next);
    ck_assert_int_eq(part.is_damaged, is_damaged);
}

/* --- damage --- */

struct place {
    uint64_t base;
    uint64_t position;
};

static int on_frame(void *ud, const struct journal_entry *entry, uint64_t position,
                    uint32_t frame_bytes)
{
    (void) frame_bytes;
    struct place *place = ud;
    place->position = entry->base == place->base ? position : place->position;
    return 0;
}

/* Change a bit in the batch that begins with this record. */
static void flip(struct node *node, uint64_t log_group, uint64_t base, uint64_t byte_of_frame)
{
    struct place place = {.base = base};
    bool is_damaged = false;
    char path[500];
    uint8_t byte = 0;
    const struct extent *extent = extents_find_offset(&node_stream(node, log_group)->extents, base);
    ck_assert_int_eq(cold_walk(node->logd->journal, extent, on_frame, &place, &is_damaged), 0);
    (void) snprintf(path, sizeof(path), "%s/data/journal/%010" PRIu64 ".jnl", node->folder,
                    place.position >> 32);
    int fd = open(path, O_RDWR | O_CLOEXEC);
    off_t at = (off_t) ((place.position & UINT32_MAX) + byte_of_frame);
    ck_assert_int_eq(pread(fd, &byte, 1, at), 1);
    byte ^= 0x10;
    ck_assert_int_eq(pwrite(fd, &byte, 1, at), 1);
    ck_assert_int_eq(close(fd), 0);
}

TEST_WITH(node, damaged_records_are_found_although_they_are_in_memory)
{
    node_publish_small(node);
    node_check_records(node, NODE_STREAM, 1, 201, 0);
    check_part(node, 1, 201, false);
    flip(node, NODE_STREAM, 41, FRAME_HEADER + 20);
    flip(node, NODE_STREAM, 101, 30);                 /* in the header */
    node_check_records(node, NODE_STREAM, 1, 201, 0); /* from memory */
    check_part(node, 1, 41, false);
    check_part(node, 41, 51, true);
    check_part(node, 45, 51, true);
    check_part(node, 51, 101, false);
    check_part(node, 101, 111, true);
    check_part(node, 111, 201, false);
    check_part(node, 201, 201, false);
}

TEST_WITH(node, verify_does_not_read_removed_records)
{
    node_publish_small(node);
    struct verify_part whole = part_of(node, 1, 201);
    uint32_t beginning = part_of(node, 1, 35).checksum;
    (void) node_remove(node, NODE_STREAM, 35, 55);
    flip(node, NODE_STREAM, 41, FRAME_HEADER + 20);
    check_part(node, 1, 201, false);
    check_part(node, 45, 201, false);
    ck_assert_uint_eq(part_of(node, 1, 56).checksum, beginning);
    ck_assert_uint_ne(part_of(node, 1, 201).removed, whole.removed);
}

/* --- parts --- */

TEST_WITH(node, a_long_stream_is_read_in_small_parts)
{
    uint64_t next = 1;
    unsigned parts = 0;
    for (uint64_t i = 0; i < 20; i++) {
        (void) node_publish(node, NODE_STREAM, 1 + i * 100, 100, 1000);
    }
    for (; next < 2001; parts++) {
        struct verify_part part = part_of(node, next, UINT64_MAX);
        ck_assert_uint_gt(part.next, next);
        next = part.next;
    }
    ck_assert_uint_eq(next, 2001);
    ck_assert_uint_gt(parts, 2);
}

TEST_WITH(node, a_part_begins_with_the_first_record_that_is_kept)
{
    struct buf meta CLOSED_BY(buf_release) = {0};
    struct answer answer CLOSED_BY(answer_clear);
    node_publish_small(node);
    pb_append_varint(&meta, PURGE__BEFORE, 15);
    node_ask(node, RAILGUN__BUS_TYPE__BUS_LOG_PURGE, NODE_STREAM, buf_span(&meta), NULL, &answer);
    ck_assert_int_eq(answer.status, 0);
    struct verify_part part = part_of(node, 3, 20);
    ck_assert_uint_eq(part.first, 15);
    ck_assert_uint_eq(part.next, 20);
    ck_assert_uint_eq(part_of(node, 3, 10).next, 15);
}

/* --- replicas --- */

/* Ask the replica on a node, as frontd does. */
static uint32_t checksum_at(struct node *node, uint64_t first, uint64_t before)
{
    struct buf meta CLOSED_BY(buf_release) = {0};
    struct answer answer CLOSED_BY(answer_clear);
    pb_append_varint(&meta, VERIFY__FIRST, first);
    pb_append_varint(&meta, VERIFY__BEFORE, before);
    node_ask(node, RAILGUN__BUS_TYPE__BUS_LOG_VERIFY, TRIO_STREAM, buf_span(&meta), NULL, &answer);
    ck_assert_int_eq(answer.status, 0);
    struct span part = buf_span(&answer.meta);
    ck_assert_uint_eq(meta_number(part, VERIFY_OK__FIRST), first);
    ck_assert_uint_eq(meta_number(part, VERIFY_OK__NEXT), before);
    return (uint32_t) meta_number(part, VERIFY_OK__CHECKSUM);
}

TEST_WITH(trio, all_replicas_have_the_same_checksums)
{
    for (uint64_t i = 0; i < 20; i++) {
        (void) trio_publish(trio, 1 + i * 5, 5);
    }
    trio_agree(trio);
    trio_kill(trio, 2, 0); /* after a restart, the replica finds its records in another way */
    trio_start(trio, 2);
    trio_agree(trio);
    uint32_t last = 0;
    for (uint64_t before = 8; before <= 101; before += 31) {
        uint32_t checksum = checksum_at(&trio->nodes[0].node, 3, before);
        ck_assert_uint_ne(checksum, last);
        last = checksum;
        for (unsigned i = 1; i < TRIO; i++) {
            ck_assert_uint_eq(checksum_at(&trio->nodes[i].node, 3, before), checksum);
        }
    }
}

static bool is_damaged_at(struct node *node, uint64_t offset)
{
    struct buf meta CLOSED_BY(buf_release) = {0};
    struct answer answer CLOSED_BY(answer_clear);
    pb_append_varint(&meta, VERIFY__FIRST, offset);
    pb_append_varint(&meta, VERIFY__BEFORE, offset + 1);
    node_ask(node, RAILGUN__BUS_TYPE__BUS_LOG_VERIFY, TRIO_STREAM, buf_span(&meta), NULL, &answer);
    ck_assert_int_eq(answer.status, 0);
    return meta_number(buf_span(&answer.meta), VERIFY_OK__DAMAGED) != 0;
}

TEST_WITH(trio, what_is_found_damaged_is_copied_from_another_replica)
{
    struct node *node = &trio->nodes[(trio_leader(trio) + 1) % TRIO].node;
    for (uint64_t i = 0; i < 20; i++) {
        (void) trio_publish(trio, 1 + i * 5, 5);
    }
    trio_agree(trio);
    flip(node, TRIO_STREAM, 41, FRAME_HEADER + 20);
    ck_assert(is_damaged_at(node, 41));
    while (is_damaged_at(node, 41)) {
        trio_turn(trio);
    }
}
