/* A library that the daemons of a test load first (LD_PRELOAD). It replaces the functions of the C
 * library that ask for the time and sync files, and lets them fail as the test wants. */
#include "tests/machine/daemon.h"

#include <dlfcn.h>
#include <fcntl.h>
#include <limits.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static const struct machine_faults none;
static const volatile struct machine_faults *faults = &none;

/* Daemons are started as `logd --config NODE/etc/logd.conf ...`. Other programs have no faults,
 * unless the variable MACHINE names one file for all. */
__attribute__((constructor)) static void find_faults(int count, char **arguments)
{
    char path[PATH_MAX];
    const char *shared = getenv("MACHINE");
    if (shared != NULL) {
        (void) snprintf(path, sizeof(path), "%s", shared);
    } else if (count >= 3 && strcmp(arguments[1], "--config") == 0) {
        const char *end = strstr(arguments[2], "/etc/");
        int length = end != NULL ? (int) (end - arguments[2]) : 0;
        (void) snprintf(path, sizeof(path), "%.*s/machine", length, arguments[2]);
    } else {
        return;
    }
    int fd = open(path, O_RDWR | O_CLOEXEC);
    void *content = mmap(NULL, sizeof(*faults), PROT_READ, MAP_SHARED, fd, 0);
    faults = content != MAP_FAILED ? content : faults;
    (void) close(fd);
}

/* A daemon does not begin while a file like NODE/etc/logd.conf.held exists. */
__attribute__((constructor)) static void wait_while_held(int count, char **arguments)
{
    char path[PATH_MAX];
    const struct timespec interval = {0, 20000000};
    if (count < 4 || strcmp(arguments[3], "--instance") != 0) {
        return;
    }
    (void) snprintf(path, sizeof(path), "%s.held", arguments[2]);
    while (access(path, F_OK) == 0) {
        (void) nanosleep(&interval, NULL);
    }
}

int clock_gettime(clockid_t id, struct timespec *ret)
{
    int result = (int) syscall(SYS_clock_gettime, id, ret);
    if (id == CLOCK_REALTIME) {
        ret->tv_sec += faults->clock_s;
    }
    if (id != CLOCK_PROCESS_CPUTIME_ID && id != CLOCK_THREAD_CPUTIME_ID) {
        ret->tv_sec += faults->skipped_s;
    }
    return result;
}

/* The kernel's clocks have skipped nothing. */
static struct timespec for_kernel(const struct timespec *deadline)
{
    time_t seconds = deadline->tv_sec - faults->skipped_s;
    return (struct timespec){seconds > 0 ? seconds : 0, deadline->tv_nsec};
}

int pthread_cond_timedwait(pthread_cond_t *cond, pthread_mutex_t *mutex,
                           const struct timespec *deadline)
{
    int (*wait)(pthread_cond_t *, pthread_mutex_t *, const struct timespec *);
    void *found = dlsym(RTLD_NEXT, "pthread_cond_timedwait");
    memcpy(&wait, &found, sizeof(wait));
    struct timespec until = for_kernel(deadline);
    return wait(cond, mutex, &until);
}

int pthread_cond_clockwait(pthread_cond_t *cond, pthread_mutex_t *mutex, clockid_t id,
                           const struct timespec *deadline)
{
    int (*wait)(pthread_cond_t *, pthread_mutex_t *, clockid_t, const struct timespec *);
    void *found = dlsym(RTLD_NEXT, "pthread_cond_clockwait");
    memcpy(&wait, &found, sizeof(wait));
    struct timespec until = for_kernel(deadline);
    return wait(cond, mutex, id, &until);
}

time_t time(time_t *ret)
{
    struct timespec now;
    (void) clock_gettime(CLOCK_REALTIME, &now);
    if (ret != NULL) {
        *ret = now.tv_sec;
    }
    return now.tv_sec;
}

static void wait_for_disk(void)
{
    int64_t ms = faults->sync_ms;
    struct timespec duration = {ms / 1000, ms % 1000 * 1000000};
    (void) nanosleep(&duration, NULL);
}

int fdatasync(int fd)
{
    wait_for_disk();
    return (int) syscall(SYS_fdatasync, fd);
}

int fsync(int fd)
{
    wait_for_disk();
    return (int) syscall(SYS_fsync, fd);
}
