/* lost_groups: see the header. */
#include "adminctl/repair/lost_groups.h"

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/base/search.h"

/* The last entry of a group counts. All its entries are in one report. */
static void take_report(struct replica_groups *self, const Railgun__ReplicaReport *report)
{
    for (size_t i = 0; i < report->n_groups; i++) {
        Railgun__EntryGroup *entry = report->groups[i];
        bool is_newest = !entry->deleted;
        for (size_t later = i + 1; later < report->n_groups; later++) {
            is_newest = is_newest && report->groups[later]->group_id != entry->group_id;
        }
        if (is_newest) {
            Railgun__CatalogGroup *group = MEM_NEW(Railgun__CatalogGroup);
            *group =
                (Railgun__CatalogGroup){MESSAGE(catalog_group), WITH(group_id, entry->group_id),
                                        .name = entry->name, .spec = entry->spec};
            entry->name = NULL;
            entry->spec = NULL;
            MEM_GROW(self->items, self->count, self->capacity, 16);
            self->items[self->count++] = group;
        }
    }
}

static int compare_groups(const void *a, const void *b)
{
    uint64_t left = (*(Railgun__CatalogGroup *const *) a)->group_id;
    uint64_t right = (*(Railgun__CatalogGroup *const *) b)->group_id;
    return (left > right) - (left < right);
}

int replica_groups_read(struct replica_groups *self, struct census *census, uint32_t node,
                        uint64_t log_group)
{
    Railgun__Repair request = {MESSAGE(repair), .step = RAILGUN__REPAIR__STEP__REPORT, .node = node,
                               .log_group = log_group};
    self->log_group = log_group;
    do {
        LOCAL_MESSAGE(Railgun__RepairOk, answer);
        LOCAL_MESSAGE(Railgun__Error, refusal);
        if (census_ask(census, &request, &answer, &refusal) != 0 || answer->n_replicas != 1) {
            return ERR_NO_QUORUM;
        }
        take_report(self, answer->replicas[0]);
        SCAN_FREE(&self->config);
        self->config = answer->replicas[0]->config;
        answer->replicas[0]->config = NULL;
        request.after = answer->replicas[0]->groups_after;
    } while (request.after != 0);
    sort_items((void *) self->items, self->count, sizeof(Railgun__CatalogGroup *), compare_groups);
    return 0;
}

void replica_groups_release(struct replica_groups *self)
{
    for (size_t i = 0; i < self->count; i++) {
        SCAN_FREE(&self->items[i]);
    }
    mem_free((void *) self->items);
    SCAN_FREE(&self->config);
    *self = (struct replica_groups){0};
}

/* Add to *count what the catalogue has lost of this. With `enters`, enter it, too. */
static int find(struct census *census, Railgun__CatalogReplicas *part, bool enters, size_t *count)
{
    LOCAL_MESSAGE(Railgun__RepairOk, answer);
    LOCAL_MESSAGE(Railgun__Error, refusal);
    Railgun__Repair request = {MESSAGE(repair), .step = RAILGUN__REPAIR__STEP__IS_LOST,
                               .log_group = part->log_group, .choice = part};
    int error = census_ask(census, &request, &answer, &refusal);
    size_t lost = error == 0 ? answer->n_lost_groups + (answer->lost_settings != 0) : 0;
    *count += lost;
    SCAN_FREE(&answer);
    request.step = RAILGUN__REPAIR__STEP__CHOOSE;
    return lost != 0 && enters ? census_ask(census, &request, &answer, &refusal) : error;
}

int lost_groups_find(const struct replica_groups *groups, struct census *census, size_t first,
                     bool enters, size_t *ret_count)
{
    int error = 0;
    *ret_count = 0;
    for (size_t at = first; error == 0 && at < groups->count; at += LOST_GROUPS_AT_ONCE) {
        Railgun__CatalogReplicas part = {
            MESSAGE(catalog_replicas), WITH(log_group, groups->log_group),
            .n_groups = min_u64(groups->count - at, LOST_GROUPS_AT_ONCE),
            .groups = groups->items + at};
        error = find(census, &part, enters, ret_count);
    }
    return error;
}

int lost_settings_find(const struct replica_groups *groups, struct census *census, bool enters,
                       size_t *ret_count)
{
    const Railgun__EntryConfig *config = groups->config;
    *ret_count = 0;
    if (config == NULL) {
        return 0;
    }
    Railgun__CatalogStream stream = {MESSAGE(catalog_stream), WITH(stream_id, config->stream_id),
                                     WITH(version, config->version), .spec = config->spec};
    Railgun__CatalogReplicas part = {MESSAGE(catalog_replicas), WITH(log_group, groups->log_group),
                                     .stream = &stream};
    return find(census, &part, enters, ret_count);
}
