/* chunks: files on the disk are found again after a restart, and deleted when nothing needs
 * them. */
#include "logd/chunk/chunks.h"

#include <dirent.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/rand.h"
#include "common/base/str.h"
#include "common/chunk/chunk.h"
#include "common/chunk/writer.h"
#include "common/wire/batch.h"
#include "logd/chunk/private.h"
#include "logd/chunk/waste.h"
#include "tests/lib/test.h"

static const struct uuid A = {{1}};
static const struct uuid B = {{2}};

struct node {
    const char *folder;
    struct chunks *chunks;
};

static void node_begin(struct node *self)
{
    self->folder = test_folder();
    ck_assert_int_eq(chunks_open(self->folder, NULL, &self->chunks), 0);
}

static void node_end(struct node *self)
{
    chunks_close(&self->chunks);
}

static void restart(struct node *self)
{
    chunks_close(&self->chunks);
    ck_assert_int_eq(chunks_open(self->folder, NULL, &self->chunks), 0);
}

/* Add the records [first, end) to a chunk. */
static void put(struct chunk_writer *writer, uint64_t first, uint64_t end)
{
    struct buf batch CLOSED_BY(buf_release) = {0};
    for (uint64_t i = first; i < end; i++) {
        batch_append(&batch, span_make(&i, sizeof(i)), span_make(NULL, 0), span_make(NULL, 0),
                     span_make(NULL, 0));
    }
    ck_assert_int_eq(
        chunk_writer_add(writer, first, (uint32_t) (end - first), first, buf_span(&batch)), 0);
}

/* Append a chunk with the records [first, end) of a stream. */
static void make(struct buf *out, const struct uuid *stream, uint64_t first, uint64_t end)
{
    struct chunk_options options = {.stream = *stream};
    struct chunk_writer *writer CLOSED_BY(chunk_writer_destroy) = chunk_writer_new(&options);
    put(writer, first, end);
    ck_assert_int_eq(chunk_writer_finish(writer, out), 0);
}

/* Store chunks of two streams in one file. */
static void add_two(struct node *self, uint64_t a_first, uint64_t a_end, uint64_t b_first,
                    uint64_t b_end)
{
    struct buf chunks[2] = {{0}, {0}};
    struct buf bytes CLOSED_BY(buf_release) = {0};
    make(&chunks[0], &A, a_first, a_end);
    make(&chunks[1], &B, b_first, b_end);
    ck_assert_int_eq(chunk_join(chunks, 2, &bytes), 0);
    buf_release(&chunks[0]);
    buf_release(&chunks[1]);
    ck_assert_int_eq(chunks_add(self->chunks, buf_span(&bytes), 0), 0);
}

static void add_one(struct node *self, const struct uuid *stream, uint64_t first, uint64_t end)
{
    struct buf bytes CLOSED_BY(buf_release) = {0};
    make(&bytes, stream, first, end);
    ck_assert_int_eq(chunks_add(self->chunks, buf_span(&bytes), 0), 0);
}

static unsigned count_files(const struct node *self)
{
    unsigned count = 0;
    DIR *dir = opendir(self->folder);
    ck_assert_ptr_nonnull(dir);
    for (const struct dirent *entry; (entry = readdir(dir)) != NULL;) {
        count += entry->d_name[0] != '.' ? 1 : 0;
    }
    (void) closedir(dir);
    return count;
}

/* Is this record in the chunk that is found for it? */
static bool has(const struct node *self, const struct uuid *stream, uint64_t offset)
{
    struct chunk chunk CLOSED_BY(chunk_close) = {0};
    struct buf head CLOSED_BY(buf_release) = {0};
    struct buf content CLOSED_BY(buf_release) = {0};
    struct chunk_block block;
    struct chunk_records records;
    const struct chunk_place *place = chunks_find(self->chunks, stream, offset);
    if (place == NULL || place->first > offset) {
        return false;
    }
    ck_assert_uint_ge(place->last, offset);
    ck_assert_int_eq(chunks_read(self->chunks, place, 0, 1000, &head), 0);
    ck_assert_int_eq(chunk_open(&chunk, buf_span(&head), NULL), 0);
    ck_assert(uuid_equal(&chunk.stream, stream));
    if (!chunk_find_offset(&chunk, offset, &block) || block.first > offset) {
        return false;
    }
    buf_reset(&head);
    ck_assert_int_eq(chunks_read(self->chunks, place, block.position, block.bytes, &head), 0);
    ck_assert_int_eq(chunk_read(&chunk, &block, buf_span(&head), &content, &records), 0);
    return true;
}

TEST(chunks_of_many_streams_in_one_file_are_found_after_a_restart)
{
    struct node node CLOSED_BY(node_end);
    node_begin(&node);
    add_two(&node, 1, 10, 5, 9);
    add_one(&node, &A, 10, 20);
    for (int i = 0; i < 2; i++) {
        ck_assert(has(&node, &A, 1) && has(&node, &A, 9) && has(&node, &A, 10) &&
                  has(&node, &A, 19));
        ck_assert(!has(&node, &B, 4) && has(&node, &B, 5) && has(&node, &B, 8));
        ck_assert(!has(&node, &B, 9));
        ck_assert_uint_eq(chunks_end(node.chunks, &A), 20);
        ck_assert_uint_eq(chunks_end(node.chunks, &B), 9);
        restart(&node);
    }
}

TEST(a_file_is_deleted_when_no_stream_needs_it)
{
    struct node node CLOSED_BY(node_end);
    node_begin(&node);
    add_two(&node, 1, 10, 1, 10);
    add_one(&node, &A, 10, 20);
    chunks_trim(node.chunks, &A, 10);
    ck_assert_uint_eq(count_files(&node), 2);
    ck_assert(!has(&node, &A, 9) && has(&node, &A, 10) && has(&node, &B, 9));
    chunks_trim(node.chunks, &B, UINT64_MAX);
    ck_assert_uint_eq(count_files(&node), 1);
    ck_assert_uint_eq(chunks_end(node.chunks, &B), 0);
    chunks_trim(node.chunks, &A, 19);
    ck_assert(has(&node, &A, 19));
    chunks_trim(node.chunks, &A, 20);
    ck_assert_uint_eq(count_files(&node), 0);
}

TEST(records_that_are_in_two_chunks_are_kept_once)
{
    struct node node CLOSED_BY(node_end);
    node_begin(&node);
    add_one(&node, &A, 1, 10);
    add_one(&node, &A, 1, 10);
    ck_assert_uint_eq(count_files(&node), 1);
    add_one(&node, &A, 10, 20);
    add_one(&node, &A, 1, 20);
    ck_assert_uint_eq(count_files(&node), 1);
    add_one(&node, &A, 5, 8); /* the newer file counts */
    ck_assert_uint_eq(count_files(&node), 2);
    add_one(&node, &A, 15, 30);
    ck_assert_uint_eq(count_files(&node), 3);
    restart(&node);
    ck_assert_uint_eq(chunks_find(node.chunks, &A, 6)->first, 5);
    ck_assert_uint_eq(chunks_find(node.chunks, &A, 8)->first, 8);
    for (uint64_t offset = 1; offset < 30; offset++) {
        ck_assert(has(&node, &A, offset));
    }
}

/* Chunks with random ranges; a plain table says which records there must be. */
TEST(every_stored_record_is_found_whatever_the_order_of_the_chunks)
{
    struct node node CLOSED_BY(node_end);
    struct prng random;
    bool is_stored[64] = {false};
    uint64_t first_offset = 1;
    prng_init(&random, 11);
    node_begin(&node);
    for (int round = 0; round < 150; round++) {
        uint64_t first = first_offset + prng_below(&random, 50 - first_offset);
        uint64_t end = first + 1 + prng_below(&random, 12);
        add_one(&node, &A, first, end);
        memset(&is_stored[first], true, end - first);
        if (prng_below(&random, 8) == 0 && first_offset < 40) {
            first_offset += prng_below(&random, 5);
            chunks_trim(node.chunks, &A, first_offset);
        }
        if (prng_below(&random, 8) == 0) {
            restart(&node);
        }
        for (uint64_t offset = first_offset; offset < 64; offset++) {
            ck_assert(has(&node, &A, offset) == is_stored[offset]);
        }
    }
}

/* The journal must keep the records that were left out. */
TEST(a_chunk_does_not_count_for_records_that_it_lacks)
{
    struct node node CLOSED_BY(node_end);
    struct chunk_options options = {.stream = A};
    struct chunk_writer *writer CLOSED_BY(chunk_writer_destroy) = chunk_writer_new(&options);
    struct buf bytes CLOSED_BY(buf_release) = {0};
    node_begin(&node);
    put(writer, 1, 10);
    put(writer, 15, 20);
    ck_assert_int_eq(chunk_writer_finish(writer, &bytes), 0);
    ck_assert_int_eq(chunks_add(node.chunks, buf_span(&bytes), 0), 0);
    ck_assert_uint_eq(chunks_covered(node.chunks, &A, 1), 10);
    ck_assert_uint_eq(chunks_covered(node.chunks, &A, 15), 20);
}

TEST(a_damaged_file_is_kept_and_the_others_are_used)
{
    struct node node CLOSED_BY(node_end);
    char path[600];
    node_begin(&node);
    (void) snprintf(path, sizeof(path), "%s/0000000000000007-damaged.rgc", node.folder);
    int fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    ck_assert_int_eq(write(fd, "RAILCHK1 and more", 17), 17);
    (void) close(fd);
    add_one(&node, &A, 1, 10);
    restart(&node);
    ck_assert(has(&node, &A, 9));
    add_one(&node, &A, 10, 11); /* its number is higher than 7 */
    restart(&node);
    ck_assert(has(&node, &A, 10));
    ck_assert_uint_eq(count_files(&node), 3);
}

/* --- removed records --- */

static void remove_and_measure(struct node *self, struct offset_set *removed, uint64_t first,
                               uint64_t last)
{
    struct waste_stream stream = {.id = &A, .removed = removed, .first_offset = 1, .below = 1000};
    offset_set_add(removed, first, last);
    ck_assert(waste_measure(self->chunks, &stream, UINT64_MAX, &(struct waste_walk){0}));
}

static void note_rest(void *ud, const struct uuid *stream, const struct chunk_rest *rest)
{
    (void) stream;
    *(struct chunk_rest *) ud = *rest;
}

/* Otherwise one busy table makes a node look at a million chunks each second. */
TEST(all_chunks_are_searched_for_waste_only_if_a_file_has_enough)
{
    struct node node CLOSED_BY(node_end);
    struct offset_set removed CLOSED_BY(offset_set_release) = {0};
    struct chunk_rest rest = {0};
    node_begin(&node);
    add_one(&node, &A, 1, 101);
    add_one(&node, &A, 101, 201);
    add_two(&node, 201, 301, 1, 51);
    remove_and_measure(&node, &removed, 201, 230);
    ck_assert(!node.chunks->has_waste);
    chunks_trim(node.chunks, &B, UINT64_MAX);
    ck_assert(!waste_find(node.chunks, UINT64_MAX, false, note_rest, &rest));
    ck_assert_uint_eq(rest.first, 201);
    remove_and_measure(&node, &removed, 140, 199);
    ck_assert(!waste_find(node.chunks, UINT64_MAX, false, note_rest, &rest));
    ck_assert(rest.first == 101 && rest.end == 301);
}

/* --- a node with many files --- */

enum { MANY = 1500 };

static ssize_t count_read(void *ud, int fd, void *data, size_t size, uint64_t position)
{
    *(unsigned *) ud += position == 0;
    return pread(fd, data, size, (off_t) position);
}

/* Returns how many files the start has read. */
static unsigned restart_counting(struct node *self)
{
    static unsigned reads;
    static const struct fs_ops ops = {.ud = &reads, .pread = count_read};
    chunks_close(&self->chunks);
    reads = 0;
    ck_assert_int_eq(chunks_open(self->folder, &ops, &self->chunks), 0);
    return reads;
}

/* File n has record n. */
static void begin_with_many(struct node *self)
{
    *self = (struct node){.folder = test_folder()};
    for (unsigned i = 1; i <= MANY; i++) {
        LOCAL_BUF(bytes);
        make(&bytes, &A, i, i + 1);
        LOCAL_FD(fd, creat(STR_FORMAT(4096, "%s/%016x-0.rgc", self->folder, i), 0600));
        ck_assert_int_eq(write(fd, bytes.data, bytes.size), (ssize_t) bytes.size);
    }
    ck_assert_uint_eq(restart_counting(self), MANY);
}

static void in_folder(const struct node *self, const char *command)
{
    ck_assert_msg(system(STR_FORMAT(4096, "cd '%s' && %s", self->folder, command)) == 0, "%s",
                  command);
}

static uint64_t all_is_stored(void *ud, const struct uuid *stream)
{
    (void) ud, (void) stream;
    return UINT64_MAX;
}

TEST(a_start_with_many_files_opens_none)
{
    struct node node CLOSED_BY(node_end);
    struct chunk_part *parts;
    begin_with_many(&node);
    add_two(&node, MANY + 1, MANY + 5, 1, 10);
    chunks_trim(node.chunks, &A, 250); /* shrinks the first page */
    ck_assert_uint_eq(chunks_find_stored(node.chunks, all_is_stored, NULL, "", 1, &parts), 1);
    chunks_evict(node.chunks, parts, 1);
    mem_free(parts);
    uint64_t bytes = chunks_disk_bytes(node.chunks);
    ck_assert_uint_eq(restart_counting(&node), 0);
    ck_assert_uint_eq(chunks_disk_bytes(node.chunks), bytes);
    ck_assert_uint_eq(chunks_covered(node.chunks, &A, 250), MANY + 5);
    ck_assert(chunks_is_evicted(node.chunks, &A, 250) && !has(&node, &A, 249));
    ck_assert(has(&node, &A, 251) && has(&node, &A, MANY + 4) && has(&node, &B, 9));
    chunks_trim(node.chunks, &A, UINT64_MAX);
    chunks_trim(node.chunks, &B, UINT64_MAX);
    in_folder(&node, "test -z \"$(find . -type f)\"");
}

TEST(the_files_count_where_the_index_is_damaged_or_outdated)
{
    struct node node CLOSED_BY(node_end);
    begin_with_many(&node);
    in_folder(&node, "rm .index/1 && truncate -s -1 .index/2 && rm *0010-0.rgc && "
                     "printf x | dd of=.index/3 bs=1 seek=50 conv=notrunc status=none && "
                     "truncate -s 160 *0020-0.rgc");
    ck_assert_uint_eq(restart_counting(&node), 256 + 1 + 256);
    ck_assert_uint_eq(restart_counting(&node), 0);
    ck_assert_uint_eq(chunks_covered(node.chunks, &A, 1), 0x10);
    ck_assert_uint_eq(chunks_covered(node.chunks, &A, 0x11), MANY + 1);
    ck_assert(chunks_is_evicted(node.chunks, &A, 0x20) && has(&node, &A, 0x300));
}

TEST(many_files_are_checked_for_evictions_in_portions)
{
    struct node node CLOSED_BY(node_end);
    begin_with_many(&node);
    ck_assert_uint_eq(restart_counting(&node), 0);
    uint64_t bytes = chunks_disk_bytes(node.chunks);
    in_folder(&node, "rm *0010-0.rgc && truncate -s 160 *0500-0.rgc");
    ck_assert(!chunks_check_evicted(node.chunks, &A, MANY / 2));
    ck_assert_uint_eq(chunks_disk_bytes(node.chunks), bytes);
    ck_assert(chunks_check_evicted(node.chunks, &A, MANY / 2));
    ck_assert_uint_lt(chunks_disk_bytes(node.chunks), bytes);
}

static uint64_t stores_all_but_one(void *ud, const struct uuid *stream)
{
    (void) ud, (void) stream;
    return 5000;
}

static void count_rest(void *ud, const struct uuid *stream, const struct chunk_rest *rest)
{
    (void) stream, (void) rest;
    ++*(unsigned *) ud;
}

TEST_WITH(node, a_file_that_waits_for_eviction_counts_no_more_than_its_size)
{
    unsigned rests = 0;
    add_two(node, 1, 5001, 1, 2);
    chunks_set_crowded(node->chunks, true);
    chunks_find_rests(node->chunks, stores_all_but_one, count_rest, &rests);
    ck_assert_uint_eq(rests, 1);
    ck_assert_uint_le(chunks_local_bytes(node->chunks, &A), chunks_disk_bytes(node->chunks));
    ck_assert_uint_gt(chunks_local_bytes(node->chunks, &A), chunks_disk_bytes(node->chunks) / 2);
}

/* --- offsets that get other records --- */

static int disown(struct node *self, uint64_t from)
{
    int error;
    while ((error = chunks_disown(self->chunks, &A, from)) == ERR_AGAIN) {
    }
    return error;
}

TEST(a_start_finds_no_disowned_chunk_in_a_shared_file_or_its_index)
{
    struct node node CLOSED_BY(node_end);
    begin_with_many(&node);
    chunks_trim(node.chunks, &A, 5);
    add_two(&node, MANY + 1, MANY + 5, 1, 10);
    add_two(&node, MANY + 1, MANY + 9, 10, 20); /* hides the one before */
    ck_assert_int_eq(disown(&node, MANY + 1), 0);
    restart(&node);
    ck_assert_uint_eq(chunks_end(node.chunks, &A), MANY + 1);
    ck_assert(has(&node, &A, MANY) && has(&node, &B, 1) && has(&node, &B, 19));
}

TEST_WITH(node, chunks_that_were_trimmed_are_disowned_too)
{
    add_two(node, 1, 10, 1, 10);
    chunks_trim(node->chunks, &A, UINT64_MAX);
    ck_assert_int_eq(disown(node, 0), 0);
    add_one(node, &A, 1, 3);
    restart(node);
    ck_assert_uint_eq(chunks_end(node->chunks, &A), 3);
    ck_assert(has(node, &A, 2) && has(node, &B, 9));
}

TEST_WITH(node, disowning_keeps_the_earlier_records_of_a_chunk)
{
    struct chunk_part *parts;
    add_one(node, &A, 1, 100);
    ck_assert_uint_eq(chunks_find_stored(node->chunks, all_is_stored, NULL, "", 1, &parts), 1);
    chunks_evict(node->chunks, parts, 1);
    mem_free(parts);
    add_two(node, 20, 100, 1, 10);
    add_one(node, &A, 40, 100);
    ck_assert_int_eq(disown(node, 50), 0);
    restart(node);
    ck_assert_uint_eq(chunks_covered(node->chunks, &A, 1), 50);
    ck_assert_uint_eq(chunks_end(node->chunks, &A), 50);
    ck_assert(chunks_is_evicted(node->chunks, &A, 19));
    ck_assert(has(node, &A, 20) && has(node, &A, 49) && has(node, &B, 9));
}

TEST(many_files_are_deleted_in_steps_and_disowning_waits_for_them)
{
    struct node node;
    struct chores chores;
    node_begin(&node);
    chores_init(&chores);
    node.chunks->chores = &chores;
    for (uint64_t i = 1; i <= 70; i++) {
        add_one(&node, &A, i, i + 1);
    }
    chunks_trim(node.chunks, &A, 71);
    uint64_t files = chunks_files(node.chunks);
    ck_assert(files > 1 && chunks_disk_bytes(node.chunks) == 0);
    chores_step(&chores);
    ck_assert_uint_eq(chunks_files(node.chunks), files - 1);
    while (chunks_disown(node.chunks, &A, 1) == ERR_AGAIN) {
    }
    ck_assert_uint_eq(chunks_files(node.chunks), 0);
    restart(&node);
    ck_assert(!chores_are_waiting(&chores) && chunks_end(node.chunks, &A) == 0);
    node_end(&node);
}
