/* holds: see the header. Must never propose a hold that a node of the previous release would not
 * apply. */
#include "raftd/base/holds.h"

#include "common/base/clock.h"
#include "common/wire/hold.h"
#include "common/wire/message.h"
#include "raftd/base/raftd.h"

Railgun__CatalogModeChange holds_change(enum hold_cause cause)
{
    return (Railgun__CatalogModeChange){MESSAGE(catalog_mode_change), WITH(hold, cause),
                                        WITH(hold_since_us, clock_real_us())};
}

bool holds_begin(struct raftd *raftd, enum hold_cause cause)
{
    const struct catalog *catalog = raftd_catalog(raftd);
    Railgun__CatalogModeChange change = holds_change(cause);
    bool is_known = catalog_level(catalog) >= CLUSTER_LEVEL_SEVEN ||
                    (cause == HOLD_OLD_COPY && catalog_nodes(catalog) == NULL);
    return !is_known || cluster_hold_is_at_least(catalog_mode(catalog), cause) ||
           raftd_propose_own(raftd, RAFTD_COMMAND(.mode = &change)) == 0;
}
