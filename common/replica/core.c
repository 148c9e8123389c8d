/* core: runs the Raft core of one replica: does everything that raft_drain returns. Owns the core
 * and the part of the log that is in memory (the window). Must never apply an entry that is not on
 * this disk, nor report leadership to the owner before everything of earlier leaders is applied. */
#include "common/replica/private.h"

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"

enum {
    /* A window keeps KEEP_ENTRIES applied entries, or up to LAG_ENTRIES while a follower lags. */
    KEEP_ENTRIES = 1024,
    KEEP_BYTES = 4 << 20,
    KEEP_BYTES_LOW = 64 << 10, /* at most, while all windows together are too large */
    LAG_ENTRIES = 16384,
    LAG_BYTES = 64 << 20,
    LAG_US = 1000000, /* do not wait for a follower that was silent for this long */
    LAG_FACTOR = 3,   /* for followers that lag, all windows may take this many times their limit */
    ENTRY_OVERHEAD = 256, /* its place in the trail, and the headers of its payload and message */
};

/* --- life --- */

struct core *core_new(struct replica *replica, struct raft_id id)
{
    struct core *self = MEM_NEW(struct core);
    self->replica = replica;
    self->id = id;
    self->hard.id = id;
    self->deadline = UINT64_MAX;
    list_init(&self->dirty);
    list_init(&self->copies);
    replica->set->has_members = true;
    return self;
}

static void core_free(struct core *self)
{
    core_copy_drop(self);
    self->replica->set->window_bytes -= self->counted_bytes;
    raft_trail_release(&self->trail);
    mem_free(self->raft);
    mem_free(self->writes);
    mem_free(self->replica->queue);
    mem_free(self->replica);
    mem_free(self);
}

void core_close(struct core *self)
{
    list_remove(&self->dirty);
    if (self->timer.position != 0) {
        heap_remove(&self->replica->set->timers, &self->timer);
    }
    if (self->in_turn) {
        self->is_closed = true;
    } else {
        core_free(self);
    }
}

void core_touch(struct core *self)
{
    if (!list_is_linked(&self->dirty) && !self->is_closed) {
        list_push_back(&self->replica->set->dirty, &self->dirty);
    }
}

/* --- the log in memory --- */

static uint32_t entry_cost(const struct core *self, raft_index index)
{
    return (uint32_t) raft_trail_at(&self->trail, index)->payload.bytes.size + ENTRY_OVERHEAD;
}

int core_put(struct core *self, raft_index index, const struct raft_entry *entry,
             const struct raft_trail_note *note, const struct slice *payload)
{
    for (raft_index i = index; i <= self->trail.last; i++) {
        self->trail_bytes -= entry_cost(self, i);
    }
    int error = raft_trail_put(&self->trail, index, entry, payload);
    if (error == 0) {
        raft_trail_at(&self->trail, index)->note = *note;
        self->trail_bytes += entry_cost(self, index);
    }
    self->replica->last_index = self->trail.last;
    return error;
}

/* Store an entry that the core made itself. */
static int put_own(struct core *self, raft_index index, const struct raft_entry *entry)
{
    struct raft_trail_note note = {.kind = REPLICA_KIND_BLANK};
    struct slice payload = {0};
    uint8_t bytes[RAFT_MEMBERS_BYTES_MAX];
    if (entry->type == RAFT_ENTRY_CONFIG) {
        note.kind = REPLICA_KIND_MEMBERS;
        payload.owner = payload_copy(span_make(bytes, raft_members_encode(entry->members, bytes)));
        if (payload.owner == NULL) {
            return ERR_NO_MEMORY;
        }
        payload.bytes = payload_span(payload.owner);
    }
    int error = core_put(self, index, entry, &note, &payload);
    slice_release(&payload);
    return error;
}

/* --- the core begins --- */

int core_begin(struct core *self, raft_index suspect_from, raft_index last)
{
    struct replica *replica = self->replica;
    struct raft_config config = replica->set->config;
    if (suspect_from != 0 && last > self->hard.suspect_last) {
        self->hard.suspect_last = last;
    }
    struct raft_boot boot = {.term = self->hard.term,
                             .vote = self->hard.vote,
                             .commit = self->hard.commit,
                             .last = last,
                             .applied = self->hard.commit,
                             .suspect_from = suspect_from,
                             .suspect_last = self->hard.suspect_last};
    uint64_t seed[] = {replica->group, self->id.node, self->id.incarnation};
    config.group = replica->group;
    config.id = self->id;
    config.seed = hash_bytes(span_make(seed, sizeof(seed)), 0);
    config.snapshot_chunk_bytes = 0;
    if (config.message_entries_max > CORE_ENTRIES_MAX) {
        config.message_entries_max = CORE_ENTRIES_MAX;
    }
    /* If the replica was alone, or its state was copied, the core's log begins after the data that
     * the replica has already. */
    if (self->begin_wseq != 0) {
        raft_trail_reset(&self->trail, self->hard.commit, self->hard.commit_term,
                         &self->hard.members, self->hard.members_at);
        self->trail_bytes = 0;
        self->begin_wseq = 0;
        self->write_count = 0;
        self->write_left = 0;
        self->grows = false;
        self->is_copying = false;
        self->hard.restored = false;
    }
    (void) core_count_bytes(self);
    boot.compacted = self->trail.base;
    boot.compacted_term = self->trail.base_term;
    self->trail.snapshot = (struct raft_snapshot){self->trail.base, self->trail.base_term, 0};
    replica->commit_index = self->hard.commit;
    replica->last_index = self->trail.last;
    size_t size = raft_size(&config);
    struct raft *memory = mem_new(size);
    int error = raft_init(memory, size, &config, &boot, &raft_trail_reads, &self->trail,
                          replica->set->now, &self->raft);
    if (error != 0) {
        mem_free(memory);
        self->raft = NULL;
        return error;
    }
    sessions_begin(self);
    struct raft_members members = self->hard.members;
    if (self->hard.commit == 0 && members.count != 0 &&
        raft_bootstrap(self->raft, &members) == 0) { /* the replica was alone and empty */
        struct raft_entry first = {.term = 1, .type = RAFT_ENTRY_CONFIG, .members = &members};
        error = put_own(self, 1, &first);
    }
    raft_members_read(self->raft, &members);
    if (members.count == 1) {
        (void) raft_campaign(self->raft); /* there is no other replica that could lead */
    }
    core_touch(self);
    return error;
}

/* --- the window --- */

/* The index that the slowest follower has, among those that answer. */
static raft_index slowest(const struct core *self)
{
    raft_index match = self->replica->commit_index;
    struct raft_progress progress;
    for (unsigned i = 0; raft_progress_read(self->raft, i, &progress); i++) {
        if (!raft_id_equal(progress.member.id, self->id) && progress.match < match &&
            progress.contact + LAG_US > self->replica->set->now) {
            match = progress.match;
        }
    }
    return match;
}

/* How many bytes one window may have, if all together should not exceed `total`. */
static uint64_t share_of(const struct replica_set *set, uint64_t total)
{
    return set->window_bytes > total ? total / hash64_count(set->groups) : UINT64_MAX;
}

uint64_t core_count_bytes(struct core *self)
{
    struct replica_set *set = self->replica->set;
    set->window_bytes += self->trail_bytes - self->counted_bytes;
    self->counted_bytes = self->trail_bytes;
    uint64_t share = share_of(set, set->window_bytes_max);
    /* half of it, because a window grows to twice this size before it shrinks */
    return share == UINT64_MAX ? KEEP_BYTES : min_u64(share / 2, KEEP_BYTES_LOW);
}

/* Remove from memory the applied entries that no follower needs. */
static void shrink(struct core *self)
{
    const struct replica_set *set = self->replica->set;
    uint64_t keep = core_count_bytes(self);
    const struct raft_trail *trail = &self->trail;
    raft_index applied = self->replica->commit_index;
    raft_index edge = trail->base;
    uint64_t bytes = self->trail_bytes;
    uint64_t wseq;
    if (applied - edge <= 2 * (raft_index) KEEP_ENTRIES && bytes <= 2 * keep) {
        return;
    }
    bool may_wait = trail->last - edge <= LAG_ENTRIES && bytes <= LAG_BYTES &&
                    bytes <= share_of(set, LAG_FACTOR * set->window_bytes_max);
    raft_index upto = may_wait ? slowest(self) : applied;
    while (edge < upto && (applied - edge > KEEP_ENTRIES || bytes > keep)) {
        bytes -= entry_cost(self, ++edge);
    }
    if (edge > trail->base && raft_compacted(self->raft, edge) == 0) {
        raft_trail_compact(&self->trail, edge);
        self->trail.snapshot = (struct raft_snapshot){edge, trail->base_term, 0};
        self->trail_bytes = bytes;
        (void) core_count_bytes(self);
        if (self->hard.commit != applied) { /* so that a restart reads only later entries */
            (void) core_write_hard(self, &wseq);
        }
    }
}

/* --- outputs of the core --- */

void core_tell(struct core *self)
{
    const struct replica_handlers *handlers = &self->replica->set->handlers;
    bool is_leader = raft_state_of(self->raft) == RAFT_LEADER;
    raft_term term = raft_term_of(self->raft);
    struct raft_id leader = raft_leader(self->raft);
    if ((self->leads != 0 && (!is_leader || self->leads != term)) ||
        (!is_leader && !raft_id_equal(leader, self->leader))) {
        self->leads = 0;
        self->leader = is_leader ? (struct raft_id){0, 0} : leader;
        handlers->follow(self->replica->ud, self->leader);
    }
    if (is_leader && self->leads == 0 && self->replica->commit_index != 0 &&
        raft_trail_reads.term_at(&self->trail, self->replica->commit_index) == term) {
        self->leads = term;
        self->led = term;
        self->led_from = self->replica->commit_index;
        memset(self->lags, 0, sizeof(self->lags));
        self->is_in_round = false; /* nobody waits for a round of an earlier term */
        self->leader = self->id;
        self->will_lead = false;
        handlers->lead(self->replica->ud, term);
    }
}

static void on_commit(struct core *self, raft_index commit)
{
    struct replica *replica = self->replica;
    while (replica->commit_index < commit && !replica->set->poisoned) {
        const struct raft_trail_entry *own = raft_trail_at(&self->trail, ++replica->commit_index);
        struct journal_entry entry = core_entry(self, replica->commit_index, own);
        entry.payload = slice_ref(&own->payload);
        self->applies_own = own->term == self->led;
        replica->set->handlers.apply(replica->ud, &entry, own->place, own->place_bytes);
        self->applies_own = false;
        slice_release(&entry.payload);
        if (self->is_closed) {
            return;
        }
    }
    raft_applied(self->raft, replica->commit_index);
    core_tell(self);
    shrink(self);
}

static void on_read(struct core *self, uint64_t round, int error)
{
    /* a round fails only if the replica no longer leads, and core_tell has said so */
    if (self->is_in_round && round == self->round && error == 0) {
        self->is_in_round = false;
        self->replica->set->handlers.confirmed(self->replica->ud, round);
    }
}

/* Begin a round of replica_confirm for all that wait, when the last one has ended. */
static void begin_round(struct core *self)
{
    if (self->wants_round && !self->is_in_round && self->leads != 0 &&
        raft_read(self->raft, self->replica->set->now, self->round + 1) == 0) {
        self->round++;
        self->is_in_round = true;
        self->wants_round = false;
    }
}

static void on_output(struct core *self, const struct raft_output *output)
{
    switch (output->type) {
    case RAFT_OUTPUT_ENTRY:
        if (put_own(self, output->entry.index, &output->entry.entry) != 0) {
            replica_set_poison(self->replica->set);
        }
        break;
    case RAFT_OUTPUT_WRITE:
        self->write = output->write;
        self->write_left = output->write.flags;
        self->write_next = output->write.first;
        break;
    case RAFT_OUTPUT_STATE:
        core_tell(self);
        break;
    case RAFT_OUTPUT_COMMIT:
        on_commit(self, output->commit);
        break;
    case RAFT_OUTPUT_SEND:
        core_send(self, &output->message);
        break;
    case RAFT_OUTPUT_MEMBERS:
        sessions_meet(self);
        break;
    case RAFT_OUTPUT_READ:
        on_read(self, output->read.token, output->read.error);
        break;
    default:
        break;
    }
}

bool core_turn(struct core *self)
{
    struct replica_set *set = self->replica->set;
    struct raft_output output;
    bool is_busy = false;
    self->in_turn = true;
    if (replica_leads(self->replica) && self->write_left == 0 && !self->is_stopped) {
        shrink(self); /* a follower may have caught up since the last commit */
    }
    while (self->raft != NULL && !self->is_closed && !set->poisoned) {
        if (self->write_left != 0 && !core_write(self)) {
            is_busy = true;
            break;
        }
        begin_round(self);
        if (self->is_stopped || !raft_drain(self->raft, &output)) {
            break;
        }
        on_output(self, &output);
    }
    self->in_turn = false;
    if (self->is_closed) {
        core_free(self);
        return true;
    }
    core_watch_followers(self);
    raft_time deadline =
        self->raft != NULL && !self->is_stopped ? raft_deadline(self->raft) : UINT64_MAX;
    self->woke_at = self->is_asleep ? set->now : self->woke_at;
    self->is_asleep = deadline == UINT64_MAX;
    if (deadline != self->deadline) {
        if (self->timer.position != 0) {
            heap_remove(&set->timers, &self->timer);
        }
        self->deadline = deadline;
        if (deadline != UINT64_MAX) {
            heap_push(&set->timers, &self->timer);
        }
    }
    return !is_busy;
}

/* --- what the owner asks for --- */

bool core_is_busy(const struct core *self)
{
    return self->raft == NULL || self->begin_wseq != 0 || self->write_left != 0;
}

/* A sleeping replica has no timer, so it does not know the time. Tell it before it has to work. */
static void tell_time(struct core *self)
{
    if (self->deadline == UINT64_MAX) {
        raft_advance(self->raft, self->replica->set->now);
    }
}

int core_propose(struct core *self, const struct journal_entry *entry, uint64_t *ret_index)
{
    const struct replica_set *set = self->replica->set;
    struct raft_entry proposed = {.bytes = (uint32_t) entry->payload.bytes.size};
    struct raft_trail_note note = {entry->base, entry->ts_us, entry->count, entry->kind};
    if (core_is_busy(self) || self->will_lead ||
        (raft_state_of(self->raft) == RAFT_LEADER && self->leads == 0)) {
        return ERR_AGAIN;
    }
    if (!journal_takes(set->journal, entry->payload.bytes.size)) {
        return ERR_TOO_LARGE;
    }
    bool is_data = journal_is_data(entry->kind, entry->count);
    int error = is_data && self->leads != 0 ? core_check_room(self, entry) : 0;
    if (error != 0) {
        return error;
    }
    tell_time(self);
    error = raft_propose(self->raft, &proposed, 1, ret_index);
    if (error != 0) {
        return error;
    }
    error = core_put(self, *ret_index, &proposed, &note, &entry->payload);
    if (error != 0) { /* the core relies on the entry, so continuing is impossible */
        replica_set_poison(self->replica->set);
        return ERR_POISONED;
    }
    core_touch(self);
    return 0;
}

/* The term is never below that of an entry: an older leader could replace that entry. */
static void raise_term(struct replica_hard *hard, raft_term term)
{
    if (term > hard->term) {
        hard->term = term;
        hard->vote = (struct raft_id){0, 0};
    }
}

int replica_open_member(struct replica_set *set, uint64_t group, struct raft_id id,
                        const struct replica_found *found, const struct raft_members *founders,
                        void *group_ud, struct replica **ret_replica)
{
    raft_index last = 0;
    bool is_new = found == NULL || replica_found_is_new(found);
    if (!is_new && (!found->has_hard || !raft_id_equal(found->hard.id, id))) {
        return ERR_USAGE;
    }
    struct replica *replica = replica_open(set, group, 0, 0, group_ud);
    struct core *self = replica->core = core_new(replica, id);
    int error = 0;
    /* The journal may still have frames of an earlier replica, which this disk has removed. The
     * first hard state voids them. */
    self->hard.restored = is_new && founders == NULL;
    if (!is_new) {
        self->hard = found->hard;
        self->hard.restored = false;
        /* A copy that was not ended may have left entries of a later term than the hard state's. */
        if (found->count != 0) {
            raise_term(&self->hard, found->extents[found->count - 1].term);
        }
        error = core_read(self, found, &last);
    }
    raft_index suspect = last > self->trail.last ? self->trail.last + 1 : 0;
    error = error == 0 ? core_begin(self, suspect, last) : error;
    if (error == 0 && founders != NULL && raft_bootstrap(self->raft, founders) == 0) {
        struct raft_entry first = {.term = 1, .type = RAFT_ENTRY_CONFIG, .members = founders};
        error = put_own(self, 1, &first);
        /* One founder need not wait for its election timeout. */
        uint32_t node = set->handlers.first_node != NULL ? set->handlers.first_node(group_ud) : 0;
        if (id.node == (node != 0 ? node : founders->member[group % founders->count].id.node)) {
            (void) raft_campaign(self->raft);
        }
    }
    if (error != 0) {
        replica_close(&replica);
        return error;
    }
    *ret_replica = replica;
    return 0;
}

int replica_grow(struct replica *self, struct raft_id id)
{
    if (self->core != NULL) {
        return ERR_ALREADY;
    }
    struct core *core = core_new(self, id);
    struct replica_hard *hard = &core->hard;
    hard->term = self->last_index != 0 ? self->term : 0;
    hard->commit = self->last_index;
    hard->commit_term = hard->term;
    hard->members_at = self->last_index;
    (void) raft_members_put(&hard->members, id, RAFT_VOTER, 1);
    int error = core_write_hard(core, &core->begin_wseq);
    if (error != 0) {
        mem_free(core);
        return error;
    }
    core->grows = true;
    core->will_lead = true;
    self->core = core;
    return 0;
}

bool replica_is_member(const struct replica *self)
{
    return self->core != NULL;
}

struct raft_id replica_id(const struct replica *self)
{
    return self->core != NULL ? self->core->id : (struct raft_id){0, 0};
}

bool replica_leads(const struct replica *self)
{
    return self->core == NULL || (self->core->raft != NULL && self->core->leads != 0);
}

bool replica_is_elected(const struct replica *self)
{
    return self->core != NULL && self->core->raft != NULL && !self->core->is_stopped &&
           raft_state_of(self->core->raft) == RAFT_LEADER;
}

struct raft_id replica_leader(const struct replica *self)
{
    return self->core != NULL ? self->core->leader : (struct raft_id){0, 0};
}

bool replica_members(const struct replica *self, struct raft_members *ret_members)
{
    struct raft_status status;
    memset(ret_members, 0, sizeof(*ret_members));
    if (self->core == NULL || self->core->raft == NULL) {
        return false;
    }
    raft_members_read(self->core->raft, ret_members);
    raft_status_read(self->core->raft, &status);
    return status.commit >= status.members_index;
}

static int propose_members(struct core *self, const struct raft_members *target)
{
    struct raft_members next;
    raft_index index;
    tell_time(self);
    int error = raft_propose_config(self->raft, target, &index, &next);
    if (error == 0) {
        struct raft_entry entry = {
            .term = raft_term_of(self->raft), .type = RAFT_ENTRY_CONFIG, .members = &next};
        error = put_own(self, index, &entry);
        if (error != 0) {
            replica_set_poison(self->replica->set);
            return ERR_POISONED;
        }
        core_touch(self);
    }
    return error;
}

bool replica_keeps_up(const struct replica *self, struct raft_id id)
{
    const struct replica_set *set = self->set;
    struct raft_progress progress;
    for (unsigned i = 0; self->core != NULL && self->core->raft != NULL &&
                         raft_progress_read(self->core->raft, i, &progress);
         i++) {
        if (raft_id_equal(progress.member.id, id)) {
            return core_follower_is_close(self->core, &progress) &&
                   (progress.asleep ||
                    progress.contact + set->config.election_timeout_us_min > set->now);
        }
    }
    return false;
}

bool replica_behind(const struct replica *self, unsigned i, struct raft_id *ret_id,
                    uint64_t *ret_entries, bool *ret_is_down)
{
    struct raft_progress progress;
    if (!replica_is_member(self) || !replica_leads(self) ||
        !raft_progress_read(self->core->raft, i, &progress)) {
        return false;
    }
    bool is_leader = raft_id_equal(progress.member.id, self->core->id);
    *ret_id = progress.member.id;
    *ret_entries = is_leader ? 0 : replica_last_index(self) - progress.match;
    *ret_is_down = !is_leader && !core_follower_answers(self->core, &progress);
    return true;
}

/* Hand over to the member that will remain: make it a voter, then let it lead. Returns 0 after one
 * step towards this; ERR_ALREADY: it leads. */
static int hand_over(struct core *self, const struct raft_members *members, struct raft_id id)
{
    struct raft_members with = *members;
    if (raft_id_equal(id, self->id)) {
        return ERR_ALREADY;
    }
    if ((raft_members_find(members, id)->set & RAFT_LEARNER) == 0) {
        return replica_transfer(self->replica, id);
    }
    (void) raft_members_put(&with, id, RAFT_VOTER, 1);
    return propose_members(self, &with);
}

int replica_set_members(struct replica *self, const struct raft_members *target)
{
    struct core *core = self->core;
    struct raft_members now;
    if (core == NULL || core_is_busy(core)) {
        return ERR_AGAIN;
    }
    if (core->leads == 0) {
        return ERR_NOT_LEADER;
    }
    if (raft_members_check(target) != 0) {
        return ERR_BAD_CONFIG;
    }
    if (!replica_members(self, &now) || raft_members_is_joint(&now)) {
        return ERR_AGAIN;
    }
    /* first remove learners that are not in the target, then add new members as learners */
    struct raft_members with = now;
    for (unsigned i = with.count; i-- > 0;) {
        if ((with.member[i].set & RAFT_LEARNER) != 0 &&
            raft_members_find(target, with.member[i].id) == NULL) {
            raft_members_remove(&with, with.member[i].id);
        }
    }
    for (unsigned i = 0; i < target->count; i++) {
        const struct raft_member *wanted = &target->member[i];
        if (raft_members_find(&with, wanted->id) == NULL &&
            raft_members_put(&with, wanted->id, RAFT_LEARNER, wanted->priority) != 0) {
            return ERR_BAD_CONFIG;
        }
    }
    if (raft_members_equal(&now, target)) {
        return ERR_ALREADY;
    }
    if (!raft_members_equal(&now, &with)) {
        return propose_members(core, &with);
    }
    int error = target->count == 1 ? hand_over(core, &now, target->member[0].id) : ERR_ALREADY;
    return error == ERR_ALREADY ? propose_members(core, target) : error;
}

int replica_transfer(struct replica *self, struct raft_id to)
{
    if (self->core == NULL || core_is_busy(self->core)) {
        return ERR_AGAIN;
    }
    if (self->core->leads != 0 && !raft_id_equal(to, self->core->id) &&
        !replica_keeps_up(self, to)) {
        return ERR_THROTTLED;
    }
    tell_time(self->core);
    int error = raft_transfer(self->core->raft, to);
    if (error == 0) {
        core_touch(self->core);
    }
    return error;
}

void replica_decline(struct replica *self, bool declines)
{
    if (self->core != NULL) {
        self->core->declines = declines;
    }
}

uint64_t replica_confirm(struct replica *self)
{
    struct core *core = self->core;
    if (core == NULL || core->leads == 0) {
        return 0;
    }
    core->wants_round = true;
    core_touch(core);
    return core->round + 1;
}

bool replica_applies_own(const struct replica *self)
{
    return self->core != NULL && self->core->applies_own;
}

bool replica_was_handed_over(const struct replica *self)
{
    return self->core != NULL && self->core->handed != 0 &&
           self->core->handed == replica_term(self);
}

bool replica_is_transferring(const struct replica *self)
{
    struct raft_status status;
    if (self->core == NULL || self->core->raft == NULL) {
        return false;
    }
    raft_status_read(self->core->raft, &status);
    return !raft_id_is_none(status.transfer);
}

int replica_snapshot(const struct replica *self, uint64_t applied, struct replica_hard *ret_base)
{
    struct core *core = self->core;
    if (core == NULL || core->raft == NULL || applied < core->trail.base || applied == 0 ||
        applied > core->trail.last) {
        return ERR_AGAIN;
    }
    memset(ret_base, 0, sizeof(*ret_base));
    ret_base->commit = applied;
    ret_base->commit_term = raft_trail_reads.term_at(&core->trail, applied);
    ret_base->members_at = raft_trail_reads.members_at(&core->trail, applied, &ret_base->members);
    return 0;
}

int core_restart(struct core *self, const struct replica_hard *base)
{
    struct raft *raft = self->raft;
    struct replica_hard before = self->hard;
    raise_term(&self->hard, base->commit_term);
    self->hard.commit = base->commit;
    self->hard.commit_term = base->commit_term;
    self->hard.members_at = base->members_at;
    self->hard.members = base->members;
    self->hard.restored = true;
    self->raft = NULL; /* the core starts again when this hard state is on disk */
    int error = core_write_hard(self, &self->begin_wseq);
    if (error != 0) {
        self->raft = raft;
        self->hard = before;
        return error;
    }
    mem_free(raft);
    return 0;
}

int replica_restore(struct replica *self, const struct replica_hard *base)
{
    struct core *core = self->core;
    if (core == NULL || core_is_busy(core)) {
        return ERR_AGAIN;
    }
    const struct raft_trail_entry *own = raft_trail_at(&core->trail, base->commit);
    if (base->commit <= self->commit_index || (own != NULL && own->term == base->commit_term)) {
        return ERR_ALREADY;
    }
    return core_restart(core, base);
}
