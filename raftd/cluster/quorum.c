/* quorum: see the header. Must never let a node vote with an old copy of its data directory: the
 * copy lacks later votes of this node, and entries that the other nodes count as stored here. The
 * witness finds such a copy. It then takes no part, but keeps its log, which may be the best that
 * is left, until the others have shown that they are a majority without it. */
#include "raftd/cluster/quorum.h"

#include "common/base/bytes.h"
#include "common/base/minmax.h"
#include "common/raft/message.h"
#include "common/run/log.h"
#include "common/wire/bus.pb-c.h"
#include "raftd/base/level.h"
#include "raftd/cluster/voters.h"
#include "raftd/cluster/contacts.h"
#include "raftd/cluster/feed.h"
#include "raftd/cluster/follower.h"
#include "raftd/cluster/generation.h"
#include "raftd/cluster/membership.h"
#include "raftd/base/raftd.h"

enum {
    QUORUM_LOOK_MS = 250,
    QUORUM_COPY_MS = 600000, /* a large catalogue on a slow link */
    /* a leader that lasts this long has a majority, because it would have stepped down */
    QUORUM_LASTS_US = 2000000,
};

struct quorum {
    struct raftd *raftd;
    struct loop *loop;
    struct catalog_log *log;
    struct leader *leader;
    struct wheel_timer due;  /* the next deadline of the log */
    struct wheel_timer look; /* when to check the members next */
    uint64_t due_us;
    struct voters_away away;
    quorum_copy_fn *take_copy;
    bool is_copying;
    struct feed *feed;
    struct follower *follower;
    struct contacts contacts;
    struct witness *witness;
    /* for an old copy: the term of the leader that it hears, and since when by that leader's
     * clock */
    raft_term heard_term;
    raft_time heard_since;
};

/* --- an old copy --- */

/* A log never outlives its incarnation, so that serves as the ID of the disk. */
static struct uuid quorum_disk(const struct quorum *self)
{
    struct uuid disk = {{0}};
    bytes_put_u32(disk.bytes, catalog_log_id(self->log).incarnation);
    return disk;
}

static struct witness *quorum_witness(const struct quorum *self)
{
    struct uuid disk = quorum_disk(self);
    witness_set_disk(self->witness, &disk);
    return self->witness;
}

enum witness_verdict quorum_old_copy(const struct quorum *self)
{
    bool is_alone = self == NULL || catalog_log_id(self->log).node == 0;
    return is_alone ? WITNESS_SOUND : witness_verdict(quorum_witness(self));
}

static uint64_t quorum_position(void *ud)
{
    const struct quorum *self = ud;
    return journal_written_upto(catalog_log_journal(self->log));
}

static void quorum_on_old(void *ud)
{
    struct quorum *self = ud;
    leader_set(self->leader, 0, false);
}

static void quorum_on_conflict(void *ud, uint32_t node)
{
    (void) node;
    struct quorum *self = ud;
    witness_condemn(self->witness, WITNESS_CONFLICT);
    quorum_on_old(self);
}

/* An old copy only listens for a leader that does without it. */
static void quorum_overhear(struct quorum *self, const struct raft_message *message)
{
    bool is_leader = message->type == RAFT_MESSAGE_APPEND || message->type == RAFT_MESSAGE_SNAPSHOT;
    if (!is_leader || message->sent == 0) {
        return;
    }
    if (message->term != self->heard_term) {
        self->heard_term = message->term;
        self->heard_since = message->sent;
    } else if (message->sent >= self->heard_since + QUORUM_LASTS_US) {
        log_info("the old copy of the catalogue is given up",
                 "leader=%" PRIu32 " action=\"this node starts again with the leader's\"",
                 message->from.node);
        self->heard_term = 0;
        generation_rejoin(raftd_generation(self->raftd), message->from.node);
    }
}

/* --- members --- */

static bool quorum_is_up(const struct quorum *self, uint32_t node)
{
    return node == catalog_log_id(self->log).node ||
           leader_link_to(raftd_bus(self->raftd), node) != NULL;
}

/* Is there another node that can be a member? */
static bool quorum_has_others(const struct quorum *self, const struct cluster_table *nodes)
{
    for (size_t i = 0; i < nodes->node_count; i++) {
        if (nodes->nodes[i].incarnation != 0 && nodes->nodes[i].node != raftd_node(self->raftd)) {
            return true;
        }
    }
    return false;
}

static bool quorum_is_drained(const struct quorum *self, uint32_t number)
{
    const struct cluster_node *node =
        cluster_table_find(catalog_nodes(raftd_catalog(self->raftd)), number);
    return node != NULL && node->drained != 0;
}

/* Ask one of these voters to lead; drained ones last, if at all. Returns false if none is up. */
static bool quorum_hand_over_to(struct quorum *self, const struct raft_members *members,
                                bool even_drained)
{
    bool is_possible = false;
    for (unsigned i = 0; i < (even_drained ? 2 : 1) * members->count; i++) {
        const struct raft_member *member =
            &members->member[i < members->count ? i : i - members->count];
        if ((member->set & RAFT_VOTER) != 0 && member->id.node != catalog_log_id(self->log).node &&
            quorum_is_up(self, member->id.node) &&
            quorum_is_drained(self, member->id.node) == (i >= members->count)) {
            is_possible = true;
            if (replica_transfer(catalog_log_replica(self->log), member->id) == 0) {
                break;
            }
        }
    }
    return is_possible;
}

bool quorum_hand_over(struct quorum *self)
{
    struct raft_members members;
    struct replica *replica = catalog_log_replica(self->log);
    (void) replica_members(replica, &members); /* no members: this replica is alone */
    return replica_leads(replica) && quorum_hand_over_to(self, &members, true);
}

/* A voter that follows also notes since when the other voters are down. Otherwise each election
 * would begin their time anew. */
static void quorum_time_voters(struct quorum *self, const struct cluster_table *nodes)
{
    if (!raftd_votes(self->raftd, raftd_node(self->raftd))) {
        self->away.count = 0;
        return;
    }
    for (size_t i = 0; i < nodes->node_count; i++) {
        uint32_t node = nodes->nodes[i].node;
        bool is_away = raftd_votes(self->raftd, node) && !quorum_is_up(self, node);
        /* only a leader needs the state */
        (void) voters_see(&self->away, node, !is_away, loop_now_ms(self->loop));
    }
}

static void quorum_look_at_members(struct quorum *self, const struct cluster_table *nodes)
{
    struct replica *replica = catalog_log_replica(self->log);
    struct raft_id own = catalog_log_id(self->log);
    struct raft_members now;
    struct raft_members target;
    if (own.node == 0) {
        uint32_t node = raftd_node(self->raftd);
        /* if this fails, it is tried again */
        if (quorum_has_others(self, nodes) && catalog_log_grow(self->log, node) == 0) {
            leader_set(self->leader, 0, false); /* requests wait until this node leads the group */
        }
        return;
    }
    if (!replica_leads(replica)) {
        quorum_time_voters(self, nodes);
        return;
    }
    leader_set(self->leader, 0, true); /* this is also needed after a failed hand-over */
    if (level_is_old(raftd_catalog(self->raftd)) || !replica_members(replica, &now)) {
        return;
    }
    const struct cluster_mode *mode = catalog_mode(raftd_catalog(self->raftd));
    enum voters_state states[CLUSTER_NODES_MAX];
    struct bits up = {0};
    bits_add(&up, own.node);
    contacts_linked(raftd_bus(self->raftd), &up);
    self->away.lost_after_ms = min_u64(cluster_repair_after_ms(&mode->settings), VOTERS_AWAY_MS);
    for (size_t i = 0; i < nodes->node_count; i++) {
        uint32_t node = nodes->nodes[i].node;
        states[i] = voters_see(&self->away, node, bits_has(&up, node), loop_now_ms(self->loop));
    }
    bits_release(&up);
    voters_give_up(nodes, self->away.lost_after_ms, states);
    voters_choose(nodes, &now, states, &target);
    const struct raft_member *member = raft_members_find(&target, own);
    if (quorum_is_drained(self, own.node)) {
        (void) quorum_hand_over_to(self, &now, false); /* if this fails, it is tried again */
    }
    if (member != NULL && (member->set & RAFT_VOTER) != 0) {
        /* changes the members by one step at a time */
        (void) replica_set_members(replica, &target);
    } else {
        (void) quorum_hand_over_to(self, &target, true); /* if this fails, it is tried again */
    }
}

static void quorum_on_look(struct wheel_timer *timer, void *ud)
{
    struct quorum *self = ud;
    const struct cluster_table *nodes = catalog_nodes(raftd_catalog(self->raftd));
    membership_announce(raftd_membership(self->raftd));
    follower_look(self->follower);
    contacts_look(&self->contacts, self->raftd, follower_voters(self->follower),
                  loop_now_ms(self->loop));
    if (nodes != NULL && quorum_old_copy(self) == WITNESS_SOUND) {
        quorum_look_at_members(self, nodes);
    }
    if (nodes != NULL || catalog_log_id(self->log).node != 0) {
        loop_timer_start(self->loop, timer, QUORUM_LOOK_MS);
    }
}

void quorum_look(struct quorum *self)
{
    loop_timer_start(self->loop, &self->look, 0);
}

bool quorum_can_spare(const struct quorum *self, uint32_t node)
{
    struct raft_members members;
    unsigned up = 0;
    (void) replica_members(catalog_log_replica(self->log), &members);
    for (unsigned i = 0; i < members.count; i++) {
        const struct raft_member *member = &members.member[i];
        up += (member->set & RAFT_VOTER) != 0 && member->id.node != node &&
              quorum_is_up(self, member->id.node);
    }
    return members.count == 0 || 2 * up > raft_members_voters(&members);
}

/* --- ordinary nodes --- */

bool quorum_reaches_out(const struct quorum *self)
{
    const struct catalog *catalog = raftd_catalog(self->raftd);
    const struct cluster_table *nodes = catalog_nodes(catalog);
    return nodes == NULL || !cluster_is_large(catalog_mode(catalog), nodes->node_count) ||
           raftd_leads(self->raftd) || self->contacts.searches ||
           (self->contacts.has_leader &&
            leader_link_to(raftd_bus(self->raftd), raftd_leader_node(self->raftd)) == NULL);
}

void quorum_feed(struct quorum *self, const struct bus_link *link,
                 const struct bus_message *message)
{
    feed_on_request(self->feed, link, message);
}

bool quorum_turn(struct quorum *self)
{
    follower_turn(self->follower);
    return follower_is_taking(self->follower);
}

/* --- time and messages --- */

static void quorum_on_due(struct wheel_timer *timer, void *ud)
{
    (void) timer;
    struct quorum *self = ud;
    self->due_us = 0;
    catalog_log_advance(self->log, loop_now_us(self->loop));
}

void quorum_wait(struct quorum *self)
{
    uint64_t due_us = catalog_log_deadline(self->log);
    uint64_t now_us = loop_now_us(self->loop);
    witness_turn(quorum_witness(self));
    feed_turn(self->feed);
    if (due_us != UINT64_MAX && due_us != self->due_us) {
        self->due_us = due_us;
        loop_timer_start(self->loop, &self->due,
                         due_us > now_us ? (due_us - now_us) / 1000 + 1 : 0);
    }
}

/* Two raftds have two sessions. Each asks and sends in the one that it has opened. So the copy of
 * the catalogue, which is an answer, never holds up messages of Raft. */
static struct bus_link *quorum_link(const struct quorum *self, uint32_t node)
{
    struct bus *bus = raftd_bus(self->raftd);
    struct bus_link *link = bus_peer_link(bus_connect_node(bus, node, "raftd-0"));
    return link != NULL ? link : leader_link_to(bus, node);
}

void quorum_send(struct quorum *self, uint32_t node, struct span message)
{
    struct bus_outgoing out = {.type = RAILGUN__BUS_TYPE__BUS_CATALOG_RAFT,
                               .subject = witness_position(quorum_witness(self)),
                               .meta = message};
    /* an earlier incarnation of this node may still be a member */
    if (quorum_old_copy(self) == WITNESS_SOUND && node != catalog_log_id(self->log).node) {
        (void) bus_event(quorum_link(self, node), &out); /* Raft sends again what is lost */
    }
}

void quorum_on_up(struct quorum *self, struct bus_link *link)
{
    witness_on_up(quorum_witness(self), link);
}

void quorum_on_down(struct quorum *self, const struct bus_link *link)
{
    witness_on_down(self->witness, link);
}

bool quorum_admits(struct quorum *self, const struct bus_link *link)
{
    return witness_admits(self->witness, link, 0);
}

void quorum_receive(struct quorum *self, struct bus_link *link, const struct bus_message *message)
{
    struct raft_message header;
    if (message->type == RAILGUN__BUS_TYPE__BUS_STARTS) {
        witness_receive(quorum_witness(self), link, message);
    } else if (!witness_admits(self->witness, link, message->subject) ||
               raft_message_decode(message->meta.data, message->meta.size, &header) != 0) {
        return;
    } else if (quorum_old_copy(self) == WITNESS_SOUND) {
        catalog_log_receive(self->log, loop_now_us(self->loop), message->meta);
        if ((header.type == RAFT_MESSAGE_APPEND || header.type == RAFT_MESSAGE_SNAPSHOT) &&
            raft_id_equal(header.to, catalog_log_id(self->log))) {
            follower_hear(self->follower);
        }
    } else {
        quorum_overhear(self, &header);
    }
}

/* --- the copy --- */

static void quorum_on_copy(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct quorum *self = ud;
    self->is_copying = false;
    if (outcome == BUS_OK && reply->status == 0 && !follower_is_taking(self->follower)) {
        self->take_copy(self->raftd, reply->meta);
    }
}

void quorum_catch_up(struct quorum *self)
{
    struct bus_outgoing out = {.type = RAILGUN__BUS_TYPE__BUS_CATALOG_COPY};
    const struct bus_link *leader = leader_link(self->leader);
    if (!self->is_copying && leader != NULL) {
        self->is_copying = bus_request(quorum_link(self, bus_link_node(leader)), &out,
                                       QUORUM_COPY_MS, quorum_on_copy, self, NULL) == 0;
    }
}

void quorum_give_copy(struct quorum *self, uint64_t ticket)
{
    LOCAL_BUF(copy);
    int error = catalog_log_copy(self->log, raftd_catalog(self->raftd), &copy);
    if (error == 0) {
        struct bus_outgoing out = {.type = RAILGUN__BUS_TYPE__BUS_CATALOG_COPY,
                                   .meta = buf_span(&copy)};
        error = bus_reply(raftd_bus(self->raftd), ticket, &out);
    }
    if (error != 0) {
        /* an error does not matter: the requester may have left */
        (void) bus_reply_error(raftd_bus(self->raftd), ticket, error, NULL);
    }
}

/* --- life --- */

static void on_end(void *ud)
{
    struct quorum *self = ud;
    witness_close(&self->witness);
}

struct quorum *quorum_new(struct owner *owner, struct raftd *raftd, struct loop *loop,
                          struct catalog_log *log, struct leader *leader, const char *data_dir,
                          quorum_copy_fn *take_copy)
{
    struct quorum *self = OWNER_NEW(owner, struct quorum);
    owner_on_end(owner, on_end, self);
    const struct witness_options options = {.loop = loop,
                                            .bus = raftd_bus(raftd),
                                            .data_dir = data_dir,
                                            .peer = "raftd-0",
                                            .position = quorum_position,
                                            .on_old = quorum_on_old,
                                            .on_conflict = quorum_on_conflict,
                                            .ud = self};
    self->raftd = raftd;
    self->loop = loop;
    self->log = log;
    self->leader = leader;
    self->take_copy = take_copy;
    struct uuid disk = quorum_disk(self);
    if (witness_open(&options, &disk, &self->witness) != 0) {
        return NULL;
    }
    if (quorum_old_copy(self) != WITNESS_SOUND) {
        log_warn("the catalogue of this node takes no part",
                 "dir=\"%s\" reason=\"it is an old copy, or has followed one\" remedy=\"none if "
                 "the other nodes have a majority; else adminctl cluster recover\"",
                 data_dir);
        quorum_on_old(self);
    }
    self->feed = feed_new(owner, raftd, loop);
    self->follower = follower_new(owner, raftd, loop, log, take_copy);
    owner_timer(owner, &self->due, quorum_on_due, self);
    owner_timer(owner, &self->look, quorum_on_look, self);
    quorum_look(self);
    return self;
}
