/* timeline: converts the stored times of a stream's records to the steady clock, to find out how
 * old they are. Stored times follow the wall clock, which may be wrong, and never go back.
 * Durations are counted by the steady clock (common/store/steady.h). Pure values.
 *
 * A timeline is a list of marks. A mark says that stored time `at_us` was given at `steady_us`.
 * From there on stored times advance normally. If the wall clock is behind the last stored time,
 * stored times do not stop, but advance a thousand times slower until the wall clock has caught up.
 * After somebody has set the wall clock, a new mark is added before the next entry. Marks are
 * entries of the stream's log, so the log alone decides which records are too old. Without marks,
 * stored times are times of the steady clock. */
#ifndef LOGD_RECORDS_TIMELINE_H
#define LOGD_RECORDS_TIMELINE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct timeline_mark {
    uint64_t at_us;
    uint64_t steady_us;
    bool is_slow; /* the wall clock was behind */
    /* marks between this one and the next were removed: all records between the two count as
     * written at the time of the next */
    bool is_thinned;
};

/* A zeroed struct is valid and has no marks. */
struct timeline {
    struct timeline_mark *marks;
    size_t count;
};
void timeline_release(struct timeline *self);

/* The wall clock may be off by this much before a mark is added. So an entry may count as this much
 * younger than it is, but never as older. */
enum { TIMELINE_TOLERATED_US = 100000 };

/* Get the time for a new entry, which is never before `last_us`. Returns true if a mark must be
 * logged before the entry: *ret_mark, with the same time. */
bool timeline_stamp(const struct timeline *self, uint64_t last_us, uint64_t real_us,
                    uint64_t steady_us, uint64_t *ret_us, struct timeline_mark *ret_mark);
/* Like timeline_stamp, but never asks for a mark: the time continues from the last mark. */
uint64_t timeline_stamp_on(const struct timeline *self, uint64_t last_us, uint64_t steady_us);

/* Get a mark that begins now, even if the wall clock was not set. */
void timeline_mark_now(const struct timeline *self, uint64_t last_us, uint64_t real_us,
                       uint64_t steady_us, struct timeline_mark *ret_mark);

/* Add a mark. Does nothing if the mark exists. Old marks are removed so that at most
 * TIMELINE_MARKS_MAX are left. */
enum { TIMELINE_MARKS_MAX = 64 };
void timeline_add(struct timeline *self, const struct timeline_mark *mark);
/* Let stored times advance normally after the newest mark: they come from another clock now. */
void timeline_end_slow(struct timeline *self);
/* The stored time of the newest mark; 0: there is none. */
uint64_t timeline_marked_us(const struct timeline *self);
/* Remove all marks after the one with this stored time. */
void timeline_cut(struct timeline *self, uint64_t marked_us);
/* Add the next mark of a saved timeline. */
void timeline_restore(struct timeline *self, const struct timeline_mark *mark);

/* The steady time of a stored time. If it is not known exactly, the result is too late rather than
 * too early. */
uint64_t timeline_steady(const struct timeline *self, uint64_t at_us);
/* The reverse of timeline_steady. If the result is not known exactly, it is too early rather than
 * too late. */
uint64_t timeline_stored(const struct timeline *self, uint64_t steady_us);

#endif
