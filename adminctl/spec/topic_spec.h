/* topic_spec: makes the specifications of a Kafka topic's streams. No I/O. Each function returns a
 * new message; free it with scan_free. */
#ifndef ADMINCTL_SPEC_TOPIC_SPEC_H
#define ADMINCTL_SPEC_TOPIC_SPEC_H

#include "common/base/span.h"
#include "common/wire/client.pb-c.h"

/* The first stream of a new topic. Unless `wanted` has Kafka's settings, it inherits the defaults
 * of all brokers from `brokers`, the specification of their stream, which may be NULL. */
Railgun__StreamSpec *topic_spec_first(const Railgun__StreamSpec *wanted, struct span topic,
                                      const Railgun__StreamSpec *brokers);
/* What the other partitions share with the first. */
Railgun__StreamSpec *topic_spec_shared(const Railgun__StreamSpec *first);
/* The same for a new one, with its notes (kafka_topic.h). */
Railgun__StreamSpec *topic_spec_other(const Railgun__StreamSpec *first, struct span topic,
                                      uint32_t partition);
/* A copy of `spec` with the gateways' labels, as old backups have them, moved to their fields. */
Railgun__StreamSpec *topic_spec_in_fields(const Railgun__StreamSpec *spec);

#endif
