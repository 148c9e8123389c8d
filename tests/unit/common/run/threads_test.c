/* threads: if the limit of processes is too low, an error says so before a library aborts. */
#include "common/run/threads.h"

#include <errno.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

#include "tests/lib/test.h"

enum { NOBODY = 65534 };

TEST(a_limit_of_processes_is_named)
{
    struct rlimit limit = {.rlim_cur = 1, .rlim_max = 1};
    struct buf problem CLOSED_BY(buf_release) = {0};
    test_allow_leaks(); /* the leak checker would need another process */
    ck_assert(threads_are_allowed(THREADS_DAEMON, &problem));
    ck_assert_uint_eq(problem.size, 0);
    ck_assert_int_eq(setrlimit(RLIMIT_NPROC, &limit), 0); /* for this test's process */
    /* The limit does not apply to root. EINVAL: it is root only in a namespace with one user. */
    ck_assert(getuid() != 0 || setuid(NOBODY) == 0 || errno == EINVAL);
    ck_assert(!threads_are_allowed(THREADS_DAEMON, &problem));
    ck_assert_ptr_nonnull(strstr(buf_text(&problem), "ulimit -u"));
}
