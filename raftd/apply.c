/* apply: handles what the catalogue's log reports: committed commands, a new leader, a gap that
 * needs a copy. Passes each change to the database, the watchers and the waiting request. */
#include "raftd/private.h"

#include "common/base/err.h"
#include "common/bus/bundle.h"
#include "common/run/log.h"
#include "common/store/steady.h"
#include "common/wire/catalog.view.h"
#include "raftd/base/barrier.h"
#include "raftd/base/changes.h"
#include "raftd/base/level.h"
#include "raftd/base/proposals.h"
#include "raftd/base/to_leader.h"
#include "raftd/cluster/generation.h"
#include "raftd/cluster/joining.h"
#include "raftd/cluster/membership.h"
#include "raftd/cluster/quorum.h"
#include "raftd/health/survey.h"
#include "raftd/leader/reaper.h"
#include "raftd/leader/reconciler.h"
#include "raftd/leader/room_maker.h"
#include "raftd/requests/handle.h"
#include "raftd/store/claim.h"

enum { RAFTD_STORE_PENDING_MAX = 1024 };

static void raftd_mirror_off(struct raftd *self, int error)
{
    log_warn("the database failed",
             "error=%s detail=\"%s\" action=\"running without it until the next start: the log has "
             "everything\"",
             err_name(error), catalog_store_problem(self->parts.store));
    catalog_store_close(&self->parts.store);
}

void raftd_save(struct raftd *self)
{
    if (self->parts.store == NULL) {
        return;
    }
    int error = catalog_store_commit(self->parts.store, self->parts.catalog);
    uint64_t now_ms = loop_now_ms(daemon_loop(self->context));
    if (error == 0 &&
        (now_ms >= self->checkpoint_due_ms || catalog_store_has_long_log(self->parts.store))) {
        self->checkpoint_due_ms = now_ms + self->conf->db_checkpoint_ms;
        error = catalog_store_checkpoint(self->parts.store);
    }
    if (error != 0) {
        raftd_mirror_off(self, error);
    }
}

void raftd_on_commit_timer(struct wheel_timer *timer, void *ud)
{
    (void) timer;
    struct raftd *self = (struct raftd *) ud;
    bus_flush(daemon_bus(self->context)); /* the answers of this turn need not wait for the disk */
    if (self->parts.store != NULL && !catalog_store_defers(self->parts.store)) {
        raftd_save(self);
    }
}

/* Write to the database when enough has changed, or after a moment. */
static void raftd_save_soon(struct raftd *self)
{
    if (self->parts.store == NULL || catalog_store_defers(self->parts.store)) {
        return;
    }
    if (catalog_store_pending(self->parts.store) >= RAFTD_STORE_PENDING_MAX ||
        catalog_store_has_long_log(self->parts.store)) {
        raftd_save(self);
    } else if (self->asks != NULL && !wheel_timer_is_running(&self->commit_timer)) {
        loop_timer_start(daemon_loop(self->context), &self->commit_timer, self->conf->db_commit_ms);
    }
}

void raftd_on_change(void *ud, const struct catalog_change *change)
{
    struct raftd *self = (struct raftd *) ud;
    if (self->parts.store != NULL) {
        catalog_store_put(self->parts.store, change);
    }
    if (self->watch != NULL) {
        watch_put(self->watch, change);
    }
    reconciler_on_change(self->reconciler, change);
    room_maker_on_change(self->room_maker, change);
    if (self->reaper != NULL && change->kind == CATALOG_STREAM_DELETED) {
        reaper_expect(self->reaper, change->stream->spec.numbers[SPEC_STREAM_DELETE_GRACE]);
    }
    if (self->membership != NULL && change->kind == CATALOG_MODE_CHANGED) {
        level_enforce(self->parts.catalog, raftd_bus(self), self->parts.log);
        reaper_look(self->reaper);
        claim_look(self->claim);
    }
    if (self->membership != NULL && change->kind == CATALOG_NODES_CHANGED) {
        membership_nodes_changed(self->membership);
        quorum_look(self->quorum);
        survey_look(self->survey);
    }
}

/* This command has begun a grace period, by the leader's clock. If this node leads later, its own
 * clock ends that period, and so must not be ahead. Setting the clock back is always safe: if the
 * command is old, grace periods only get longer. Setting it forward would shorten the grace periods
 * of other streams, so that is done only if there are none. */
static void raftd_follow_clock(struct raftd *self, struct span command)
{
    struct catalog_command_view given = catalog_command_view(command);
    uint64_t theirs_us = given.has_steady_us ? given.steady_us : given.now_us;
    if (self->steady == NULL) {
        self->has_replayed_deletion = true;
    } else if (!raftd_leads(self) && (theirs_us < steady_us(self->steady) ||
                                      catalog_deleted_count(self->parts.catalog) == 1)) {
        steady_begin_at(self->steady, theirs_us);
    }
}

static void raftd_on_apply(void *ud, uint64_t index, struct span command)
{
    struct raftd *self = (struct raftd *) ud;
    struct catalog_outcome outcome;
    if (self->is_failed || index <= catalog_revision(self->parts.catalog)) {
        return; /* the process ends, or the catalogue already contains the command */
    }
    int error = catalog_apply(self->parts.catalog, index, command, &outcome);
    if (error != 0) { /* this version does not know the command: another node proposed it */
        self->is_failed = true;
        daemon_fail(self->context, "a command of the catalogue is not understood",
                    "it comes from another node; run the same version on all nodes");
        return;
    }
    if (outcome.begins_grace) {
        raftd_follow_clock(self, command);
    }
    if (self->watch != NULL) {
        watch_seal(self->watch);
    }
    if (self->changes != NULL) {
        changes_note_command(self->changes, index, command);
    }
    uint64_t ticket;
    if (self->asks != NULL && asks_take(self->asks, index, &ticket) &&
        !room_maker_take(self->room_maker, ticket, command, &outcome)) {
        handle_applied(self, ticket, &outcome);
        (*self->commands)++;
    }
    if (self->reaper != NULL && outcome.command == CATALOG_REAP &&
        catalog_command_view(command).steady_us != UINT64_MAX) {
        reaper_look(self->reaper); /* one command may not have removed all streams that are due */
    }
    if (self->joining != NULL && outcome.command == CATALOG_CLUSTER) {
        joining_applied(self->joining, &outcome);
    }
    catalog_outcome_release(&outcome);
    raftd_save_soon(self);
}

static void raftd_on_poisoned(void *ud, const char *cause)
{
    char detail[200];
    struct raftd *self = (struct raftd *) ud;
    self->is_failed = true;
    (void) snprintf(detail, sizeof(detail),
                    "a write or sync failed: %s; repair the disk, then start again", cause);
    daemon_fail(self->context, "the journal failed", detail);
}

/* --- a group of several nodes --- */

static void raftd_on_send(void *ud, uint32_t node, struct span message)
{
    if (generation_awaited(((struct raftd *) ud)->generation) == 0) {
        quorum_send(((struct raftd *) ud)->quorum, node, message);
    }
}

static void raftd_on_lead(void *ud)
{
    struct raftd *self = (struct raftd *) ud;
    log_info("this node leads the catalogue", "revision=%" PRIu64,
             catalog_revision(self->parts.catalog));
    survey_look(self->survey);
    leader_set(self->leader, 0, raftd_leads(self));
    reaper_look(self->reaper);
    room_maker_lead(self->room_maker);
    reconciler_lead(self->reconciler);
    loop_timer_start(daemon_loop(self->context), &self->level_timer, 0);
}

static void raftd_on_follow(void *ud, uint32_t leader)
{
    struct raftd *self = (struct raftd *) ud;
    log_info("the leader of the catalogue has changed", "node=%" PRIu32, leader);
    leader_set(self->leader, leader, false);
    changes_resign(self->changes);
    barrier_give_up(self->barrier);
    survey_look(self->survey);
    joining_end(self->joining);
}

/* These commands will never be applied, or were applied by other nodes: the outcome of the requests
 * is unknown. */
static void raftd_forget_asks(struct raftd *self, uint64_t first, uint64_t last)
{
    uint64_t ticket;
    LOCAL_BUF(token);
    while (asks_take_any(self->asks, first, last, &ticket)) {
        /* the token is not sent to anybody */
        (void) joining_token(self->joining, ticket, &token);
        handle_refuse(self, ticket, ERR_TIMEOUT, NULL);
    }
}

static void raftd_on_cut(void *ud, uint64_t from)
{
    raftd_forget_asks((struct raftd *) ud, from, UINT64_MAX);
}

static void raftd_on_confirmed(void *ud, uint64_t round)
{
    barrier_confirmed(((struct raftd *) ud)->barrier, round);
}

static void raftd_on_behind(void *ud)
{
    quorum_catch_up(((struct raftd *) ud)->quorum);
}

/* The copy is on disk before the log continues from it. After a crash in between, the copy is still
 * a true state of the catalogue. */
void raftd_take_copy(struct raftd *self, struct span copy)
{
    struct replica_hard base;
    struct span log = catalog_copy_view(copy).log;
    int error = replica_hard_decode(log, 0, &base);
    if (error == 0 && base.commit <= replica_commit_index(catalog_log_replica(self->parts.log))) {
        return; /* the log has caught up meanwhile */
    }
    catalog_release_cancel(&self->release);
    error = error != 0 ? error : recovery_write_copy(&self->parts, copy);
    error = error != 0 ? error : replica_restore(catalog_log_replica(self->parts.log), &base);
    if (error == ERR_ALREADY && base.commit > catalog_revision(self->parts.catalog)) {
        error = 0; /* the log has that entry, but nobody has told it that it is committed */
    }
    if (error != 0) {
        log_warn("the catalogue could not be copied", "error=%s action=\"tried again\"",
                 err_name(error));
        return;
    }
    error = catalog_take_copy(self->parts.catalog, copy, &log);
    if (error != 0) {
        self->is_failed = true;
        daemon_fail(self->context, "the leader's catalogue is not understood",
                    "run the same version on all nodes");
        return;
    }
    log_info("catalogue copied from the leader", "revision=%" PRIu64,
             catalog_revision(self->parts.catalog));
    uint64_t first_us = catalog_first_deleted_us(self->parts.catalog);
    if (first_us != 0) {
        steady_begin_at(self->steady, first_us); /* the copy does not tell the time */
    }
    changes_note_load(self->changes, catalog_revision(self->parts.catalog),
                      catalog_mode(self->parts.catalog)->set_back.revision != 0);
    raftd_forget_asks(self, 0, catalog_revision(self->parts.catalog));
    watch_restart(self->watch);
    raftd_save(self);
    if (!self->is_bound && raftd_bind(self) == 0) {
        daemon_ready(self->context);
    }
}

struct catalog_log_handlers raftd_log_handlers(struct raftd *self)
{
    return (struct catalog_log_handlers){.apply = raftd_on_apply,
                                         .poisoned = raftd_on_poisoned,
                                         .ud = self,
                                         .send = raftd_on_send,
                                         .lead = raftd_on_lead,
                                         .follow = raftd_on_follow,
                                         .cut = raftd_on_cut,
                                         .behind = raftd_on_behind,
                                         .confirmed = raftd_on_confirmed};
}
