/* voters: see the header. Only reads. */
#include "common/replica/voters.h"

#include "common/replica/private.h"

static bool is_caught_up(const struct replica *self, const struct raft_progress *progress)
{
    if (raft_id_equal(progress->member.id, self->core->id)) {
        return !self->core->is_copying && !self->core->must_load;
    }
    if (!replica_leads(self) || !core_follower_is_close(self->core, progress) ||
        core_follower_is_stalled(self->core, progress)) {
        return false;
    }
    return progress->match >= self->commit_index || core_follower_answers(self->core, progress);
}

void replica_voters_read(const struct replica *self, struct replica_voters *ret_voters)
{
    struct raft_progress progress;
    *ret_voters = (struct replica_voters){.is_learner = self->core != NULL};
    for (unsigned i = 0; self->core != NULL && self->core->raft != NULL &&
                         raft_progress_read(self->core->raft, i, &progress);
         i++) {
        if (progress.departing) {
            continue;
        }
        bool learns = (progress.member.set & RAFT_LEARNER) != 0;
        ret_voters->learned += learns ? progress.match : 0;
        if (raft_id_equal(progress.member.id, self->core->id)) {
            ret_voters->is_learner = learns;
        }
        if ((progress.member.set & (RAFT_VOTER | RAFT_OLD)) == 0 ||
            ret_voters->count == RAFT_MEMBERS_MAX) {
            continue;
        }
        ret_voters->is_changing |= (progress.member.set & RAFT_OLD) != 0;
        ret_voters->caught_up |= (uint32_t) is_caught_up(self, &progress) << ret_voters->count;
        ret_voters->nodes[ret_voters->count++] = progress.member.id.node;
    }
}

uint64_t replica_silent_us(const struct replica *self, unsigned i)
{
    struct raft_progress progress;
    bool is_known = raft_progress_read(self->core->raft, i, &progress) && !progress.asleep &&
                    progress.contact != 0 && progress.contact < self->set->now;
    if (!is_known) {
        return 0;
    }
    /* while the group slept, the session with the member's node was the sign of life */
    bool has_slept =
        progress.contact < self->core->woke_at && core_follower_answers(self->core, &progress);
    return self->set->now - (has_slept ? self->core->woke_at : progress.contact);
}
