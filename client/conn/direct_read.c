/* direct_read: a thread that waits for one answer, or for a message of a busy consumer, reads the
 * socket itself while the I/O thread sleeps. This saves two thread switches, which is half of a
 * short round trip. It takes only its own answer and that consumer's deliveries; everything else
 * stays in the inbox for the I/O thread. During that time, no other thread reads or closes the
 * socket. */
#include <poll.h>

#include "common/base/err.h"
#include "common/wire/client.pb-c.h"

#include "client/base/client.h"
#include "client/conn/call.h"
#include "client/conn/channel.h"
#include "client/conn/conn.h"
#include "client/conn/deadlines.h"
#include "client/queue/pack.h"
#include "client/queue/parcel.h"

enum {
    /* A thread that reads cannot be cancelled or signalled, so it reads for at most this long. */
    ANSWER_MS = 200,
    DELIVERY_MS = 20,
    BUSY_US = 10 * 1000,  /* the longest pause between publishes that follow closely */
    LENT_US = 100 * 1000, /* after the last of them, input may stay unread for this long */
    LOOK_US = 500 * 1000,
};

/* The client's only channel, if a thread of the program pulls its deliveries. Otherwise NULL. */
static const struct channel *lead_channel(const struct rg_client *client)
{
    const struct list *all = &client->channels.all;
    if (list_is_empty(all) || all->next != all->previous) {
        return NULL;
    }
    const struct channel *channel = LIST_ENTRY(all->next, struct channel, of_client);
    return channel->is_pulled && channel->state == CHANNEL_UP ? channel : NULL;
}

/* May this thread read the socket itself? Only if no other thread needs the next input. `corr`: of
 * its request; 0: it has none. */
static bool lead_is_possible(const struct rg_client *client, uint64_t corr)
{
    const struct conn *conn = &client->conn;
    return client->is_sleeping && !client->is_led && client->state == CLIENT_UP &&
           (list_is_empty(&client->channels.all) || lead_channel(client) != NULL) &&
           hash64_count(client->pending) == (corr != 0 ? 1 : 0) && !conn->has_input &&
           !conn->is_writing && !conn->is_blocked;
}

static bool lead_may_take(const struct rg_client *client, const struct frame_view *view,
                          uint64_t corr)
{
    if (view->field == RAILGUN__FRAME__BODY_DELIVER) {
        const struct channel *channel = lead_channel(client);
        return channel != NULL && view->channel == channel->number;
    }
    return corr != 0 && view->corr == corr;
}

/* Take the frames in the inbox. Returns false if one of them is for the I/O thread. */
static bool lead_take(struct rg_client *client, uint64_t corr)
{
    struct inbox *inbox = &client->conn.inbox;
    for (;;) {
        size_t start = inbox->start;
        struct span frame;
        struct frame_view view;
        int result = inbox_next(inbox, &frame);
        if (result == 0) {
            return true;
        }
        if (result < 0 || frame_parse(frame, &view) < 0 || !lead_may_take(client, &view, corr) ||
            client->whole->take_frame(client, &view) < 0) {
            inbox->start = start; /* the I/O thread parses it again and reports the error */
            return false;
        }
    }
}

/* Wait until bytes come, and take their frames. Returns 0; ERR_AGAIN if nothing came; or another
 * error if the I/O thread must take over. The lock is released while reading. */
static int lead_read(struct rg_client *client, uint64_t corr, int timeout_ms)
{
    struct pollfd pollfd = {.fd = client->conn.fd, .events = POLLIN};
    lock_give(&client->lock);
    int result = poll(&pollfd, 1, timeout_ms) > 0 ? conn_receive(&client->conn) : ERR_AGAIN;
    lock_take(&client->lock);
    if (result < 0) {
        return result;
    }
    client->conn.received_us = client_now_us();
    /* A frame may cause output, such as a repeated publish. The I/O thread must send it. */
    return lead_take(client, corr) && !conn_has_output(client) ? 0 : ERR_UNSUPPORTED;
}

static void lead_begin(struct rg_client *client)
{
    client->is_led = true;
    conn_update_interest(client);
}

/* `result`: of the last lead_read. */
static void lead_end(struct rg_client *client, int result)
{
    const struct inbox *inbox = &client->conn.inbox;
    client->is_led = false;
    if (client->is_closing) {
        /* reconnect_stop waits until no thread leads */
        (void) pthread_cond_broadcast(&client->first_over);
    }
    client->conn.has_input = inbox->end != inbox->start;
    if ((result < 0 && result != ERR_AGAIN) || client->conn.has_input ||
        client->state != CLIENT_UP) {
        client_wake(client);
    }
    conn_update_interest(client);
}

void lead_wait_for_delivery(struct rg_client *client, uint64_t until_us)
{
    /* An idle consumer leaves the socket to the I/O thread, which watches a silent server. */
    uint64_t now_us = client_now_us();
    uint64_t left_ms = until_us > now_us ? (until_us - now_us) / 1000 : 0;
    if (left_ms == 0 || now_us > client->conn.received_us + (uint64_t) DELIVERY_MS * 1000 ||
        !lead_is_possible(client, 0)) {
        return;
    }
    lead_begin(client);
    lead_end(client, lead_read(client, 0, left_ms < DELIVERY_MS ? (int) left_ms : DELIVERY_MS));
}

/* Check the deadline here: the I/O thread does not check it while it is in a callback. */
static void lead_expire(struct rg_client *client, uint64_t corr, uint64_t now_us)
{
    struct pending *pending = hash64_get(client->pending, corr);
    if (!client->second_sender.is_calling || pending == NULL) {
        return;
    }
    if (pending->kind == PENDING_CALL) {
        (void) deadline_expire(client, &LIST_ENTRY(pending, struct call, pending)->deadline,
                               now_us);
    } else if (pending->kind == PENDING_ASK) {
        (void) deadline_expire(client, &LIST_ENTRY(pending, struct ask, pending)->deadline, now_us);
    } else if (pending->kind == PENDING_PACK) {
        (void) pack_expire(client, LIST_ENTRY(pending, struct pack, pending), now_us);
    }
}

static int lead_read_answer(struct rg_client *client, const struct waiter *waiter, uint64_t corr)
{
    uint64_t until_us = client_now_us() + (uint64_t) ANSWER_MS * 1000;
    int result = 0;
    do {
        result = lead_read(client, corr, ANSWER_MS);
    } while (result == 0 && !waiter->is_done && client->conn.received_us < until_us);
    return result;
}

static void wait_for_io_thread(struct rg_client *client, struct waiter *waiter, uint64_t corr)
{
    while (!waiter->is_done) {
        uint64_t look_us = client_now_us() + LOOK_US;
        bool is_told = waiter->on_cancel.undo != NULL
                           ? client_wait(client, &waiter->cond, look_us, waiter->on_cancel)
                           : cond_wait_until(&waiter->cond, &client->lock, look_us);
        if (!is_told && !waiter->is_done) {
            lead_expire(client, corr, look_us);
        }
    }
}

void lead_wait(struct rg_client *client, struct waiter *waiter, uint64_t corr)
{
    if (!waiter->is_done && lead_is_possible(client, corr)) {
        lead_begin(client);
        lead_end(client, lead_read_answer(client, waiter, corr));
    }
    wait_for_io_thread(client, waiter, corr);
}

/* Stopping and starting to watch the socket would be two of the five system calls of a publish. So
 * it stays unwatched between publishes that follow closely, if nothing else is expected on it. */
static void lead_lend(struct rg_client *client)
{
    struct conn *conn = &client->conn;
    if (client->is_sleeping && hash64_count(client->pending) == 0 &&
        list_is_empty(&client->channels.all)) {
        conn->is_lent = true;
        conn->lent_until_us = conn->received_us + LENT_US;
        client_wake_by(client, conn->lent_until_us);
    }
}

void lead_send_and_wait(struct rg_client *client, struct waiter *waiter, uint64_t corr)
{
    if (!lead_is_possible(client, corr)) {
        client_push_out(client);
    } else {
        bool is_busy = client_now_us() < client->conn.received_us + BUSY_US;
        lead_begin(client);
        client_push_out(client);
        /* if that has woken the I/O thread, it has something to handle first */
        int result = client->is_sleeping ? lead_read_answer(client, waiter, corr) : ERR_UNSUPPORTED;
        if (is_busy && result == 0) {
            lead_lend(client);
        }
        lead_end(client, result);
    }
    wait_for_io_thread(client, waiter, corr);
}
