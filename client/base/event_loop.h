/* event_loop: lets a program that must not block, such as the Python library, use a client. Not
 * part of the public API. For consumers, see client/consume/wakeup.h. */
#ifndef CLIENT_BASE_EVENT_LOOP_H
#define CLIENT_BASE_EVENT_LOOP_H

#include <stdbool.h>

struct rg_client;
struct rg_reader;
struct rg_subscription;

/* From now on, a call that finds the window or the send buffer full returns RG_ERR_AGAIN at once
 * and has no effect. Call it before other threads use the client. */
void client_never_wait_for_room(struct rg_client *client);

/* For a program that may never flush: call it after publishing to a topic. Does not wait. Returns
 * 0, or a refusal of an earlier message, which rg_es_flush then does not report. */
int client_poll_refusal(struct rg_client *client);

/* Inside an rg_published_fn, or after a successful rg_put on this thread: did the stream have the
 * record's message ID already? */
bool publish_was_duplicate(void);

/* `wake` is called whenever rg_..._next may have a new result. It runs on any thread, with the
 * client's lock held: it must not call the library. */
void reader_set_wakeup(struct rg_reader *reader, void (*wake)(void *ud), void *ud);
void subscription_set_wakeup(struct rg_subscription *subscription, void (*wake)(void *ud),
                             void *ud);

#endif
