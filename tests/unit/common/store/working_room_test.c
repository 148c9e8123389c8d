/* A model of a disk that a producer fills with jobs. Workers then move each job up to three times,
 * as a delayed message is moved, while the producer keeps trying. Files are released oldest first,
 * and never the one that is being written. */
#include "common/store/working_room.h"

#include <inttypes.h>

#include "common/base/hash.h"

#include "tests/lib/test.h"

enum { MIB = 1 << 20, FILES_MAX = 4096 };

struct disk {
    struct journal_options options;
    uint64_t free_bytes;
    uint64_t jobs[FILES_MAX]; /* bytes of the jobs in each file */
    size_t oldest;
    size_t current;
    uint64_t room; /* of the current file */
    bool has_next;
    uint64_t sealed; /* bytes of jobs that were copied out of the journal */
};

static void prepare_next(struct disk *self)
{
    uint64_t file = self->options.file_bytes;
    if (!self->has_next && self->room <= file - file / 8 &&
        self->free_bytes >= self->options.disk_free_min + file) {
        self->free_bytes -= file;
        self->has_next = true;
    }
}

static bool is_full(const struct disk *self)
{
    uint64_t file = self->options.file_bytes;
    return self->free_bytes < self->options.disk_free_min + self->options.working_bytes ||
           (!self->has_next && self->room <= file - file / 8);
}

static bool try_write(struct disk *self, uint64_t bytes, bool is_move)
{
    uint64_t file = self->options.file_bytes;
    uint64_t room = self->room + (self->has_next ? file : 0);
    if (is_full(self) && !(is_move && working_room_takes(room, file, bytes))) {
        return false;
    }
    ck_assert_msg(bytes <= self->room || self->has_next, "the reserve file would be used");
    if (bytes > self->room) {
        ck_assert_uint_lt(++self->current, FILES_MAX);
        self->room = file;
        self->has_next = false;
    }
    self->room -= bytes;
    self->jobs[self->current] += is_move ? 0 : bytes;
    prepare_next(self);
    return true;
}

/* As the sealer of a full disk: it copies old jobs only if that frees at least one file. */
static void release_files(struct disk *self)
{
    uint64_t file = self->options.file_bytes;
    uint64_t live = 0;
    for (size_t i = self->oldest; i < self->current; i++) {
        live += self->jobs[i];
    }
    while (self->oldest < self->current && live + file <= (self->current - self->oldest) * file) {
        uint64_t copied = self->jobs[self->oldest++];
        live -= copied;
        self->sealed += copied;
        self->free_bytes += file - copied;
    }
    prepare_next(self);
}

/* The newest jobs are finished first: then the oldest files stay in use for longest. */
static void finish_job(struct disk *self, uint64_t bytes)
{
    for (size_t i = self->current + 1; i > self->oldest; i--) {
        if (self->jobs[i - 1] != 0) {
            self->jobs[i - 1] -= bytes;
            return;
        }
    }
    self->sealed -= bytes;
    self->free_bytes += bytes;
}

static bool drains(uint64_t seed, bool has_working_room)
{
    static struct disk disk;
    uint64_t file = (uint64_t) MIB << (3 + hash_bytes(span_of("file"), seed) % 4);
    uint64_t total = file * (8 + hash_bytes(span_of("disk"), seed) % 24);
    uint64_t job = file / (16 + hash_bytes(span_of("job"), seed) % 200);
    uint64_t hops = 1 + hash_bytes(span_of("hops"), seed) % 3;
    disk = (struct disk){
        .options = {.file_bytes = file, .reserve_bytes = file, .disk_free_min = 8 * MIB},
        .free_bytes = total - 2 * file,
        .room = file};
    disk.options.working_bytes = has_working_room ? working_room_bytes(&disk.options, total) : 0;
    uint64_t count = 0;
    while (try_write(&disk, job, false)) {
        count++;
    }
    ck_assert_uint_ge(count * job, 2 * file); /* the disk is still of use */
    uint64_t left = count;
    for (uint64_t done = 0; done < 3 * count && left != 0; done++) {
        for (uint64_t hop = 0; hop < hops; hop++) {
            if (!try_write(&disk, job, true)) {
                return false;
            }
            release_files(&disk);
        }
        finish_job(&disk, job);
        left--;
        while (done < count && try_write(&disk, job, false)) {
            left++;
        }
    }
    return true;
}

TEST(moves_drain_a_full_disk_although_a_producer_takes_all_room_that_it_gets)
{
    for (uint64_t i = 0; i < 300; i++) {
        ck_assert_msg(drains(test_seed() + i, true), "run %" PRIu64 " has jammed", i);
    }
}

TEST(a_full_disk_without_working_room_jams)
{
    unsigned jammed = 0;
    for (uint64_t i = 0; i < 300; i++) {
        jammed += !drains(test_seed() + i, false);
    }
    ck_assert_uint_gt(jammed, 0);
}

TEST(a_small_disk_gets_less_working_room)
{
    const struct journal_options options = {
        .file_bytes = 64 * MIB, .reserve_bytes = 64 * MIB, .disk_free_min = 16 * MIB};
    ck_assert_uint_eq(working_room_bytes(&options, 256 * MIB), 0);
    ck_assert_uint_eq(working_room_bytes(&options, 300 * MIB), 20 * MIB);
    ck_assert_uint_eq(working_room_bytes(&options, 1024 * MIB), 144 * MIB);
}
