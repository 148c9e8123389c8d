/* groups_freeze: closes the groups of a stream that is being frozen, and tells when all that they
 * have begun is finished. Must never call a stream settled while an accepted change can follow. */

#include "common/base/name.h"
#include "logd/consumers/body.h"
#include "logd/consumers/forward.h"
#include "logd/stream/body.h"

enum {
    CLOSE_AGAIN_MS = 10,
    /* How long to wait for a consumer that is no member. Kafka's clients commit every 5 s,
     * and those of NATS connect again after 2 s. */
    SILENCE_MS = 6000,
    ALONE_MS = 300000, /* a reader that has committed nothing for so long counts as gone */
};

/* The times of a freeze are 0 until its first turn. */
static uint64_t or_now(const struct groups *self, uint64_t ms)
{
    return ms != 0 ? ms : groups_now_ms(self);
}

static uint64_t silent_ms(const struct groups *self, const struct hosted *hosted, uint64_t since_ms)
{
    return groups_now_ms(self) - max_u64(or_now(self, since_ms), hosted->freeze.progress_ms);
}

static bool may_drain(const struct groups *self, const struct hosted *hosted)
{
    return silent_ms(self, hosted, self->freeze.since_ms) <
           group_replicated(hosted->group)->limits.drain_timeout_ms;
}

void groups_freeze_take_over(struct groups *self)
{
    /* A stream freezes only after its consumers have finished. */
    uint64_t kept_ms = self->stream->frozen_index == 0 ? groups_now_ms(self) : 0;
    HASH64_EACH (struct hosted, hosted, self->hosted) {
        hosted->freeze.kept_ms = kept_ms;
    }
}

/* What a JetStream client held when its connection broke, or when its leader handed over or
 * stopped, is delayed, but may be in its hands. */
static uint64_t count_unfinished(const struct groups *self, const struct hosted *hosted)
{
    uint64_t kept_ms = hosted->freeze.kept_ms;
    uint64_t until_ms = kept_ms + group_replicated(hosted->group)->limits.ack_wait_ms;
    bool may_return = kept_ms != 0 && groups_now_ms(self) < until_ms &&
                      silent_ms(self, hosted, self->freeze.since_ms) < SILENCE_MS;
    if (!may_return && group_member_count(hosted->group) == 0) {
        return 0;
    }
    struct group_numbers numbers = group_numbers(hosted->group);
    return numbers.held + (may_return ? numbers.delayed : 0);
}

bool groups_freeze_takes_acks(const struct groups *self, const struct hosted *hosted)
{
    return self->stream->spec.frozen != 0 && !self->freeze.are_acks_applied && hosted != NULL &&
           may_drain(self, hosted) && count_unfinished(self, hosted) != 0;
}

/* Nothing stops a Kafka consumer that chooses its own partitions, except the end of the stream. */
static bool is_read_alone(const struct groups *self, const struct hosted *hosted)
{
    return self->stream->frozen_index != 0 && hosted->freeze.alone_ms != 0 &&
           groups_now_ms(self) < hosted->freeze.alone_ms + ALONE_MS &&
           silent_ms(self, hosted, self->freeze.frozen_ms) < SILENCE_MS &&
           group_floor(hosted->group) + 1 < self->stream->next_proposed;
}

bool groups_freeze_takes_commits(const struct groups *self, const struct hosted *hosted)
{
    return self->stream->spec.frozen == RAILGUN__STREAM_SPEC__FROZEN__FROZEN_CLOSING ||
           (hosted != NULL && is_read_alone(self, hosted));
}

static bool has_consumers(const struct groups *self, const struct hosted *hosted)
{
    return !hosted->is_in_memory &&
           (group_member_count(hosted->group) != 0 || groups_freeze_takes_acks(self, hosted));
}

/* End the group's consumers if they have finished, or have finished nothing for too long. */
static bool try_to_close(struct groups *self, struct hosted *hosted)
{
    /* A consumer that is cancelled would not get these answers. */
    bool is_answered = self->sync_count == 0 && self->txns.listeners->are_settled(self);
    struct group_numbers numbers = group_numbers(hosted->group);
    uint64_t finished = numbers.floor + numbers.acked_above;
    if (finished != hosted->freeze.finished || numbers.held != hosted->freeze.held) {
        hosted->freeze.progress_ms = groups_now_ms(self);
    }
    hosted->freeze.finished = finished;
    hosted->freeze.held = numbers.held;
    if ((count_unfinished(self, hosted) == 0 && is_answered) || !may_drain(self, hosted)) {
        groups_dismiss(hosted, ERR_READ_ONLY);
        hosted->freeze.kept_ms = 0;
        return true;
    }
    return false;
}

static bool has_open_acks(const struct groups *self)
{
    LIST_EACH (struct hosted, hosted, &self->changed, changed) {
        if (!hosted->is_in_memory) {
            return true;
        }
    }
    return self->acks_proposed > self->acks_applied || self->attach_count != 0;
}

void groups_freeze_turn(struct groups *self)
{
    struct stream *stream = self->stream;
    bool are_closed =
        stream->spec.frozen != 0 || stream->spec.copy_of.size != 0 || stream_is_on_hold(stream);
    if (self->were_closed && !are_closed) {
        groups_usable_again(self);
    } else if (are_closed && !self->were_closed) {
        inactive_look(self);
    }
    self->were_closed = are_closed;
    if (stream->spec.frozen == 0) {
        self->freeze = (struct groups_freeze){0};
        return;
    }
    uint64_t now_ms = groups_now_ms(self);
    bool has_members = false;
    aways_restore(self); /* those of the last leader may hold messages */
    self->freeze.since_ms = or_now(self, self->freeze.since_ms);
    self->freeze.frozen_ms = stream->frozen_index != 0 ? or_now(self, self->freeze.frozen_ms) : 0;
    if (!self->freeze.are_acks_applied || !list_is_empty(&self->active)) {
        HASH64_EACH (struct hosted, hosted, self->hosted) {
            has_members |= has_consumers(self, hosted) && !try_to_close(self, hosted);
        }
    }
    self->freeze.are_acks_applied |= !has_members && !has_open_acks(self);
    if (!self->freeze.are_acks_applied) {
        logd_flush_at(stream->logd, stream, now_ms + CLOSE_AGAIN_MS);
    }
    (void) members_tell_cancelled(self); /* members whose link is full are told later */
}

static bool has_open_entries(const struct groups *self)
{
    const struct stream *stream = self->stream;
    if (stream->frozen_index == 0) { /* publishes, retention and Kafka's commits still go on */
        return !self->freeze.are_acks_applied;
    }
    return has_open_acks(self) || stream->next_proposed != stream->next_offset ||
           stream->trim_index > stream->applied_index || removal_is_in_flight(stream) ||
           !list_is_empty(&stream->removes);
}

static void explain_dying(const struct hosted *hosted, struct buf *reason)
{
    const struct group_state *state = group_replicated(hosted->group);
    LOCAL_BUF(target);
    buf_append(&target, group_limits_dlq_stream(buf_span(&state->spec)));
    buf_printf(reason, "dead letters of group '%s' to reach stream '%s'", state->name,
               buf_text(&target));
    if (hosted->progress.retry.at_ms != 0) {
        buf_append_text(reason, hosted->progress.dlq_log_group == 0
                                    ? ", which is missing: undelete it, or create it"
                                    : ", which refuses them: `adminctl events` says why");
    }
}

bool groups_freeze_waits(const struct groups *self, struct buf *reason)
{
    const struct stream *stream = self->stream;
    HASH64_EACH (const struct hosted, hosted, self->hosted) {
        bool is_alone = is_read_alone(self, hosted);
        if (is_alone || has_consumers(self, hosted)) {
            buf_printf(reason, "the consumers of group '%s'%s",
                       group_replicated(hosted->group)->name,
                       is_alone ? " to reach the end or to stop" : "");
            return true;
        }
    }
    if (stream->outbox.bytes != 0) {
        buf_append_text(reason, "outputs of transactions");
    } else if (!list_is_empty(&self->dying)) {
        explain_dying(LIST_ENTRY(self->dying.next, struct hosted, progress.node), reason);
    } else if (producer_txns_any(stream)) {
        buf_append_text(reason, "an open Kafka transaction");
    } else if (stream->wanted.size != 0 || has_open_entries(self)) {
        buf_append_text(reason, "its log");
    }
    return reason->size != 0;
}

void groups_append_freeze(const struct groups *self, struct buf *item)
{
    const struct stream *stream = self->stream;
    LOCAL_BUF(reason);
    VIEW_WRITE(item, list_item, .frozen = stream->spec.frozen);
    if (stream->spec.frozen != 0 && groups_freeze_waits(self, &reason)) {
        pb_append_bytes(item, LIST_ITEM__WAITS_FOR, buf_span(&reason));
    }
    LIST_EACH (struct outbox_target, target, &stream->outbox.targets, node) {
        if (target->bytes != 0) {
            struct forward_target to = forward_find(stream->logd->forwarder, target->log_group);
            pb_append_bytes(item, LIST_ITEM__OWES, name_path_name(forward_path(to)));
        }
    }
    LIST_EACH (struct hosted, hosted, &self->dying, progress.node) {
        pb_append_bytes(item, LIST_ITEM__OWES,
                        group_limits_dlq_stream(buf_span(&group_replicated(hosted->group)->spec)));
    }
}
