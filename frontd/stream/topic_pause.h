/* topic_pause: a group that is paused in a whole Kafka topic is paused in new partitions, too.
 * raftd adds the group to them, but a pause is in each partition's log. So before the group gets
 * its first consumer in such a partition, frontd looks at the older ones. */
#ifndef FRONTD_STREAM_TOPIC_PAUSE_H
#define FRONTD_STREAM_TOPIC_PAUSE_H

#include "frontd/stream/channel.h"

/* Like channel_attach, for a new channel of a group that is older than its partition. `first` is
 * the topic's partition 0. */
void topic_pause_then_attach(struct channel *channel, const struct catalog_stream *first);

#endif
