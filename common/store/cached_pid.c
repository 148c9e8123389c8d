/* cached_pid: replaces the C library's getpid with a version that needs no system call. libzmq
 * calls getpid at each use of a socket, to notice forks: about 80 times for one request that passes
 * three daemons. Owns the process's ID. Must never give a child the ID of its parent. */
#include <pthread.h>
#include <stdatomic.h>
#include <sys/syscall.h>
#include <unistd.h>

static atomic_int own_pid; /* 0: not known yet */

static void forget_pid(void)
{
    own_pid = 0;
}

__attribute__((constructor)) static void watch_forks(void)
{
    (void) pthread_atfork(NULL, NULL, forget_pid); /* fails only without memory */
}

pid_t getpid(void)
{
    if (own_pid == 0) {
        own_pid = (pid_t) syscall(SYS_getpid);
    }
    return own_pid;
}
