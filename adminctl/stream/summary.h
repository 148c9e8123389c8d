/* summary: `stream info` and `group info`. A person gets a dozen lines; a script gets everything.
 * Both return the exit code. */
#ifndef ADMINCTL_STREAM_SUMMARY_H
#define ADMINCTL_STREAM_SUMMARY_H

#include "common/wire/client.pb-c.h"

#include "adminctl/base/ctl.h"

int summary_of_stream(struct ctl *ctl);
int summary_of_group(struct ctl *ctl);

/* Ask for the list that begins with the stream of the first argument, or with its `group`.
 * *ret_item points into *ret_page; NULL: there is no such thing. Returns errors like ask. */
int summary_find(struct ctl *ctl, const char *group, bool with_counts, Railgun__ListOk **ret_page,
                 const Railgun__ListItem **ret_item);
/* Add "settings": the changed ones for a person, except for those that are `shown`; else "spec". */
void summary_put_settings(const struct ctl *ctl, struct output *out, const ProtobufCMessage *spec,
                          const char *shown);
/* Ask for the settings on which all partitions of the topic, or of its `group`, agree. Adds the
 * names of the others as "differing". Returns errors like ask. */
int summary_describe_topic(struct ctl *ctl, struct output *out, const char *group,
                           Railgun__DescribeOk **ret_answer);
/* Add what AMQP clients see of the stream, if anything. */
void summary_put_amqp(struct ctl *ctl, struct output *out, const Railgun__StreamInfo *info);
/* Print the summary of a topic. It fails if a partition is unavailable. */
int summary_end(struct output **out, const Railgun__ListItem *topic);
/* Print all that Describe says about the stream, or its group. */
int summary_in_full(struct ctl *ctl);
/* How many partitions of the topic have no stream? 0 for the item of a group. */
uint32_t summary_count_missing(const Railgun__ListItem *topic);

#endif
