/* Workers seal records and read chunks ahead, so that the loop does not. */
#include <pthread.h>
#include <stdatomic.h>

#include "common/base/err.h"
#include "logd/chunk/ahead.h"
#include "logd/chunk/job.h"
#include "logd/recovery/seal.h"
#include "logd/stream/body.h"
#include "logd/stream/read_rate.h"
#include "tests/lib/test.h"
#include "tests/unit/logd/node_lib.h"

enum {
    WORKERS = 3,
    BATCH = 100,
    BATCHES = 40,
    END = 1 + BATCHES * BATCH
}; /* a batch fills a block */

struct works {
    struct node node;
    struct fs_ops journal_ops;
    struct fs_ops chunk_ops;
    pthread_t loop;
    pthread_barrier_t meeting;
    atomic_uint loop_reads; /* of the journal */
    atomic_uint worker_reads;
    atomic_uint blocks; /* that were read from chunks */
    atomic_bool fails;  /* for workers */
};

static bool is_loop(const struct works *self)
{
    return pthread_equal(pthread_self(), self->loop) != 0;
}

static ssize_t read_or_fail(struct works *self, int fd, void *data, size_t size, uint64_t position)
{
    return self->fails && !is_loop(self) ? node_read_nothing(NULL, fd, data, size, position)
                                         : pread(fd, data, size, (off_t) position);
}

/* The first seal goes on only when all workers read at the same time. */
static ssize_t read_journal(void *ud, int fd, void *data, size_t size, uint64_t position)
{
    struct works *self = ud;
    char name[16] = "";
    (void) pthread_getname_np(pthread_self(), name, sizeof(name));
    self->loop_reads += is_loop(self);
    if (strncmp(name, "seal-", 5) == 0 && self->worker_reads++ < WORKERS) {
        (void) pthread_barrier_wait(&self->meeting);
    }
    return read_or_fail(self, fd, data, size, position);
}

static ssize_t read_chunk(void *ud, int fd, void *data, size_t size, uint64_t position)
{
    struct works *self = ud;
    ssize_t got = read_or_fail(self, fd, data, size, position);
    self->blocks += got > 0 && position != 0; /* the only head of a file is at its beginning */
    return got;
}

static void works_begin(struct works *self)
{
    memset(self, 0, sizeof(*self));
    self->loop = pthread_self();
    self->journal_ops = (struct fs_ops){.ud = self, .pread = read_journal};
    self->chunk_ops = (struct fs_ops){.ud = self, .pread = read_chunk};
    ck_assert_int_eq(pthread_barrier_init(&self->meeting, NULL, WORKERS), 0);
    node_init(&self->node);
    struct logd_options *options = &self->node.options;
    node_seal_early(options);
    options->seals = false;
    options->workers = WORKERS;
    options->cold_bytes = 0;
    options->journal.ops = &self->journal_ops;
    options->chunk_ops = &self->chunk_ops;
    node_start(&self->node);
    for (uint64_t first = 1; first < END; first += BATCH) {
        (void) node_publish(&self->node, NODE_STREAM, first, BATCH, 1000);
    }
}

static void works_end(struct works *self)
{
    node_end(&self->node);
}

static bool is_sealed(void *ud)
{
    return node_stream(ud, NODE_STREAM)->extents.first_offset == END;
}

static void seal(struct works *self)
{
    self->loop_reads = 0;
    self->node.logd->options.seals = true;
    sealer_look(self->node.logd->sealer);
    node_run_until(&self->node, is_sealed, &self->node);
    self->node.logd->options.seals = false;
}

/* After a restart, nothing is in memory, and no publisher limits the readers. */
static void seal_and_restart(struct works *self)
{
    seal(self);
    node_stop(&self->node);
    node_start(&self->node);
    tail_shrink(self->node.logd->tail, 0);
    cold_drop(self->node.logd->cold, NODE_STREAM);
    self->blocks = 0;
}

/* Returns the offset after the page. */
static uint64_t read_page(struct works *self, uint64_t offset, uint32_t records_max)
{
    struct stream_page page;
    uint64_t last;
    ck_assert_int_eq(read_rate_read(node_stream(&self->node, NODE_STREAM), offset, records_max,
                                    1 << 20, &page, &last),
                     0);
    struct slice wanted CLOSED_BY(slice_release) = batch_make("r", offset, page.count, 1000);
    ck_assert(span_equal(page.batch.bytes, wanted.bytes));
    offset += page.count;
    stream_page_release(&page);
    return offset;
}

static bool has_no_buffers(void *ud)
{
    return !job_has_spare(ud);
}

TEST_WITH(works, workers_seal_one_stream_side_by_side_and_free_their_buffers_later)
{
    struct chunks *chunks = works->node.logd->chunks;
    (void) node_remove(&works->node, NODE_STREAM, 150, 160);
    (void) node_remove(&works->node, NODE_STREAM, 170, 420);
    seal(works);
    ck_assert_uint_eq(works->loop_reads, 0);
    ck_assert_uint_gt(works->worker_reads, WORKERS);
    ck_assert_uint_eq(chunks_find(chunks, &node_stream(&works->node, NODE_STREAM)->id, 1)->last,
                      END - 1);
    ck_assert(job_has_spare(chunks));
    node_run_until(&works->node, has_no_buffers, chunks);
    tail_shrink(works->node.logd->tail, 0);
    node_check_records(&works->node, NODE_STREAM, 1, 150, 0);
    node_check_records(&works->node, NODE_STREAM, 161, 170, 0);
    node_check_records(&works->node, NODE_STREAM, 421, END, 0);
}

TEST_WITH(works, workers_that_cannot_read_leave_it_to_the_loop)
{
    works->fails = true;
    seal_and_restart(works);
    for (uint64_t offset = 1; offset < END;) {
        offset = read_page(works, offset, 5 * BATCH);
    }
    ck_assert_ptr_null(node_stream(&works->node, NODE_STREAM)->corrupt);
}

TEST_WITH(works, workers_unpack_ahead_only_of_a_reader_that_goes_on)
{
    seal_and_restart(works);
    (void) read_page(works, END / 2, 1);
    ck_assert_uint_lt(cold_bytes(works->node.logd->cold), 3 * BATCH * 1000);
    (void) read_page(works, read_page(works, 1, 2 * BATCH), 2 * BATCH);
    while (works->blocks < 1 + 3 * 2) {
        (void) sched_yield();
    }
}

TEST_WITH(works, workers_unpack_each_block_once_for_readers_near_each_other)
{
    uint64_t offsets[] = {1, 1, 1};
    seal_and_restart(works);
    for (uint32_t round = 0; offsets[0] < END; round++) {
        for (uint32_t i = 0; i < 3 && offsets[i] < END; i++) {
            offsets[i] = read_page(works, offsets[i], round == 0 ? 1 : 70 + 200 * i);
        }
    }
    ck_assert_uint_eq(works->blocks, BATCHES);
}

TEST_WITH(works, workers_stay_within_their_room_and_may_end_a_page_with_a_block)
{
    enum { ROOM = 1 << 20, BLOCK_BYTES = BATCH * 1000 };
    seal(works);
    const struct logd *logd = works->node.logd;
    struct ahead *ahead CLOSED_BY(ahead_destroy) = ahead_new(logd->loop, logd->chunks, WORKERS);
    struct ahead_page page = {.stream = &node_stream(&works->node, NODE_STREAM)->id,
                              .offset = 1,
                              .records_max = END,
                              .bytes_max = BLOCK_BYTES * 7 / 2,
                              .lacks = 1,
                              .end = END,
                              .may_be_shorter = true};
    ck_assert_uint_eq(ahead_begin_page(ahead, &page, ROOM), 3 * BATCH);
    ck_assert_uint_eq(ahead_bytes(ahead) / BLOCK_BYTES, 3);
    page.may_be_shorter = false;
    for (page.log_group = 1; page.log_group < 1000; page.log_group++) {
        ck_assert_uint_eq(ahead_begin_page(ahead, &page, ROOM), END);
    }
    ck_assert_uint_eq(ahead_bytes(ahead) / BLOCK_BYTES, ROOM / BLOCK_BYTES);
    while (ahead_bytes(ahead) != 0) {
        loop_turn(logd->loop);
    }
}

TEST_WITH(works, workers_copy_the_blocks_of_a_chunk_and_refuse_damaged_ones)
{
    seal(works);
    struct chunks *chunks = works->node.logd->chunks;
    const struct uuid *id = &node_stream(&works->node, NODE_STREAM)->id;
    tail_shrink(works->node.logd->tail, 0);
    for (int round = 0; round < 2; round++) {
        struct job *job CLOSED_BY(job_destroy) = job_new(chunks, 0);
        if (round == 1) {
            node_check_records(&works->node, NODE_STREAM, 1, END, 0);
            node_damage_chunks(&works->node);
        }
        job_begin_stream(job, id, false);
        job_add_chunk(job, chunks_find(chunks, id, 1));
        job_start(job);
        ck_assert_int_eq(job_take(job), round == 0 ? 0 : ERR_AGAIN);
        ck_assert_uint_eq(chunks_files(chunks), 1);
    }
}
