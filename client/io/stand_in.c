/* stand_in: reads and reconnects while the I/O thread is in a long callback. So consumers return to
 * their messages in time (consume/away.h), and extend or give back what arrives meanwhile. Runs on
 * the second sender. Must never release the lock, because the callback may end at any moment. */
#include <poll.h>

#include "common/base/err.h"

#include "client/conn/conn.h"
#include "client/conn/deadlines.h"
#include "client/consume/consume.h"
#include "client/io/io.h"

enum { WATCH_US = 500 * 1000, STEP_US = 10 * 1000 };

static void take_input(struct rg_client *client)
{
    int result = client->conn.has_input ? 0 : conn_receive(&client->conn);
    client->conn.has_input = false;
    if (result == 0) {
        client->conn.received_us = client_now_us();
        result = session_take_frames(client);
    }
    if (result < 0 && result != ERR_AGAIN && client->conn.fd != -1) {
        reconnect_lost(client, result, conn_problem(&client->conn));
    }
}

static bool socket_has(const struct rg_client *client, short events)
{
    return poll(&(struct pollfd){.fd = client->conn.fd, .events = events}, 1, 0) > 0;
}

static void step(struct rg_client *client, uint64_t now_us)
{
    if (client->state != CLIENT_CONNECTING && client->conn.fd != -1) {
        take_input(client);
    } else if (socket_has(client, POLLOUT)) {
        reconnect_writable(client);
    }
    reconnect_step(client, now_us);
    deadlines_check(client, now_us);
    channels_check(client, now_us);
    if (client->state != CLIENT_CONNECTING && client->conn.fd != -1) {
        (void) conn_write(client, false); /* the next read shows the error */
    }
}

uint64_t stand_in_turn(struct rg_client *client, uint64_t now_us)
{
    bool has_consumer = false;
    bool is_any_away = false;
    bool is_job_long = false;
    LIST_EACH (struct channel, channel, &client->channels.all, of_client) {
        const struct rg_consumer *consumer = consumer_of(channel);
        has_consumer |= consumer != NULL;
        is_any_away |= consumer != NULL && consumer_is_away(consumer);
        is_job_long |= consumer != NULL && consumer->pushing_since_us != 0 &&
                       now_us >= consumer->pushing_since_us + WATCH_US;
    }
    if (!has_consumer) {
        return UINT64_MAX;
    }
    if (!client->second_sender.is_calling || client->is_led || client->is_closing ||
        subscriptions_are_full(client) ||
        !(is_any_away || socket_has(client, is_job_long ? POLLIN | POLLRDHUP : POLLRDHUP))) {
        return now_us + WATCH_US;
    }
    step(client, now_us);
    return now_us + STEP_US;
}
