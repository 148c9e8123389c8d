/* memory_group: consumers of in-memory groups. Such a group exists in logd's memory only: it is not
 * in the catalogue, logd may choose its name, and it ends with the session to logd. Its consumers
 * are then told where to continue. */
#ifndef FRONTD_STREAM_MEMORY_GROUP_H
#define FRONTD_STREAM_MEMORY_GROUP_H

#include <stdbool.h>

#include "common/base/buf.h"
#include "common/base/span.h"
#include "common/wire/client.pb-c.h"

#include "frontd/stream/channel.h"

/* Does this Consume ask for an in-memory group? If there is a durable group of the same name, the
 * durable group is used instead. */
bool memory_group_is_wanted(const Railgun__Consume *consume);

/* Append ConsumeOk, made from logd's answer. If the group differs and the client insists on its
 * settings, appends an Error instead and returns false. */
bool memory_group_opened(struct buf *out, struct channel *channel, struct span meta);

/* Handle a LogFloor message from logd. */
void memory_group_floor(struct channel *channel, struct span meta);
/* The session to logd and the group have ended: send Cancel with EPHEMERAL_LOST and remove the
 * channel. */
void memory_group_lost(struct channel *channel);

#endif
