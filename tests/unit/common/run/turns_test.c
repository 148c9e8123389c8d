/* turns: the times of a turn, and its longest job. The tests move the clocks themselves. */
#include "common/run/stint.h"
#include "common/run/turns.h"

#include "tests/lib/test.h"

static uint64_t wall_us, used_us, reads;
static struct turn last;

static uint64_t read_wall(void)
{
    return wall_us;
}

static uint64_t read_coarse(void)
{
    return wall_us / 4000 * 4000;
}

static uint64_t read_used(void)
{
    reads++;
    return used_us;
}

static void keep_turn(void *ud, const struct turn *turn)
{
    *(struct turn *) ud = *turn;
}

static struct span path_of(void *ud, uint64_t log_group)
{
    (void) ud;
    return span_of(log_group == 7 ? "orders" : "other");
}

static void compute(uint64_t us)
{
    wall_us += us;
    used_us += us;
}

static void work(const char *what, uint64_t stream, uint64_t us)
{
    TURN_JOB(what, .stream = stream);
    compute(us);
}

static void begin_first_turn(void)
{
    turns_start(&(struct turns_options){read_wall, read_coarse, read_used, keep_turn, &last});
    turns_name_streams(path_of, NULL);
    compute(5000000);
    turns_begin(wall_us);
}

TEST(a_turn_that_blocks_has_little_processor_time)
{
    begin_first_turn();
    compute(2000);
    wall_us += 300000;
    turns_end();
    ck_assert_uint_eq(last.processor_us, 2000);
    ck_assert_uint_eq(last.elapsed_us, 302000);
    turns_stop();
}

TEST(small_turns_seldom_read_the_processor_time_and_do_not_add_up)
{
    begin_first_turn();
    reads = 0;
    for (int i = 0; i < 1000; i++) {
        compute(10);
        turns_end();
        turns_begin(wall_us);
    }
    ck_assert_uint_le(reads, 13); /* for 10 ms, and the ticks of the coarse clock */
    ck_assert_uint_eq(last.processor_us, 10);
    turns_stop();
}

TEST(the_longest_job_is_named_with_its_stream)
{
    begin_first_turn();
    {
        TURN_JOB("outer");
        turn_job_set_stream(7);
        compute(20000);
        work("inner", 8, 32000);
        compute(20000);
    }
    turns_end();
    ck_assert_str_eq(last.job.what, "outer");
    ck_assert(span_equal(last.stream_path, span_of("orders")));
    turns_stop();
}

TEST(small_jobs_of_one_kind_add_up_and_name_no_stream)
{
    begin_first_turn();
    work("large", 7, 20000);
    for (uint64_t stream = 1; stream <= 10000; stream++) {
        work("small", stream, 10);
    }
    turns_end();
    ck_assert_str_eq(last.job.what, "small");
    ck_assert_uint_eq(last.stream_path.size, 0);
    turns_stop();
}

TEST(the_longest_job_is_found_among_any_number_of_kinds)
{
    begin_first_turn();
    for (uint16_t type = 1; type <= 200; type++) {
        TURN_JOB("a message", .bus_type = type);
        compute(type == 100 ? 40000 : 4000);
    }
    turns_end();
    ck_assert_uint_eq(last.job.bus_type, 100);
    turns_stop();
}

TEST(a_stint_ends_after_its_time_but_only_in_a_measured_turn)
{
    begin_first_turn();
    compute(100000);
    struct stint stint = stint_begin();
    compute(STINT_US - 1);
    ck_assert(!stint_is_over(stint));
    wall_us++; /* the thread waits */
    ck_assert(stint_is_over(stint));
    turns_stop();
    stint = stint_begin();
    compute(100000);
    ck_assert(!stint_is_over(stint));
}
