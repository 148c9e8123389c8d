/* chore: the order of steps, and when discarded things are freed. */
#include "common/base/chore.h"

#include "common/base/mem.h"
#include "tests/lib/test.h"

static bool count_down(void *ud)
{
    int *left = ud;
    return --*left != 0;
}

TEST(chores_take_their_steps_in_rotation_until_they_end_or_are_stopped)
{
    struct chores chores;
    struct chore each[2];
    int left[2] = {10, 2};
    chores_init(&chores);
    for (size_t i = 0; i < 2; i++) {
        chore_init(&each[i], count_down, &left[i]);
        chore_start(&chores, &each[i]);
        chore_start(&chores, &each[0]);
    }
    for (int i = 0; i < 6; i++) {
        chores_step(&chores);
    }
    ck_assert(left[0] == 6 && left[1] == 0);
    chore_stop(&each[0]);
    ck_assert(!chores_are_waiting(&chores));
}

TEST(a_discarded_thing_is_freed_in_steps_during_a_turn_and_at_once_otherwise)
{
    enum { BYTES = 16 << 20 };
    struct chores chores;
    int left[2] = {5, 5};
    chores_init(&chores);
    chore_discard(count_down, &left[0]);
    ck_assert_ptr_null(chores_enter(&chores));
    chore_free(mem_new(100), 100);
    ck_assert(!chores_are_waiting(&chores));
    chore_free(mem_new(BYTES), BYTES);
    ck_assert(chores_are_waiting(&chores));
    chore_discard(count_down, &left[1]);
    ck_assert(left[0] == 0 && left[1] == 4);
    ck_assert(chores_enter(NULL) == &chores);
    chores_release(&chores);
    ck_assert_int_eq(left[1], 0);
}
