/* rebalances: see the header. It compares rosters, so it covers the classic and the consumer
 * protocol alike. */
#include "frontd/kafka/groups/rebalances.h"

#include <inttypes.h>

#include "common/base/str.h"
#include "common/run/log.h"
#include "common/wire/catalog.view.h"

#include "frontd/kafka/groups/saved.h"

void rebalances_log(struct span path, struct span before, struct span after)
{
    struct catalog_roster_view old = catalog_roster_view(before);
    struct catalog_roster_view now = catalog_roster_view(after);
    if (now.node == 0 && old.node != 0) {
        log_info("a Kafka group is empty", "group=\"%s\" members_before=%zu", STR_ESCAPE(512, path),
                 (size_t) old.members.count);
    } else if (now.node != 0 && now.generation != old.generation) {
        log_info("a Kafka group has rebalanced",
                 "group=\"%s\" generation=%" PRIu32 " protocol=%s members=%zu members_before=%zu",
                 STR_ESCAPE(512, path), now.generation,
                 now.kind == KIND_CONSUMER ? "consumer" : "classic", (size_t) now.members.count,
                 (size_t) old.members.count);
    }
}
