/* core_room: members on full disks. Records need room on a majority. A follower whose disk is full
 * takes them as long as they fit into the files that it has; then it lags behind. It must still
 * answer its leader. Otherwise a leader with two such followers would step down, and nobody could
 * read or purge the stream. Owns the set of nodes whose disks are full. */
#include "common/replica/private.h"

#include "common/base/err.h"

enum {
    REPEAT_US = 1000000,
    /* Records wait for this long if a node that has room is missing: it may only be busy. */
    MISSING_US = 3000000,
};

/* The values of full_nodes. Only their addresses count. */
static char with_working_room, without_working_room;

void replica_set_note_full(struct replica_set *self, uint32_t node, bool is_full, bool takes_moves)
{
    /* the results say whether the node was in the set, which does not matter */
    if (is_full) {
        (void) hash64_put(self->full_nodes, node,
                          takes_moves ? &with_working_room : &without_working_room);
    } else {
        (void) hash64_remove(self->full_nodes, node);
    }
}

bool replica_set_knows_full_nodes(const struct replica_set *self)
{
    return hash64_count(self->full_nodes) != 0;
}

static bool is_full(const struct core *self, uint32_t node)
{
    const struct replica_set *set = self->replica->set;
    return node == self->id.node ? journal_is_full(set->journal)
                                 : hash64_get(set->full_nodes, node) != NULL;
}

static bool takes_move(const struct core *self, uint32_t node, uint64_t bytes)
{
    const struct replica_set *set = self->replica->set;
    return node == self->id.node ? journal_takes_move(set->journal, bytes)
                                 : hash64_get(set->full_nodes, node) != &without_working_room;
}

/* Has the majority lacked a node with room for a while? Waiting records are tried repeatedly. */
static bool has_missed_long(struct core *self)
{
    raft_time now = self->replica->set->now;
    if (self->missed_at == 0 || now > self->missed_at + MISSING_US) {
        self->misses_since = now;
    }
    self->missed_at = now;
    return now >= self->misses_since + MISSING_US;
}

int core_check_room(struct core *self, const struct journal_entry *entry)
{
    const struct replica_set *set = self->replica->set;
    bool is_own_full = journal_is_full(set->journal);
    if (!is_own_full && hash64_count(set->full_nodes) == 0) {
        return 0;
    }
    struct raft_members members;
    unsigned full = 0;
    unsigned usable = 0;
    unsigned moving = 0;
    uint64_t bytes = entry->payload.bytes.size;
    raft_members_read(self->raft, &members);
    for (unsigned i = 0; i < members.count; i++) {
        uint32_t node = members.member[i].id.node;
        bool is_up =
            node == self->id.node || set->sessions == NULL || raft_node_is_up(set->sessions, node);
        if ((members.member[i].set & RAFT_VOTER) != 0) {
            full += is_full(self, node);
            usable += !is_full(self, node) && is_up;
            moving += entry->is_move && is_up && takes_move(self, node, bytes);
        }
    }
    unsigned voters = raft_members_voters(&members);
    if (full != 0 && 2 * usable <= voters) {
        if (2 * moving > voters && takes_move(self, self->id.node, bytes)) {
            return 0;
        }
        return 2 * (voters - full) <= voters || has_missed_long(self) ? ERR_STORAGE_FULL
                                                                      : ERR_OVERLOADED;
    }
    self->missed_at = 0;
    return is_own_full ? ERR_OVERLOADED : 0;
}

void core_fit_message(const struct core *self, const struct core_message *decoded,
                      size_t message_bytes, struct raft_message *header)
{
    if (header->count == 0 || journal_has_room(self->replica->set->journal, message_bytes)) {
        return;
    }
    for (unsigned i = 0; i < header->count; i++) {
        if (journal_is_data(decoded->notes[i].kind, decoded->notes[i].count) &&
            header->index + 1 + i > self->trail.last) {
            /* Without entries, do not answer: the leader would send them again at once. */
            header->count = (uint16_t) i;
            header->flags = i == 0 ? RAFT_FLAG_SILENT : 0;
            return;
        }
    }
}

bool core_holds_back(struct core *self, const struct raft_message *message)
{
    const struct replica_set *set = self->replica->set;
    if (message->count == 0 || hash64_count(set->full_nodes) == 0 ||
        !is_full(self, message->to.node)) {
        return false;
    }
    if (message->to.node == self->offer.node && message->index == self->offer.index &&
        set->now < self->offer.at + REPEAT_US) {
        return true;
    }
    self->offer = (struct core_offer){message->to.node, message->index, set->now};
    return false;
}
