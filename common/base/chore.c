/* chore: see the header. Owns what was discarded. Never looks at a clock: the loop decides how many
 * steps a turn takes. */
#include "common/base/chore.h"

#include <stdint.h>
#include <sys/mman.h>

#include "common/base/invariant.h"
#include "common/base/mem.h"

enum { FREE_STEP_BYTES = 2 << 20 }; /* a multiple of every page size */
enum { JOINING_BYTES = 2048 };

static _Thread_local struct chores *entered;

void chore_init(struct chore *self, chore_step_fn *step, void *ud)
{
    *self = (struct chore){.step = step, .ud = ud};
    list_init(&self->link);
}

void chore_start(struct chores *chores, struct chore *self)
{
    if (!list_is_linked(&self->link)) {
        list_push_back(&chores->queue, &self->link);
    }
}

void chore_stop(struct chore *self)
{
    list_remove(&self->link);
}

/* --- freeing --- */

struct discarded {
    struct chore chore;
    chore_step_fn *step;
    void *ud;
};

/* malloc joins small freed blocks only when a larger one is wanted. If nobody asked for one between
 * the steps, it would later join millions in one turn. */
static void join_freed_blocks(void)
{
    void *larger = mem_new(JOINING_BYTES);
    mem_free(larger);
}

static bool discarded_step(void *ud)
{
    struct discarded *self = ud;
    join_freed_blocks();
    if (self->step(self->ud)) {
        return true;
    }
    mem_free(self);
    return false;
}

void chore_discard(chore_step_fn *step, void *ud)
{
    while (step(ud)) {
        if (entered != NULL) {
            struct discarded *rest = MEM_NEW(struct discarded);
            *rest = (struct discarded){.step = step, .ud = ud};
            chore_init(&rest->chore, discarded_step, rest);
            list_push_back(&entered->queue, &rest->chore.link);
            return;
        }
    }
}

/* The block begins with the size of the part that still has its pages. */
static bool free_step(void *memory)
{
    size_t *size = memory;
    if (*size <= (size_t) 3 * FREE_STEP_BYTES) {
        mem_free(memory);
        return false;
    }
    *size -= ((uintptr_t) memory + *size) % FREE_STEP_BYTES + FREE_STEP_BYTES;
    /* if this fails, mem_free returns the pages */
    (void) madvise((uint8_t *) memory + *size, FREE_STEP_BYTES, MADV_DONTNEED);
    return true;
}

void chore_free(void *memory, size_t size)
{
    if (memory == NULL || size <= FREE_STEP_BYTES || entered == NULL) {
        mem_free(memory);
        return;
    }
    *(size_t *) memory = size;
    chore_discard(free_step, memory);
}

/* --- for the loop --- */

void chores_init(struct chores *self)
{
    list_init(&self->queue);
}

void chores_release(struct chores *self)
{
    while (chores_are_waiting(self)) {
        struct chore *next = LIST_ENTRY(self->queue.next, struct chore, link);
        if (next->step == discarded_step) {
            chores_step(self);
        } else {
            chore_stop(next);
        }
    }
}

struct chores *chores_enter(struct chores *self)
{
    struct chores *previous = entered;
    entered = self;
    return previous;
}

bool chores_are_waiting(const struct chores *self)
{
    return !list_is_empty(&self->queue);
}

void chores_step(struct chores *self)
{
    INVARIANT(chores_are_waiting(self));
    struct chore *next = LIST_ENTRY(self->queue.next, struct chore, link);
    chore_stop(next);
    if (next->step(next->ud)) {
        chore_start(self, next);
    }
}
