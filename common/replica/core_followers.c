/* core_followers: what a leader concludes from how its followers behave over time. Only for
 * reports and decisions of the owner: Raft does not depend on it. */
#include "common/replica/private.h"

enum { LOOK_US = 250000, STALL_US = 5000000 };

void core_watch_followers(struct core *self)
{
    raft_time now = self->replica->set->now;
    struct raft_progress progress;
    if (self->leads == 0 || self->raft == NULL || now < self->watched_at + LOOK_US) {
        return;
    }
    self->watched_at = now;
    for (unsigned i = 0; i < RAFT_MEMBERS_MAX && raft_progress_read(self->raft, i, &progress);
         i++) {
        struct core_lag *lag = &self->lags[i];
        if (progress.match >= self->replica->last_index) {
            lag->since = 0;
        } else if (lag->since == 0 || lag->match != progress.match ||
                   !raft_id_equal(lag->id, progress.member.id)) {
            *lag = (struct core_lag){progress.member.id, progress.match, now};
        }
    }
}

bool core_follower_is_stalled(const struct core *self, const struct raft_progress *progress)
{
    if (progress->match < self->led_from) {
        return true; /* else each change of the leader would hide it for a while */
    }
    for (unsigned i = 0; i < RAFT_MEMBERS_MAX; i++) {
        const struct core_lag *lag = &self->lags[i];
        if (lag->since != 0 && raft_id_equal(lag->id, progress->member.id)) {
            return lag->match == progress->match &&
                   lag->since + STALL_US <= self->replica->set->now;
        }
    }
    return false;
}

bool core_follower_answers(const struct core *self, const struct raft_progress *progress)
{
    const struct replica_set *set = self->replica->set;
    raft_time patience = 2 * (raft_time) set->config.election_timeout_us_max;
    if (progress->asleep || progress->contact + patience > set->now) {
        return true;
    }
    /* Just after a sleep the last contact is old, so the session with the node counts. */
    bool has_slept = self->is_asleep || self->woke_at + patience > set->now;
    return has_slept && progress->state == RAFT_REPLICATE && set->sessions != NULL &&
           raft_node_is_up(set->sessions, progress->member.id.node);
}
