/* ack_sync: acknowledgements, nacks and extensions whose caller gets the server's answer. */
#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"

#include "client/conn/background.h"
#include "client/consume/consume.h"

/* Returns the server's first error for an offset in this range. Messages that the group cannot
 * reject (ERR_BAD_CONFIG) stay with the caller. */
static int results_read(struct ack_book *book, struct span body, uint64_t first, uint64_t last)
{
    int result = 0;
    VIEW_EACH (ack_result, one, ack_ok_view(body).results) { /* ExtendOk has the same field */
        int code = error_of_wire(one.code);
        bool is_asked = one.first <= last && one.last >= first;
        bool is_kept = code == ERR_BAD_CONFIG && is_asked;
        if (is_kept && one.first != 0 && one.first <= one.last) {
            lock_take(&book->lock);
            ranges_set(book->delivered, one.first, one.last, 0);
            lock_give(&book->lock);
        }
        if (result == 0 && code != 0 && code != ERR_ALREADY && is_asked) {
            result = error_note(code, "offsets %llu..%llu: %s", (unsigned long long) one.first,
                                (unsigned long long) one.last, rg_error_text(code));
        }
    }
    return result;
}

/* Returns an error if the connection that delivered the messages is lost. Client's lock held. */
static int connection_check(const struct rg_consumer *consumer)
{
    bool is_up =
        consumer->channel.state == CHANNEL_UP &&
        (consumer->client->state == CLIENT_UP || consumer->client->state == CLIENT_DRAINING);
    return is_up ? 0
                 : error_note(ERR_NOT_DELIVERED, "the connection that delivered it is lost: it "
                                                 "will be delivered again");
}

/* Send a request about these messages and read its results. Client's lock held. */
static int settle_ask(struct rg_consumer *consumer, struct call *call, uint32_t ok_field,
                      uint64_t first, uint64_t last)
{
    int result = call_ask_locked(consumer->client, call, ok_field);
    return result == 0 ? results_read(&consumer->acks, call->ret_body.bytes, first, last) : result;
}

/* Make the call the Ack that rg_ack_sync or rg_nack_sync sends. Client's lock held. */
static int ack_sync_encode(struct rg_consumer *consumer, uint64_t first, uint64_t last,
                           const struct rg_nack *nack, struct call *call)
{
    int result = connection_check(consumer);
    if (result < 0) {
        return result;
    }
    if (consumer->is_exclusive && !consumer->is_active) {
        return error_note(ERR_FENCED, "another consumer of the group is active");
    }
    if (!acks_encode_with(consumer, first, last, nack, &call->body)) {
        return error_note(ERR_NOT_DELIVERED, "not delivered on this connection, or given back, as "
                                             "after a failed publish of this client");
    }
    VIEW_WRITE(&call->body, ack, .sync = true, .epoch = consumer->epoch);
    call->channel = consumer->channel.number;
    consumer_skip_returned(consumer, buf_span(&call->body));
    consumer_expect_rewinds(consumer, buf_span(&call->body));
    return 0;
}

struct sync {
    struct rg_consumer *consumer;
    uint64_t seeks; /* of the consumer, when the Ack was sent */
};

/* Runs before the next frame is handled: a copy that arrives later is a new delivery. So is one
 * that has come after a seek. */
static void sync_answered(struct call *call)
{
    const struct sync *sync = call->ud;
    if (call->ret_field == RAILGUN__FRAME__BODY_ACK_OK && sync->seeks == sync->consumer->seeks) {
        consumer_skip_settled(sync->consumer, buf_span(&call->body), call->ret_body.bytes,
                              acks_resume(&sync->consumer->acks, 0));
    }
}

/* Check the arguments, and let an acknowledgement wait for the client's open publishes. */
static int settle_enter(struct rg_consumer *consumer, uint64_t first, uint64_t last,
                        const struct rg_nack *nack, const char *function)
{
    int result = nack_check(consumer, first, last, nack, function);
    if (result == 0) {
        result = client_check_blocking(consumer->client, function);
    }
    if (result == 0 && nack == NULL && atomic_load(&consumer->client->pub.open_below) != 0) {
        consumer_ack(consumer, first, last); /* if it is given back, ack_sync_encode fails */
    }
    return result;
}

static int settle_sync(struct rg_consumer *consumer, uint64_t first, uint64_t last,
                       const struct rg_nack *nack, const char *function)
{
    int result = settle_enter(consumer, first, last, nack, function);
    if (result < 0) {
        return result;
    }
    struct rg_client *client = consumer->client;
    client_lock(client);
    if (nack == NULL) {
        acks_await_publishes(consumer);
    }
    consumer_await_return(consumer);
    struct sync sync = {consumer, consumer->seeks};
    struct call call = {.field = RAILGUN__FRAME__BODY_ACK, .on_done = sync_answered, .ud = &sync};
    result = ack_sync_encode(consumer, first, last, nack, &call);
    if (result == 0) {
        result = settle_ask(consumer, &call, RAILGUN__FRAME__BODY_ACK_OK, first, last);
    }
    client_unlock(client);
    call_release(&call);
    return result;
}

int rg_ack_sync(struct rg_consumer *consumer, uint64_t first, uint64_t last)
{
    return settle_sync(consumer, first, last, NULL, "rg_ack_sync");
}

struct background_ack {
    struct background background;
    struct sync sync;
    uint64_t offset;
    uint64_t open_below; /* see acks_hurry_publishes; 0: not known yet */
};

static int background_ack_prepare(struct background *background)
{
    struct background_ack *self = LIST_ENTRY(background, struct background_ack, background);
    struct rg_consumer *consumer = self->sync.consumer;
    self->open_below = self->open_below != 0 ? self->open_below : consumer->client->pub.next_serial;
    if (acks_hurry_publishes(consumer, self->open_below) || consumer_must_await_return(consumer)) {
        return ERR_AGAIN;
    }
    self->sync.seeks = consumer->seeks;
    background->call.ud = &self->sync;
    return ack_sync_encode(consumer, self->offset, self->offset, NULL, &background->call);
}

static int background_ack_finish(struct background *background, int result)
{
    struct background_ack *self = LIST_ENTRY(background, struct background_ack, background);
    if (result != 0) {
        return result;
    }
    sync_answered(&background->call);
    return results_read(&self->sync.consumer->acks, background->call.ret_body.bytes, self->offset,
                        self->offset);
}

int ack_sync_begin(struct rg_consumer *consumer, uint64_t offset, struct on_answer on_answer)
{
    int result = settle_enter(consumer, offset, offset, NULL, "rg_ack_sync");
    if (result < 0) {
        return result;
    }
    struct background_ack *self = MEM_NEW(struct background_ack);
    *self = (struct background_ack){.background = {.call = {.field = RAILGUN__FRAME__BODY_ACK},
                                                   .ok_field = RAILGUN__FRAME__BODY_ACK_OK,
                                                   .on_answer = on_answer,
                                                   .prepare = background_ack_prepare,
                                                   .finish = background_ack_finish},
                                    .sync = {.consumer = consumer},
                                    .offset = offset};
    return background_start(consumer->client, &self->background);
}

int rg_nack_sync(struct rg_consumer *consumer, uint64_t first, uint64_t last,
                 const struct rg_nack *nack)
{
    return nack == NULL ? error_note(ERR_USAGE, "rg_nack_sync: nack is NULL")
                        : settle_sync(consumer, first, last, nack, "rg_nack_sync");
}

int rg_extend(struct rg_consumer *consumer, uint64_t first, uint64_t last)
{
    int result = ack_check(consumer, first, last, "rg_extend");
    if (result == 0) {
        result = client_check_blocking(consumer->client, "rg_extend");
    }
    if (result < 0) {
        return result;
    }
    struct rg_client *client = consumer->client;
    struct call call = {.field = RAILGUN__FRAME__BODY_EXTEND};
    acks_append_range(&call.body, EXTEND__RANGES, first, last);
    client_lock(client);
    consumer_await_return(consumer);
    result = connection_check(consumer);
    if (result == 0) {
        call.channel = consumer->channel.number;
        result = settle_ask(consumer, &call, RAILGUN__FRAME__BODY_EXTEND_OK, first, last);
    }
    /* The server has only extended a new delivery if the caller's copy was taken back. */
    lock_take(&consumer->acks.lock);
    if (result == 0 && !acks_know(&consumer->acks, first, last)) {
        result = error_note(ERR_NOT_DELIVERED, "it was taken back, and is delivered again");
    }
    lock_give(&consumer->acks.lock);
    client_unlock(client);
    call_release(&call);
    return result;
}
