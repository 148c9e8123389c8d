/* feed: see the header. Owns the requests that wait. Must never send an entry that it has not
 * applied, nor any while this node is an old copy or has left its generation. */
#include "raftd/cluster/feed.h"

#include "common/replica/stop.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/catalog.view.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "raftd/base/raftd.h"
#include "raftd/cluster/generation.h"
#include "raftd/cluster/quorum.h"
#include "raftd/cluster/voters.h"

enum { ANSWER_BYTES = 256 << 10 };

struct feed {
    struct raftd *raftd;
    struct loop *loop;
    struct list waiting; /* oldest first */
    struct wheel_timer timer;
    uint64_t revision; /* at the last turn */
    uint32_t leader;
};

struct waiter {
    struct list link;
    uint64_t ticket;
    uint64_t until_ms;
    struct raft_id id;
    uint64_t index;
    uint64_t term;
    uint32_t leader;
};

/* Does this raftd get its entries from the leader, or soon will? */
static bool is_member(const struct feed *self, const struct waiter *waiter)
{
    const struct catalog *catalog = raftd_catalog(self->raftd);
    const struct cluster_table *nodes = catalog_nodes(catalog);
    struct raft_members members;
    (void) replica_members(raftd_replica(self->raftd), &members); /* committed or not */
    return nodes == NULL || !voters_leave_others_out(nodes) ||
           raft_members_find(&members, waiter->id) != NULL;
}

/* Only a new node is told what this one has from hearsay. Otherwise two nodes could confirm a
 * former leader to each other for ever. */
static uint32_t leader_for(const struct feed *self, const struct waiter *waiter)
{
    return waiter->index != 0 && leader_is_followed(raftd_leader(self->raftd))
               ? 0
               : generation_leader(raftd_generation(self->raftd));
}

/* Returns false if the entries after the waiter's last one are not here. */
static bool put_entries(const struct feed *self, const struct waiter *waiter, struct buf *out)
{
    const struct replica *replica = raftd_replica(self->raftd);
    struct replica_hard last;
    struct journal_entry entry;
    uint64_t index = waiter->index;
    if (replica_snapshot(replica, index, &last) != 0 || last.commit_term != waiter->term) {
        return false;
    }
    while (index < catalog_revision(raftd_catalog(self->raftd)) && out->size < ANSWER_BYTES &&
           replica_entry(replica, index + 1, &entry)) {
        VIEW_WRITE(out, catalog_follow_ok,
                   WITH_MESSAGE(entries, catalog_entry, WITH(term, entry.term),
                                WITH(kind, entry.kind), WITH(payload, entry.payload.bytes)));
        index++;
    }
    return index != waiter->index;
}

static void answer(struct feed *self, struct waiter *waiter)
{
    const struct catalog *catalog = raftd_catalog(self->raftd);
    struct raft_members members;
    LOCAL_BUF(meta);
    (void) replica_members(raftd_replica(self->raftd), &members); /* committed or not */
    VIEW_WRITE(&meta, catalog_follow_ok, WITH(revision, catalog_revision(catalog)),
               WITH(generation, catalog_mode(catalog)->generation),
               WITH(leader, leader_for(self, waiter)));
    for (unsigned i = 0; i < members.count; i++) {
        if ((members.member[i].set & RAFT_VOTER) != 0) {
            pb_append_varint(&meta, CATALOG_FOLLOW_OK__VOTERS, members.member[i].id.node);
        }
    }
    if (quorum_old_copy(raftd_quorum(self->raftd)) != WITNESS_SOUND ||
        generation_awaited(raftd_generation(self->raftd)) != 0) {
        buf_reset(&meta); /* revision 0: the other node takes nothing */
    } else if (is_member(self, waiter)) {
        pb_append_varint(&meta, CATALOG_FOLLOW_OK__IS_MEMBER, 1);
    } else if (waiter->index < catalog_revision(catalog) && !put_entries(self, waiter, &meta)) {
        pb_append_varint(&meta, CATALOG_FOLLOW_OK__NEEDS_COPY, 1);
    }
    raftd_reply(self->raftd, waiter->ticket, RAILGUN__BUS_TYPE__BUS_CATALOG_FOLLOW,
                buf_span(&meta));
    list_remove(&waiter->link);
    mem_free(waiter);
}

static bool has_news(const struct feed *self, const struct waiter *waiter)
{
    uint64_t revision = catalog_revision(raftd_catalog(self->raftd));
    uint32_t leader = raftd_leader_node(self->raftd);
    return (waiter->index < revision ||
            (waiter->index == revision && leader != 0 && leader != waiter->leader)) &&
           !is_member(self, waiter);
}

static void on_timer(struct wheel_timer *timer, void *ud)
{
    struct feed *self = ud;
    LIST_EACH (struct waiter, waiter, &self->waiting, link) {
        if (waiter->until_ms > loop_now_ms(self->loop)) {
            wheel_add(loop_wheel(self->loop), timer, waiter->until_ms);
            return;
        }
        answer(self, waiter);
    }
}

void feed_turn(struct feed *self)
{
    uint64_t revision = catalog_revision(raftd_catalog(self->raftd));
    uint32_t leader = raftd_leader_node(self->raftd);
    if (revision == self->revision && leader == self->leader) {
        return;
    }
    self->revision = revision;
    self->leader = leader;
    LIST_EACH (struct waiter, waiter, &self->waiting, link) {
        if (has_news(self, waiter)) {
            answer(self, waiter);
        }
    }
}

void feed_on_request(struct feed *self, const struct bus_link *link,
                     const struct bus_message *message)
{
    struct waiter *waiter = MEM_NEW(struct waiter);
    struct catalog_follow_view follow = catalog_follow_view(message->meta);
    *waiter = (struct waiter){.ticket = message->ticket,
                              .until_ms = loop_now_ms(self->loop) + FEED_WAIT_MS,
                              .id = {bus_link_node(link), follow.incarnation},
                              .index = follow.index,
                              .term = follow.term,
                              .leader = follow.leader};
    list_push_back(&self->waiting, &waiter->link);
    if (has_news(self, waiter)) {
        answer(self, waiter);
    } else if (!wheel_timer_is_running(&self->timer)) {
        loop_timer_start(self->loop, &self->timer, FEED_WAIT_MS);
    }
}

static void on_end(void *ud)
{
    struct feed *self = ud;
    LIST_EACH (struct waiter, waiter, &self->waiting, link) {
        mem_free(waiter);
    }
}

struct feed *feed_new(struct owner *owner, struct raftd *raftd, struct loop *loop)
{
    struct feed *self = OWNER_NEW(owner, struct feed);
    owner_on_end(owner, on_end, self);
    self->raftd = raftd;
    self->loop = loop;
    list_init(&self->waiting);
    owner_timer(owner, &self->timer, on_timer, self);
    return self;
}
