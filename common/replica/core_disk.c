/* core_disk: what a member writes to the journal and finds there. Owns the core's unfinished
 * writes. Must never report a write before all its frames are on disk. */
#include "common/replica/private.h"

#include "common/base/err.h"
#include "common/base/mem.h"

enum { REACH_BACK = 64 }; /* entries before the commit index that stay in memory at a start */

/* Append an entry to the journal. Returns ERR_AGAIN if the journal is busy or full. After any other
 * error, the set is poisoned. */
static int append(struct core *self, const struct journal_entry *entry, uint64_t *ret_wseq)
{
    struct replica_set *set = self->replica->set;
    int error = journal_append_shared(set->journal, entry, ret_wseq);
    if (error == 0) {
        self->first_wseq = self->first_wseq == 0 ? *ret_wseq : self->first_wseq;
    } else if (error == ERR_STORAGE_FULL) {
        error = ERR_AGAIN;
    } else if (error != ERR_AGAIN) {
        replica_set_poison(set);
    }
    return error;
}

int core_write_hard(struct core *self, uint64_t *ret_wseq)
{
    struct replica_hard *hard = &self->hard;
    uint8_t bytes[REPLICA_HARD_BYTES_MAX];
    if (self->raft != NULL) {
        hard->commit = self->replica->commit_index;
        hard->commit_term = raft_trail_reads.term_at(&self->trail, hard->commit);
        hard->members_at = raft_trail_reads.members_at(&self->trail, hard->commit, &hard->members);
    }
    struct payload *payload = payload_copy(span_make(bytes, replica_hard_encode(hard, bytes)));
    if (payload == NULL) {
        return ERR_NO_MEMORY;
    }
    struct journal_entry entry = {.type = JOURNAL_HARD_STATE,
                                  .group = self->replica->group,
                                  .term = hard->term,
                                  .payload = {payload, payload_span(payload)}};
    int error = append(self, &entry, ret_wseq);
    if (error == 0) {
        self->hard_wseq = *ret_wseq;
        self->writes_hard = true;
        hard->restored = false; /* written once: later hard states void nothing */
    }
    payload_unref(&payload);
    return error;
}

/* The newest hard state is on disk at `position`. A restart must read from there, or from the first
 * entry after the commit index if that is earlier. Note this position. */
static void note_needs(struct core *self, uint64_t position)
{
    const struct raft_trail_entry *next = raft_trail_at(&self->trail, self->hard.commit + 1);
    self->needs = position;
    if (self->hard.commit < self->trail.base) {
        self->needs = 0;
    } else if (next != NULL && next->place != 0 && next->place < position) {
        self->needs = next->place;
    }
}

uint64_t replica_needs(const struct replica *self)
{
    return self->core != NULL ? self->core->needs : UINT64_MAX;
}

int replica_renew(struct replica *self)
{
    uint64_t wseq;
    struct core *core = self->core;
    if (core == NULL) {
        return 0;
    }
    return core->raft == NULL || core->begin_wseq != 0 ? ERR_AGAIN : core_write_hard(core, &wseq);
}

bool replica_save_commit(struct replica *self, uint64_t index)
{
    const struct core *core = self->core;
    if (core == NULL || core->raft == NULL || core->begin_wseq != 0) {
        return true;
    }
    bool is_written = core->hard.commit >= index || core->hard.commit >= self->commit_index;
    if (!is_written && replica_renew(self) != 0) {
        return journal_is_full(self->set->journal); /* without a reserve, waiting would never end */
    }
    return !core->writes_hard;
}

static int write_entry(struct core *self, raft_index index, uint64_t *ret_wseq)
{
    struct journal_entry entry = core_entry(self, index, raft_trail_at(&self->trail, index));
    return append(self, &entry, ret_wseq);
}

static void writes_push(struct core *self, uint64_t journal_wseq)
{
    if (self->write_count == self->write_capacity) {
        size_t capacity = self->write_capacity == 0 ? 4 : 2 * self->write_capacity;
        struct core_write *writes = MEM_NEW_ARRAY(capacity, struct core_write);
        for (size_t i = 0; i < self->write_count; i++) {
            writes[i] = self->writes[(self->write_first + i) % self->write_capacity];
        }
        mem_free(self->writes);
        self->writes = writes;
        self->write_capacity = capacity;
        self->write_first = 0;
    }
    self->writes[(self->write_first + self->write_count++) % self->write_capacity] =
        (struct core_write){journal_wseq, self->write.wseq};
}

bool core_write(struct core *self)
{
    uint64_t wseq = 0;
    if ((self->write_left & RAFT_WRITE_HARD) != 0) {
        self->hard.term = self->write.term;
        self->hard.vote = self->write.vote;
        self->hard.suspect_last = self->write.suspect_last;
        if (core_write_hard(self, &wseq) != 0) {
            return false;
        }
        self->write_left &= ~(uint32_t) RAFT_WRITE_HARD;
    }
    /* An entry replaces all entries after it, so truncations need no frame. */
    self->write_left &= ~(uint32_t) RAFT_WRITE_TRUNCATE;
    while (self->write_left != 0) {
        if (write_entry(self, self->write_next, &wseq) != 0) {
            return false;
        }
        if (self->write_next++ == self->write.last) {
            self->write_left = 0;
        }
    }
    if (wseq != 0) {
        writes_push(self, wseq);
    }
    return true;
}

void core_done(struct core *self, const struct journal_done *done)
{
    uint64_t wseq = 0;
    self->writes_hard = self->writes_hard && done->wseq < self->hard_wseq;
    if (core_copy_done(self, done)) {
        return;
    }
    if (self->first_wseq == 0 || done->wseq < self->first_wseq) {
        return; /* this frame was written before the replica was opened */
    }
    if (self->begin_wseq != 0 && self->copy_has_gap) {
        self->must_load = self->must_load || done->wseq == self->begin_wseq;
        return;
    }
    if (self->begin_wseq != 0) {
        if (done->wseq == self->begin_wseq && core_begin(self, 0, self->hard.commit) != 0) {
            replica_set_poison(self->replica->set);
        }
        if (self->begin_wseq == 0 && done->wseq == self->hard_wseq) {
            note_needs(self, done->position);
        }
        return;
    }
    struct raft_trail_entry *entry =
        done->type == JOURNAL_ENTRY ? raft_trail_at(&self->trail, done->index) : NULL;
    /* if the entry was replaced in the meantime, the completion of the new one follows */
    if (entry != NULL) {
        entry->place = done->position;
        entry->place_bytes = done->frame_bytes;
    }
    /* Only this keeps the entries after a gap in the journal: the owner does not know them yet. */
    if (done->wseq == self->hard_wseq && !self->copy_has_gap) {
        note_needs(self, done->position);
    }
    while (self->write_count != 0 && self->writes[self->write_first].journal_wseq <= done->wseq) {
        wseq = self->writes[self->write_first].wseq;
        self->write_first = (self->write_first + 1) % self->write_capacity;
        self->write_count--;
    }
    if (wseq != 0) {
        raft_persisted(self->raft, wseq);
        core_touch(self);
    }
}

/* --- at the start --- */

struct reading {
    struct core *core;
    int error;
};

static int on_found(void *ud, const struct journal_entry *frame, uint64_t position,
                    uint32_t frame_bytes)
{
    struct reading *reading = ud;
    struct core *self = reading->core;
    struct raft_members members;
    struct raft_trail_note note = {frame->base, frame->ts_us, frame->count, frame->kind};
    struct raft_entry entry = {.term = frame->term,
                               .bytes = (uint32_t) frame->payload.bytes.size,
                               .type = core_entry_type(frame->kind)};
    if (entry.type == RAFT_ENTRY_CONFIG) {
        reading->error =
            raft_members_decode(frame->payload.bytes.data, frame->payload.bytes.size, &members);
        entry.members = &members;
    }
    /* A reference would keep all that was read with the frame: mostly entries of other groups. */
    struct payload *copy = payload_copy(frame->payload.bytes);
    reading->error = copy == NULL ? ERR_NO_MEMORY : reading->error;
    if (reading->error == 0) {
        struct slice payload = {copy, payload_span(copy)};
        reading->error = core_put(self, frame->index, &entry, &note, &payload);
    }
    payload_unref(&copy);
    if (reading->error == 0) {
        struct raft_trail_entry *own = raft_trail_at(&self->trail, frame->index);
        own->place = position;
        own->place_bytes = frame_bytes;
    }
    return reading->error;
}

/* Find the last index that is not kept in memory after a restart, and its term. Some committed
 * entries are kept for members that lack them. After a restart of all members, a leader may have to
 * send these entries before it can commit anything. They take at most `room` bytes. */
static raft_index find_base(const struct replica_found *found, uint64_t room, raft_term *ret_term)
{
    const struct replica_hard *hard = &found->hard;
    raft_index lowest = hard->commit > REACH_BACK ? hard->commit - REACH_BACK : 1;
    lowest = lowest > hard->members_at ? lowest : hard->members_at;
    raft_index base = hard->commit;
    *ret_term = hard->commit_term;
    size_t i = found->count;
    while (i > 0 && found->extents[i - 1].first_index > hard->commit) {
        i--;
    }
    if (i == 0 || found->extents[i - 1].term != hard->commit_term) {
        return base; /* the state was copied: older entries may differ */
    }
    while (i > 0 && base > lowest && found->extents[i - 1].last_index + 1 >= base) {
        const struct extent *extent = &found->extents[--i];
        if (extent->own_bytes > room) {
            break;
        }
        room -= extent->own_bytes;
        base = extent->first_index > lowest ? extent->first_index : lowest;
        *ret_term = extent->term;
    }
    return base;
}

int core_read(struct core *self, const struct replica_found *found, raft_index *ret_last)
{
    raft_term term;
    raft_index base = find_base(found, core_count_bytes(self), &term);
    const struct replica_hard *hard = &found->hard;
    struct reading reading = {self, 0};
    int error = 0;
    *ret_last = replica_found_last(found);
    raft_trail_reset(&self->trail, base, term, &hard->members, hard->members_at);
    error = replica_found_read(found, self->replica->set->journal, self->replica->group, base,
                               *ret_last, on_found, &reading);
    /* entries are missing because of damage: continue without them */
    if (self->trail.last < hard->commit) {
        raft_trail_reset(&self->trail, hard->commit, hard->commit_term, &hard->members,
                         hard->members_at);
        self->trail_bytes = 0;
        reading.error = 0;
        error = replica_found_read(found, self->replica->set->journal, self->replica->group,
                                   hard->commit, *ret_last, on_found, &reading);
    }
    error = reading.error != 0 ? reading.error : error;
    return error == ERR_CORRUPT ? 0 : error; /* the rest is suspect: see raft_boot */
}
