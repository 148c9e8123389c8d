/* amqp_json: makes, searches and reads the JSON of RabbitMQ's tools: for the management API, and
 * for adminctl's imports and exports. Functions that keep or write a json_t take its reference.
 * No I/O. */
#ifndef COMMON_GATEWAYS_AMQP_JSON_H
#define COMMON_GATEWAYS_AMQP_JSON_H

#include <jansson.h>

#include "common/gateways/amqp_message.h"

/* Bytes that are not UTF-8 are replaced. */
json_t *value_of_text(struct span text);
json_t *value_of_number(uint64_t number);
json_t *value_of_table(struct span table);
void value_set(json_t *object, const char *name, json_t *value);
void value_append(json_t *array, json_t *value);
void value_write(struct buf *out, json_t *value);
/* Find a member such as "message_stats.publish". The result is borrowed, or NULL. */
json_t *value_find(json_t *object, struct span path);
/* Keep only these members, whose paths are separated by commas. */
json_t *value_pick(json_t *object, struct span paths);
/* Append the text with %XX for all but letters, digits and "-._". */
void value_escape(struct buf *out, struct span text);

/* --- reading. If these return false, they have appended a reason. --- */

/* Replace these members by the flag or number in their text: rabbitmqadmin sends those in quotes.
 * The names are separated by spaces. */
void value_unquote(json_t *object, const char *names);
/* If the member is absent, *number stays. */
bool value_read_number(json_t *object, const char *name, uint64_t max, uint64_t *number,
                       struct buf *problem);
/* Set the properties of the message, which then borrows from the empty `room`. */
bool value_read_properties(json_t *given, struct buf *room, struct amqp_message *message,
                           struct buf *problem);

#endif
