/* catalog_mode: the level of the cluster, and its hold after a recovery. The level never falls. */
#include "raftd/catalog/private.h"

#include "common/base/err.h"

const struct cluster_mode *catalog_mode(const struct catalog *self)
{
    return &self->mode;
}

uint32_t catalog_level(const struct catalog *self)
{
    return self->mode.level;
}

bool catalog_is_on_hold(const struct catalog *self)
{
    return self->mode.is_on_hold;
}

void catalog_tell_mode(const struct catalog *self)
{
    catalog_tell(self, &(struct catalog_change){.kind = CATALOG_MODE_CHANGED});
}

int catalog_apply_mode(struct catalog *self, const Railgun__CatalogModeChange *message)
{
    if (message->level > CLUSTER_LEVEL_NEWEST) {
        return ERR_BAD_FORMAT;
    }
    if (message->level > self->mode.level) {
        self->mode.level = message->level;
    }
    if (message->resume) {
        self->mode.is_on_hold = false;
    }
    catalog_tell_mode(self);
    return 0;
}
