/* tx: a channel collects publishes and verdicts until its commit. That is not atomic, so the
 * publishes are stored first: a crash in between repeats a job, and loses none. */
#include "frontd/amqp/core/consumer.h"

enum { TX_MIB_MAX = 64, TX_MESSAGES_MAX = 250000 }; /* for all channels of a connection */

void amqp_tx_select(struct gateway_call *call)
{
    struct amqp_channel *self = amqp_channel_of(call);
    if (self->mode == AMQP_CONFIRMS) {
        amqp_fail(self, AMQP_PRECONDITION_FAILED, "cannot switch from confirm to tx mode");
        return;
    }
    self->mode = AMQP_TRANSACTS;
    amqp_done(self, &(struct amqp_method){.id = AMQP_TX_SELECT_OK});
}

static void refuse(struct amqp_channel *self, int limit, const char *unit)
{
    amqp_fail(
        self, AMQP_PRECONDITION_FAILED,
        "more than %d %s in the open transactions of a connection is not supported by Railgun",
        limit, unit);
}

void amqp_tx_add(struct amqp_channel *self, struct amqp_command *publish)
{
    struct amqp_client *client = self->client;
    uint64_t sent_bytes = client->tx_bytes - client->tx_count * sizeof(*publish);
    if (sent_bytes + publish->bytes.size > (uint64_t) TX_MIB_MAX << 20) {
        refuse(self, TX_MIB_MAX, "MiB");
        return;
    }
    if (client->tx_count == TX_MESSAGES_MAX) {
        refuse(self, TX_MESSAGES_MAX, "messages");
        return;
    }
    client->tx_count++;
    client->tx_bytes += amqp_command_cost(publish);
    list_remove(&publish->of_unstored);
    list_move_back(&self->uncommitted, &publish->link);
}

void amqp_tx_drop_publishes(struct amqp_channel *self)
{
    LIST_POP_EACH (struct amqp_command, publish, &self->uncommitted, link) {
        self->client->tx_count--;
        self->client->tx_bytes -= amqp_command_cost(publish);
        amqp_command_end(publish);
    }
}

static bool store_all(struct amqp_channel *self)
{
    LIST_EACH (struct amqp_command, publish, &self->uncommitted, link) {
        if (!amqp_publish_committed(self, publish)) {
            return false;
        }
        self->client->tx_count--;
    }
    return amqp_publishes_are_done(self);
}

static void commit_end(struct gateway_call *call)
{
    amqp_done(amqp_channel_of(call), &(struct amqp_method){.id = AMQP_TX_COMMIT_OK});
}

static void commit_sync(struct gateway_call *call)
{
    amqp_consumers_sync(amqp_channel_of(call));
    amqp_when(amqp_channel_of(call), amqp_consumers_are_idle, commit_end);
}

static void commit_verdicts(struct gateway_call *call)
{
    struct amqp_channel *self = amqp_channel_of(call);
    if (self->has_refusal) {
        amqp_fail(self, AMQP_PRECONDITION_FAILED, "partial tx completion");
        return;
    }
    amqp_acks_commit(self);
    amqp_when(self, amqp_acks_are_done, commit_sync);
}

void amqp_tx_end(struct gateway_call *call)
{
    struct amqp_channel *self = amqp_channel_of(call);
    if (self->mode != AMQP_TRANSACTS) {
        amqp_fail(self, AMQP_PRECONDITION_FAILED, "channel is not transactional");
    } else if (self->method.id == AMQP_TX_COMMIT) {
        self->has_refusal = false;
        amqp_when(self, store_all, commit_verdicts);
    } else {
        amqp_tx_drop_publishes(self);
        amqp_acks_roll_back(self);
        amqp_done(self, &(struct amqp_method){.id = AMQP_TX_ROLLBACK_OK});
    }
}
