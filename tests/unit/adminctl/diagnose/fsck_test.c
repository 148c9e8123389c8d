/* fsck: each damage in a data directory is named with its file, stream and offsets. */
#include "adminctl/diagnose/fsck.h"

#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/rand.h"
#include "common/chunk/writer.h"
#include "common/replica/found.h"
#include "common/store/bdb.h"
#include "common/store/fs.h"
#include "common/store/journal.h"
#include "common/store/lock.h"
#include "common/wire/batch.h"
#include "common/wire/fields.h"
#include "common/wire/log.view.h"
#include "common/wire/pb.h"
#include "tests/lib/test.h"

enum {
    STREAMS = 2, /* with the log groups 1024 and 1025; their entries alternate */
    GROUP = 1024,
    SEALED = 100, /* the first records of each stream are in a chunk */
    BATCH = 10,
    BATCHES = 800, /* of each stream: more than one file of the journal */
    KIND_BATCH = 1,
    KIND_CONFIG = 2,
    KIND_STATE = 7,
    KIND_SHIPPED = 10,
    KIND_REMOVE = 13,
    FRAMES_MAX = 4000,
};

static const char *const NAMES[STREAMS] = {"orders", "games/moves"};

/* --- making a data directory --- */

static struct uuid id_of(unsigned stream)
{
    return (struct uuid){{7, (uint8_t) stream}};
}

static void on_done(void *ud, const struct journal_done *done)
{
    (void) ud;
    ck_assert_int_eq(done->error, 0);
}

static void append(struct journal *journal, struct journal_entry entry, struct span payload)
{
    uint64_t number = 0;
    struct payload *copy = payload_copy(payload);
    entry.type = JOURNAL_ENTRY;
    entry.term = 1;
    entry.payload = (struct slice){copy, payload_span(copy)};
    int error;
    while ((error = journal_append(journal, &entry, &number)) == ERR_AGAIN) {
        journal_submit(journal);
        struct pollfd wait = {.fd = journal_fd(journal), .events = POLLIN};
        (void) poll(&wait, 1, 10);
        (void) journal_poll(journal, on_done, NULL);
    }
    ck_assert_int_eq(error, 0);
    payload_unref(&copy);
}

static void append_config(struct journal *journal, unsigned stream, uint64_t index)
{
    struct buf config CLOSED_BY(buf_release) = {0};
    struct uuid id = id_of(stream);
    pb_append_bytes(&config, ENTRY_CONFIG__STREAM_ID, uuid_span(&id));
    pb_append_bytes(&config, ENTRY_CONFIG__NAME, span_of(NAMES[stream]));
    append(journal,
           (struct journal_entry){.kind = KIND_CONFIG, .group = GROUP + stream, .index = index},
           buf_span(&config));
}

/* `number`: of the file. */
static void make_chunk(const char *dir, unsigned stream, unsigned number)
{
    struct buf file CLOSED_BY(buf_release) = {0};
    struct chunk_options options = {.stream = id_of(stream)};
    struct chunk_writer *writer CLOSED_BY(chunk_writer_destroy) = chunk_writer_new(&options);
    for (uint64_t offset = 1; offset <= SEALED; offset++) {
        struct buf batch CLOSED_BY(buf_release) = {0};
        batch_append(&batch, span_of("a record"), span_make(NULL, 0), span_make(NULL, 0),
                     span_make(NULL, 0));
        ck_assert_int_eq(chunk_writer_add(writer, offset, 1, offset, buf_span(&batch)), 0);
    }
    ck_assert_int_eq(chunk_writer_finish(writer, &file), 0);
    char path[200];
    char name[64];
    (void) snprintf(path, sizeof(path), "%s/chunks", dir);
    (void) snprintf(name, sizeof(name), "%016x-0000000000000001.rgc", number);
    ck_assert_int_eq(fs_make_dirs(path), 0);
    int dir_fd = fs_open_dir(path);
    ck_assert_int_eq(fs_write_file(NULL, dir_fd, name, buf_span(&file)), 0);
    (void) close(dir_fd);
}

/* `mark` 0: the records are lost. */
static void append_shipped(struct journal *journal, unsigned stream, uint64_t index, uint64_t from,
                           uint64_t end, uint64_t mark)
{
    struct buf shipped CLOSED_BY(buf_release) = {0};
    pb_append_varint(&shipped, ENTRY_SHIPPED__FROM, from);
    pb_append_varint(&shipped, ENTRY_SHIPPED__END, end);
    pb_append_fixed64(&shipped, ENTRY_SHIPPED__MARK, mark);
    append(journal,
           (struct journal_entry){.kind = KIND_SHIPPED, .group = GROUP + stream, .index = index},
           buf_span(&shipped));
}

/* `stored`: the object store has the records in chunks, too. */
static const char *make_data(bool stored)
{
    const char *dir = test_folder();
    char path[200];
    char bytes[640];
    struct journal *journal CLOSED_BY(journal_close) = NULL;
    (void) snprintf(path, sizeof(path), "%s/journal", dir);
    struct journal_options options = {.dir = path, .file_bytes = 1 << 20, .reserve_bytes = 1 << 20};
    ck_assert_int_eq(journal_open(&options, NULL, NULL, &journal), 0);
    memset(bytes, 'x', sizeof(bytes));
    for (unsigned stream = 0; stream < STREAMS; stream++) {
        append_config(journal, stream, 1);
        make_chunk(dir, stream, stream + 1);
        append_shipped(journal, stream, 2, 0, stored ? SEALED + 1 : 0, 7);
    }
    for (uint64_t i = 0; i < STREAMS * BATCHES; i++) {
        append(journal,
               (struct journal_entry){.kind = KIND_BATCH,
                                      .group = GROUP + i % STREAMS,
                                      .index = 3 + i / STREAMS,
                                      .base = SEALED + 1 + i / STREAMS * BATCH,
                                      .count = BATCH,
                                      .ts_us = SEALED + i},
               span_make(bytes, sizeof(bytes)));
    }
    return dir;
}

/* --- checking it --- */

struct findings {
    unsigned count;
    char file[300]; /* the last one, below the folder */
    char stream[100];
    uint64_t first;
    uint64_t last;
    uint64_t records; /* in all findings */
    char remedy[200];
    bool has_harm;
    size_t skip;
};

static void on_found(void *ud, const struct fsck_finding *finding)
{
    struct findings *self = ud;
    size_t skip = finding->file[0] != '\0' ? self->skip : 0;
    self->count++;
    self->has_harm = self->has_harm || !finding->is_harmless;
    (void) snprintf(self->file, sizeof(self->file), "%s", finding->file + skip);
    (void) snprintf(self->stream, sizeof(self->stream), "%s", finding->stream);
    (void) snprintf(self->remedy, sizeof(self->remedy), "%s", finding->remedy);
    self->first = finding->first;
    self->last = finding->last;
    self->records += finding->first <= finding->last ? finding->last - finding->first + 1 : 0;
}

static struct findings check(const char *dir)
{
    struct findings findings = {.skip = strlen(dir) + 1};
    int pid = 0;
    ck_assert_int_eq(fsck_run(dir, on_found, &findings, &pid), 0);
    return findings;
}

static void flip(const char *dir, const char *file, uint64_t at, size_t size)
{
    char path[400];
    uint8_t bytes[4096];
    (void) snprintf(path, sizeof(path), "%s/%s", dir, file);
    FILE *stream = fopen(path, "r+e");
    ck_assert_ptr_nonnull(stream);
    ck_assert_int_eq(fseek(stream, (long) at, SEEK_SET), 0);
    ck_assert_uint_eq(fread(bytes, 1, size, stream), size);
    for (size_t i = 0; i < size; i++) {
        bytes[i] ^= 0x10;
    }
    ck_assert_int_eq(fseek(stream, (long) at, SEEK_SET), 0);
    ck_assert_uint_eq(fwrite(bytes, 1, size, stream), size);
    ck_assert_int_eq(fclose(stream), 0);
}

TEST(intact_data_has_no_findings)
{
    const char *dir = make_data(false);
    ck_assert(fsck_is_data(dir));
    ck_assert_uint_eq(check(dir).count, 0);
    ck_assert(!fsck_is_data("/nowhere"));
}

/* Append a hard state of a replica that has two others. */
static void append_hard(struct journal *journal, uint64_t commit)
{
    struct replica_hard hard = {.id = {1, 1}, .term = 1, .commit = commit};
    for (uint32_t node = 1; node <= 3; node++) {
        ck_assert_int_eq(raft_members_put(&hard.members, (struct raft_id){node, 1}, RAFT_VOTER, 1),
                         0);
    }
    uint8_t bytes[REPLICA_HARD_BYTES_MAX];
    struct payload *payload = payload_copy(span_make(bytes, replica_hard_encode(&hard, bytes)));
    struct journal_entry entry = {.type = JOURNAL_HARD_STATE,
                                  .group = GROUP,
                                  .term = 1,
                                  .payload = {payload, payload_span(payload)}};
    uint64_t number = 0;
    ck_assert_int_eq(journal_append(journal, &entry, &number), 0);
    payload_unref(&payload);
}

TEST(records_that_a_new_replica_never_got_are_named)
{
    for (unsigned is_complete = 0; is_complete < 2; is_complete++) {
        const char *dir = test_folder();
        char path[200];
        struct journal *journal = NULL;
        (void) snprintf(path, sizeof(path), "%s/journal", dir);
        struct journal_options options = {.dir = path};
        ck_assert_int_eq(journal_open(&options, NULL, NULL, &journal), 0);
        append_config(journal, 0, 1);
        append_hard(journal, 1);
        for (uint64_t index = 2; index <= 9; index++) {
            struct journal_entry entry = {.kind = KIND_BATCH,
                                          .group = GROUP,
                                          .index = index,
                                          .base = (index - 2) * BATCH + 1,
                                          .count = BATCH};
            if (index != 5) {
                append(journal, entry, span_of("records"));
            }
        }
        append_hard(journal, is_complete ? 9 : 4);
        journal_close(&journal);
        struct findings found = check(dir);
        ck_assert_uint_eq(found.count, is_complete);
        ck_assert(!is_complete || (found.first == 31 && found.last == 40));
    }
}

struct frames {
    struct {
        uint64_t position;
        uint64_t group;
        uint64_t base;
    } items[FRAMES_MAX];
    size_t count;
};

static int on_frame(void *ud, const struct journal_entry *entry, uint64_t position,
                    uint32_t frame_bytes)
{
    struct frames *self = ud;
    ck_assert_uint_lt(self->count, FRAMES_MAX);
    ck_assert_uint_ge(frame_bytes, 80);
    self->items[self->count].position = position;
    self->items[self->count].group = entry->group;
    self->items[self->count++].base = entry->base;
    return 0;
}

TEST(damaged_records_in_the_journal_are_named_exactly)
{
    static struct frames frames;
    const char *dir = make_data(false);
    char path[200];
    (void) snprintf(path, sizeof(path), "%s/journal", dir);
    int dir_fd = fs_open_dir(path);
    struct journal_walker walker = {.on_frame = on_frame, .ud = &frames};
    ck_assert_int_eq(journal_check_file(dir_fd, NULL, 1, &walker), 0);
    ck_assert_int_eq(journal_check_file(dir_fd, NULL, 2, &walker), 0);
    (void) close(dir_fd);
    struct prng random;
    prng_init(&random, 11);
    for (unsigned i = 0; i < 30; i++) {
        size_t at = 4 + prng_below(&random, frames.count - 4); /* not the configurations */
        uint64_t position = frames.items[at].position;
        char file[64];
        (void) snprintf(file, sizeof(file), "journal/%010u.jnl", (unsigned) (position >> 32));
        uint64_t byte = (uint32_t) position +
                        (i % 2 == 0 ? prng_below(&random, 80) : 80 + prng_below(&random, 640));
        flip(dir, file, byte, 1);
        struct findings findings = check(dir);
        flip(dir, file, byte, 1);
        ck_assert_uint_eq(findings.count, 1);
        ck_assert_str_eq(findings.file, file);
        ck_assert_str_eq(findings.stream, NAMES[frames.items[at].group - GROUP]);
        ck_assert_uint_eq(findings.first, frames.items[at].base);
        ck_assert_uint_eq(findings.last, frames.items[at].base + BATCH - 1);
        ck_assert(strncmp(findings.remedy, "lost", 4) == 0);
    }
    flip(dir, "journal/0000000001.jnl", 100 * 4096, 4096); /* a sector: records of both streams */
    struct findings findings = check(dir);
    ck_assert_uint_ge(findings.count, STREAMS);
    ck_assert_uint_ge(findings.records, (4096 / 720) * BATCH);
    ck_assert_uint_le(findings.records, (4096 / 720 + 2) * BATCH);
}

TEST(damaged_and_missing_chunks_are_named)
{
    static const char *const file = "chunks/0000000000000002-0000000000000001.rgc";
    char path[300];
    for (unsigned stored = 0; stored < 2; stored++) {
        const char *dir = make_data(stored != 0);
        const char *remedy = stored != 0 ? "none: they are read from the object store" : "lost";
        flip(dir, file, 200, 1); /* in its only block */
        struct findings findings = check(dir);
        ck_assert_uint_eq(findings.count, 1);
        ck_assert_str_eq(findings.file, file);
        ck_assert_str_eq(findings.stream, "games/moves");
        ck_assert_uint_eq(findings.first, 1);
        ck_assert_uint_eq(findings.last, SEALED);
        ck_assert_int_eq(strncmp(findings.remedy, remedy, strlen(remedy)), 0);
        flip(dir, file, 10, 1); /* its head: nobody knows what it has */
        ck_assert_uint_eq(check(dir).records, stored != 0 ? 0 : SEALED);
        ck_assert_uint_eq(check(dir).count, stored != 0 ? 1 : 2);
        (void) snprintf(path, sizeof(path), "%s/%s", dir, file);
        ck_assert_int_eq(unlink(path), 0);
        findings = check(dir);
        ck_assert_uint_eq(findings.count, stored != 0 ? 0 : 1);
        ck_assert_uint_eq(findings.records, stored != 0 ? 0 : SEALED);
        ck_assert_str_eq(findings.file, "");
    }
}

/* The records 41 to 60 are lost, and the object store has the others. */
static const struct {
    uint64_t from;
    uint64_t end;
    uint64_t mark;
} PARTS[] = {{0, 41, 7}, {41, 61, 0}, {61, SEALED + 1, 7}};
enum { PART_COUNT = sizeof(PARTS) / sizeof(PARTS[0]) };

static void append_state(struct journal *journal)
{
    struct buf state CLOSED_BY(buf_release) = {0};
    pb_append_varint(&state, ENTRY_STATE__PART, 0);
    size_t content = pb_begin(&state, ENTRY_STATE__CONTENT);
    size_t stream = pb_begin(&state, STATE_CONTENT__STREAM);
    pb_append_varint(&state, STREAM_STATE__NEXT_OFFSET, SEALED + 1);
    size_t shipped = pb_begin(&state, STREAM_STATE__SHIPPED);
    pb_append_varint(&state, SHIPPED__END, SEALED + 1);
    for (size_t i = 0; i < PART_COUNT; i++) {
        size_t mark = pb_begin(&state, SHIPPED__MARKS);
        pb_append_varint(&state, SHIPPED_MARK__FROM, PARTS[i].from);
        pb_append_fixed64(&state, SHIPPED_MARK__MARK, PARTS[i].mark);
        pb_end(&state, mark);
    }
    pb_end(&state, shipped);
    pb_end(&state, stream);
    pb_end(&state, content);
    append(journal, (struct journal_entry){.kind = KIND_STATE, .group = GROUP, .index = 2},
           buf_span(&state));
}

TEST(records_that_were_lost_before_their_upload_are_not_in_the_object_store)
{
    static const char *const file = "chunks/0000000000000001-0000000000000001.rgc";
    for (unsigned has_state = 0; has_state < 2; has_state++) {
        const char *dir = test_folder();
        char path[300];
        struct journal *journal = NULL;
        (void) snprintf(path, sizeof(path), "%s/journal", dir);
        struct journal_options options = {.dir = path};
        ck_assert_int_eq(journal_open(&options, NULL, NULL, &journal), 0);
        append_config(journal, 0, 1);
        for (size_t i = 0; i < PART_COUNT && !has_state; i++) {
            append_shipped(journal, 0, 2 + i, PARTS[i].from, PARTS[i].end, PARTS[i].mark);
        }
        if (has_state) {
            append_state(journal);
        }
        journal_close(&journal);
        make_chunk(dir, 0, 1);
        ck_assert_uint_eq(check(dir).count, 0);
        flip(dir, file, 200, 1); /* in its only block */
        struct findings findings = check(dir);
        ck_assert_uint_eq(findings.count, PART_COUNT);
        ck_assert_uint_eq(findings.records, SEALED);
        ck_assert(findings.has_harm);
        (void) snprintf(path, sizeof(path), "%s/%s", dir, file);
        ck_assert_int_eq(unlink(path), 0);
        findings = check(dir);
        ck_assert_uint_eq(findings.count, 1);
        ck_assert_uint_eq(findings.first, 41);
        ck_assert_uint_eq(findings.last, 60);
        ck_assert_int_eq(strncmp(findings.remedy, "lost", 4), 0);
    }
}

TEST(damage_is_harmless_when_the_folder_has_all_records_again)
{
    static const char *const file = "chunks/0000000000000002-0000000000000001.rgc";
    const char *dir = make_data(false);
    for (unsigned i = 0; i < 2; i++) {
        uint64_t at = i == 0 ? 200 : 10; /* its only block, then also its head */
        flip(dir, file, at, 1);
        ck_assert(check(dir).has_harm);
        make_chunk(dir, 1, 3); /* a copy from another replica */
        struct findings findings = check(dir);
        ck_assert_uint_eq(findings.count, 1);
        ck_assert_str_eq(findings.file, file);
        ck_assert(!findings.has_harm);
        flip(dir, "chunks/0000000000000003-0000000000000001.rgc", at, 1);
        ck_assert(check(dir).has_harm);
    }
}

TEST(other_damaged_and_missing_files_are_named)
{
    static const char *const names[] = {"cluster-id", "removed-replicas", "node-key", "clock"};
    const char *dir = make_data(false);
    char path[300];
    int dir_fd = fs_open_dir(dir);
    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
        ck_assert_int_eq(fs_write_file(NULL, dir_fd, names[i], span_of("\xff\xff")), 0);
        struct findings findings = check(dir);
        ck_assert_uint_eq(findings.count, 1);
        ck_assert_str_eq(findings.file, names[i]);
        ck_assert_int_eq(fs_unlink(NULL, dir_fd, names[i]), 0);
    }
    (void) snprintf(path, sizeof(path), "%s/journal/0000000001.idx", dir);
    ck_assert_int_eq(unlink(path), 0); /* it is made again */
    ck_assert_uint_eq(check(dir).count, 0);
    (void) snprintf(path, sizeof(path), "%s/journal/0000000001.jnl", dir);
    ck_assert_int_eq(unlink(path), 0);
    ck_assert_uint_gt(check(dir).records, BATCHES);
    /* The streams' IDs were in that file, so their chunks are not recognised. */
    ck_assert_ptr_nonnull(strstr(check(dir).remedy, "only logd can tell"));
    (void) close(dir_fd);
}

/* Berkeley DB shortens a file at once when its last page becomes free, and writes the new number of
 * pages later. */
TEST(a_table_without_its_last_page_is_no_harm)
{
    static const char *const tables[] = {"streams", NULL};
    static const char value[10000];
    const char *dir = make_data(false);
    char path[300];
    struct bdb *bdb = NULL;
    struct bdb_txn *txn = NULL;
    bool is_rebuilt = false;
    (void) snprintf(path, sizeof(path), "%s/db", dir);
    ck_assert_int_eq(bdb_open(path, 0, tables, &is_rebuilt, &bdb), 0);
    ck_assert_int_eq(bdb_begin(bdb, &txn), 0);
    ck_assert_int_eq(
        bdb_put(bdb_table(bdb, "streams"), txn, span_of("key"), span_make(value, sizeof(value))),
        0);
    ck_assert_int_eq(bdb_commit(&txn), 0);
    bdb_close(&bdb);
    (void) snprintf(path, sizeof(path), "%s/db/streams.db", dir);
    ck_assert_int_eq(truncate(path, 8192), 0);
    struct findings findings = check(dir);
    ck_assert_str_eq(findings.file, "db/streams.db");
    ck_assert(!findings.has_harm);
}

TEST(data_that_a_daemon_uses_is_refused)
{
    struct findings findings = {0};
    const char *dir = make_data(false);
    int pid = 0;
    int lock_fd = dirlock_take(dir, &pid);
    ck_assert_int_ge(lock_fd, 0);
    ck_assert_int_eq(fsck_run(dir, on_found, &findings, &pid), ERR_LOCKED);
    ck_assert_int_eq(pid, getpid());
    (void) close(lock_fd);
    ck_assert_uint_eq(check(dir).count, 0);
}

TEST(removed_records_are_not_missing_also_if_a_snapshot_of_several_parts_says_so)
{
    const char *dir = test_folder();
    char path[300];
    struct journal *journal = NULL;
    LOCAL_BUF(state);
    LOCAL_BUF(content);
    LOCAL_BUF(entry);
    (void) snprintf(path, sizeof(path), "%s/journal", dir);
    ck_assert_int_eq(journal_open(&(struct journal_options){.dir = path}, NULL, NULL, &journal), 0);
    append_config(journal, 0, 1);
    VIEW_WRITE(&state, stream_state, .next_offset = 31,
               .removed = span_of("\x01\x09")); /* 1 to 10 */
    pb_append_bytes(&content, STATE_CONTENT__STREAM, buf_span(&state));
    for (uint32_t i = 0; i < content.size; i++) {
        VIEW_WRITE(&entry, entry_state, .part = i, .content = span_make(content.data + i, 1));
        append(journal, (struct journal_entry){.kind = KIND_STATE, .group = GROUP, .index = 2 + i},
               buf_span(&entry));
        buf_reset(&entry);
    }
    VIEW_WRITE(&entry, entry_remove, .offsets = span_of("\x0b\x09")); /* 11 to 20 */
    append(journal,
           (struct journal_entry){.kind = KIND_REMOVE, .group = GROUP, .index = 2 + content.size},
           buf_span(&entry));
    journal_close(&journal);
    struct findings findings = check(dir);
    ck_assert_uint_eq(findings.first, 21);
    ck_assert_uint_eq(findings.records, 10);
}
