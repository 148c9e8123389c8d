/* turns: see turns.h and stint.h. Owns one meter for each thread. Must never make a system call for
 * each small turn. Jobs are sampled: whichever runs when the coarse clock moves gets that time. */
#include "common/run/turns.h"

#include <stdbool.h>

#include "common/base/clock.h"
#include "common/base/minmax.h"
#include "common/run/stint.h"

enum { READ_EVERY_US = 1000, SHARES_MAX = 32 };

/* The time of one kind of job in this turn. */
struct share {
    struct turn_job job; /* with the only stream that may have most of the time */
    uint64_t us;
    uint64_t lead_us; /* that stream has at least this much */
};

static _Thread_local struct meter {
    struct turns_options options;
    turns_path_fn *path_of;
    void *path_ud;
    bool is_in_turn;
    uint64_t began_us;
    uint64_t read_at_us; /* when `processor_us` was read */
    uint64_t processor_us;
    uint64_t charged_us; /* by the coarse clock: the time before is in `shares` */
    struct turn_job job;
    size_t share_count;
    struct share shares[SHARES_MAX];
} meter;

void turns_start(const struct turns_options *options)
{
    meter = (struct meter){.options = *options};
}

void turns_stop(void)
{
    meter = (struct meter){0};
}

void turns_name_streams(turns_path_fn *path_of, void *ud)
{
    meter.path_of = path_of;
    meter.path_ud = ud;
}

/* If there are too many kinds of jobs, the shortest makes room. */
static struct share *share_of(struct turn_job job)
{
    struct share *shortest = meter.shares;
    for (struct share *each = meter.shares; each < meter.shares + meter.share_count; each++) {
        if (each->job.what == job.what && each->job.bus_type == job.bus_type) {
            return each;
        }
        shortest = each->us < shortest->us ? each : shortest;
    }
    struct share *share =
        meter.share_count < SHARES_MAX ? &meter.shares[meter.share_count++] : shortest;
    *share = (struct share){.job = job};
    return share;
}

static void charge_job(void)
{
    uint64_t us = meter.is_in_turn ? meter.options.coarse_us() - meter.charged_us : 0;
    if (us == 0) {
        return;
    }
    struct share *share = share_of(meter.job);
    meter.charged_us += us;
    share->us += us;
    if (share->job.stream == meter.job.stream) {
        share->lead_us += us;
    } else if (share->lead_us >= us) {
        share->lead_us -= us;
    } else {
        share->job.stream = meter.job.stream;
        share->lead_us = us - share->lead_us;
    }
}

struct turn_job turn_job_begin(struct turn_job job)
{
    struct turn_job outer = meter.job;
    turn_job_resume(&job);
    return outer;
}

void turn_job_resume(const struct turn_job *job)
{
    charge_job();
    meter.job = *job;
}

void turn_job_set_stream(uint64_t log_group)
{
    charge_job();
    meter.job.stream = log_group;
}

static uint64_t stint_now_us(void)
{
    return meter.is_in_turn ? meter.options.now_us() : clock_now_us();
}

struct stint stint_begin_for(uint64_t us)
{
    return (struct stint){stint_now_us() + us};
}

struct stint stint_begin(void)
{
    return meter.is_in_turn ? stint_begin_for(STINT_US) : (struct stint){UINT64_MAX};
}

bool stint_is_over(struct stint self)
{
    return stint_now_us() >= self.until_us;
}

static struct turn_job longest_job(void)
{
    struct share longest = {0};
    for (size_t i = 0; i < meter.share_count; i++) {
        longest = meter.shares[i].us > longest.us ? meter.shares[i] : longest;
    }
    if (longest.lead_us <= longest.us / 2) {
        longest.job.stream = 0;
    }
    return longest.job;
}

/* Returns the processor time since the last call. */
static uint64_t read_processor(uint64_t now_us)
{
    uint64_t used_us = meter.options.processor_us() - meter.processor_us;
    meter.processor_us += used_us;
    meter.read_at_us = now_us;
    return used_us;
}

void turns_begin(uint64_t now_us)
{
    if (meter.options.on_turn == NULL) {
        return;
    }
    if (meter.read_at_us == 0) {
        (void) read_processor(now_us); /* the program's start is no turn */
    }
    meter.is_in_turn = true;
    meter.began_us = now_us;
    meter.charged_us = meter.options.coarse_us();
    meter.share_count = 0;
    meter.job = (struct turn_job){0};
}

void turns_end(void)
{
    if (!meter.is_in_turn) {
        return;
    }
    charge_job();
    meter.is_in_turn = false;
    uint64_t now_us = meter.options.now_us();
    if (now_us - meter.read_at_us < READ_EVERY_US) {
        return;
    }
    struct turn turn = {.elapsed_us = now_us - meter.began_us, .job = longest_job()};
    turn.processor_us = min_u64(read_processor(now_us), turn.elapsed_us);
    if (turn.job.stream != 0 && meter.path_of != NULL) {
        turn.stream_path = meter.path_of(meter.path_ud, turn.job.stream);
    }
    meter.options.on_turn(meter.options.ud, &turn);
}
