/* entries: the streams of a mirror, as the lists at home and at the source show them. This is the
 * inside of `struct source_list`. @thread main */
#ifndef COPIER_ENTRIES_H
#define COPIER_ENTRIES_H

#include "copier/outcomes.h"
#include "copier/vhost.h"

/* A stream that either list has named. */
struct entry {
    char *name;
    bool is_chosen; /* by the mirror's matchers */
    /* only for the main thread */
    struct list_item_view item; /* at home, in this round */
    struct source_item source;  /* in this round; no name: it is not listed */
    bool is_table;              /* of timers, when the source last listed it */
    bool is_routed;             /* as in source_item, at that time */
    bool is_replaced;           /* it was promoted, and the source has another stream of its name */
    uint64_t news;              /* stands for its last known end and settings, */
    uint64_t changed_us;        /* and when they or its job last changed */
    struct lap_goal goal, frozen_goal;
    /* under the lock */
    struct buf refusal;  /* source_item.problem */
    struct buf bindings; /* when the source last listed it */
    struct sight sight, period;
    struct list queued;
    uint64_t began_us; /* of the turn that now owns `copy`; 0: there is none */
    uint64_t retry_us;
    struct buf problem; /* why it has no copy */
    struct buf remarks; /* what is missing with it */
    uint64_t tried_us;  /* of the sight that has led to these two */
    struct copy copy;
};

struct source_list {
    struct mirror mirror;
    const Railgun__MirrorSpec *spec;
    struct hash *entries; /* by name */
    struct buf problem;   /* of the last round */
    struct buf remarks;   /* of the last list that has succeeded */
    struct buf new_remarks;
    struct buf matchers;
    bool has_strays;     /* some copies are no longer chosen */
    bool has_listed;     /* since this node leads the mirror's stream */
    uint64_t ask;        /* CopyInfo.asked_us of that stream, */
    bool has_parent;     /* pushd reads the standard output */
    uint64_t asked_us;   /* and when we first saw it */
    uint64_t listing_us; /* when the source was last asked for its list */
    struct outcomes outcomes;
    struct vhost vhost;
    pthread_mutex_t lock;
    pthread_cond_t has_work;
    struct list queue;
    struct list doubtful; /* those that may hang; they get at most half of the threads */
    unsigned doubtful_running;
    unsigned threads;
};

/* Find or add it. */
struct entry *entry_get(struct source_list *self, struct span name, struct span timers_of);
void entry_remove(struct source_list *self, struct entry *entry);
/* The stream was a copy of this mirror. Only a frozen Railgun stream can become one again. */
bool entry_is_promoted(const struct source_list *self, const struct list_item_view *item);
/* Returns an owned array, sorted by name. `takes` NULL: all. */
struct entry **entries_sorted(const struct source_list *self, bool (*takes)(const struct entry *),
                              size_t *ret_count);

/* Connect if needed, and set `source` in each entry that the source lists. */
int entries_list_source(struct source_list *self, struct buf *why);
/* Append the mirror's remarks, by the last list that has succeeded. Missing streams come first. */
void entries_remark(struct source_list *self, struct buf *out);

/* dry_run.c: write Remarks to the standard output and return 0, or write a problem and return 1. */
int dry_run(struct source_list *self);

#endif
