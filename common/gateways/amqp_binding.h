/* amqp_binding: a binding is a line in the field `bindings` of its destination. No I/O.
 *
 *     SOURCE [KEY] [NAME=VALUE...]            orders order.*.paid
 *                                             amq.headers x-match=any kind=pdf pages=1
 *
 * SOURCE is the client's name of an exchange. amqp_text.h has the syntax. */
#ifndef COMMON_GATEWAYS_AMQP_BINDING_H
#define COMMON_GATEWAYS_AMQP_BINDING_H

#include "common/gateways/amqp_codec.h"

struct amqp_binding {
    struct span source;
    struct span key;
    struct span arguments; /* a table */
};

/* Append its line, without a newline. Equal bindings get equal lines. */
void amqp_binding_put(struct buf *out, const struct amqp_binding *self);
/* Returns false if the line is not valid. The result borrows from `room`, whose content is
 * replaced. */
bool amqp_binding_read(struct span line, struct buf *room, struct amqp_binding *ret_binding);
/* The same for the next valid line. */
bool amqp_binding_next(struct span *rest, struct buf *room, struct amqp_binding *ret_binding);
/* Are all lines valid or empty? If not, append "line 3: " and a reason. */
bool amqp_bindings_check(struct span lines, struct buf *problem);

/* Append those bindings of `more` that are missing. Returns true if there were any. The other lines
 * stay as they were written. */
bool amqp_bindings_add(struct buf *lines, struct span more);

/* Would a headers exchange take these arguments? If not, append the words for code 406. */
bool amqp_binding_check_match(struct span arguments, struct buf *problem);
/* Fill an empty buffer with the fields of a message's headers, which it then borrows. */
void amqp_binding_sort_fields(struct buf *fields, struct span table);
/* Does a headers exchange send that message along a binding with these arguments? */
bool amqp_binding_matches(struct span arguments, const struct buf *fields);

#endif
