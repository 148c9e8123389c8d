/* group_patch: see the header. Must stay deterministic. If both states keep their invariant, so
 * must the result, whatever the windows are: they come from another site. */
#include "logd/group/patch.h"

#include "common/base/minmax.h"
#include "logd/group/dead_list.h"

bool patch_next_run(const struct ranges *map, struct range *window, struct range *ret_run)
{
    if (map == NULL || window->first > window->last ||
        !ranges_find_from(map, window->first, ret_run) || ret_run->first > window->last) {
        return false;
    }
    ret_run->first = max_u64(ret_run->first, window->first);
    ret_run->last = min_u64(ret_run->last, window->last);
    window->first = ret_run->last + 1;
    return true;
}

/* The same for dead letters. Their texts are borrowed. */
static bool next_letters(const struct dead_list *list, struct range *window,
                         struct dead_letters *ret_letters)
{
    const struct dead_letters *letters = dead_list_from(list, window->first);
    if (letters == NULL || max_u64(window->first, letters->first) > window->last) {
        return false;
    }
    *ret_letters = *letters;
    ret_letters->first = max_u64(letters->first, window->first);
    ret_letters->last = min_u64(letters->last, window->last);
    ret_letters->dlq_first += letters->dlq_first != 0 ? ret_letters->first - letters->first : 0;
    window->first = ret_letters->last + 1;
    return true;
}

static void take_map(struct ranges *map, const struct ranges *other, struct range window)
{
    ranges_clear_range(map, window.first, window.last);
    for (struct range run; patch_next_run(other, &window, &run);) {
        ranges_set(map, run.first, run.last, run.value);
    }
}

static void take_letters(struct dead_list *list, const struct dead_list *other, struct range window)
{
    dead_list_cut(list, window.first, window.last, NULL);
    for (struct dead_letters letters; next_letters(other, &window, &letters);) {
        dead_list_put(list, &letters);
    }
}

static void take_acks(struct group_state *self, const struct group_state *other,
                      struct range window)
{
    group_state_uncover(self, window.first, window.last);
    if (window.first <= other->floor) {
        group_state_ack(self, window.first, min_u64(window.last, other->floor));
    }
    for (struct range run; patch_next_run(other->acked, &window, &run);) {
        group_state_ack(self, run.first, run.last);
    }
}

static void revive(struct group_state *self, const struct dead_list *dying, struct range window)
{
    for (struct dead_letters letters; next_letters(dying, &window, &letters);) {
        group_state_uncover(self, letters.first, letters.last);
        group_state_try(self, letters.first, letters.last,
                        (struct group_tries){letters.attempts, letters.failed});
        if (letters.round != 0) { /* it was replayed, so only its earlier copy may be left */
            letters.round--;
            letters.consumer = NULL;
            dead_list_put(&self->dead.reopened, &letters);
        }
    }
}

static void take_rest(struct group_state *self, const struct group_state *other)
{
    struct ranges *firsts = self->tally.firsts;
    self->tally = other->tally;
    self->tally.firsts = firsts == NULL && other->tally.firsts != NULL ? ranges_new() : firsts;
    self->delivered = max_u64(self->delivered, other->delivered);
    self->paused = other->paused;
    self->epoch.epoch = other->epoch.epoch;
    buf_set(&self->epoch.owner, buf_span(&other->epoch.owner));
    self->gap_records = other->gap_records;
    self->bypassed = other->bypassed;
    buf_set(&self->note, buf_span(&other->note));
    self->key_seed = other->key_seed;
    group_behind_release(&self->behind);
    if (other->behind.lowest != 0) {
        self->behind.offsets = ranges_new();
        self->behind.lowest = other->behind.lowest;
        take_map(self->behind.offsets, other->behind.offsets, (struct range){.last = UINT64_MAX});
    }
    if (other->behind.counts != NULL) {
        self->behind.counts = ranges_new();
        take_map(self->behind.counts, other->behind.counts, (struct range){.last = UINT64_MAX});
    }
}

void group_patch_take(struct group_state *self, const struct group_state *other,
                      const struct ranges *windows)
{
    take_rest(self, other);
    RANGE_EACH (window, windows) {
        take_acks(self, other, window);
        take_map(self->attempts, other->attempts, window);
        take_map(self->delayed, other->delayed, window);
        if (self->tally.firsts != NULL) {
            take_map(self->tally.firsts, other->tally.firsts, window);
        }
        take_letters(&self->dead.dead, &other->dead.dead, window);
        take_letters(&self->dead.reopened, &other->dead.reopened, window);
        revive(self, &other->dead.dying, window);
    }
}

void group_patch_undo(struct group_state *self, uint64_t first, uint64_t last)
{
    group_state_forget_dead(self, first, last);
    group_state_uncover(self, first, last);
}
