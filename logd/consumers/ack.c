/* consumers_ack: acknowledgements, nacks and requests to keep messages, from a consumer. */

#include "common/gateways/amqp_names.h"
#include "common/wire/hot.h"
#include "logd/consumers/body.h"
#include "logd/group/counts.h"
#include "logd/stream/body.h"
#include "logd/stream/removal.h"

static void answer(struct groups *self, const struct bus_message *message, int error,
                   const char *detail)
{
    if (!message->is_request) {
        (*self->count->bad_acks)++;
        return;
    }
    groups_refuse(self, message->ticket, error, detail);
}

/* Get the first part of [*first, last] that the member holds, and set *first to the offset after
 * it. Returns false if the member holds nothing there. */
static bool held_next(const struct member *member, uint64_t *first, uint64_t last,
                      struct range *ret_held)
{
    struct range held;
    if (*first == 0 || *first > last || !ranges_find_from(member->share.held, *first, &held) ||
        held.first > last) {
        return false;
    }
    held.first = held.first > *first ? held.first : *first;
    held.last = held.last < last ? held.last : last;
    *first = held.last + 1;
    *ret_held = held;
    return true;
}

static void nack_range(struct groups *self, struct member *member, const struct group_nack *nack,
                       struct range range)
{
    uint64_t held = ranges_total(member->share.held);
    group_handle_nack(member->hosted->group, &member->share, nack, range.first, range.last,
                      &self->results);
    *self->count->nacked += nack->is_unseen ? 0 : held - ranges_total(member->share.held);
}

/* Reject messages. This fails without a dead-letter stream. Then the member keeps the messages if
 * it asked for an answer; if it did not, they are returned as with a plain nack. */
static void reject_range(struct groups *self, struct member *member, struct range range,
                         bool is_request)
{
    const struct group_nack nack = {0};
    struct range held;
    group_handle_range(member->hosted->group, &member->share, GROUP_REJECT, range.first, range.last,
                       &self->results);
    while (!is_request && held_next(member, &range.first, range.last, &held)) {
        nack_range(self, member, &nack, held);
    }
}

static struct range range_of(const struct nack_view *nack)
{
    struct offset_range_view range = offset_range_view(nack->range);
    return (struct range){.first = range.first, .last = range.last};
}

static void nack_handle(struct groups *self, struct member *member, const struct nack_view *said,
                        bool is_request)
{
    struct group_nack nack = {.no_count = said->no_count,
                              .is_unseen = said->unseen,
                              .has_delay = said->has_delay_ms,
                              .delay_ms = said->delay_ms};
    if (!is_request || member_has_rule(member, RULE_SHORTENS_DELAYS)) {
        /* this nack cannot be refused: use at most the longest delay */
        nack.delay_ms =
            min_u64(nack.delay_ms, group_replicated(member->hosted->group)->limits.delay_ms_max);
    }
    struct range range = range_of(said);
    group_blame(member->hosted->group, said->reason, span_of(member->name));
    if (said->reject) {
        reject_range(self, member, range, is_request);
    } else if (said->no_count && member_has_rule(member, RULE_MAY_GUESS_HELD)) {
        for (struct range held; held_next(member, &range.first, range.last, &held);) {
            nack_range(self, member, &nack, held);
        }
    } else {
        nack_range(self, member, &nack, range);
    }
}

static void ack_ranges(struct groups *self, struct member *member, const struct ack_view *ack)
{
    struct hot_range range;
    for (struct view_list ranges = ack->ranges; hot_range_next(&ranges, &range);) {
        if (ack->late) {
            group_claim(member->hosted->group, &member->share, range.first, range.last);
        }
        group_handle_range(member->hosted->group, &member->share, GROUP_ACK, range.first,
                           range.last, &self->results);
    }
}

static void ack_nacks(struct groups *self, struct member *member, const struct ack_view *ack,
                      bool is_request)
{
    VIEW_EACH (nack, nack, ack->nacks) {
        if (ack->late && !nack.no_count) {
            struct range range = range_of(&nack);
            group_claim(member->hosted->group, &member->share, range.first, range.last);
        }
        nack_handle(self, member, &nack, is_request);
    }
}

/* Collect all ranges that the frame acknowledges. In strict order, a range covers everything below
 * it. */
static struct ranges *ack_covered(const struct group *group, const struct ack_view *ack)
{
    struct ranges *covered = ranges_new();
    VIEW_EACH (offset_range, range, ack->ranges) {
        if (range.first != 0 && range.first <= range.last) {
            ranges_set(covered, exclusive_is_strict(group) ? 1 : range.first, range.last, 0);
        }
    }
    if (ack->has_up_to && ack->up_to != 0) {
        ranges_set(covered, 1, ack->up_to, 0);
    }
    return covered;
}

/* If a nack was refused, the member keeps the message. But if the same frame also acknowledges this
 * message, return it, so that it does not count as acknowledged. */
static void ack_return_refused(struct groups *self, struct member *member,
                               const struct ack_view *ack)
{
    struct ranges *covered = NULL;
    VIEW_EACH (nack, nack, ack->nacks) {
        struct range range = range_of(&nack);
        struct range held;
        struct range both;
        while (held_next(member, &range.first, range.last, &held)) {
            covered = covered != NULL ? covered : ack_covered(member->hosted->group, ack);
            if (ranges_find_from(covered, held.first, &both) && both.first <= held.last) {
                group_handle_range(member->hosted->group, &member->share, GROUP_NACK, held.first,
                                   held.last, &self->results);
            }
        }
    }
    ranges_destroy(&covered);
}

/* Handle all nacks first, wherever they are in the frame, because a message that is both returned
 * and acknowledged must be delivered again, unless the frame is late. In strict order, a range also
 * acknowledges everything below it. */
static void ack_walk(struct groups *self, struct member *member, const struct ack_view *ack,
                     bool is_request)
{
    if (ack->nacks.count > 0) {
        (void) queue_tidy(self); /* or what comes back would hide a head that has expired */
        ack_nacks(self, member, ack, is_request);
        ack_return_refused(self, member, ack);
    }
    ack_ranges(self, member, ack);
    if (ack->has_up_to && ack->late) {
        group_claim_up_to(member->hosted->group, &member->share, ack->up_to);
    }
    if (ack->has_up_to) {
        group_ack_up_to(member->hosted->group, &member->share, ack->up_to);
    }
}

/* Note whether a queue's consumer has room beyond its credit (precedence.h). The credit for a
 * requeued message follows the Ack, and a lower priority must not get that message meanwhile. */
static void room_take(struct member *member, const struct ack_view *ack)
{
    struct group_precedence *precedence = &member->share.precedence;
    VIEW_EACH (nack, nack, ack->nacks) {
        if (!nack.reject && !nack.no_count) {
            precedence->expects_credit = true;
            precedence->patience_ms = 0;
        }
    }
    if (ack->has_queued_pulls) {
        precedence->has_more_room = ack->queued_pulls != 0;
        precedence->expects_credit = false;
    }
}

static void counts_take(struct member *member, const struct ack_view *ack)
{
    group_uncount(member->hosted->group, min_u64(ack->unsent, member->share.delivered));
    member->queued_pulls = ack->has_queued_pulls ? ack->queued_pulls : member->queued_pulls;
    bool settles = ack->ranges.count != 0 || ack->has_up_to;
    VIEW_EACH (nack, nack, ack->nacks) {
        settles |= nack.reject;
    }
    if (settles) {
        member->hosted->acked_us = stream_wall_us(member->groups->stream);
    }
}

/* AMQP's relay has stored these messages in their queues. */
static void note_relayed(struct groups *self, const struct member *member,
                         const struct ack_view *ack)
{
    uint64_t group_id = group_replicated(member->hosted->group)->id;
    VIEW_EACH (offset_range, range, ack->ranges) {
        keep_note_inputs(self->stream, group_id, range.first, range.last);
    }
    VIEW_EACH (moved, moved, ack->moved) {
        keep_note_arrival(self->stream, group_id, &moved);
    }
}

void member_handle_ack(struct member *member, struct bus_message *message)
{
    struct groups *self = member->groups;
    struct ack_view ack;
    if (member->hosted == NULL) {
        answer(self, message, member->cancel_error, "the consumer was cancelled");
        return;
    }
    if (ack_view_check(message->meta, &ack) < 0) {
        answer(self, message, ERR_BAD_REQUEST, "Ack");
        return;
    }
    if (group_is_fenced(member->hosted->group, &member->share, ack.epoch)) {
        answer(self, message, ERR_FENCED, "another consumer is active");
        return;
    }
    if (ack.has_up_to && member->share.is_transactional) {
        answer(self, message, ERR_BAD_REQUEST, "up_to: not for a transactional consumer");
        return;
    }
    if ((uint64_t) ack.ranges.count + ack.nacks.count > HOT_ACK_RANGES_MAX) {
        answer(self, message, ERR_TOO_LARGE, "too many ranges in one Ack");
        return;
    }
    if (message->is_request && ack.sync && self->sync_count >= GROUPS_SYNCS_MAX) {
        answer(self, message, ERR_OVERLOADED, "too many sync acknowledgements wait");
        return;
    }
    uint64_t acked = member->share.acked;
    groups_tick(self, member->hosted);
    ack_results_reset(&self->results);
    if (ack.sync && span_is(stream_name(self->stream), AMQP_RELAY_STREAM)) {
        note_relayed(self, member, &ack);
    }
    ack_walk(self, member, &ack, message->is_request);
    if (member_has_rule(member, RULE_NUMBERS_DELIVERIES)) {
        counts_take(member, &ack);
    }
    if (group_replicated(member->hosted->group)->limits.is_queue) {
        room_take(member, &ack);
    }
    group_blame(member->hosted->group, (struct span){0}, (struct span){0});
    group_check_distance(member->hosted->group);
    groups_dead_check(self, member->hosted);
    stall_note_acked(member->hosted, member->share.acked - acked);
    member->hosted->acked_total += member->share.acked - acked;
    groups_touched(self, member->hosted);
    if (!message->is_request) {
        /* Removal settles messages, too, and a library gives back what a purge has settled. */
        bool has_removed = removal_hidden(self->stream)->total != 0 ||
                           (ack.nacks.count != 0 && stream_first_offset(self->stream) > 1);
        for (size_t i = 0; i < self->results.count; i++) {
            *self->count->bad_acks += !has_removed || self->results.items[i].error != ERR_ALREADY;
        }
        return;
    }
    LOCAL_BUF(reply);
    ack_results_encode(&self->results, &reply);
    if (ack.sync) {
        groups_sync_wait(self, message->ticket, message->type, &reply);
    } else {
        groups_answer(self, message->ticket, message->type, &reply);
    }
}

/* Handle Extend.busy, also for a member that stands by. */
static void extend_note_busy(struct groups *self, struct member *member, struct span extend)
{
    struct extend_view view;
    struct hot_range range = {0};
    if (extend_view_read(extend, &view) != 0) {
        return;
    }
    if (view.has_among_others) {
        member->share.suspicion.is_among_others = view.among_others;
    }
    if (view.has_in_handler) {
        group_set_in_handler(member->hosted->group, &member->share, view.in_handler);
    }
    if (view.has_busy) {
        /* a broken range is refused later */
        (void) hot_range_read(view_last_bytes(view.ranges), &range);
        group_set_busy(member->hosted->group, &member->share, view.busy, range.first);
        groups_touched(self, member->hosted);
    }
}

void member_handle_extend(struct member *member, struct bus_message *message)
{
    struct groups *self = member->groups;
    if (member->hosted == NULL) {
        answer(self, message, member->cancel_error, "the consumer was cancelled");
        return;
    }
    groups_tick(self, member->hosted);
    extend_note_busy(self, member, message->meta);
    if (group_is_fenced(member->hosted->group, &member->share, 0)) {
        answer(self, message, ERR_FENCED, "another consumer is active");
        return;
    }
    ack_results_reset(&self->results);
    struct extend_view extend;
    int error = view_read_strictly(&extend_view_type, VIEW_STRICT_MESSAGES, message->meta, &extend);
    struct hot_range range;
    uint32_t count = 0;
    for (; count < HOT_ACK_RANGES_MAX && hot_range_next(&extend.ranges, &range); count++) {
        if (extend.late) {
            group_claim(member->hosted->group, &member->share, range.first, range.last);
        }
        group_handle_range(member->hosted->group, &member->share, GROUP_EXTEND, range.first,
                           range.last, &self->results);
    }
    if (error != 0 || count < extend.ranges.count) {
        answer(self, message, ERR_BAD_REQUEST, "Extend");
        return;
    }
    groups_touched(self, member->hosted); /* the deadlines have changed */
    if (!message->is_request) {
        return;
    }
    buf_reset(&self->meta);
    ack_results_encode(&self->results, &self->meta);
    groups_answer(self, message->ticket, message->type, &self->meta);
}
