/* away: see the header. Owns the tokens, and the list of members that are away. Must never let a
 * consumer return to another group, epoch or history of the stream. */
#include "logd/consumers/away.h"

#include "common/base/bytes.h"
#include "common/base/rand.h"
#include "common/wire/mode.h"
#include "logd/consumers/body.h"
#include "logd/group/keep.h"

enum {
    GATHER_MS = 2000,
    SEEK_MATTERS_MS = 15000, /* no frontd takes longer to attach a consumer again */
    LOOK_MS = 100,           /* plus 1 ms for each LOOK_MEMBERS members */
    LOOK_MEMBERS = 20,
    NOTED_RANGES_MAX = 2048, /* further ones are kept only while the members gather */
};

uint64_t groups_history(const struct groups *self)
{
    return bytes_get_u64(stream_id(self->stream)->bytes + 8) + stream_repairs(self->stream) +
           stream_settings(self->stream)->epochs_above;
}

/* The group delivers nothing while it awaits a member. */
static void await_member(struct member *member)
{
    member->hosted->awaited_count += !member->away.is_awaited;
    member->away.is_awaited = true;
}

static void await_no_more(struct member *member)
{
    member->hosted->awaited_count -= member->away.is_awaited;
    member->away.is_awaited = false;
}

/* --- writing Holders --- */

static void note_left(struct hosted *hosted, uint64_t token)
{
    LOCAL_BUF(holder);
    group_note_holder(hosted->group, VIEW_WRITE(&holder, holder, .token = token, .has_left = true));
    if (!hosted->groups->is_closing) {
        groups_propose_soon(hosted->groups, hosted);
    }
}

static void unnote(struct member *member)
{
    if (member->away.noted != 0) {
        note_left(member->hosted, member->away.noted);
        member->away.noted = 0;
    }
    member->away.may_get_messages = false;
}

static void append_held(const struct member *member, struct buf *out)
{
    uint64_t now_ms = groups_now_ms(member->groups);
    uint64_t clock_ms = stream_wait_ms(member->groups->stream);
    struct range run;
    struct range end;
    for (uint64_t at = 1, count = 0;
         count < NOTED_RANGES_MAX && ranges_find_from(member->share.held, at, &run);
         at = run.last + 1, count++) {
        uint64_t due_ms = 0;
        at = max_u64(at, run.first);
        if (member->lease_ends != NULL && ranges_find(member->lease_ends, at, &end)) {
            run.last = min_u64(run.last, end.last);
            due_ms = clock_ms + (max_u64(end.value, now_ms) - now_ms);
        }
        VIEW_WRITE(out, holder,
                   WITH_MESSAGE(held, delayed, .first = at, .last = run.last, .due_ms = due_ms));
    }
}

/* An acknowledgement changes neither of these sums: the log shows it anyway. */
static uint64_t sum_taken(const struct member *member)
{
    return member->share.delivered + member->share.standing.epoch;
}

static uint64_t sum_kept(const struct member *member)
{
    return member->share.acked + ranges_total(member->share.held);
}

void away_note(struct member *member)
{
    struct group *group = member->hosted->group;
    bool is_exclusive = group_replicated(group)->limits.is_exclusive;
    LOCAL_BUF(holder);
    if (member->hosted->is_in_memory || group_holders_are_backed_up(group)) {
        return;
    }
    member->away.noted = member->token != 0 ? member->token : member->lease;
    member->away.noted_taken = sum_taken(member);
    member->away.noted_kept = sum_kept(member);
    VIEW_WRITE(&holder, holder, .token = member->away.noted,
               .history = groups_history(member->groups), .name = span_of(member->name),
               .return_ms = member->away.return_ms, .lease_ms = member->lease_ms,
               .is_jetstream = member->share.is_jetstream,
               .epoch = is_exclusive ? member->share.standing.epoch : 0,
               .window = is_exclusive ? member->share.standing.window : 0);
    if (group_replicated(group)->limits.is_queue) {
        VIEW_WRITE(&holder, holder, .passive = !queue_is_consumer(member),
                   .sole = member->role.is_sole, .active = member->role.is_active,
                   .rank = member->role.rank);
    }
    append_held(member, &holder);
    group_note_holder(group, buf_span(&holder));
    groups_propose_soon(member->groups, member->hosted);
}

/* A gateway makes a member for each poll. On an idle stream, those must not write to the log. */
void away_note_first(struct member *member)
{
    const struct group_member *share = &member->share;
    if (member->away.noted == 0 && (member->token != 0 || member->lease != 0) &&
        (share->tells_busy || queue_is_consumer(member) || ranges_count(share->held) != 0) &&
        !group_is_fenced(member->hosted->group, share, 0)) {
        away_note(member);
    }
}

static void note_changed(struct hosted *hosted)
{
    MEMBER_EACH (hosted->group, share) {
        struct member *member = member_of(share);
        const struct away *away = &member->away;
        if (group_is_fenced(hosted->group, share, 0)) {
            unnote(member);
        } else if (away->noted == 0) {
            away_note_first(member);
        } else if (away->noted_taken != sum_taken(member) || away->noted_kept != sum_kept(member)) {
            away_note(member);
        }
    }
}

/* --- tokens --- */

static struct member *token_find(const struct groups *self, uint64_t token)
{
    return self->aways.by_token != NULL ? hash64_get(self->aways.by_token, token) : NULL;
}

static void token_put(struct member *member, uint64_t token)
{
    struct aways *aways = &member->groups->aways;
    aways->by_token = aways->by_token != NULL ? aways->by_token : hash64_new();
    member->token = token;
    hash64_put(aways->by_token, token, member);
}

void away_await_log(struct member *member)
{
    group_await_log(member->hosted->group, &member->share, true);
    groups_sync_member(member->groups, member->token);
}

bool away_awaits_holder(struct member *member, bool is_redelivery)
{
    struct group *group = member->hosted->group;
    const struct hash64 *logged = group_replicated(group)->holders.by_token;
    struct away *away = &member->away;
    away->may_get_messages =
        away->may_get_messages || member->token == 0 || away->takes_lease ||
        (away->noted != 0 && logged != NULL && hash64_get(logged, member->token) != NULL);
    if (away->may_get_messages) {
        return false;
    }
    if (away->noted == 0) {
        away_note(member);
    }
    away_await_log(member);
    if (is_redelivery) { /* otherwise the member that has failed would get the message again */
        await_member(member);
    }
    return true;
}

void aways_log_applied(struct groups *self, uint64_t token)
{
    struct member *member = token_find(self, token);
    if (member != NULL) {
        member->away.may_get_messages = true;
        await_no_more(member);
        group_await_log(member->hosted->group, &member->share, false);
        groups_touched(self, member->hosted);
    }
}

void away_set_token(struct member *member, uint32_t return_ms)
{
    bool was_noted = member->away.noted != 0;
    unnote(member);
    if (member->share.awaits_log) {
        await_no_more(member);
        group_await_log(member->hosted->group, &member->share, false);
    }
    if (member->token != 0) {
        hash64_remove(member->groups->aways.by_token, member->token);
        member->token = 0;
    }
    member->away.return_ms = return_ms;
    while (member->token == 0 && return_ms != 0 && !member->hosted->is_in_memory) {
        uint64_t token = entropy_u64();
        if (token != 0 && token_find(member->groups, token) == NULL) {
            token_put(member, token);
        }
    }
    if (was_noted && member->token != 0) {
        away_note(member);
    }
}

void aways_tell_seek(struct groups *self, struct hosted *hosted)
{
    self->aways.seek_matters_until_ms = groups_now_ms(self) + SEEK_MATTERS_MS;
    LIST_EACH (struct member, member, &self->aways.members, away.node) {
        if (member->hosted == hosted) {
            member_destroy(&member, false);
        }
    }
    MEMBER_EACH (hosted->group, share) {
        struct member *member = member_of(share);
        away_set_token(member, member->away.return_ms);
        groups_tell_member(
            self, member,
            &(struct told){.type = RAILGUN__GROUP_EVENT__TYPE__EVENT_SEEK, .token = member->token});
    }
}

/* --- being away --- */

static void absence_begin(struct member *member)
{
    member->away.since_ms = groups_now_ms(member->groups);
    member->away.follows_drain = false;
    member->hosted->away_count++;
    list_push_back(&member->groups->aways.members, &member->away.node);
    group_go_away(member->hosted->group, &member->share);
}

static void absence_end(struct member *member)
{
    await_no_more(member);
    member->hosted->away_count -= list_is_linked(&member->away.node);
    member->away.unsure_end = 0;
    list_remove(&member->away.node);
}

/* A new member of an exclusive group could not repeat an acknowledgement whose answer was lost. */
static bool needs_its_epoch(const struct member *member)
{
    struct group *group = member->hosted->group;
    return group_replicated(group)->limits.is_exclusive && member->share.acked != 0 &&
           !member->comes_back && group_member_is_active(group, &member->share);
}

void away_begin(struct member *member)
{
    bool may_return = member->hosted != NULL && member->token != 0;
    bool is_empty = may_return && ranges_total(member->share.held) == 0;
    if (!may_return || (is_empty && !needs_its_epoch(member))) {
        member_destroy(&member, false);
        return;
    }
    member->away.is_brief = member_has_rule(member, RULE_KEEPS_DEADLINES);
    member_unlink(member);
    absence_begin(member);
    if (is_empty) {
        await_member(member);
    }
    groups_touched(member->groups, member->hosted);
}

void aways_drop_unknown(struct groups *self, uint64_t frontd, uint64_t consumer, uint64_t token)
{
    LIST_EACH (struct member, member, &self->aways.members, away.node) {
        if (member->away.frontd == frontd && member->key.consumer == consumer &&
            member->token != token) {
            member_destroy(&member, false);
            return;
        }
    }
}

void aways_undo_lease(struct groups *self, const struct hosted *hosted, uint64_t token,
                      uint32_t return_ms)
{
    struct member *member = self->leases != NULL ? hash64_get(self->leases, token) : NULL;
    if (member != NULL && member->hosted == hosted && token_find(self, token) == NULL) {
        lease_end(member);
        token_put(member, token);
        member->away.return_ms = return_ms;
        absence_begin(member);
    }
}

void away_forget(struct member *member)
{
    absence_end(member);
    away_set_token(member, 0);
}

void aways_prolong(struct groups *self)
{
    if (!self->aways.is_restored && hash64_count(self->hosted) != 0) {
        logd_mark_dirty(stream_logd(self->stream), self->stream);
    }
    LIST_EACH (struct member, member, &self->aways.members, away.node) {
        member->away.since_ms = groups_now_ms(self);
    }
}

static void expire(struct groups *self)
{
    LIST_EACH (struct member, member, &self->aways.members, away.node) {
        uint64_t away_ms = groups_now_ms(self) - member->away.since_ms;
        if (member->away.is_awaited && away_ms >= GATHER_MS) {
            await_no_more(member);
            groups_touched(self, member->hosted);
        }
        if (away_ms >= (member->away.is_brief ? GATHER_MS : member->away.return_ms) ||
            (!member->away.is_awaited && ranges_total(member->share.held) == 0)) {
            member->comes_back = false; /* an exclusive group has waited long enough */
            member_destroy(&member, member_has_rule(member, RULE_ABSENCE_IS_LOSS));
        }
    }
}

uint64_t aways_turn(struct groups *self, uint64_t now_ms)
{
    struct aways *aways = &self->aways;
    aways_restore(self);
    if (list_is_empty(&self->active) || (aways->by_token == NULL && self->leases == NULL)) {
        return UINT64_MAX;
    }
    if (now_ms < aways->look_at_ms) {
        return aways->look_at_ms;
    }
    size_t members = 0;
    expire(self);
    LIST_EACH (struct hosted, hosted, &self->active, active) {
        note_changed(hosted);
        members += group_member_count(hosted->group);
    }
    aways->look_at_ms = groups_now_ms(self) + LOOK_MS + members / LOOK_MEMBERS;
    return list_is_empty(&aways->members) ? UINT64_MAX : aways->look_at_ms;
}

/* --- a new leader --- */

static void restore_one(struct groups *self, struct hosted *hosted,
                        const struct holder_view *holder)
{
    struct group *group = hosted->group;
    const struct group_state *state = group_replicated(group);
    bool is_exclusive = state->limits.is_exclusive;
    groups_tick(self, hosted);
    if (holder->history != groups_history(self) || token_find(self, holder->token) != NULL ||
        (is_exclusive && (holder->epoch == 0 || holder->epoch != state->epoch.epoch ||
                          group_member_count(group) != 0))) {
        note_left(hosted, holder->token);
        return;
    }
    struct member *member = member_new(self, hosted, holder->name);
    member->share.is_jetstream = holder->is_jetstream;
    member->role = (struct queue_role){holder->passive, holder->sole, holder->active, holder->rank};
    if (is_exclusive) {
        group_restore_active(group, &member->share, holder->window);
    }
    VIEW_EACH (delayed, run, holder->held) {
        group_restore_held(group, &member->share, run.first, run.last);
    }
    member->away.noted = holder->token;
    member->away.noted_taken = sum_taken(member);
    member->away.noted_kept = sum_kept(member);
    if (holder->lease_ms != 0) {
        lease_restore(member, holder);
    } else {
        token_put(member, holder->token);
        member->away.return_ms = holder->return_ms;
        member->away.unsure_end = stream_stable_offset(self->stream);
        await_member(member);
        absence_begin(member);
    }
    groups_touched(self, hosted);
}

void aways_restore(struct groups *self)
{
    if (self->aways.is_restored) {
        return;
    }
    self->aways.is_restored = true;
    HASH64_EACH (struct hosted, hosted, self->hosted) {
        HASH64_EACH (const struct buf, bytes, group_replicated(hosted->group)->holders.by_token) {
            struct holder_view holder = holder_view(buf_span(bytes));
            restore_one(self, hosted, &holder);
        }
    }
}

/* --- returning --- */

static struct ranges *ranges_of(struct view_list list)
{
    struct ranges *ranges = ranges_new();
    VIEW_EACH (offset_range, run, list) {
        if (run.first != 0 && run.first <= run.last && run.last <= GROUP_OFFSET_MAX) {
            ranges_set(ranges, run.first, run.last, 0);
        }
    }
    return ranges;
}

static struct group_return said_of(const struct comeback_view *comeback, uint64_t unsure_end)
{
    return (struct group_return){.held = ranges_of(comeback->held),
                                 .done = ranges_of(comeback->done),
                                 .nacks = comeback->nacks,
                                 .unsure_end = unsure_end};
}

static void said_release(struct group_return *said)
{
    ranges_destroy(&said->held);
    ranges_destroy(&said->done);
}

/* An older library has no token, but its epoch shows that the group need not wait any longer. */
static void replace_active(struct groups *self, const struct hosted *hosted, uint64_t epoch)
{
    LIST_EACH (struct member, member, &self->aways.members, away.node) {
        if (member->hosted == hosted && member->share.standing.epoch == epoch) {
            member_destroy(&member, false);
        }
    }
}

static bool may_go_on(const struct member *member, const struct comeback_view *comeback)
{
    const struct group_state *state = group_replicated(member->hosted->group);
    if (!state->limits.is_exclusive) {
        return true;
    }
    /* A member that has missed an event would take a loss for the work of its filter. */
    bool may_miss_loss = member_has_rule(member, RULE_EXPLAINS_GAPS) && state->filter != NULL &&
                         state->gap_records != 0;
    return comeback->epoch == member->share.standing.epoch && !may_miss_loss &&
           (comeback->held.count != 0 || comeback->has_reports);
}

struct member *away_return(struct groups *self, struct hosted *hosted,
                           const struct comeback_view *comeback, bool is_transactional)
{
    struct member *member = token_find(self, comeback->token);
    if (member == NULL || member->hosted != hosted) {
        if (comeback->epoch != 0 && hosted->away_count != 0) {
            replace_active(self, hosted, comeback->epoch);
        }
        return NULL;
    }
    if (member->link != NULL) { /* the consumer was the first to notice the loss */
        buf_reset(&self->meta);
        /* if this fails, the old channel ends with its connection */
        (void) member_tell(member, RAILGUN__BUS_TYPE__BUS_LOG_CANCEL,
                           VIEW_WRITE(&self->meta, cancel, .code = (uint32_t) -ERR_STALE_DELIVERY));
        member_unlink(member);
        absence_begin(member);
    }
    struct group_return said = said_of(comeback, member->away.unsure_end);
    said.is_transactional = is_transactional;
    uint64_t acked = member->share.acked;
    uint64_t cursor = group_cursor(hosted->group);
    groups_tick(self, hosted);
    absence_end(member);
    group_blame(hosted->group, (struct span){0}, span_of(member->name));
    bool is_kept =
        group_return(hosted->group, &member->share, &said) && may_go_on(member, comeback);
    group_blame(hosted->group, (struct span){0}, (struct span){0});
    said_release(&said);
    if (group_cursor(hosted->group) != cursor) {
        /* The log lacks these deliveries. They may have been made under an earlier filter. */
        finished_replace_group(self, group_replicated(hosted->group)->id);
    }
    stall_note_acked(hosted, member->share.acked - acked);
    member->comes_back = false;
    member->knows_handover = false;
    if (!is_kept) {
        member_destroy(&member, false);
    }
    return member;
}

bool away_has_lost_nothing(const struct member *member, const struct comeback_view *comeback)
{
    struct group *group = member->hosted->group;
    if (comeback->token == 0 || group_replicated(group)->limits.is_exclusive ||
        groups_now_ms(member->groups) < member->groups->aways.seek_matters_until_ms) {
        return false;
    }
    struct group_return said = said_of(comeback, 0);
    bool has_all = group_has_all_reports(group, &member->share, &said);
    said_release(&said);
    return has_all;
}
