/* queue_end: ends a queue. The leader logs the dead letters that are due, then a mark. When they
 * are stored, it has the catalogue delete the stream. Mark and request name the stream's history,
 * so neither counts after an undelete, a restore or a promotion.
 *
 * A full disk takes no dead letters, and may stay full until they are gone. Only then are they
 * given up, and only by an END with `accept_loss`.
 *
 * Must never say that the queue has ended before the mark is applied: a publisher may then drop its
 * message, and the next leader may lack the mark. */
#include "common/base/causes.h"
#include "logd/consumers/body.h"
#include "logd/group/head.h"
#include "logd/stream/body.h"

enum { ASK_AGAIN_MS = 2000, ASK_SOON_MS = 100 };

static bool has_mark(const struct groups *self, struct span note)
{
    return note.size != 0 && group_note_view(note).ended_in == groups_history(self);
}

int queue_end_error(struct groups *self)
{
    struct group *group = self->queue != NULL ? self->queue->hosted->group : NULL;
    if (group == NULL || !has_mark(self, group_note(group))) {
        return 0;
    }
    bool may_come_back = self->stream->wanted.size != 0;
    return has_mark(self, buf_span(&group_replicated(group)->note)) && !may_come_back
               ? ERR_STREAM_DELETED
               : ERR_AGAIN;
}

/* Messages that have expired become dead letters first, unless their loss is accepted. */
static bool may_end(struct groups *self, bool accepts_loss)
{
    return queue_tidy(self) == QUEUE_TIDY ||
           (accepts_loss && queue_is_running(self) && queue_is_jammed(self));
}

static int end(struct groups *self, bool accepts_loss)
{
    if (!may_end(self, accepts_loss)) {
        return ERR_AGAIN;
    }
    struct group_note_view note = group_note_view(group_note(self->queue->hosted->group));
    note.ended_in = groups_history(self);
    return queue_set_note(self, &note);
}

void queue_expire(struct groups *self)
{
    const struct logd *logd = self->stream->logd;
    if (queue_of(self) != NULL && logd_catalog_is_current(logd) && !logd->mode.is_on_hold &&
        end(self, false) == 0) {
        groups_note(self, self->queue->hosted,
                    &(struct event){.type = RAILGUN__EVENT__TYPE__GROUP_DELETED});
    }
}

static int discard(struct groups *self)
{
    struct hosted *hosted = self->queue->hosted;
    groups_propose_soon(self, hosted);
    int error = groups_propose_changes(self);
    if (error == 0) {
        group_discard(hosted->group, stream_stable_offset(self->stream));
        groups_touched(self, hosted);
    }
    return error;
}

bool queue_needs_no_grace(const struct groups *self)
{
    const struct stream *stream = self->stream;
    if (self->queue == NULL || self->queue->is_mirrored || stream->outbox.copier_count != 0 ||
        stream_spec_view(entry_config_view(buf_span(&stream->config)).spec).timers ||
        stream->next_proposed != stream_stable_offset(stream)) {
        return false;
    }
    struct queue_counts_view counts = queue_counts(self);
    return stream->groups_known > 1 ? removal_kept(stream, 0, UINT64_MAX) == 0
                                    : counts.ready + counts.held + counts.dying == 0;
}

uint64_t queue_end_turn(struct groups *self)
{
    struct queue *queue = self->queue;
    const struct group_state *state = group_replicated(queue->hosted->group);
    uint64_t now_ms = groups_now_ms(self);
    groups_dismiss(queue->hosted, ERR_STREAM_DELETED);
    (void) members_tell_cancelled(self); /* members whose link is full are told later */
    bool awaits_letters = group_dying_count(queue->hosted->group) != 0 &&
                          !(queue->is_given_up && queue->hosted->progress.lacks_room);
    if (awaits_letters && queue->hosted->progress.lacks_room && queue_counts(self).ready != 0 &&
        !stream_is_gone(self->stream)) {
        (void) discard(self); /* they may take the letters' room; or the next turn tries again */
    }
    if (stream_is_gone(self->stream) || awaits_letters || self->stream->outbox.bytes != 0 ||
        keep_delays_end(self->stream)) {
        return UINT64_MAX;
    }
    if (now_ms >= queue->ask_at_ms) {
        bool has_asked =
            logd_expire_group(self->stream->logd, self->stream, state->id, state->name);
        queue->ask_at_ms = now_ms + (has_asked ? ASK_AGAIN_MS : ASK_SOON_MS);
    }
    return queue->ask_at_ms;
}

/* --- requests --- */

/* The condition of an END that does not hold; NULL: all do. */
static const char *why_kept(const struct groups *self, const struct group_control_view *ask)
{
    struct queue_counts_view counts = queue_counts(self);
    bool gets_more = self->stream->next_proposed != stream_stable_offset(self->stream);
    if (ask->if_none_ready && (counts.ready + counts.letters != 0 || gets_more)) {
        return "the queue is " PHRASE_NOT_EMPTY;
    }
    if (ask->if_no_consumers && counts.consumers != 0) {
        return "the queue " PHRASE_HAS_CONSUMERS;
    }
    return ask->if_no_members && group_member_count(self->queue->hosted->group) != 0
               ? "the queue " PHRASE_HAS_MEMBERS
               : NULL;
}

/* They will soon be back or gone. Until then, no refusal is final. */
static bool are_all_away(const struct hosted *hosted)
{
    return hosted->away_count != 0 && hosted->away_count == group_member_count(hosted->group);
}

/* May a member be on its way who would make this END fail? The creator of a new queue joins only a
 * moment later. If rivals for an exclusive queue ended it first, none of them would ever get it. */
static bool may_lack_members(struct groups *self, const struct group_control_view *ask)
{
    uint64_t now_ms = groups_now_ms(self);
    return (ask->if_no_members && now_ms < self->queue->unused_until_ms) ||
           ((ask->if_no_consumers || ask->if_no_members) && now_ms < self->queue->gathers_until_ms);
}

bool queue_end_must_wait(struct groups *self, const struct group_control_view *ask)
{
    return why_kept(self, ask) == NULL && (may_lack_members(self, ask) || self->attach_count != 0 ||
                                           !may_end(self, ask->accept_loss));
}

void queue_control(struct groups *self, const struct group_control_view *ask, uint64_t ticket,
                   uint16_t type)
{
    bool is_end = ask->op == RAILGUN__GROUP_CONTROL__OP__END;
    bool is_repeated = queue_end_error(self) != 0;
    LOCAL_BUF(reply);
    (void) queue_tidy(self); /* the request has waited while much was left */
    const char *why = stream_why_read_only(self->stream);
    int error = why != NULL ? ERR_READ_ONLY : 0;
    VIEW_WRITE(&reply, group_control_ok,
               WITH(changed, is_end ? !is_repeated : queue_counts(self).ready != 0));
    queue_append_counts(self, group_replicated(self->queue->hosted->group)->id,
                        GROUP_CONTROL_OK__QUEUE, &reply);
    if (error == 0 && !is_end) {
        error = discard(self);
    } else if (error == 0 && !is_repeated) {
        why = why_kept(self, ask);
        if (why != NULL) {
            error = are_all_away(self->queue->hosted) ? ERR_AGAIN : ERR_FENCED;
        } else if (ask->if_no_members && may_lack_members(self, ask)) {
            error = ERR_AGAIN; /* it came before the group's position, so it has not waited */
        } else {
            error = end(self, ask->accept_loss);
        }
    }
    if (error != 0) {
        groups_refuse(self, ticket, error, why);
    } else {
        self->queue->is_given_up |= is_end && ask->accept_loss;
        groups_sync_wait(self, ticket, type, &reply);
    }
}
