/* mode: see the header. Checks every number: the messages may come from another machine. */
#include "common/wire/mode.h"

#include "common/base/err.h"
#include "common/wire/catalog.view.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/old_levels.h"
#include "common/wire/pb.h"

static int skipped_read(struct view_list ranges, struct cluster_skipped *self)
{
    VIEW_EACH (catalog_range, range, ranges) {
        if (range.first > range.last || self->count == CLUSTER_SKIPPED_MAX ||
            (self->count != 0 && range.first <= self->ranges[self->count - 1].last)) {
            return ERR_BAD_FORMAT;
        }
        cluster_skipped_add(self, range.first, range.last);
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
    struct cluster_settings_view given = cluster_settings_view(message);
    if (given.has_repair_after_ms && (given.repair_after_ms < CLUSTER_REPAIR_AFTER_MS_MIN ||
                                      given.repair_after_ms > CLUSTER_REPAIR_AFTER_MS_MAX)) {
        return "repair_after: from 1s to 72h";
    }
    if (given.has_leaves &&
        (given.leaves == 0 || given.leaves > CLUSTER_LEAVES_MAX || given.leaves % 2 != 0)) {
        return "leaves: an even number from 2 to 1000";
    }
    if (given.has_copy_rate &&
        (given.copy_rate < CLUSTER_COPY_RATE_MIN || given.copy_rate > CLUSTER_COPY_RATE_MAX)) {
        return "copy_rate: from 1M to 16G, in bytes per second";
    }
    if (given.has_erase_within_ms && (given.erase_within_ms < CLUSTER_ERASE_WITHIN_MS_MIN ||
                                      given.erase_within_ms > CLUSTER_ERASE_WITHIN_MS_MAX)) {
        return "erase_within: from 1s to 7d";
    }
    self->erase_within_ms =
        given.has_erase_within_ms ? (uint32_t) given.erase_within_ms : self->erase_within_ms;
    self->copy_rate = given.has_copy_rate ? given.copy_rate : self->copy_rate;
    self->repair_after_ms =
        given.has_repair_after_ms ? (uint32_t) given.repair_after_ms : self->repair_after_ms;
    self->leaves = given.has_leaves ? given.leaves : self->leaves;
    self->is_balance_off = given.has_balance ? !given.balance : self->is_balance_off;
    return NULL;
}

/* A `copy_rate` or `erase_within_ms` of 0 is left out. */
static void settings_write(const struct cluster_settings *self, uint32_t number, struct buf *out)
{
    size_t settings = pb_begin(out, number);
    VIEW_WRITE(out, cluster_settings, WITH(repair_after_ms, cluster_repair_after_ms(self)),
               WITH(balance, !self->is_balance_off), WITH(leaves, cluster_leaves(self)),
               .copy_rate = self->copy_rate, .erase_within_ms = self->erase_within_ms);
    pb_end(out, settings);
}

void cluster_settings_write(const struct cluster_settings *self, uint32_t number, struct buf *out)
{
    struct cluster_settings all = *self;
    all.copy_rate = cluster_copy_rate(self);
    all.erase_within_ms = cluster_erase_within_ms(self);
    settings_write(&all, number, out);
}

int cluster_mode_read(struct span message, struct cluster_mode *ret_mode)
{
    struct catalog_mode_view given;
    int error = catalog_mode_view_read(message, &given);
    struct catalog_set_back_view loss = catalog_set_back_view(given.set_back);
    struct catalog_erasures_view erasures = catalog_erasures_view(given.erasures);
    struct cluster_mode mode = {
        .erasures = {erasures.newest, erasures.done, erasures.hurried, erasures.since_us},
        .level = given.has_level ? given.level : OLD_LEVEL_FIRST,
        .is_on_hold = given.on_hold,
        .hold_cause = given.hold_cause <= HOLD_REPLACED ? given.hold_cause : HOLD_RECOVERY,
        .hold_since_us = given.hold_since_us,
        .mirrored_us = given.mirrored_us,
        .mirror_users = given.mirror_users,
        .set_back = {loss.revision, loss.next_log_group, loss.next_group_id, loss.has_new_users},
        .recoveries = given.recoveries,
        .generation = given.generation,
        .began_at = given.began_at};
    if (error != 0 || mode.level < OLD_LEVEL_FIRST || mode.level > CLUSTER_LEVEL_NEWEST ||
        cluster_settings_change(&mode.settings, given.settings) != NULL ||
        skipped_read(given.skipped_log_groups, &mode.log_groups) != 0 ||
        skipped_read(given.skipped_group_ids, &mode.group_ids) != 0) {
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
        self->settings.is_balance_off || self->settings.copy_rate != 0 ||
        self->settings.erase_within_ms != 0) {
        settings_write(&self->settings, CATALOG_MODE__SETTINGS, out);
    }
    if (self->erasures.newest != 0) {
        const struct cluster_erasures *erasures = &self->erasures;
        VIEW_WRITE(out, catalog_mode,
                   WITH_MESSAGE(erasures, catalog_erasures, .newest = erasures->newest,
                                .done = erasures->done, .hurried = erasures->hurried,
                                .since_us = erasures->since_us));
    }
    VIEW_WRITE(out, catalog_mode, .on_hold = self->is_on_hold, .hold_cause = self->hold_cause,
               .hold_since_us = self->hold_since_us, .mirrored_us = self->mirrored_us,
               .mirror_users = self->mirror_users);
    if (self->generation != 0) {
        VIEW_WRITE(out, catalog_mode, WITH(recoveries, self->recoveries),
                   WITH(generation, self->generation), WITH(began_at, self->began_at));
    }
    if (self->set_back.revision != 0) {
        const struct cluster_set_back *loss = &self->set_back;
        VIEW_WRITE(out, catalog_mode,
                   WITH_MESSAGE(set_back, catalog_set_back, .revision = loss->revision,
                                .next_log_group = loss->next_log_group,
                                .next_group_id = loss->next_group_id,
                                .has_new_users = loss->has_new_users));
    }
    skipped_write(&self->log_groups, CATALOG_MODE__SKIPPED_LOG_GROUPS, out);
    skipped_write(&self->group_ids, CATALOG_MODE__SKIPPED_GROUP_IDS, out);
}

bool cluster_mode_learn(struct cluster_mode *self, struct span changes)
{
    struct catalog_changes_view given = catalog_changes_view(changes);
    struct span message = view_last_bytes(given.mode);
    /* A snapshot without a mode has the first level. */
    return (message.size != 0 || given.reset) && cluster_mode_read(message, self) == 0;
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
