/* stall: see the header. Must never call a group stalled whose messages only wait for their due
 * time, or do not match its filter. */
#include "logd/consumers/stall.h"

#include "common/wire/stall_causes.h"
#include "logd/consumers/body.h"
#include "logd/consumers/push_report.h"
#include "logd/consumers/uncommitted.h"
#include "logd/stream/lead.h"

enum { REPEATED_FAILURES = 2 }; /* after so many failures, a message counts as being retried */

/* --- progress --- */

struct stall_watch stall_watch_begin(const struct groups *self)
{
    return (struct stall_watch){.floor_ms = groups_now_ms(self),
                                .progress_ms = groups_now_ms(self)};
}

static void note_progress(struct hosted *hosted)
{
    hosted->watch.progress_ms = groups_now_ms(hosted->groups);
    hosted->watch.gap_records = group_replicated(hosted->group)->gap_records;
}

void stall_note_change(struct hosted *hosted)
{
    struct stall_watch *watch = &hosted->watch;
    uint64_t settled = group_floor(hosted->group) - group_replicated(hosted->group)->gap_records;
    if (settled != watch->settled) {
        watch->settled = settled;
        watch->floor_ms = groups_now_ms(hosted->groups);
        watch->searched = 0; /* this may have been a seek */
        note_progress(hosted);
    }
}

void stall_note_acked(struct hosted *hosted, uint64_t count)
{
    *hosted->groups->count->acked += count;
    hosted->acked_here += count;
    if (count != 0) {
        note_progress(hosted);
    }
}

/* --- how long messages have waited --- */

static uint64_t limit_ms(const struct groups *self)
{
    return logd_stalled_after_ms(stream_logd(self->stream));
}

/* The time since `at_ms`, as far as this leader has seen it. */
static uint64_t passed_ms(const struct groups *self, uint64_t at_ms)
{
    uint64_t now_ms = groups_now_ms(self);
    return now_ms - min_u64(now_ms, max_u64(at_ms, self->leads_since_ms));
}

/* How long has the record waited during the group's last `idle_ms` without progress? If its time
 * cannot be read, it is old. */
static uint64_t waited_ms(const struct groups *self, struct hosted *hosted, uint64_t offset,
                          uint64_t idle_ms)
{
    uint64_t ts_us = groups_oldest_ts_us(self->stream, hosted, offset - 1);
    return ts_us != 0 ? min_u64(idle_ms, stream_age_us(self->stream, ts_us) / 1000) : idle_ms;
}

/* --- the causes --- */

/* Find the lowest message that a member holds. `for_ms` says for how long. */
static struct stall find_holder(const struct hosted *hosted)
{
    struct stall found = {0};
    MEMBER_EACH (hosted->group, share) {
        struct range held;
        if (group_member_in_flight(share) != 0 && ranges_lowest(share->held, &held) &&
            (found.member == NULL || held.first < found.offset)) {
            found = (struct stall){.member = member_of(share),
                                   .offset = held.first,
                                   .for_ms = passed_ms(hosted->groups, held.value)};
        }
    }
    return found;
}

/* Do dead letters or the outputs of transactions wait for their target? */
static bool find_target(struct hosted *hosted, struct stall *stall)
{
    if (hosted->progress.error != 0 && group_dying_count(hosted->group) != 0) {
        struct span spec = buf_span(&group_replicated(hosted->group)->spec);
        bool is_missing =
            hosted->progress.error == ERR_NOT_FOUND || hosted->progress.error == ERR_STREAM_DELETED;
        stall->cause = is_missing ? STALL_TARGET_MISSING : STALL_TARGET_FULL;
        stall->target = dlq_spec_view(group_spec_view(spec).dlq).stream;
        stall->offset = group_dying_lowest(hosted->group);
    } else if (deaths_hold_up(hosted->group) ||
               (queue_of_group(hosted) != NULL && queue_letters(hosted->groups).count != 0)) {
        stall->cause = STALL_TARGET_FULL;
    }
    return stall->cause != NULL;
}

/* Does this message come again and again, because it fails or misses its deadline? */
static bool is_retried(struct hosted *hosted, uint64_t offset, bool is_held)
{
    struct group_again again = {0};
    uint64_t last;
    if (group_replicated(hosted->group)->limits.is_push) {
        return push_report_view(push_report_of(hosted->group)).failing;
    }
    if (group_member_count(hosted->group) == 0 ||
        group_tries_of(hosted->group, offset, offset, &again, 1, &last) == 0) {
        return false;
    }
    bool has_deadline = is_held && group_replicated(hosted->group)->limits.ack_wait_ms != 0;
    return (has_deadline ? again.tries.attempt - 1 : again.tries.failed) >= REPEATED_FAILURES;
}

/* Find a member that could take messages. If one of them asks for some, or if there is none, the
 * result is NULL. */
static const struct member *find_idler(const struct hosted *hosted, bool *ret_has_consumer)
{
    const struct member *idler = NULL;
    *ret_has_consumer = false;
    MEMBER_EACH (hosted->group, share) {
        const struct member *member = member_of(share);
        bool stands_by =
            share->stands_by || (group_replicated(hosted->group)->limits.is_exclusive &&
                                 !group_member_is_active(hosted->group, share));
        if (member->role.is_passive || stands_by) {
            continue;
        }
        *ret_has_consumer = true;
        if (share->credit_messages != 0 && !share->is_blocked) {
            return NULL;
        }
        idler = member;
    }
    return idler;
}

/* Return the oldest message that could be delivered now; 0: there is none. */
static uint64_t first_waiting(struct hosted *hosted, const struct group_numbers *numbers)
{
    struct groups *self = hosted->groups;
    bool is_due = numbers->next_due_ms != 0 && numbers->next_due_ms <= stream_wait_ms(self->stream);
    if (numbers->ready != 0 || is_due) {
        return groups_kept_from(self, numbers->floor + 1);
    }
    return first_match_find(self, group_replicated(hosted->group)->id);
}

/* Why does nobody get the waiting messages? Leaves the cause NULL if a member asks for them: then
 * only the group's own limits delay them. */
static void blame_waiting(const struct hosted *hosted, struct stall *stall)
{
    bool has_consumer;
    stall->member = find_idler(hosted, &has_consumer);
    if (!has_consumer) {
        stall->cause = hosted->kafka_members != 0 ? STALL_NO_COMMIT : STALL_NO_MEMBER;
    } else if (stall->member != NULL) {
        stall->cause = STALL_NOT_READING;
    }
}

/* Judge a group that has finished nothing for `idle_ms`. `held` is from find_holder. */
static struct stall judge_idle(struct hosted *hosted, const struct group_numbers *numbers,
                               struct stall held, uint64_t idle_ms)
{
    const struct groups *self = hosted->groups;
    struct stall stall = {.for_ms = idle_ms};
    uint64_t oldest =
        held.member != NULL ? held.offset : groups_kept_from(self, numbers->floor + 1);
    bool is_paused = group_is_paused(hosted->group);
    bool has_begun = numbers->in_flight + numbers->ready + numbers->delayed != 0;
    if (has_begun && (is_paused || is_retried(hosted, oldest, held.member != NULL))) {
        stall.cause = is_paused ? STALL_PAUSED : STALL_RETRYING;
        bool is_push = group_replicated(hosted->group)->limits.is_push; /* its member is pushd */
        stall.member = is_paused || is_push ? NULL : held.member;
        stall.offset = oldest;
    } else if (held.member != NULL) {
        held.cause = STALL_MEMBER_HOLDS;
        return held;
    } else {
        stall.offset = first_waiting(hosted, numbers);
        if (stall.offset == 0) {
            return (struct stall){0};
        }
        if (numbers->ready == 0 && stall.offset < numbers->cursor) { /* it was delayed until then */
            idle_ms = min_u64(idle_ms, stream_wait_ms(self->stream) - numbers->next_due_ms);
            stall.for_ms = idle_ms;
        }
        if (is_paused) {
            stall.cause = STALL_PAUSED;
        } else {
            blame_waiting(hosted, &stall);
        }
    }
    /* If retention has removed older messages meanwhile, they have waited, too. */
    if (stall.cause != NULL &&
        group_replicated(hosted->group)->gap_records == hosted->watch.gap_records) {
        stall.for_ms = waited_ms(self, hosted, stall.offset, idle_ms);
    }
    return stall;
}

/* Consumers cannot work on a copy, on a frozen stream, or during the hold of a recovery. */
static bool is_judged(const struct groups *self, const struct hosted *hosted, struct span spec)
{
    return stream_leads(self->stream) && !stream_is_on_hold(self->stream) &&
           groups_why_closed(self, hosted, spec) == NULL;
}

static struct stall if_long(const struct groups *self, struct stall stall)
{
    return stall.cause != NULL && stall.for_ms >= limit_ms(self) ? stall : (struct stall){0};
}

struct stall stall_of(struct hosted *hosted, uint64_t lag)
{
    const struct groups *self = hosted->groups;
    uint64_t idle_ms = passed_ms(self, hosted->watch.progress_ms);
    uint64_t still_ms = passed_ms(self, hosted->watch.floor_ms);
    struct stall stall = {.for_ms = idle_ms};
    if (lag == 0) { /* the removed records say nothing about how long later ones wait */
        hosted->watch.gap_records = group_replicated(hosted->group)->gap_records;
    }
    if (still_ms < limit_ms(self) || !is_judged(self, hosted, span_of(""))) {
        return (struct stall){0};
    }
    if (idle_ms >= limit_ms(self) && find_target(hosted, &stall)) {
        return stall;
    }
    if (lag == 0) {
        return (struct stall){0};
    }
    struct group_numbers numbers = group_numbers(hosted->group);
    struct stall held = find_holder(hosted);
    if (idle_ms >= limit_ms(self)) {
        return if_long(self, judge_idle(hosted, &numbers, held, idle_ms));
    }
    /* Other messages are finished, so only the oldest one can be stuck. */
    held.cause =
        held.offset == groups_kept_from(self, numbers.floor + 1) ? STALL_MEMBER_HOLDS : NULL;
    return if_long(self, held);
}

static struct stall judge_uncommitted(const struct groups *self, const struct uncommitted *group)
{
    uint64_t offset = groups_kept_from(self, group->counts_old ? 1 : group->first_new);
    if (offset >= stream_stable_offset(self->stream) || !is_judged(self, NULL, span_of(""))) {
        return (struct stall){0};
    }
    return (struct stall){.cause = STALL_NO_COMMIT,
                          .offset = offset,
                          .for_ms =
                              waited_ms(self, NULL, offset, passed_ms(self, group->since_ms))};
}

struct stall stall_of_unused(struct groups *self, uint64_t group_id)
{
    const struct uncommitted *uncommitted = uncommitted_find(self, group_id);
    if (uncommitted != NULL) {
        return if_long(self, judge_uncommitted(self, uncommitted));
    }
    const struct key_filter *filter;
    struct stall_watch *watch = groups_unused_watch(self, group_id, &filter);
    struct span spec = groups_known_one(self, group_id).spec;
    uint64_t idle_ms = watch != NULL ? passed_ms(self, watch->progress_ms) : 0;
    if (watch == NULL || idle_ms < limit_ms(self) || !is_judged(self, NULL, spec)) {
        return (struct stall){0};
    }
    struct stall stall = {.offset = first_match_find(self, group_id)};
    if (stall.offset != 0) {
        stall.cause = STALL_NO_MEMBER;
        stall.for_ms = waited_ms(self, NULL, stall.offset, idle_ms);
    }
    return if_long(self, stall);
}

void stall_append(const struct stall *stall, uint32_t number, struct buf *out)
{
    const struct member *member = stall->member;
    if (stall->cause == NULL) {
        return;
    }
    size_t field = pb_begin(out, number);
    VIEW_WRITE(out, group_stall, .cause = span_of(stall->cause), WITH(for_ms, stall->for_ms),
               .offset = stall->offset, .target = stall->target);
    if (member != NULL) {
        VIEW_WRITE(out, group_stall,
                   WITH_MESSAGE(member, member_info, WITH(member, member->share.number),
                                .consumer = span_of(member->name),
                                .address = span_of(member->address),
                                .connection = span_or_empty(member->connection)));
    }
    pb_end(out, field);
}
