/* catalog_progress: says how well logd knows the catalogue (see logd.h). */
#include "common/daemon/freshness.h"
#include "logd/base/core.h"

bool logd_has_read_catalog(const struct logd *self)
{
    return self->catalog == NULL || self->catalog_progress.has_read;
}

bool logd_catalog_is_leased(const struct logd *self)
{
    return self->catalog == NULL ||
           (self->catalog_progress.has_read && freshness_is_leased(self->freshness));
}

bool logd_catalog_is_complete(const struct logd *self)
{
    const struct catalog_progress *progress = &self->catalog_progress;
    return self->catalog == NULL ||
           (progress->has_read && !progress->in_snapshot && !progress->went_back &&
            progress->revision >= progress->revision_watched &&
            progress->revision >= progress->revision_heard);
}

bool logd_catalog_is_current(const struct logd *self)
{
    return self->catalog == NULL ||
           (logd_catalog_is_leased(self) && self->catalog_progress.is_watching &&
            logd_catalog_is_complete(self));
}

bool logd_catalog_lacks(const struct logd *self, uint64_t log_group, uint64_t revision)
{
    const struct catalog_progress *progress = &self->catalog_progress;
    return progress->has_read && !progress->in_snapshot && !progress->went_back &&
           !self->mode.is_on_hold && progress->revision >= revision &&
           hash64_get(progress->log_groups, log_group) == NULL;
}

bool logd_catalog_may_have_lost(const struct logd *self, uint64_t log_group)
{
    return log_group <= self->catalog_progress.lost_log_group ||
           cluster_skipped_has(&self->mode.log_groups, log_group);
}
