/* reject: tells the program that it has rejected a message in a group without a dead-letter stream.
 * A background rejection gets no answer, and is always sent. The group may have got a dead-letter
 * stream since the consumer attached, so the server is asked before the program gets an error. */
#include "common/base/err.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/client.view.h"

#include "client/conn/call.h"
#include "client/consume/consume.h"

static const char NO_DEAD_LETTERS[] =
    "reject needs a group with a dead-letter stream: the message is delivered again";

void reject_note_spec(struct rg_consumer *self, struct span spec)
{
    struct group_spec_view group = group_spec_view(spec);
    /* The group of a gateway may discard what is rejected. */
    atomic_store(&self->may_reject,
                 dlq_spec_view(group.dlq).stream.size != 0 || group.gateway.size != 0);
}

/* Without an answer, what the consumer knows still counts. */
static bool is_refused(struct rg_consumer *self, const struct call *call)
{
    if (call->result == 0 && call->ret_field == RAILGUN__FRAME__BODY_DESCRIBE_OK) {
        reject_note_spec(self, group_info_view(describe_ok_view(call->ret_body.bytes).group).spec);
    }
    return !atomic_load(&self->may_reject);
}

void reject_check_done(struct call *call)
{
    struct rg_consumer *self = call->ud;
    if (call->result == 0 && is_refused(self, call) && self->channel.state == CHANNEL_UP) {
        channel_cancel(&self->channel);
        channel_close(&self->channel, ERR_BAD_CONFIG, NO_DEAD_LETTERS);
    }
}

static void put_question(const struct rg_consumer *self, struct call *call)
{
    call->field = RAILGUN__FRAME__BODY_DESCRIBE;
    buf_reset(&call->body);
    VIEW_WRITE(&call->body, describe, .kind = RAILGUN__KIND__KIND_GROUP,
               .name = span_of(self->stream), .group = span_of(self->group));
}

int reject_check(struct rg_consumer *self, call_done_fn *on_done)
{
    struct rg_client *client = self->client;
    int result = 0;
    if (atomic_load(&self->may_reject)) {
        return 0;
    }
    client_lock(client);
    uint64_t deadline_us = client_request_deadline(client, client_now_us());
    if (!client_is_io_thread(client)) {
        struct call call = {0};
        put_question(self, &call);
        (void) call_wait(client, &call, deadline_us); /* the call has the result */
        result = is_refused(self, &call) ? error_note(ERR_BAD_CONFIG, "%s", NO_DEAD_LETTERS) : 0;
        call_release(&call);
    } else if (!self->reject_check.is_open && self->channel.state == CHANNEL_UP) {
        put_question(self, &self->reject_check);
        self->reject_check.on_done = on_done;
        self->reject_check.ud = self;
        call_start(client, &self->reject_check, deadline_us);
    }
    client_unlock(client);
    return result;
}
