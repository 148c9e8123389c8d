/* raftd: the main function of the coordinator: starts and stops its parts, and orders the work of
 * one turn. requests/ decides requests, the catalogue keeps the state, its log makes it durable,
 * and watch sends changes to other daemons. Nothing is answered before it is durable. */

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/daemon/admission.h"
#include "common/daemon/disk_notes.h"
#include "common/daemon/nodes.h"
#include "common/run/log.h"
#include "common/run/owner.h"
#include "common/run/turns.h"
#include "common/store/small_disk.h"
#include "common/store/steady.h"
#include "raftd/base/changes.h"
#include "raftd/base/level.h"
#include "raftd/base/proposals.h"
#include "raftd/base/barrier.h"
#include "raftd/cluster/quorum.h"
#include "raftd/join/enter.h"
#include "raftd/join/forming.h"
#include "raftd/base/to_leader.h"
#include "raftd/join/secret.h"
#include "raftd/join/services.h"
#include "raftd/store/catch_up.h"
#include "raftd/store/claim.h"
#include "raftd/cluster/authorities.h"
#include "raftd/cluster/belonging.h"
#include "raftd/store/object_store.h"
#include "raftd/gauges.h"
#include "raftd/cluster/generation.h"
#include "raftd/cluster/joining.h"
#include "raftd/cluster/membership.h"
#include "raftd/private.h"
#include "raftd/leader/reaper.h"
#include "raftd/leader/reconciler.h"
#include "raftd/leader/room_maker.h"
#include "raftd/health/resign.h"
#include "raftd/settings.h"
#include "raftd/health/survey.h"

enum { RAFTD_HAND_OVER_MS = 3000, RAFTD_RAISE_AGAIN_MS = 1000 };

/* --- the turn --- */

static void raftd_on_log_ready(void *ud, unsigned events)
{
    TURN_JOB("changing the catalogue");
    (void) events;
    struct raftd *self = (struct raftd *) ud;
    catalog_log_poll(self->parts.log);
}

/* Start the write to disk first, and inform watchers while it runs. */
static void raftd_on_turn_end(void *ud)
{
    TURN_JOB("changing the catalogue");
    struct raftd *self = (struct raftd *) ud;
    if (!self->is_failed) {
        generation_announce(self->generation);
        resign_turn(self->resign);
        resign_compare(self->resign, survey_reports(self->survey),
                       object_store_is_set(claim_store(self->claim)));
        if (!quorum_turn(self->quorum)) {
            catalog_release_turn(&self->release, &self->parts,
                                 loop_now_ms(daemon_loop(self->context)));
        }
        catalog_log_submit(self->parts.log);
        quorum_wait(self->quorum);
    }
    watch_flush(self->watch);
    if (self->is_draining && asks_count(self->asks) == 0 &&
        (loop_now_ms(daemon_loop(self->context)) >= self->hand_over_until_ms ||
         !quorum_hand_over(self->quorum))) {
        daemon_drained(self->context);
    }
}

/* Raise an old level, also if the leader has nothing else to propose. */
static void raftd_on_level_timer(struct wheel_timer *timer, void *ud)
{
    struct raftd *self = ud;
    if (!level_is_old(self->parts.catalog)) {
        return;
    }
    if (raftd_leads(self) && raftd_propose_own(self, NULL) == 0) {
        log_info("the level is raised to 6", "from=%" PRIu32, catalog_level(self->parts.catalog));
    }
    loop_timer_start(daemon_loop(self->context), timer, RAFTD_RAISE_AGAIN_MS);
}

static int raftd_send_changes(void *ud, struct bus_link *link, struct span changes)
{
    (void) ud;
    return bus_tell(link, RAILGUN__BUS_TYPE__BUS_CATALOG_CHANGES, changes);
}

/* --- start and stop --- */

static void raftd_stop(void *ud)
{
    struct raftd *self = (struct raftd *) ud;
    if (self == NULL) {
        return;
    }
    forming_close(&self->forming);
    raftd_save(self);
    loop_fd_remove(&self->log_fd);
    owner_destroy(&self->owner);
    watch_destroy(&self->watch);
    asks_destroy(&self->asks);
    changes_destroy(&self->changes);
    steady_close(&self->steady);
    catalog_release_cancel(&self->release);
    recovery_release(&self->parts);
    mem_free(self->secret);
    mem_free(self);
}

/* If the clock's file is missing, continue from the first deletion, so that a wrong wall clock
 * cannot end a grace period early. Do the same after a replayed deletion that may come from another
 * node: a crash may have prevented raftd_follow_clock. */
static int raftd_open_clock(struct raftd *self)
{
    LOCAL_FD(dir_fd, fs_open_dir(self->conf->daemon.data_dir));
    if (dir_fd < 0) {
        return dir_fd;
    }
    bool found;
    self->steady = steady_open(dir_fd, self->parts.time, &found);
    uint64_t first_us = catalog_first_deleted_us(self->parts.catalog);
    if ((!found || (self->has_replayed_deletion && self->has_identity)) && first_us != 0) {
        steady_begin_at(self->steady, first_us);
    }
    return 0;
}

/* Read this node's identity in the cluster. A node that was always alone has none. If the key
 * exists but cannot be read, stop: a new key would replace it, and the other nodes would not
 * recognise this node. */
static int raftd_read_identity(struct raftd *self)
{
    const char *dir = self->conf->daemon.data_dir;
    int error = nodes_read_identity(dir, &self->identity);
    self->has_identity = error == 0;
    LOCAL_FD(dir_fd, fs_open_dir(dir));
    if (dir_fd < 0) {
        return 0; /* recovery creates the folder, or reports the error */
    }
    if (error == 0 || error == ERR_NOT_FOUND) {
        return 0;
    }
    log_error("node-key cannot be read", "dir=\"%s\" error=%s reason=\"%s\" remedy=\"%s\"", dir,
              err_name(error), err_reason(error),
              error == ERR_BAD_FORMAT ? "restore it from a copy, or start the version that wrote it"
                                      : "make it a plain file that this user can read");
    return error;
}

/* Returns cluster.id, or nil if it is not set. */
static struct uuid raftd_wanted_cluster(const struct raftd_conf *conf)
{
    struct uuid id;
    return uuid_parse(span_of(conf->cluster_id), &id) == 0 ? id : (struct uuid){0};
}

static void raftd_open_belonging(struct raftd *self)
{
    const struct belonging_options options = {
        .raftd = self,
        .loop = daemon_loop(self->context),
        .secret = self->secret,
        .seeds = self->conf->cluster_seeds,
        .cluster_port = (uint16_t) self->conf->cluster_port,
        .cluster = raftd_wanted_cluster(self->conf),
    };
    self->belonging = belonging_new(self->owner, &options);
}

static int raftd_open_membership(struct raftd *self)
{
    self->joining = joining_new(self->owner, self, daemon_loop(self->context),
                                self->conf->cluster_advertise, self->secret);
    const struct membership_options options = {
        .raftd = self,
        .joining = self->joining,
        .loop = daemon_loop(self->context),
        .data_dir = self->conf->daemon.data_dir,
        .run_dir = self->conf->daemon.run_dir,
        .reminder_dir = self->conf->cluster_reminder_dir,
        .cluster_port = (uint16_t) self->conf->cluster_port,
        .advertise = self->conf->cluster_advertise,
        .zone = self->conf->cluster_zone,
        .machine = self->conf->cluster_machine,
        .seeds = self->conf->cluster_seeds,
        .peers = self->conf->cluster_peers,
        .identity = self->has_identity ? &self->identity : NULL,
    };
    int error = membership_open(self->owner, &options, &self->membership);
    if (error == 0 && self->secret->is_set && !self->has_identity &&
        catalog_nodes(self->parts.catalog) == NULL) { /* others with the secret may join */
        LOCAL_BUF(detail);
        error = membership_begin(self->membership, &detail);
        if (error != 0) {
            log_error("no other node can join", "reason=\"%s\"", buf_text(&detail));
        }
    }
    return error;
}

static int raftd_open_log(struct raftd *self)
{
    struct loop *loop = daemon_loop(self->context);
    self->barrier = barrier_new(self->owner, loop, raftd_pass_request, self);
    self->leader = leader_new(self->owner, raftd_bus(self), loop, raftd_lead_request, self);
    /* Until the leader has added a new node to the group, that node knows only its contact. */
    leader_set(self->leader, self->has_identity ? self->identity.contact.node : 0,
               raftd_leads(self));
    self->resign = resign_new(self->owner, loop, catalog_log_replica(self->parts.log));
    self->quorum = quorum_new(self->owner, self, loop, self->parts.log, self->leader,
                              self->conf->daemon.data_dir, raftd_take_copy);
    if (self->quorum == NULL) {
        return ERR_IO;
    }
    self->reaper = reaper_new(self->owner, self, loop);
    self->room_maker = room_maker_new(self->owner, self, loop);
    self->reconciler = reconciler_new(self->owner, self, loop);
    self->log_fd =
        loop_fd_add(loop, catalog_log_fd(self->parts.log), LOOP_READ, raftd_on_log_ready, self);
    if (self->log_fd == NULL) {
        log_error("the journal cannot be watched", "error=%s", err_name(ERR_NO_MEMORY));
        return ERR_NO_MEMORY;
    }
    level_enforce(self->parts.catalog, raftd_bus(self), self->parts.log);
    loop_timer_start(loop, &self->level_timer, 0);
    return generation_open(self->owner, self, self->context, self->parts.log, &self->generation);
}

static int raftd_open(struct raftd *self)
{
    int error = raftd_read_identity(self);
    if (error != 0) {
        return error;
    }
    bool has_joined = self->has_identity && self->identity.contact.node != 0;
    const uint64_t usual = 8 << 20; /* the default of both sizes */
    uint64_t disk = small_disk_measure(self->conf->daemon.data_dir);
    bool keeps = disk < SMALL_DISK_BYTES && small_disk_has_file(self->conf->daemon.data_dir, usual);
    uint64_t least = keeps ? usual : 0;
    self->parts = (struct recovery){
        .data_dir = self->conf->daemon.data_dir,
        .cache_bytes = self->conf->db_cache_bytes,
        .journal = {.file_bytes =
                        small_disk_fit(disk, self->conf->journal_file_bytes, usual, least),
                    .reserve_bytes =
                        small_disk_fit(disk, self->conf->journal_reserve_bytes, usual, 0)},
        .handlers = raftd_log_handlers(self),
        .on_change = raftd_on_change,
        .on_change_ud = self,
        .time = timesource_system(),
        .joined = has_joined ? &self->identity : NULL,
        .identity = self->has_identity ? &self->identity : NULL,
    };
    error = recovery_run(&self->parts);
    if (error == 0) {
        error = raftd_open_clock(self);
    }
    if (error == 0) {
        error = authorities_open(self->owner, raftd_bus(self), self->conf->daemon.data_dir,
                                 &self->authorities);
    }
    if (error == 0) {
        error = claim_open(self->owner, self, self->context, self->conf, &self->claim);
    }
    if (error != 0) {
        return error;
    }
    self->asks = asks_new();
    raftd_open_changes(self);
    self->watch = watch_new(self->parts.catalog, raftd_send_changes, self);
    error = raftd_open_log(self);
    if (error != 0) {
        return error;
    }
    catch_up_begin(claim_catch_up(self->claim));
    raftd_open_belonging(self);
    /* After the reconciler, which must still exist when the survey ends. */
    self->survey = survey_new(self->owner, self, self->context);
    gauges_add(daemon_metrics(self->context), self);
    self->ensures = metrics_counter(daemon_metrics(self->context), "railgun_catalog_ensures_total",
                                    "Requests to ensure a stream, group or exchange.");
    self->commands =
        metrics_counter(daemon_metrics(self->context), "railgun_catalog_commands_total",
                        "Changes written to the catalogue.");
    bus_set_cluster(raftd_bus(self), catalog_cluster(self->parts.catalog));
    /* A node that has just joined cannot serve its daemons until it has the founder's catalogue. */
    error =
        catalog_revision(self->parts.catalog) != 0 ? raftd_bind(self) : bus_lock(raftd_bus(self));
    return error != 0 ? error : raftd_open_membership(self);
}

/* The node is in a cluster, or founds one. */
static int raftd_begin(struct raftd *self)
{
    int error = raftd_open(self);
    if (error != 0) {
        return error;
    }
    loop_on_turn_end(daemon_loop(self->context), raftd_on_turn_end, self);
    if (self->is_bound) {
        daemon_ready(self->context);
    } else {
        daemon_waits(self->context, "waiting for the catalogue from the other nodes");
    }
    return 0;
}

static void raftd_on_wait(void *ud, const char *reason)
{
    log_info("not in a cluster yet", "reason=\"%s\"", reason);
    daemon_waits(((struct raftd *) ud)->context, reason);
}

static void raftd_on_formed(void *ud)
{
    struct raftd *self = (struct raftd *) ud;
    self->forming = NULL;
    if (raftd_begin(self) != 0) {
        self->is_failed = true;
        daemon_fail(self->context, "the node cannot start", "the reason is in the line before");
    }
}

/* Find the cluster of a new node. */
static int raftd_enter(struct raftd *self)
{
    const struct raftd_conf *conf = self->conf;
    const struct enter_options entry = {.data_dir = conf->daemon.data_dir,
                                        .token = conf->cluster_join_token,
                                        .advertise = conf->cluster_advertise,
                                        .machine = conf->cluster_machine,
                                        .cluster_port = (uint16_t) conf->cluster_port,
                                        .cluster = raftd_wanted_cluster(conf)};
    LOCAL_BUF(signs);
    int error = secret_read(conf->cluster_secret_file, self->secret);
    error = error != 0 ? error : enter_cluster(&entry);
    if (error != 0 || !admission_is_new(entry.data_dir)) {
        return error != 0 ? error : raftd_begin(self);
    }
    enter_find_signs(&entry, conf->daemon.run_dir, conf->cluster_reminder_dir, &signs);
    if (conf->cluster_seeds[0] == '\0') {
        error = enter_check_new(entry.data_dir, buf_text(&signs));
        return error != 0 ? error : raftd_begin(self);
    }
    const struct forming_options options = {
        .loop = daemon_loop(self->context),
        .secret = self->secret,
        .data_dir = entry.data_dir,
        .seeds = conf->cluster_seeds,
        .advertise = entry.advertise,
        .machine = entry.machine,
        .cluster_port = entry.cluster_port,
        .expect = conf->cluster_expect,
        .cluster = entry.cluster,
        .signs = buf_text(&signs),
        .on_wait = raftd_on_wait,
        .on_done = raftd_on_formed,
        .ud = self,
    };
    return forming_open(&options, &self->forming);
}

/* Without a folder for the notes, whoever starts raftd looks after the disk, as `up` does. */
static int raftd_check_disk(const struct raftd_conf *conf)
{
    const char *notes = conf->cluster_reminder_dir;
    bool joins = conf->cluster_join_token[0] != '\0' || conf->cluster_seeds[0] != '\0';
    enum disk_start start = disk_start_of(admission_is_new(conf->daemon.data_dir), joins);
    return notes[0] != '\0' ? disk_notes_admit(notes, conf->daemon.data_dir, start) : 0;
}

static int raftd_start(struct daemon_context *context, void **ret_self)
{
    struct raftd *self = MEM_NEW(struct raftd);
    self->context = context;
    self->conf = (const struct raftd_conf *) daemon_values(context);
    self->secret = MEM_NEW(struct secret);
    self->old_copy = quorum_old_copy;
    self->parts.lock_fd = -1;
    self->owner = owner_new(daemon_loop(context));
    owner_timer(self->owner, &self->commit_timer, raftd_on_commit_timer, self);
    owner_timer(self->owner, &self->level_timer, raftd_on_level_timer, self);
    int error = raftd_check_disk(self->conf);
    error = error != 0 ? error : raftd_enter(self);
    if (error != 0) {
        raftd_stop(self);
        return error;
    }
    disk_notes_keep(self->conf->cluster_reminder_dir, self->conf->daemon.data_dir);
    *ret_self = self;
    return 0;
}

static void raftd_drain(void *ud)
{
    struct raftd *self = (struct raftd *) ud;
    if (self->forming != NULL) {
        daemon_drained(self->context);
    }
    self->is_draining = true; /* checked at the end of each turn */
    barrier_give_up(self->barrier);
    self->hand_over_until_ms = loop_now_ms(daemon_loop(self->context)) + RAFTD_HAND_OVER_MS;
}

static const struct daemon_program raftd_program = {
    .name = "raftd",
    .purpose = "Railgun's coordinator: keeps the catalogue of streams, groups and nodes.",
    .table = &raftd_table,
    .check = settings_check,
    .start = raftd_start,
    .drain = raftd_drain,
    .stop = raftd_stop,
    .message_bytes_max = 1 << 30, /* another raftd gets the whole catalogue in one message */
    .report = reporter_write_own,
    .put_metrics = gauges_put_health,
    .handlers = {.on_up = raftd_on_up,
                 .on_down = raftd_on_down,
                 .on_message = raftd_on_message,
                 .on_refused = raftd_on_refused,
                 .on_credit = raftd_on_credit},
};

int main(int argc, char **argv)
{
    services_init();
    return daemon_main(argc, argv, &raftd_program);
}
