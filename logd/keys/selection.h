/* selection: tells from a stream's summaries which records have a key or match a filter, so that
 * the others need not be read. For the leader. */
#ifndef LOGD_KEYS_SELECTION_H
#define LOGD_KEYS_SELECTION_H

#include "common/base/key_filter.h"

struct logd;
struct stream;

struct key_query {
    struct span key;                 /* empty: any */
    const struct key_filter *filter; /* NULL: none */
    bool only_last;                  /* only the last record of each key */
    bool fills_gaps;                 /* otherwise all records of a gap are selected */
    bool is_census; /* it counts all keys, which is no reason to summarise each new record */
    uint64_t work;  /* rises by the cost, in bytes of a scan */
    uint64_t
        before; /* not 0: the last records as if the stream ended here; at most its stable offset */
};

/* The chosen offsets of a range. Some of them may be removed. */
struct selection {
    const struct stream *stream;
    uint64_t first;
    uint64_t end;
    uint64_t *bits; /* NULL: none is chosen, or with is_all, each one */
    size_t words;   /* of `bits`; no later offset is chosen */
    uint64_t near;  /* reading past so many records is cheaper than another read */
    bool is_all;
    bool is_exact; /* all chosen records match */
};

struct selections *selections_new(struct logd *logd);

/* Is a query that fills no gaps worth it? */
bool selection_can_help(const struct stream *stream);
/* Get a selection for a range that has the kept record `from`; valid until the next call. Only a
 * query for last records can fail, like key_search_newest. With ERR_CORRUPT, the records from
 * `from` to *ret_corrupt_last are damaged. */
int selection_get(struct stream *stream, struct key_query *query, uint64_t from,
                  const struct selection **ret_selection, uint64_t *ret_corrupt_last);
bool selection_has(const struct selection *self, uint64_t offset);
/* The next chosen and kept offset from `from` on, or else `end`. */
uint64_t selection_next(const struct selection *self, uint64_t from);
/* The chosen and kept records of a range. */
struct selection_count {
    uint64_t records;
    uint64_t first; /* 0: there is none */
    uint64_t last;
    uint64_t work; /* that it took to count them */
};
/* Count from `from` to before `end`, which is at most the selection's end. Not with `is_all`. */
struct selection_count selection_count(const struct selection *self, uint64_t from, uint64_t end);
/* Where a read that begins with this chosen offset should end. */
uint64_t selection_read_end(const struct selection *self, uint64_t from);

#endif
