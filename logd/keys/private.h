/* private: the summaries of a stream, which summaries.c changes and the searches read. */
#ifndef LOGD_KEYS_PRIVATE_H
#define LOGD_KEYS_PRIVATE_H

#include "logd/keys/draft.h"
#include "logd/keys/shelf.h"

struct stream;

struct summaries {
    struct stream *stream;
    struct shelved **items; /* by offset; they never overlap, but there may be gaps */
    size_t count;
    size_t capacity;
    struct shelved **copied; /* from another node; not used until the copy ends */
    size_t copied_count;
    size_t copied_capacity;
    struct draft draft; /* after them; zeroed: none */
    uint64_t draft_number;
    /* Selections of last records have considered the records before `selected_end`. They are void
     * when `revelations` rises: more records have become known there. */
    uint64_t selected_end;
    uint64_t revelations;
    struct list of_changed; /* linked until it is tidied */
    struct list of_unsaved; /* linked if it may have something to save */
    uint64_t added_ms;
    uint64_t tidy_from; /* the next offset to check for removed records; 0: none */
    uint64_t paused_until_ms;
    uint64_t calm_at_ms; /* then `pauses` begins again */
    unsigned pauses;
    bool has_removed; /* since that check began */
    bool erases_all;  /* that check rewrites a summary even for one removed record */

    /* These belong to selection.c: */
    uint64_t survey_number; /* names the stream's surveys; 0: none yet */
    /* The cost of surveys, in lookups, less the lookups that were made or saved since. No survey
     * begins until it is 0, so surveys that are dropped too early at most double the work. */
    uint64_t survey_debt;
    uint64_t lookups_max; /* in one step; 0: the default */

    /* These belong to key_search.c: */
    bool is_asked;     /* for a last record. Then all new records are summarised */
    struct buf sought; /* the key for which gaps are being read; empty: all */
    uint64_t sought_from;
    uint64_t sought_until_ms; /* 0: no gaps are being read */
    uint64_t work;            /* for that, in this turn */
    struct hash *lookups;     /* by key, those that have taken several turns; NULL: none */
    size_t probes_max;        /* summaries that a lookup asks in one step; 0: the default */
};

/* For a search. The draft, if there is one, reaches to the end of the stream. */
struct summaries *summaries_of(struct stream *stream);
/* The index of the first summary that ends after this offset. */
size_t summaries_find(const struct summaries *self, uint64_t offset);
/* Read some records of a gap from `from` on, and summarise them. Adds the cost to *work. Returns 0,
 * ERR_QUOTA if there is no room for the summary, or an error of read_rate_scan. */
int summaries_fill(struct summaries *self, uint64_t from, uint64_t end, uint64_t *work,
                   uint64_t *ret_corrupt_last);
/* A search has failed with that ERR_QUOTA. */
void summaries_note_refusal(const struct summaries *self);
/* Turn broken summaries into gaps. Returns false if there were none. */
bool summaries_drop_broken(struct summaries *self);

#endif
