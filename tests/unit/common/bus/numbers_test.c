/* numbers: which daemon gets which number. */
#include "common/bus/numbers.h"

#include "common/bus/nodes.h"
#include "tests/lib/test.h"
#include "tests/unit/common/bus/bus_lib.h"

TEST(a_daemon_of_this_node_has_its_instance_as_number)
{
    struct numbers numbers = {0};
    ck_assert_int_eq(numbers_get(&numbers, name_make(0, 3)), 3);
    ck_assert_uint_eq(numbers_name(&numbers, 3), 3);
    ck_assert(!numbers_is_remote(&numbers, 3));
}

TEST(a_daemon_of_another_node_gets_a_number_once_and_keeps_it)
{
    struct numbers numbers = {0};
    uint32_t name = name_make(7, 2);
    ck_assert_int_eq(numbers_find(&numbers, name), -1);
    int number = numbers_get(&numbers, name);
    ck_assert_int_ge(number, NUMBERS_OWN_MAX);
    ck_assert_int_ne(numbers_get(&numbers, name_make(8, 2)), number);
    ck_assert_int_eq(numbers_get(&numbers, name), number);
    ck_assert_int_eq(numbers_find(&numbers, name), number);
    ck_assert_uint_eq(name_node(numbers_name(&numbers, (unsigned) number)), 7);
    ck_assert_uint_eq(name_instance(numbers_name(&numbers, (unsigned) number)), 2);
    ck_assert(numbers_is_remote(&numbers, (unsigned) number));
    numbers_clear(&numbers);
}

TEST(other_nodes_never_get_the_numbers_of_this_one)
{
    struct numbers numbers = {0};
    for (uint32_t i = 0; i < 1000 * NUMBERS_OWN_MAX; i++) {
        uint32_t name = name_make(1 + i / NUMBERS_OWN_MAX, i % NUMBERS_OWN_MAX);
        ck_assert(numbers_get(&numbers, name) == (int) (NUMBERS_REMOTE + i));
    }
    for (uint32_t node = 2000; numbers_end(&numbers) < NUMBERS_MAX; node++) {
        ck_assert_int_ge(numbers_get(&numbers, name_make(node, 0)), NUMBERS_REMOTE);
    }
    ck_assert_int_eq(numbers_get(&numbers, name_make(1001, 0)), -1);
    for (unsigned i = 0; i < NUMBERS_REMOTE; i++) {
        ck_assert_int_eq(numbers_get(&numbers, name_make(0, i)), (int) i);
    }
    numbers_clear(&numbers);
}

TEST(numbers_of_removed_nodes_are_used_again_and_those_of_others_stay)
{
    struct numbers numbers = {0};
    struct side side;
    struct loop *loop = loop_new();
    side_open(&side, loop, test_folder(), "routerd-0", NULL);
    const struct bus_node first = {.node = 1, .public_key = {1}, .host = "::1", .cluster_port = 1};
    ck_assert_int_eq(bus_know_node(side.bus, &first), 0);
    int kept = numbers_get(&numbers, name_make(1, 0));
    for (uint32_t node = 2; node < 256; node++) {
        int old = numbers_find_removed(&numbers, side.bus);
        if (old >= 0) {
            ck_assert_uint_lt(name_node(numbers_name(&numbers, (unsigned) old)), node - 10);
            numbers_release(&numbers, (unsigned) old);
        }
        ck_assert_int_ge(numbers_get(&numbers, name_make(node, 0)), NUMBERS_OWN_MAX);
    }
    ck_assert_int_eq(numbers_find(&numbers, name_make(1, 0)), kept);
    ck_assert_uint_lt(numbers_end(&numbers), 128);
    numbers_clear(&numbers);
    side_close(&side);
    loop_destroy(&loop);
}
