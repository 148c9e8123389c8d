/* follower: see the header. Owns one open request, and the entries of its answer until they are on
 * disk. Must never let the catalogue go back: revoked users would return. */
#include "raftd/cluster/follower.h"

#include "common/base/err.h"
#include "common/base/minmax.h"
#include "common/base/rand.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/catalog.view.h"
#include "raftd/base/raftd.h"
#include "raftd/cluster/feed.h"
#include "raftd/cluster/generation.h"

enum {
    PAUSE_MS = 20,               /* before the next supernode is asked */
    ASK_MS = FEED_WAIT_MS + 400, /* less than the time that daemons have to get a change */
    COPY_MS = 60000,
    NODE_MAX = 1 << 26, /* as in the names of daemons */
    UNHEARD_MS = 1000,  /* a member asks after so long without a leader */
    LEADER_MS = 2000,   /* so long a leader is believed that no answer confirms */
    RETURN_MS = 30000,  /* then this node's own supernode is tried again */
};

struct follower {
    struct raftd *raftd;
    struct loop *loop;
    struct catalog_log *log;
    quorum_copy_fn *take_copy;
    struct wheel_timer timer;
    struct bits voters;
    uint64_t heard_ms;
    uint64_t leader_ms;   /* when an answer last named a leader */
    uint64_t led_from_ms; /* since when all answers have named one; 0: the last did not */
    unsigned skipped;     /* how many supernodes were left */
    uint64_t left_ms;
    uint32_t source; /* the node that is asked */
    bool is_asking;
    bool is_due; /* ask as soon as the log is ready */
    uint64_t asked_revision;
    uint64_t owed;
    uint64_t index;     /* of the last entry that the log has got */
    struct buf entries; /* a CatalogFollowOk; not empty while its entries are being written */
    struct view_list rest;
};

enum follower_choice follower_judge(const struct follower_standing *own,
                                    const struct follower_standing *other, uint64_t owed)
{
    if (other->revision == 0 || other->revision < own->revision ||
        (own->revision != 0 && other->generation != own->generation)) {
        return FOLLOWER_IGNORE;
    }
    return other->has_leader && other->revision >= owed ? FOLLOWER_STAY : FOLLOWER_LEAVE;
}

static uint64_t now_ms(const struct follower *self)
{
    return loop_now_ms(self->loop);
}

static uint64_t revision(const struct follower *self)
{
    return catalog_revision(raftd_catalog(self->raftd));
}

static bool is_sound(const struct follower *self)
{
    return quorum_old_copy(raftd_quorum(self->raftd)) == WITNESS_SOUND;
}

static bool has_left(const struct follower *self)
{
    return generation_awaited(raftd_generation(self->raftd)) != 0;
}

/* --- whom to ask --- */

const struct bits *follower_voters(struct follower *self)
{
    struct raft_members members;
    (void) replica_members(catalog_log_replica(self->log), &members); /* committed or not */
    if (members.count != 0 && !leader_is_followed(raftd_leader(self->raftd))) {
        bits_release(&self->voters);
        for (unsigned i = 0; i < members.count; i++) {
            if ((members.member[i].set & RAFT_VOTER) != 0) {
                bits_add(&self->voters, members.member[i].id.node);
            }
        }
    }
    return &self->voters;
}

/* Node numbers spread the nodes evenly over the supernodes. If none of these is reached, or none
 * knows a leader, any other node may know the present ones. An old copy stays with a node that
 * names a leader: ordinary nodes name none, so no leader would ever seem to last. */
static struct bus_link *choose(struct follower *self)
{
    const struct bus *bus = raftd_bus(self->raftd);
    const struct bits *voters = follower_voters(self);
    struct bus_link *links[RAFT_MEMBERS_MAX];
    unsigned count = 0;
    if (self->led_from_ms != 0 && leader_link_to(bus, self->source) != NULL) {
        return leader_link_to(bus, self->source);
    }
    for (int node = 0; (node = bits_next(voters, (unsigned) node + 1)) >= 0;) {
        struct bus_link *link = leader_link_to(bus, (uint32_t) node);
        if (link != NULL && count < RAFT_MEMBERS_MAX - 1) {
            links[count++] = link;
        }
    }
    if (count == 0 || now_ms(self) >= self->leader_ms + LEADER_MS) {
        struct bus_link *link;
        unsigned seen = 0;
        for (size_t at = 0; (link = bus_link_next(bus, &at)) != NULL;) {
            if (link_is_other_raftd(link) && !bits_has(voters, bus_link_node(link)) &&
                entropy_u64() % ++seen == 0) {
                links[count] = link;
            }
        }
        count += seen != 0;
    }
    return count != 0 ? links[(catalog_log_id(self->log).node + self->skipped) % count] : NULL;
}

static void leave(struct follower *self)
{
    self->skipped++;
    self->left_ms = now_ms(self);
    loop_timer_start(self->loop, &self->timer, PAUSE_MS);
}

/* --- answers --- */

static void on_copy(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct follower *self = ud;
    self->is_asking = false;
    if (outcome != BUS_OK || reply->status != 0 ||
        catalog_copy_revision(reply->meta) < revision(self)) {
        leave(self);
    } else if (is_sound(self) && !has_left(self)) {
        self->take_copy(self->raftd, reply->meta);
        self->is_due = revision(self) != self->asked_revision;
    }
}

static void take_voters(struct follower *self, struct view_list nodes)
{
    struct bits voters = {0};
    for (uint64_t node; view_next_number(&nodes, &node);) {
        if (node < NODE_MAX) {
            bits_add(&voters, (unsigned) node);
        }
    }
    if (voters.count != 0) {
        bits_release(&self->voters);
        self->voters = voters;
    }
}

/* An old copy keeps its log, which may be the best that is left, until a leader has lasted. */
static void rejoin(struct follower *self, uint32_t leader)
{
    self->led_from_ms = leader == 0 ? 0 : self->led_from_ms != 0 ? self->led_from_ms : now_ms(self);
    if (leader != 0 && now_ms(self) >= self->led_from_ms + LEADER_MS) {
        generation_rejoin(raftd_generation(self->raftd), leader);
    }
}

static void take(struct follower *self, const struct catalog_follow_ok_view *answer,
                 uint32_t leader)
{
    struct replica *replica = catalog_log_replica(self->log);
    struct bus_outgoing out = {.type = RAILGUN__BUS_TYPE__BUS_CATALOG_COPY};
    if (leader != 0 || !leader_is_followed(raftd_leader(self->raftd))) {
        self->leader_ms = leader != 0 ? now_ms(self) : 0;
        leader_follow(raftd_leader(self->raftd), leader, self->source);
    }
    take_voters(self, answer->voters);
    if (revision(self) != self->asked_revision) {
        return; /* Raft has brought entries meanwhile */
    }
    if (answer->needs_copy) {
        self->is_asking = bus_request(leader_link_to(raftd_bus(self->raftd), self->source), &out,
                                      COPY_MS, on_copy, self, NULL) == 0;
        self->is_due = false;
    } else if (answer->entries.count != 0 &&
               replica_copy_begin(replica, revision(self)) == self->index) {
        buf_append(&self->entries, answer->encoded);
        self->rest = catalog_follow_ok_view(buf_span(&self->entries)).entries;
    }
}

static void on_answer(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct follower *self = ud;
    bool is_answered = outcome == BUS_OK && reply->status == 0;
    struct catalog_follow_ok_view answer =
        catalog_follow_ok_view(is_answered ? reply->meta : (struct span){0});
    uint32_t leader = answer.leader;
    const struct follower_standing own = {.generation =
                                              catalog_mode(raftd_catalog(self->raftd))->generation,
                                          .revision = revision(self)};
    const struct follower_standing other = {answer.generation, answer.revision, leader != 0};
    enum follower_choice choice = follower_judge(&own, &other, self->owed);
    self->is_asking = false;
    if (answer.is_member || has_left(self) || replica_is_elected(catalog_log_replica(self->log))) {
        self->led_from_ms = 0;
        self->skipped++;
    } else if (!is_sound(self)) {
        rejoin(self, leader);
        self->skipped++;
    } else {
        self->is_due = choice == FOLLOWER_STAY;
        if (choice != FOLLOWER_STAY) {
            leave(self);
        }
        if (choice != FOLLOWER_IGNORE) {
            take(self, &answer, leader);
        }
    }
}

/* Pass the entries to the log. Returns 0 when all are applied, or ERR_AGAIN, or an error. */
static int write_entries(struct follower *self)
{
    struct replica *replica = catalog_log_replica(self->log);
    struct span item;
    int error = 0;
    for (struct view_list rest = self->rest; error == 0 && view_next_bytes(&rest, &item);) {
        struct catalog_entry_view given = catalog_entry_view(item);
        struct payload *payload = payload_copy(given.payload);
        if (payload == NULL) {
            return ERR_NO_MEMORY;
        }
        const struct journal_entry entry = {.type = JOURNAL_ENTRY,
                                            .kind = (uint8_t) given.kind,
                                            .group = CATALOG_LOG_GROUP,
                                            .term = given.term,
                                            .index = self->index + 1,
                                            .payload = {payload, payload_span(payload)}};
        error = replica_copy(replica, &entry);
        payload_unref(&payload);
        self->index += error == 0;
        self->rest = error == 0 ? rest : self->rest;
    }
    if (error == ERR_AGAIN) {
        return error;
    }
    self->rest = (struct view_list){0}; /* after an error, the others are asked for again */
    self->is_due = self->is_due && error == 0;
    return replica_copy_end(replica, true);
}

/* --- asking --- */

static bool must_ask(const struct follower *self)
{
    const struct replica *replica = catalog_log_replica(self->log);
    struct raft_members members;
    (void) replica_members(replica, &members); /* committed or not */
    return catalog_log_id(self->log).node != 0 && !replica_is_elected(replica) && !has_left(self) &&
           (now_ms(self) >= self->heard_ms + UNHEARD_MS ||
            raft_members_find(&members, catalog_log_id(self->log)) == NULL);
}

static void ask(struct follower *self)
{
    const struct replica *replica = catalog_log_replica(self->log);
    struct replica_hard last = {0};
    LOCAL_BUF(meta);
    self->index = min_u64(revision(self), replica_last_index(replica));
    if (self->index != 0 && replica_snapshot(replica, self->index, &last) != 0) {
        return; /* the log is being written */
    }
    self->is_due = false;
    struct bus_link *link = must_ask(self) ? choose(self) : NULL;
    if (link == NULL) {
        return;
    }
    self->source = bus_link_node(link);
    self->asked_revision = revision(self);
    self->owed = leader_revision(raftd_leader(self->raftd));
    VIEW_WRITE(&meta, catalog_follow, WITH(index, self->index), WITH(term, last.commit_term),
               WITH(incarnation, catalog_log_id(self->log).incarnation),
               WITH(leader, raftd_leader_node(self->raftd)));
    struct bus_outgoing out = {.type = RAILGUN__BUS_TYPE__BUS_CATALOG_FOLLOW,
                               .meta = buf_span(&meta)};
    self->is_asking = bus_request(link, &out, ASK_MS, on_answer, self, NULL) == 0;
    self->skipped += !self->is_asking;
}

void follower_turn(struct follower *self)
{
    if (follower_is_taking(self) && write_entries(self) == 0) {
        buf_release(&self->entries);
    }
    if (self->is_due && !self->is_asking && !follower_is_taking(self)) {
        ask(self);
    }
}

void follower_look(struct follower *self)
{
    struct leader *leader = raftd_leader(self->raftd);
    if (leader_is_followed(leader) && now_ms(self) >= self->leader_ms + LEADER_MS) {
        leader_follow(leader, 0, 0);
    }
    if (now_ms(self) >= self->left_ms + RETURN_MS && leader_is_followed(leader)) {
        self->skipped = 0;
    }
    self->is_due = true;
}

static void on_timer(struct wheel_timer *timer, void *ud)
{
    (void) timer;
    follower_look(ud);
}

void follower_hear(struct follower *self)
{
    struct leader *leader = raftd_leader(self->raftd);
    uint32_t node = replica_leader(catalog_log_replica(self->log)).node;
    self->heard_ms = now_ms(self);
    if (leader_is_followed(leader) && node != 0) {
        leader_set(leader, node, false);
    }
}

bool follower_is_taking(const struct follower *self)
{
    return self->entries.size != 0;
}

/* --- life --- */

static void on_end(void *ud)
{
    struct follower *self = ud;
    bits_release(&self->voters);
    buf_release(&self->entries);
}

struct follower *follower_new(struct owner *owner, struct raftd *raftd, struct loop *loop,
                              struct catalog_log *log, quorum_copy_fn *take_copy)
{
    struct follower *self = OWNER_NEW(owner, struct follower);
    owner_on_end(owner, on_end, self);
    *self = (struct follower){.raftd = raftd, .loop = loop, .log = log, .take_copy = take_copy};
    owner_timer(owner, &self->timer, on_timer, self);
    return self;
}
