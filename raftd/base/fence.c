/* fence: see the header. Owns the marks. Must never forget a mark without moving `floor` up to
 * it. */
#include "raftd/base/fence.h"

#include "common/base/bytes.h"
#include "common/base/hash.h"
#include "common/base/list.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"

struct fence {
    struct hash64 *marks;      /* by subject */
    struct list by_age;        /* the oldest mark first */
    struct fence_moment floor; /* the mark of all subjects */
};

struct mark {
    struct list link;
    uint64_t subject;
    uint64_t origin; /* of the last change */
    /* Of that origin's changes since another origin has marked the subject: the last to arrive. */
    uint64_t arrived_ms;
    uint64_t number;
    struct fence_moment last;
    struct fence_moment of_others; /* `last` before this origin's first change */
};

struct fence *fence_new(void)
{
    struct fence *self = MEM_NEW(struct fence);
    self->marks = hash64_new();
    list_init(&self->by_age);
    return self;
}

void fence_destroy(struct fence **self)
{
    if (*self != NULL) {
        hash64_destroy_all(&(*self)->marks);
        MEM_FREE(*self);
    }
}

void fence_subject_append(struct buf *subjects, char kind, struct span namespace_, struct span name,
                          struct span group)
{
    uint64_t hash = hash_bytes(group, hash_bytes(name, hash_bytes(namespace_, (uint8_t) kind)));
    bytes_put_u64(buf_reserve(subjects, FENCE_SUBJECT_SIZE), hash);
    buf_advance(subjects, FENCE_SUBJECT_SIZE);
}

static struct fence_moment later_of(struct fence_moment one, struct fence_moment other)
{
    return (struct fence_moment){max_u64(one.ms, other.ms), max_u64(one.revision, other.revision)};
}

void fence_mark_all(struct fence *self, struct fence_moment moment)
{
    self->floor = later_of(self->floor, moment);
}

static void forget_old_marks(struct fence *self, uint64_t now_ms)
{
    LIST_EACH (struct mark, mark, &self->by_age, link) {
        if (hash64_count(self->marks) <= FENCE_MARKS_MAX &&
            now_ms <= mark->last.ms + STAMP_LIFE_MS_MAX) {
            return;
        }
        fence_mark_all(self, mark->last);
        list_remove(&mark->link);
        mem_free(hash64_remove(self->marks, mark->subject));
    }
}

/* For a stamp of the mark's origin. */
static bool has_arrived_since(const struct stamp *stamp, const struct mark *mark)
{
    return stamp->arrived_ms != mark->arrived_ms ? stamp->arrived_ms > mark->arrived_ms
                                                 : stamp->number >= mark->number;
}

void fence_mark(struct fence *self, struct span subjects, const struct stamp *stamp,
                struct fence_moment moment)
{
    for (size_t at = 0; at + FENCE_SUBJECT_SIZE <= subjects.size; at += FENCE_SUBJECT_SIZE) {
        uint64_t subject = bytes_get_u64(subjects.data + at);
        struct mark *mark = hash64_get(self->marks, subject);
        if (mark == NULL) {
            mark = MEM_NEW(struct mark);
            mark->subject = subject;
            list_init(&mark->link);
            (void) hash64_put(self->marks, subject, mark); /* it is new */
        }
        if (mark->origin != stamp->origin) {
            mark->of_others = mark->last;
        }
        if (mark->origin != stamp->origin || has_arrived_since(stamp, mark)) {
            mark->origin = stamp->origin;
            mark->arrived_ms = stamp->arrived_ms;
            mark->number = stamp->number;
        }
        mark->last = later_of(mark->last, moment);
        list_move_back(&self->by_age, &mark->link);
    }
    forget_old_marks(self, moment.ms);
}

static bool may_follow_arrival(struct fence_moment moment, const struct stamp *stamp,
                               uint64_t arrival_ms)
{
    return moment.ms >= arrival_ms && moment.revision > stamp->revision;
}

bool fence_stops(const struct fence *self, struct span subjects, const struct stamp *stamp,
                 uint64_t arrival_ms, uint64_t now_ms)
{
    if (subjects.size == 0 || now_ms <= arrival_ms + FENCE_LATE_MS) {
        return false;
    }
    for (size_t at = 0; at + FENCE_SUBJECT_SIZE <= subjects.size; at += FENCE_SUBJECT_SIZE) {
        const struct mark *mark = hash64_get(self->marks, bytes_get_u64(subjects.data + at));
        if (mark == NULL) {
            continue;
        }
        bool came_before = mark->origin == stamp->origin && has_arrived_since(stamp, mark);
        if (may_follow_arrival(came_before ? mark->of_others : mark->last, stamp, arrival_ms)) {
            return true;
        }
    }
    return may_follow_arrival(self->floor, stamp, arrival_ms);
}
