/* Copies that need more than one chunk file.
 * @rooms logd/cluster */
#include <errno.h>

#include "common/base/bytes.h"
#include "logd/chunk/chunks.h"
#include "logd/cluster/fill.h"
#include "logd/cluster/piece.h"
#include "tests/lib/test.h"
#include "tests/unit/logd/node_lib.h"

enum { PIECES = 35, RECORDS = 16, RECORD_BYTES = 64 << 10, END = 1 + PIECES * RECORDS };

static int add_piece(struct filler *filler, struct fill *fill, uint64_t first)
{
    struct slice batch CLOSED_BY(slice_release) = batch_make("r", first, RECORDS, RECORD_BYTES);
    uint8_t head[PIECE_HEAD_BYTES] = {0};
    LOCAL_BUF(piece);
    bytes_put_u64(head + 16, first);
    bytes_put_u64(head + 24, first); /* the time */
    bytes_put_u32(head + 32, RECORDS);
    bytes_put_u32(head + 36, (uint32_t) batch.bytes.size);
    buf_append(&piece, span_make(head, sizeof(head)));
    buf_append(&piece, batch.bytes);
    return filler_add(filler, fill, NODE_STREAM, &(struct slice){NULL, buf_span(&piece)});
}

static bool is_idle(void *ud)
{
    filler_turn(ud);
    return !filler_is_busy(ud);
}

/* As in a replica, the filler has a turn between each request and its answer. */
static int copy(struct node *node, const struct uuid *id)
{
    struct filler *filler = filler_new(node->logd);
    struct fill fill CLOSED_BY(fill_release) = {.stream = *id};
    int error = 0;
    for (uint64_t first = 1; first < END && error == 0; first += RECORDS) {
        while (!filler_begin(filler, &fill)) {
            node_run_until(node, is_idle, filler);
        }
        filler_turn(filler);
        error = add_piece(filler, &fill, first);
    }
    filler_pass(filler, &fill);
    node_run_until(node, is_idle, filler);
    return filler_result(filler, &fill);
}

static int fail_once(void *ud, int fd)
{
    bool *fails = ud;
    int result = *fails ? -1 : 0;
    (void) fd;
    *fails = false;
    errno = ENOSPC;
    return result;
}

TEST_WITHIN(a_copy_of_several_files_fails_or_has_every_piece, 60)
{
    bool fails = false;
    struct fs_ops ops = {.fsync = fail_once, .ud = &fails};
    struct node node CLOSED_BY(node_end);
    struct uuid id = {{7}};
    node_init(&node);
    node.options.chunk_ops = &ops;
    node_start(&node);
    fails = true;
    ck_assert_int_eq(copy(&node, &id), ERR_STORAGE_FULL);
    ck_assert_int_eq(copy(&node, &id), 0);
    ck_assert_uint_eq(chunks_covered(node.logd->chunks, &id, 1), END);
}
