/* stop: see the header. Owns nothing. Must never let a replica lead under its new ID before all
 * entries that it was given are on the disk. */
#include "common/replica/stop.h"

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/replica/private.h"

void replica_pause(struct replica *self, bool is_paused)
{
    if (self->core != NULL) {
        self->core->is_paused = is_paused;
    }
}

void replica_stop(struct replica *self)
{
    struct core *core = self->core;
    if (core == NULL || core->is_stopped) {
        return;
    }
    core->is_stopped = true;
    core->leads = 0;
    core->leader = (struct raft_id){0, 0};
    core->will_lead = false;
    core_touch(core); /* ends its timer */
    self->set->handlers.follow(self->ud, core->leader);
}

static bool is_busy(const struct core *self)
{
    return self->raft == NULL || self->begin_wseq != 0 || self->write_left != 0 ||
           self->write_count != 0 || !list_is_empty(&self->copies);
}

struct replica_end replica_end(const struct replica *self)
{
    struct core *core = self->core;
    if (core == NULL) {
        return (struct replica_end){.index = self->last_index,
                                    .term = self->last_index != 0 ? self->term : 0,
                                    .is_busy = replica_in_flight(self) != 0};
    }
    struct replica_end end = {.index = self->commit_index,
                              .term = core->hard.commit_term,
                              .is_busy = is_busy(core) || core->is_copying,
                              .is_suspect = core->hard.suspect_last != 0};
    if (core->raft == NULL) {
        end.index = core->hard.commit;
        return end;
    }
    while (end.index < core->trail.last && raft_trail_at(&core->trail, end.index + 1)->place != 0) {
        end.index++;
    }
    end.term = raft_trail_reads.term_at(&core->trail, end.index);
    return end;
}

bool replica_entry(const struct replica *self, uint64_t index, struct journal_entry *ret_entry)
{
    const struct raft_trail_entry *own =
        self->core != NULL ? raft_trail_at(&self->core->trail, index) : NULL;
    if (own != NULL) {
        *ret_entry = core_entry(self->core, index, own);
    }
    return own != NULL;
}

/* The replica is not among its own members, so it never campaigns. */
static int seal_alone(struct replica *self, uint64_t term, struct raft_id id)
{
    struct core *core = core_new(self, (struct raft_id){id.node, 1});
    struct replica_hard *hard = &core->hard;
    core->is_stopped = true;
    hard->term = term;
    hard->commit = self->last_index;
    if (self->last_index != 0) {
        hard->commit_term = self->term;
        hard->members_at = self->last_index;
        (void) raft_members_put(&hard->members, id, RAFT_VOTER, 1); /* the list was empty */
    }
    int error = core_write_hard(core, &core->begin_wseq);
    if (error != 0) {
        mem_free(core);
        return error;
    }
    self->core = core;
    return 0;
}

int replica_seal(struct replica *self, uint64_t upto, uint64_t term, struct raft_id id)
{
    struct core *core = self->core;
    struct journal_entry entry;
    if (replica_end(self).is_busy) {
        return ERR_AGAIN;
    }
    if (core == NULL) {
        return seal_alone(self, term, id);
    }
    while (self->commit_index < upto && replica_entry(self, self->commit_index + 1, &entry)) {
        const struct raft_trail_entry *own = raft_trail_at(&core->trail, ++self->commit_index);
        self->set->handlers.apply(self->ud, &entry, own->place, own->place_bytes);
    }
    /* After damage, the state machine may have entries that the log lacks. */
    struct replica_hard base = {.commit = upto > self->commit_index ? upto : self->commit_index};
    base.commit_term = raft_trail_reads.term_at(&core->trail, self->commit_index);
    base.members_at = raft_trail_reads.members_at(&core->trail, self->commit_index, &base.members);
    if (self->commit_index < core->trail.last) {
        self->set->handlers.cut(self->ud, self->commit_index + 1);
    }
    core->hard.term = term > core->hard.term ? term : core->hard.term;
    core->hard.vote = (struct raft_id){0, 0};
    core->hard.suspect_last = 0;
    return core_restart(core, &base);
}

int replica_rename(struct replica *self, struct raft_id id)
{
    struct core *core = self->core;
    struct raft_id before = core->id;
    if (is_busy(core)) {
        return ERR_AGAIN;
    }
    core->hard.id = id;
    int error = core_restart(core, &core->copied);
    core->id = core->hard.id = error == 0 ? id : before;
    core->is_stopped = error != 0;
    core->is_paused = false;
    return error;
}
