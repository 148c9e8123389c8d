/* stored: reads the settings that the catalogue has for a stream or group. */
#ifndef ADMINCTL_SPEC_STORED_H
#define ADMINCTL_SPEC_STORED_H

#include "common/wire/client.pb-c.h"

#include "adminctl/base/ctl.h"

/* `group` is NULL for the stream itself. *ret_answer has that part with its `spec`, and maybe no
 * numbers; it is NULL if there is no such thing. Returns 0, or an exit code after printing the
 * error. */
int stored_find(struct ctl *ctl, const char *stream, const char *group,
                Railgun__DescribeOk **ret_answer);
/* The same, but an error is like a missing thing. */
Railgun__DescribeOk *stored_peek(struct ctl *ctl, const char *stream, const char *group);

/* Returns a copy of `wanted` that takes its absent fields from `stored`, which may be NULL. Lists
 * are joined. Free it with scan_free. */
void *stored_merge(const ProtobufCMessage *stored, const ProtobufCMessage *wanted);

/* Of the Kafka topic that begins with such a stream; at least 1. */
uint32_t stored_partitions(const Railgun__StreamSpec *spec);
/* Returns NULL if the other commands could name a topic so, else the reason. */
const char *stored_topic_problem(const char *topic);

#endif
