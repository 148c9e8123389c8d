/* thread: starts a thread that leaves all signals to the loop, or to the library's user. */
#ifndef COMMON_BASE_THREAD_H
#define COMMON_BASE_THREAD_H

#include <pthread.h>
#include <signal.h>

/* pthread_create, with all signals blocked. */
static inline int thread_start_masked(pthread_t *ret_thread, void *(*run)(void *ud), void *ud)
{
    sigset_t all;
    sigset_t before;
    (void) sigfillset(&all); /* cannot fail, and neither can the masks */
    (void) pthread_sigmask(SIG_SETMASK, &all, &before);
    int result = pthread_create(ret_thread, NULL, run, ud);
    (void) pthread_sigmask(SIG_SETMASK, &before, NULL);
    return result;
}

#endif
