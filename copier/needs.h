/* needs: a state waits until the other copies have what its groups have stored in their streams. */
#ifndef COPIER_NEEDS_H
#define COPIER_NEEDS_H

#include <stdatomic.h>

#include "common/wire/client.view.h"

struct copy;
struct sight;

struct needs {
    uint64_t read_us;      /* when attempt.state had been read */
    struct view_list rest; /* its needs that are not met yet */
    uint64_t stamp_us;     /* the first CopyInfo.now_us of the awaited copy */
    uint64_t sound_us;     /* when that copy was last seen without a problem */
    bool is_late;          /* so the copy does not count as complete */
    struct buf problem;
    struct buf remarks; /* on streams that will not come */
};

/* Call it when attempt.state was read. */
void needs_begin(struct copy *self);
/* May that state be stored now? After NEEDS_RENEW, read a newer one. */
enum needs_verdict { NEEDS_MET, NEEDS_WAIT, NEEDS_RENEW };
enum needs_verdict needs_check(struct copy *self);

/* In a lap, all copies reach the ends that their sources had at its beginning. @thread main */
struct lap {
    uint64_t began_us; /* 0: the next one begins with this round */
    bool is_open;      /* this round has found a copy that is not there yet */
    /* for all threads */
    _Atomic uint64_t done_us; /* when the last complete one began */
};

struct lap_goal {
    uint64_t first_us; /* when the stream was first listed */
    uint64_t end;      /* 0: not known yet */
};

/* In each round, visit each stream of the source. `item` is its copy, if it has one. */
void lap_visit(struct lap *self, struct lap_goal *goal, const struct sight *sight,
               const struct list_item_view *item);
void lap_end_round(struct lap *self, uint64_t since_us);

#endif
