/* Below level 6, logd waits: it takes no streams, writes no entries, and is not ready. */
/* @rooms logd/base logd/catalog */
#include <fcntl.h>
#include <unistd.h>

#include "common/base/str.h"
#include "common/store/journal_format.h"
#include "common/wire/pb.h"
#include "tests/lib/test.h"
#include "tests/unit/logd/node_lib.h"

enum { OLD_LEVEL = CLUSTER_LEVEL_SIX - 1, RECORDS = 10, NEW_STREAM = NODE_STREAM + 1 };

static void on_old_level(void *ud)
{
    struct node *node = ud;
    (void) snprintf(node->reason, sizeof(node->reason), "old level");
}

static bool has_heard_old_level(void *ud)
{
    const struct node *node = ud;
    return strcmp(node->reason, "old level") == 0;
}

static bool is_ready(void *ud)
{
    const struct node *node = ud;
    return node->ready;
}

/* Give the only journal file of a stopped node the version of the old level. */
static void lower_journal_version(const struct node *node)
{
    uint8_t block[JOURNAL_FILE_HEADER_BYTES];
    struct journal_file_header header;
    int fd = open(STR_FORMAT(500, "%s/journal/0000000001.jnl", node->data_dir), O_RDWR);
    ck_assert_int_eq(pread(fd, block, sizeof(block), 0), sizeof(block));
    ck_assert_int_eq(journal_file_header_get(block, &header), 0);
    header.version = cluster_journal_version(OLD_LEVEL);
    journal_file_header_put(&header, block);
    ck_assert_int_eq(pwrite(fd, block, sizeof(block), 0), sizeof(block));
    ck_assert_int_eq(close(fd), 0);
}

/* The snapshot for the next watch: the node's stream, and a stream that logd does not have. */
static void set_catalog(struct node *node, uint32_t level)
{
    snapshot_begin(&node->changes, ++node->revision, false);
    catalog_level_append(&node->changes, level);
    catalog_stream_append(&node->changes, NODE_STREAM, 1, (struct span){0});
    catalog_stream_append(&node->changes, NEW_STREAM, 1, (struct span){0});
}

static void open_at_old_level(struct node *node)
{
    set_catalog(node, OLD_LEVEL);
    node->options.on_old_level = on_old_level;
    node->reason[0] = '\0';
    ck_assert_int_eq(node_open(node), 0);
    node_run_until(node, has_heard_old_level, node);
    ck_assert(!node->ready && !wheel_timer_is_running(&node->logd->ready_timer));
    ck_assert_ptr_null(streams_find(node->logd, NEW_STREAM));
}

/* raftd sends the new level as a change, not as a snapshot. */
static void raise_level(struct node *node)
{
    LOCAL_BUF(change);
    set_catalog(node, CLUSTER_LEVEL_SIX);
    pb_append_varint(&change, CATALOG_CHANGES__REVISION, node->revision);
    catalog_level_append(&change, CLUSTER_LEVEL_SIX);
    node_send_changes(node, &change);
    node_run_until(node, is_ready, node);
    ck_assert_ptr_nonnull(streams_find(node->logd, NEW_STREAM));
    ck_assert_uint_eq(journal_version(node->logd->journal),
                      cluster_journal_version(CLUSTER_LEVEL_SIX));
}

TEST(a_new_logd_waits_for_level_6_and_then_reads_the_whole_catalogue)
{
    struct node node CLOSED_BY(node_end);
    node_init(&node);
    open_at_old_level(&node);
    raise_level(&node);
}

TEST(a_logd_with_old_data_writes_nothing_until_level_6_arrives)
{
    struct node node CLOSED_BY(node_end);
    node_begin(&node);
    (void) node_publish(&node, NODE_STREAM, 1, RECORDS, 10);
    node_stop(&node);
    lower_journal_version(&node);

    node.mute = true; /* without raftd, only the journal tells the level */
    ck_assert_int_eq(node_open(&node), 0);
    ck_assert(!wheel_timer_is_running(&node.logd->ready_timer));
    logd_drain(node.logd);
    ck_assert(node.drained);
    node_close(&node);

    node.mute = false;
    open_at_old_level(&node);
    ck_assert_uint_eq(journal_version(node.logd->journal), cluster_journal_version(OLD_LEVEL));
    ck_assert_uint_eq(journal_stats_read(node.logd->journal).frames, 0);
    raise_level(&node);
    ck_assert_uint_eq(node_stream(&node, NODE_STREAM)->next_offset, RECORDS + 1);
}
