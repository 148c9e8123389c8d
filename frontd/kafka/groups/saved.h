/* saved: a group of the coordinator as fields of a CatalogRoster. No I/O and no clock. */
#ifndef FRONTD_KAFKA_GROUPS_SAVED_H
#define FRONTD_KAFKA_GROUPS_SAVED_H

#include "frontd/kafka/groups/coordinator.h"

enum { KIND_DELETED, KIND_CLASSIC, KIND_CONSUMER }; /* CatalogRoster.kind */

/* The same group gives the same bytes. Members that were never told their ID are left out. Returns
 * false, and appends nothing, if no member is left. */
bool coordinator_save(const struct coordinator *self, struct span group, struct buf *roster);
/* The group must not exist. It stays empty if the roster has no state that this version can read. */
void coordinator_load(struct coordinator *self, struct span group, struct span roster,
                      uint64_t now_ms);

#endif
