/* shares: divides the memory for open requests (limits.parked) among the streams of a cluster, so
 * that one stream that does not answer holds up no other.
 *
 * A stream may use as much as is still free: half if it is alone, a third if there are two. Beyond
 * that, a client that uses only this stream is not read until there is room. Other clients are
 * served from a reserve, so that their acknowledgements and their other streams do not wait.
 *
 * A stream that has answered nothing for 3 s is *stalled*. Stalled streams share a budget of their
 * own, and requests beyond it are refused. */
#ifndef FRONTD_SESSION_SHARES_H
#define FRONTD_SESSION_SHARES_H

#include <stdbool.h>

#include "frontd/catalog/catalog.h"
#include "frontd/session/session.h"

/* A stream has one share of each kind, so that questions do not wait behind records. */
enum share_kind { SHARE_PUBLISHES, SHARE_QUESTIONS };

struct shares;
struct shares *shares_new(struct frontd *frontd);

/* May the client open another request? Returns 0; ERR_AGAIN: not now, and frontd_retry is called
 * later; or ERR_NO_QUORUM: the stream is stalled. `is_reached`: there is a session with its leader. */
int shares_check(struct shares *self, struct session *session, const struct catalog_stream *stream,
                 enum share_kind kind, bool is_reached);
/* Count a request with a message of this size, until shares_release. */
void shares_take(struct shares *self, struct request *request, const struct catalog_stream *stream,
                 enum share_kind kind, uint64_t size);
/* The request has ended. Does nothing if it has no share. */
void shares_release(struct request *request);

/* The name of the stream that this share is for. */
struct span share_stream(const struct share *share);

#endif
