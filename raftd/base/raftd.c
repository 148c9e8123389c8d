/* raftd: see the header. Gives the parts of the daemon access to each other, and proposes their
 * commands. */
#include "raftd/base/raftd.h"

#include "common/base/clock.h"
#include "common/base/err.h"
#include "common/run/log.h"
#include "common/store/steady.h"
#include "raftd/base/changes.h"
#include "raftd/base/core.h"
#include "raftd/base/level.h"
#include "raftd/base/proposals.h"
#include "raftd/base/to_leader.h"
#include "raftd/catalog/replies.h"

struct bus *raftd_bus(struct raftd *self)
{
    return daemon_bus(self->context);
}

const struct catalog *raftd_catalog(const struct raftd *self)
{
    return self->parts.catalog;
}

uint32_t raftd_node(const struct raftd *self)
{
    return (uint32_t) catalog_node(self->parts.catalog);
}

const char *raftd_data_dir(const struct raftd *self)
{
    return self->conf->daemon.data_dir;
}

struct watch *raftd_watch(struct raftd *self)
{
    return self->watch;
}

bool raftd_is_pending(const struct raftd *self, struct span key)
{
    return asks_has_key(self->asks, key);
}

bool raftd_leads(const struct raftd *self)
{
    return replica_leads(catalog_log_replica(self->parts.log)) &&
           self->old_copy(self->quorum) == WITNESS_SOUND;
}

bool raftd_hands_over(const struct raftd *self)
{
    return replica_is_transferring(catalog_log_replica(self->parts.log));
}

struct authorities *raftd_authorities(const struct raftd *self)
{
    return self->authorities;
}

struct generation *raftd_generation(const struct raftd *self)
{
    return self->generation;
}

struct claim *raftd_claim(const struct raftd *self)
{
    return self->claim;
}

const struct resign *raftd_resign(const struct raftd *self)
{
    return self->resign;
}

struct reconciler *raftd_reconciler(const struct raftd *self)
{
    return self->reconciler;
}

struct survey *raftd_survey(const struct raftd *self)
{
    return self->survey;
}

const struct replica *raftd_replica(const struct raftd *self)
{
    return catalog_log_replica(self->parts.log);
}

struct leader *raftd_leader(const struct raftd *self)
{
    return self->leader;
}

uint32_t raftd_leader_node(const struct raftd *self)
{
    return leader_is_followed(self->leader) ? leader_node(self->leader)
                                            : replica_leader(raftd_replica(self)).node;
}

bool raftd_votes(const struct raftd *self, uint32_t node)
{
    struct raft_members members;
    (void) replica_members(catalog_log_replica(self->parts.log), &members);
    for (unsigned i = 0; i < members.count; i++) {
        if (members.member[i].id.node == node && (members.member[i].set & RAFT_VOTER) != 0) {
            return true;
        }
    }
    return raftd_incarnation(self) == 0 && node == catalog_node(self->parts.catalog);
}

uint32_t raftd_incarnation(const struct raftd *self)
{
    return catalog_log_id(self->parts.log).incarnation;
}

struct membership *raftd_membership(const struct raftd *self)
{
    return self->membership;
}

const struct belonging *raftd_belonging(const struct raftd *self)
{
    return self->belonging;
}

struct joining *raftd_joining(const struct raftd *self)
{
    return self->joining;
}

struct quorum *raftd_quorum(const struct raftd *self)
{
    return self->quorum;
}

int raftd_bind(struct raftd *self)
{
    int error = bus_bind(raftd_bus(self));
    if (error != 0) {
        log_error("the bus cannot be bound", "run_dir=\"%s\" error=%s", self->conf->daemon.run_dir,
                  err_name(error));
    }
    self->is_bound = error == 0;
    return error;
}

bool raftd_reply(struct raftd *self, uint64_t ticket, Railgun__BusType type, struct span meta)
{
    return changes_answer(self->changes, ticket, &(struct result){.type = type, .reply = meta});
}

void raftd_pass_on(struct raftd *self, const struct bus_message *message)
{
    if (changes_let_go(self->changes, message->ticket)) {
        leader_pass_later(self->leader, message);
    }
}

struct changes *raftd_changes(const struct raftd *self)
{
    return self->changes;
}

/* --- proposing --- */

struct steady *raftd_steady(struct raftd *self)
{
    return self->steady;
}

bool raftd_log_takes(const struct raftd *self, size_t bytes)
{
    enum { HEAD_BYTES = 40 + STAMP_SIZE_MAX }; /* its times and stamp, and the fields' heads */
    return journal_takes(catalog_log_journal(self->parts.log), bytes + HEAD_BYTES);
}

int raftd_try_steps(struct raftd *self, struct span message, struct catalog_steps *ret_steps)
{
    return catalog_try_steps(self->parts.catalog, message, ret_steps);
}

/* A level_append_fn that also sets the command's times. */
static int raftd_append(void *ud, Railgun__CatalogCommand *command)
{
    struct raftd *self = ud;
    command->has_now_us = 1;
    command->now_us = timesource_real_us(self->parts.time);
    if (!command->has_steady_us) {
        command->has_steady_us = 1;
        command->steady_us = steady_us(self->steady);
    }
    LOCAL_BUF(packed);
    scan_pack(&packed, &command->base);
    /* A raftd stops for good at a command that it cannot read. */
    int error = scan_check(buf_span(&packed), command->base.descriptor, &scan_own);
    if (error != 0) {
        return error == ERR_TOO_LARGE ? error : ERR_BAD_REQUEST;
    }
    return catalog_log_propose(self->parts.log, buf_span(&packed), &self->proposed_index);
}

static int raftd_log(struct raftd *self, Railgun__CatalogCommand *command)
{
    return level_raise_and_append(self->parts.catalog, command, raftd_append, self);
}

int raftd_propose_own(struct raftd *self, Railgun__CatalogCommand *command)
{
    int error = self->is_draining || self->is_failed ? ERR_GOING_AWAY : raftd_log(self, command);
    if (error != 0 && error != ERR_GOING_AWAY) {
        log_warn("a command of the catalogue waits", "error=%s action=\"tried again\"",
                 err_name(error));
    }
    return error;
}

bool raftd_propose(struct raftd *self, Railgun__CatalogCommand *command, uint64_t ticket,
                   struct span key)
{
    return changes_propose(self->changes, ticket, command, key);
}

/* --- what `changes` calls --- */

static uint64_t on_now_ms(void *ud)
{
    (void) ud;
    return bus_clock_ms();
}

static uint64_t on_last_index(void *ud)
{
    return catalog_log_last_index(((struct raftd *) ud)->parts.log);
}

static bool on_is_pending(void *ud, struct span key)
{
    return raftd_is_pending(ud, key);
}

static int on_propose(void *ud, Railgun__CatalogCommand *command, uint64_t ticket, struct span key)
{
    struct raftd *self = ud;
    int error = asks_is_full(self->asks) ? ERR_OVERLOADED : raftd_log(self, command);
    if (error == 0) {
        asks_add(self->asks, self->proposed_index, ticket, key);
    }
    if (error == ERR_AGAIN || error == ERR_NO_MEMORY) {
        return ERR_OVERLOADED; /* tells the sender that nothing was done, and to try again */
    }
    return error == ERR_POISONED ? ERR_READ_ONLY : error;
}

static bool on_reply(void *ud, uint64_t ticket, const struct result *result)
{
    if (result->status != 0 && result->reply.size == 0) {
        return bus_reply_error(raftd_bus(ud), ticket, result->status, NULL) == 0;
    }
    struct bus_outgoing out = {
        .type = (uint16_t) result->type, .status = result->status, .meta = result->reply};
    return bus_reply(raftd_bus(ud), ticket, &out) == 0;
}

static void on_wake(void *ud)
{
    struct raftd *self = ud;
    loop_timer_ensure(daemon_loop(self->context), &self->answer_timer, 0);
}

static void on_answer_timer(struct wheel_timer *timer, void *ud)
{
    (void) timer;
    changes_log_answers(((struct raftd *) ud)->changes);
}

/* Changes that have waited for this start are refused if their object may have changed meanwhile.
 * The last commands show which objects those are. */
static void note_recent_commands(struct raftd *self)
{
    struct recovery *parts = &self->parts;
    uint64_t revision = catalog_revision(parts->catalog);
    size_t count = parts->recent_count;
    count = count != 0 && parts->recent[count - 1].index == revision ? count : 0;
    changes_note_load(self->changes, revision - count,
                      catalog_mode(parts->catalog)->set_back.revision != 0);
    for (size_t i = 0; i < count; i++) {
        changes_note_command(self->changes, parts->recent[i].index,
                             buf_span(&parts->recent[i].bytes));
    }
    recovery_forget_recent(parts);
}

void raftd_open_changes(struct raftd *self)
{
    struct catalog *catalog = self->parts.catalog;
    owner_timer(self->owner, &self->answer_timer, on_answer_timer, self);
    self->changes =
        changes_new(&(struct changes_io){on_now_ms, on_last_index, on_is_pending, on_propose,
                                         on_reply, on_wake, catalog_results(catalog), self});
    note_recent_commands(self);
}
