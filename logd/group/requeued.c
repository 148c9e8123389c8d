/* requeued: see the header. Owns the marks. Must never change which messages are ready. */
#include "logd/group/requeued.h"

#include "logd/group/private.h"

void requeued_add(struct group *self, uint64_t first, uint64_t last)
{
    uint64_t serial = ++self->requeued.serial;
    group_unready(self, first, last);
    ranges_set(self->ready, first, last, serial << GROUP_AVOID_BITS);
    group_dues_note(&self->ready_dues, self->ready, first);
}

/* The serial of the first ready message; 0: it has its old place, or none is ready. */
static uint64_t first_serial(struct group *self)
{
    struct range first;
    return group_dues_next(&self->ready_dues, self->ready, &first) ? first.value >> GROUP_AVOID_BITS
                                                                   : 0;
}

void requeued_mark(struct group *self, uint64_t end)
{
    struct group_requeued *requeued = &self->requeued;
    if (requeued->serial == 0 || ranges_count(self->ready) == 0) {
        requeued_release(self);
        return;
    }
    if (requeued->marked < requeued->serial) {
        requeued->ends = requeued->ends != NULL ? requeued->ends : ranges_new();
        ranges_set(requeued->ends, requeued->marked + 1, requeued->serial, end);
        requeued->marked = requeued->serial;
    }
    uint64_t first = first_serial(self);
    if (first > 1) {
        ranges_clear_range(requeued->ends, 1, first - 1);
    }
}

uint64_t requeued_yield_below(struct group *self)
{
    struct range mark;
    bool yields = self->requeued.ends != NULL &&
                  ranges_find(self->requeued.ends, first_serial(self), &mark) &&
                  self->cursor < mark.value;
    return yields ? mark.value : 0;
}

void requeued_release(struct group *self)
{
    ranges_destroy(&self->requeued.ends);
    self->requeued = (struct group_requeued){0};
}
