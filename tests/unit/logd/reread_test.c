/* Stored records are read again in the background: damage is found before somebody needs them. */
#include "logd/stream/rereader.h"

#include <stdio.h>
#include <unistd.h>

#include "logd/chunk/chunks.h"
#include "logd/chunk/reread.h"
#include "tests/lib/test.h"
#include "tests/unit/logd/node_lib.h"

/* Publish until the journal has five more files. */
static void fill(struct node *node)
{
    uint64_t upto = (journal_durable_upto(node->logd->journal) >> 32) + 5;
    while (journal_durable_upto(node->logd->journal) >> 32 < upto) {
        (void) node_publish(node, NODE_STREAM, node_stream(node, NODE_STREAM)->next_offset, 100,
                            1000);
    }
}

static bool has_chunks(void *ud)
{
    const struct node *node = ud;
    return chunks_files(node->logd->chunks) >= 2;
}

static bool has_damage(void *ud)
{
    const struct node *node = ud;
    return streams_lost_records(node->logd) != 0;
}

static bool has_ended(void *ud)
{
    const struct node *node = ud;
    return rereader_ended_us(node->logd->rereader) != 0;
}

/* Start a node with old records in chunks or in the journal, and stop it. */
static void begin(struct node *node, bool seals, uint64_t *ret_position)
{
    node_init(node);
    node_seal_early(&node->options);
    node->options.seals = seals;
    node_start(node);
    fill(node);
    if (seals) {
        node_run_until(node, has_chunks, node);
    }
    *ret_position = node_stream(node, NODE_STREAM)->extents.items[1].position;
    node_stop(node);
    node->options.reread_ms = 1;
}

static struct range only_damage(struct node *node)
{
    struct range range = {0};
    const struct stream *stream = node_stream(node, NODE_STREAM);
    ck_assert(ranges_find_from(stream->corrupt, 0, &range));
    ck_assert_uint_eq(ranges_count(stream->corrupt), 1);
    return range;
}

TEST(damaged_records_in_the_journal_are_found_in_the_background)
{
    struct node node CLOSED_BY(node_end);
    uint64_t position = 0;
    begin(&node, false, &position);
    node_damage(&node, position + 2000);
    node_start(&node);
    node_run_until(&node, has_damage, &node);
    struct range range = only_damage(&node);
    ck_assert_uint_eq(range.last - range.first + 1, 100); /* one batch */
    ck_assert_uint_eq(range.first % 100, 1);
}

TEST(damaged_records_in_chunks_are_found_in_the_background)
{
    struct node node CLOSED_BY(node_end);
    uint64_t position = 0;
    begin(&node, true, &position);
    node_damage_chunks(&node);
    node_start(&node);
    node_run_until(&node, has_damage, &node);
    ck_assert_ptr_nonnull(node_stream(&node, NODE_STREAM)->corrupt);
}

TEST(a_round_continues_after_a_restart)
{
    struct node node CLOSED_BY(node_end);
    uint64_t position = 0;
    begin(&node, true, &position);
    node_start(&node);
    node_run_until(&node, has_ended, &node);
    ck_assert_uint_eq(streams_lost_records(node.logd), 0);
    node_stop(&node);
    node.options.reread_ms = LOGD_REREAD_MS;
    node_start(&node);
    ck_assert_uint_ne(rereader_ended_us(node.logd->rereader), 0);
}

TEST(lost_records_are_still_reported_after_a_restart)
{
    struct node node CLOSED_BY(node_end);
    uint64_t position = 0;
    begin(&node, true, &position);
    node_damage_chunks(&node);
    node_start(&node);
    node_run_until(&node, has_damage, &node);
    node_stop(&node);
    node.options.reread_ms = LOGD_REREAD_MS;
    node_start(&node);
    node_run_until(&node, has_damage, &node);
}

TEST(a_journal_file_that_is_released_while_it_is_read_is_not_damaged)
{
    struct node node;
    node_init(&node);
    node.options.journal.file_bytes = 1 << 20;
    node_start(&node);
    fill(&node);
    uint64_t position = node_stream(&node, NODE_STREAM)->extents.items[0].position;
    node_stop(&node);
    node_damage(&node, position);
    LOCAL_FD(dir_fd, fs_open_dir(node.data_dir));
    struct reread reread = {.dir_fd = dir_fd};
    ck_assert_int_eq(reread_next(&reread), 0);
    ck_assert(reread.is_damaged);
    /* The same bytes are read again, but the name that was listed does not exist afterwards. */
    reread.taken = 0;
    reread.queue[0][strlen(reread.file) - 1] = '\0';
    ck_assert_int_eq(reread_next(&reread), 0);
    ck_assert_uint_ne(reread.upto, 0);
    ck_assert(!reread.is_damaged);
    reread_release(&reread);
    node_release(&node);
}
