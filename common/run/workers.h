/* workers: a small pool of threads for work that turns bytes into bytes, such as compression. Work
 * touches no state of the daemon. It begins in the order in which it was added, and may end in any
 * order. The caller limits how much it adds.
 *
 * Threads start when they are first needed, and sleep while there is no work. If the system can
 * spare none, workers_add does the work itself. @thread the loop's */
#ifndef COMMON_RUN_WORKERS_H
#define COMMON_RUN_WORKERS_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/list.h"

struct loop;
struct workers;

enum { WORKERS_MAX = 16 };

/* The cores that this process may use, by its affinity and the quota of its cgroup. At least 1. */
unsigned workers_cores(void);
/* The bytes of memory that this process may use: by its cgroup, or else all of the machine. */
uint64_t workers_memory_limit(void);
/* What a value of the key `workers` means. 0: the cores, at most 4. */
unsigned workers_count(uint64_t configured);

enum work_state { WORK_IDLE, WORK_WAITING, WORK_RUNNING, WORK_FINISHED };

/* It is part of its owner. From workers_add on, it belongs to the pool together with all that `run`
 * uses: until `done` is called, or workers_finish or workers_cancel returns. */
struct work {
    void (*run)(void *ud); /* @thread any */
    /* Called by the loop, never from within a function below. It may free the work or add it again.
     * NULL: the loop is not woken. */
    void (*done)(void *ud);
    void *ud;
    /* the rest is private, and zero at first */
    enum work_state state;
    struct list link;
};

struct workers_options {
    const char *name;   /* borrowed; at most 12 letters. The threads are NAME-1, NAME-2 and so on */
    unsigned count;     /* of threads, at most WORKERS_MAX */
    bool is_background; /* they have a low priority, so the loop should not wait for them */
    /* They run only on an idle core, and lose it to any thread that wakes. So their work should
     * take no lock that the loop needs, not even that of the allocator. */
    bool is_idle;
    struct loop *loop; /* NULL: no work has `done` */
};

/* Returns NULL if the loop cannot watch one more descriptor. */
struct workers *workers_new(const struct workers_options *options);
/* Wait for the work that runs, and drop the rest. Calls no `done`. Accepts NULL. */
void workers_destroy(struct workers **self);

void workers_add(struct workers *self, struct work *work);
/* Has `run` returned? Then workers_finish does not wait. */
bool workers_has_run(struct workers *self, const struct work *work);
/* Take the work back when it has run: wait for it, or run it here if it has not begun. `done` is
 * not called. Does nothing if the pool does not have the work. */
void workers_finish(struct workers *self, struct work *work);
/* The same, but work that has not begun does not run. */
void workers_cancel(struct workers *self, struct work *work);

#endif
