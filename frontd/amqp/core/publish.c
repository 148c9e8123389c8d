/* publish: checks a publish, gives it to the sender, and tells the client its outcome. Must never
 * confirm a message before it is durable, nor before its return. Must never drop a message without
 * telling the client, unless the queue's own x-overflow says so. */
#include "frontd/amqp/core/private.h"

#include <inttypes.h>

#include "common/base/err.h"
#include "common/base/minmax.h"
#include "common/base/refusals.h"
#include "common/base/str.h"
#include "common/run/log.h"

#include "frontd/amqp/core/topology.h"
#include "frontd/topics/routes/exchange.h"
#include "frontd/topics/routes/traffic.h"

enum { PATIENCE_MS = 30000 }; /* only with confirms: other publishes wait for ever */

/* --- outcomes --- */

void amqp_confirms_flush(struct amqp_channel *self)
{
    if (self->confirm_count != 0) {
        amqp_send(self,
                  &(struct amqp_method){.id = AMQP_BASIC_ACK,
                                        .tag = self->confirm_up_to,
                                        .multiple = self->confirm_count > 1},
                  NULL);
        self->confirm_count = 0;
    }
}

static void send_return(const struct amqp_channel *self, struct amqp_message message)
{
    LOCAL_BUF(room);
    if (amqp_table_find(message.properties[AMQP_HEADERS], span_of("BCC")).type != 0) {
        amqp_message_set_header(&message, "BCC", (struct amqp_value){0}, &room);
    }
    amqp_send(self,
              &(struct amqp_method){.id = AMQP_BASIC_RETURN,
                                    .code = AMQP_NO_ROUTE,
                                    .text = span_of(amqp_code_name(AMQP_NO_ROUTE)),
                                    .exchange = message.exchange,
                                    .key = message.key},
              &message);
}

/* The jobs whose verdicts have followed this failed publish must come again. */
static void fail_later_verdicts(const struct amqp_command *command)
{
    struct amqp_client *client = command->channel->client;
    const struct amqp_command *oldest =
        LIST_PEEK(&client->unstored, struct amqp_command, of_unstored);
    bool has_earlier = client->failed_until_serial >= oldest->serial;
    client->failed_serial =
        has_earlier ? min_u64(client->failed_serial, command->serial) : command->serial;
    client->failed_until_serial = max_u64(client->failed_until_serial, client->last_serial);
}

void amqp_publish_drop(const struct amqp_command *command)
{
    struct amqp_channel *self = command->channel;
    fail_later_verdicts(command);
    if (!self->drops_publishes) {
        self->drops_publishes = true;
        self->client->dropping_count++;
        self->client->blames_next_job = true;
    }
}

void amqp_publish_end_drops(struct amqp_channel *self)
{
    self->client->dropping_count -= self->drops_publishes;
    self->drops_publishes = false;
}

/* A client without confirms can only learn of the failure by the end of its connection. */
static void note_failure(const struct amqp_command *command, int error)
{
    struct amqp_client *client = command->channel->client;
    const struct amqp_message *message = &command->sending.message;
    fail_later_verdicts(command);
    client->blames_next_job = refusal_of(error, span_of("")) != REFUSAL_WAITS;
    if (command->sequence != 0) {
        return;
    }
    ++*client->amqp->dropped;
    if (client->failed_until_serial == UINT64_MAX) {
        return;
    }
    client->failed_until_serial = UINT64_MAX;
    log_warn("a message from an AMQP client cannot be stored",
             "address=%s exchange=\"%s\" key=\"%s\" error=%s action=\"the connection is closed\"",
             client->gateway.session->address_text, STR_ESCAPE(128, message->exchange),
             STR_ESCAPE(128, message->key), err_name(error));
    amqp_close(client, AMQP_RESOURCE_ERROR, AMQP_BASIC_PUBLISH,
               STR_FORMAT(AMQP_SHORT_MAX + 1,
                          "a message was not stored: %s: %s (routing key '%.*s')", err_name(error),
                          err_text(error), AMQP_TEXT(message->key)));
}

void amqp_publish_end(struct amqp_command *command, enum amqp_outcome outcome)
{
    struct amqp_channel *self = command->channel;
    bool is_refused = outcome == AMQP_REFUSED;
    *self->client->amqp->refused += is_refused;
    *self->client->amqp->unroutable += outcome == AMQP_UNROUTABLE;
    traffic_count(exchanges_traffic(self->client->gateway.frontd->exchanges),
                  self->client->gateway.session->namespace_, command->sending.message.exchange,
                  command->sending.message.key, outcome == AMQP_UNROUTABLE);
    self->has_refusal |= is_refused;
    /* A commit fails by itself. A direct reply may be lost anyway. */
    if (is_refused && command->sending.error != ERR_QUOTA && command->sending.error != 0 &&
        list_is_linked(&command->of_unstored)) {
        note_failure(command, command->sending.error);
    }
    if (outcome == AMQP_UNROUTABLE && command->is_mandatory) {
        send_return(self, command->sending.message);
    }
    if (command->sequence != 0 && !is_refused && self->publishes.next == &command->link) {
        self->confirm_up_to = command->sequence;
        self->confirm_count++;
    } else if (command->sequence != 0) {
        amqp_confirms_flush(self);
        amqp_send(self,
                  &(struct amqp_method){.id = is_refused ? AMQP_BASIC_NACK : AMQP_BASIC_ACK,
                                        .tag = command->sequence},
                  NULL);
    }
    amqp_command_end(command);
    amqp_channel_touch(self);
}

static void on_outcome(void *ud, struct amqp_sending *sending, enum amqp_outcome outcome)
{
    (void) ud;
    amqp_publish_end((struct amqp_command *) sending, outcome);
}

const struct amqp_sender_events amqp_publish_events = {.on_outcome = on_outcome};

bool amqp_publishes_are_done(struct amqp_channel *self)
{
    return list_is_empty(&self->publishes);
}

uint64_t amqp_publishes_count_unconfirmed(const struct amqp_client *client)
{
    uint64_t count = 0;
    LIST_EACH (const struct amqp_command, command, &client->unstored, of_unstored) {
        count += command->channel->mode == AMQP_PLAIN;
    }
    return count;
}

uint64_t amqp_publishes_oldest_ms(const struct amqp_channel *self)
{
    const struct amqp_command *first =
        LIST_PEEK(list_is_empty(&self->publishes) ? &self->commands : &self->publishes,
                  struct amqp_command, link);
    return first != NULL && first->id == AMQP_BASIC_PUBLISH ? first->read_ms : UINT64_MAX;
}

void amqp_confirm_select(struct gateway_call *call)
{
    struct amqp_channel *self = amqp_channel_of(call);
    if (self->mode == AMQP_TRANSACTS) {
        amqp_fail(self, AMQP_PRECONDITION_FAILED, "cannot switch from tx to confirm mode");
        return;
    }
    self->mode = AMQP_CONFIRMS;
    amqp_done(self, &(struct amqp_method){.id = AMQP_CONFIRM_SELECT_OK});
}

/* --- checks. After a failure, the closed channel drops the command. --- */

static bool is_reply(const struct amqp_message *message)
{
    return message->exchange.size == 0 && amqp_is_reply_queue(message->key);
}

static bool allows_copies(struct amqp_channel *self, struct span headers, const char *name)
{
    struct span keys = amqp_table_find(headers, span_of(name)).bytes;
    for (struct amqp_value key; amqp_array_next(&keys, &key);) {
        if (key.bytes.size != 0 && key.bytes.size <= AMQP_SHORT_MAX &&
            !amqp_allows_queue(self, AMQP_WRITE, key.bytes)) {
            return false;
        }
    }
    return true;
}

static bool is_allowed(struct amqp_channel *self, const struct amqp_message *message)
{
    struct span headers = message->properties[AMQP_HEADERS];
    if (message->exchange.size != 0) {
        return amqp_allows_exchange(self, AMQP_WRITE, message->exchange);
    }
    return is_reply(message) ||
           ((message->key.size == 0 || amqp_allows_queue(self, AMQP_WRITE, message->key)) &&
            allows_copies(self, headers, "CC") && allows_copies(self, headers, "BCC"));
}

static bool check(struct amqp_channel *self, const struct amqp_command *command)
{
    const struct amqp_message *message = &command->sending.message;
    struct span user = message->properties[AMQP_USER_ID];
    LOCAL_BUF(problem);
    if (self->method.immediate) {
        amqp_fail(self, AMQP_NOT_IMPLEMENTED, "immediate=true");
        return false;
    }
    if (command->body_size > AMQP_BODY_MAX) {
        buf_printf(&problem, "message size %" PRIu64 " is larger than configured max size %d",
                   command->body_size, AMQP_BODY_MAX);
    } else if (user.data != NULL && !span_is(user, self->client->login)) {
        buf_printf(&problem, "user_id property set to '%.*s' but authenticated user was '%s'",
                   AMQP_TEXT(user), self->client->login);
    } else if (span_is(message->properties[AMQP_REPLY_TO], AMQP_REPLY_QUEUE) &&
               amqp_replies_address(self).size == 0) {
        buf_append_text(&problem, "fast reply consumer does not exist");
    } else if (amqp_message_check(message, &problem)) {
        return is_allowed(self, message);
    }
    amqp_fail(self, AMQP_PRECONDITION_FAILED, "%s", buf_text(&problem));
    return false;
}

/* --- sending --- */

static void begin(struct amqp_channel *self, struct amqp_command *command)
{
    ++*self->client->amqp->received;
    command->sequence = self->mode == AMQP_CONFIRMS ? ++self->last_sequence : 0;
    list_move_back(&self->publishes, &command->link);
}

static bool find_route(const struct amqp_channel *self, const struct amqp_command *command,
                       struct amqp_route *ret_route)
{
    *ret_route = (struct amqp_route){.has_exchange = true};
    return is_reply(&command->sending.message) ||
           amqp_sender_route(self->client->sender, &command->sending, ret_route);
}

static void send_routed(struct amqp_channel *self, struct amqp_command *command,
                        const struct amqp_route *route)
{
    begin(self, command);
    if (is_reply(&command->sending.message)) {
        amqp_replies_send(command);
    } else {
        amqp_sender_send(self->client->sender, &command->sending, route);
    }
}

bool amqp_publish_committed(struct amqp_channel *self, struct amqp_command *command)
{
    struct amqp_route route;
    if (!find_route(self, command, &route)) {
        return false;
    }
    self->client->tx_bytes -= amqp_command_cost(command);
    command->read_ms = amqp_now_ms(self->client);
    send_routed(self, command, &route);
    return true;
}

bool amqp_publish(struct amqp_channel *self, struct amqp_command *command)
{
    struct amqp_message *message = &command->sending.message;
    uint64_t waited_ms = amqp_now_ms(self->client) - command->read_ms;
    struct amqp_route route;
    command->sending.exchange = message->exchange = self->method.exchange;
    message->key = self->method.key;
    command->is_mandatory = self->method.mandatory;
    if (!check(self, command)) {
        return true;
    }
    if (span_is(message->properties[AMQP_REPLY_TO], AMQP_REPLY_QUEUE)) {
        struct span address = amqp_replies_address(self);
        command->reply_address = mem_text(address.data, address.size);
        message->properties[AMQP_REPLY_TO] = span_of(command->reply_address);
    }
    if (self->mode == AMQP_CONFIRMS) {
        command->sending.patience_ms =
            (uint32_t) (PATIENCE_MS - min_u64(waited_ms, PATIENCE_MS - 1));
    }
    if (!find_route(self, command, &route)) {
        if (self->mode != AMQP_CONFIRMS || waited_ms < PATIENCE_MS) {
            return false;
        }
        begin(self, command);
        command->sending.error = ERR_TIMEOUT;
        amqp_publish_end(command, AMQP_REFUSED);
    } else if (!route.has_exchange) {
        amqp_fail(self, AMQP_NOT_FOUND, "no exchange '%.*s' in vhost '%s'",
                  AMQP_TEXT(message->exchange), self->client->vhost);
    } else if (route.is_internal) {
        amqp_fail(self, AMQP_ACCESS_REFUSED,
                  "cannot publish to internal exchange '%.*s' in vhost '%s'",
                  AMQP_TEXT(message->exchange), self->client->vhost);
    } else if (self->mode == AMQP_TRANSACTS) {
        amqp_tx_add(self, command);
    } else {
        send_routed(self, command, &route);
    }
    return true;
}
