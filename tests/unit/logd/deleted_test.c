/* Streams that a replica deletes ahead of its log, and the list that remembers them. */
#include "tests/unit/logd/node_lib.h"

#include <fcntl.h>
#include <inttypes.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/crc32c.h"
#include "common/store/fs.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "logd/base/kinds.h"
#include "logd/cluster/removed.h"
#include "tests/lib/test.h"

enum { OTHER = 5000, SKIPPED_TO = 100 };

/* The replica is still catching up on a repaired stream, whose log skips offsets. */
TEST_WITH(node, a_deleted_stream_takes_a_batch_after_skipped_offsets)
{
    struct buf bytes CLOSED_BY(buf_release) = {0};
    ck_assert_uint_eq(node_publish(node, NODE_STREAM, 1, 1, 10), 1);
    struct stream *stream CLOSED_BY(stream_destroy) = stream_new(node->logd, OTHER);
    buf_append(&bytes, buf_span(&node_stream(node, NODE_STREAM)->config));
    pb_append_varint(&bytes, ENTRY_CONFIG__DELETED, 1);
    ck_assert_int_eq(stream_take_config(stream, buf_span(&bytes)), 0);

    buf_reset(&bytes);
    pb_append_varint(&bytes, ENTRY_TRIM__FIRST_OFFSET, SKIPPED_TO);
    pb_append_varint(&bytes, ENTRY_TRIM__SKIPS, 1);
    struct journal_entry trim = {
        .kind = LOG_KIND_TRIM, .group = OTHER, .index = 1, .payload.bytes = buf_span(&bytes)};
    stream_apply(stream, &trim, 0, 0);
    struct slice records CLOSED_BY(slice_release) = batch_make("r", SKIPPED_TO, 2, 10);
    struct journal_entry batch = {.kind = LOG_KIND_BATCH,
                                  .group = OTHER,
                                  .index = 2,
                                  .base = SKIPPED_TO,
                                  .count = 2,
                                  .payload = records};
    stream_apply(stream, &batch, 0, 0);
    ck_assert(!node->failed);
    ck_assert_uint_eq(stream->next_offset, SKIPPED_TO + 2);
    ck_assert_uint_eq(stream->first_offset, stream->next_offset);
}

/* A file that is written again is another file. */
static ino_t inode_of(const struct node *node, const char *name)
{
    struct stat status;
    ck_assert_int_eq(fstatat(node->logd->dir_fd, name, &status, 0), 0);
    return status.st_ino;
}

TEST_WITH(node, a_list_of_replicas_is_written_only_if_it_has_changed)
{
    removed_add_stopped(node->logd, OTHER, 1);
    ck_assert_int_eq(removed_save(node->logd), 0);
    /* the second name keeps the inode from being used again */
    int dir_fd = node->logd->dir_fd;
    ck_assert_int_eq(linkat(dir_fd, "stopped-replicas", dir_fd, "first", 0), 0);
    removed_add(node->logd, OTHER, REMOVED_ALL);
    ck_assert_int_eq(removed_save(node->logd), 0);
    ck_assert_uint_eq(inode_of(node, "stopped-replicas"), inode_of(node, "first"));
    removed_add_stopped(node->logd, OTHER, 2);
    ck_assert_int_eq(removed_save(node->logd), 0);
    node_stop(node);
    node_start(node);
    ck_assert_uint_eq(removed_upto(node->logd, OTHER), REMOVED_ALL);
    ck_assert_uint_eq(removed_stopped_upto(node->logd, OTHER), 2);
}

/* Spaces stand for the lines of millions of deleted streams. */
TEST_WITH(node, logd_starts_with_a_list_of_removed_replicas_of_any_size)
{
    enum { SPACES = 65 << 20 };
    struct buf text CLOSED_BY(buf_release) = {0};
    memset(buf_reserve(&text, SPACES), ' ', SPACES);
    buf_advance(&text, SPACES);
    buf_printf(&text, "%d %" PRIu32 " 0\n", OTHER, REMOVED_ALL);
    buf_printf(&text, "crc32c %08" PRIx32 "\n", crc32c_extend(0, buf_span(&text)));
    ck_assert_int_eq(fs_write_file(NULL, node->logd->dir_fd, "removed-replicas", buf_span(&text)),
                     0);
    node_stop(node);
    node_start(node);
    ck_assert_uint_eq(removed_upto(node->logd, OTHER), REMOVED_ALL);
}
