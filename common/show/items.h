/* items: how adminctl and HTTP show the items of a list of streams or groups. What an item
 * lacks, as when its stream has no leader, is shown as unknown. */
#ifndef COMMON_SHOW_ITEMS_H
#define COMMON_SHOW_ITEMS_H

#include "common/show/output.h"
#include "common/wire/client.pb-c.h"

/* Add fields to the open object. */
void show_stream_item(struct output *out, const Railgun__ListItem *item);
void show_group_item(struct output *out, const Railgun__ListItem *item);
/* Only the age of its oldest message, and its dead letters. */
void show_group_backlog(struct output *out, const Railgun__ListItem *item);
/* Whether the group is stalled, and why (stall.h). */
void show_group_stall(struct output *out, const Railgun__ListItem *item);
/* Add the list "by_partition", if the item has parts. */
void show_item_parts(struct output *out, const Railgun__ListItem *item);
/* The same with a further column, unless `nodes` is empty. It has a line for each partition. */
void show_item_parts_on(struct output *out, const Railgun__ListItem *item, struct span nodes);

/* Has any logd answered about it? If none has for a whole page, the next one need not wait. */
bool show_item_is_answered(const Railgun__ListItem *item);

#endif
