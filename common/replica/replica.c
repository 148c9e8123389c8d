/* replica: groups over one journal, and replicas that are alone. core.c has the replicas with other
 * members. Owns entries that were proposed and not applied yet, in order. For a replica that is
 * alone, an entry is committed when the journal has written it. Must never apply an entry before
 * its sync has returned, nor call apply inside propose: owners rely on getting the answer later. */
#include "common/replica/private.h"

#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/base/mem.h"

enum {
    REPLICA_QUEUE_MIN = 4,
    REPLICA_QUEUE_KEEP = 64,
    WINDOW_BYTES_MAX = 64 << 20,
    /* How many replicas campaign at once. The others wait, and read their messages first: perhaps
     * there is a leader. Without this limit, a busy process with many replicas would cause ever
     * more elections, and get ever busier. */
    CAMPAIGNS_MAX = 50,
    CAMPAIGN_LATER_US = 10000,
};

static raft_time deadline_of(const struct heap_node *timer)
{
    const char *core = (const char *) timer - offsetof(struct core, timer);
    return ((const struct core *) (const void *) core)->deadline;
}

static bool timer_less(const struct heap_node *a, const struct heap_node *b)
{
    return deadline_of(a) < deadline_of(b);
}

struct replica_set *replica_set_new(struct journal *journal,
                                    const struct replica_handlers *handlers)
{
    struct replica_set *self = MEM_NEW(struct replica_set);
    self->journal = journal;
    self->handlers = *handlers;
    self->groups = hash64_new();
    self->full_nodes = hash64_new();
    raft_config_init(&self->config);
    self->window_bytes_max = WINDOW_BYTES_MAX;
    heap_init(&self->timers, timer_less);
    list_init(&self->dirty);
    return self;
}

void replica_set_destroy(struct replica_set **self)
{
    if (*self == NULL) {
        return;
    }
    INVARIANT(hash64_count((*self)->groups) == 0); /* the owner closes its groups first */
    hash64_destroy(&(*self)->groups);
    hash64_destroy(&(*self)->full_nodes);
    heap_release(&(*self)->timers);
    patience_release(&(*self)->patience);
    buf_release(&(*self)->out);
    core_message_free(&(*self)->incoming);
    mem_free((*self)->sessions);
    MEM_FREE(*self);
}

struct replica *replica_open(struct replica_set *set, uint64_t group, uint64_t term,
                             uint64_t last_index, void *group_ud)
{
    INVARIANT(group != 0);
    INVARIANT(hash64_get(set->groups, group) == NULL);

    struct replica *self = MEM_NEW(struct replica);
    self->set = set;
    self->group = group;
    self->term = term;
    self->last_index = last_index;
    self->commit_index = last_index;
    self->ud = group_ud;
    (void) hash64_put(set->groups, group, self); /* cannot fail: the group was not in the table */
    return self;
}

static struct journal_entry *replica_slot(const struct replica *self, uint64_t index)
{
    return &self->queue[index & (self->capacity - 1)];
}

void replica_close(struct replica **self)
{
    struct replica *replica = *self;
    if (replica == NULL) {
        return;
    }
    struct replica_set *set = replica->set;
    bool is_alone = replica->core == NULL || replica->core->grows;
    if (is_alone && replica_in_flight(replica) > 0 && !set->poisoned) {
        set->abandoned = true;
    }
    for (uint64_t i = replica->commit_index + 1; is_alone && i <= replica->last_index; i++) {
        slice_release(&replica_slot(replica, i)->payload);
    }
    void *removed = hash64_remove(set->groups, replica->group);
    INVARIANT(removed == replica);
    *self = NULL;
    if (replica->core != NULL) {
        core_close(replica->core); /* this may happen in the middle of its turn */
        return;
    }
    mem_free(replica->queue);
    mem_free(replica);
}

/* Change the capacity. Entries in flight are copied. */
static void replica_resize(struct replica *self, size_t capacity)
{
    struct journal_entry *queue = MEM_NEW_ARRAY(capacity, struct journal_entry);
    for (uint64_t i = self->commit_index + 1; i <= self->last_index; i++) {
        queue[i & (capacity - 1)] = *replica_slot(self, i);
    }
    mem_free(self->queue);
    self->queue = queue;
    self->capacity = capacity;
}

static int propose(struct replica *self, struct journal_entry entry, const struct slice *payload,
                   uint64_t *ret_index)
{
    if (self->set->poisoned) {
        return ERR_POISONED;
    }
    entry.type = JOURNAL_ENTRY;
    entry.group = self->group;
    entry.term = self->term;
    entry.index = self->last_index + 1;
    if (payload != NULL) {
        entry.payload = *payload;
    }
    if (self->core != NULL) {
        return core_propose(self->core, &entry, ret_index);
    }
    uint64_t wseq;
    int error = journal_append(self->set->journal, &entry, &wseq);
    if (error != 0) {
        return error;
    }
    if (replica_in_flight(self) == self->capacity) {
        replica_resize(self, self->capacity == 0 ? REPLICA_QUEUE_MIN : 2 * self->capacity);
    }
    entry.payload = slice_ref(&entry.payload);
    self->last_index = entry.index;
    *replica_slot(self, entry.index) = entry;
    *ret_index = entry.index;
    return 0;
}

int replica_propose(struct replica *self, uint8_t kind, uint64_t base, uint32_t count,
                    uint64_t ts_us, const struct slice *payload, uint64_t *ret_index)
{
    struct journal_entry entry = {.kind = kind, .base = base, .count = count, .ts_us = ts_us};
    return propose(self, entry, payload, ret_index);
}

int replica_propose_move(struct replica *self, uint8_t kind, uint64_t base, uint32_t count,
                         uint64_t ts_us, const struct slice *payload, uint64_t *ret_index)
{
    struct journal_entry entry = {
        .kind = kind, .is_move = true, .base = base, .count = count, .ts_us = ts_us};
    return propose(self, entry, payload, ret_index);
}

bool replica_is_full(struct replica *self)
{
    const struct journal_entry records = {.count = 1};
    return self->core != NULL ? core_check_room(self->core, &records) == ERR_STORAGE_FULL
                              : journal_is_full(self->set->journal);
}

/* Report the failure once, and ignore the journal from then on. */
void replica_set_poison(struct replica_set *self)
{
    if (!self->poisoned) {
        self->poisoned = true;
        self->handlers.poisoned(self->handlers.set_ud);
    }
}

static void replica_set_on_done(void *ud, const struct journal_done *done)
{
    struct replica_set *self = (struct replica_set *) ud;
    if (done->error != 0) {
        replica_set_poison(self);
        return;
    }
    if (self->poisoned) {
        return;
    }
    struct replica *replica = hash64_get(self->groups, done->group);
    struct core *core = replica != NULL ? replica->core : NULL;
    if (core != NULL && (!core->grows || done->wseq >= core->first_wseq)) {
        core_done(core, done);
        return;
    }
    if (done->type != JOURNAL_ENTRY || (replica == NULL && self->has_members)) {
        return; /* the replica was closed: a member may be closed with writes in flight */
    }
    INVARIANT(replica != NULL);
    INVARIANT(done->index == replica->commit_index + 1);
    INVARIANT(done->index <= replica->last_index);

    struct journal_entry entry = *replica_slot(replica, done->index);
    replica->commit_index = done->index;
    if (replica_in_flight(replica) == 0 && replica->capacity > REPLICA_QUEUE_KEEP) {
        /* free the memory: ten thousand groups must not keep what they needed at their busiest
         * moment */
        MEM_FREE(replica->queue);
        replica->capacity = 0;
    }
    /* Call this last, because apply may propose more entries, and may close this group. */
    self->handlers.apply(replica->ud, &entry, done->position, done->frame_bytes);
    slice_release(&entry.payload);
}

unsigned replica_set_poll(struct replica_set *self)
{
    INVARIANT(!self->abandoned);

    unsigned count = journal_poll(self->journal, replica_set_on_done, self);
    if (journal_is_poisoned(self->journal)) {
        replica_set_poison(self);
    }
    return count;
}

void replica_set_configure(struct replica_set *self, const struct raft_config *config)
{
    self->config = *config;
}

void replica_set_let_sleep(struct replica_set *self, uint64_t epoch)
{
    self->epoch = epoch;
}

/* Has this replica waited too long for a leader? */
static bool wants_to_lead(const struct core *core)
{
    return core->raft != NULL && raft_state_of(core->raft) != RAFT_LEADER;
}

void replica_set_advance(struct replica_set *self, raft_time now)
{
    struct heap_node *first;
    unsigned campaigns = 0;
    self->now = now > self->now ? now : self->now;
    sessions_advance(self);
    while ((first = heap_peek(&self->timers)) != NULL && self->now >= deadline_of(first)) {
        heap_remove(&self->timers, first);
        struct core *core = LIST_ENTRY(first, struct core, timer);
        if (wants_to_lead(core) && ++campaigns > CAMPAIGNS_MAX) {
            core->deadline = self->now + CAMPAIGN_LATER_US;
            heap_push(&self->timers, &core->timer);
            continue;
        }
        core->deadline = UINT64_MAX;
        if (core->raft != NULL) {
            raft_advance(core->raft, self->now);
        }
        core_touch(core);
    }
}

raft_time replica_set_deadline(const struct replica_set *self)
{
    const struct heap_node *first = heap_peek(&self->timers);
    raft_time replicas = first != NULL ? deadline_of(first) : UINT64_MAX;
    raft_time sessions = self->sessions != NULL ? raft_node_deadline(self->sessions) : UINT64_MAX;
    return replicas < sessions ? replicas : sessions;
}

void replica_set_turn(struct replica_set *self)
{
    struct list waiting; /* replicas that wait for the journal: they continue in the next turn */
    struct list *node;
    list_init(&waiting);
    while (!self->poisoned && (node = list_pop_front(&self->dirty)) != NULL) {
        struct core *core = LIST_ENTRY(node, struct core, dirty);
        if (!core_turn(core)) {
            list_push_back(&waiting, node);
        }
    }
    list_move_all(&self->dirty, &waiting);
}

const struct journal *replica_journal(const struct replica *self)
{
    return self->set->journal;
}

uint64_t replica_term(const struct replica *self)
{
    if (self->core != NULL && self->core->raft != NULL) {
        return raft_term_of(self->core->raft);
    }
    return self->term;
}

uint64_t replica_last_index(const struct replica *self)
{
    return self->last_index;
}

uint64_t replica_commit_index(const struct replica *self)
{
    return self->commit_index;
}

uint64_t replica_in_flight(const struct replica *self)
{
    return self->last_index - self->commit_index;
}
