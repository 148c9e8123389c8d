/* level: see the header. Owns nothing. Must never raise the level above 6. */
#include "raftd/base/level.h"

#include <inttypes.h>

#include "common/base/err.h"
#include "common/run/log.h"
#include "raftd/base/raftd.h"

_Static_assert((int) BUS_LEVEL == (int) CLUSTER_LEVEL_NEWEST, "HELLO names the newest level");
_Static_assert((int) BUS_LEVEL_MIN == (int) CLUSTER_LEVEL_SIX, "the bus refuses older daemons");

bool level_is_old(const struct catalog *catalog)
{
    return catalog_level(catalog) < CLUSTER_LEVEL_SIX;
}

int level_raise_and_append(const struct catalog *catalog, Railgun__CatalogCommand *command,
                           level_append_fn *append, void *ud)
{
    if (level_is_old(catalog)) { /* a raise may be in the log already: a second one does no harm */
        Railgun__CatalogModeChange change = {MESSAGE(catalog_mode_change),
                                             WITH(level, CLUSTER_LEVEL_SIX)};
        int error = append(ud, RAFTD_COMMAND(.mode = &change));
        if (error != 0) {
            return error;
        }
    }
    return command != NULL ? append(ud, command) : 0;
}

int level_need_seven(const struct catalog *catalog, const char *feature, struct buf *detail)
{
    if (catalog_level(catalog) >= CLUSTER_LEVEL_SEVEN) {
        return 0;
    }
    buf_printf(detail,
               "%s needs level 7. When all nodes have version " RAILGUN_VERSION
               ", run `adminctl cluster upgrade`",
               feature);
    return ERR_UNSUPPORTED;
}

void level_enforce(const struct catalog *catalog, struct bus *bus, struct catalog_log *log)
{
    uint32_t level = catalog_level(catalog);
    if (level_is_old(catalog)) {
        return;
    }
    bus_require_level(bus, level);
    int error = journal_raise_version(catalog_log_journal(log), cluster_journal_version(level));
    if (error != 0) {
        log_warn("the journal cannot get the version of this level",
                 "level=%" PRIu32 " error=%s action=\"its next file gets it\"", level,
                 err_name(error));
    }
}
