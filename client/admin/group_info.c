/* group_info: lists groups, and shows their state and pending messages. Changes nothing, so
 * requests are repeated after a lost connection. */
#include <string.h>

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"

#include "client/admin/admin.h"
#include "client/base/to_wire.h"

enum { LOOK_LIMIT_MAX = 4000 }; /* the server lists no more */

/* --- info --- */

static struct rg_group_member member_taken(const Railgun__MemberInfo *info)
{
    return (struct rg_group_member){
        .member = info->member,
        .consumer = text_copy(info->consumer),
        .address = text_copy(info->address),
        .in_flight = info->in_flight,
        .credit_messages = info->credit_messages,
        .credit_bytes = info->credit_bytes,
        .delivered = info->delivered,
        .acked = info->acked,
        .priority = info->priority,
        .active = info->active,
        .draining = info->draining,
    };
}

static struct rg_group_info info_taken(const Railgun__GroupInfo *from)
{
    struct rg_group_info info = {
        .version = from->version,
        .floor = from->floor,
        .acked_above = from->acked_above,
        .holes = from->holes,
        .in_flight = from->in_flight,
        .redelivery = from->redelivery,
        .delayed = from->delayed,
        .next_due_us = from->next_due_us,
        .next_offset = from->next_offset,
        .lag = from->lag,
        .dead = from->dead,
        .dying = from->dying,
        .skipped = from->skipped,
        .gap_records = from->gap_records,
        .redelivered_total = from->redelivered_total,
        .reattached = from->reattached,
        .check_errors = from->check_errors,
        .max_in_flight = from->spec != NULL ? from->spec->max_in_flight : 0,
        .max_holes = from->spec != NULL ? from->spec->max_holes : 0,
        .ephemeral = from->ephemeral,
        .paused = from->paused,
        .pause_reason = text_copy(from->pause_reason),
        .epoch = from->epoch,
        .owner = text_copy(from->owner),
        .members = mem_new_array(from->n_members, sizeof(*info.members)),
        .member_count = from->n_members,
    };
    for (size_t i = 0; i < from->n_members; i++) {
        info.members[i] = member_taken(from->members[i]);
    }
    return info;
}

/* On success, (*ret_ok)->group is set; free it with SCAN_FREE. */
static int info_ask(struct rg_client *client, const char *stream, const char *group,
                    Railgun__DescribeOk **ret_ok)
{
    int result = admin_describe(client, stream, group, ret_ok);
    if (result == 0 && (*ret_ok)->group == NULL) {
        SCAN_FREE(ret_ok);
        result = error_note(ERR_PROTOCOL, "the answer cannot be read");
    }
    return result;
}

int rg_group_info(struct rg_client *client, const char *stream, const char *group,
                  struct rg_group_info *ret_info)
{
    LOCAL_MESSAGE(Railgun__DescribeOk, ok);
    int result =
        admin_check(client, "rg_group_info", stream != NULL && group != NULL && ret_info != NULL);
    result = result < 0 ? result : info_ask(client, stream, group, &ok);
    if (ok != NULL) {
        *ret_info = info_taken(ok->group);
    }
    return result;
}

int rg_group_keyed_info(struct rg_client *client, const char *stream, const char *group,
                        struct rg_keyed_info *ret_info)
{
    LOCAL_MESSAGE(Railgun__DescribeOk, ok);
    int result = admin_check(client, "rg_group_keyed_info",
                             stream != NULL && group != NULL && ret_info != NULL);
    result = result < 0 ? result : info_ask(client, stream, group, &ok);
    if (ok == NULL) {
        return result;
    }
    const Railgun__GroupInfo *from = ok->group;
    *ret_info = (struct rg_keyed_info){
        .waiting = from->waiting,
        .keys = from->keys,
        .keys_behind = from->keys_behind,
        .blocked_count =
            min_u64(from->n_blocked, sizeof ret_info->blocked / sizeof ret_info->blocked[0]),
    };
    for (size_t i = 0; i < ret_info->blocked_count; i++) {
        const Railgun__BlockedKey *key = from->blocked[i];
        struct rg_blocked_key *to = &ret_info->blocked[i];
        *to = (struct rg_blocked_key){.key_size = min_u64(key->key.len, sizeof to->key),
                                      .offset = key->offset,
                                      .delayed = key->delayed,
                                      .failed = key->failed,
                                      .waiting = key->waiting,
                                      .behind = key->behind};
        if (to->key_size > 0) {
            memcpy(to->key, key->key.data, to->key_size);
        }
    }
    return 0;
}

void rg_group_info_free(struct rg_group_info *info)
{
    if (info == NULL) {
        return;
    }
    for (size_t i = 0; i < info->member_count; i++) {
        mem_free(info->members[i].consumer);
        mem_free(info->members[i].address);
    }
    mem_free(info->members);
    mem_free(info->pause_reason);
    mem_free(info->owner);
    *info = (struct rg_group_info){0};
}

/* --- pending --- */

static const char *pending_state(Railgun__PendingRange__State state)
{
    const ProtobufCEnumValue *value = protobuf_c_enum_descriptor_get_value(
        &railgun__pending_range__state__descriptor, (int) state);
    return value != NULL ? value->name : "UNKNOWN";
}

static struct rg_pending_range range_taken(const Railgun__PendingRange *range)
{
    return (struct rg_pending_range){
        .first = range->first,
        .last = range->last,
        .state = pending_state(range->state),
        .member = range->member,
        .consumer = text_copy(range->consumer),
        .age_ms = range->age_ms,
        .deadline_ms = range->has_deadline_ms ? range->deadline_ms : UINT64_MAX,
        .due_us = range->due_us,
        .attempt = range->attempt,
        .failed = range->failed,
    };
}

int rg_group_pending(struct rg_client *client, const char *stream, const char *group,
                     uint64_t after, uint32_t limit, struct rg_pending *ret_pending)
{
    Railgun__Pending request = {MESSAGE(pending), .stream = borrowed(stream),
                                .group = borrowed(group), WITH(after, after),
                                UNLESS_0(limit, (uint32_t) min_u64(limit, LOOK_LIMIT_MAX))};
    LOCAL_MESSAGE(Railgun__PendingOk, ok);
    int result = admin_check(client, "rg_group_pending",
                             stream != NULL && group != NULL && ret_pending != NULL);
    result = result < 0 ? result : ADMIN_ASK(client, PENDING, &request, &ok);
    if (result < 0) {
        return result;
    }
    struct rg_pending pending = {
        .items = mem_new_array(ok->n_ranges, sizeof(*pending.items)),
        .count = ok->n_ranges,
        .more = ok->more,
    };
    for (size_t i = 0; i < ok->n_ranges; i++) {
        pending.items[i] = range_taken(ok->ranges[i]);
    }
    *ret_pending = pending;
    return 0;
}

void rg_pending_free(struct rg_pending *pending)
{
    if (pending == NULL) {
        return;
    }
    for (size_t i = 0; i < pending->count; i++) {
        mem_free(pending->items[i].consumer);
    }
    mem_free(pending->items);
    *pending = (struct rg_pending){0};
}

/* --- list --- */

int rg_group_list(struct rg_client *client, const char *stream, const char *after, uint32_t limit,
                  struct rg_groups *ret_groups)
{
    Railgun__List request = {MESSAGE(list), WITH(kind, RAILGUN__KIND__KIND_GROUP),
                             .stream = borrowed(stream), .after = borrowed(after),
                             UNLESS_0(limit, (uint32_t) min_u64(limit, LOOK_LIMIT_MAX))};
    LOCAL_MESSAGE(Railgun__ListOk, ok);
    int result = admin_check(client, "rg_group_list", ret_groups != NULL);
    result = result < 0 ? result : ADMIN_ASK(client, LIST, &request, &ok);
    if (result < 0) {
        return result;
    }
    struct rg_groups groups = {
        .items = mem_new_array(ok->n_items, sizeof(*groups.items)),
        .count = ok->n_items,
        .more = ok->more,
    };
    for (size_t i = 0; i < ok->n_items; i++) {
        groups.items[i] = (struct rg_group_entry){
            .stream = text_copy(ok->items[i]->name),
            .group = text_copy(ok->items[i]->group),
            .description = text_copy(ok->items[i]->description),
            .version = ok->items[i]->version,
            .created_us = ok->items[i]->created_us,
        };
    }
    *ret_groups = groups;
    return 0;
}

void rg_groups_free(struct rg_groups *groups)
{
    if (groups == NULL) {
        return;
    }
    for (size_t i = 0; i < groups->count; i++) {
        mem_free(groups->items[i].stream);
        mem_free(groups->items[i].group);
        mem_free(groups->items[i].description);
    }
    mem_free(groups->items);
    *groups = (struct rg_groups){0};
}
