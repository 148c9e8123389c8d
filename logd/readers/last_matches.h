/* last_matches: finds where the last N records begin that match a key or a filter. Searches only go
 * forwards, so it counts the matches in growing windows, from the end of the stream backwards. */
#ifndef LOGD_READERS_LAST_MATCHES_H
#define LOGD_READERS_LAST_MATCHES_H

#include "common/base/ranges.h"
#include "logd/readers/search.h"

struct last_matches {
    uint64_t offset;  /* the result: the oldest of the last N matches; 0: there is no match */
    uint64_t wanted;  /* so many are still needed, from the window or before it; 0: it has ended */
    uint64_t first;   /* of the window */
    uint64_t before;  /* the window's end */
    uint64_t at;      /* the window is searched up to here */
    uint64_t counted; /* matches in the window so far */
    uint64_t skip;    /* not 0: the window has too many. The result is so many matches after `at` */
};

/* Begin a search among the records before `end`. */
struct last_matches last_matches_begin(uint64_t count, uint64_t end);
/* Go on for as long as one request may. `chosen` has the key or filter. Returns 0 when the search
 * has ended, ERR_INCOMPLETE if it needs another call, or an error of search_run. */
int last_matches_find(struct last_matches *self, struct stream *stream, const struct search *chosen,
                      struct range *ret_damaged);

#endif
