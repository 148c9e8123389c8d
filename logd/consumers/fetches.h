/* fetches: which records of a queue a Kafka commit acknowledges. A commit names only an offset, and
 * a Fetch names no group. So the stream's leader compares them by client ID, to tell a consumer
 * that has worked up to an offset from one that has jumped there.
 *
 * A *run* has consecutive fetches of one connection, so a jump begins a new run. Runs are only in
 * memory. The group's note has the last *committer*, and the end of what that has fetched. The log
 * has this end before the fetch is answered, so it survives each change of leader.
 *
 * A commit acknowledges the records before the noted end if it has the same committer. It also
 * acknowledges the run that contains its offset. Many programs share a default client ID, so of
 * several such runs only the one with the highest start counts. */
#ifndef LOGD_CONSUMERS_FETCHES_H
#define LOGD_CONSUMERS_FETCHES_H

#include "common/base/buf.h"
#include "common/base/payload.h"
#include "common/base/ranges.h"

struct fetch_answer;
struct hosted;
struct stream;

/* Note what a Kafka client gets from a queue. Returns true if the answer has to wait for the log:
 * then it is sent later, and the caller must not send it. */
bool fetches_take(struct stream *stream, const struct fetch_answer *answer);

/* Returns the offsets above `before` that a commit of `floor` does not acknowledge. `hosted` is
 * NULL for a new group. `committer` is as GroupControl.fetcher. */
struct range fetches_missed(const struct stream *stream, const struct hosted *hosted,
                            uint64_t committer, uint64_t before, uint64_t floor);
/* A commit has moved the group from the floor `before`. Append the fields for its next note. */
void fetches_commit(struct hosted *hosted, uint64_t committer, uint64_t before, struct buf *note);

#endif
