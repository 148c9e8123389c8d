/* core_followers: what a leader concludes from how its followers behave over time. For Raft, the
 * most that follows is that messages are lost. */
#include "common/replica/private.h"

enum {
    LOOK_US = 250000,
    STALL_US = 5000000,
    BLOCKED_US = 15000000,
    REST_TIMEOUTS = 5,        /* election timeouts: it steps down, and the others elect a leader */
    REST_EVERY_US = 300000000 /* so a large entry gets across slow links in the end */
};

/* Followers may answer heartbeats and yet get no entries, for example if a link loses large
 * packets. They would follow this leader for ever, and elect it again because its log is longer. So
 * it falls silent for a while. Full disks are no reason: no other leader would do better. */
static void make_way_if_blocked(struct core *self)
{
    const struct replica *replica = self->replica;
    const struct replica_set *set = replica->set;
    struct core_lag *lag = &self->commit_lag;
    struct raft_members members;
    if (raft_state_of(self->raft) != RAFT_LEADER || replica->commit_index >= replica->last_index ||
        hash64_count(set->full_nodes) != 0) {
        lag->since = 0;
    } else if (lag->since == 0 || lag->match != replica->commit_index) {
        *lag = (struct core_lag){self->id, replica->commit_index, set->now};
    } else if (set->now >= lag->since + BLOCKED_US &&
               (self->rests_until == 0 || set->now >= self->rests_until + REST_EVERY_US)) {
        raft_members_read(self->raft, &members);
        if (raft_members_voters(&members) > 2) { /* else the others are no majority */
            self->rests_until =
                set->now + REST_TIMEOUTS * (raft_time) set->config.election_timeout_us_max;
        }
    }
}

void core_watch_followers(struct core *self)
{
    raft_time now = self->replica->set->now;
    struct raft_progress progress;
    if (self->raft == NULL || now < self->watched_at + LOOK_US) {
        return;
    }
    self->watched_at = now;
    make_way_if_blocked(self);
    if (self->leads == 0) {
        return;
    }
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
