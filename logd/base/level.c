/* level: the cluster's level as logd knows it (see logd.h). The journal's version stores the level,
 * so logd knows it after a restart, before raftd answers. Must never let an entry of a new level
 * into a journal that an earlier release would open. */
#include "logd/base/core.h"

bool logd_has_level(const struct logd *self, uint32_t level)
{
    return self->options.catalog == NULL ||
           journal_version(self->journal) >= cluster_journal_version(level);
}

bool logd_raise_level(struct logd *self, uint32_t level)
{
    if (journal_raise_version(self->journal, cluster_journal_version(level)) != 0) {
        logd_fail(self, "the journal failed",
                  "its version cannot be raised; repair the disk, then start again");
        return false;
    }
    return true;
}
