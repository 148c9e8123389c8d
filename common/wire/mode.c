/* mode: see the header. Checks every number: the messages may come from another machine. */
#include "common/wire/mode.h"

#include <string.h>

#include "common/base/err.h"
#include "common/wire/catalog.view.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"

static int skipped_read(struct span message, uint32_t number, struct cluster_skipped *self)
{
    struct span item;
    while (pb_next_bytes(&message, number, &item)) {
        uint64_t first = catalog_range_view(item).first;
        uint64_t last = catalog_range_view(item).last;
        if (first > last || self->count == CLUSTER_SKIPPED_MAX ||
            (self->count != 0 && first <= self->ranges[self->count - 1].last)) {
            return ERR_BAD_FORMAT;
        }
        cluster_skipped_add(self, first, last);
    }
    return 0;
}

uint32_t cluster_repair_after_ms(const struct cluster_settings *self)
{
    return self->repair_after_ms != 0 ? self->repair_after_ms : CLUSTER_REPAIR_AFTER_MS;
}

uint32_t cluster_leaves(const struct cluster_settings *self)
{
    return self->leaves != 0 ? self->leaves : CLUSTER_LEAVES;
}

const char *cluster_settings_change(struct cluster_settings *self, struct span message)
{
    struct cluster_settings next = *self;
    struct pb_field field;
    while (pb_next(&message, &field) == 1) {
        uint64_t value = field.value;
        if (field.number == CLUSTER_SETTINGS__REPAIR_AFTER_MS) {
            if (value < CLUSTER_REPAIR_AFTER_MS_MIN || value > CLUSTER_REPAIR_AFTER_MS_MAX) {
                return "repair_after: from 1s to 72h";
            }
            next.repair_after_ms = (uint32_t) value;
        } else if (field.number == CLUSTER_SETTINGS__LEAVES) {
            if (value == 0 || value > CLUSTER_LEAVES_MAX || value % 2 != 0) {
                return "leaves: an even number from 2 to 1000";
            }
            next.leaves = (uint32_t) value;
        } else if (field.number == CLUSTER_SETTINGS__BALANCE) {
            next.is_balance_off = value == 0;
        }
    }
    *self = next;
    return NULL;
}

void cluster_settings_write(const struct cluster_settings *self, uint32_t number, struct buf *out)
{
    size_t settings = pb_begin(out, number);
    VIEW_WRITE(out, cluster_settings, WITH(repair_after_ms, cluster_repair_after_ms(self)),
               WITH(balance, !self->is_balance_off), WITH(leaves, cluster_leaves(self)));
    pb_end(out, settings);
}

int cluster_mode_read(struct span message, struct cluster_mode *ret_mode)
{
    struct cluster_mode mode = {.level = CLUSTER_LEVEL_OLDEST};
    int error = PB_READ(message, PB_TO(CATALOG_MODE__LEVEL, &mode.level),
                        PB_TO(CATALOG_MODE__ON_HOLD, &mode.is_on_hold),
                        PB_TO(CATALOG_MODE__RECOVERIES, &mode.recoveries),
                        PB_TO(CATALOG_MODE__GENERATION, &mode.generation),
                        PB_TO(CATALOG_MODE__BEGAN_AT, &mode.began_at));
    if (error != 0 || mode.level < CLUSTER_LEVEL_OLDEST || mode.level > CLUSTER_LEVEL_NEWEST ||
        cluster_settings_change(&mode.settings, catalog_mode_view(message).settings) != NULL ||
        skipped_read(message, CATALOG_MODE__SKIPPED_LOG_GROUPS, &mode.log_groups) != 0 ||
        skipped_read(message, CATALOG_MODE__SKIPPED_GROUP_IDS, &mode.group_ids) != 0) {
        return ERR_BAD_FORMAT;
    }
    *ret_mode = mode;
    return 0;
}

static void skipped_write(const struct cluster_skipped *self, uint32_t number, struct buf *out)
{
    for (size_t i = 0; i < self->count; i++) {
        size_t range = pb_begin(out, number);
        VIEW_WRITE(out, catalog_range, WITH(first, self->ranges[i].first),
                   WITH(last, self->ranges[i].last));
        pb_end(out, range);
    }
}

void cluster_mode_write(const struct cluster_mode *self, struct buf *out)
{
    pb_append_varint(out, CATALOG_MODE__LEVEL, self->level);
    if (self->settings.repair_after_ms != 0 || self->settings.leaves != 0 ||
        self->settings.is_balance_off) {
        cluster_settings_write(&self->settings, CATALOG_MODE__SETTINGS, out);
    }
    if (self->generation != 0) {
        VIEW_WRITE(out, catalog_mode, WITH(on_hold, self->is_on_hold),
                   WITH(recoveries, self->recoveries), WITH(generation, self->generation),
                   WITH(began_at, self->began_at));
    }
    skipped_write(&self->log_groups, CATALOG_MODE__SKIPPED_LOG_GROUPS, out);
    skipped_write(&self->group_ids, CATALOG_MODE__SKIPPED_GROUP_IDS, out);
}

bool cluster_mode_learn(struct cluster_mode *self, struct span changes)
{
    struct span message = pb_find_bytes(changes, CATALOG_CHANGES__MODE);
    /* The snapshot of an older raftd has no mode. */
    return (message.size != 0 || catalog_changes_view(changes).reset) &&
           cluster_mode_read(message, self) == 0;
}

/* --- skipped numbers --- */

/* Returns the place of the range with this number, or `count`. */
static size_t skipped_find(const struct cluster_skipped *self, uint64_t number)
{
    size_t at = 0;
    while (at < self->count &&
           (number < self->ranges[at].first || number > self->ranges[at].last)) {
        at++;
    }
    return at;
}

bool cluster_skipped_has(const struct cluster_skipped *self, uint64_t number)
{
    return skipped_find(self, number) < self->count;
}

void cluster_skipped_add(struct cluster_skipped *self, uint64_t first, uint64_t last)
{
    if (self->count < CLUSTER_SKIPPED_MAX) {
        self->ranges[self->count++].first = first;
    }
    self->ranges[self->count - 1].last = last;
}

void cluster_skipped_remove(struct cluster_skipped *self, uint64_t number)
{
    size_t at = skipped_find(self, number);
    if (at == self->count) {
        return;
    }
    size_t following = (self->count - at - 1) * sizeof(self->ranges[0]);
    if (self->ranges[at].first == self->ranges[at].last) {
        memmove(&self->ranges[at], &self->ranges[at + 1], following);
        self->count--;
    } else if (number == self->ranges[at].first) {
        self->ranges[at].first++;
    } else if (number == self->ranges[at].last) {
        self->ranges[at].last--;
    } else if (self->count < CLUSTER_SKIPPED_MAX) {
        memmove(&self->ranges[at + 1], &self->ranges[at], following + sizeof(self->ranges[0]));
        self->count++;
        self->ranges[at].last = number - 1;
        self->ranges[at + 1].first = number + 1;
    }
}
