/* channel: runs the commands of each channel in order, and closes it. Owns the channels, and their
 * commands until a handler takes them. Must never send close or close-ok before the channel's
 * publishes and acknowledgements are in effect. */
#include "frontd/amqp/core/private.h"

#include <stdarg.h>
#include <stdio.h>

#include "common/base/backoff.h"
#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/base/rand.h"
#include "common/wire/client.view.h"

#include "frontd/amqp/core/consumer.h"

enum { STEPS_IN_A_ROW = 256, PAUSE_MS_MIN = 4, PAUSE_MS_MAX = 500, REPEAT_MS = 60000 };
enum { SILENT_MS = 3000 }; /* longer than an election */

void amqp_channel_touch(struct amqp_channel *self)
{
    list_push_once(&self->client->busy, &self->of_busy);
    gateway_wake(&self->client->gateway);
}

void amqp_command_end(struct amqp_command *command)
{
    command->channel->client->command_bytes -= amqp_command_cost(command);
    list_remove(&command->link);
    list_remove(&command->of_unstored);
    amqp_command_free(command);
}

/* --- the steps of a command --- */

static void keep_answer(struct gateway_call *call, void *note, const struct gateway_answer *answer)
{
    struct amqp_channel *self = amqp_channel_of(call);
    (void) note;
    if (self->error == 0) {
        self->error = answer->error;
        buf_set(&self->answer, answer->body);
    }
}

void amqp_done(struct amqp_channel *self, const struct amqp_method *reply)
{
    if (reply != NULL && !self->method.no_wait) {
        amqp_confirms_flush(self);
        amqp_send(self, reply, NULL);
    }
    gateway_call_end(&self->call);
    self->call.on_answer = keep_answer;
    self->work = NULL;
    self->until = NULL;
    self->pause_ms = 0;
    buf_release(&self->answer);
    if (self->running != NULL) {
        amqp_command_end(self->running);
        self->running = NULL;
    }
}

void amqp_channel_close(struct amqp_channel *self, enum amqp_code code, uint32_t cause,
                        const char *text)
{
    if (self->state == AMQP_CHANNEL_IS_OPEN && self->farewell.size == 0) {
        amqp_put_close(&self->farewell, self->number, code, cause, text);
        amqp_channel_touch(self);
    }
}

void amqp_fail(struct amqp_channel *self, enum amqp_code code, const char *format, ...)
{
    char text[AMQP_SHORT_MAX + 1];
    va_list arguments;
    va_start(arguments, format);
    (void) vsnprintf(text, sizeof(text), format, arguments); /* a long text is cut anyway */
    va_end(arguments);
    if (code != AMQP_CONNECTION_FORCED) { /* only a client's own mistake drops its later commands */
        amqp_channel_close(self, code, self->method.id, text);
    }
    if (code < AMQP_ACCESS_REFUSED || code > AMQP_PRECONDITION_FAILED) {
        amqp_close(self->client, code, self->method.id, text);
    }
    amqp_done(self, NULL);
}

void amqp_when(struct amqp_channel *self, amqp_condition_fn *until, gateway_step_fn *next)
{
    self->until = until;
    gateway_then(&self->call, next);
}

static bool is_fresh(struct amqp_channel *self)
{
    struct barrier *barrier = self->client->gateway.frontd->barrier;
    self->mark = self->mark != 0 ? self->mark : barrier_mark(barrier);
    return barrier_has_passed(barrier, self->mark, &self->client->gateway.session->waiter);
}

void amqp_when_fresh(struct amqp_channel *self, gateway_step_fn *next)
{
    self->mark = 0; /* it is taken when the call has its answers */
    amqp_when(self, is_fresh, next);
}

static const char *error_text(const struct amqp_channel *self, struct buf *room)
{
    gateway_error_text(room, self->error != 0 ? self->error : ERR_TIMEOUT,
                       self->error != 0 ? error_view(buf_span(&self->answer)).detail : span_of(""));
    return buf_text(room);
}

void amqp_repeat(struct amqp_channel *self, gateway_step_fn *next)
{
    LOCAL_BUF(text);
    if (self->pause_ms == 0) {
        self->repeats_since_ms = amqp_now_ms(self->client);
    } else if (amqp_now_ms(self->client) >= self->repeats_since_ms + REPEAT_MS) {
        amqp_fail(self, AMQP_CONNECTION_FORCED, "%s", error_text(self, &text));
        return;
    }
    self->pause_ms = backoff_next(self->pause_ms, PAUSE_MS_MIN, PAUSE_MS_MAX);
    (void) gateway_pause(&self->call, 1 + entropy_u64() % self->pause_ms, 0); /* it needs no note */
    amqp_when_fresh(self, next);
}

static bool removes(uint32_t id)
{
    return id == AMQP_QUEUE_PURGE || id == AMQP_QUEUE_DELETE || id == AMQP_EXCHANGE_DELETE;
}

/* Limit the changes of the command's next step. But publishes that wait may need a declaration or a
 * binding, however late it comes and even if their client has gone. */
static void limit_changes(struct amqp_channel *self)
{
    bool is_limited = self->running != NULL &&
                      (removes(self->running->id) || list_is_empty(&self->client->unstored));
    uint64_t since_ms = self->pause_ms != 0 ? self->repeats_since_ms : amqp_now_ms(self->client);
    self->call.patience = is_limited ? (struct patience){.arrived_ms = self->running->arrived_ms,
                                                         .read_ms = self->running->read_ms,
                                                         .deadline_ms = since_ms + REPEAT_MS}
                                     : (struct patience){0};
}

/* NO_QUORUM can also say that the change was too late: it would undo what another client has done
 * meanwhile. A removal must not go on then, nor a command whose client has gone. */
static bool may_be_too_late(const struct amqp_channel *self)
{
    return self->call.patience.deadline_ms != 0 &&
           (removes(self->method.id) || conn_peer_has_closed(self->client->gateway.conn));
}

bool amqp_has_failed(struct amqp_channel *self, gateway_step_fn *again)
{
    int error = self->error;
    const struct err_info *info = error != 0 ? err_find(error) : NULL;
    LOCAL_BUF(text);
    if (error == ERR_GOING_AWAY && self->client->stage != AMQP_SERVES) {
        amqp_done(self, NULL); /* its later publishes have little time left */
    } else if (error == ERR_TIMEOUT || (error == ERR_NO_QUORUM && may_be_too_late(self))) {
        amqp_fail(self, AMQP_CONNECTION_FORCED, "%s", error_text(self, &text));
    } else if ((info != NULL && info->class_ == ERR_CLASS_RETRY) || gateway_error_is_gone(error) ||
               error == ERR_VERSION_CONFLICT) {
        /* The client still waits, so the next attempt counts as a request that has just arrived. */
        if (!may_be_too_late(self)) {
            self->running->arrived_ms = amqp_now_ms(self->client);
        }
        amqp_repeat(self, again);
    } else if (error != 0) {
        amqp_fail(self, error == ERR_DENIED ? AMQP_ACCESS_REFUSED : AMQP_PRECONDITION_FAILED, "%s",
                  error_text(self, &text));
    }
    return error != 0;
}

/* --- closing --- */

static void commands_end(struct list *commands)
{
    LIST_POP_EACH (struct amqp_command, command, commands, link) {
        amqp_command_end(command);
    }
}

/* Leave only what a channel has before channel.open. */
static void channel_clear(struct amqp_channel *self)
{
    amqp_replies_free(self);
    amqp_acks_free(self);
    amqp_consumers_free(self);
    amqp_tx_drop_publishes(self);
    commands_end(&self->publishes);
    buf_release(&self->last_queue);
    buf_release(&self->promised);
    buf_release(&self->farewell);
    self->mode = AMQP_PLAIN;
    self->last_sequence = 0;
    amqp_done(self, NULL);
}

static void channel_free(struct amqp_channel *self)
{
    channel_clear(self);
    commands_end(&self->commands);
    list_remove(&self->of_busy);
    mem_free(hash64_remove(self->client->channels, self->number));
}

static void close_end(struct gateway_call *call)
{
    struct amqp_channel *self = amqp_channel_of(call);
    amqp_confirms_flush(self);
    if (self->client->stage == AMQP_SERVES) {
        amqp_write(self->client, buf_span(&self->farewell));
    }
    self->state = self->running != NULL ? AMQP_CHANNEL_IS_CLOSED : AMQP_CHANNEL_AWAITS_CLOSE_OK;
    channel_clear(self);
}

static bool is_at_rest(struct amqp_channel *self)
{
    return amqp_consumers_are_idle(self) && amqp_publishes_are_done(self);
}

static bool is_halted(struct amqp_channel *self)
{
    return amqp_consumers_are_idle(self) && amqp_acks_are_done(self);
}

static void close_return(struct gateway_call *call)
{
    amqp_consumers_abandon(amqp_channel_of(call));
    amqp_when(amqp_channel_of(call), is_at_rest, close_end);
}

/* A postponed ack keeps its member, perhaps for long. The other messages need not wait for it. */
static void close_halted(struct gateway_call *call)
{
    struct amqp_channel *self = amqp_channel_of(call);
    if (!amqp_acks_are_done(self)) {
        amqp_acks_roll_back(self);
        amqp_acks_requeue(self);
    }
    amqp_when(self, is_halted, close_return);
}

/* A command is running only if the client has asked for this. */
static void close_begin(struct gateway_call *call)
{
    struct amqp_channel *self = amqp_channel_of(call);
    if (self->running != NULL) {
        amqp_method_write(&self->farewell, self->number,
                          &(struct amqp_method){.id = AMQP_CHANNEL_CLOSE_OK});
    }
    self->state = AMQP_CHANNEL_IS_CLOSING;
    amqp_replies_cancel(self);
    amqp_consumers_halt(self);
    amqp_when(self, amqp_consumers_are_idle, close_halted);
}

/* --- commands --- */

static void handle_simple(struct gateway_call *call)
{
    struct amqp_channel *self = amqp_channel_of(call);
    uint32_t id = self->method.id;
    if (id == AMQP_CHANNEL_OPEN) {
        amqp_fail(self, AMQP_CHANNEL_ERROR, "second 'channel.open' seen");
    } else if (id == AMQP_CHANNEL_FLOW && !self->method.active) {
        amqp_fail(self, AMQP_NOT_IMPLEMENTED, "active=false");
    } else if (id == AMQP_CHANNEL_FLOW || id == AMQP_ACCESS_REQUEST) {
        amqp_done(self, &(struct amqp_method){.id = id + 1, .active = true, .count = 1});
    } else if (id == AMQP_CHANNEL_CLOSE_OK) { /* both sides have closed its number's last channel */
        amqp_done(self, NULL);
    } else {
        amqp_fail(self, AMQP_COMMAND_INVALID, "unimplemented method");
    }
}

/* The consumers' frames are queued, so they come before those of this command. */
static bool is_in_turn(struct amqp_channel *self)
{
    return amqp_publishes_are_done(self) && amqp_acks_are_done(self) &&
           list_is_empty(&self->client->touched);
}

static bool is_fresh_in_turn(struct amqp_channel *self)
{
    return is_fresh(self) && is_in_turn(self);
}

static const struct handler {
    uint32_t id;
    gateway_step_fn *run;
    amqp_condition_fn *until;
} handlers[] = {
    {AMQP_BASIC_ACK, amqp_ack, NULL},
    {AMQP_BASIC_NACK, amqp_ack, NULL},
    {AMQP_BASIC_REJECT, amqp_ack, NULL},
    {AMQP_BASIC_GET, amqp_get, is_in_turn},
    {AMQP_BASIC_QOS, amqp_qos, NULL},
    {AMQP_BASIC_CONSUME, amqp_consume, is_in_turn},
    {AMQP_BASIC_CANCEL, amqp_cancel, amqp_acks_are_done},
    {AMQP_BASIC_RECOVER, amqp_recover, NULL},
    {AMQP_BASIC_RECOVER_ASYNC, amqp_recover, NULL},
    {AMQP_QUEUE_DECLARE, amqp_queue_declare, is_fresh_in_turn},
    {AMQP_QUEUE_PURGE, amqp_queue_purge, is_fresh_in_turn},
    {AMQP_QUEUE_DELETE, amqp_queue_delete, is_fresh_in_turn},
    {AMQP_QUEUE_BIND, amqp_bind, is_fresh_in_turn},
    {AMQP_QUEUE_UNBIND, amqp_bind, is_fresh_in_turn},
    {AMQP_EXCHANGE_DECLARE, amqp_exchange_declare, is_fresh_in_turn},
    {AMQP_EXCHANGE_DELETE, amqp_exchange_delete, is_fresh_in_turn},
    {AMQP_EXCHANGE_BIND, amqp_bind, is_fresh_in_turn},
    {AMQP_EXCHANGE_UNBIND, amqp_bind, is_fresh_in_turn},
    {AMQP_CONFIRM_SELECT, amqp_confirm_select, NULL},
    {AMQP_TX_SELECT, amqp_tx_select, is_in_turn},
    {AMQP_TX_COMMIT, amqp_tx_end, NULL},
    {AMQP_TX_ROLLBACK, amqp_tx_end, NULL},
    {AMQP_CHANNEL_CLOSE, close_begin, NULL},
    {0, handle_simple, NULL},
};

static void take_while_closed(struct amqp_channel *self, uint32_t id)
{
    if (id == AMQP_BASIC_PUBLISH) {
        amqp_publish_drop(self->running);
    }
    if (id == AMQP_CHANNEL_CLOSE || id == AMQP_CHANNEL_CLOSE_OK) {
        struct amqp_method reply = {.id = AMQP_CHANNEL_CLOSE_OK};
        amqp_publish_end_drops(self);
        self->state = AMQP_CHANNEL_IS_CLOSED;
        amqp_done(self, id == AMQP_CHANNEL_CLOSE ? &reply : NULL);
    } else if (self->state == AMQP_CHANNEL_AWAITS_CLOSE_OK) {
        amqp_done(self, NULL);
    } else if (id == AMQP_CHANNEL_OPEN) {
        self->state = AMQP_CHANNEL_IS_OPEN;
        amqp_done(self, &(struct amqp_method){.id = AMQP_CHANNEL_OPEN_OK});
    } else {
        amqp_fail(self, AMQP_CHANNEL_ERROR, "expected 'channel.open'");
    }
}

static bool sets_up(uint32_t id)
{
    return id == AMQP_EXCHANGE_DECLARE || id == AMQP_QUEUE_DECLARE || id == AMQP_EXCHANGE_BIND ||
           id == AMQP_QUEUE_BIND || id == AMQP_BASIC_QOS || id == AMQP_BASIC_CONSUME;
}

/* Returns false if it has to wait. */
static bool command_begin(struct amqp_channel *self, struct amqp_command *command)
{
    const struct handler *handler = handlers;
    (void) amqp_method_read(amqp_command_method(command), &self->method); /* it was checked */
    self->mark = command->sending.mark = max_u64(self->mark, command->sending.mark);
    if (self->state == AMQP_CHANNEL_IS_OPEN && command->id == AMQP_BASIC_PUBLISH) {
        return amqp_publish(self, command);
    }
    list_remove(&command->link);
    self->running = command;
    self->repeats_since_ms = amqp_now_ms(self->client);
    if (!sets_up(command->id)) {
        buf_release(&self->promised);
    }
    while (handler->id != 0 && handler->id != command->id) {
        handler++;
    }
    if (self->state != AMQP_CHANNEL_IS_OPEN) {
        take_while_closed(self, command->id);
    } else if (self->client->is_closed_by_server && command->id == AMQP_QUEUE_DECLARE &&
               self->method.exclusive) {
        amqp_done(self, NULL); /* the queue would lock out the client's next connection */
    } else if (handler->until != NULL) {
        amqp_when(self, handler->until, handler->run);
    } else {
        handler->run(&self->call);
    }
    return true;
}

/* Has the running command waited too long for the catalogue's leader? */
static bool has_waited_in_vain(const struct amqp_channel *self)
{
    const struct barrier *barrier = self->client->gateway.frontd->barrier;
    return (self->until == is_fresh || self->until == is_fresh_in_turn) && self->running != NULL &&
           amqp_now_ms(self->client) >= self->repeats_since_ms + REPEAT_MS &&
           barrier_is_silent(barrier, SILENT_MS) &&
           (removes(self->running->id) || list_is_empty(&self->client->unstored));
}

/* Returns false if nothing can be done now. */
static bool channel_step(struct amqp_channel *self)
{
    struct amqp_command *command = LIST_PEEK(&self->commands, struct amqp_command, link);
    if (self->call.next != NULL && gateway_call_is_due(&self->call) && has_waited_in_vain(self)) {
        amqp_fail(self, AMQP_CONNECTION_FORCED, "%s", err_text(ERR_NO_QUORUM));
        return true;
    }
    if (self->call.next != NULL) {
        if (!gateway_call_is_due(&self->call) || (self->until != NULL && !self->until(self))) {
            return false;
        }
        self->until = NULL;
        limit_changes(self);
        gateway_call_go_on(&self->call);
        self->error = 0;
        if (self->running == NULL) { /* later commands must see what this one has changed */
            self->mark = barrier_mark(self->client->gateway.frontd->barrier);
        }
        return true;
    }
    INVARIANT(self->running == NULL);
    if (self->state == AMQP_CHANNEL_IS_OPEN &&
        (self->farewell.size != 0 ||
         (command == NULL && self->client->stage >= AMQP_ENDS_CHANNELS))) {
        close_begin(&self->call);
        return true;
    }
    return command != NULL && command_begin(self, command);
}

bool amqp_channels_work(struct amqp_client *client)
{
    bool has_worked = false;
    LIST_EACH (struct amqp_channel, self, &client->busy, of_busy) {
        unsigned steps = 0;
        amqp_acks_resume(self);
        while (steps < STEPS_IN_A_ROW && channel_step(self)) {
            steps++;
        }
        has_worked |= steps != 0;
        amqp_confirms_flush(self);
        if (steps != 0 || self->call.next != NULL || !list_is_empty(&self->commands) ||
            !amqp_acks_are_done(self)) {
            continue;
        }
        list_remove(&self->of_busy);
        if (self->state == AMQP_CHANNEL_IS_CLOSED || client->stage >= AMQP_ENDS_CHANNELS) {
            channel_free(self);
        }
    }
    return has_worked;
}

static struct amqp_channel *channel_new(struct amqp_client *client, uint16_t number)
{
    struct amqp_channel *self = MEM_NEW(struct amqp_channel);
    gateway_call_begin(&self->call, &client->gateway, keep_answer);
    self->client = client;
    self->number = number;
    list_init(&self->of_busy);
    list_init(&self->commands);
    list_init(&self->publishes);
    list_init(&self->uncommitted);
    list_init(&self->consumers);
    list_init(&self->asking);
    (void) hash64_put(client->channels, number, self); /* the number is free */
    return self;
}

void amqp_channels_take(struct amqp_client *client, struct amqp_command *command)
{
    struct amqp_channel *self = hash64_get(client->channels, command->channel_number);
    command->channel = self != NULL ? self : channel_new(client, command->channel_number);
    command->read_ms = amqp_now_ms(client);
    command->arrived_ms = conn_input_since_ms(client->gateway.conn);
    command->sending.mark = barrier_mark(client->gateway.frontd->barrier);
    command->sending.lot = ++client->amqp->lots;
    command->serial = ++client->last_serial;
    if (command->id == AMQP_CHANNEL_CLOSE_OK) {
        amqp_publish_end_drops(command->channel);
    } else if (client->dropping_count != 0) {
        client->failed_until_serial = max_u64(client->failed_until_serial, command->serial);
    }
    list_init(&command->of_unstored);
    if (command->id == AMQP_BASIC_PUBLISH) {
        list_push_back(&client->unstored, &command->of_unstored);
    }
    client->command_bytes += amqp_command_cost(command);
    list_push_back(&command->channel->commands, &command->link);
    amqp_channel_touch(command->channel);
}

bool amqp_channels_have_publishes(const struct session *session)
{
    const struct amqp_client *client = session->outlet_ud;
    HASH64_EACH (struct amqp_channel, self, client->channels) {
        if (!amqp_publishes_are_done(self)) {
            return true;
        }
    }
    return !list_is_empty(&client->unstored);
}

void amqp_channels_free(struct amqp_client *client)
{
    HASH64_EACH (struct amqp_channel, self, client->channels) {
        channel_free(self);
    }
    hash64_destroy(&client->channels);
    INVARIANT(client->command_bytes == 0 && client->tx_bytes == 0 && client->tx_count == 0);
}
