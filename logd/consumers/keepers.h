/* keepers: the groups that keep a stream's records, arranged so that judging a record (finished.h)
 * visits only the groups that the record concerns. Only the leader has keepers.
 *
 * A group keeps a record that its filter does not match only in three cases: the filter is about to
 * change, the record is on its way to the dead-letter stream, or the record was delivered under an
 * earlier filter and is not acknowledged. A group for which one of these cases is possible is
 * *unsure*. The log does not store earlier filters, so all that a group had delivered before it got
 * its keeper counts as delivered under an earlier filter.
 *
 * Invariant, after keepers_update: each group has a keeper with its present facts. A keeper is in
 * `unfiltered` or in `by_filter`, and also in `unsure` if its group is unsure. So keepers_visit
 * reaches every group that wants or keeps a record. */
#ifndef LOGD_CONSUMERS_KEEPERS_H
#define LOGD_CONSUMERS_KEEPERS_H

#include "common/base/heap.h"
#include "common/base/list.h"
#include "logd/consumers/filter_index.h"

struct groups;
struct hosted;

struct keeper_facts {      /* all zero for an in-memory group of a work queue */
    struct hosted *hosted; /* NULL: the group has no position yet */
    const struct key_filter *filter;
    uint64_t end;          /* the group has not got the records from this offset on */
    uint64_t reader_first; /* groups_reader_first */
    bool keeps;
    bool is_known;    /* the group counts for stream.groups_known */
    bool needs_keys;  /* offsets alone do not tell what the group has finished */
    bool is_changing; /* its next filter may match any record */
    bool may_hold;    /* it is changing, or has a filter and dying messages */
};

struct keeper {
    struct heap_node reader; /* must stay the first field */
    uint64_t group_id;
    struct keeper_facts facts;
    uint64_t earlier_end; /* no record from this offset on was delivered under an earlier filter */
    struct filter_place *place;
    struct list unfiltered;
    struct list unsure;
};

struct keepers {
    struct groups *groups;
    struct hash64 *by_id;
    struct filter_index *by_filter; /* NULL: no group has had a filter */
    struct list unfiltered;
    struct list unsure;  /* until the next keepers_update, also the groups that have changed */
    struct heap readers; /* by reader_first, unless that is 0 */
    struct keeper_sums {
        size_t known, needing_keys, holding;
        uint64_t end; /* the highest */
    } sums;
    bool is_end_stale; /* sums.end may be too high */
    bool is_interest;  /* retention_is_interest; if that changes, make new keepers */
};

void keepers_init(struct keepers *self, struct groups *groups);
void keepers_release(struct keepers *self);

/* The group's state has changed, or a new configuration for the group waits. */
void keepers_note(struct keepers *self, uint64_t group_id);
/* The group is new or gone, has got a position, or has another configuration. Or a returning
 * consumer has named deliveries of an earlier leader. */
void keepers_replace(struct keepers *self, uint64_t group_id);
/* Bring the noted keepers up to date. Call it before reading any fact. */
void keepers_update(struct keepers *self);

/* Call `visit` with each struct keeper that a record with this key may concern, perhaps twice.
 * Returns false if `visit` has stopped. */
bool keepers_visit(const struct keepers *self, struct span key, filter_found_fn *visit, void *ud);
/* The lowest groups_reader_first; 0: no group is a reader. */
uint64_t keepers_readers_first(const struct keepers *self);

/* Check the invariant with a walk over all groups. */
bool keepers_invariant(const struct keepers *self);

#endif
