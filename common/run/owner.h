/* owner: ends the parts of a program, so that they need no destroy functions. A part takes its
 * memory, timers, tables and buffers from the owner, and passes the owner on to its own parts:
 *
 *     struct quotas *quotas_new(struct owner *owner)
 *     {
 *         struct quotas *self = OWNER_NEW(owner, struct quotas);
 *         self->by_name = owner_hash(owner, mem_free);
 *         owner_timer(owner, &self->timer, on_timer, self);
 *         self->shares = shares_new(owner);
 *         return self;
 *     }
 *
 * owner_destroy has two steps, each in the reverse order of registration:
 * 1. It calls the functions of owner_on_end. All parts still exist, so these functions may use
 *    other parts and start timers.
 * 2. It cancels the timers, and frees tables, buffers and memory.
 * It does not set pointers to the parts to NULL.
 *
 * Nothing leaves an owner earlier. So it is not for what comes and goes, such as sessions and
 * requests. Close by hand what must be closed in a certain order, such as threads and files. */
#ifndef COMMON_RUN_OWNER_H
#define COMMON_RUN_OWNER_H

#include "common/base/buf.h"
#include "common/base/hash.h"
#include "common/base/mem.h"
#include "common/run/loop.h"

struct owner;
typedef void owner_end_fn(void *object);

/* The loop must live longer than the owner. */
struct owner *owner_new(struct loop *loop);
void owner_destroy(struct owner **self); /* accepts NULL */

/* Take over memory from mem.h, and return it. */
void *owner_memory(struct owner *self, void *memory) __attribute__((returns_nonnull));
#define OWNER_NEW(owner, type) ((type *) owner_memory((owner), MEM_NEW(type)))

/* Instead of wheel_timer_init. */
void owner_timer(struct owner *self, struct wheel_timer *timer, wheel_fire_fn *fire, void *ud);
void owner_buf(struct owner *self, struct buf *buf);
/* A new table. Step 2 calls `free_value`, unless it is NULL, for each value that is left. That
 * function must not use other parts. */
struct hash *owner_hash(struct owner *self, owner_end_fn *free_value);
struct hash64 *owner_hash64(struct owner *self, owner_end_fn *free_value);
/* For everything else, such as open requests. */
void owner_on_end(struct owner *self, owner_end_fn *end, void *object);

#endif
