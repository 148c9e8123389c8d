/* regroup: see the header. Owns what the catalogue wants of the streams whose members are changing.
 * A replica may be added only after the catalogue has listed it, in the same term. Otherwise the
 * node of the replica would remove its data, although the replica may already vote. */
#include "logd/cluster/regroup.h"

#include "common/run/turns.h"
#include "common/wire/catalog.view.h"
#include "logd/cluster/handover.h"
#include "logd/cluster/replicas.h"
#include "logd/stream/body.h"

enum {
    STEP_MS = 20,
    TELL_MS = 20000,
    PAUSE_MS = 100,
    LEAVE_PAUSE_MS = 1000,
    BLOCKED_MS = 1000, /* see is_blocked */
};

struct change {
    struct regroup *regroup;
    uint64_t log_group;
    struct placed placed;
    uint64_t request;         /* in flight to the catalogue; 0: none */
    uint64_t next_ms;         /* no request before this time */
    struct raft_members adds; /* members that the catalogue must enter before they are added */
    raft_term adds_term;      /* the term in which the catalogue was asked; 0: not yet */
    uint64_t blocked_ms;      /* since when a voter seems to block its successor; 0: none does */
    bool is_entered;          /* the catalogue has entered them */
};

struct regroup {
    struct logd *logd;
    struct bus_peer *raftd;  /* NULL: none */
    struct hash64 *changes;  /* struct change by log group */
    struct hash64 *machines; /* by node: the name of its machine, if it has one */
    uint32_t reports;        /* number of reports since the start */
    struct wheel_timer timer;
};

/* --- telling the catalogue --- */

static void on_told(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct change *self = ud;
    self->request = 0;
    self->is_entered = outcome == BUS_OK && reply->status == 0;
    if (!self->is_entered) {
        self->adds_term = 0; /* ask again */
    }
}

/* Releases `meta`. */
static void send_request(struct change *self, struct buf *meta, uint64_t pause_ms)
{
    struct regroup *regroup = self->regroup;
    struct bus_outgoing out = {.type = RAILGUN__BUS_TYPE__BUS_CATALOG_REPLICAS,
                               .meta = buf_span(meta)};
    self->next_ms = loop_now_ms(regroup->logd->loop) + pause_ms;
    if (bus_request(bus_peer_link(regroup->raftd), &out, TELL_MS, on_told, self, &self->request) !=
        0) {
        self->request = 0;
        self->adds_term = 0;
    }
}

/* Report these members to the catalogue, in this field of CatalogReplicas. Does nothing if the
 * catalogue cannot be reached. A report has a higher number than all earlier ones of this leader,
 * and of earlier leaders. */
static void tell(struct change *self, uint32_t field, const struct raft_members *members,
                 raft_term term)
{
    struct regroup *regroup = self->regroup;
    LOCAL_BUF(meta);
    bool all_vote = true;
    pb_append_varint(&meta, CATALOG_REPLICAS__LOG_GROUP, self->log_group);
    pb_append_varint(&meta, CATALOG_REPLICAS__REPORT, term << 32 | ++regroup->reports);
    for (unsigned i = 0; i < members->count; i++) {
        const struct raft_member *member = &members->member[i];
        size_t replica = pb_begin(&meta, field);
        VIEW_WRITE(&meta, catalog_replica, WITH(node, member->id.node),
                   WITH(incarnation, member->id.incarnation));
        pb_end(&meta, replica);
        all_vote = all_vote && (member->set & RAFT_VOTER) != 0;
    }
    pb_append_varint(&meta, CATALOG_REPLICAS__ALL_VOTE, all_vote);
    send_request(self, &meta, PAUSE_MS);
}

/* Is this node's replica damaged, and can the others do without it? Its files stay until they have
 * removed it from the group (place_leave). Only then can the disk take a new one. */
static bool must_be_replaced(const struct stream *stream, const struct placed *placed)
{
    return stream != NULL && stream_is_damaged(stream) && stream->incarnation != 0 &&
           stream_leaving(stream) < STREAM_GIVEN_UP && placed->wanted.count > 2 &&
           raft_members_find(&placed->wanted, placed->own) != NULL;
}

static void ask_to_leave(struct change *self)
{
    const struct placed *placed = &self->placed;
    LOCAL_BUF(meta);
    pb_append_varint(&meta, CATALOG_REPLICAS__LOG_GROUP, self->log_group);
    for (unsigned i = 0; i < placed->wanted.count; i++) {
        pb_append_varint(&meta, CATALOG_REPLICAS__BEFORE, placed->order[i]);
        if (placed->order[i] != placed->own.node) {
            pb_append_varint(&meta, CATALOG_REPLICAS__NODES, placed->order[i]);
        }
    }
    send_request(self, &meta, LEAVE_PAUSE_MS);
}

/* --- one step --- */

/* Members of `a` that are not in `b`. */
static struct raft_members without(const struct raft_members *a, const struct raft_members *b)
{
    struct raft_members rest = *a;
    for (unsigned i = rest.count; i-- > 0;) {
        if (raft_members_find(b, rest.member[i].id) != NULL) {
            raft_members_remove(&rest, rest.member[i].id);
        }
    }
    return rest;
}

/* The members, without learners that are not wanted any more. */
static struct raft_members without_learners(const struct raft_members *now,
                                            const struct raft_members *wanted)
{
    struct raft_members rest = *now;
    for (unsigned i = rest.count; i-- > 0;) {
        if ((rest.member[i].set & RAFT_LEARNER) != 0 &&
            raft_members_find(wanted, rest.member[i].id) == NULL) {
            raft_members_remove(&rest, rest.member[i].id);
        }
    }
    return rest;
}

/* The wanted replicas to add now. If they do not all fit beside the others, the rest follows when
 * some of those have left. */
static struct raft_members next_to_add(const struct placed *placed, const struct raft_members *now)
{
    struct raft_members missing = without(&placed->wanted, now);
    struct raft_members unlisted = without(&missing, &placed->members);
    while (unlisted.count != 0 && placed->members.count + unlisted.count > STREAM_MEMBERS_MAX) {
        raft_members_remove(&missing, unlisted.member[--unlisted.count].id);
    }
    return missing;
}

/* Does the catalogue name replicas that have left the group? */
static bool has_left(const struct placed *placed, const struct raft_members *now)
{
    struct raft_members rest = without(&placed->members, now);
    return without(&rest, &placed->wanted).count != 0;
}

static bool votes(const struct raft_member *member)
{
    return (member->set & RAFT_VOTER) != 0;
}

/* Is a majority of the voters caught up? Otherwise the group would stop with them. */
static bool can_go_on(const struct replica *replica, const struct raft_members *members)
{
    unsigned ready = 0;
    for (unsigned i = 0; i < members->count; i++) {
        const struct raft_member *member = &members->member[i];
        ready += votes(member) && (raft_id_equal(member->id, replica_id(replica)) ||
                                   replica_keeps_up(replica, member->id));
    }
    return 2 * ready > raft_members_voters(members);
}

/* Does this node have a learner that does not answer? A disk has one replica of a stream at a time.
 * So on an old copy of a disk, the new replica begins only after the old one has left. */
static bool is_blocked(const struct replica *replica, const struct raft_members *now, uint32_t node)
{
    struct raft_id id;
    uint64_t entries;
    bool is_down;
    for (unsigned i = 0; replica_behind(replica, i, &id, &entries, &is_down); i++) {
        const struct raft_member *member = raft_members_find(now, id);
        if (id.node == node && is_down && member != NULL && !votes(member)) {
            return true;
        }
    }
    return false;
}

/* The next voter to remove, never the leader; none: no voter may leave now. A voter leaves after
 * its successor votes, unless it blocks its successor. Those that lag leave first. */
static struct raft_id next_to_leave(struct change *self, const struct replica *replica,
                                    const struct raft_members *now)
{
    const struct raft_members *wanted = &self->placed.wanted;
    struct raft_members unwanted = without(now, wanted);
    struct raft_id chosen = {0, 0};
    uint64_t now_ms = loop_now_ms(self->regroup->logd->loop);
    bool has_too_many = raft_members_voters(now) > wanted->count;
    bool has_blocked = false;
    for (unsigned i = 0; i < unwanted.count; i++) {
        struct raft_id id = unwanted.member[i].id;
        struct raft_members rest = *now;
        bool blocks = is_blocked(replica, now, id.node);
        bool has_waited = self->blocked_ms != 0 && now_ms >= self->blocked_ms + BLOCKED_MS;
        has_blocked = has_blocked || blocks;
        raft_members_remove(&rest, id);
        if (!raft_id_equal(id, replica_id(replica)) && (has_too_many || (blocks && has_waited)) &&
            can_go_on(replica, &rest) &&
            (raft_id_is_none(chosen) || !replica_keeps_up(replica, id))) {
            chosen = id;
        }
    }
    self->blocked_ms = !has_blocked ? 0 : self->blocked_ms != 0 ? self->blocked_ms : now_ms;
    return chosen;
}

static bool share_machine(const struct regroup *self, struct raft_id a, struct raft_id b)
{
    const char *one = hash64_get(self->machines, a.node);
    const char *other = hash64_get(self->machines, b.node);
    return one != NULL && other != NULL && strcmp(one, other) == 0;
}

/* The voter that must leave in the same step in which this learner begins to vote; or none. With
 * both as voters, the loss of one machine could take the majority. It is the one on the learner's
 * machine, or else one that does not answer: beside such a voter, the loss of the learner would. */
static struct raft_id predecessor(const struct change *self, const struct replica *replica,
                                  const struct raft_members *now, struct raft_id learner)
{
    struct raft_members unwanted = without(now, &self->placed.wanted);
    struct raft_id silent = {0, 0};
    for (unsigned i = 0; i < unwanted.count; i++) {
        struct raft_id id = unwanted.member[i].id;
        if (share_machine(self->regroup, id, learner)) {
            return id;
        }
        if (!raft_id_equal(id, replica_id(replica)) && !replica_keeps_up(replica, id)) {
            silent = id;
        }
    }
    return silent;
}

/* Beside a single voter, all begin to vote together: two voters would need each other. A learner on
 * the voter's machine waits for the others. If there are none, it votes at once. */
static void promote_all(const struct regroup *self, struct replica *replica,
                        const struct raft_members *now)
{
    struct raft_members all = *now;
    struct raft_members apart = *now;
    for (unsigned i = 0; i < now->count; i++) {
        all.member[i].set = RAFT_VOTER;
        if (!share_machine(self, now->member[i].id, replica_id(replica))) {
            apart.member[i].set = RAFT_VOTER;
        }
    }
    /* refused until all have the records */
    (void) replica_set_members(replica, raft_members_voters(&apart) > 1 ? &apart : &all);
}

/* Let one learner vote that has copied the records. Returns true if only the leader's own successor
 * is ready: then another voter must lead first. */
static bool promote(const struct change *self, struct replica *replica,
                    const struct raft_members *now)
{
    bool succeeds_leader = false;
    bool has_tried = false;
    if (raft_members_voters(now) == 1) {
        promote_all(self->regroup, replica, now);
        return false;
    }
    for (unsigned i = 0; i < now->count; i++) {
        if (votes(&now->member[i]) || !replica_keeps_up(replica, now->member[i].id)) {
            continue;
        }
        struct raft_id leaves = predecessor(self, replica, now, now->member[i].id);
        struct raft_members next = *now;
        next.member[i].set = RAFT_VOTER;
        raft_members_remove(&next, leaves);
        if (raft_id_equal(leaves, replica_id(replica))) {
            succeeds_leader = true;
        } else if (can_go_on(replica, &next)) {
            has_tried = true;
            if (replica_set_members(replica, &next) == 0) {
                break;
            }
        }
    }
    return succeeds_leader && !has_tried;
}

/* Take one step, which adds, removes or swaps one voter. A refused step is tried again. If the
 * leader itself must leave the group, it does so last, and first hands over the leadership. So
 * consumers get nothing twice. */
static void set_members(struct change *self, struct stream *stream, const struct raft_members *now)
{
    const struct raft_members *wanted = &self->placed.wanted;
    struct replica *replica = stream->replica;
    struct raft_members missing = next_to_add(&self->placed, now);
    struct raft_members next = *now;
    struct raft_id leaves = next_to_leave(self, replica, now);
    for (unsigned i = 0; i < missing.count; i++) {
        /* there is room: the catalogue lists fewer members than a group can have */
        (void) raft_members_put(&next, missing.member[i].id, RAFT_LEARNER, 1);
    }
    if (missing.count == 0 && !raft_id_is_none(leaves)) {
        raft_members_remove(&next, leaves);
    }
    bool all_vote = raft_members_voters(&next) == next.count;
    bool is_last_to_leave =
        now->count == wanted->count + 1 && raft_members_find(wanted, replica_id(replica)) == NULL;
    /* A recovered catalogue may put the leader's successor on the leader's own disk. */
    bool blocks = is_last_to_leave && is_blocked(replica, now, replica_id(replica).node) &&
                  raft_members_voters(now) + 1 == now->count;
    bool has_heir = is_last_to_leave && wanted->count == 1; /* see heir.h */
    bool must_leave = false;
    if (next.count != now->count) {
        (void) replica_set_members(replica, &next);
    } else if (!all_vote && !blocks && !has_heir) {
        must_leave = promote(self, replica, now);
    } else {
        must_leave = is_last_to_leave;
    }
    stream_mark_must_leave(stream, must_leave);
    if (must_leave) {
        handover_look(stream->logd->handover);
    }
}

static void change_members(struct change *self, struct stream *stream)
{
    const struct placed *placed = &self->placed;
    const struct replica *replica = stream->replica;
    struct raft_members now;
    if (raft_members_find(&placed->wanted, replica_id(replica)) != NULL) {
        stream_mark_must_leave(stream, false); /* or a vote that is reported could be taken back */
    }
    if (!replica_members(replica, &now) || raft_members_is_joint(&now)) {
        return; /* a step is under way */
    }
    struct raft_members missing = next_to_add(placed, &now);
    struct raft_members useful = without_learners(&now, &placed->wanted);
    raft_term term = replica_term(replica);
    if (useful.count != now.count) { /* the catalogue lists only a limited number of members */
        (void) replica_set_members(stream->replica, &useful); /* if it fails, it is tried again */
        return;
    }
    /* First report the members that have left: the catalogue lists only a limited number. */
    if (has_left(placed, &now) || placed_lacks(placed, &now) ||
        (raft_members_equal(&now, &placed->wanted) && !placed->is_settled)) {
        /* After this report, the catalogue may forget members that are to be added. Setting
         * adds_term to 0 reports them again. */
        self->adds_term = 0;
        tell(self, CATALOG_REPLICAS__MEMBERS, &now, term);
        return;
    }
    if (missing.count == 0) {
        self->adds_term = 0;
    } else if (self->adds_term != term || without(&missing, &self->adds).count != 0) {
        self->adds = missing;
        self->adds_term = term;
        self->is_entered = false;
        tell(self, CATALOG_REPLICAS__ADDS, &missing, term);
        return;
    } else if (!self->is_entered) {
        return;
    }
    set_members(self, stream, &now);
}

/* Returns false if there is nothing more to do. */
static bool step(struct change *self)
{
    struct logd *logd = self->regroup->logd;
    struct stream *stream = streams_find(logd, self->log_group);
    const struct placed *placed = &self->placed;
    if (stream != NULL && (stream_is_ending(stream) || stream_is_removed(stream))) {
        return false;
    }
    if (must_be_replaced(stream, placed)) {
        if (self->request == 0 && loop_now_ms(logd->loop) >= self->next_ms &&
            self->regroup->raftd != NULL && logd->bus != NULL) {
            ask_to_leave(self);
        }
        return true;
    }
    if (placed->is_settled && self->request == 0) {
        log_info("all replicas of a stream are complete", "log_group=%" PRIu64 " replicas=%u",
                 self->log_group, placed->wanted.count);
        if (stream != NULL) {
            stream_mark_must_leave(stream, false);
        }
        handover_look(logd->handover); /* perhaps a new replica should lead */
        return false;
    }
    if (stream == NULL || stream->replica == NULL || !stream_leads(stream) || self->request != 0 ||
        loop_now_ms(logd->loop) < self->next_ms || logd->draining || logd->failed ||
        self->regroup->raftd == NULL || !stream_is_open(stream)) {
        return true;
    }
    if (replica_is_member(stream->replica)) {
        if (replica_leads(stream->replica)) {
            change_members(self, stream);
        }
    } else if (!raft_id_is_none(placed->own) &&
               replica_grow(stream->replica, placed->own) == 0) { /* else it is tried again */
        log_info("a stream gets more replicas", "log_group=%" PRIu64 " replicas=%u",
                 self->log_group, placed->wanted.count);
    }
    return true;
}

static void change_end(struct change *self)
{
    logd_cancel_request(self->regroup->logd, &self->request);
    (void) hash64_remove(self->regroup->changes, self->log_group); /* it is in the table */
    mem_free(self);
}

static void on_timer(struct wheel_timer *timer, void *ud)
{
    TURN_JOB("moving replicas");
    struct regroup *self = ud;
    HASH64_EACH (struct change, change, self->changes) {
        if (!step(change)) {
            change_end(change);
        }
    }
    if (hash64_count(self->changes) != 0) {
        loop_timer_start(self->logd->loop, timer, STEP_MS);
    }
}

void regroup_take(struct regroup *self, uint64_t log_group, const struct placed *placed)
{
    struct change *change = hash64_get(self->changes, log_group);
    if (change == NULL) {
        if (placed->is_settled && !must_be_replaced(streams_find(self->logd, log_group), placed)) {
            return;
        }
        change = MEM_NEW(struct change);
        change->regroup = self;
        change->log_group = log_group;
        (void) hash64_put(self->changes, log_group, change); /* it was not in the table */
    }
    change->placed = *placed;
    loop_timer_ensure(self->logd->loop, &self->timer, 0);
}

static void forget_machines(struct regroup *self)
{
    HASH64_EACH (char, name, self->machines) {
        mem_free(name);
    }
    hash64_destroy(&self->machines);
}

void regroup_take_nodes(struct regroup *self, struct span nodes)
{
    forget_machines(self);
    self->machines = hash64_new();
    VIEW_EACH (cluster_node, node, cluster_table_view(nodes).nodes) {
        if (node.machine.size != 0 && hash64_get(self->machines, node.node) == NULL) {
            char *name = mem_text(node.machine.data, node.machine.size);
            (void) hash64_put(self->machines, node.node, name); /* it was not in the table */
        }
    }
}

/* --- life --- */

static void regroup_on_end(void *ud)
{
    struct regroup *self = ud;
    struct change *change;
    size_t cursor = 0;
    while ((change = hash64_next(self->changes, &cursor)) != NULL) {
        change_end(change);
        cursor = 0; /* the table has changed */
    }
    forget_machines(self);
}

struct regroup *regroup_new(struct logd *logd)
{
    struct regroup *self = OWNER_NEW(logd->owner, struct regroup);
    self->logd = logd;
    self->changes = owner_hash64(logd->owner, NULL);
    self->machines = hash64_new();
    if (logd->bus != NULL && logd->options.catalog != NULL) {
        self->raftd = bus_connect(logd->bus, logd->options.catalog);
    }
    owner_timer(logd->owner, &self->timer, on_timer, self);
    owner_on_end(logd->owner, regroup_on_end, self);
    return self;
}
