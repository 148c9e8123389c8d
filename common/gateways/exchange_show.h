/* exchange_show: how `adminctl es info` and HTTP show one exchange. No I/O. */
#ifndef COMMON_GATEWAYS_EXCHANGE_SHOW_H
#define COMMON_GATEWAYS_EXCHANGE_SHOW_H

#include "common/show/output.h"
#include "common/wire/client.pb-c.h"

/* Add the fields to the open object. `is_short`: for a person, who gets AMQP's name and no nested
 * object. Returns whether it is an exchange of AMQP, which may have destinations. */
bool exchange_show(struct output *out, const Railgun__ExchangeInfo *info, bool is_short);

/* A binding is stored with its destination. So list the streams with `routes`, and the exchanges
 * with `details`, and pass each item here. It adds a row for each binding from the exchange, and
 * returns their number. */
size_t exchange_show_destination(struct output *out, const Railgun__ExchangeInfo *info,
                                 const Railgun__ListItem *item, bool is_exchange);
/* The value of List.bound_to that selects its destinations, in the empty buffer `room`. NULL if the
 * exchange's name has a NUL or is not UTF-8, because that field holds only text. */
const char *exchange_show_bound_to(const Railgun__ExchangeInfo *info, struct buf *room);

#endif
