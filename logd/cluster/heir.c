/* heir: see the header. A vote cannot be taken back before the heir has stored it. So it must never
 * be given on an old answer: the heir's machine or disk may have stopped since then. */
#include "logd/cluster/heir.h"

#include "logd/stream/body.h"

bool heir_exists(const struct stream *stream)
{
    struct raft_members members;
    if (!stream_must_leave(stream)) {
        return false;
    }
    (void) replica_members(stream->replica, &members); /* they need not be committed */
    return members.count == 2;
}

static int set_role(struct replica *replica, uint8_t role)
{
    struct raft_members members;
    (void) replica_members(replica, &members); /* if they are not committed, it is refused */
    INVARIANT(members.count == 2);
    members.member[raft_id_equal(members.member[0].id, replica_id(replica))].set = role;
    return replica_set_members(replica, &members);
}

static bool all_have(const struct replica *replica, uint64_t index)
{
    struct raft_id id;
    uint64_t lacks;
    bool is_down;
    for (unsigned i = 0; replica_behind(replica, i, &id, &lacks, &is_down); i++) {
        if (replica_last_index(replica) - lacks < index) {
            return false;
        }
    }
    return true;
}

bool heir_give_vote(struct stream *stream)
{
    if (stream->heir_index == 0) { /* if this fails, it is tried again */
        (void) replica_propose(stream->replica, REPLICA_KIND_BLANK, 0, 0, 0, NULL,
                               &stream->heir_index);
        return false;
    }
    if (!all_have(stream->replica, stream->heir_index)) {
        return false;
    }
    stream->heir_index = 0;
    return set_role(stream->replica, RAFT_VOTER) == 0;
}

bool heir_take_vote(struct stream *stream)
{
    return heir_exists(stream) && set_role(stream->replica, RAFT_LEARNER) == 0;
}
