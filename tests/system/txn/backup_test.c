/* A backup beside outputs that wait for their target. */
#include "tests/system/lib/ctl.h"
#include "tests/system/txn/stage.h"

static void ignore_result(void *ud, int result)
{
    (void) ud;
    (void) result;
}

static bool has_outbox(struct node *node, struct process *said)
{
    return NODE_CTL(node, said, "stream", "info", "in") == 0 && process_said(said, "DEDUP_FULL");
}

TEST_WITHIN(a_backup_has_the_inputs_of_waiting_outputs_or_fails, 120)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    struct process said CLOSED_BY(process_release) = {0};
    struct rg_client *client = node_client(node);
    stage_ensure_narrow(client, "out");
    stage_fill(client, 1, 2);
    struct rg_consumer *consumer = stage_join(client, "stage", RG_MODE_SHARED);
    struct rg_record record = stage_next(consumer, 1);
    EXPECT_OK(stage_copy(consumer, &record, "out"));
    record = stage_next(consumer, 2);
    struct rg_message message = {.payload = record.payload, .id = record.payload};
    struct rg_txn txn = {&record.offset, 1, &(struct rg_output){"out", &message, 1}, 1};
    EXPECT_OK(rg_commit_async(consumer, &txn, ignore_result, NULL));
    ck_assert(WAIT_FOR(has_outbox(node, &said), STAGE_WAIT_S));

    ck_assert_int_eq(node_shell(node, &said,
                                "$A stream backup in - | $A stream restore - --as copy >&2 && "
                                "$A consume copy -g stage -n 1 --format 'again %o.'"),
                     0);
    ck_assert(process_said(&said, "again 2."));

    EXPECT_OK(rg_stream_purge(client, "in", &(struct rg_purge){0}, NULL));
    ck_assert_int_eq(node_shell(node, &said,
                                "cd $D; $A stream backup in file --timeout 2s; "
                                "test $? = 5 && ! ls file*"),
                     0);
    ck_assert(process_complained(&said, "outputs of transactions wait"));
    rg_consumer_close(&consumer);
    rg_close(&client);
}
