/* catalog_mode: the cluster's level, which never falls; its settings; its hold after a recovery. */
#include "raftd/catalog/private.h"

#include "common/base/err.h"
#include "common/wire/hold.h"
#include "common/wire/old_levels.h"
#include "common/wire/scan.h"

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

void catalog_set_back(struct catalog *self)
{
    if (self->mode.set_back.revision == 0) {
        self->mode.set_back = (struct cluster_set_back){.revision = self->applied,
                                                        .next_log_group = self->next_log_group,
                                                        .next_group_id = self->next_group_id};
    }
}

int catalog_apply_mode(struct catalog *self, const Railgun__CatalogModeChange *message,
                       uint64_t now_us)
{
    if (message->level > CLUSTER_LEVEL_NEWEST || message->hold > HOLD_REPLACED) {
        return ERR_BAD_FORMAT;
    }
    if (message->level > self->mode.level) {
        self->mode.level = message->level;
    }
    if (message->settings != NULL) {
        LOCAL_BUF(settings);
        Railgun__ClusterSettings known = *message->settings;
        known.has_copy_rate =
            known.has_copy_rate && !old_rule_holds(OLD_NO_COPY_RATE, self->mode.level);
        scan_pack(&settings, &known.base);
        /* the values were checked before the command was proposed */
        (void) cluster_settings_change(&self->mode.settings, buf_span(&settings));
    }
    if (message->set_back) {
        catalog_set_back(self);
    } else if (message->has_set_back) {
        self->mode.set_back = (struct cluster_set_back){0};
    }
    if (message->resume) {
        cluster_hold_end(&self->mode, message->hold);
    } else if (message->has_hold) {
        cluster_hold_begin(&self->mode, message->hold, message->hold_since_us);
    }
    if (message->has_mirrored_us) {
        self->mode.mirrored_us = message->mirrored_us;
        self->mode.mirror_users |= message->mirror_users;
    }
    catalog_note_erased(self, message->erased, now_us);
    catalog_tell_mode(self);
    return 0;
}
