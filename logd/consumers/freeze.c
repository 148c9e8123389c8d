/* groups_freeze: closes the groups of a stream that is being frozen, and tells when all that they
 * have begun is finished. Must never call a stream settled while an accepted change can follow. */

#include "common/base/name.h"
#include "logd/consumers/body.h"
#include "logd/consumers/forward.h"
#include "logd/stream/body.h"

enum { CLOSE_AGAIN_MS = 10 };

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
    bool are_closed = stream->spec.frozen != 0 || stream->spec.copy_of.size != 0;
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
    /* A consumer that is cancelled would not get these answers. */
    bool is_answered = self->sync_count == 0 && self->txns.listeners->are_settled(self);
    self->freeze.since_ms = self->freeze.since_ms != 0 ? self->freeze.since_ms : now_ms;
    LIST_EACH (struct hosted, hosted, &self->active, active) {
        uint64_t drain_ms = group_replicated(hosted->group)->limits.drain_timeout_ms;
        if (hosted->is_in_memory) {
            continue;
        }
        struct group_numbers numbers = group_numbers(hosted->group);
        if ((numbers.held == 0 && is_answered) || now_ms >= self->freeze.since_ms + drain_ms) {
            groups_dismiss(hosted, ERR_READ_ONLY);
        } else {
            has_members = true;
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

bool groups_freeze_waits(const struct groups *self, struct buf *reason)
{
    const struct stream *stream = self->stream;
    LIST_EACH (struct hosted, hosted, &self->active, active) {
        if (!hosted->is_in_memory) {
            buf_printf(reason, "the consumers of group '%s'",
                       group_replicated(hosted->group)->name);
            return true;
        }
    }
    if (stream->outbox.bytes != 0) {
        buf_append_text(reason, "outputs of transactions");
    } else if (!list_is_empty(&self->dying)) {
        buf_append_text(reason, "dead letters");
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
