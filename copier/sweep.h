/* sweep: Kafka forgets a tombstone after delete.retention.ms. A copy that comes later finds only a
 * gap, and would keep the deleted key. Such a copy is *in doubt*: records are still copied, but a
 * planned promotion waits. A *sweep* ends the doubt. It reads both sides from their start, at one
 * replica, and removes the values that the source no longer has.
 *
 * A doubt is not stored. So a copier begins by doubting each compacted copy that has records. */
#ifndef COPIER_SWEEP_H
#define COPIER_SWEEP_H

#include "copier/page.h"

struct copy;

/* What is known of one replica at the source. */
struct sweep {
    int64_t replica;
    uint64_t read_all_us;  /* the copy has every tombstone from before this time; 0: unknown */
    uint64_t tombstone_ms; /* the lowest lag_max_ms since then */
    bool is_at_end;        /* as the last page was */
    uint64_t rest_until_us;
    bool lacked_none; /* the last sweep has ended with `lacked` empty */

    /* The sweep that is under way, unless `end` is 0. */
    uint64_t at;
    uint64_t done; /* all removals below it are stored */
    uint64_t end;
    uint64_t began_us;
    bool has_new_doubt;
    struct hash64 *lacked;  /* hashes of keys whose last record is a tombstone only at the source */
    struct offset_set gone; /* not yet removed from the copy */
};

bool sweep_is_in_doubt(const struct copy *copy);
bool sweep_is_due(const struct copy *copy);

/* The steps of a turn, in their order. If a sweep is due, compare one page. */
int sweep_read(struct copy *copy, size_t bytes_max);
/* This page continues the copy, and is about to be stored. */
void sweep_note_page(struct copy *copy, const struct page *page);
/* The copy has reached the source's end, and `gone` was removed from it. */
void sweep_note_removed(struct copy *copy);

/* After an error or a lost connection: forget what was read, but not stored. */
void sweep_interrupt(struct sweep *self);
void sweep_release(struct sweep *self);

#endif
