/* rebalances: logs the rebalances of Kafka's groups, as Kafka's coordinator does. */
#ifndef FRONTD_KAFKA_GROUPS_REBALANCES_H
#define FRONTD_KAFKA_GROUPS_REBALANCES_H

#include "common/base/span.h"

/* The group with this path changes from the CatalogRoster `before` to `after`.
 * Logs a line if the group has a new generation, or has lost its last member. */
void rebalances_log(struct span path, struct span before, struct span after);

#endif
