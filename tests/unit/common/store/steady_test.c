/* steady: this clock measures the time that really passes, even if the wall clock is changed or the
 * daemon is restarted. */
#include "common/store/steady.h"

#include <fcntl.h>
#include <unistd.h>

#include "common/store/fs.h"
#include "tests/lib/test.h"

#define HOUR UINT64_C(3600000000)
#define YEAR (365 * 24 * HOUR)

struct bench {
    int dir_fd;
    struct timesource_manual hands;
    struct timesource time;
};

static void begin(struct bench *self)
{
    self->dir_fd = fs_open_dir(test_folder());
    ck_assert_int_ge(self->dir_fd, 0);
    self->hands = (struct timesource_manual){.monotonic_us = 5 * HOUR, .real_us = 55 * YEAR};
    self->time = timesource_manual_make(&self->hands);
}

static void end(const struct bench *self)
{
    ck_assert_int_eq(close(self->dir_fd), 0);
}

static void pass(struct bench *self, uint64_t us)
{
    self->hands.monotonic_us += us;
    self->hands.real_us += us;
}

static struct steady *open_as(struct bench *self, bool wanted)
{
    bool found = !wanted;
    struct steady *steady = steady_open(self->dir_fd, &self->time, &found);
    ck_assert(found == wanted);
    return steady;
}

TEST(it_begins_as_the_wall_clock_and_does_not_follow_it)
{
    struct bench bench CLOSED_BY(end);
    begin(&bench);
    struct steady *steady CLOSED_BY(steady_close) = open_as(&bench, false);
    ck_assert_uint_eq(steady_us(steady), 55 * YEAR);
    bench.hands.real_us += YEAR;
    pass(&bench, HOUR);
    ck_assert_uint_eq(steady_us(steady), 55 * YEAR + HOUR);
    steady_close(&steady);
    bench.hands.real_us -= 2 * YEAR;
    pass(&bench, HOUR); /* the daemon is stopped */
    steady = open_as(&bench, true);
    ck_assert_uint_eq(steady_us(steady), 55 * YEAR + 2 * HOUR);
    ck_assert_uint_eq(steady_us(steady) + steady_off_us(steady), 55 * YEAR + 2 * HOUR);
}

TEST(time_without_the_machine_counts_for_waits_alone)
{
    struct bench bench CLOSED_BY(end);
    begin(&bench);
    struct steady *steady CLOSED_BY(steady_close) = open_as(&bench, false);
    pass(&bench, HOUR);
    steady_close(&steady);
    bench.hands.real_us += 3 * HOUR;
    bench.hands.monotonic_us = 1; /* the machine was restarted */
    steady = open_as(&bench, true);
    ck_assert_uint_eq(steady_us(steady), 55 * YEAR + HOUR);
    ck_assert_uint_eq(steady_us(steady) + steady_off_us(steady), 55 * YEAR + 4 * HOUR);
    steady_close(&steady);
    bench.hands.real_us -= YEAR;
    bench.hands.monotonic_us = 0;
    steady = open_as(&bench, true);
    ck_assert_uint_eq(steady_us(steady) + steady_off_us(steady),
                      55 * YEAR + 4 * HOUR); /* the clock never goes back */
}

TEST(one_damaged_record_takes_little_away)
{
    struct bench bench CLOSED_BY(end);
    begin(&bench);
    struct steady *steady = open_as(&bench, false);
    for (unsigned i = 0; i < 5; i++) {
        pass(&bench, HOUR);
        steady_save(steady);
    }
    steady_close(&steady);
    for (off_t at = 0; at <= 512; at += 512) {
        int fd = openat(bench.dir_fd, "clock", O_RDWR);
        ck_assert_int_eq(pwrite(fd, "x", 1, at + 33), 1);
        ck_assert_int_eq(close(fd), 0);
        steady = open_as(&bench, true); /* overwrites one of the two records */
        ck_assert_uint_eq(steady_us(steady), 55 * YEAR + 5 * HOUR);
        steady_close(&steady);
    }
}

TEST(without_a_record_it_begins_where_the_data_end)
{
    struct bench bench CLOSED_BY(end);
    begin(&bench);
    for (unsigned i = 0; i < 2; i++) {
        struct steady *steady = open_as(&bench, i == 1);
        if (i == 0) {
            steady_begin_at(steady, 54 * YEAR);
        }
        ck_assert_uint_eq(steady_us(steady), 54 * YEAR);
        ck_assert_uint_eq(steady_us(steady) + steady_off_us(steady),
                          55 * YEAR); /* delays follow the wall clock, as in older versions */
        steady_close(&steady);
    }
}
