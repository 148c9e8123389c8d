/* Tests of the pool of workers. */
#include "common/run/workers.h"

#include <pthread.h>
#include <sched.h>
#include <sys/resource.h>

#include "common/run/loop.h"
#include "common/run/threads.h"
#include "tests/lib/test.h"

enum { NOBODY = 65534, UNUSED_USERS = 1 << 30 };

struct errand {
    struct work work;
    pthread_barrier_t *meeting; /* it waits there twice */
    pthread_t thread;
    unsigned runs;
    unsigned reports;
};

static void errand_run(void *ud)
{
    struct errand *self = ud;
    for (int i = 0; i < 2 && self->meeting != NULL; i++) {
        (void) pthread_barrier_wait(self->meeting);
    }
    self->thread = pthread_self();
    self->runs++;
}

static void errand_done(void *ud)
{
    struct errand *self = ud;
    ck_assert_uint_eq(++self->reports, self->runs);
}

static void errand_add(struct errand *self, struct workers *workers, pthread_barrier_t *meeting)
{
    *self = (struct errand){.work = {.run = errand_run, .done = errand_done, .ud = self},
                            .meeting = meeting};
    workers_add(workers, &self->work);
    ck_assert_uint_eq(self->reports, 0);
}

static void errand_await(const struct errand *self, struct loop *loop)
{
    while (self->reports == 0) {
        loop_turn(loop);
    }
}

static struct workers *pool_of(struct loop *loop, unsigned count)
{
    return workers_new(&(struct workers_options){.name = "try", .count = count, .loop = loop});
}

TEST(workers_run_side_by_side_in_named_threads_and_report_to_the_loop)
{
    struct loop *loop = loop_new();
    struct workers *workers = pool_of(loop, 4);
    struct errand errands[4];
    pthread_barrier_t meeting;
    ck_assert_int_eq(pthread_barrier_init(&meeting, NULL, 4), 0);
    for (int i = 0; i < 4; i++) {
        errand_add(&errands[i], workers, &meeting);
    }
    for (int i = 0; i < 4; i++) {
        char name[16];
        errand_await(&errands[i], loop);
        ck_assert_int_eq(pthread_getname_np(errands[i].thread, name, sizeof(name)), 0);
        ck_assert_mem_eq(name, "try-", 4);
    }
    workers_destroy(&workers);
    loop_destroy(&loop);
}

TEST(workers_give_work_back_in_each_state)
{
    struct loop *loop = loop_new();
    struct workers *workers = pool_of(loop, 1);
    struct errand running, hurried, dropped, last;
    pthread_barrier_t meeting;
    ck_assert_int_eq(pthread_barrier_init(&meeting, NULL, 2), 0);
    errand_add(&running, workers, &meeting);
    errand_add(&hurried, workers, NULL);
    errand_add(&dropped, workers, NULL);
    (void) pthread_barrier_wait(&meeting);
    workers_finish(workers, &hurried.work);
    workers_finish(workers, &hurried.work);
    workers_cancel(workers, &dropped.work);
    ck_assert(!workers_has_run(workers, &running.work));
    (void) pthread_barrier_wait(&meeting);
    workers_cancel(workers, &running.work);
    ck_assert_uint_eq(running.runs, 1);

    errand_add(&last, workers, NULL);
    errand_await(&last, loop);
    ck_assert_uint_eq(hurried.runs, 1);
    ck_assert_uint_eq(dropped.runs, 0);
    ck_assert_uint_eq(running.reports + hurried.reports + dropped.reports, 0);
    workers_destroy(&workers);
    loop_destroy(&loop);
}

TEST(workers_do_their_work_when_no_thread_can_start)
{
    struct loop *loop = loop_new();
    struct workers *workers = pool_of(loop, 2);
    struct errand errand;
    test_allow_leaks(); /* the leak checker would need another process */
    ck_assert_int_eq(setrlimit(RLIMIT_NPROC, &(struct rlimit){1, 1}), 0);
    /* The limit does not apply to root. EINVAL: it is root only in a namespace with one user. */
    ck_assert(getuid() != 0 || setuid(NOBODY) == 0 || errno == EINVAL);
    errand_add(&errand, workers, NULL);
    errand_await(&errand, loop);
    ck_assert(pthread_equal(errand.thread, pthread_self()));
    workers_destroy(&workers);
    loop_destroy(&loop);
}

TEST(workers_leave_threads_for_the_rest_of_the_daemon)
{
    test_allow_leaks();
    if (setuid(UNUSED_USERS + (uid_t) getpid()) != 0) {
        test_skip("it needs a user of its own, because the limit counts all threads of a user");
        return;
    }
    struct loop *loop = loop_new();
    struct workers *workers = pool_of(loop, WORKERS_MAX);
    struct buf problem CLOSED_BY(buf_release) = {0};
    struct errand errand;
    ck_assert_int_eq(setrlimit(RLIMIT_NPROC, &(struct rlimit){WORKERS_MAX, WORKERS_MAX}), 0);
    for (int i = 0; i < WORKERS_MAX; i++) {
        errand_add(&errand, workers, NULL);
        errand_await(&errand, loop);
    }
    ck_assert(!pthread_equal(errand.thread, pthread_self()));
    while (!threads_are_allowed(1, &problem)) {
        (void) usleep(1000); /* threads that have ended still count for a moment */
    }
    workers_destroy(&workers);
    loop_destroy(&loop);
}

TEST(workers_are_as_many_as_the_cores_that_the_process_may_use)
{
    cpu_set_t one;
    ck_assert_uint_le(workers_count(0), 4);
    CPU_ZERO(&one);
    CPU_SET((size_t) sched_getcpu(), &one);
    ck_assert_int_eq(sched_setaffinity(0, sizeof(one), &one), 0);
    ck_assert_uint_eq(workers_count(0), 1);
    ck_assert_uint_eq(workers_count(7), 7);
}
