/* confirm: see the header. The Ping's data is the outbox's next serial. Must report each refusal
 * once. */
#include "client/conn/confirm.h"

#include <stdio.h>
#include <string.h>

#include "common/base/err.h"
#include "common/base/minmax.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/client.view.h"

#include "client/base/event_loop.h"
#include "client/conn/outbox.h"

enum { LOOK_US = 20 * 1000, ASK_PAUSE_US = 1000 * 1000 };

/* Returns the value that `confirmed` has once the Pong has come. */
static uint64_t confirm_ask(struct rg_client *client)
{
    struct outbox *outbox = &client->outbox;
    LOCAL_BUF(ping);
    outbox_close(outbox);
    uint64_t serial = outbox->next_serial + 1; /* the Ping gets a parcel of its own */
    VIEW_WRITE(&ping, ping, .data = span_make(&serial, sizeof(serial)), .flushes = true);
    outbox_append(client, RAILGUN__FRAME__BODY_PING, buf_span(&ping), (struct span){0});
    outbox_close(outbox);
    outbox->asked_us = client_now_us();
    return serial;
}

int confirm_take_pong(struct rg_client *client, const struct pong_view *pong)
{
    struct outbox *outbox = &client->outbox;
    struct error_view refused;
    uint64_t serial = 0;
    if (pong->data.size != sizeof(serial)) {
        return 0; /* a heartbeat */
    }
    memcpy(&serial, pong->data.data, sizeof(serial));
    outbox->confirmed = max_u64(outbox->confirmed, serial);
    if (pong->has_refused && outbox->refusal == 0) {
        outbox->refusal = error_read(pong->refused, &refused);
        if (outbox->refusal == 0) {
            return ERR_PROTOCOL;
        }
        struct span why =
            refused.detail.size != 0 ? refused.detail : span_of(rg_error_text(outbox->refusal));
        /* a long detail is cut */
        (void) snprintf(outbox->refusal_detail, sizeof(outbox->refusal_detail), "%.*s",
                        (int) why.size, (const char *) why.data);
    }
    (void) pthread_cond_broadcast(&outbox->flushed);
    return 0;
}

static int refusal_take(struct outbox *outbox)
{
    int code = outbox->refusal;
    outbox->refusal = 0;
    return code != 0 ? error_note(code, "a message to a topic, or a reply, was refused: %s",
                                  outbox->refusal_detail)
                     : 0;
}

static int confirm_wait(struct rg_client *client, uint64_t until_us)
{
    struct outbox *outbox = &client->outbox;
    uint64_t connection = client->up_since_us;
    uint64_t serial = confirm_ask(client);
    while (outbox->confirmed < serial && !subscriptions_are_full(client)) {
        uint64_t now_us = client_now_us();
        if (client->conn.fd == -1 || client->up_since_us != connection) {
            return error_note(ERR_TIMEOUT,
                              "the connection was lost: messages to topics may be lost");
        }
        if (now_us >= until_us) {
            return error_note(ERR_TIMEOUT, "the server has not confirmed the messages to topics");
        }
        /* the loop checks the conditions */
        (void) client_wait(client, &outbox->flushed, min_u64(until_us, now_us + LOOK_US),
                           (struct on_cancel){0});
    }
    return 0;
}

int confirm_outbox(struct rg_client *client, uint64_t until_us)
{
    struct outbox *outbox = &client->outbox;
    int result = 0;
    if (outbox_flush(client, until_us) < 0) {
        result = error_note(ERR_TIMEOUT, "messages to topics could not be sent in time");
    } else if (outbox->confirmed < outbox->next_serial && client->state == CLIENT_UP &&
               !subscriptions_are_full(client)) {
        result = confirm_wait(client, until_us);
    }
    return outbox->refusal != 0 ? refusal_take(outbox) : result;
}

int client_poll_refusal(struct rg_client *client)
{
    client_lock(client);
    if (client->state == CLIENT_UP && client_now_us() >= client->outbox.asked_us + ASK_PAUSE_US) {
        (void) confirm_ask(client); /* a later call finds the answer */
    }
    int result = refusal_take(&client->outbox);
    client_unlock(client);
    return result;
}
