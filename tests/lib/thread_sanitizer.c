/* thread_sanitizer: its options, and what it must ignore because libzmq is built without it. */
#include <sys/epoll.h>
#include <sys/syscall.h>
#include <unistd.h>

#ifdef __SANITIZE_THREAD__
const char *__tsan_default_options(void);
const char *__tsan_default_suppressions(void);

/* A daemon that a test kills within its process leaves its threads behind, and some tests fork
 * after they have run threads. Loading symbols takes a second, even for a suppressed report. To
 * read a report, repeat its test with TSAN_OPTIONS=symbolize=1. */
const char *__tsan_default_options(void)
{
    return "allocator_may_return_null=1:halt_on_error=1:report_thread_leaks=0:die_after_fork=0:"
           "symbolize=0";
}

/* libzmq passes messages between threads with atomic operations, which the sanitizer does not see.
 * libzmq calls the other two libraries. */
const char *__tsan_default_suppressions(void)
{
    return "race:libzmq.so\ncalled_from_lib:libzmq.so\n"
           "called_from_lib:libsodium.so\ncalled_from_lib:libstdc++.so\n";
}

/* libzmq closes its descriptors unseen. If the sanitizer saw that the loop watches one, the next
 * file with that number would seem to be shared with the loop. */
int epoll_ctl(int epfd, int op, int fd, struct epoll_event *event)
{
    return (int) syscall(SYS_epoll_ctl, epfd, op, fd, event);
}
#endif
