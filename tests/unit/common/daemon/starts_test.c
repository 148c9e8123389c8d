/* starts: old copies are found, and nothing else is taken for one. */
#include "common/daemon/starts.h"

#include <string.h>

#include "common/base/err.h"
#include "common/base/rand.h"

#include "tests/lib/test.h"

enum { NODE = 3, RUNS = 2000, STEPS = 60, PEERS = 2, WRITES_MAX = 2 * STEPS };

/* A list of node 3 whose starts have these IDs, and have each written 10 bytes. */
static struct starts list_of(const char *ids)
{
    struct starts list = {.node = NODE, .disk = {{1}}};
    for (size_t i = 0; ids[i] != '\0'; i++) {
        starts_begin(&list, (uint64_t) ids[i], 10 * i, 1000 + i);
        ck_assert(starts_reach(&list, 10 * (i + 1)));
    }
    return list;
}

TEST(a_directory_is_old_if_it_lacks_a_start_or_has_reached_less)
{
    struct starts told = list_of("ab");
    struct starts own = list_of("abc");
    ck_assert(!starts_is_old(&own, &told));
    own.items[1].reached--;
    ck_assert(starts_is_old(&own, &told));
    own = list_of("a");
    ck_assert(starts_is_old(&own, &told));
    own = list_of("axyz"); /* it has written more since */
    ck_assert(starts_is_old(&own, &told));
    own = list_of(""); /* the copy is from before there were lists */
    ck_assert(starts_is_old(&own, &told));
    own.disk.bytes[0]++;
    ck_assert(!starts_is_old(&own, &told));
}

TEST(a_peer_that_was_away_for_more_starts_than_a_list_has_is_no_witness)
{
    struct starts told = list_of("ab");
    struct starts own = told;
    for (uint64_t i = 0; i < STARTS_MAX; i++) {
        starts_begin(&own, 1000 + i, 20, 0);
    }
    ck_assert_uint_eq(own.count, STARTS_MAX);
    ck_assert_uint_eq(own.items[0].number, 3);
    ck_assert(!starts_is_old(&own, &told));
}

TEST(an_old_copy_does_not_replace_the_list_that_shows_it)
{
    struct starts_seen seen CLOSED_BY(starts_release) = {0};
    struct starts original = list_of("ab");
    struct starts copy = list_of("ax");
    ck_assert_int_eq(starts_meet(&seen, &original), STARTS_BEGUN);
    ck_assert_int_eq(starts_meet(&seen, &copy), STARTS_OLD);
    ck_assert_int_eq(starts_meet(&seen, &copy), STARTS_OLD);
    ck_assert_int_eq(starts_meet(&seen, &original), STARTS_KNOWN);
}

TEST(a_position_that_has_overtaken_the_list_makes_no_old_copy)
{
    struct starts_seen seen CLOSED_BY(starts_release) = {0};
    struct starts earlier = list_of("ab");
    struct starts later = earlier;
    ck_assert(starts_reach(&later, 99));
    ck_assert_int_eq(starts_hear(&seen, &later), STARTS_BEGUN);
    ck_assert_int_eq(starts_meet(&seen, &earlier), STARTS_KNOWN);
    ck_assert_int_eq(starts_hear(&seen, &earlier), STARTS_KNOWN);
    ck_assert_uint_eq(seen.items[0].items[1].reached, 99);
}

TEST(two_histories_of_a_disk_are_a_conflict_for_each_holder_once)
{
    struct starts_seen one CLOSED_BY(starts_release) = {0};
    struct starts_seen other CLOSED_BY(starts_release) = {0};
    struct starts_seen newcomer CLOSED_BY(starts_release) = {0};
    struct starts original = list_of("ab");
    struct starts copy = list_of("ax");
    ck_assert_int_eq(starts_meet(&one, &original), STARTS_BEGUN);
    ck_assert_int_eq(starts_meet(&other, &copy), STARTS_BEGUN);
    ck_assert_int_eq(starts_hear(&one, &other.items[0]), STARTS_CONFLICT);
    ck_assert_int_eq(starts_hear(&other, &one.items[0]), STARTS_CONFLICT);
    ck_assert_int_eq(starts_hear(&one, &other.items[0]), STARTS_KNOWN);
    ck_assert_int_eq(starts_meet(&other, &copy), STARTS_OLD);
    ck_assert(starts_is_old(&copy, &other.items[0]));
    /* a node that has followed neither history stops nothing */
    ck_assert_int_eq(starts_hear(&newcomer, &one.items[0]), STARTS_BEGUN);
    ck_assert_int_eq(starts_hear(&newcomer, &other.items[0]), STARTS_KNOWN);
}

TEST(of_a_node_with_many_disks_those_are_kept_that_were_started_last)
{
    struct starts_seen seen CLOSED_BY(starts_release) = {0};
    struct starts list = list_of("a");
    for (uint8_t disk = 1; disk <= 2 * STARTS_DISKS_MAX; disk++) {
        list.disk.bytes[0] = disk;
        list.began_us = disk;
        ck_assert_int_eq(starts_hear(&seen, &list), STARTS_BEGUN);
    }
    ck_assert_uint_eq(seen.count, STARTS_DISKS_MAX);
    list.disk.bytes[0] = 1;
    list.began_us = 1;
    ck_assert_int_eq(starts_hear(&seen, &list), STARTS_KNOWN);
    ck_assert_ptr_null(starts_find(&seen, NODE, &list.disk));
    ck_assert_int_eq(starts_meet(&seen, &list), STARTS_BEGUN); /* its clock is wrong */
    starts_forget(&seen, starts_find(&seen, NODE, &list.disk));
    ck_assert_uint_eq(seen.count, STARTS_DISKS_MAX - 1);
}

TEST(a_file_with_lists_is_read_as_it_was_written_or_not_at_all)
{
    struct buf file CLOSED_BY(buf_release) = {0};
    struct buf again CLOSED_BY(buf_release) = {0};
    struct starts lists[] = {list_of("abc"), list_of("x")};
    struct starts_seen read;
    struct starts one;
    lists[1].is_contradicted = true;
    starts_write_file(lists, 2, &file);
    ck_assert_int_eq(starts_read_file(buf_span(&file), &read), 0);
    ck_assert(read.count == 2 && read.items[1].is_contradicted && read.items[0].count == 3);
    starts_write_file(read.items, read.count, &again);
    ck_assert(span_equal(buf_span(&file), buf_span(&again)));
    starts_release(&read);
    for (size_t at = 0; at < file.size; at++) {
        ck_assert_int_eq(starts_read_file(span_make(file.data, at), &read), ERR_BAD_FORMAT);
        file.data[at] ^= 4;
        ck_assert_int_eq(starts_read_file(buf_span(&file), &read), ERR_BAD_FORMAT);
        file.data[at] ^= 4;
    }
    lists[0].items[1].number = 7;
    buf_reset(&again);
    starts_write(&lists[0], &again);
    ck_assert_int_eq(starts_read(buf_span(&again), &one), ERR_BAD_FORMAT);
}

/* --- random lives of one node and its peers --- */

/* All that a directory has ever done, as unique numbers. Only the checks know it. */
struct truth {
    uint64_t events[WRITES_MAX];
    size_t count;
};

struct directory {
    struct starts saved; /* as of the last start */
    uint64_t position;
    struct truth truth;
};

struct peer {
    struct starts_seen seen;
    struct buf file;        /* what a power failure leaves of `seen` */
    struct truth known[2];  /* what `seen` stands for, of each of the two disks */
    struct truth stored[2]; /* ... and the file */
};

struct world {
    struct prng prng;
    uint64_t unique;
    struct directory disks[2];
    unsigned mounted;
    struct directory snapshot;
    bool has_snapshot, is_running, was_restored;
    struct peer peers[PEERS];
    unsigned found;
};

static bool begins_with(const struct truth *all, const struct truth *part)
{
    return part->count <= all->count &&
           memcmp(all->events, part->events, part->count * sizeof(part->events[0])) == 0;
}

static void world_meet(struct world *self, struct peer *peer)
{
    const struct directory *here = &self->disks[self->mounted];
    struct starts own = here->saved;
    (void) starts_reach(&own, here->position);
    const struct starts *told = starts_find(&peer->seen, NODE, &own.disk);
    bool knows_it = told != NULL && starts_is_old(&own, told);
    bool is_old = starts_meet(&peer->seen, &own) == STARTS_OLD;
    ck_assert(is_old == knows_it); /* both sides come to the same verdict */
    ck_assert(!is_old || self->was_restored);
    ck_assert(is_old || begins_with(&here->truth, &peer->known[self->mounted]));
    if (!is_old) {
        peer->known[self->mounted] = here->truth;
    }
    self->found += is_old;
}

static void world_pass_on(struct world *self, const struct peer *from, struct peer *to)
{
    for (size_t i = 0; i < from->seen.count; i++) {
        const struct starts *list = &from->seen.items[i];
        const struct starts *kept = starts_find(&to->seen, NODE, &list->disk);
        const struct truth *told = &from->known[list->disk.bytes[0]];
        struct truth *known = &to->known[list->disk.bytes[0]];
        bool is_settled = kept != NULL && kept->is_contradicted;
        enum starts_news news = starts_hear(&to->seen, list);
        bool differ = !begins_with(told, known) && !begins_with(known, told);
        ck_assert(is_settled || differ == (news == STARTS_CONFLICT));
        ck_assert(!differ || self->was_restored);
        *known = news == STARTS_BEGUN || news == STARTS_FURTHER ? *told : *known;
    }
}

static void world_step(struct world *self, bool may_restore)
{
    struct directory *here = &self->disks[self->mounted];
    struct peer *peer = &self->peers[prng_below(&self->prng, PEERS)];
    uint64_t step = prng_below(&self->prng, 16);
    if (step < 3 && !self->is_running) {
        starts_begin(&here->saved, ++self->unique, here->position, 0);
        here->truth.events[here->truth.count++] = self->unique;
        self->is_running = true;
    } else if (step < 5 && self->is_running) {
        here->position++;
        here->truth.events[here->truth.count++] = ++self->unique;
    } else if (step < 8 && self->is_running) {
        world_meet(self, peer);
    } else if (step == 8 || step == 9) {
        self->is_running = false;
    } else if (step == 10 && self->mounted == 0) {
        self->snapshot = *here;
        self->has_snapshot = true;
    } else if (step == 11 && may_restore && self->has_snapshot && !self->is_running) {
        self->disks[0] = self->snapshot;
        self->was_restored = true;
    } else if (step == 12 && !self->is_running) {
        self->mounted = 1 - self->mounted;
    } else if (step == 13) {
        world_pass_on(self, &self->peers[peer == self->peers], peer);
    } else if (step == 14) {
        starts_write_file(peer->seen.items, peer->seen.count, &peer->file);
        memcpy(peer->stored, peer->known, sizeof(peer->known));
    } else if (step == 15 && peer->file.size != 0) { /* the peer loses power */
        starts_release(&peer->seen);
        ck_assert_int_eq(starts_read_file(buf_span(&peer->file), &peer->seen), 0);
        memcpy(peer->known, peer->stored, sizeof(peer->known));
    }
}

/* Returns in how many runs an old copy was found. */
static unsigned run_worlds(bool may_restore)
{
    static struct world world;
    unsigned found = 0;
    for (uint64_t seed = 1; seed <= RUNS; seed++) {
        memset(&world, 0, sizeof(world));
        prng_init(&world.prng, seed);
        world.disks[0].saved.node = world.disks[1].saved.node = NODE;
        world.disks[1].saved.disk.bytes[0] = 1;
        for (unsigned i = 0; i < STEPS; i++) {
            world_step(&world, may_restore);
        }
        found += world.found != 0;
        for (unsigned i = 0; i < PEERS; i++) {
            starts_release(&world.peers[i].seen);
            buf_release(&world.peers[i].file);
        }
    }
    return found;
}

TEST(power_failures_and_disks_that_are_not_mounted_make_no_old_copy)
{
    ck_assert_uint_eq(run_worlds(false), 0);
}

TEST(a_peer_that_has_seen_more_finds_every_old_copy)
{
    ck_assert_uint_ge(run_worlds(true), 100);
}
