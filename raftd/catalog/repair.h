/* catalog_repair: which groups `adminctl stream repair` can enter again. */
#ifndef RAFTD_CATALOG_REPAIR_H
#define RAFTD_CATALOG_REPAIR_H

#include "raftd/catalog/catalog.h"

/* Has a recovery of the catalogue lost this group of a stream, and can it be entered again? */
bool catalog_has_lost_group(const struct catalog *self, uint64_t log_group,
                            const Railgun__CatalogGroup *group);

#endif
