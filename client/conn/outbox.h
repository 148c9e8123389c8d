/* outbox: ephemeral messages, requests and replies to be sent, in order. */
#ifndef CLIENT_CONN_OUTBOX_H
#define CLIENT_CONN_OUTBOX_H

#include "client/queue/parcel.h"

/* --- lock held --- */

/* Wait for room, at most request_timeout_ms. Returns 0, or ERR_AGAIN or ERR_CLOSED, noted for
 * rg_last_error. */
int outbox_wait_room(struct rg_client *client);
/* Open an EsPublish for this exchange. The caller appends `size` bytes of `messages` fields at
 * once, and then calls outbox_published. */
struct buf *outbox_publish(struct rg_client *client, struct span exchange, size_t size);
/* Call this after appending the fields. If nothing was sent for a while, they are written at once.
 * Otherwise they are written soon, together with later ones. */
void outbox_published(struct rg_client *client);
/* Add a frame that gets no answer. `head`: its fields before `messages`; `message`: one `messages`
 * field, or empty. */
void outbox_append(struct rg_client *client, uint32_t field, struct span head, struct span message);
/* Send a filled parcel (from parcel_take) at once. The outbox then owns it. */
void outbox_post(struct rg_client *client, struct parcel *parcel);
/* Write at once everything that is waiting. */
void outbox_push_out(struct rg_client *client);
/* Wait until everything added so far is passed to the system. Returns 0 or ERR_TIMEOUT. */
int outbox_flush(struct rg_client *client, uint64_t until_us);

#endif
