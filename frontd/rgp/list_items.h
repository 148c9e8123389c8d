/* list_items: writes what the catalogue knows about the streams and groups of a list, and the
 * questions for logd, in the order that list_join.h expects. */
#ifndef FRONTD_RGP_LIST_ITEMS_H
#define FRONTD_RGP_LIST_ITEMS_H

#include "common/wire/client.pb-c.h"

#include "frontd/rgp/list_topics.h"

struct list_items {
    const Railgun__List *list;
    struct list_topics topics;
    struct buf *out;    /* a ListOk */
    struct buf *counts; /* a LogCounts */
    struct span bound;  /* with List.bound_to: those bindings of the open item's stream */
};

/* Is this partition left out, because the list has a sum for its topic? */
bool list_items_is_summed(const struct list_items *self, const struct listed_topic *topic,
                          struct span stream_prefix);

/* Append fields to the stream's open item. */
void list_items_stream(struct list_items *self, const struct catalog_stream *stream,
                       const struct listed_topic *topic);
/* For List.routes: append an item with an empty name. Its `moved_to` has what the streams that are
 * hidden from the user demand of the others (adminctl/backup/moved.h). */
void list_items_hidden_moves(const struct list_items *self);
/* Append a whole item. */
void list_items_group(struct list_items *self, const struct catalog_stream *stream,
                      const struct listed_topic *topic, struct span name);

#endif
