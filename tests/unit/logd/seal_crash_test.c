/* Sealing and joining files, and moments at which the process is killed or the power fails. After
 * each change on the disk, the data directory is copied as it may look then, and another logd
 * starts from the copy. It must have every acknowledged record that was not purged.
 *
 * The journal's own crash states are tested in common/store. Here, a released file of the journal
 * is gone at once, and the folder with chunks is as it was when it was last synced. */
#include <inttypes.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/rand.h"
#include "common/store/bdb.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/pb.h"
#include "logd/chunk/chunks.h"
#include "logd/recovery/database.h"
#include "logd/recovery/seal.h"
#include "tests/lib/test.h"
#include "tests/unit/logd/node_lib.h"

enum { STREAMS = 3 };

struct crash {
    struct node node;
    char folder[200];
    char stable[250]; /* hard links to the chunk files, as of the last sync of their folder */
    pthread_mutex_t lock;
    atomic_uint syncs;
    struct fs_ops ops;
    struct prng random;
    uint64_t first[STREAMS]; /* offsets that were acknowledged */
    uint64_t next[STREAMS];
    bool is_running;
    /* when the last copy was made: */
    uint64_t first_seq;
    unsigned seen_syncs;
    uint64_t files;
    unsigned copies;
};

static void run(const char *command)
{
    (void) system(command); // NOLINT: files may be renamed meanwhile, so it may fail in part
}

/* Called in the thread that stores a file: after a sync of the folder, remember its files. */
static int on_fsync(void *ud, int fd)
{
    struct crash *self = ud;
    struct stat status;
    char command[1200];
    if (fstat(fd, &status) == 0 && S_ISDIR(status.st_mode)) {
        (void) snprintf(command, sizeof(command), "rm -rf '%s'; cp -al '%s/data/chunks' '%s'",
                        self->stable, self->folder, self->stable);
        (void) pthread_mutex_lock(&self->lock);
        run(command);
        self->syncs++;
        (void) pthread_mutex_unlock(&self->lock);
    }
    return 0;
}

static void seal_early(struct node *node)
{
    node_init(node);
    node_seal_early(&node->options);
    node->options.checkpoint_ms = 20;
    for (uint64_t i = 1; i < STREAMS; i++) {
        catalog_stream_append(&node->changes, NODE_STREAM + i, 1, (struct span){0});
    }
}

/* Copy the data as they are after a power loss, or after a kill. */
static void copy_data(struct crash *self, const char *to, bool is_power_loss)
{
    char command[1200];
    (void) snprintf(command, sizeof(command), "cp -a '%s/data' '%s/data' 2>/dev/null", self->folder,
                    to);
    bdb_take_back(database_bdb(self->node.logd->database)); /* cp must see one moment */
    (void) pthread_mutex_lock(&self->lock);
    run(command);
    if (is_power_loss) {
        (void) snprintf(command, sizeof(command),
                        "rm -rf '%s/data/db' '%s/data/chunks'; cp -a '%s' '%s/data/chunks'", to, to,
                        self->stable, to);
        run(command);
        for (uint64_t seq = 1; seq < self->first_seq; seq++) {
            (void) snprintf(command, sizeof(command), "%s/data/journal/%010" PRIu64 ".jnl", to,
                            seq);
            (void) unlink(command); /* it may be gone already */
        }
    }
    (void) pthread_mutex_unlock(&self->lock);
}

static void check_copy(struct crash *self, bool is_power_loss)
{
    struct node copy;
    char folder[200];
    char command[300];
    seal_early(&copy);
    self->node.folder = self->folder; /* test_folder has one buffer */
    (void) snprintf(folder, sizeof(folder), "%s", copy.folder);
    copy_data(self, folder, is_power_loss);
    node_start(&copy);
    for (uint64_t i = 0; i < STREAMS; i++) {
        const struct stream *stream = node_stream(&copy, NODE_STREAM + i);
        ck_assert_ptr_null(stream->corrupt);
        ck_assert_uint_ge(stream->next_offset, self->next[i]);
        ck_assert_uint_ge(stream->first_offset, self->first[i]);
        node_check_records(&copy, NODE_STREAM + i, stream->first_offset, stream->next_offset, 0);
    }
    node_close(&copy);
    node_release(&copy);
    (void) snprintf(command, sizeof(command), "rm -rf '%s'", folder);
    run(command);
    self->copies++;
}

/* One turn of the loop. If it has changed something on the disk, the process or the power may end
 * here. */
static void turn(void *ud)
{
    struct crash *self = ud;
    const struct logd *logd = self->node.logd;
    loop_turn(self->node.loop);
    if (!self->is_running || journal_queued_bytes(logd->journal) != 0) {
        return;
    }
    struct journal_stats stats = journal_stats_read(logd->journal);
    uint64_t files = chunks_files(logd->chunks);
    if (stats.first_seq == self->first_seq && files == self->files &&
        self->syncs == self->seen_syncs) {
        return;
    }
    self->first_seq = stats.first_seq;
    self->files = files;
    self->seen_syncs = self->syncs;
    check_copy(self, true);
    if (prng_below(&self->random, 4) == 0) {
        check_copy(self, false);
    }
}

static bool is_small(void *ud)
{
    const struct crash *self = ud;
    return self->first_seq + 1 >= journal_durable_upto(self->node.logd->journal) >> 32;
}

static void purge(struct crash *self, uint64_t i, uint64_t before)
{
    node_purge(&self->node, NODE_STREAM + i, before);
    self->first[i] = before;
}

static void purge_some(struct crash *self, uint64_t i)
{
    purge(self, i, self->first[i] + prng_below(&self->random, self->next[i] - self->first[i] + 1));
}

/* Are the remaining records in few files? */
static bool has_joined(void *ud)
{
    const struct crash *self = ud;
    return chunks_files(self->node.logd->chunks) <= STREAMS;
}

static bool is_sealed(void *ud)
{
    const struct stream *stream = ud;
    return stream->extents.first_offset == stream->next_offset;
}

/* With the first record of the last stream, they are enough to be joined. */
static void add_small_chunks(struct crash *self)
{
    struct stream *stream = node_stream(&self->node, NODE_STREAM + STREAMS - 1);
    for (unsigned i = 0; i < 3; i++) {
        (void) node_publish(&self->node, stream->log_group, stream->next_offset, 1, 10);
        self->next[STREAMS - 1] = stream->ship.upto = stream->next_offset;
        sealer_look(self->node.logd->sealer);
        node_run_until(&self->node, is_sealed, stream);
    }
}

static bool has_one_small_chunk(void *ud)
{
    struct crash *self = ud;
    const struct stream *stream = node_stream(&self->node, NODE_STREAM + STREAMS - 1);
    return chunks_find(stream->logd->chunks, &stream->id, 1)->last + 1 == stream->next_offset;
}

TEST_WITHIN(no_record_is_lost_wherever_sealing_is_interrupted, 120)
{
    static struct crash crash;
    struct crash *self = &crash;
    struct node *node = &self->node;
    prng_init(&self->random, 5);
    seal_early(node);
    (void) snprintf(self->folder, sizeof(self->folder), "%s", node->folder);
    (void) snprintf(self->stable, sizeof(self->stable), "%s/stable", node->folder);
    (void) pthread_mutex_init(&self->lock, NULL);
    self->ops = (struct fs_ops){.fsync = on_fsync, .ud = self};
    node->folder = self->folder;
    node->options.chunk_ops = &self->ops;
    node->turn = turn;
    node->turn_ud = self;
    node_start(node);
    for (uint64_t i = 0; i < STREAMS; i++) {
        self->first[i] = 1;
        self->next[i] = node_publish(node, NODE_STREAM + i, 1, 1, 10) + 1;
    }
    self->is_running = true;
    for (unsigned round = 0; round < 4; round++) {
        uint64_t upto = (journal_durable_upto(node->logd->journal) >> 32) + 3;
        while (journal_durable_upto(node->logd->journal) >> 32 < upto) {
            uint64_t i = prng_below(&self->random, 10) == 0 ? 1 : 0;
            (void) node_publish(node, NODE_STREAM + i, self->next[i], 100, 1000);
            self->next[i] += 100;
        }
        node_run_until(node, is_small, self);
        purge_some(self, round % 2);
    }
    purge(self, 0, self->next[0]);
    node_run_until(node, has_joined, self);
    add_small_chunks(self);
    node_run_until(node, has_one_small_chunk, self);
    self->is_running = false;
    ck_assert_uint_gt(self->copies, 10);
    node_stop(node);
    node_release(node);
}
