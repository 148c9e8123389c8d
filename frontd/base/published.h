/* published: the addresses by which brokers are named to the clients of Kafka's second port. These
 * clients come from another network, and cannot use the addresses in the catalogue. */
#ifndef FRONTD_BASE_PUBLISHED_H
#define FRONTD_BASE_PUBLISHED_H

#include "common/base/buf.h"
#include "common/base/span.h"
#include "common/run/advertise.h"

struct settings;

/* Is kafka_published.brokers in use? */
bool published_has_file(const struct settings *settings);
/* Read that file, if it is in use. If it cannot be read, return false and leave `lines` empty. */
bool published_load(const struct settings *settings, struct buf *lines);
/* The published address of the broker that advertises `inner` on its first port. Without a valid
 * line for that broker, this is the announced address, or else kafka_published.advertise. */
struct advertised published_find(const struct settings *settings, struct span lines,
                                 struct span inner);

#endif
