/* replies: everything that is sent through the outbox and gets an answer: requests, publishes with
 * a receipt, and replies that wait for a result. */
#ifndef CLIENT_TOPICS_REPLIES_H
#define CLIENT_TOPICS_REPLIES_H

#include "client/queue/parcel.h"

enum { ASKS_OPEN_MAX = 65536 };

/* --- lock held --- */

/* Send an ask. If nobody waits for it, it must be allocated, and is freed after its last result.
 * The frame consists of `head` (encoded fields) and `message` (a `messages` field, or empty). */
void ask_start(struct rg_client *client, struct ask *ask, uint32_t field, struct span head,
               struct span message, uint64_t deadline_us);
/* End the ask if it was not sent yet. Returns false if it was sent or has ended. */
bool ask_withdraw(struct rg_client *client, uint64_t corr, int result);
/* Is the ask with this correlation number still open? */
bool ask_is_open(const struct rg_client *client, uint64_t corr);
/* Start an ask and wait for its result, which is noted for rg_last_error. Releases `message`. The
 * thread may be cancelled, so the caller must own nothing else. */
int ask_and_wait(struct rg_client *client, struct ask *ask, uint32_t field, struct span head,
                 struct buf *message, uint64_t deadline_us);

/* An answer has come. Returns 0, or an error if the connection must be closed. */
int ask_answered(struct rg_client *client, struct pending *pending, uint32_t field,
                 struct span body);
/* The connection is lost. End all asks that were sent, with an unknown outcome. */
void asks_lost(struct rg_client *client);
void asks_stop(struct rg_client *client);
/* Is any ask sent and not answered? */
bool asks_are_sent(const struct rg_client *client);

#endif
