/* key_search: finds the newest record of a key in a stream's summaries (summaries.h). It reads only
 * the gaps after that record, the newest one first. For the leader. */
#ifndef LOGD_KEYS_KEY_SEARCH_H
#define LOGD_KEYS_KEY_SEARCH_H

#include "common/base/ranges.h"
#include "common/base/span.h"

struct stream;

#define KEYS_LACK_ROOM "neither the disk nor memory.keys of logd has room for the stream's keys"

/* Find the key's newest kept record from `from` on, below the stable offset; 0: there is none.
 * Returns 0 or:
 * - ERR_OVERLOADED: it needs more turns. The stream's readers are woken meanwhile;
 * - ERR_CORRUPT: the records in *ret_damaged may have the key;
 * - ERR_QUOTA: KEYS_LACK_ROOM. */
int key_search_newest(struct stream *stream, struct span key, uint64_t from, uint64_t *ret_offset,
                      struct range *ret_damaged);
/* Close all gaps from `from` on, except those of damaged records. Errors as above. */
int key_search_prepare(struct stream *stream, uint64_t from);
/* After that: the newest kept record of a folded key (summary.h) from `from` on, and below `end`;
 * 0: there is none. */
uint64_t key_search_between(struct stream *stream, struct span key, uint64_t from, uint64_t end);
/* Has the stream's share of this turn room for more work on keys? */
bool key_search_may_work(const struct stream *stream);
/* Count this work, and wake the stream's readers in the next turn. Returns ERR_OVERLOADED. */
int key_search_pause(struct stream *stream, uint64_t work);
/* Go on reading gaps. Call it before the stream's readers are woken. */
void key_search_turn(struct stream *stream);

#endif
