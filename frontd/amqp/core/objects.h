/* objects: finds and changes queues and exchanges, for the handlers of topology.h. Each handler
 * decides by a fresh catalogue, and makes its change depend on what it has seen. If that has
 * changed meanwhile, the handler runs again from its start ("begins again"). */
#ifndef FRONTD_AMQP_CORE_OBJECTS_H
#define FRONTD_AMQP_CORE_OBJECTS_H

#include "common/gateways/amqp_exchange.h"
#include "common/gateways/amqp_queue.h"
#include "common/wire/client.view.h"

#include "frontd/amqp/core/topology.h"

/* A queue, a native stream or an exchange. Valid during a step. */
struct amqp_object {
    struct amqp_declared declared; /* it always has the name, the vhost and is_exchange */
    struct amqp_bound stored;
    bool exists; /* it is a queue or an exchange of AMQP, perhaps only an implied one */
    struct buf room;
};
void amqp_object_release(struct amqp_object *self);
#define LOCAL_AMQP_OBJECT(name)                                                                    \
    __attribute__((cleanup(amqp_object_release))) struct amqp_object name = {0}

/* --- objects.c --- */

void amqp_find_queue(const struct amqp_client *client, struct span name,
                     struct amqp_object *object);
void amqp_find_exchange(const struct amqp_client *client, struct span name,
                        struct amqp_object *object);
/* Give an empty method.queue the name of the last queue. Without one, the command fails. */
bool amqp_name_queue(struct amqp_channel *channel);
/* RabbitMQ removes line ends from the names in most methods. */
void amqp_strip_name(struct amqp_channel *channel, struct span *name);

/* These fail the command. The first puts "queue 'jobs' in vhost '/'" between two texts. */
void amqp_fail_about(struct amqp_channel *channel, enum amqp_code code, const char *before,
                     const struct amqp_declared *object, const char *after);
void amqp_fail_precondition(struct amqp_channel *channel, struct buf *problem);
void amqp_fail_locked(struct amqp_channel *channel);
/* If these return false, they have failed the command. */
bool amqp_allows_new_name(struct amqp_channel *channel, const struct amqp_declared *object);
bool amqp_is_named_exchange(struct amqp_channel *channel, struct span name);

/* Is it another connection's exclusive queue? */
bool amqp_is_locked(const struct amqp_client *client, const struct amqp_object *queue);
/* Fail the command with 405, because the queue is locked. But if the queue is ending, act as if it
 * were gone. */
void amqp_refuse_locked(struct amqp_channel *channel, const struct catalog_stream *stream);
/* May the client use the object as a queue? If not, this function fails or repeats the command, and
 * the caller must return. `use` names the action in the error's text. */
bool amqp_is_usable(struct amqp_channel *channel, const struct amqp_object *queue, const char *use);

/* Ask for a queue's GroupInfo. The request fails for a queue that is ending, although the catalogue
 * still has that queue. */
void amqp_ask_describe(struct gateway_call *call, const struct catalog_stream *stream);
/* Send a GroupControl for the queue's group. Fills in the stream and the group of `control`. */
void amqp_ask_control(struct gateway_call *call, const struct catalog_stream *stream,
                      struct group_control_view control);
void amqp_ask_ensures(struct amqp_channel *channel, struct span ensure_all, gateway_step_fn *next);
/* Like amqp_has_failed, also for a refusal inside an EnsureAllOk. */
bool amqp_ensures_have_failed(struct amqp_channel *channel, gateway_step_fn *again);
/* Give a new object its policy, which borrows `room`. */
void amqp_take_policy(const struct amqp_client *client, struct amqp_declared *object,
                      struct buf *room);
/* Give a queue the vhost's default type, as amqp_default_type_apply does. */
void amqp_take_default_type(const struct amqp_client *client, struct amqp_declared *queue,
                            struct buf *room);
/* Append to an EnsureAll what the vhost lacks of the relay. */
void amqp_put_relay(const struct amqp_client *client, struct buf *ensure_all);
/* If the vhost's relay was deleted, create it, begin again, and return true. */
bool amqp_revive_relay(struct amqp_channel *channel);
/* A step after an EnsureAll or a Delete: unless it was refused, run the method's handler again. */
gateway_step_fn amqp_begin_again;

/* --- rights.c: as amqp_allows_queue --- */

/* For method.queue. */
bool amqp_allows_declare(struct amqp_channel *channel);
/* For a new object's dead-letter or alternate exchange. Call it before it has its policy. */
bool amqp_allows_passing_on(struct amqp_channel *channel, const struct amqp_declared *object);

/* --- exchanges.c --- */

/* If the vhost has unused auto-delete exchanges, delete them, begin again, and return true. */
bool amqp_sweep_exchanges(struct amqp_channel *channel);
/* Store a checked exchange unless one has its name, and begin again. */
void amqp_create_exchange(struct amqp_channel *channel, const struct amqp_declared *exchange);
/* For a missing exchange: if the channel has just declared it, redeclare it and return true. */
bool amqp_revive_exchange(struct amqp_channel *channel, const struct amqp_object *exchange);

/* --- bindings.c --- */

/* If an exchange is the source of bindings, remove some, begin again, and return true. */
bool amqp_unbind_all(struct amqp_channel *channel, struct span exchange);

/* --- owned.c --- */

#define AMQP_GENERATED_PREFIX "amq.gen-"

/* The word that marks the connection's exclusive queues. */
struct span amqp_owned_word(const struct amqp_owned *self);
/* Be a passive member of this queue until it, or the connection, ends. */
void amqp_owned_keep(struct amqp_owned *self, const struct catalog_stream *stream);
/* Join a queue, and leave it at once. `call` gets the answer to the Consume. */
void amqp_owned_visit(struct amqp_owned *self, const struct catalog_stream *stream,
                      struct gateway_call *call);

#endif
