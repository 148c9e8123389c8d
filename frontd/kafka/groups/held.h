/* held: the topics that a group's members still hold. A freeze waits until no roster names its
 * topic (closed.h). */
#ifndef FRONTD_KAFKA_GROUPS_HELD_H
#define FRONTD_KAFKA_GROUPS_HELD_H

#include "frontd/kafka/groups/coordinator.h"

/* Append the fields of a CatalogRoster that name the held topics. */
void held_append(const struct kafka_group *group, struct buf *roster);

#endif
