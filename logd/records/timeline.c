/* timeline: see the header. Where times are not exact, records count as younger than they are,
 * never older. */
#include "logd/records/timeline.h"

#include <string.h>

#include "common/base/mem.h"
#include "common/base/minmax.h"

enum {
    /* while the wall clock is behind the last stored time, stored times advance this many times
     * slower than normal */
    SLOW = 1000,
};

static const struct timeline_mark BEGINNING = {0};

void timeline_release(struct timeline *self)
{
    mem_free(self->marks);
    *self = (struct timeline){0};
}

static const struct timeline_mark *last_mark(const struct timeline *self)
{
    return self->count > 0 ? &self->marks[self->count - 1] : &BEGINNING;
}

/* --- stamps --- */

uint64_t timeline_stamp_on(const struct timeline *self, uint64_t last_us, uint64_t steady_us)
{
    const struct timeline_mark *mark = last_mark(self);
    uint64_t passed_us = steady_us > mark->steady_us ? steady_us - mark->steady_us : 0;
    return max_u64(last_us, mark->at_us + (mark->is_slow ? passed_us / SLOW : passed_us));
}

void timeline_mark_now(const struct timeline *self, uint64_t last_us, uint64_t real_us,
                       uint64_t steady_us, struct timeline_mark *ret_mark)
{
    uint64_t after_us = max_u64(last_us, last_mark(self)->at_us) + 1;
    *ret_mark = (struct timeline_mark){
        .at_us = max_u64(real_us, after_us), .steady_us = steady_us, .is_slow = real_us < after_us};
}

bool timeline_stamp(const struct timeline *self, uint64_t last_us, uint64_t real_us,
                    uint64_t steady_us, uint64_t *ret_us, struct timeline_mark *ret_mark)
{
    const struct timeline_mark *mark = last_mark(self);
    uint64_t on_us = timeline_stamp_on(self, 0, steady_us);
    bool is_right = mark->is_slow ? real_us <= on_us
                                  : real_us <= on_us + TIMELINE_TOLERATED_US &&
                                        on_us <= real_us + TIMELINE_TOLERATED_US;
    /* A new mark is also needed if an older version stored times in the future, or if the steady
     * clock was lost and restarted at an earlier time. */
    bool is_last_past = last_us <= timeline_stamp_on(self, 0, steady_us + TIMELINE_TOLERATED_US);
    if (is_right && is_last_past && steady_us >= mark->steady_us) {
        *ret_us = max_u64(last_us, max_u64(on_us, real_us));
        return false;
    }
    timeline_mark_now(self, last_us, real_us, steady_us, ret_mark);
    *ret_us = ret_mark->at_us;
    return true;
}

/* --- marks --- */

/* Remove one mark: the one whose neighbours are closest to each other, relative to their age. This
 * makes the times of old records less exact, so such a record may be removed late. */
static void timeline_thin(struct timeline *self)
{
    struct timeline_mark *marks = self->marks;
    uint64_t now_us = last_mark(self)->steady_us;
    uint64_t least = UINT64_MAX;
    size_t least_at = 1;
    for (size_t i = 1; i + 1 < self->count; i++) {
        uint64_t gap_us = marks[i + 1].steady_us - marks[i - 1].steady_us;
        uint64_t part = gap_us / ((now_us - marks[i + 1].steady_us) / 1024 + 1);
        if (part < least) {
            least = part;
            least_at = i;
        }
    }
    marks[least_at - 1].is_thinned = true;
    memmove(&marks[least_at], &marks[least_at + 1], (self->count - least_at - 1) * sizeof(*marks));
    self->count--;
}

void timeline_restore(struct timeline *self, const struct timeline_mark *mark)
{
    self->marks = mem_resize(self->marks, self->count + 1, sizeof(*self->marks));
    self->marks[self->count++] = *mark;
}

void timeline_add(struct timeline *self, const struct timeline_mark *mark)
{
    if (mark->at_us <= last_mark(self)->at_us) {
        return;
    }
    if (self->count == TIMELINE_MARKS_MAX) {
        timeline_thin(self);
    }
    if (self->count == 0) {
        timeline_restore(self, &BEGINNING);
    }
    /* the steady clock was lost and restarted at an earlier time */
    for (size_t i = 0; i < self->count; i++) {
        self->marks[i].steady_us = min_u64(self->marks[i].steady_us, mark->steady_us);
    }
    timeline_restore(self, mark);
}

void timeline_end_slow(struct timeline *self)
{
    if (self->count != 0) {
        self->marks[self->count - 1].is_slow = false;
    }
}

uint64_t timeline_marked_us(const struct timeline *self)
{
    return last_mark(self)->at_us;
}

void timeline_cut(struct timeline *self, uint64_t marked_us)
{
    while (self->count > 0 && last_mark(self)->at_us > marked_us) {
        self->count--;
    }
    if (self->count == 1) { /* only the initial mark is left */
        timeline_release(self);
    }
}

/* --- converting --- */

uint64_t timeline_steady(const struct timeline *self, uint64_t at_us)
{
    size_t i = self->count;
    while (i > 1 && self->marks[i - 1].at_us > at_us) {
        i--;
    }
    const struct timeline_mark *mark = i > 0 ? &self->marks[i - 1] : &BEGINNING;
    uint64_t end_us = i < self->count ? self->marks[i].steady_us : UINT64_MAX;
    if (mark->is_thinned) {
        return end_us;
    }
    uint64_t passed_us = at_us - mark->at_us;
    return min_u64(end_us, mark->steady_us + (mark->is_slow ? passed_us * SLOW : passed_us));
}

uint64_t timeline_stored(const struct timeline *self, uint64_t steady_us)
{
    size_t i = self->count;
    while (i > 1 && self->marks[i - 1].steady_us > steady_us) {
        i--;
    }
    const struct timeline_mark *mark = i > 0 ? &self->marks[i - 1] : &BEGINNING;
    uint64_t end_us = i < self->count ? self->marks[i].at_us - 1 : UINT64_MAX;
    if (mark->is_thinned) {
        return mark->at_us;
    }
    uint64_t passed_us = steady_us - mark->steady_us;
    return min_u64(end_us, mark->at_us + (mark->is_slow ? passed_us / SLOW : passed_us));
}
