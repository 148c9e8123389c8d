/* foreign: Kafka's own names of groups and topics, and AMQP's of queues and exchanges, where they
 * are not valid here. Everybody may type them, and people see them. */
#ifndef ADMINCTL_BASE_FOREIGN_H
#define ADMINCTL_BASE_FOREIGN_H

#include "common/wire/client.pb-c.h"

#include "adminctl/base/command.h"

/* Put the stored name in place of such a name, in `args` and in the options. */
void foreign_translate(const struct command *row, struct ctl *ctl, struct options_result *args);
/* An argument as it was typed. */
const char *foreign_typed(const char *argument);

/* What a person would type for the item's stream or exchange. Valid until the next call. */
const char *foreign_stream_name(const Railgun__ListItem *item);
/* Like show_stream_item and show_group_item, but a person sees that name. */
void foreign_show_item(struct output *out, const Railgun__ListItem *item);
/* Let a person see the original names of the groups in a result. */
void foreign_show_groups(struct output *out);

#endif
