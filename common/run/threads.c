/* threads: starts threads for a moment to see whether the system allows them, because several
 * limits apply and not all can be read. Owns nothing. */
#include "common/run/threads.h"

#include <pthread.h>

#include "common/base/invariant.h"
#include "common/base/thread.h"

enum { THREADS_MAX = 32 };

static void *wait_for_end(void *gate)
{
    (void) pthread_mutex_lock(gate);
    (void) pthread_mutex_unlock(gate);
    return NULL;
}

bool threads_are_allowed(unsigned needed, struct buf *problem)
{
    pthread_mutex_t gate = PTHREAD_MUTEX_INITIALIZER;
    pthread_t threads[THREADS_MAX];
    unsigned count = 0;
    int error = 0;
    INVARIANT(needed <= THREADS_MAX);
    (void) pthread_mutex_lock(&gate); /* so that all threads exist at the same time */
    while (count < needed && error == 0) {
        error = thread_start_masked(&threads[count], wait_for_end, &gate);
        count += error == 0;
    }
    (void) pthread_mutex_unlock(&gate);
    for (unsigned i = 0; i < count; i++) {
        (void) pthread_join(threads[i], NULL);
    }
    if (error != 0) {
        buf_printf(problem,
                   "cannot start %u threads: %s: raise the limit of processes (ulimit -u; of a "
                   "container: --pids-limit; of a service: TasksMax)",
                   needed, strerror(error));
    }
    return error == 0;
}
