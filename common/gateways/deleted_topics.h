/* deleted_topics: lists deleted streams so that a deleted Kafka topic has one row. No I/O. */
#ifndef COMMON_GATEWAYS_DELETED_TOPICS_H
#define COMMON_GATEWAYS_DELETED_TOPICS_H

#include "common/show/output.h"
#include "common/wire/client.pb-c.h"

struct deleted_row {
    Railgun__ListItem item; /* of a topic: partition 0, with the earliest undelete_until_us */
    uint32_t count;         /* of its streams */
};

/* Sort the answer to a List with `deleted`. */
void deleted_topics_sort(Railgun__ListOk *page);
/* Return the row that begins at the item *at of a sorted page, and move *at to the next row. */
struct deleted_row deleted_topics_next(const Railgun__ListOk *page, size_t *at);
/* Add the row's fields to the open object. */
void deleted_topics_show(struct output *out, const struct deleted_row *row);

#endif
