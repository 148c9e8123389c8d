/* Outputs that wait on a node with a small disk. */
#include "tests/system/lib/ctl.h"
#include "tests/system/txn/stage.h"

#include <sched.h>
#include <sys/mount.h>

/* Each input has 3 MB of outputs. The publish window limits those of one worker. */
enum { WORKERS = 6, EACH = 4, INPUTS = WORKERS * EACH };

static bool is_drained(struct node *node, struct process *said)
{
    return NODE_CTL(node, said, "stream", "info", "in") == 0 && !process_said(said, "outbox");
}

/* Otherwise the target, which is on the same disk, could never take them. */
TEST(outputs_that_wait_are_refused_before_they_make_the_disk_full)
{
    static char large[1000 * 1000];
    char path[4096];
    struct process said CLOSED_BY(process_release) = {0};
    struct node *node = node_new();
    if (unshare(CLONE_NEWNS) != 0 || mount("none", "/", NULL, MS_REC | MS_PRIVATE, NULL) != 0 ||
        mount("none", node_path(node, "data/logd", path), "tmpfs", 0, "size=300m,mode=0700") != 0) {
        test_skip("a small disk cannot be mounted here");
        node_destroy(&node);
        return;
    }
    node_set(node, NODE_LOGD, "journal.file_size=16M");
    node_set(node, NODE_LOGD, "journal.reserve=16M");
    node_start_all(node);
    struct rg_client *client = node_client(node);
    stage_ensure_narrow(client, "out");
    stage_fill(client, 1, INPUTS);
    ck_assert_int_eq(
        NODE_CTL(node, &said, "group", "ensure", "in", "stage", "--max-in-flight-member", "4"), 0);
    struct rg_client *workers[WORKERS];
    struct rg_consumer *consumers[WORKERS];
    for (unsigned i = 0; i < WORKERS; i++) {
        workers[i] = stage_client(node_address(node), 100);
        while (rg_consume_with(workers[i], "in", "stage", NULL, NULL, RG_CONSUME_TRANSACTIONAL,
                               &consumers[i])) {
        }
    }
    uint64_t offsets[INPUTS];
    for (unsigned i = 0; i < INPUTS; i++) {
        struct rg_record record;
        EXPECT_OK(rg_consumer_next(consumers[i / EACH], STAGE_WAIT_MS, &record));
        offsets[i] = record.offset;
    }
    const struct rg_message messages[] = {{.payload = {large, sizeof(large)}, .id = {"a", 1}},
                                          {.payload = {large, sizeof(large)}, .id = {"b", 1}},
                                          {.payload = {large, sizeof(large)}}};
    for (unsigned i = 0; i < INPUTS; i++) {
        struct rg_txn txn = {&offsets[i], 1, &(struct rg_output){"out", messages, 3}, 1};
        int result = rg_commit(consumers[i / EACH], &txn);
        EXPECT(result, result == RG_ERR_TIMEOUT ? RG_ERR_TIMEOUT : RG_ERR_OVERLOADED);
    }
    for (unsigned i = 0; i < WORKERS; i++) {
        rg_consumer_close(&consumers[i]);
        rg_close(&workers[i]);
    }

    ck_assert(!is_drained(node, &said));
    ck_assert_uint_le(json_number(buf_text(&said.out), "outbox", "bytes"), (300 << 20) / 6);
    stage_widen(client, "out");
    ck_assert_msg(WAIT_FOR(is_drained(node, &said), STAGE_WAIT_S), "%s", buf_text(&said.out));
    rg_close(&client);
    node_stop_all(node);
    ck_assert_int_eq(umount(path), 0);
    node_destroy(&node);
}
