/* lease: members that hold messages without a consumer. Such a member gets no further deliveries,
 * so its random number and an offset name exactly one delivery. It ends when it holds nothing.
 * A lease is granted when it is in the log, where the next leader finds it (away.h). */

#include "common/base/bytes.h"
#include "common/base/rand.h"
#include "common/wire/log.pb-c.h"
#include "logd/consumers/body.h"

enum {
    LEASE_SIZE = 16,
    LEASE_MS_DEFAULT = 30 * 1000,
    LEASE_MS_MAX = 12 * 3600 * 1000,
    LEASE_MEMBERS_MAX = 20000, /* of a group */
    RECEIPTS_MAX = 1000,
    RESTORED_MS_MIN = 2000, /* nobody could extend a lease while there was no leader */
    /* Time between two looks at all leases. A look also removes those that an operator or
     * retention has emptied. */
    LOOK_MS_MIN = 20,
    LOOK_MS_MAX = 1000,
};

/* The second half of a lease. It tells the group from one that had the same name. */
static uint64_t group_tag(const struct groups *self, const struct hosted *hosted)
{
    return bytes_get_u64(stream_id(self->stream)->bytes + 8) ^ group_replicated(hosted->group)->id;
}

/* The group takes messages back after its ack_wait, so a lease cannot be longer. */
static uint64_t lease_length_ms(const struct hosted *hosted, uint64_t wanted_ms)
{
    uint64_t ack_wait_ms = group_replicated(hosted->group)->limits.ack_wait_ms;
    if (wanted_ms == 0) {
        wanted_ms = ack_wait_ms != 0 ? ack_wait_ms : LEASE_MS_DEFAULT;
    }
    return min_u64(min_u64(wanted_ms, LEASE_MS_MAX), ack_wait_ms != 0 ? ack_wait_ms : UINT64_MAX);
}

static void lease_set(struct member *member, uint64_t first, uint64_t last, uint64_t ms)
{
    struct groups *self = member->groups;
    uint64_t until_ms = groups_now_ms(self) + ms;
    ranges_set(member->lease_ends, first, last, until_ms);
    member->lease_until_ms = min_u64(member->lease_until_ms, until_ms);
    self->leases_at_ms = min_u64(self->leases_at_ms, until_ms);
}

static void lease_open(struct member *member, uint64_t number, uint64_t ms)
{
    struct groups *self = member->groups;
    if (self->leases == NULL) {
        self->leases = hash64_new();
    }
    hash64_put(self->leases, number, member);
    member->lease = number;
    member->lease_ms = ms;
    member->lease_until_ms = UINT64_MAX;
    member->lease_ends = ranges_new();
    list_push_back(&self->leased, &member->lease_node);
    group_drain(member->hosted->group, &member->share);
}

void lease_restore(struct member *member, const struct holder_view *holder)
{
    uint64_t clock_ms = stream_wait_ms(member->groups->stream);
    lease_open(member, holder->token, holder->lease_ms);
    VIEW_EACH (delayed, run, holder->held) {
        uint64_t left_ms = max_u64(run.due_ms, clock_ms + RESTORED_MS_MIN) - clock_ms;
        if (run.first <= run.last && run.last <= GROUP_OFFSET_MAX) {
            lease_set(member, run.first, run.last, min_u64(left_ms, LEASE_MS_MAX));
        }
    }
}

bool lease_begin(struct member *member, const struct bus_message *message)
{
    struct groups *self = member->groups;
    struct hosted *hosted = member->hosted;
    uint8_t lease[LEASE_SIZE];
    if (hosted == NULL || hosted->is_in_memory || ranges_total(member->share.held) == 0) {
        buf_reset(&self->meta);
        pb_append_varint(&self->meta, CANCEL_OK__LEASE_MS, 0); /* no lease has begun */
        groups_answer(self, message->ticket, message->type, &self->meta);
        return false;
    }
    if (group_member_count(hosted->group) > LEASE_MEMBERS_MAX) {
        groups_refuse(self, message->ticket, ERR_QUOTA, NULL);
        return false;
    }
    uint64_t number = member->token; /* see aways_undo_lease */
    while (number == 0 || (self->leases != NULL && hash64_get(self->leases, number) != NULL)) {
        number = entropy_u64();
    }
    member_unlink(member);
    away_forget(member);
    lease_open(member, number, lease_length_ms(hosted, log_detach_view(message->meta).lease_ms));
    RANGE_EACH (held, member->share.held) {
        lease_set(member, held.first, held.last, member->lease_ms);
    }
    away_note(member);
    groups_touched(self, hosted);

    bytes_put_u64(lease, member->lease);
    bytes_put_u64(lease + 8, group_tag(self, hosted));
    LOCAL_BUF(reply);
    VIEW_WRITE(&reply, cancel_ok, WITH(lease, span_make(lease, sizeof lease)),
               WITH(lease_ms, member->lease_ms));
    groups_sync_wait(self, message->ticket, message->type, &reply);
    return true;
}

void lease_end(struct member *member)
{
    hash64_remove(member->groups->leases, member->lease);
    list_remove(&member->lease_node);
    ranges_destroy(&member->lease_ends);
    member->lease = member->lease_ms = 0;
}

static void lease_expire(struct member *member, uint64_t now_ms)
{
    struct groups *self = member->groups;
    struct hosted *hosted = member->hosted;
    member->lease_until_ms = UINT64_MAX;
    groups_tick(self, hosted);
    group_blame(hosted->group, span_of("the lease is over"), span_of(member->name));
    RANGE_EACH (end, member->lease_ends) {
        if (end.value > now_ms) {
            member->lease_until_ms = min_u64(member->lease_until_ms, end.value);
            continue;
        }
        uint64_t held = ranges_total(member->share.held);
        ack_results_reset(&self->results); /* they list what was settled in time */
        group_handle_range(hosted->group, &member->share, GROUP_EXPIRE, end.first, end.last,
                           &self->results);
        ranges_clear_range(member->lease_ends, end.first, end.last);
        held -= ranges_total(member->share.held);
        *self->count->deadlines += held;
        if (held != 0) {
            groups_note(self, hosted,
                        &(struct event){.type = RAILGUN__EVENT__TYPE__DEADLINE,
                                        .first = end.first,
                                        .last = end.last,
                                        .consumer = span_of(member->name)});
        }
    }
    group_blame(hosted->group, (struct span){0}, (struct span){0});
    groups_dead_check(self, hosted);
    groups_touched(self, hosted);
}

uint64_t groups_lease_turn(struct groups *self)
{
    uint64_t now_ms = groups_now_ms(self);
    if (now_ms >= self->leases_at_ms) {
        self->leases_at_ms = now_ms + LOOK_MS_MAX;
        LIST_EACH (struct member, member, &self->leased, lease_node) {
            if (now_ms >= member->lease_until_ms) {
                lease_expire(member, now_ms);
            }
            if (ranges_total(member->share.held) == 0) {
                member_destroy(&member, false);
            } else {
                self->leases_at_ms = min_u64(self->leases_at_ms, member->lease_until_ms);
            }
        }
        self->leases_at_ms = max_u64(self->leases_at_ms, now_ms + LOOK_MS_MIN);
    }
    return list_is_empty(&self->leased) ? UINT64_MAX : self->leases_at_ms;
}

/* --- Settle --- */

/* Returns NULL if there is no such lease. */
static struct member *lease_find(const struct groups *self, const Railgun__Receipt *receipt)
{
    return self->leases != NULL && receipt->lease.len == LEASE_SIZE
               ? hash64_get(self->leases, bytes_get_u64(receipt->lease.data))
               : NULL;
}

/* Find the member that holds the receipt's message. Returns 0, ERR_ALREADY or
 * ERR_STALE_DELIVERY. */
static int receipt_find(const struct groups *self, const struct hosted *hosted,
                        const Railgun__Receipt *receipt, struct member **ret_member)
{
    struct range held;
    if (hosted == NULL || receipt->lease.len != LEASE_SIZE || receipt->offset == 0 ||
        bytes_get_u64(receipt->lease.data + 8) != group_tag(self, hosted)) {
        return ERR_STALE_DELIVERY;
    }
    struct member *member = lease_find(self, receipt);
    if (member == NULL || member->hosted != hosted ||
        !ranges_find(member->share.held, receipt->offset, &held)) {
        return groups_is_settled(self, hosted, receipt->offset) ? ERR_ALREADY : ERR_STALE_DELIVERY;
    }
    *ret_member = member;
    return 0;
}

struct member *lease_holder(const struct groups *self, const struct hosted *hosted,
                            struct span lease, uint64_t offset)
{
    Railgun__Receipt receipt = {.lease = {lease.size, (uint8_t *) (uintptr_t) lease.data},
                                .offset = offset};
    struct member *member = NULL;
    return receipt_find(self, hosted, &receipt, &member) == 0 ? member : NULL;
}

/* Returns the receipt's error. */
static int receipt_settle(struct member *member, const Railgun__Settle *settle, uint64_t offset,
                          uint64_t *lease_ms)
{
    struct groups *self = member->groups;
    struct group *group = member->hosted->group;
    struct group_nack nack = {.has_delay = settle->has_ms, .delay_ms = settle->ms};
    uint64_t held = ranges_total(member->share.held);
    ack_results_reset(&self->results);
    group_blame(group, span_or_empty(settle->reason), span_of(member->name));
    if (settle->op == RAILGUN__SETTLE__OP__ACK) {
        group_handle_range(group, &member->share, GROUP_ACK, offset, offset, &self->results);
        stall_note_acked(member->hosted, held - ranges_total(member->share.held));
    } else if (settle->op == RAILGUN__SETTLE__OP__NACK) {
        group_handle_nack(group, &member->share, &nack, offset, offset, &self->results);
        *self->count->nacked += held - ranges_total(member->share.held);
    } else if (settle->op == RAILGUN__SETTLE__OP__REJECT) {
        group_handle_range(group, &member->share, GROUP_REJECT, offset, offset, &self->results);
    } else {
        uint64_t ms =
            lease_length_ms(member->hosted, settle->ms != 0 ? settle->ms : member->lease_ms);
        group_handle_range(group, &member->share, GROUP_EXTEND, offset, offset, &self->results);
        lease_set(member, offset, offset, ms);
        *lease_ms = *lease_ms != 0 ? min_u64(*lease_ms, ms) : ms;
    }
    group_blame(group, (struct span){0}, (struct span){0});
    int error = self->results.count != 0 ? self->results.items[0].error : 0;
    /* If the member has lost the message, an earlier receipt of this request has covered it. */
    return error == ERR_BAD_CONFIG ? error : 0;
}

/* End the leases that the request has emptied, and log what it has changed in the others. */
static void leases_note(struct groups *self, const Railgun__Settle *settle)
{
    uint64_t noted = 0;
    for (size_t i = 0; i < settle->n_receipts; i++) {
        struct member *member = lease_find(self, settle->receipts[i]);
        if (member != NULL && ranges_total(member->share.held) == 0) {
            member_destroy(&member, false);
        } else if (member != NULL && member->lease != noted &&
                   settle->op != RAILGUN__SETTLE__OP__ACK) {
            noted = member->lease;
            away_note(member);
        }
    }
}

static void settle_answer(struct groups *self, struct hosted *hosted, const Railgun__Settle *settle,
                          const struct bus_message *message)
{
    struct member *members[RECEIPTS_MAX];
    int errors[RECEIPTS_MAX];
    struct buf reply = {0};
    uint64_t lease_ms = 0;
    if (hosted != NULL) {
        groups_tick(self, hosted);
    }
    /* Judge all receipts first: in strict order, one report also covers other messages. */
    for (size_t i = 0; i < settle->n_receipts; i++) {
        errors[i] = receipt_find(self, hosted, settle->receipts[i], &members[i]);
    }
    for (size_t i = 0; i < settle->n_receipts; i++) {
        int error = errors[i];
        if (error == 0) {
            error = receipt_settle(members[i], settle, settle->receipts[i]->offset, &lease_ms);
        } else if (settle->op != RAILGUN__SETTLE__OP__ACK) {
            error = ERR_STALE_DELIVERY;
        }
        pb_append_varint(&reply, SETTLE_OK__CODES, (uint64_t) -error);
    }
    pb_append_varint(&reply, SETTLE_OK__LEASE_MS, lease_ms);
    if (hosted != NULL && group_member_count(hosted->group) != 0) {
        group_check_distance(hosted->group);
        groups_dead_check(self, hosted);
        groups_touched(self, hosted);
    }
    leases_note(self, settle);
    groups_sync_wait(self, message->ticket, message->type, &reply);
}

void groups_handle_settle(const struct request *request)
{
    struct groups *self = request->groups;
    const struct bus_message *message = request->message;
    const Railgun__LogSettle *ask = request->fields;
    const Railgun__Settle *settle = ask->settle;
    if (settle == NULL || !settle->has_op || settle->op < RAILGUN__SETTLE__OP__ACK ||
        settle->op > RAILGUN__SETTLE__OP__EXTEND) {
        groups_refuse(self, message->ticket, ERR_BAD_REQUEST, "op: ACK, NACK, REJECT or EXTEND");
    } else if (settle->n_receipts > RECEIPTS_MAX) {
        groups_refuse(self, message->ticket, ERR_TOO_LARGE, "at most 1,000 receipts at once");
    } else if (settle->ms > GROUP_DELAY_MS_MAX) {
        groups_refuse(self, message->ticket, ERR_BAD_REQUEST, "a delay is at most 7 days");
    } else if (self->sync_count >= GROUPS_SYNCS_MAX) {
        groups_refuse(self, message->ticket, ERR_OVERLOADED, "too many requests wait");
    } else {
        settle_answer(self, groups_find(self, ask->group_id), settle, message);
    }
}

void leases_end_empty(struct groups *self, struct hosted *hosted)
{
    struct group_member *next;
    for (struct group_member *share = group_member_next(hosted->group, NULL);
         self->leases != NULL && share != NULL; share = next) {
        struct member *member = member_of(share);
        next = group_member_next(hosted->group, share);
        if (member->lease != 0 && ranges_count(share->held) == 0) {
            member_destroy(&member, false);
        }
    }
}
