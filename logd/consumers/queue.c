/* queue: see the header. Owns the roles of the members. Must never let a message pass for new that
 * a consumer may have seen. */
#include "logd/consumers/queue.h"

#include "common/base/causes.h"
#include "common/gateways/amqp_queue.h"
#include "logd/consumers/body.h"
#include "logd/group/head.h"
#include "logd/stream/body.h"

enum { GATHER_MS = 3000 };

/* --- a leader's beginning and end --- */

void queue_follow(struct groups *self)
{
    self->queue->history = 0;
    queue_bodies_destroy(&self->queue->bodies);
}

static void begin(struct groups *self)
{
    struct hosted *hosted = self->queue->hosted;
    struct group_note_view note = group_note_view(group_note(hosted->group));
    uint64_t end = stream_stable_offset(self->stream);
    bool is_resting = note.rests_in == groups_history(self);
    queue_follow(self);
    *self->queue = (struct queue){
        .hosted = hosted,
        .history = groups_history(self),
        .maybe_seen_below = is_resting ? note.maybe_seen_below : end,
        .is_resting = is_resting,
        .gathers_until_ms = groups_now_ms(self) + GATHER_MS,
        .offered_end = end,
        .letters.permits_until_ms = groups_now_ms(self) + AMQP_PERMIT_MS,
    };
}

/* Do its records come from a backup or a mirror? */
static bool is_filled(const struct groups *self)
{
    return self->stream->is_restoring || self->stream->is_copy;
}

struct queue *queue_of(struct groups *self)
{
    if (self->queue == NULL || !stream_leads(self->stream) || self->stream->replica == NULL) {
        return NULL;
    }
    if (self->queue->history != groups_history(self)) {
        begin(self);
    }
    if (is_filled(self)) {
        self->queue->history = 0;
    }
    return self->queue;
}

struct queue *queue_of_group(const struct hosted *hosted)
{
    struct groups *self = hosted->groups;
    return self->queue != NULL && self->queue->hosted == hosted ? queue_of(self) : NULL;
}

void queue_created(struct hosted *hosted)
{
    struct queue *queue = queue_of_group(hosted);
    if (queue != NULL && hosted->groups->stream->spec.epochs_above == 0 &&
        stream_repairs(hosted->groups->stream) == 0) {
        queue->maybe_seen_below = 0;
        queue->gathers_until_ms = 0;
        queue->letters.permits_until_ms = 0;
        queue->unused_until_ms = groups_now_ms(hosted->groups) + GATHER_MS;
        inactive_await_nobody(hosted->groups, group_replicated(hosted->group)->id);
        groups_touched(hosted->groups, hosted);
    }
}

void queue_prolong(struct groups *self)
{
    if (queue_of(self) != NULL) {
        self->queue->gathers_until_ms = groups_now_ms(self) + GATHER_MS;
        logd_mark_dirty(self->stream->logd, self->stream);
    }
}

static bool is_open(struct groups *self)
{
    return !is_filled(self) && self->stream->spec.frozen == 0 && !stream_is_gone(self->stream) &&
           queue_end_error(self) == 0;
}

bool queue_is_running(struct groups *self)
{
    aways_restore(self); /* what they hold does not wait */
    return is_open(self) && !self->stream->logd->draining &&
           groups_may_read(self, self->queue->hosted);
}

bool queue_is_jammed(const struct groups *self)
{
    const struct hosted *hosted = self->queue->hosted;
    return hosted->progress.retry.at_ms != 0 && group_is_congested(hosted->group);
}

int queue_set_note(struct groups *self, const struct group_note_view *note)
{
    struct hosted *hosted = self->queue->hosted;
    LOCAL_BUF(bytes);
    group_note_view_write(&bytes, note);
    groups_propose_soon(self, hosted);
    int error = groups_propose_changes(self);
    if (error == 0) {
        group_set_note(hosted->group, buf_span(&bytes));
        groups_touched(self, hosted);
        self->flush_now = true;
    }
    return error;
}

void queue_rest(struct groups *self)
{
    struct queue *queue = queue_of(self);
    if (queue != NULL && !queue->is_resting && is_open(self) &&
        (group_member_count(queue->hosted->group) != 0 || queue_waiting(self) != 0)) {
        struct group_note_view note = group_note_view(group_note(queue->hosted->group));
        note.rests_in = queue->history;
        note.maybe_seen_below = queue->maybe_seen_below;
        queue->is_resting = queue_set_note(self, &note) == 0;
    }
}

static void wake(struct groups *self, struct queue *queue)
{
    struct group_note_view note = group_note_view(group_note(queue->hosted->group));
    note.has_rests_in = true; /* an empty note would not be logged */
    note.rests_in = 0;
    if (queue_set_note(self, &note) == 0 && groups_propose_changes(self) == 0) {
        queue->is_resting = false;
        queue->woken_index = self->acks_proposed;
    }
}

/* --- members --- */

bool queue_is_consumer(const struct member *member)
{
    return group_replicated(member->hosted->group)->limits.is_queue && !member->role.is_passive &&
           !member->share.is_draining && member->lease == 0;
}

/* A consumer that is away may be the asker itself, before its node died. That is soon known. */
static int shut_out(struct group *group, bool is_sole, uint64_t token, const char **ret_detail)
{
    int error = 0;
    if (is_sole && group_replicated(group)->limits.has_one_active) {
        *ret_detail = "sole: not in an exclusive queue";
        return ERR_FENCED;
    }
    MEMBER_EACH (group, share) {
        const struct member *other = member_of(share);
        if (error != ERR_FENCED && (is_sole || other->role.is_sole) && queue_is_consumer(other) &&
            (token == 0 || other->token != token)) {
            *ret_detail =
                is_sole ? "the queue " PHRASE_HAS_CONSUMERS : "the queue has a sole consumer";
            error = list_is_linked(&other->away.node) ? ERR_AGAIN : ERR_FENCED;
        }
    }
    return error;
}

int queue_admit(struct hosted *hosted, const struct log_attach_view *ask, uint64_t token,
                const char **ret_detail)
{
    if (queue_of_group(hosted) == NULL) {
        *ret_detail = "passive and sole: only in a queue";
        return ask->passive || ask->sole ? ERR_BAD_REQUEST : 0;
    }
    int error = queue_end_error(hosted->groups);
    *ret_detail = NULL;
    return error != 0 || ask->passive ? error
                                      : shut_out(hosted->group, ask->sole, token, ret_detail);
}

void queue_joined(struct member *member, const struct log_attach_view *ask)
{
    struct group *group = member->hosted->group;
    struct queue_role *role = &member->role;
    if (queue_of_group(member->hosted) == NULL) {
        return;
    }
    member->groups->queue->unused_until_ms = 0;
    role->is_passive = ask->passive;
    role->is_sole = ask->sole;
    if (role->rank == 0) {
        MEMBER_EACH (group, share) {
            role->rank = max_u64(role->rank, member_of(share)->role.rank);
        }
        role->rank++;
    }
    queue_choose_again(member->groups);
    (void) queue_tidy(member->groups); /* the request has waited while much was left */
}

void queue_choose_again(struct groups *self)
{
    if (self->queue != NULL) {
        self->queue->has_chosen = false;
    }
}

/* As in RabbitMQ, a higher priority displaces the active consumer only in a quorum queue. */
static bool is_before(const struct member *one, const struct member *other, bool is_quorum)
{
    uint32_t priority = one->share.standing.priority;
    uint32_t others = other->share.standing.priority;
    if (one->role.is_active != other->role.is_active && (!is_quorum || priority == others)) {
        return one->role.is_active;
    }
    return priority != others ? priority > others : one->role.rank < other->role.rank;
}

/* A former consumer may still hold messages, so there are no epochs as in other exclusive groups.
 * Returns false while a displaced one holds messages: it stays active, but all consumers wait. */
static bool choose_active(struct group *group)
{
    const struct group_limits *limits = &group_replicated(group)->limits;
    const struct member *best = NULL;
    const struct member *holder = NULL;
    MEMBER_EACH (group, share) {
        const struct member *member = member_of(share);
        if (!limits->has_one_active || !queue_is_consumer(member)) {
            continue;
        }
        if (best == NULL || is_before(member, best, limits->on_crash == GROUP_CRASH_COUNT)) {
            best = member;
        }
        if (member->role.is_active && group_member_in_flight(share) != 0) {
            holder = member;
        }
    }
    bool must_wait = holder != NULL && holder != best;
    best = must_wait ? holder : best;
    MEMBER_EACH (group, share) {
        struct member *member = member_of(share);
        bool has_changed = member->role.is_active != (member == best);
        member->role.is_active = member == best;
        group_stand_by(group, share,
                       best != NULL && (member != best || must_wait) && queue_is_consumer(member));
        if (has_changed && member->away.noted != 0) {
            away_note(member);
        }
    }
    return !must_wait;
}

bool queue_before_delivery(struct groups *self, struct hosted *hosted)
{
    struct queue *queue = queue_of_group(hosted);
    if (queue == NULL || !queue_is_running(self)) {
        return queue == NULL;
    }
    if (!queue->has_chosen) {
        queue->has_chosen = choose_active(hosted->group);
    }
    if (queue->is_resting) {
        wake(self, queue);
    }
    return !queue->is_resting && self->acks_applied >= queue->woken_index && queue_shorten(self);
}

/* --- counts --- */

struct queue_counts_view queue_counts(const struct groups *self)
{
    struct group *group = self->queue->hosted->group;
    struct group_numbers numbers = group_numbers(group);
    struct queue_counts_view counts = {WITH(ready, queue_waiting(self) + numbers.delayed),
                                       WITH(held, numbers.held), WITH(consumers, 0),
                                       .dying = group_dying_count(group),
                                       .letters = queue_letters(self).count};
    MEMBER_EACH (group, share) {
        counts.consumers += queue_is_consumer(member_of(share));
    }
    return counts;
}

void queue_append_counts(const struct groups *self, uint64_t group_id, uint32_t number,
                         struct buf *out)
{
    struct queue_counts_view counts = {WITH(ready, 0), WITH(held, 0), WITH(consumers, 0)};
    if (self->queue != NULL && group_replicated(self->queue->hosted->group)->id == group_id) {
        counts = queue_counts(self);
    } else if (groups_find(self, group_id) == NULL &&
               group_spec_view(groups_known_one(self, group_id).spec).queue) {
        counts.ready = removal_kept(self->stream, 0, stream_stable_offset(self->stream));
    } else {
        return;
    }
    size_t at = pb_begin(out, number);
    queue_counts_view_write(out, &counts);
    pb_end(out, at);
}

/* --- requests and turns --- */

bool queue_holds(struct groups *self, const struct bus_message *message)
{
    bool is_attach = message->type == RAILGUN__BUS_TYPE__BUS_LOG_ATTACH;
    bool is_control = message->type == RAILGUN__BUS_TYPE__BUS_LOG_GROUP_CONTROL;
    bool is_info = message->type == RAILGUN__BUS_TYPE__BUS_LOG_GROUP_INFO;
    if (!self->stream->spec.queue || !(is_attach || is_control || is_info) ||
        !stream_leads(self->stream) || stream_is_gone(self->stream)) {
        return false;
    }
    if (queue_of(self) == NULL) { /* its limits apply once it has its position */
        return is_info && !is_filled(self) && self->stream->next_offset > 1 &&
               (self->attach_count != 0 || self->starts_at_ms != UINT64_MAX);
    }
    if (!is_open(self) || (is_attach && log_attach_view(message->meta).has_comeback)) {
        return queue_end_error(self) == ERR_AGAIN;
    }
    if (queue_tidy(self) == QUEUE_BUSY || self->queue->hosted->awaited_count != 0) {
        return true;
    }
    struct group_control_view ask = group_control_view(
        is_control ? log_group_control_view(message->meta).control : span_of(""));
    return ask.op == RAILGUN__GROUP_CONTROL__OP__END && queue_end_must_wait(self, &ask);
}

uint64_t queue_turn(struct groups *self)
{
    if (queue_of(self) == NULL) {
        return UINT64_MAX;
    }
    return queue_end_error(self) == ERR_STREAM_DELETED ? queue_end_turn(self)
                                                       : queue_limits_turn(self);
}
