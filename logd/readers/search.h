/* search: finds the records for a read with `filter`, `key`, `last_per_key`, `sought`,
 * `reaches_ms` or `highest`. */
#ifndef LOGD_READERS_SEARCH_H
#define LOGD_READERS_SEARCH_H

#include "common/base/key_filter.h"
#include "common/wire/client.view.h"
#include "logd/stream/pick.h"

struct search {
    struct key_filter *filter; /* NULL: none */
    struct buf key;            /* empty: any */
    struct buf sought;         /* an encoded Sought; empty: any record */
    uint64_t compared;         /* with `sought`: records, in all calls */
    struct scan_order *order;  /* with `sought`: see scanner_search */
    bool last_per_key;
    bool only_counts;
    bool is_by_time;
    bool is_uncommitted;
    uint64_t wanted_ms; /* as in peaks_search */
    uint64_t matches;   /* with only_counts; the pick stays empty */
    uint64_t first_match;
    uint64_t last_match;      /* only with a filter or a key */
    struct offset_set *found; /* NULL, or it gets the counted offsets: records_max in a call */
    uint64_t before;          /* not 0: the stream ends here at the latest */
    uint64_t last_before;     /* as in Read; 0: none */
    uint64_t scanned;         /* bytes, in all calls */
};

/* Read the fields of a Read. Returns NULL, or what is wrong with them. */
const char *search_init(struct search *self, const struct read_view *read);
void search_release(struct search *self);
/* Does it leave out any records? */
bool search_is_set(const struct search *self);
/* Where the stream ends for it. */
uint64_t search_end(const struct search *self, const struct stream *stream);
/* Has it scanned as much as one request may? */
bool search_is_spent(const struct search *self);

/* Add the matching records from *offset on to the empty pick, and move *offset behind those that
 * were scanned. Returns 0 if it has moved, even without a match; for a search by time, see peaks.h.
 * Errors: those of read_rate_scan and selection_get. With ERR_CORRUPT, the records from *offset to
 * *ret_corrupt_last are damaged. With `sought`, *offset may also move before ERR_AGAIN. */
int search_run(struct search *self, struct stream *stream, uint64_t *offset, uint32_t records_max,
               uint64_t bytes_max, struct pick *pick, uint64_t *ret_corrupt_last);

#endif
