/* Tests of adminctl/compare, with replicas that are only numbers. */
#include "adminctl/stream/compare.h"

#include <inttypes.h>
#include <stdio.h>

#include "common/base/buf.h"
#include "tests/lib/test.h"

enum { REPLICAS = 3, LAST = 100, END = LAST + 1 };

struct replica {
    uint64_t first; /* the oldest record that is kept */
    uint64_t end;
    uint64_t grows;         /* records that come during each wait */
    uint64_t odd;           /* the first record that differs; 0: none */
    uint64_t damaged_first; /* [damaged_first, damaged_end) cannot be read */
    uint64_t damaged_end;
    uint64_t stored_end; /* records below it are only in the object store */
    uint64_t gone;       /* this record is removed once `end` has reached `gone_at` */
    uint64_t gone_at;
    bool is_down;
    bool is_unusable;
};

struct world {
    struct replica replicas[REPLICAS]; /* of the nodes 1, 2 and 3; node 1 leads */
    /* number of records that the leader removes at each question */
    uint64_t removes;
    struct buf found;
};

static int on_ask(void *ud, uint32_t node, uint64_t first, uint64_t before,
                  struct compare_part *ret_part)
{
    struct world *world = ud;
    struct replica *self = &world->replicas[node - 1];
    if (world->removes != 0) { /* the leader is the first to remove records */
        self->first = node == 1 ? self->first + world->removes : world->replicas[0].first;
    }
    uint64_t at = first > self->first ? first : self->first;
    before = before < self->end ? before : self->end;
    *ret_part = (struct compare_part){
        .first = at, .is_unusable = self->is_unusable, .applied_index = self->end};
    if (at < self->stored_end) {
        ret_part->next = self->stored_end < before ? self->stored_end : before;
        return 0;
    }
    ret_part->is_damaged = at >= self->damaged_first && at < self->damaged_end;
    /* replicas read parts of different sizes, and stop before damaged records */
    for (uint64_t size = 0; size < 5 + 3 * node && at < before; size++, at++) {
        if ((at >= self->damaged_first && at < self->damaged_end) != ret_part->is_damaged) {
            break;
        }
        if (at == self->gone && self->end >= self->gone_at) {
            ret_part->removed = (uint32_t) at + 1;
            continue;
        }
        uint64_t value = self->odd != 0 && at >= self->odd ? at + 1 : at;
        ret_part->checksum = ret_part->checksum * 31 + (uint32_t) value;
    }
    ret_part->next = at;
    return self->is_down;
}

static void on_wait(void *ud)
{
    struct world *world = ud;
    for (size_t i = 0; i < REPLICAS; i++) {
        world->replicas[i].end += world->replicas[i].grows;
    }
}

static void on_found(void *ud, uint32_t node, enum compare_state state, uint64_t first,
                     uint64_t last)
{
    static const char *const words[] = {"ok", "behind", "down", "damaged", "different"};
    struct world *world = ud;
    buf_printf(&world->found, "%" PRIu32 " %s %" PRIu64 "-%" PRIu64 "\n", node, words[state], first,
               last);
}

static void on_progress(void *ud, uint64_t next)
{
    (void) ud;
    ck_assert_uint_gt(next, 0);
}

static void world_begin(struct world *self)
{
    *self = (struct world){0};
    for (size_t i = 0; i < REPLICAS; i++) {
        self->replicas[i] = (struct replica){.first = 1, .end = END};
    }
}

static void world_end(struct world *self)
{
    buf_release(&self->found);
}

/* Compare the first `count` replicas, and check what is found. */
static void expect(struct world *self, size_t count, const char *found)
{
    static const uint32_t nodes[REPLICAS] = {1, 2, 3};
    const struct compare_events events = {on_ask, on_wait, on_found, on_progress, self};
    buf_reset(&self->found);
    ck_assert_int_eq(compare_replicas(&events, nodes, count, 1, END), 0);
    ck_assert_str_eq(buf_text(&self->found), found);
}

TEST_WITH(world, equal_replicas_are_ok)
{
    expect(world, 3, "1 ok 1-100\n2 ok 1-100\n3 ok 1-100\n");
    expect(world, 1, "1 ok 1-100\n");
}

TEST_WITH(world, sets_of_removed_offsets_differ_only_if_they_stay_so)
{
    for (size_t i = 0; i < REPLICAS; i++) {
        world->replicas[i].gone = 40;
        world->replicas[i].gone_at = END + 5;
    }
    world->replicas[0].end = END + 5;
    expect(world, 3, "2 behind 40-100\n3 behind 40-100\n1 ok 1-100\n");
    world->replicas[1].grows = world->replicas[2].grows = 1;
    expect(world, 3, "1 ok 1-100\n2 ok 1-100\n3 ok 1-100\n");
    world->replicas[2].gone = 0;
    world->replicas[1].odd = 39;
    expect(world, 3, "3 different 40-100\n2 different 39-100\n1 ok 1-100\n");
}

TEST_WITH(world, the_first_record_that_differs_is_named)
{
    for (uint64_t odd = 1; odd <= LAST; odd++) {
        char found[100];
        world->replicas[1].odd = odd;
        (void) snprintf(found, sizeof(found),
                        "2 different %" PRIu64 "-100\n1 ok 1-100\n3 ok 1-100\n", odd);
        expect(world, 3, found);
    }
}

TEST_WITH(world, records_that_a_replica_has_left_to_the_store_are_no_difference)
{
    world->replicas[0].stored_end = 60;
    world->replicas[1].stored_end = 30;
    expect(world, 3, "1 ok 1-100\n2 ok 1-100\n3 ok 1-100\n");
    world->replicas[2].odd = 40;
    expect(world, 3, "3 different 40-100\n1 ok 1-100\n2 ok 1-100\n");
}

TEST_WITH(world, the_majority_is_right_even_against_the_leader)
{
    world->replicas[0].odd = 40;
    expect(world, 3, "1 different 40-100\n2 ok 1-100\n3 ok 1-100\n");
    expect(world, 2, "2 different 40-100\n1 ok 1-100\n"); /* there is no majority */
}

TEST_WITH(world, damaged_records_are_named_and_all_others_compared)
{
    world->replicas[1].damaged_first = 20;
    world->replicas[1].damaged_end = 50;
    world->replicas[2].odd = 70;
    expect(world, 3, "2 damaged 20-49\n3 different 70-100\n1 ok 1-100\n");
    world->replicas[1].damaged_end = END;
    expect(world, 3, "3 different 70-100\n1 ok 1-100\n2 damaged 20-100\n");
    world->replicas[0].damaged_first = 1;
    world->replicas[0].damaged_end = 3;
    expect(world, 1, "1 damaged 1-2\n");
}

TEST_WITH(world, a_replica_that_catches_up_is_not_different)
{
    world->replicas[2].end = 30;
    world->replicas[2].grows = 3;
    expect(world, 3, "1 ok 1-100\n2 ok 1-100\n3 ok 1-100\n");
    world->replicas[2].end = 30;
    world->replicas[2].grows = 0;
    expect(world, 3, "3 behind 30-100\n1 ok 1-100\n2 ok 1-100\n");
}

TEST_WITH(world, records_that_are_removed_meanwhile_are_no_difference)
{
    world->removes = 2;
    expect(world, 3, "1 ok 1-100\n2 ok 1-100\n3 ok 1-100\n");
    ck_assert_uint_gt(world->replicas[0].first, 1);
}

TEST_WITH(world, records_that_only_one_replica_lacks_are_a_difference)
{
    world->replicas[2].first = 5;
    expect(world, 3, "3 different 1-100\n1 ok 1-100\n2 ok 1-100\n");
}

TEST_WITH(world, nodes_that_are_down_are_named)
{
    world->replicas[0].is_down = true;
    expect(world, 3, "1 down 1-100\n2 ok 1-100\n3 ok 1-100\n");
    world->replicas[1].is_down = world->replicas[2].is_down = true;
    expect(world, 3, "1 down 1-100\n2 down 1-100\n3 down 1-100\n");
}

TEST_WITH(world, a_replica_that_is_not_in_use_is_damaged)
{
    world->replicas[1].is_unusable = true;
    expect(world, 3, "1 ok 1-100\n2 damaged 1-100\n3 ok 1-100\n");
    world->replicas[1].end = 30;
    expect(world, 3, "2 damaged 30-100\n1 ok 1-100\n3 ok 1-100\n");
}
