/* requeued: see the header. Owns the marks. Must never change which messages are ready. */
#include "logd/group/requeued.h"

#include "logd/group/private.h"

void requeued_add(struct group *self, uint64_t first, uint64_t last)
{
    struct group_requeued *requeued = &self->requeued;
    uint64_t value = ++requeued->serial << GROUP_AVOID_BITS;
    group_unready(self, first, last);
    ranges_set(self->ready, first, last, value);
    group_dues_note(&self->ready_dues, self->ready, first);
    if (self->priorities == NULL) {
        return;
    }
    if (requeued->line == NULL) {
        requeued->line = ranges_new();
        requeued->next = ranges_new();
    }
    group_dues_clear_range(&requeued->line_dues, requeued->line, first, last);
    ranges_set(requeued->line, first, last, value);
    group_dues_note(&requeued->line_dues, requeued->line, first);
}

/* Find the first ready messages. With priorities, only the requeued ones count. */
static bool find_first(struct group *self, struct range *ret_run)
{
    struct group_requeued *requeued = &self->requeued;
    if (requeued->line == NULL) {
        return group_dues_next(&self->ready_dues, self->ready, ret_run);
    }
    while (group_dues_next(&requeued->line_dues, requeued->line, ret_run)) {
        if (group_value_at(self->ready, ret_run->first, &ret_run->last) == ret_run->value) {
            return true;
        }
        group_dues_clear_range(&requeued->line_dues, requeued->line, ret_run->first, ret_run->last);
    }
    return false;
}

/* The serial of these messages; 0: they have their old place, or none is ready. */
static uint64_t first_serial(struct group *self)
{
    struct range first;
    return find_first(self, &first) ? first.value >> GROUP_AVOID_BITS : 0;
}

void requeued_mark(struct group *self, uint64_t end)
{
    struct group_requeued *requeued = &self->requeued;
    struct range first;
    if (requeued->serial == 0) {
        return;
    }
    if (!find_first(self, &first)) {
        requeued_release(self);
        return;
    }
    if (requeued->marked < requeued->serial) {
        requeued->ends = requeued->ends != NULL ? requeued->ends : ranges_new();
        ranges_set(requeued->ends, requeued->marked + 1, requeued->serial, end);
        requeued->marked = requeued->serial;
    }
    uint64_t serial = first.value >> GROUP_AVOID_BITS;
    if (serial > 1) {
        ranges_clear_range(requeued->ends, 1, serial - 1);
    }
    if (requeued->line != NULL) {
        ranges_clear(requeued->next);
        ranges_set(requeued->next, first.first, first.last, 0);
        requeued->next_end = group_value_at(requeued->ends, serial, &(uint64_t){serial});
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
    ranges_destroy(&self->requeued.line);
    ranges_destroy(&self->requeued.next);
    group_dues_release(&self->requeued.line_dues);
    self->requeued = (struct group_requeued){0};
}
