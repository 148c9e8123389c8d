/* groups_describe: reports a group's numbers, members and pending messages. Changes no group. */

#include "common/wire/log.pb-c.h"
#include "logd/consumers/body.h"
#include "logd/consumers/push_report.h"
#include "logd/consumers/uncommitted.h"
#include "logd/group/removed.h"
#include "logd/readers/info.h"
#include "logd/stream/lead.h"
#include "logd/stream/producer_txns.h"
#include "logd/stream/removal.h"

enum { INFO_MEMBERS_MAX = 1000, PENDING_DEFAULT = 1000, PENDING_MAX = 4000, OFFSETS_MAX = 100 };

/* Find the group that a request means; *ret_hosted is NULL if nobody has consumed yet. Returns
 * false if the request was refused. */
static bool group_ref_find(struct groups *self, const struct request *request,
                           struct hosted **ret_hosted)
{
    const struct log_group_ref_view *ref = request->fields;
    if (ref->group_id == 0 && ref->group.size == 0) {
        groups_refuse(self, request->message->ticket, ERR_BAD_REQUEST, "LogGroupRef");
        return false;
    }
    *ret_hosted = ref->group_id != 0 ? groups_find(self, ref->group_id)
                                     : memory_groups_find(self, ref->group);
    if (*ret_hosted == NULL && ref->group_id == 0) {
        groups_refuse(self, request->message->ticket, ERR_NOT_FOUND, "no such group");
        return false;
    }
    buf_reset(&self->meta);
    return true;
}

static void info_append_members(struct groups *self, const struct group *group)
{
    unsigned count = 0;
    for (const struct group_member *share = group_member_next(group, NULL);
         share != NULL && count < INFO_MEMBERS_MAX; share = group_member_next(group, share)) {
        const struct member *member = member_of(share);
        struct buf *meta = &self->meta;
        VIEW_WRITE(
            meta, group_info,
            WITH_MESSAGE(
                members, member_info, WITH(member, share->number),
                WITH(consumer, span_of(member->name)),
                WITH(in_flight, group_member_in_flight(share)),
                WITH(credit_messages, share->credit_messages),
                WITH(credit_bytes, share->credit_bytes > 0 ? (uint64_t) share->credit_bytes : 0),
                WITH(delivered, share->delivered), WITH(acked, share->acked),
                WITH(address, span_of(member->address)),
                .connection = span_or_empty(member->connection),
                .active = group_member_is_active(group, share) || member->role.is_active,
                .passive = member->role.is_passive, .priority = share->standing.priority,
                .draining = share->is_draining));
        count++;
    }
}

static uint64_t group_lag(const struct groups *self, const struct hosted *hosted,
                          const struct group_numbers *numbers)
{
    uint64_t last = stream_next_offset(self->stream) - 1;
    uint64_t done = numbers->floor + numbers->acked_above +
                    group_count_removed(hosted->group, removal_hidden(self->stream));
    done += removal_kept(
        self->stream, max_u64(stream_stable_offset(self->stream), numbers->floor + 1), UINT64_MAX);
    if (numbers->passed != 0) { /* some of them may have been removed since they were counted */
        uint64_t kept = removal_kept(self->stream, numbers->floor + 1, UINT64_MAX);
        done += numbers->passed - min_u64(numbers->passed, kept);
    }
    return last > done ? last - done : 0;
}

/* The lag of a group that has never consumed: all records. */
static uint64_t unused_lag(const struct groups *self)
{
    return removal_kept(self->stream, 0, stream_stable_offset(self->stream));
}

uint64_t groups_oldest_ts_us(struct stream *stream, struct hosted *hosted, uint64_t floor)
{
    uint64_t first = stream_first_offset(stream);
    uint64_t oldest = offset_set_skip(removal_hidden(stream), max_u64(floor + 1, first));
    if (oldest == first) {
        return stream_first_ts_us(stream);
    }
    if (hosted == NULL || oldest >= stream_next_offset(stream)) {
        return oldest < stream_next_offset(stream) ? stream_ts_us(stream, oldest) : 0;
    }
    if (hosted->oldest_of != oldest) {
        hosted->oldest_of = oldest;
        hosted->oldest_ts_us = stream_ts_us(stream, oldest);
    }
    return hosted->oldest_ts_us;
}

/* Append a GroupStall as the field `number`. `hosted` is NULL for a group without a position. */
static void append_stall(struct groups *self, uint64_t group_id, struct hosted *hosted,
                         uint64_t lag, uint32_t number, struct buf *out)
{
    struct stall stall = hosted != NULL ? stall_of(hosted, lag) : stall_of_unused(self, group_id);
    stall_append(&stall, number, out);
}

static bool is_of_kafka(const struct hosted *hosted)
{
    return hosted != NULL && group_note_view(group_note(hosted->group)).has_text;
}

void groups_append_counts(struct groups *self, uint64_t group_id, bool with_details,
                          struct buf *item)
{
    struct hosted *hosted = groups_find(self, group_id);
    struct group_numbers numbers = {0};
    if (hosted != NULL) {
        numbers = group_numbers(hosted->group);
    }
    uint64_t lag = hosted != NULL ? group_lag(self, hosted, &numbers) : unused_lag(self);
    uint64_t ts_us = lag != 0 ? groups_oldest_ts_us(self->stream, hosted, numbers.floor) : 0;
    uint64_t gaps = hosted != NULL ? group_replicated(hosted->group)->gap_records : 0;
    uint64_t done = numbers.floor + numbers.acked_above;
    pb_append_varint(item, LIST_ITEM__LAG, lag);
    if (lag == 0 || ts_us != 0) {
        pb_append_varint(item, LIST_ITEM__LAG_MS,
                         lag != 0 ? stream_age_us(self->stream, ts_us) / 1000 : 0);
    }
    VIEW_WRITE(item, list_item, WITH(done, done > gaps ? done - gaps : 0),
               WITH(redelivered_total, numbers.redelivered_total),
               WITH(in_flight, numbers.in_flight),
               WITH(members, hosted != NULL ? group_member_count(hosted->group) : 0));
    if (hosted != NULL) {
        push_report_append_item(hosted->group, item);
    }
    queue_append_counts(self, group_id, LIST_ITEM__QUEUE, item);
    if (with_details) {
        VIEW_WRITE(
            item, list_item, WITH(floor, numbers.floor),
            WITH(paused, hosted != NULL && group_pause_reason(hosted->group) != 0),
            WITH(dead, hosted != NULL ? group_replicated(hosted->group)->dead.dead.total : 0),
            .of_kafka = is_of_kafka(hosted));
        append_stall(self, group_id, hosted, lag, LIST_ITEM__STALL, item);
    }
}

/* Return the group's floor, raised over the records that the search for a stall has found not to
 * match the group's filter. */
static uint64_t floor_of_matches(const struct groups *self, uint64_t group_id,
                                 const struct hosted *hosted, const struct group_numbers *numbers)
{
    const struct key_filter *filter;
    const struct stall_watch *watch =
        hosted != NULL ? &hosted->watch : groups_unused_watch(self, group_id, &filter);
    if (watch == NULL || watch->searched == 0 || numbers->floor + 1 < numbers->cursor) {
        return numbers->floor;
    }
    struct span spec = hosted != NULL ? buf_span(&group_replicated(hosted->group)->spec)
                                      : groups_known_one(self, group_id).spec;
    return hash_bytes(spec, 0) == watch->filter_hash ? max_u64(numbers->floor, watch->searched - 1)
                                                     : numbers->floor;
}

static struct groups_item item_of(struct groups *self, uint64_t group_id)
{
    struct hosted *hosted = groups_find(self, group_id);
    struct groups_item item = {.lag = unused_lag(self), .is_of_kafka = is_of_kafka(hosted)};
    struct group_numbers numbers = {0};
    const struct uncommitted *uncommitted = uncommitted_find(self, group_id);
    if (uncommitted != NULL && !uncommitted->counts_old) {
        numbers.floor = uncommitted->first_new - 1;
        item.lag =
            removal_kept(self->stream, uncommitted->first_new, stream_stable_offset(self->stream));
    } else if (hosted != NULL) {
        numbers = group_numbers(hosted->group);
        item.lag = group_lag(self, hosted, &numbers);
        item.in_flight = numbers.in_flight;
        item.dead = group_replicated(hosted->group)->dead.dead.total;
        item.members = group_member_count(hosted->group) + hosted->kafka_members;
        item.acked = hosted->acked_here;
    }
    if (stream_leads(self->stream)) {
        item.stall_cause =
            (hosted != NULL ? stall_of(hosted, item.lag) : stall_of_unused(self, group_id)).cause;
        uint64_t floor = floor_of_matches(self, group_id, hosted, &numbers);
        uint64_t ts_us = item.lag != 0 ? groups_oldest_ts_us(self->stream, hosted, floor) : 0;
        item.lag_ms = ts_us != 0 ? stream_age_us(self->stream, ts_us) / 1000 : 0;
    }
    return item;
}

/* Is this Kafka group still without a group among `all`? Its last report may be outdated. */
static bool is_uncommitted(const struct groups *self, const struct uncommitted *group,
                           const struct known_group *all)
{
    while (all->id != 0 && !span_is(all->name, group->name)) {
        all++;
    }
    return all->id == 0 && uncommitted_find(self, group->id) != NULL && stream_leads(self->stream);
}

void groups_list(struct groups *self, groups_list_fn *visit, void *ud)
{
    struct known_group *all = groups_known(self);
    for (const struct known_group *group = all; group->id != 0; group++) {
        struct groups_item item = item_of(self, group->id);
        visit(ud, group->name, &item);
    }
    HASH64_EACH (const struct uncommitted, group, self->uncommitted) {
        if (is_uncommitted(self, group, all)) {
            struct groups_item item = item_of(self, group->id);
            item.members = group->members;
            item.is_of_kafka = true;
            visit(ud, span_of(group->name), &item);
        }
    }
    mem_free(all);
}

/* `settled`: the floor minus gap_records. The removal of records does not change that. */
static void info_append_note(struct buf *meta, struct span note, uint64_t settled)
{
    struct group_note_view view = group_note_view(note);
    VIEW_WRITE(meta, group_info, .has_note = view.has_text, .note = view.text,
               .has_note_floor = view.has_floor, .note_floor = view.floor,
               .has_note_holds = view.has_settled,
               .note_holds = view.has_settled && view.settled == settled);
}

static void info_append(struct groups *self, struct hosted *hosted)
{
    struct buf *meta = &self->meta;
    const struct group_state *state = group_replicated(hosted->group);
    struct group_numbers numbers = group_numbers(hosted->group);
    VIEW_WRITE(meta, group_info, WITH(name, span_of(state->name)),
               WITH(spec, buf_span(&state->spec)), WITH(floor, numbers.floor),
               WITH(acked_above, numbers.acked_above), WITH(holes, numbers.holes),
               WITH(in_flight, numbers.in_flight), WITH(redelivery, numbers.ready - numbers.fresh),
               WITH(next_offset, numbers.cursor), WITH(lag, group_lag(self, hosted, &numbers)),
               WITH(redelivered_total, numbers.redelivered_total));
    info_append_members(self, hosted->group);
    VIEW_WRITE(meta, group_info, WITH(check_errors, hosted->check_errors),
               WITH(skipped, numbers.skipped), WITH(suspects, group_suspect_count(hosted->group)));
    if (state->epoch.epoch != 0) {
        VIEW_WRITE(meta, group_info, WITH(epoch, state->epoch.epoch),
                   WITH(owner, buf_span(&state->epoch.owner)));
    }
    VIEW_WRITE(meta, group_info, WITH(delayed, numbers.delayed), .ephemeral = hosted->is_in_memory);
    if (numbers.next_due_ms != 0) {
        pb_append_fixed64(meta, GROUP_INFO__NEXT_DUE_US,
                          stream_date_of_us(self->stream, numbers.next_due_ms));
    }
    uint32_t paused = group_pause_reason(hosted->group);
    pb_append_varint(meta, GROUP_INFO__PAUSED, paused != 0);
    if (paused != 0) {
        pb_append_bytes(meta, GROUP_INFO__PAUSE_REASON,
                        span_of(paused == RAILGUN__GROUP_PAUSE__PAUSED_BY_BREAKER    ? "breaker"
                                : paused == RAILGUN__GROUP_PAUSE__PAUSED_BY_RECEIVER ? "receiver"
                                                                                     : "operator"));
    }
    VIEW_WRITE(meta, group_info, .first_dying = group_dying_lowest(hosted->group));
    VIEW_WRITE(meta, group_info, WITH(dead, state->dead.dead.total),
               WITH(dying, group_dying_count(hosted->group)), WITH(gap_records, state->gap_records),
               WITH(reattached, hosted->reattached));
    if (state->limits.is_keyed) {
        groups_append_keys(self, hosted, numbers.keys_behind);
    } else if (state->limits.has_priorities) {
        VIEW_WRITE(meta, group_info, WITH(waiting, numbers.fresh + numbers.passed));
    }
    info_append_note(meta, group_note(hosted->group), numbers.floor - state->gap_records);
    struct range bypassed = group_bypassed(hosted->group);
    if (bypassed.last >= stream_first_offset(self->stream)) {
        group_bypassed_append(meta, GROUP_INFO__BYPASSED, bypassed);
    }
    groups_append_delivery_counts(self, hosted);
    push_report_append_info(hosted->group, meta);
}

void groups_handle_info(const struct request *request)
{
    struct groups *self = request->groups;
    struct hosted *hosted;
    if (queue_end_error(self) != 0) {
        groups_refuse(self, request->message->ticket, queue_end_error(self), NULL);
        return;
    }
    (void) queue_tidy(self); /* the request has waited while much was left */
    if (!group_ref_find(self, request, &hosted)) {
        return;
    }
    if (hosted != NULL) {
        groups_catch_up(self, hosted);
        info_append(self, hosted);
    } else {
        pb_append_varint(&self->meta, GROUP_INFO__LAG, unused_lag(self));
    }
    const struct log_group_ref_view *ref = request->fields;
    append_stall(self, ref->group_id, hosted, group_info_view(buf_span(&self->meta)).lag,
                 GROUP_INFO__STALL, &self->meta);
    VIEW_WRITE(&self->meta, group_info,
               .position_pending = producer_txns_has_position(self->stream, ref->group_id));
    queue_append_counts(self, ref->group_id, GROUP_INFO__QUEUE, &self->meta);
    info_put_behind(&self->meta, GROUP_INFO__BEHIND, self->stream);
    groups_answer(self, request->message->ticket, request->message->type, &self->meta);
}

/* --- pending --- */

static const uint32_t PENDING_STATES[] = {
    [GROUP_HELD] = RAILGUN__PENDING_RANGE__STATE__IN_FLIGHT,
    [GROUP_READY] = RAILGUN__PENDING_RANGE__STATE__WAITING,
    [GROUP_DELAYED] = RAILGUN__PENDING_RANGE__STATE__DELAYED,
    [GROUP_DYING] = RAILGUN__PENDING_RANGE__STATE__DYING,
    [GROUP_SKIPPED] = RAILGUN__PENDING_RANGE__STATE__SKIPPED,
};

static void pending_append(void *ud, const struct group_pending *pending)
{
    struct groups *self = ud;
    struct buf *meta = &self->meta;
    size_t range = pb_begin(meta, PENDING_OK__RANGES);
    VIEW_WRITE(meta, pending_range, WITH(first, pending->first), WITH(last, pending->last),
               WITH(state, PENDING_STATES[pending->where]));
    if (pending->member != NULL) {
        uint64_t now_ms = groups_now_ms(self);
        uint64_t wait_ms =
            group_replicated(member_of(pending->member)->hosted->group)->limits.ack_wait_ms;
        VIEW_WRITE(meta, pending_range, WITH(member, pending->member->number),
                   WITH(consumer, span_of(member_of(pending->member)->name)),
                   WITH(age_ms, now_ms - min_u64(now_ms, pending->since_ms)));
        if (wait_ms != 0) {
            uint64_t at_ms = pending->since_ms + wait_ms;
            pb_append_varint(meta, PENDING_RANGE__DEADLINE_MS, at_ms > now_ms ? at_ms - now_ms : 0);
        }
    }
    if (pending->where == GROUP_DELAYED) {
        pb_append_fixed64(meta, PENDING_RANGE__DUE_US,
                          stream_date_of_us(self->stream, pending->due_ms));
    }
    VIEW_WRITE(meta, pending_range, WITH(attempt, pending->tries.attempt),
               WITH(failed, pending->tries.failed));
    pb_end(meta, range);
}

/* The state of a message that the group does not list as pending. */
static uint32_t unlisted_state(struct group *group, uint64_t offset)
{
    if (group == NULL || !group_is_settled(group, offset)) {
        return RAILGUN__PENDING_RANGE__STATE__UNDELIVERED;
    }
    const struct group_dead *dead = &group_replicated(group)->dead;
    struct range range = group_bypassed(group);
    if (dead->decided != NULL && ranges_find(dead->decided, offset, &(struct range){0})) {
        return RAILGUN__PENDING_RANGE__STATE__DYING;
    }
    if (dead_list_find(&dead->dead, offset) != NULL) {
        return RAILGUN__PENDING_RANGE__STATE__DEAD;
    }
    return range.first <= offset && offset <= range.last ? RAILGUN__PENDING_RANGE__STATE__BYPASSED
                                                         : RAILGUN__PENDING_RANGE__STATE__DONE;
}

static void pending_keep(void *ud, const struct group_pending *pending)
{
    *(struct group_pending *) ud = *pending;
}

/* Append one range for each offset. `group` is NULL if nobody has consumed yet. */
static void pending_append_offsets(struct groups *self, struct group *group,
                                   struct view_list offsets)
{
    uint64_t offset = 0;
    for (int left = OFFSETS_MAX; left > 0 && view_next_number(&offsets, &offset); left--) {
        struct group_pending next = {0};
        if (group != NULL && offset != 0) {
            (void) group_pending_list(group, offset - 1, 1, pending_keep,
                                      &next); /* one is enough */
        }
        if (offset != 0 && next.first == offset) {
            next.last = offset;
            pending_append(self, &next);
        } else {
            VIEW_WRITE(&self->meta, pending_ok,
                       WITH_MESSAGE(ranges, pending_range, .first = offset, .last = offset,
                                    .state = unlisted_state(group, offset)));
        }
    }
    VIEW_WRITE(&self->meta, pending_ok, .by_offsets = true,
               .paused = group != NULL && group_is_paused(group),
               .commits = group != NULL && group_note_view(group_note(group)).has_floor);
}

void groups_handle_pending(const struct request *request)
{
    struct groups *self = request->groups;
    const struct log_group_ref_view *ref = request->fields;
    struct hosted *hosted;
    if (!group_ref_find(self, request, &hosted)) {
        return;
    }
    size_t limit = ref->limit == 0 ? PENDING_DEFAULT : min_u64(ref->limit, PENDING_MAX);
    if (hosted != NULL) {
        groups_tick(self, hosted);
    }
    if (ref->offsets.count != 0) {
        pending_append_offsets(self, hosted != NULL ? hosted->group : NULL, ref->offsets);
    } else if (hosted != NULL &&
               !group_pending_list(hosted->group, ref->after, limit, pending_append, self)) {
        pb_append_varint(&self->meta, PENDING_OK__MORE, 1);
    }
    if (hosted != NULL) {
        group_rest(hosted->group);
    }
    groups_answer(self, request->message->ticket, request->message->type, &self->meta);
}
