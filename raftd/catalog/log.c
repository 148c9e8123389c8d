/* catalog_log: see the header. Must never accept a log that may lack an entry: the catalogue would
 * differ from what was acknowledged. */
#include "raftd/catalog/log.h"

#include <inttypes.h>
#include <poll.h>
#include <stdio.h>

#include "common/base/clock.h"
#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/rand.h"
#include "common/replica/stop.h"
#include "common/run/small_file.h"

/* Times of a group. Election timeouts are long, so that a busy machine does not cause new
 * elections. Heartbeats are far apart, because they are what wakes an idle machine most often. */
enum { HEARTBEAT_US = 150000, ELECTION_US_MIN = 350000, ELECTION_US_MAX = 650000 };

struct catalog_log {
    struct catalog_log_handlers handlers;
    struct journal *journal;
    struct replica_set *set;
    struct replica *replica;
    struct raft_id id;
    struct replica_found found; /* what was found in the journal, until it is replayed */
    int found_error;
    uint64_t applied_position;
    bool is_tail_damaged; /* there is a damaged range behind the last entry */
    bool is_vote_damaged; /* a damaged range may have had the newest hard state */
    const char *dir;      /* of the journal, while it is opened */
    bool is_disordered;   /* entries are not in order of index: several replicas wrote this log */
};

/* --- what the journal has --- */

static void catalog_log_on_extent(void *ud, const struct extent *extent)
{
    struct catalog_log *self = (struct catalog_log *) ud;
    if (extent->group != CATALOG_LOG_GROUP) {
        return;
    }
    if (!self->found.has_hard && extent->first_index <= replica_found_last(&self->found)) {
        self->is_disordered = true;
    }
    replica_found_extent(&self->found, extent);
    self->is_tail_damaged = false;
}

static void catalog_log_on_control(void *ud, const struct journal_entry *entry)
{
    struct catalog_log *self = (struct catalog_log *) ud;
    if (entry->type == JOURNAL_HARD_STATE && entry->group == CATALOG_LOG_GROUP) {
        int error = replica_found_hard(&self->found, entry);
        self->found_error = error != 0 ? error : self->found_error;
        self->is_vote_damaged = false;
    }
}

static void catalog_log_on_flaw(void *ud, const char *name, const char *problem, const char *remedy)
{
    small_file_log_damage(((const struct catalog_log *) ud)->dir, name, problem, remedy);
}

static void catalog_log_on_corrupt(void *ud, uint64_t position, uint64_t bytes,
                                   const struct journal_entry *known)
{
    struct catalog_log *self = (struct catalog_log *) ud;
    char name[32];
    (void) bytes;
    (void) snprintf(name, sizeof(name), "%010" PRIu64 ".jnl", position >> 32);
    catalog_log_on_flaw(self, name, "damaged, cut short or missing",
                        "none, unless an error follows");
    self->is_vote_damaged |= known == NULL || known->type == JOURNAL_HARD_STATE;
    /* All entries in this journal belong to this log. So damage can only be ignored if it certainly
     * did not hit an entry. */
    if (known == NULL || known->type == JOURNAL_ENTRY) {
        self->is_tail_damaged = true;
    }
}

/* --- handlers --- */

/* Entries of Raft itself have no command. */
static struct span command_of(const struct journal_entry *entry)
{
    return entry->kind == CATALOG_LOG_KIND_COMMAND ? entry->payload.bytes : (struct span){0};
}

static void catalog_log_on_apply(void *ud, const struct journal_entry *entry, uint64_t position,
                                 uint32_t frame_bytes)
{
    (void) frame_bytes;
    struct catalog_log *self = (struct catalog_log *) ud;
    self->applied_position = position;
    self->handlers.apply(self->handlers.ud, entry->index, command_of(entry));
}

static void catalog_log_on_poisoned(void *ud)
{
    struct catalog_log *self = (struct catalog_log *) ud;
    self->handlers.poisoned(self->handlers.ud, journal_failure(self->journal));
}

static void catalog_log_on_send(void *ud, uint32_t node, struct span message)
{
    struct catalog_log *self = (struct catalog_log *) ud;
    self->handlers.send(self->handlers.ud, node, message);
}

static void catalog_log_on_lead(void *ud, uint64_t term)
{
    (void) term;
    struct catalog_log *self = (struct catalog_log *) ud;
    self->handlers.lead(self->handlers.ud);
}

static void catalog_log_on_follow(void *ud, struct raft_id leader)
{
    struct catalog_log *self = (struct catalog_log *) ud;
    self->handlers.follow(self->handlers.ud, leader.node);
}

static void catalog_log_on_cut(void *ud, uint64_t from)
{
    struct catalog_log *self = (struct catalog_log *) ud;
    self->handlers.cut(self->handlers.ud, from);
}

static void catalog_log_on_behind(void *ud, uint64_t index)
{
    (void) index;
    struct catalog_log *self = (struct catalog_log *) ud;
    self->handlers.behind(self->handlers.ud);
}

static void catalog_log_on_confirmed(void *ud, uint64_t round)
{
    struct catalog_log *self = (struct catalog_log *) ud;
    self->handlers.confirmed(self->handlers.ud, round);
}

/* --- opening --- */

uint64_t catalog_log_last_index(const struct catalog_log *self)
{
    return self->replica != NULL ? replica_last_index(self->replica)
                                 : replica_found_last(&self->found);
}

static uint32_t new_incarnation(void)
{
    uint32_t incarnation = 0;
    while (incarnation == 0) {
        incarnation = (uint32_t) entropy_u64();
    }
    return incarnation;
}

/* If a log has no hard state, its node is new or was always alone. */
static int catalog_log_open_replica(struct catalog_log *self, uint32_t joined)
{
    const struct replica_found *found = &self->found;
    if (self->found_error != 0) {
        return self->found_error;
    }
    if (!found->has_hard && (joined == 0 || found->count != 0)) {
        self->replica =
            replica_open(self->set, CATALOG_LOG_GROUP, 1, replica_found_last(found), self);
        return 0;
    }
    if (self->is_tail_damaged) {
        return ERR_CORRUPT; /* other nodes may rely on an entry that was there */
    }
    self->id = found->has_hard ? found->hard.id : (struct raft_id){joined, new_incarnation()};
    return replica_open_member(self->set, CATALOG_LOG_GROUP, self->id, found, NULL, self,
                               &self->replica);
}

int catalog_log_open(const struct journal_options *options, uint32_t joined,
                     const struct catalog_log_handlers *handlers,
                     struct journal_recovery *ret_recovery, struct catalog_log **ret_log)
{
    struct catalog_log *self = MEM_NEW(struct catalog_log);
    self->handlers = *handlers;
    self->dir = options->dir;
    struct journal_visitor visitor = {
        .on_extent = catalog_log_on_extent,
        .on_control = catalog_log_on_control,
        .on_corrupt = catalog_log_on_corrupt,
        .on_flaw = catalog_log_on_flaw,
        .ud = self,
    };
    int error = journal_open(options, &visitor, ret_recovery, &self->journal);
    if (error == 0) {
        struct replica_handlers replica_handlers = {
            .apply = catalog_log_on_apply,
            .poisoned = catalog_log_on_poisoned,
            .set_ud = self,
            .send = catalog_log_on_send,
            .lead = catalog_log_on_lead,
            .follow = catalog_log_on_follow,
            .cut = catalog_log_on_cut,
            .behind = catalog_log_on_behind,
            .confirmed = catalog_log_on_confirmed,
        };
        struct raft_config config;
        raft_config_init(&config);
        config.members_max = RAFT_MEMBERS_MAX;
        config.heartbeat_us = HEARTBEAT_US;
        config.election_timeout_us_min = ELECTION_US_MIN;
        config.election_timeout_us_max = ELECTION_US_MAX;
        self->set = replica_set_new(self->journal, &replica_handlers);
        replica_set_configure(self->set, &config);
        replica_set_advance(self->set, timesource_monotonic_us(timesource_system()));
        error = catalog_log_open_replica(self, joined);
    }
    if (error != 0) {
        catalog_log_close(&self);
        return error;
    }
    *ret_log = self;
    return 0;
}

void catalog_log_close(struct catalog_log **self)
{
    struct catalog_log *log = *self;
    if (log == NULL) {
        return;
    }
    replica_close(&log->replica);
    replica_set_destroy(&log->set);
    journal_close(&log->journal);
    replica_found_release(&log->found);
    MEM_FREE(*self);
}

/* --- a new generation --- */

static void catalog_log_on_written(void *ud, const struct journal_done *done)
{
    *(int *) ud = done->error;
}

static int catalog_log_write_hard(struct journal *journal, struct span hard)
{
    struct replica_hard state;
    uint64_t wseq;
    int error = replica_hard_decode(hard, 0, &state);
    struct payload *payload = error == 0 ? payload_copy(hard) : NULL;
    if (payload == NULL) {
        return error != 0 ? error : ERR_NO_MEMORY;
    }
    const struct journal_entry entry = {.type = JOURNAL_HARD_STATE,
                                        .group = CATALOG_LOG_GROUP,
                                        .term = state.commit_term,
                                        .payload = {payload, payload_span(payload)}};
    error = journal_append(journal, &entry, &wseq);
    payload_unref(&payload);
    journal_submit(journal);
    while (error == 0 && journal_poll(journal, catalog_log_on_written, &error) == 0) {
        struct pollfd waiting = {.fd = journal_fd(journal), .events = POLLIN};
        (void) poll(&waiting, 1, -1); /* after a signal, the loop waits again */
    }
    return error;
}

int catalog_log_create(const struct journal_options *options, struct span hard)
{
    struct journal *journal = NULL;
    int error = journal_open(options, NULL, NULL, &journal);
    error = error != 0 ? error : catalog_log_write_hard(journal, hard);
    journal_close(&journal);
    return error;
}

uint64_t catalog_log_last_term(const struct catalog_log *self)
{
    struct replica_hard last;
    if (!replica_is_member(self->replica)) {
        return replica_term(self->replica);
    }
    int error = replica_snapshot(self->replica, replica_last_index(self->replica), &last);
    return error == 0 ? last.commit_term : 0;
}

void catalog_log_apply_rest(const struct catalog_log *self, struct catalog *catalog)
{
    struct journal_entry entry;
    struct catalog_outcome outcome;
    while (replica_entry(self->replica, catalog_revision(catalog) + 1, &entry) &&
           catalog_apply(catalog, entry.index, command_of(&entry), &outcome) == 0) {
        catalog_outcome_release(&outcome);
    }
}

/* --- replay --- */

struct catalog_log_replaying {
    catalog_log_visit_fn *visit;
    void *ud;
    uint64_t index; /* the last visited index */
    int error;
};

static int catalog_log_replay_one(void *ud, const struct journal_entry *entry, uint64_t position,
                                  uint32_t frame_bytes)
{
    (void) position;
    (void) frame_bytes;
    struct catalog_log_replaying *replaying = (struct catalog_log_replaying *) ud;
    bool is_own = entry->kind == REPLICA_KIND_BLANK || entry->kind == REPLICA_KIND_MEMBERS;
    if (entry->kind != CATALOG_LOG_KIND_COMMAND && !is_own) {
        replaying->error = ERR_CORRUPT;
    } else {
        replaying->error = replaying->visit(replaying->ud, entry->index, command_of(entry));
        replaying->index = entry->index;
    }
    return replaying->error;
}

/* Check that no entry after `applied` is missing. */
static int catalog_log_check(const struct catalog_log *self, uint64_t applied, struct buf *problem)
{
    uint64_t last = replica_found_last(&self->found);
    if (self->is_tail_damaged) {
        buf_printf(problem, "the end of the log is damaged after entry %" PRIu64, last);
        return ERR_CORRUPT;
    }
    if (self->is_disordered) {
        buf_printf(problem, "entries of the log are out of order");
        return ERR_CORRUPT;
    }
    if (applied > last && self->id.node == 0) {
        buf_printf(problem,
                   "the database knows entries up to %" PRIu64 ", the log ends at %" PRIu64
                   ": the journal was lost or replaced",
                   applied, last);
        return ERR_CORRUPT;
    }
    uint64_t reached = applied;
    for (size_t i = 0; i < self->found.count; i++) {
        const struct extent *extent = &self->found.extents[i];
        if (extent->first_index > reached + 1) {
            buf_printf(problem, "entries %" PRIu64 " to %" PRIu64 " of the log are damaged",
                       reached + 1, extent->first_index - 1);
            return ERR_CORRUPT;
        }
        reached = extent->last_index > reached ? extent->last_index : reached;
    }
    return 0;
}

int catalog_log_replay(struct catalog_log *self, uint64_t applied_index,
                       catalog_log_visit_fn *visit, void *ud, struct buf *problem)
{
    int error = catalog_log_check(self, applied_index, problem);
    if (error != 0) {
        return error;
    }
    struct catalog_log_replaying replaying = {visit, ud, applied_index, 0};
    uint64_t committed = replica_found_committed(&self->found);
    if (committed > applied_index) {
        error = replica_found_read(&self->found, self->journal, CATALOG_LOG_GROUP, applied_index,
                                   committed, catalog_log_replay_one, &replaying);
        error = replaying.error != 0 ? replaying.error : error;
    }
    if (error != 0) {
        buf_printf(problem, "entry %" PRIu64 " of the log: %s", replaying.index + 1,
                   err_text(error));
        return error;
    }
    replica_found_release(&self->found); /* new entries are applied from memory */
    return 0;
}

int catalog_log_visit_last(struct catalog_log *self, uint64_t count, catalog_log_visit_fn *visit,
                           void *ud)
{
    uint64_t committed = replica_found_committed(&self->found);
    uint64_t after = committed > count ? committed - count : 0;
    struct catalog_log_replaying replaying = {visit, ud, after, 0};
    int error = replica_found_read(&self->found, self->journal, CATALOG_LOG_GROUP, after, committed,
                                   catalog_log_replay_one, &replaying);
    return replaying.error != 0 ? replaying.error : error;
}

static int catalog_log_take_first(void *ud, const struct journal_entry *entry, uint64_t position,
                                  uint32_t frame_bytes)
{
    (void) position;
    (void) frame_bytes;
    buf_append((struct buf *) ud, entry->payload.bytes);
    return 1;
}

int catalog_log_first(struct catalog_log *self, struct buf *out)
{
    if (self->found.count == 0) {
        return self->is_tail_damaged ? ERR_CORRUPT : ERR_NOT_FOUND;
    }
    return replica_found_read(&self->found, self->journal, CATALOG_LOG_GROUP, 0, 1,
                              catalog_log_take_first, out);
}

/* --- use --- */

int catalog_log_propose(struct catalog_log *self, struct span command, uint64_t *ret_index)
{
    struct payload *payload = payload_copy(command);
    if (payload == NULL) {
        return ERR_NO_MEMORY;
    }
    struct slice slice = slice_make(payload, payload_span(payload));
    payload_unref(&payload);
    /* 0 records makes it a control entry, which may use the journal's reserve on a full disk. */
    int error =
        replica_propose(self->replica, CATALOG_LOG_KIND_COMMAND, 0, 0, 0, &slice, ret_index);
    slice_release(&slice);
    return error;
}

struct journal *catalog_log_journal(const struct catalog_log *self)
{
    return self->journal;
}

uint64_t catalog_log_applied_position(const struct catalog_log *self)
{
    return self->applied_position;
}

int catalog_log_fd(const struct catalog_log *self)
{
    return journal_fd(self->journal);
}

void catalog_log_poll(struct catalog_log *self)
{
    (void) replica_set_poll(self->set); /* the number of completions does not matter */
}

void catalog_log_submit(struct catalog_log *self)
{
    replica_set_turn(self->set);
    journal_submit(self->journal);
}

/* --- a group of several nodes --- */

struct raft_id catalog_log_id(const struct catalog_log *self)
{
    return self->id;
}

bool catalog_log_may_lack_vote(const struct catalog_log *self)
{
    return self->is_vote_damaged;
}

bool catalog_log_only_learns(const struct catalog_log *self)
{
    struct raft_members members;
    (void) replica_members(self->replica, &members);
    const struct raft_member *own = raft_members_find(&members, self->id);
    return own != NULL && own->set == RAFT_LEARNER && own->priority == 0;
}

int catalog_log_renew_id(struct catalog_log *self)
{
    struct replica_hard *hard = &self->found.hard;
    struct raft_members newest;
    (void) replica_members(self->replica, &newest); /* those of the hard state are committed */
    if (hard->members.count == 0 || raft_members_find(&hard->members, self->id) != NULL ||
        raft_members_find(&newest, self->id) != NULL) {
        return 0;
    }
    replica_close(&self->replica);
    hard->id.incarnation = new_incarnation();
    self->id = hard->id;
    int error = replica_open_member(self->set, CATALOG_LOG_GROUP, self->id, &self->found, NULL,
                                    self, &self->replica);
    if (error == 0) {
        (void) replica_renew(self->replica); /* if this fails, the next hard state has the ID */
    }
    return error;
}

int catalog_log_copy(const struct catalog_log *self, const struct catalog *catalog, struct buf *out)
{
    struct replica_hard base;
    uint8_t packed[REPLICA_HARD_BYTES_MAX];
    int error = replica_snapshot(self->replica, catalog_revision(catalog), &base);
    if (error == 0) {
        catalog_write_copy(catalog, span_make(packed, replica_hard_encode(&base, packed)), out);
    }
    return error;
}

int catalog_log_grow(struct catalog_log *self, uint32_t node)
{
    struct raft_id id = {node, new_incarnation()};
    int error = replica_grow(self->replica, id);
    self->id = error == 0 ? id : self->id;
    return error;
}

struct replica *catalog_log_replica(const struct catalog_log *self)
{
    return self->replica;
}

void catalog_log_advance(struct catalog_log *self, uint64_t now_us)
{
    replica_set_advance(self->set, now_us);
}

uint64_t catalog_log_deadline(const struct catalog_log *self)
{
    return replica_set_deadline(self->set);
}

void catalog_log_receive(struct catalog_log *self, uint64_t now_us, struct span message)
{
    (void) replica_set_receive(self->set, now_us, message); /* a bad message counts as lost */
}
