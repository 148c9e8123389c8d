/* push: one push. While pushd is the active member of its group, it takes a batch, posts it, and
 * does what the answer says. docs/internals/push.md explains the rules. */
#ifndef PUSHD_PUSH_H
#define PUSHD_PUSH_H

#include "pushd/clients.h"
#include "pushd/memory.h"
#include "pushd/posts.h"
#include "pushd/target.h"
#include "pushd/tasks.h"

/* What all pushes share. */
struct push_context {
    struct loop *loop;
    const struct settings *settings;
    struct tasks *tasks;
    struct clients *clients;
    struct posts *posts;
    struct memory *memory;
    struct list pushes; /* all that exist, also those that are closing */
    uint64_t push_count;
    bool is_draining; /* no new request begins */
    uint64_t *requests_total;
    uint64_t *records_total;
    uint64_t *failures_total;
};

struct push;

/* Both take over the target. */
struct push *push_new(struct push_context *context, struct target *target);
void push_update(struct push *self, struct target *target);
/* Leave the group; the push frees itself afterwards. Sets the pointer to NULL. */
void push_close(struct push **self);
/* Free all pushes, after the tasks have finished and the clients are closed. */
void push_free_all(struct push_context *context);

/* How many pushes are posted by this pushd, and how many of these fail. */
uint64_t push_count_active(const struct push_context *context);
uint64_t push_count_failing(const struct push_context *context);

#endif
