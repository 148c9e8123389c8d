/* confirm: learns whether the server has refused an ephemeral message or a reply. Their frames get
 * no answer. So a Ping follows them through the outbox, and its Pong has the first refusal. */
#ifndef CLIENT_CONN_CONFIRM_H
#define CLIENT_CONN_CONFIRM_H

#include "common/wire/client.view.h"

#include "client/base/client.h"

/* --- lock held --- */

/* Send the outbox, and wait until the server has routed or refused all of it. Does not wait for the
 * server while no answer can be read. Returns 0, the first refusal that was not reported yet, or
 * ERR_TIMEOUT; errors are noted for rg_last_error. */
int confirm_outbox(struct rg_client *client, uint64_t until_us);
/* A Pong has come. Returns 0 or ERR_PROTOCOL. */
int confirm_take_pong(struct rg_client *client, const struct pong_view *pong);

#endif
