/* world: one run: a stream is created, used, moved and damaged for a while. Then the faults end,
 * and it must recover and have the replicas that it should have. */
#include "tests/sim/life/life.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "common/base/mem.h"

enum { STEP = 250, LIFE = 12000 * MS, WELL = 8000 * MS };

uint64_t below(struct world *self, uint64_t bound)
{
    return bound == 0 ? 0 : prng_below(&self->prng, bound);
}

bool chance(struct world *self, unsigned per_million)
{
    return prng_below(&self->prng, 1000000) < per_million;
}

void world_violation(struct world *self, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    (void) vsnprintf(self->violation, sizeof(self->violation), format, args);
    va_end(args);
    longjmp(self->escape, 1);
}

void world_trace(const struct world *self, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    (void) printf("%10.3f ms  ", (double) self->now / MS);
    (void) vprintf(format, args);
    (void) printf("\n");
    va_end(args);
}

const struct raft_members *members_keep(struct world *self, const struct raft_members *members)
{
    for (unsigned i = self->configuration_count; i-- > 0;) {
        if (raft_members_equal(&self->configuration[i], members)) {
            return &self->configuration[i];
        }
    }
    if (self->configuration_count == CONFIGURATIONS) {
        world_violation(self, "too many configurations");
    }
    self->configuration[self->configuration_count] = *members;
    return &self->configuration[self->configuration_count++];
}

/* --- which losses the stream survives --- */

/* Is this an old copy of a disk? The other nodes remember the journal position of each disk. */
static bool is_old_copy(const struct world *self, const struct disk *disk)
{
    return disk->position < self->known_position[disk->id];
}

static bool disk_has(const struct world *self, const struct disk *disk, struct raft_id id)
{
    return disk != NULL && disk->last != 0 && raft_id_equal(disk->replica, id) &&
           !is_old_copy(self, disk);
}

static bool half_lives(const struct world *self, const struct raft_members *members, unsigned half,
                       struct raft_id without)
{
    unsigned voters = 0;
    unsigned alive = 0;
    for (unsigned i = 0; i < members->count; i++) {
        struct raft_id id = members->member[i].id;
        const struct node *node = &self->node[id.node];
        /* A replica whose disk was taken out of its node still counts as alive, unless the group
         * has a newer replica of this node. That one needs the node's new disk, and may become a
         * voter at any moment. */
        bool is_replaced = false;
        for (unsigned k = 0; k < members->count; k++) {
            struct raft_id other = members->member[k].id;
            is_replaced |= other.node == id.node && other.incarnation > id.incarnation &&
                           !raft_id_equal(other, without);
        }
        bool lives =
            disk_has(self, node->disk, id) || (!is_replaced && disk_has(self, node->away, id));
        if ((members->member[i].set & half) != 0 &&
            (lives || (members->member[i].set & RAFT_LEARNER) == 0)) {
            voters++;
            alive += lives && !raft_id_equal(id, without);
        }
    }
    return voters == 0 || 2 * alive > voters;
}

static bool members_live(const struct world *self, const struct raft_members *members,
                         struct raft_id without)
{
    if (members == NULL || raft_members_find(members, without) == NULL) {
        return true; /* the loss changes nothing for them, even if they have no majority */
    }
    /* While a stream with one replica moves, the new replica is a learner. It may become the second
     * voter at any moment. */
    unsigned all = raft_members_voters(members) == 1 ? RAFT_LEARNER : 0;
    return half_lives(self, members, RAFT_VOTER, without) &&
           half_lives(self, members, RAFT_VOTER | all, without) &&
           half_lives(self, members, RAFT_OLD, without);
}

/* Would the members that this disk knows survive the loss? */
static bool disk_can_lose(const struct world *self, const struct disk *disk, struct raft_id id)
{
    raft_index at;
    return disk == NULL || is_old_copy(self, disk) ||
           (members_live(self, log_members(disk->log, disk->first, disk->last, &disk->hard, &at),
                         id) &&
            (disk->has_hard || !raft_id_equal(disk->replica, id)));
}

bool world_can_lose(const struct world *self, struct raft_id id)
{
    raft_index at;
    if (id.node == 0) {
        return true;
    }
    for (unsigned node = 1; node <= NODES; node++) {
        const struct replica *replica = &self->node[node].replica;
        if ((replica->form != FORM_CLOSED && replica->last != 0 &&
             !members_live(
                 self,
                 log_members(replica->log, replica->first, replica->last, &replica->hard, &at),
                 id)) ||
            !disk_can_lose(self, self->node[node].disk, id) ||
            !disk_can_lose(self, self->node[node].away, id)) {
            return false;
        }
    }
    return !raft_id_equal(id, (struct raft_id){1, 1}) || self->truth.last > 20;
}

/* --- faults --- */

static void crash(struct world *self, unsigned node)
{
    struct node *own = &self->node[node];
    if (own->up) {
        TRACE(self, "node %u is killed", node);
        disk_crash(&own->replica);
        own->replica.form = FORM_CLOSED;
        own->up = false;
        own->up_at = self->now + 5 * MS + below(self, chance(self, 200000) ? 3000 * MS : 200 * MS);
        self->count.crashes++;
    }
}

static void start(struct world *self, unsigned node)
{
    struct node *own = &self->node[node];
    own->up = true;
    if (is_old_copy(self, own->disk) && self->plant != PLANT_OLD_COPY) {
        TRACE(self, "node %u has an old copy of its directory", node);
        disk_clear(self, own->disk);
    }
    catalogue_disk(self, node);
    own->is_behind = !self->calm && own->saved.placement_count != 0 && below(self, 2) == 0;
    self->seen[node] = own->is_behind ? own->saved : self->catalogue;
    replica_open(&own->replica);
}

/* The disk is gone for good, or replaced by an old copy of itself. */
static void lose_disk(struct world *self, unsigned node)
{
    struct node *own = &self->node[node];
    if (own->away != NULL || !world_can_lose(self, own->disk->replica)) {
        return;
    }
    crash(self, node);
    if (own->backup->id == own->disk->id && is_old_copy(self, own->backup)) {
        TRACE(self, "node %u gets an old copy of its directory", node);
        memcpy(own->disk, own->backup, sizeof(*own->disk));
        self->count.old_copies++;
    } else {
        TRACE(self, "node %u loses its disk", node);
        disk_clear(self, own->disk);
        self->count.losses++;
    }
}

static void unmount(struct world *self, unsigned node)
{
    struct node *own = &self->node[node];
    if (own->away != NULL) {
        return;
    }
    crash(self, node);
    TRACE(self, "node %u starts without its disk", node);
    own->away = own->disk;
    own->disk = MEM_NEW(struct disk);
    disk_clear(self, own->disk);
    own->return_at = self->now + 300 * MS + below(self, 2000 * MS);
    self->count.unmounts++;
}

static void mount_again(struct world *self, unsigned node)
{
    struct node *own = &self->node[node];
    struct disk *gone = world_can_lose(self, own->disk->replica)   ? own->disk
                        : world_can_lose(self, own->away->replica) ? own->away
                                                                   : NULL;
    if (gone == NULL) {
        own->return_at = self->now + 200 * MS;
        return;
    }
    if (gone == own->disk) {
        crash(self, node);
        TRACE(self, "node %u has its disk again", node);
        own->disk = own->away;
    }
    mem_free(gone);
    own->away = NULL;
}

static void move(struct world *self)
{
    unsigned nodes[NODES];
    unsigned count = below(self, 2) == 0 ? 1 : 3;
    for (unsigned i = 0; i < NODES; i++) {
        nodes[i] = i + 1;
    }
    for (unsigned i = 0; i < count; i++) {
        unsigned other = i + (unsigned) below(self, NODES - i);
        unsigned node = nodes[i];
        nodes[i] = nodes[other];
        nodes[other] = node;
    }
    TRACE(self, "the stream shall have %u replicas: %u %u %u", count, nodes[0],
          count == 3 ? nodes[1] : 0, count == 3 ? nodes[2] : 0);
    catalogue_place(self, nodes, count);
    self->count.moves++;
}

static void faults(struct world *self)
{
    unsigned node = 1 + (unsigned) below(self, NODES);
    unsigned other = 1 + (unsigned) below(self, NODES);
    if (chance(self, 350)) {
        crash(self, node);
    }
    if (chance(self, 15)) {
        for (unsigned i = 1; i <= NODES; i++) {
            crash(self, i); /* the power fails on all nodes */
        }
    }
    if (chance(self, 200) && node != other) {
        self->cut[node][other] = true;
        self->cut[other][node] = below(self, 2) == 0;
        self->heal_at = self->now + below(self, 1500 * MS);
    }
    if (chance(self, 80)) {
        for (unsigned i = 1; i <= NODES; i++) {
            self->cut[node][i] = self->cut[i][node] = i != node;
        }
        self->heal_at = self->now + below(self, 1500 * MS);
    }
    if (chance(self, 60)) {
        lose_disk(self, node);
    }
    if (chance(self, 40)) {
        unmount(self, node);
        if (below(self, 2) == 0) {
            unmount(self, other);
        }
    }
    if (chance(self, 200)) {
        memcpy(self->node[node].backup, self->node[node].disk, sizeof(struct disk));
    }
    if (chance(self, 150)) {
        move(self);
    }
}

/* --- a run --- */

/* Print all replicas. */
static void dump(const struct world *self)
{
    const struct catalogue *catalogue = &self->catalogue;
    for (unsigned i = 0; i < catalogue->placement_count; i++) {
        TRACE(self, "placed: %u.%u", catalogue->placement[i].id.node,
              catalogue->placement[i].id.incarnation);
    }
    for (unsigned i = 0; i < catalogue->member_count; i++) {
        TRACE(self, "may be a member: %u.%u", catalogue->members[i].id.node,
              catalogue->members[i].id.incarnation);
    }
    for (unsigned node = 1; node <= NODES; node++) {
        const struct replica *replica = &self->node[node].replica;
        raft_index at = 0;
        TRACE(self, "node %u: %s, form %u, %u.%u, entries %u to %u, applied %u, copies to %u", node,
              self->node[node].up ? "up" : "down", replica->form, replica->id.node,
              replica->id.incarnation, (unsigned) replica->first, (unsigned) replica->last,
              (unsigned) replica->state.index, (unsigned) replica->copy_target);
        const struct raft_members *members =
            log_members(replica->log, replica->first, replica->last, &replica->hard, &at);
        for (unsigned i = 0; members != NULL && i < members->count; i++) {
            TRACE(self, "    member %u.%u: %u, since entry %u", members->member[i].id.node,
                  members->member[i].id.incarnation, members->member[i].set, (unsigned) at);
        }
    }
}

static void deliver(struct world *self)
{
    for (unsigned i = 0; i < MESSAGES; i++) {
        const struct message *message = &self->message[i];
        if (self->message_at[i] == 0 || self->message_at[i] > self->now) {
            continue;
        }
        self->message_at[i] = 0;
        if (self->node[message->header.to.node].up &&
            !self->cut[message->header.from.node][message->header.to.node] &&
            below(self, 1000) >= (self->calm ? 0 : self->loss)) {
            replica_receive(&self->node[message->header.to.node].replica, message);
        }
    }
}

static void step(struct world *self)
{
    self->now += STEP;
    if (!self->calm) {
        faults(self);
    }
    if (self->now >= self->heal_at) {
        memset(self->cut, 0, sizeof(self->cut));
        self->heal_at = UINT64_MAX;
    }
    deliver(self);
    catalogue_advance(self);
    for (unsigned node = 1; node <= NODES; node++) {
        struct node *own = &self->node[node];
        if (own->away != NULL && self->now >= own->return_at) {
            mount_again(self, node);
        }
        if (!own->up && self->now >= own->up_at) {
            start(self, node);
        }
        if (!own->up) {
            continue;
        }
        if (self->now >= own->look_at) {
            own->look_at =
                self->now + 5 * MS + below(self, chance(self, 100000) ? 500 * MS : 50 * MS);
            self->known_position[own->disk->id] = own->disk->position;
            node_look(self, node);
        }
        replica_advance(&own->replica);
    }
    producers_advance(self);
}

static void found(struct world *self)
{
    struct catalogue *catalogue = &self->catalogue;
    unsigned nodes[] = {1, 2, 3};
    unsigned count = below(self, 2) == 0 ? 1 : 3;
    catalogue->next_incarnation = 1;
    for (unsigned node = 1; node <= NODES; node++) {
        catalogue->disk[node] = self->node[node].disk->id;
    }
    catalogue_place(self, nodes, count);
    for (unsigned i = 0; i < count; i++) {
        (void) raft_members_put(&catalogue->founders, catalogue->placement[i].id, RAFT_VOTER, 1);
    }
    memcpy(catalogue->members, catalogue->placement, sizeof(catalogue->members));
    catalogue->member_count = count;
}

static bool is_well(const struct world *self)
{
    for (unsigned i = 0; i < PRODUCERS; i++) {
        if (self->producer[i].oldest != self->producer[i].next) {
            return false;
        }
    }
    return members_settled(self);
}

static bool all_run(const struct world *self, unsigned except)
{
    for (unsigned node = 1; node <= NODES; node++) {
        if (node != except && (!self->node[node].up || self->node[node].away != NULL)) {
            return false;
        }
    }
    return true;
}

/* Leave one node dead if the others have a majority. They must accept publishes. */
static void serve_without_one(struct world *self)
{
    unsigned node = 1 + (unsigned) below(self, NODES);
    for (raft_time until = self->now + WELL; !all_run(self, 0); step(self)) {
        if (self->now > until) {
            return; /* a disk is lost: its replicas must be replaced first */
        }
    }
    if (!world_can_lose(self, self->node[node].disk->replica)) {
        return;
    }
    crash(self, node);
    self->node[node].up_at = UINT64_MAX;
    self->numbers_max += 50;
    uint32_t before[PRODUCERS];
    for (unsigned i = 0; i < PRODUCERS; i++) {
        before[i] = self->producer[i].next;
    }
    for (raft_time until = self->now + WELL;
         self->producer[0].oldest <= before[0] || self->producer[1].oldest <= before[1];
         step(self)) {
        if (self->now > until) {
            dump(self);
            world_violation(self, "takes no publishes though only node %u is dead", node);
        }
    }
    self->node[node].up_at = self->now;
}

static void live(struct world *self)
{
    found(self);
    while (self->now < LIFE) {
        step(self);
    }
    TRACE(self, "no more faults");
    self->calm = true;
    self->heal_at = 0;
    serve_without_one(self);
    for (unsigned i = 0; i < PRODUCERS; i++) {
        self->producer[i].next_at = UINT64_MAX;
    }
    for (raft_time until = self->now + WELL; self->now < until && !is_well(self); step(self)) {
    }
    if (!is_well(self)) {
        dump(self);
        world_violation(self, "is not as it should be though nothing is broken any more");
    }
    for (raft_time late = self->now + 3500 * MS; self->now < late; step(self)) {
    } /* wait until frontds that hung have delivered everything */
    publish_check(self);
    for (unsigned i = 0; i < self->catalogue.placement_count; i++) {
        truth_compare(self, &self->node[self->catalogue.placement[i].id.node].replica);
    }
}

static void clean(struct world *self)
{
    for (unsigned node = 1; node <= NODES; node++) {
        mem_free(self->node[node].disk);
        mem_free(self->node[node].away);
        mem_free(self->node[node].backup);
    }
}

bool world_run(struct world *self, uint64_t seed, enum plant plant)
{
    bool trace = self->trace;
    memset(self, 0, sizeof(*self));
    self->trace = trace;
    self->seed = seed;
    self->plant = plant;
    prng_init(&self->prng, seed);
    self->window = 10 + below(self, 60);
    self->loss = below(self, 2) == 0 ? 0 : (unsigned) below(self, 60);
    self->numbers_max = 1200;
    self->copy_us = (1 + (unsigned) below(self, 4) * 20) * MS;
    self->heal_at = UINT64_MAX;
    self->now = 1 * MS;
    for (unsigned node = 1; node <= NODES; node++) {
        struct node *own = &self->node[node];
        own->up = true;
        own->disk = MEM_NEW(struct disk);
        own->backup = MEM_NEW(struct disk);
        disk_clear(self, own->disk);
        own->replica.world = self;
        own->replica.node = node;
    }
    for (unsigned i = 0; i < PRODUCERS; i++) {
        self->producer[i].oldest = self->producer[i].next = 1;
    }
    bool well = setjmp(self->escape) == 0;
    if (well) {
        live(self);
    }
    clean(self);
    return well;
}
