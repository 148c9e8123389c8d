/* group_lineup: the order of the suspects that are ready (suspects.h). They stay in `ready`, but
 * behind all other messages, so passing them costs nothing. Owns `line`, which has their own order.
 * Must never change which messages are ready. */

#include "logd/group/private.h"

static void place(struct group_dues *dues, struct ranges *map, struct range run, uint64_t value)
{
    group_dues_clear_range(dues, map, run.first, run.last);
    ranges_set(map, run.first, run.last, value);
    group_dues_note(dues, map, run.first);
}

/* `run` is a part of `ready`, with its value. */
static void sort_alike(struct group *self, struct range run, enum suspect_rank rank)
{
    struct group_suspects *suspects = &self->suspects;
    bool belongs = suspects_are_isolated(self) && rank == RANK_SUSPECT;
    if (belongs && run.value != GROUP_IN_LINE) {
        place(&self->ready_dues, self->ready, run, GROUP_IN_LINE);
        if (self->priorities != NULL) {
            lanes_remove(self, run.first, run.last);
        }
        place(&suspects->line_dues, suspects->line, run, run.value);
    } else if (!belongs && run.value == GROUP_IN_LINE) {
        place(&self->ready_dues, self->ready, run, 0);
        if (self->priorities != NULL) {
            lanes_add(self, run.first, run.last);
        }
        lineup_remove(self, run.first, run.last);
    }
}

void lineup_sort(struct group *self, uint64_t first, uint64_t last)
{
    struct range ranked;
    struct range run;
    while (self->suspects.ranks != NULL && self->is_started && first <= last &&
           ranges_find_from(self->suspects.ranks, first, &ranked) &&
           ranges_find_from(self->ready, max_u64(first, ranked.first), &run)) {
        run.first = max_u64(run.first, max_u64(first, ranked.first));
        run.last = min_u64(run.last, min_u64(last, ranked.last));
        if (run.first <= run.last) {
            sort_alike(self, run, (enum suspect_rank) ranked.value);
        }
        first = max_u64(run.first, run.last + 1);
    }
}

void lineup_remove(struct group *self, uint64_t first, uint64_t last)
{
    struct group_suspects *suspects = &self->suspects;
    if (!lineup_is_empty(self)) {
        group_dues_clear_range(&suspects->line_dues, suspects->line, first, last);
    }
}

bool lineup_is_empty(const struct group *self)
{
    return self->suspects.line == NULL || ranges_count(self->suspects.line) == 0;
}

bool lineup_next(struct group *self, struct range *ret_run)
{
    struct group_suspects *suspects = &self->suspects;
    while (!lineup_is_empty(self) &&
           group_dues_next(&suspects->line_dues, suspects->line, ret_run)) {
        if (group_value_at(self->ready, ret_run->first, &ret_run->last) == GROUP_IN_LINE) {
            return true;
        }
        lineup_remove(self, ret_run->first, ret_run->last); /* it was claimed, or is damaged */
    }
    return false;
}
