/* Programs that keep their position in a database of their own, and what a seek does to them. */
#include "tests/system/lib/ctl.h"
#include "tests/system/txn/stage.h"

#include <string.h>

static int resume_at(struct rg_client *client, const char *group, enum rg_group_mode mode,
                     const uint8_t *stream_id, uint64_t offset, struct rg_consumer **ret_consumer)
{
    struct rg_consume_options options = {.start = {RG_START_OFFSET, offset}, .mode = mode};
    return rg_consume_pinned(client, "in", stream_id, group, &options, NULL, 0, ret_consumer);
}

TEST(a_consumer_resumes_at_its_saved_position_wherever_its_group_is)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    struct rg_client *client CLOSED_BY(rg_close) = node_client(node);
    struct rg_stream_info info;
    stage_fill(client, 1, 9);
    EXPECT_OK(rg_stream_describe(client, "in", &info));
    static const char *const groups[] = {NULL, "shared", "exclusive"};
    for (enum rg_group_mode mode = RG_MODE_DEFAULT; mode <= RG_MODE_EXCLUSIVE; mode++) {
        static const uint64_t saved[] = {5, 2, 8, 8};
        for (size_t i = 0; i < 4; i++) {
            struct rg_consumer *consumer CLOSED_BY(rg_consumer_close) = NULL;
            EXPECT_OK(resume_at(client, groups[mode], mode, info.stream_id, saved[i], &consumer));
            ck_assert_mem_eq(rg_consumer_stream_id(consumer), info.stream_id, 16);
            (void) stage_next(consumer, saved[i]);
            EXPECT_OK(rg_ack_sync(consumer, saved[i], saved[i]));
        }
    }
}

TEST(a_queue_keeps_the_records_that_a_saved_position_skips)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    struct rg_client *client CLOSED_BY(rg_close) = node_client(node);
    struct rg_stream_info info;
    node_expect(node, "$A stream ensure in --retention acked && seq 9 | $A pub in", OK);
    EXPECT_OK(rg_stream_describe(client, "in", &info));
    for (uint64_t saved = 1; saved <= 9; saved += 8) {
        struct rg_consumer *consumer CLOSED_BY(rg_consumer_close) = NULL;
        EXPECT_OK(resume_at(client, "work", RG_MODE_SHARED, info.stream_id, saved, &consumer));
        (void) stage_next(consumer, saved);
        EXPECT_OK(rg_ack_sync(consumer, saved, saved));
    }
    node_expect(node,
                "until test -z \"$($A read in --from 9)\"; do sleep 0.1; done 2>/dev/null; "
                "test \"$($A read in | xargs)\" = '2 3 4 5 6 7 8'",
                OK);
}

TEST(a_program_is_told_if_the_history_of_its_saved_position_is_gone)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    struct rg_client *client CLOSED_BY(rg_close) = node_client(node);
    struct rg_consumer *consumer CLOSED_BY(rg_consumer_close) = NULL;
    struct rg_reader *reader CLOSED_BY(rg_reader_close) = NULL;
    const struct rg_start third = {RG_START_OFFSET, 3};
    struct rg_stream_info old;
    stage_fill(client, 1, 9);
    EXPECT_OK(rg_stream_describe(client, "in", &old));
    node_expect(node, "$A consume in -g model -n 1", OK);
    EXPECT_OK(rg_stream_purge(client, "in", &(struct rg_purge){.before = 5}, NULL));
    for (unsigned is_new = 0; is_new < 2; is_new++) {
        const char *group = is_new ? "new" : "model";
        EXPECT(resume_at(client, group, 0, old.stream_id, 3, &consumer), RG_ERR_OUT_OF_RANGE);
        EXPECT(resume_at(client, group, 0, old.stream_id, 11, &consumer), RG_ERR_OUT_OF_RANGE);
    }

    EXPECT_OK(rg_stream_delete_now(client, "in", NULL));
    stage_fill(client, 1, 9);
    node_expect(node, "$A group ensure in model", OK);
    EXPECT(resume_at(client, "model", 0, old.stream_id, 3, &consumer), RG_ERR_STREAM_CHANGED);
    EXPECT(rg_reader_open_pinned(client, "in", old.stream_id, third, NULL, &reader),
           RG_ERR_STREAM_CHANGED);
    EXPECT(rg_group_seek_pinned(client, "in", old.stream_id, "model", third, RG_GAP_ERROR, 0, NULL),
           RG_ERR_STREAM_CHANGED);
}

TEST(a_seek_gives_an_exclusive_group_a_new_epoch)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    struct rg_client *client CLOSED_BY(rg_close) = node_client(node);
    stage_fill(client, 1, 1);
    struct rg_consumer *consumer CLOSED_BY(rg_consumer_close) =
        stage_join(client, "model", RG_MODE_EXCLUSIVE);
    uint64_t epoch = stage_next(consumer, 1).epoch;
    EXPECT_OK(rg_group_seek(client, "in", "model", (struct rg_start){RG_START_FIRST, 0},
                            RG_GAP_ERROR, NULL));
    ck_assert_uint_eq(stage_next(consumer, 1).epoch, epoch + 1);
    EXPECT_OK(rg_ack_sync(consumer, 1, 1));
}

struct late_worker {
    struct rg_client *other;
    _Atomic unsigned deliveries;
};

/* The callback keeps its client from reading, so the library cannot know of the seek. */
static int ack_after_seek(void *ud, struct rg_consumer *consumer, const struct rg_record *record)
{
    struct late_worker *self = ud;
    if (self->deliveries == 0) {
        const struct rg_start first = {RG_START_FIRST, 0};
        EXPECT_OK(rg_group_seek(self->other, "in", "model", first, RG_GAP_ERROR, NULL));
        EXPECT_OK(rg_ack(consumer, record->offset, record->offset));
    }
    self->deliveries++;
    return 0;
}

TEST(an_acknowledgement_from_before_a_seek_does_not_count_for_the_next_delivery)
{
    for (enum rg_group_mode mode = RG_MODE_SHARED; mode <= RG_MODE_KEYED; mode++) {
        struct node *node CLOSED_BY(node_down) = NODE_UP();
        struct rg_client *client CLOSED_BY(rg_close) = node_client(node);
        struct rg_client *other CLOSED_BY(rg_close) = node_client(node);
        struct rg_consumer *consumer CLOSED_BY(rg_consumer_close) = NULL;
        struct rg_group_info info CLOSED_BY(rg_group_info_free) = {0};
        struct late_worker worker = {other, 0};
        struct rg_consume_options options = {
            .mode = mode, .on_message = ack_after_seek, .ud = &worker};
        stage_fill(other, 1, 1);
        EXPECT_OK(rg_consume(client, "in", "model", &options, &consumer));
        ck_assert(WAIT_FOR(worker.deliveries == 2, STAGE_WAIT_S));
        rg_consumer_close(&consumer);
        EXPECT_OK(rg_group_info(other, "in", "model", &info));
        ck_assert_uint_eq(info.floor, 0);
    }
}

TEST_WITHIN(the_last_records_are_counted_among_those_that_match, 120)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    struct rg_client *client CLOSED_BY(rg_close) = node_client(node);
    stage_fill(client, 1, 50000); /* each number N has the key odd.M or even.M, with M = N % 100 */
    node_expect(node,
                "is() { got=$(eval \"$2\" | xargs) && test \"$got\" = \"$1\" || "
                "{ echo \"$2: $got\" >&2; exit 1; }; }; "
                "is '49707 49807 49907' '$A read in --key odd.7 --from -3' && "
                "is 49907 '$A read in --key odd.7 --from -1' && "
                "is '' '$A read in --key nobody --from -3' && "
                "is 10007 '$A read in --key odd.7 --from -400 -n 1' && "
                "is 7 '$A read in --key odd.7 --from -501 -n 1' && "
                "is 10001 '$A read in --filter \"odd.*\" --from -20000 -n 1' && "
                "is '49997 49999' '$A read in --filter \"odd.*\" --last-per-key --from -2' && "
                "is 49907 '$A read in --key odd.7 --last-per-key --from -2' && "
                "is '49808 49908' '$A consume in -g new --filter even.8 --from -2 -n 2' && "
                "$A group seek in new --to -3 --yes new && "
                "is 49708 '$A consume in -g new -n 1' && "
                /* records without a summary, which take the search several turns */
                "head -c 40000000 /dev/zero | tr '\\0' x | fold -w 100000 | $A pub in --key big && "
                "is '50399 50400' '$A read in --key big --from -2 -f %o\\\\n --timeout 2s'",
                OK);
}
