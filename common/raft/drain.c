/* drain: returns the things to do, one at a time. The driver can do each immediately, because they
 * come in this order: entries made by the core, writes, news for the driver, entries to apply,
 * reads. Messages come last, because applying may have added proposals that can be sent with
 * them. */
#include "common/raft/state.h"

#include <string.h>

static void drain_entry(struct raft *self, unsigned type, struct raft_output *ret_output)
{
    ret_output->type = RAFT_OUTPUT_ENTRY;
    memset(&ret_output->entry.entry, 0, sizeof(ret_output->entry.entry));
    ret_output->entry.entry.term = self->term;
    ret_output->entry.entry.type = (uint8_t) type;
    ret_output->entry.entry.members = type == RAFT_ENTRY_CONFIG ? &ret_output->entry.members : NULL;
    raft_log_append(self, &ret_output->entry.entry);
    ret_output->entry.index = self->last;
    self->lead.activity = self->now;
    raft_touch(self);
}

/* Return the entries that a leader makes by itself. */
static bool drain_entries(struct raft *self, struct raft_output *ret_output)
{
    if (self->blank_due) {
        self->blank_due = 0;
        drain_entry(self, RAFT_ENTRY_BLANK, ret_output);
        return true;
    }
    if (self->joint && !self->explicit_leave && self->members_committed &&
        self->commit >= self->lead.term_first) {
        /* Leave the joint phase, now that this term has committed an entry. If this leader fails
         * first, the next leader ends the joint phase: it finds the joint configuration in its
         * log. */
        struct raft_members joint;
        raft_members_read(self, &joint);
        raft_members_leave(&joint, &ret_output->entry.members);
        drain_entry(self, RAFT_ENTRY_CONFIG, ret_output);
        return true;
    }
    return false;
}

static void slot_push(struct raft *self)
{
    /* If all slots are in use, the newest open write is confirmed together with this one. */
    unsigned at = self->slot_count < RAFT_SLOTS ? self->slot_count++ : RAFT_SLOTS - 1;
    self->slot[at].wseq = self->wseq;
    self->slot[at].last = self->last;
    self->slot[at].pos = self->state == RAFT_FOLLOWER ? self->owed.ack_pos : 0;
}

static bool drain_write(struct raft *self, struct raft_output *ret_output)
{
    bool append = self->written < self->last;
    if (!self->hard_dirty && !self->snapshot_due && !append) {
        return false;
    }
    struct raft_write *write = &ret_output->write;
    ret_output->type = RAFT_OUTPUT_WRITE;
    write->wseq = ++self->wseq;
    write->term = self->term;
    write->vote = self->vote;
    write->commit = self->commit < self->durable ? self->commit : self->durable;
    write->suspect_last = self->suspect_last;
    write->flags = 0;
    write->snapshot_index = 0;
    write->snapshot_term = 0;
    write->truncate_from = 0;
    write->first = 0;
    write->last = 0;
    if (self->hard_dirty) {
        write->flags |= RAFT_WRITE_HARD;
        self->wseq_hard = self->wseq;
        self->hard_dirty = 0;
    }
    if (self->snapshot_due) {
        write->flags |= RAFT_WRITE_SNAPSHOT;
        write->snapshot_index = self->compacted;
        write->snapshot_term = self->compacted_term;
        self->snapshot_due = 0;
        slot_push(self);
    }
    if (append) {
        if (self->truncate_from != 0) {
            write->flags |= RAFT_WRITE_TRUNCATE;
            write->truncate_from = self->truncate_from;
            self->truncate_from = 0;
        }
        write->flags |= RAFT_WRITE_APPEND;
        write->first = self->written + 1;
        write->last = self->last;
        self->written = self->last;
        if ((write->flags & RAFT_WRITE_SNAPSHOT) == 0) {
            slot_push(self);
        }
    }
    return true;
}

static bool drain_events(struct raft *self, struct raft_output *ret_output)
{
    if (self->state_dirty) {
        self->state_dirty = 0;
        ret_output->type = RAFT_OUTPUT_STATE;
        ret_output->state.state = (enum raft_state) self->state;
        ret_output->state.term = self->term;
        ret_output->state.leader = self->leader;
        ret_output->state.quiesced = self->quiesced;
        return true;
    }
    if (self->members_dirty) {
        self->members_dirty = 0;
        ret_output->type = RAFT_OUTPUT_MEMBERS;
        ret_output->members.index = self->members_index;
        ret_output->members.committed = self->members_committed;
        ret_output->members.joint = self->joint;
        ret_output->members.member = self->self != RAFT_NO_PEER;
        ret_output->members.voter = raft_self_votes(self);
        return true;
    }
    return false;
}

static bool drain_commit(struct raft *self, struct raft_output *ret_output)
{
    raft_index upto = self->commit < self->durable ? self->commit : self->durable;
    if (upto <= self->commit_out) {
        return false;
    }
    self->commit_out = upto;
    ret_output->type = RAFT_OUTPUT_COMMIT;
    ret_output->commit = upto;
    return true;
}

bool raft_drain(struct raft *self, struct raft_output *ret_output)
{
    if (self->state == RAFT_STOPPED) {
        return raft_reads_next(self, ret_output) || drain_events(self, ret_output);
    }
    for (;;) {
        if ((self->state == RAFT_LEADER && drain_entries(self, ret_output)) ||
            drain_write(self, ret_output) || drain_events(self, ret_output) ||
            drain_commit(self, ret_output) ||
            (self->read_count != 0 && raft_reads_next(self, ret_output))) {
            return true;
        }
        if (self->send_dirty && raft_send_next(self, &ret_output->message)) {
            ret_output->type = RAFT_OUTPUT_SEND;
            return true;
        }
        if (!self->leaving || !raft_may_leave(self)) {
            return false;
        }
        raft_become_follower(self, self->term,
                             (struct raft_id){0, 0}); /* everything is sent: step down */
    }
}
