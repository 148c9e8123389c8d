/* replies: sends a frame through the outbox, and collects its answers up to the last one. Each ask
 * ends once: with its last answer, at its deadline, or when the connection is lost after a part of
 * it was sent (its outcome is then unknown). Owns the asks of callers that do not wait; the others
 * are on the callers' stacks. Must never send an ask that has ended. */
#include "client/conn/call.h"
#include "client/conn/conn.h"
#include "client/conn/deadlines.h"
#include "client/topics/replies.h"

#include "common/base/err.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/es.h"

#include "client/conn/outbox.h"
#include "client/topics/arrival.h"
#include "common/wire/client.view.h"

static deadline_fn ask_on_due;

void ask_start(struct rg_client *client, struct ask *ask, uint32_t field, struct span head,
               struct span message, uint64_t deadline_us)
{
    struct asks *self = &client->asks;
    size_t size = head.size + message.size;
    list_init(&ask->of_asks);
    ask->pending = (struct pending){PENDING_ASK, client->next_corr++};
    ask->is_sent = false;
    ask->parcel = parcel_take(client);
    ask->parcel->ask = ask;

    struct buf *bytes = &ask->parcel->bytes;
    uint8_t *at = buf_reserve(bytes, FRAME_HEAD_SIZE_MAX + size);
    buf_advance(bytes, frame_put_head(at, 0, ask->pending.corr, field, size));
    buf_append(bytes, head);
    buf_append(bytes, message);

    (void) hash64_put(client->pending, ask->pending.corr, &ask->pending); /* the number is new */
    list_push_back(&self->open, &ask->of_asks);
    self->count++;
    deadline_start(client, &ask->deadline, deadline_us, ask_on_due);
    outbox_post(client, ask->parcel);
}

/* Was any byte of the ask passed to the system? Exact only if no thread is writing, for example
 * when the connection is lost. */
static bool ask_is_begun(const struct ask *ask)
{
    return ask->is_sent || ask->parcel->written != 0;
}

/* Is it too late to stop the ask, because it was sent or is being written? */
static bool ask_is_going(const struct ask *ask)
{
    return ask->is_sent || ask->parcel->is_taken;
}

bool ask_is_open(const struct rg_client *client, uint64_t corr)
{
    const struct pending *pending = hash64_get(client->pending, corr);
    return pending != NULL && pending->kind == PENDING_ASK;
}

/* Remove an ask that gets no more answers. */
static void ask_close(struct rg_client *client, struct ask *ask)
{
    void *removed = hash64_remove(client->pending, ask->pending.corr);
    INVARIANT(removed == &ask->pending);
    list_remove(&ask->of_asks);
    deadline_stop(client, &ask->deadline);
    client->asks.count--;
    if (ask->parcel != NULL) {
        outbox_retract(client, ask->parcel);
        ask->parcel = NULL;
    }
}

/* End the ask with its final result. `field` is 0 if the result is not from the server. */
static void ask_finish(struct rg_client *client, struct ask *ask, int result, uint32_t field,
                       struct span body)
{
    ask_close(client, ask);
    if (ask->waiter == NULL) {
        arrival_result(client, ask, result, false, (struct span){0}, false);
        return;
    }
    ask->result = result;
    ask->ret_field = field;
    ask->ret_body = session_keep(client, body);
    ask->waiter->is_done = true;
    (void) pthread_cond_signal(&ask->waiter->cond);
}

static void ask_fail(struct rg_client *client, struct ask *ask, int result)
{
    ask_finish(client, ask, result, 0, (struct span){0});
}

bool ask_withdraw(struct rg_client *client, uint64_t corr, int result)
{
    if (!ask_is_open(client, corr)) {
        return false;
    }
    struct ask *ask = LIST_ENTRY(hash64_get(client->pending, corr), struct ask, pending);
    if (ask_is_going(ask)) {
        return false;
    }
    ask_fail(client, ask, result);
    client_wake(client); /* so that the I/O thread calls its completion */
    return true;
}

/* --- waiting --- */

static int ask_note(const struct rg_client *client, const struct ask *ask)
{
    int result = ask->result;
    struct result_view answer;
    if (result == 0) {
        return 0;
    }
    if (ask->ret_field == RAILGUN__FRAME__BODY_ERROR) {
        return error_note_body(result, ask->ret_body.bytes);
    }
    if (ask->ret_field == RAILGUN__FRAME__BODY_RESULT &&
        result_view_check(ask->ret_body.bytes, &answer) == 0 && answer.detail.size != 0) {
        return error_note(result, "%.*s", (int) answer.detail.size,
                          (const char *) answer.detail.data);
    }
    if (ask->ret_field != 0 || (result != ERR_TIMEOUT && result != ERR_CLOSED)) {
        return error_note(result, "%s", rg_error_text(result));
    }
    if (result == ERR_CLOSED) {
        return error_note(result, "no server could be reached: %s", client->last_detail);
    }
    return error_note(result, "no answer came: the outcome is unknown");
}

/* If the waiting thread is cancelled, remove the ask, which is on that thread's stack. */
struct waiting_ask {
    struct rg_client *client;
    struct ask *ask;
};

static void ask_abandon(void *ud)
{
    const struct waiting_ask *self = ud;
    struct waiter *waiter = self->ask->waiter;
    if (!waiter->is_done) {
        ask_close(self->client, self->ask);
    }
    slice_release(&self->ask->ret_body);
    waiter_release(waiter);
}

int ask_and_wait(struct rg_client *client, struct ask *ask, uint32_t field, struct span head,
                 struct buf *message, uint64_t deadline_us)
{
    struct waiter waiter;
    struct waiting_ask waiting = {client, ask};
    waiter_init(&waiter);
    waiter.on_cancel = (struct on_cancel){ask_abandon, &waiting};
    ask->waiter = &waiter;
    ask_start(client, ask, field, head, buf_span(message), deadline_us);
    buf_release(message);
    lead_wait(client, &waiter, ask->pending.corr);
    waiter_release(&waiter);
    ask->waiter = NULL;
    return ask_note(client, ask);
}

/* --- answers --- */

static int ask_result(struct rg_client *client, struct ask *ask, struct span body)
{
    struct result_view answer;
    struct es_message message;
    int result = result_view_check(body, &answer);
    if (result == 0) {
        result = es_message_read(answer.message, &es_limits_none, &message);
    }
    if (result != 0 || (answer.more && (answer.code != 0 || ask->waiter != NULL))) {
        return ERR_PROTOCOL;
    }
    result = error_of_wire(answer.code);
    if (ask->waiter != NULL) {
        ask_finish(client, ask, result, RAILGUN__FRAME__BODY_RESULT, body);
        return 0;
    }
    if (!answer.more) {
        ask_close(client, ask);
    }
    arrival_result(client, ask, result, answer.more, answer.message, result == 0);
    return 0;
}

int ask_answered(struct rg_client *client, struct pending *pending, uint32_t field,
                 struct span body)
{
    static const uint32_t fields[] = {
        [ASK_REQUEST] = RAILGUN__FRAME__BODY_RESULT,
        [ASK_RECEIPT] = RAILGUN__FRAME__BODY_ES_PUBLISH_OK,
        [ASK_REPLY] = RAILGUN__FRAME__BODY_REPLY_OK,
    };
    struct ask *ask = LIST_ENTRY(pending, struct ask, pending);
    struct error_view answer;
    if (!ask_is_going(ask)) {
        return ERR_PROTOCOL; /* an answer to a request that was not sent yet */
    }
    if (field == RAILGUN__FRAME__BODY_ERROR) {
        int code = error_read(body, &answer);
        if (code == 0) {
            return ERR_PROTOCOL;
        }
        ask_finish(client, ask, code, field, body);
        return 0;
    }
    if (field != fields[ask->kind]) {
        return ERR_PROTOCOL;
    }
    if (ask->kind == ASK_REQUEST) {
        return ask_result(client, ask, body);
    }
    ask_finish(client, ask, 0, field, body);
    return 0;
}

/* --- ending --- */

void asks_lost(struct rg_client *client)
{
    LIST_EACH (struct ask, ask, &client->asks.open, of_asks) {
        if (ask_is_begun(ask)) {
            ask_fail(client, ask, ERR_TIMEOUT);
        }
    }
}

void asks_stop(struct rg_client *client)
{
    LIST_EACH (struct ask, ask, &client->asks.open, of_asks) {
        ask_fail(client, ask, ask_is_going(ask) ? ERR_TIMEOUT : ERR_CLOSED);
    }
}

static void ask_on_due(struct rg_client *client, struct deadline *due)
{
    struct ask *ask = LIST_ENTRY(due, struct ask, deadline);
    ask_fail(client, ask, ask_is_going(ask) ? ERR_TIMEOUT : ERR_CLOSED);
}

bool asks_are_sent(const struct rg_client *client)
{
    LIST_EACH (struct ask, ask, &client->asks.open, of_asks) {
        if (ask->is_sent) {
            return true;
        }
    }
    return false;
}
