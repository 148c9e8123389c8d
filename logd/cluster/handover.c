/* handover: see the header. The leader stops delivering, and waits until its consumers have
 * acknowledged what they hold. Then Raft transfers the leadership. Owns the set of drained
 * nodes. Must not stop deliveries while the next leader lags behind. */
#include "logd/cluster/handover.h"

#include "common/run/turns.h"
#include "common/wire/catalog.view.h"
#include "logd/cluster/fitness.h"
#include "logd/cluster/heir.h"
#include "logd/consumers/groups.h"
#include "logd/stream/body.h"

enum {
    BUSY_MS = 10, /* between two steps, plus 1 ms for each BUSY_STREAMS streams */
    BUSY_STREAMS = 100,
    SOON_MS = 100,
    IDLE_MS = 1000,
    /* How many streams begin to hand over in one turn: each one means an election. */
    DRAINS_MAX = 50,
    RETURNS_MAX = 5,
    /* How long to wait for acknowledgements. After that, a drained or ending node redelivers the
     * rest through the new leader. A stream that was to return to another node stays here. */
    ACKS_DRAIN_MS = 30000,
    ACKS_LEAVE_MS = 5000,
    ACKS_RETURN_MS = 1000,
    ACKS_PROBLEM_MS = 100, /* publishers are waiting */
    /* How long a drained node then tries to transfer the leadership. If that fails, the stream
     * stays here and delivers messages. */
    TRANSFER_MS = 5000,
    DRAIN_AGAIN_MS = 10000,   /* when a drained node tries again */
    RETURN_AGAIN_MS = 600000, /* when a stream that stayed here may try again to return */
    /* When this logd ends: how long to wait for the number of streams that it leads to fall below
     * its lowest value, if none can be handed over, and else. */
    LEAVE_ALONE_MS = 1000,
    LEAVE_MS = 8000,
};

/* What speaks against a node as the leader: bits, of which a higher one is worse. */
enum {
    AGAINST_RESTS = 1, /* it gets no stream, but gives its own up only while the disk lags */
    AGAINST_DRAINED = 2,
    AGAINST_PROBLEM = 4, /* times its problems (fitness.h) */
    AGAINST_ENDING = 1 << 16,
};

struct handover {
    struct logd *logd;
    struct hash64 *drained;   /* a set of nodes */
    struct wheel_timer timer; /* runs while a stream should have another leader */
    uint64_t leaves_since_ms; /* when this logd began to shut down; 0: it has not */
    unsigned fewest;          /* since then: the lowest number of streams that it led */
    uint64_t fewest_since_ms;
    bool has_left;
    /* in this turn: */
    bool is_waiting; /* a stream should have another leader, which cannot lead yet */
    unsigned starts;
};

/* --- who should lead --- */

static unsigned against(const struct handover *self, uint32_t node, unsigned problems, bool rests)
{
    return problems * AGAINST_PROBLEM | (rests ? AGAINST_RESTS : 0) |
           (hash64_get(self->drained, node) != NULL ? AGAINST_DRAINED : 0);
}

static bool steps_down(const struct stream *stream)
{
    return stream->ended_term != 0 && stream->ended_term == replica_term(stream->replica);
}

static unsigned against_own(const struct handover *self, const struct stream *stream)
{
    return against(self, replica_id(stream->replica).node, fitness_problems(self->logd->fitness),
                   fitness_lags(self->logd->fitness)) |
           (stream_must_leave(stream) || steps_down(stream) ? AGAINST_DRAINED : 0) |
           (self->leaves_since_ms != 0 ? AGAINST_ENDING : 0);
}

static unsigned against_other(const struct handover *self, uint32_t node)
{
    const struct fitness *fitness = self->logd->fitness;
    return against(self, node, fitness_problems_of(fitness, node), fitness_rests_of(fitness, node));
}

uint32_t handover_first_node(void *group_ud)
{
    const struct stream *stream = group_ud;
    return stream->first_node;
}

/* The members in the order in which they should lead. */
static const struct raft_member *in_order(struct stream *stream, const struct raft_members *members,
                                          unsigned i)
{
    uint64_t first = stream->log_group;
    for (unsigned at = 0; at < members->count; at++) {
        if (members->member[at].id.node == stream->first_node) {
            /* The others follow in an order that differs between streams, so that they share the
             * streams of a drained node. */
            unsigned others = members->count - 1;
            unsigned after = i == 0 ? 0 : 1 + (unsigned) ((first + i) % others);
            return &members->member[(at + after) % members->count];
        }
    }
    return &members->member[(first + i) % members->count];
}

/* This replica should not lead. Choose the one with the least against it, if that is less than
 * against this one. So a stream never goes back and forth between nodes with problems. */
static struct raft_id choose_better(struct handover *self, struct stream *stream,
                                    const struct raft_members *members, unsigned least)
{
    struct raft_id own = replica_id(stream->replica);
    struct raft_id best = own;
    for (unsigned i = 0; i < members->count; i++) {
        const struct raft_member *member = in_order(stream, members, i);
        unsigned other = against_other(self, member->id.node);
        bool may_lead = (member->set & RAFT_VOTER) != 0 || heir_exists(stream);
        if (may_lead && !raft_id_equal(member->id, own) && other < least &&
            replica_keeps_up(stream->replica, member->id)) {
            best = member->id;
            least = other;
        }
    }
    self->is_waiting = self->is_waiting || raft_id_equal(best, own);
    return best;
}

/* Has this node been well for long enough that the stream returns to it? It does not return soon
 * after it came from there: that node may be shutting down. */
static bool is_back(const struct handover *self, const struct stream *stream, uint32_t node)
{
    uint64_t well_ms = fitness_well_since_ms(self->logd->fitness, node);
    uint64_t since_ms = well_ms > stream->leads_since_ms ? well_ms : stream->leads_since_ms;
    return well_ms != 0 &&
           loop_now_ms(self->logd->loop) >= since_ms + self->logd->options.return_ms;
}

/* The member that should lead the stream now. If this one may, that is the first one in the
 * stream's order that has nothing against it. */
static struct raft_id choose(struct handover *self, struct stream *stream, unsigned least)
{
    struct raft_members members;
    struct raft_id own = replica_id(stream->replica);
    (void) replica_members(stream->replica, &members); /* they need not be committed */
    if (least != 0) {
        return choose_better(self, stream, &members, least);
    }
    for (unsigned i = 0; i < members.count; i++) {
        const struct raft_member *member = in_order(stream, &members, i);
        if ((member->set & RAFT_VOTER) == 0) {
            continue;
        }
        if (raft_id_equal(member->id, own)) {
            return own;
        }
        if (against_other(self, member->id.node) != 0) {
            continue;
        }
        if (replica_keeps_up(stream->replica, member->id) &&
            is_back(self, stream, member->id.node)) {
            return member->id;
        }
        break; /* wait until this member can lead */
    }
    self->is_waiting = true;
    return own;
}

/* --- handing over --- */

static void stay(struct stream *stream)
{
    stream->ends_since_ms = 0;
    if (stream->groups != NULL) {
        groups_unsettle(stream->groups);
    }
}

/* Take the next step. Returns false if the stream stays here. */
static bool step(struct handover *self, struct stream *stream)
{
    uint64_t now_ms = loop_now_ms(self->logd->loop);
    if (replica_is_transferring(stream->replica)) {
        return true; /* deliver nothing until the transfer has ended */
    }
    if (heir_take_vote(stream) && stream->ends_since_ms != 0) { /* the transfer has failed */
        stream->stays_until_ms = now_ms + DRAIN_AGAIN_MS;
    }
    unsigned least = against_own(self, stream);
    struct raft_id own = replica_id(stream->replica);
    struct raft_id next = choose(self, stream, least);
    bool is_leaving = self->leaves_since_ms != 0;
    bool has_problem = fitness_problems(self->logd->fitness) != 0;
    /* An urgent hand-over never pauses. With an heir it must: each attempt needs both nodes. */
    bool is_urgent = (is_leaving || has_problem) && !heir_exists(stream);
    bool must_end = least != 0;
    uint64_t acks_ms = has_problem                       ? ACKS_PROBLEM_MS
                       : is_leaving                      ? ACKS_LEAVE_MS
                       : must_end && !steps_down(stream) ? ACKS_DRAIN_MS
                                                         : ACKS_RETURN_MS;
    if (raft_id_equal(next, own) || (!is_urgent && now_ms < stream->stays_until_ms)) {
        self->is_waiting = self->is_waiting || !raft_id_equal(next, own);
        stay(stream);
        return false;
    }
    if (stream->ends_since_ms == 0) {
        if (++self->starts > (must_end ? DRAINS_MAX : RETURNS_MAX)) {
            return true;
        }
        stream->ends_since_ms = now_ms;
        stream->heir_index = 0;
    }
    uint64_t waited_ms = now_ms - stream->ends_since_ms;
    if (!is_urgent && waited_ms >= acks_ms + (must_end ? TRANSFER_MS : 0)) {
        stream->stays_until_ms = now_ms + (must_end ? DRAIN_AGAIN_MS : RETURN_AGAIN_MS);
        self->is_waiting = true;
        stay(stream);
        return false;
    }
    if (stream->groups != NULL && !groups_settle(stream->groups) && waited_ms < acks_ms) {
        stream->heir_index = 0;
    } else if (!heir_exists(stream) || heir_give_vote(stream)) {
        (void) replica_transfer(stream->replica, next); /* if it fails, it is tried again */
    }
    return true;
}

static void on_timer(struct wheel_timer *timer, void *ud)
{
    TURN_JOB("handing streams over");
    struct handover *self = ud;
    struct logd *logd = self->logd;
    unsigned leads = 0;
    bool is_busy = false;
    bool has_problem = fitness_problems(logd->fitness) != 0;
    self->is_waiting = false;
    self->starts = 0;
    STREAM_EACH_WHILE (logd, stream, !logd->failed) {
        if (stream->replica != NULL && replica_is_member(stream->replica) && stream_leads(stream)) {
            leads++;
            is_busy = step(self, stream) || is_busy;
        } else if (stream->replica != NULL && has_problem && replica_is_elected(stream->replica)) {
            /* it would lead only after a sync, which may take very long */
            (void) replica_transfer(stream->replica, /* if this fails, it is tried again */
                                    choose(self, stream, against_own(self, stream)));
        }
    }
    if (self->leaves_since_ms != 0) {
        uint64_t now_ms = loop_now_ms(logd->loop);
        if (leads < self->fewest) {
            self->fewest = leads;
            self->fewest_since_ms = now_ms;
        }
        self->has_left =
            leads == 0 || now_ms >= self->fewest_since_ms + (is_busy ? LEAVE_MS : LEAVE_ALONE_MS);
        is_busy = true;
    }
    if (!self->has_left && (has_problem || (leads != 0 && (is_busy || self->is_waiting)))) {
        loop_timer_start(logd->loop, timer,
                         is_busy ? BUSY_MS + hash64_count(logd->streams) / BUSY_STREAMS : IDLE_MS);
    }
}

static void look_within(struct handover *self, uint64_t wait_ms)
{
    if (!wheel_timer_is_running(&self->timer) ||
        self->timer.due_ms > loop_now_ms(self->logd->loop) + wait_ms) {
        loop_timer_start(self->logd->loop, &self->timer, wait_ms);
    }
}

void handover_look(struct handover *self)
{
    look_within(self, fitness_problems(self->logd->fitness) != 0 ? BUSY_MS
                      : hash64_count(self->drained) != 0         ? SOON_MS
                                                                 : IDLE_MS);
}

void handover_hurry(struct handover *self)
{
    look_within(self, 0);
}

void handover_take_nodes(struct handover *self, struct span nodes)
{
    hash64_destroy(&self->drained);
    self->drained = hash64_new();
    VIEW_EACH (cluster_node, node, cluster_table_view(nodes).nodes) {
        if (node.drained != 0) {
            /* only the key matters */
            (void) hash64_put(self->drained, node.node, self);
        }
    }
    STREAM_EACH (self->logd, stream) {
        stream->stays_until_ms = 0;
        stream->is_seen_elsewhere = stream->is_seen_elsewhere && self->logd->is_removing;
    }
    loop_timer_start(self->logd->loop, &self->timer, 0);
}

void handover_leave(struct handover *self)
{
    if (self->leaves_since_ms == 0) {
        self->leaves_since_ms = loop_now_ms(self->logd->loop);
        self->fewest = UINT_MAX;
    }
    on_timer(&self->timer, self);
}

bool handover_has_left(const struct handover *self)
{
    return self->has_left;
}

/* --- life --- */

static void handover_on_end(void *ud)
{
    struct handover *self = ud;
    hash64_destroy(&self->drained);
}

struct handover *handover_new(struct logd *logd)
{
    struct handover *self = OWNER_NEW(logd->owner, struct handover);
    self->logd = logd;
    self->drained = hash64_new();
    owner_timer(logd->owner, &self->timer, on_timer, self);
    owner_on_end(logd->owner, handover_on_end, self);
    return self;
}
