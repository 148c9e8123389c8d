/* silence: notices long before the heartbeats do that the client's node has fallen silent, because
 * its machine has lost power, its cable is cut, or its frontd hangs.
 *
 * While the client waits for something, it pings a quiet node. A missing answer proves nothing: a
 * node that is short of memory or applies a quota does not read the connection, and a slow link
 * delays the ping. So scout.c asks on new connections, and the client leaves only if its node does
 * not answer there either, and another node does. Runs on the I/O thread with the lock held. */
#include <stdio.h>
#include <sys/socket.h>

#include "common/base/err.h"
#include "common/wire/client.pb-c.h"

#include "client/base/client.h"
#include "client/conn/conn.h"
#include "client/io/io.h"

enum {
    QUIET_US = 1000 * 1000,      /* ping after this time if a request is open */
    QUIET_IDLE_US = 2000 * 1000, /* or after this if there are only consumers and subscriptions */
    PONG_US = 1000 * 1000,       /* time for the answer, before the nodes are asked */
};

/* Is there another node to go to? Clients of the Unix socket want this very node. */
static bool silence_is_watched(const struct rg_client *client)
{
    return client->state == CLIENT_UP && client->addresses.count > 1 &&
           client->scout.reach.node != 0 &&
           client->addresses.items[client->address_index].port != 0 &&
           !subscriptions_are_full(client);
}

/* When the node has been quiet for too long; UINT64_MAX: the client waits for nothing. */
static uint64_t silence_ping_us(const struct rg_client *client)
{
    const struct conn *conn = &client->conn;
    /* Ephemeral messages and acknowledgements get no answer, but must arrive. */
    if (hash64_count(client->pending) != 0 || conn->sent_us > conn->received_us) {
        return conn->received_us + QUIET_US;
    }
    return list_is_empty(&client->channels.all) ? UINT64_MAX : conn->received_us + QUIET_IDLE_US;
}

static int silence_leave(struct rg_client *client)
{
    /* Discard what is not sent yet. If the cable is mended, it would arrive after newer data. */
    const struct linger at_once = {.l_onoff = 1, .l_linger = 0};
    /* if this fails, the connection is closed as usual */
    (void) setsockopt(client->conn.fd, SOL_SOCKET, SO_LINGER, &at_once, sizeof(at_once));
    (void) snprintf(client->last_detail, sizeof(client->last_detail),
                    "this node has fallen silent, and another one answers");
    return ERR_HEARTBEAT_LOST;
}

int silence_check(struct rg_client *client, uint64_t read_us)
{
    struct silence *self = &client->silence;
    if (read_us < self->look_us || !silence_is_watched(client)) {
        return 0;
    }
    uint64_t now_us = client_now_us();
    uint64_t ping_us = silence_ping_us(client);
    self->look_us = now_us + SILENCE_LOOK_US;
    if (!silence_lasts(client)) {
        self->has_other = false;
        if (read_us >= ping_us) {
            conn_queue_frame(client, 0, 0, RAILGUN__FRAME__BODY_PING, (struct span){0});
            self->pinged_us = now_us;
            self->look_us = now_us + PONG_US;
        } else if (ping_us < self->look_us) {
            self->look_us = ping_us;
        }
    } else if (self->has_other) {
        client->scout.has_found = true;
        client->scout.found = self->other;
        return silence_leave(client);
    } else {
        scout_find_live(client);
    }
    return 0;
}

uint64_t silence_next_us(const struct rg_client *client)
{
    return silence_is_watched(client) ? client->silence.look_us : UINT64_MAX;
}
