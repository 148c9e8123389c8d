/* core_followers: what a leader concludes from how its followers behave over time. For Raft, the
 * most that follows is that messages are lost. */
#include "common/replica/private.h"

#include "common/base/minmax.h"

enum {
    LOOK_US = 250000,
    STALL_US = 5000000,
    MOMENT_US = 1000000,
    CLOSE_BYTES = 1 << 20, /* any link carries so much in a moment */
    ENTRY_BYTES = 64,      /* of an entry in a message, without its payload */
    BURST_FACTOR = 4,      /* what a follower lacks varies under a steady load */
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

/* The size of the committed entries after `match`. UINT64_MAX: more than `limit`, or they are no
 * longer in memory. */
static uint64_t missing_bytes(const struct core *self, raft_index match, uint64_t limit)
{
    uint64_t bytes = 0;
    for (raft_index index = match + 1; index <= self->replica->commit_index; index++) {
        const struct raft_trail_entry *entry = raft_trail_at(&self->trail, index);
        bytes += entry != NULL ? ENTRY_BYTES + (uint64_t) entry->bytes : 0;
        if (entry == NULL || bytes > limit) {
            return UINT64_MAX;
        }
    }
    return bytes;
}

/* Whenever the follower has reached its goal, it gets the present commit index as the next one. */
static void watch_pace(const struct core *self, const struct raft_progress *progress,
                       struct core_pace *pace)
{
    raft_time now = self->replica->set->now;
    bool is_known = raft_id_equal(pace->id, progress->member.id);
    if (is_known && progress->match < pace->goal) {
        return;
    }
    uint64_t proven = is_known && now <= pace->since + MOMENT_US
                          ? max_u64(pace->goal_bytes, pace->proven_bytes - pace->proven_bytes / 8)
                          : 0;
    uint64_t missing = missing_bytes(self, progress->match, UINT32_MAX);
    *pace = (struct core_pace){progress->member.id, self->replica->commit_index, now,
                               missing != UINT64_MAX ? missing : 0, proven};
}

bool core_follower_is_close(const struct core *self, const struct raft_progress *progress)
{
    uint64_t limit = CLOSE_BYTES;
    for (unsigned i = 0; i < RAFT_MEMBERS_MAX; i++) {
        const struct core_pace *pace = &self->paces[i];
        if (raft_id_equal(pace->id, progress->member.id) &&
            self->replica->set->now <= pace->since + MOMENT_US) {
            limit = max_u64(limit, BURST_FACTOR * pace->proven_bytes);
        }
    }
    return progress->state == RAFT_REPLICATE &&
           missing_bytes(self, progress->match, limit) != UINT64_MAX;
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
        watch_pace(self, &progress, &self->paces[i]);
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
