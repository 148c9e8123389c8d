/* A library for LD_PRELOAD that brings out races. Now and then, a thread of a daemon sleeps just
 * after it was woken, as on an overloaded machine. `make test STALLS=1` uses it. */
#include <errno.h>
#include <poll.h>
#include <stdbool.h>
#include <stdint.h>
#include <string.h>
#include <sys/epoll.h>
#include <time.h>

/* After a stall, a thread runs freely for FREE_TIMES as long, so that busy tests still end. */
enum { ONE_IN = 25, STALL_MS_MAX = 120, FREE_TIMES = 12, NS_PER_MS = 1000000 };

static bool is_daemon;

__attribute__((constructor)) static void find_program(void)
{
    static const char *const names[] = {"frontd", "routerd", "logd",          "raftd",
                                        "tierd",  "pushd",   "railgun-copier"};
    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
        is_daemon |= strncmp(program_invocation_short_name, names[i], strlen(names[i])) == 0;
    }
}

static int after_wait(int ready, int timeout_ms)
{
    static _Thread_local uint64_t free_until_ns;
    struct timespec now;
    if (!is_daemon || ready <= 0 || timeout_ms == 0 || clock_gettime(CLOCK_MONOTONIC, &now) != 0) {
        return ready;
    }
    uint64_t now_ns = (uint64_t) now.tv_sec * 1000 * NS_PER_MS + (uint64_t) now.tv_nsec;
    uint64_t drawn = now_ns * UINT64_C(0x9E3779B97F4A7C15) >> 33;
    if (now_ns >= free_until_ns && drawn % ONE_IN == 0) {
        uint64_t stall_ns = drawn / ONE_IN % STALL_MS_MAX * NS_PER_MS;
        free_until_ns = now_ns + (1 + FREE_TIMES) * stall_ns;
        (void) nanosleep(&(struct timespec){0, (long) stall_ns}, NULL);
    }
    return ready;
}

int poll(struct pollfd *fds, nfds_t nfds, int timeout)
{
    const struct timespec limit = {timeout / 1000, (long) (timeout % 1000) * NS_PER_MS};
    return after_wait(ppoll(fds, nfds, timeout < 0 ? NULL : &limit, NULL), timeout);
}

int epoll_wait(int epfd, struct epoll_event *events, int maxevents, int timeout)
{
    return after_wait(epoll_pwait(epfd, events, maxevents, timeout, NULL), timeout);
}
