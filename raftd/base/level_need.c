/* level_need: see the header. Must never raise the level while a daemon of an older release may
 * run: that daemon would be shut out. */
#include "raftd/base/level_need.h"

#include <inttypes.h>

#include "common/base/err.h"
#include "common/run/log.h"
#include "common/wire/message.h"
#include "raftd/base/raftd.h"

int level_check(struct raftd *raftd, uint32_t level, const char *feature, struct buf *detail)
{
    const struct cluster_table *nodes = catalog_nodes(raftd_catalog(raftd));
    if (catalog_level(raftd_catalog(raftd)) >= level) {
        return 0;
    }
    if (nodes != NULL && nodes->node_count > 1) {
        buf_printf(detail,
                   "%s needs level %" PRIu32 ". When all nodes have version " RAILGUN_VERSION
                   ", run `adminctl cluster upgrade`",
                   feature, level);
        return ERR_UNSUPPORTED;
    }
    WALK_EACH (const struct bus_link, link, bus_link_next, raftd_bus(raftd)) {
        if (bus_link_level(link) < level) {
            buf_printf(detail, "%s needs level %" PRIu32 ", but %s has version %s%s", feature,
                       level, bus_link_name(link), bus_link_version(link), LEVEL_RESTART);
            return ERR_UNSUPPORTED;
        }
    }
    return 0;
}

int level_need(struct raftd *raftd, uint32_t level, const char *feature, struct buf *detail)
{
    int error = level_check(raftd, level, feature, detail);
    if (error != 0 || catalog_level(raftd_catalog(raftd)) >= level) {
        return error;
    }
    log_info("the level is raised", "level=%" PRIu32 " for=\"%s\"", level, feature);
    Railgun__CatalogModeChange change = {MESSAGE(catalog_mode_change), WITH(level, level)};
    return raftd_propose_own(raftd, RAFTD_COMMAND(.mode = &change)) == 0 ? 0 : ERR_OVERLOADED;
}
