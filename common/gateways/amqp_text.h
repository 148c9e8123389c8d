/* amqp_text: AMQP's names and tables as one line of text, which people can read and write. No I/O.
 *
 *     orders "a word with spaces" x-match=any pages=3 code="3" draft=false seen=null n=short:3
 *
 * A word needs quotes if it is empty, or has a space, a quote or '='. In quotes, \" \\ and \xNN
 * each stand for a byte. A value of another type is TYPE:NUMBER, or TYPE: and hexadecimal bytes. */
#ifndef COMMON_GATEWAYS_AMQP_TEXT_H
#define COMMON_GATEWAYS_AMQP_TEXT_H

#include "common/gateways/amqp_codec.h"

void amqp_text_put_word(struct buf *out, struct span word);
void amqp_text_put_table(struct buf *out, struct span table);

/* These append what they read. They return NULL, or a reason for people. */
const char *amqp_text_take_word(struct span *rest, struct buf *word);
const char *amqp_text_read_table(struct span text, struct buf *table);

/* RabbitMQ's word for a type, such as "longstr". */
const char *amqp_text_type(uint8_t type);

/* One form for all values that RabbitMQ takes for equal: numbers of any size, and both kinds of
 * strings. The result may borrow `room`. */
struct amqp_value amqp_value_plain(struct amqp_value value, uint8_t room[8]);
bool amqp_values_equal(struct amqp_value a, struct amqp_value b);
/* Append a value as RabbitMQ's errors show it. */
void amqp_value_show(struct buf *out, struct amqp_value value);

#endif
