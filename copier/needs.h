/* needs: a copy removes a moved message only when another copy has it, whatever the source keeps.
 *
 * A state removes the finished jobs from a copy. So the state waits until the copies of its targets
 * have reached the ends that it *needs*. But a target may be a work queue that has moved the
 * message on, and has not kept it (logd/stream/keep.h). That target's copy then passes over a gap,
 * and is *marked* (CopyInfo.gap_us) until it stores a state that was read after the gap.
 *
 * A marked copy does not count as complete, and its end proves nothing. A state that needs such a
 * copy also waits for a *lap*: all copies reach the ends that their sources had at the lap's
 * beginning, and none passes over a gap meanwhile. A lap waits only for records, and records wait
 * for no copy, so cycles cannot deadlock. */
#ifndef COPIER_NEEDS_H
#define COPIER_NEEDS_H

#include <stdatomic.h>

#include "common/wire/client.view.h"

struct copy;
struct page;
struct sight;

struct needs {
    uint64_t read_us;      /* when attempt.state had been read */
    struct view_list rest; /* its needs that are not met yet */
    uint64_t stamp_us;     /* the first CopyInfo.now_us of the awaited copy */
    uint64_t sound_us;     /* when that copy was last seen without a problem */
    bool is_late;          /* so the copy does not count as complete */
    bool is_before_gap;    /* the copy was marked after that state had been read */
    struct buf problem;
    struct buf remarks; /* on streams that will not come */
};

/* Call it when attempt.state was read. */
void needs_begin(struct copy *self);
/* May that state be stored now? After NEEDS_RENEW, read a newer one. */
enum needs_verdict { NEEDS_MET, NEEDS_WAIT, NEEDS_RENEW };
enum needs_verdict needs_check(struct copy *self);

/* Before a page is stored: mark the copy if the page may lack moved messages. */
int needs_note_page(struct copy *self, const struct page *page);
/* After the state was stored: end the mark, if the state is new enough. */
int needs_note_stored(struct copy *self);

/* @thread main */
struct lap {
    uint64_t began_us; /* 0: the next one begins with this round */
    bool is_open;      /* this round has found a copy that is not there yet */
    bool has_gap;      /* this round has found a new mark */
    bool lacks_copy;   /* this round has found a stream with records, but without a copy */
    /* for all threads */
    _Atomic uint64_t done_us;  /* when the last complete one began */
    _Atomic uint64_t whole_us; /* the same, of a lap that has not passed over such a stream */
};

struct lap_goal {
    uint64_t first_us; /* when the stream was first listed */
    uint64_t end;      /* 0: not known yet */
    uint64_t gap_us;   /* the copy's mark in the last round */
};

/* In each round, visit each stream of the source. `item` is its copy, if it has one. */
void lap_visit(struct lap *self, struct lap_goal *goal, const struct sight *sight,
               const struct list_item_view *item);
void lap_end_round(struct lap *self, uint64_t since_us);

#endif
