/* fetches: which records Kafka's clients have fetched from a queue. A Kafka commit names only an
 * offset, so this tells a consumer that has worked up to there from one that has jumped there.
 * Only in the leader's memory. The upper half of a *fetcher* (Read.fetcher) is a hash of the client
 * ID, and the lower half stands for the connection. A *run* has consecutive fetches of one fetcher.
 * A commit comes over another connection, so it is compared with all runs of its client ID. */
#ifndef LOGD_STREAM_FETCHES_H
#define LOGD_STREAM_FETCHES_H

#include <stdbool.h>
#include <stdint.h>

enum { FETCHER_ANY = 1 };

/* Free it with mem_free. NULL stands for no fetches. */
struct fetches;

/* The fetcher has got the offsets from `first` to before `end`. Old runs are forgotten. */
void fetches_note(struct fetches **self, uint64_t fetcher, uint64_t first, uint64_t end);
/* Returns the lowest offset from which the client ID has got all offsets before `end`; `end` if it
 * has not got the offset before `end`. */
uint64_t fetches_reach_back(const struct fetches *self, uint64_t fetcher, uint64_t end);
/* The same, but only the run counts that has begun at the highest offset. Many programs share a
 * default client ID, so a longer run may belong to a tool that has only looked at the records. */
uint64_t fetches_last_start(const struct fetches *self, uint64_t fetcher, uint64_t end);
/* Has any known run of fetches begun at this offset or earlier? */
bool fetches_began_by(const struct fetches *self, uint64_t offset);

#endif
