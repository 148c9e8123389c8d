/* recovery: see the header. */
#include "raftd/catalog/recovery.h"

#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <unistd.h>

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/str.h"
#include "common/daemon/witness.h"
#include "common/run/log.h"
#include "common/run/small_file.h"
#include "common/store/lock.h"
#include "common/wire/catalog.view.h"
#include "common/wire/message.h"
#include "common/wire/scan.h"
#include "raftd/catalog/identity.h"
#include "raftd/catalog/replace.h"

enum {
    RECOVERY_PATH_MAX = 4200,
    RECOVERY_BOOTSTRAP_MS_MAX = 30000,
    RECOVERY_NODE = 1,
    RECOVERY_STORE_PENDING_MAX = 1024,
    RECOVERY_RECENT_COUNT = 64,
};

/* The identity in the log's first entry. */
struct recovery_owner {
    struct uuid cluster;
    uint64_t node;
};

static void recovery_log_problem(const char *event, int error, struct buf *problem,
                                 const char *remedy)
{
    const char *shown = STR_ESCAPE(512, buf_span(problem));
    log_error(event, "error=%s detail=\"%s\" remedy=\"%s\"", err_name(error), shown, remedy);
}

/* --- the directory --- */

static int recovery_lock(struct recovery *self)
{
    int error = fs_make_dirs(self->data_dir);
    if (error != 0) {
        log_error("data directory cannot be made", "dir=\"%s\" error=%s reason=\"%s\"",
                  self->data_dir, err_name(error), err_reason(error));
        return error;
    }
    int pid = 0;
    int fd = dirlock_take(self->data_dir, &pid);
    if (fd < 0) {
        log_error("data directory cannot be locked",
                  "dir=\"%s\" error=%s reason=\"%s\" owner_pid=%d remedy=\"%s\"", self->data_dir,
                  err_name(fd), err_reason(fd), pid,
                  fd == ERR_LOCKED ? "stop the other process, or give another data_dir"
                                   : "make it writable for this user, or give another data_dir");
        return fd;
    }
    self->lock_fd = fd;
    small_files_mend(self->data_dir);
    return 0;
}

/* --- the database --- */

static void recovery_mirror_off(struct recovery *self, int error)
{
    const char *problem = self->store != NULL ? catalog_store_problem(self->store) : "";
    log_warn("the database cannot be used",
             "error=%s detail=\"%s\" action=\"running without it: the log has everything\"",
             err_name(error), problem);
    catalog_store_close(&self->store);
}

static void recovery_new_catalog(struct recovery *self)
{
    catalog_destroy(&self->catalog);
    self->catalog = catalog_new(self->on_change, self->on_change_ud);
}

/* Empty the database; the whole log will be replayed into it. */
static void recovery_clear_mirror(struct recovery *self, const char *reason)
{
    log_warn("the database is emptied", "reason=\"%s\" action=\"rebuilt from the log\"", reason);
    recovery_new_catalog(self);
    int error = catalog_store_clear(self->store);
    if (error != 0) {
        recovery_mirror_off(self, error);
    }
}

/* Open the database. Returns an error if the operator has to correct it. After any other error,
 * raftd runs without the database, and the result is 0. */
static int recovery_open_mirror(struct recovery *self)
{
    const char *dir = STR_FORMAT(RECOVERY_PATH_MAX, "%s/db", self->data_dir);
    bool rebuilt = false;
    int error = catalog_store_open(dir, self->cache_bytes, &rebuilt, &self->store);
    if (error == ERR_BAD_FORMAT || error == ERR_LOCKED || error == ERR_TIMEOUT) {
        log_error("the database is refused", "dir=\"%s\" error=%s remedy=\"%s\"", dir,
                  err_name(error),
                  error == ERR_BAD_FORMAT ? "remove the DB_CONFIG file"
                  : error == ERR_LOCKED   ? "stop the process that uses it"
                                          : "start again: it was moved aside");
        return error;
    }
    if (error != 0) {
        recovery_mirror_off(self, error);
        return 0;
    }
    if (rebuilt) {
        log_warn("the database was damaged",
                 "dir=\"%s\" action=\"moved aside, rebuilt from the log\"", dir);
    }
    return 0;
}

static int recovery_load_db(struct recovery *self)
{
    recovery_new_catalog(self);
    int error = recovery_open_mirror(self);
    if (error != 0 || self->store == NULL) {
        return error;
    }
    error = catalog_store_load(self->store, self->catalog);
    if (error == ERR_BAD_FORMAT) {
        recovery_clear_mirror(self, "its content is not understood");
        return 0;
    }
    if (error != 0) {
        /* Reading has found damage, and has marked the database as damaged. Opening it again moves
         * the damaged files aside. */
        catalog_store_close(&self->store);
        recovery_new_catalog(self);
        return recovery_open_mirror(self);
    }
    return 0;
}

/* --- the copy of another node's catalogue --- */

int recovery_write_copy(const struct recovery *self, struct span copy)
{
    return small_file_save(self->data_dir, REPLACE_COPY_FILE, copy);
}

static int recovery_take_copy(struct recovery *self, struct span copy)
{
    struct span log;
    struct uuid cluster = {{0}}; /* the copy of the catalogue has the cluster ID */
    uint64_t node = self->joined != NULL ? self->joined->self.node : RECOVERY_NODE;
    if (catalog_copy_revision(copy) < catalog_revision(self->catalog) &&
        uuid_equal(catalog_cluster(self->catalog), &self->copy_cluster)) {
        return 0;
    }
    recovery_new_catalog(self);
    catalog_become_follower(self->catalog, &cluster, node);
    int error = self->store != NULL ? catalog_store_clear(self->store) : 0;
    if (error != 0) {
        recovery_mirror_off(self, error);
    }
    return catalog_take_copy(self->catalog, copy, &log);
}

/* Load the copy of another node's catalogue, unless the database is newer. Entries of the log are
 * then applied to the newer of the two. */
static int recovery_load_copy(struct recovery *self)
{
    LOCAL_BUF(copy);
    int error = small_file_load(self->data_dir, REPLACE_COPY_FILE, &copy);
    if (error == 0) {
        struct span state = catalog_copy_view(buf_span(&copy)).state;
        /* without an ID, the copy is refused when it is taken */
        (void) uuid_from_bytes(catalog_node_view(catalog_state_view(state).node).cluster,
                               &self->copy_cluster);
        error = recovery_take_copy(self, buf_span(&copy));
    } else if (error == ERR_NOT_FOUND) {
        error = 0; /* without a copy, the log is complete */
    }
    if (error != 0) {
        log_error("the copy of the catalogue cannot be read",
                  "dir=\"%s\" file=%s error=%s remedy=\"restore the data directory from a copy\"",
                  self->data_dir, REPLACE_COPY_FILE, err_name(error));
    }
    return error;
}

/* --- the log --- */

/* A node that only learns begins with a new log and a copy of the catalogue. It cannot use its old
 * log: if the founder was restored from an older copy, the same indexes may have other changes. */
static int recovery_remove_log(struct recovery *self)
{
    catalog_log_close(&self->log);
    return replace_remove_folder(self->data_dir, "journal");
}

static int recovery_open_log(struct recovery *self)
{
    char dir[RECOVERY_PATH_MAX];
    (void) snprintf(dir, sizeof(dir), "%s/journal", self->data_dir);
    struct journal_options options = self->journal;
    options.dir = dir;
    struct journal_recovery found = {0};
    uint32_t joined = self->joined != NULL ? self->joined->self.node : 0;
    const struct cluster_table *nodes = catalog_nodes(self->catalog);
    if (self->identity != NULL && nodes != NULL && nodes->node_count > 1) {
        joined = self->identity->self.node; /* a node without a log gets one from the other nodes */
    }
    int error = catalog_log_open(&options, joined, &self->handlers, &found, &self->log);
    if (error == 0 && catalog_log_only_learns(self->log)) {
        error = recovery_remove_log(self);
        found = (struct journal_recovery){0};
        error = error != 0
                    ? error
                    : catalog_log_open(&options, joined, &self->handlers, &found, &self->log);
    }
    if (error == 0 && !witness_has_verdict(self->data_dir)) { /* a new ID would end it */
        error = catalog_log_renew_id(self->log);
    }
    if (error != 0) {
        log_error("the journal cannot be opened", "dir=\"%s\" error=%s reason=\"%s\" remedy=\"%s\"",
                  dir, err_name(error), err_reason(error),
                  error == ERR_BAD_FORMAT ? "start the version that wrote it, or a newer one"
                  : error == ERR_CORRUPT  ? "restore the data directory from a copy"
                                          : "check the disk, its free space and the permissions");
        return error;
    }
    if (catalog_log_id(self->log).node != 0 && self->joined == NULL) {
        /* The log may begin with a copy of the catalogue, and then lacks the identity. */
        self->joined = self->identity;
    }
    log_info("journal open",
             "files=%" PRIu64 " frames_scanned=%" PRIu64 " torn_bytes=%" PRIu64
             " corrupt_ranges=%" PRIu64 " last_index=%" PRIu64,
             found.files, found.frames_scanned, found.torn_bytes, found.corrupt_ranges,
             catalog_log_last_index(self->log));
    if (found.copies_on_write) {
        log_warn("this file system cannot reserve disk space",
                 "dir=%s reason=\"it copies on write\" action=\"never let the disk get full, or "
                 "the journal may fail\"",
                 dir);
    }
    return 0;
}

/* Read the identity from the log's first entry. Returns 0; ERR_NOT_FOUND if the log is empty; or
 * ERR_CORRUPT. */
static int recovery_read_owner(struct recovery *self, struct recovery_owner *ret_owner)
{
    LOCAL_BUF(first);
    int error = catalog_log_first(self->log, &first);
    LOCAL_MESSAGE(Railgun__CatalogCommand, command);
    if (error == 0 && SCAN_UNPACK(buf_span(&first), railgun__catalog_command, &command) != 0) {
        error = ERR_CORRUPT;
    }
    if (error != 0) {
        return error;
    }
    const Railgun__CatalogNode *node = command->bootstrap;
    if (node == NULL || !node->has_node || !node->has_cluster ||
        uuid_from_bytes(bytes_of(node->cluster), &ret_owner->cluster) != 0) {
        error = ERR_CORRUPT;
    } else {
        ret_owner->node = node->node;
    }
    return error;
}

static int recovery_replay_one(void *ud, uint64_t index, struct span command)
{
    struct recovery *self = (struct recovery *) ud;
    struct catalog_outcome outcome;
    int error = catalog_apply(self->catalog, index, command, &outcome);
    if (error != 0) {
        return error;
    }
    catalog_outcome_release(&outcome);
    if (self->store != NULL && catalog_store_pending(self->store) >= RECOVERY_STORE_PENDING_MAX) {
        int saved = catalog_store_commit(self->store, self->catalog);
        if (saved != 0) {
            recovery_mirror_off(self, saved);
        }
    }
    return 0;
}

static int recovery_keep_recent(void *ud, uint64_t index, struct span command)
{
    struct recovery *self = ud;
    MEM_GROW(self->recent, self->recent_count, self->recent_capacity, RECOVERY_RECENT_COUNT);
    self->recent[self->recent_count] = (struct recent_command){.index = index};
    buf_append(&self->recent[self->recent_count++].bytes, command);
    return 0;
}

void recovery_forget_recent(struct recovery *self)
{
    for (size_t i = 0; i < self->recent_count; i++) {
        buf_release(&self->recent[i].bytes);
    }
    MEM_FREE(self->recent);
    self->recent_count = self->recent_capacity = 0;
}

static int recovery_replay(struct recovery *self)
{
    LOCAL_BUF(problem);
    uint64_t from = catalog_revision(self->catalog);
    recovery_forget_recent(self);
    if (catalog_log_visit_last(self->log, RECOVERY_RECENT_COUNT, recovery_keep_recent, self) != 0) {
        recovery_forget_recent(self);
    }
    int error = catalog_log_replay(self->log, from, recovery_replay_one, self, &problem);
    if (error != 0) {
        recovery_log_problem("the catalogue cannot be rebuilt", error, &problem,
                             error == ERR_BAD_FORMAT
                                 ? "start the version that wrote it, or a newer one"
                                 : "restore the data directory from a copy");
    } else {
        log_info("catalogue recovered",
                 "revision=%" PRIu64 " replayed=%" PRIu64 " streams=%zu groups=%zu exchanges=%zu",
                 catalog_revision(self->catalog), catalog_revision(self->catalog) - from,
                 catalog_stream_count(self->catalog), catalog_group_count(self->catalog),
                 catalog_exchange_count(self->catalog));
    }
    return error;
}

/* --- a new cluster --- */

static int recovery_propose_bootstrap(struct recovery *self)
{
    struct uuid cluster = uuid_random();
    uint64_t now_us = timesource_real_us(self->time);
    const struct catalog_node_view node = {.node = RECOVERY_NODE,
                                           .cluster = uuid_span(&cluster),
                                           WITH(created_us, now_us),
                                           .level = CLUSTER_LEVEL_NEWEST};
    LOCAL_BUF(packed);
    VIEW_WRITE(&packed, catalog_command, WITH(now_us, now_us), .bootstrap_view = &node);
    uint64_t index = 0;
    return catalog_log_propose(self->log, buf_span(&packed), &index);
}

/* Wait until the first entry is written: nothing can be served without an identity. */
static int recovery_bootstrap(struct recovery *self)
{
    int error = recovery_propose_bootstrap(self);
    uint64_t deadline_ms = timesource_monotonic_ms(self->time) + RECOVERY_BOOTSTRAP_MS_MAX;
    if (error == 0) {
        catalog_log_submit(self->log);
    }
    while (error == 0 && catalog_revision(self->catalog) == 0) {
        uint64_t now_ms = timesource_monotonic_ms(self->time);
        struct pollfd waiting = {.fd = catalog_log_fd(self->log), .events = POLLIN};
        int ready = now_ms < deadline_ms ? poll(&waiting, 1, (int) (deadline_ms - now_ms)) : 0;
        if (ready == 0) {
            error = ERR_TIMEOUT;
        } else if (ready < 0 && errno != EINTR) {
            error = err_from_errno(errno);
        } else {
            catalog_log_poll(self->log);
        }
    }
    if (error != 0) {
        log_error("the first entry of the log could not be written", "error=%s reason=\"%s\"",
                  err_name(error), err_reason(error));
        return error;
    }
    const char *text = UUID_TEXT(catalog_cluster(self->catalog));
    log_info("new cluster", "cluster=%s node=%" PRIu64, text, catalog_node(self->catalog));
    return 0;
}

/* --- everything together --- */

/* Begin with an empty log. This is refused if anything else shows that there was a log. */
static int recovery_begin_anew(struct recovery *self, const struct identity *identity)
{
    if (identity->has_node && identity->node != RECOVERY_NODE) {
        log_error(
            "node-key is missing",
            "dir=\"%s\" remedy=\"restore it from a copy; or join the cluster again with a new "
            "folder\"",
            self->data_dir);
        return ERR_WRONG_CLUSTER;
    }
    if (identity->has_cluster || identity->has_node || self->identity != NULL ||
        catalog_revision(self->catalog) != 0) {
        log_error("the log is empty, but the directory is not new",
                  "dir=\"%s\" found=\"%s\" remedy=\"%s\"", self->data_dir,
                  identity->has_cluster    ? "cluster-id"
                  : identity->has_node     ? "node-id"
                  : self->identity != NULL ? "node-key"
                                           : "db",
                  "restore journal/ from a copy; or, to start an empty cluster, remove cluster-id, "
                  "node-id, node-key, node-key.copy and db");
        return ERR_WRONG_CLUSTER;
    }
    return recovery_bootstrap(self);
}

/* Replay the log of this node of this cluster, if the directory's other files agree with that.
 * `remedy` is logged if they do not. */
static int recovery_continue(struct recovery *self, const struct identity *identity,
                             const struct recovery_owner *owner, const char *remedy)
{
    LOCAL_BUF(problem);
    int error = identity_check(identity, &owner->cluster, owner->node, &problem);
    if (error != 0) {
        recovery_log_problem("the data directory contains files of two nodes", error, &problem,
                             remedy);
        return error;
    }
    if (catalog_revision(self->catalog) != 0 &&
        (!uuid_equal(catalog_cluster(self->catalog), &owner->cluster) ||
         catalog_node(self->catalog) != owner->node)) {
        recovery_clear_mirror(self, "it belongs to another cluster or node");
    }
    return recovery_replay(self);
}

/* Writes only if a file is missing, so that a node can start on a full disk. */
static int recovery_keep_identity(struct recovery *self, const struct identity *found)
{
    if (found->has_cluster && found->has_node) {
        return 0;
    }
    int error =
        identity_write(self->data_dir, catalog_cluster(self->catalog), catalog_node(self->catalog));
    if (error != 0) {
        log_error("cluster-id and node-id cannot be written", "dir=\"%s\" error=%s reason=\"%s\"",
                  self->data_dir, err_name(error), err_reason(error));
    }
    return error;
}

static int recovery_join_parts(struct recovery *self, const struct identity *identity)
{
    struct recovery_owner owner;
    int error = recovery_read_owner(self, &owner);
    if (error == ERR_CORRUPT && !uuid_is_nil(&self->copy_cluster)) { /* the entry was released */
        owner = (struct recovery_owner){self->copy_cluster, RECOVERY_NODE};
        error = 0;
    } else if (error == ERR_CORRUPT && identity->has_cluster && identity->has_node &&
               catalog_revision(self->catalog) != 0) { /* the database has what the entry says */
        owner.cluster = *catalog_cluster(self->catalog);
        owner.node = catalog_node(self->catalog);
        error = 0;
    }
    if (error == ERR_NOT_FOUND) {
        error = recovery_begin_anew(self, identity);
    } else if (error == 0) {
        error = recovery_continue(self, identity, &owner, "restore the right one from a copy");
    } else {
        log_error("the first entry of the log cannot be read", "error=%s remedy=\"%s\"",
                  err_name(error), "restore the data directory from a copy");
    }
    return error != 0 ? error : recovery_keep_identity(self, identity);
}

/* Recover the catalogue of a node that has joined a cluster. Such a node first gets a copy of the
 * catalogue. Its log has only the entries after this copy, and is empty until the copy arrives. */
static int recovery_follow(struct recovery *self, const struct identity *identity)
{
    const struct recovery_owner owner = {self->joined->cluster, self->joined->self.node};
    int error = recovery_continue(self, identity, &owner, "use an empty folder to join");
    /* Only after the replay: a complete log begins with a command that sets the identity. */
    catalog_become_follower(self->catalog, &owner.cluster, owner.node);
    return error != 0 ? error : recovery_keep_identity(self, identity);
}

static int recovery_use_log(struct recovery *self, const struct identity *identity)
{
    int error = recovery_open_log(self);
    return error != 0             ? error
           : self->joined != NULL ? recovery_follow(self, identity)
                                  : recovery_join_parts(self, identity);
}

/* Give up a damaged log if the other nodes can be a majority without this one. The new log has
 * another incarnation, so the votes and entries that are lost do not count any more. An old copy
 * keeps its log, because its verdict would go with it. */
static int recovery_use_or_replace_log(struct recovery *self, const struct identity *identity)
{
    int error = recovery_use_log(self, identity);
    const struct cluster_table *nodes = catalog_nodes(self->catalog);
    bool is_damaged = error == ERR_CORRUPT || (error == 0 && catalog_log_may_lack_vote(self->log));
    if (!is_damaged || self->identity == NULL || nodes == NULL || nodes->node_count < 3 ||
        witness_has_verdict(self->data_dir)) {
        return error;
    }
    log_warn("the damaged log of the catalogue is given up",
             "dir=\"%s/journal\" action=\"moved to journal.bad; the other nodes send a new one\" "
             "remedy=\"none if they have a majority; else adminctl cluster recover\"",
             self->data_dir);
    catalog_log_close(&self->log);
    error = replace_put_log_aside(self->data_dir);
    return error != 0 ? error : recovery_use_log(self, identity);
}

int recovery_run(struct recovery *self)
{
    self->lock_fd = -1;
    int error = recovery_lock(self);
    if (error != 0) {
        return error;
    }
    struct identity identity;
    LOCAL_BUF(problem);
    error = identity_read(self->data_dir, &identity, &problem);
    if (error != 0) {
        recovery_log_problem("the identity cannot be read", error, &problem,
                             error == ERR_BAD_FORMAT
                                 ? "restore the file, or remove it: it is made again from the log"
                                 : "make it readable for this user");
    }
    if (error == 0) {
        error = replace_finish(self->data_dir, &self->journal);
    }
    if (error == 0) {
        error = recovery_load_db(self);
    }
    if (error == 0) {
        error = recovery_load_copy(self);
    }
    if (error == 0) {
        error = recovery_use_or_replace_log(self, &identity);
    }
    if (error == 0 && self->store != NULL) {
        int saved = catalog_store_commit(self->store, self->catalog);
        if (saved != 0) {
            recovery_mirror_off(self, saved);
        }
    }
    return error;
}

void recovery_release(struct recovery *self)
{
    recovery_forget_recent(self);
    catalog_log_close(&self->log);
    catalog_store_close(&self->store);
    catalog_destroy(&self->catalog);
    fs_close(self->lock_fd);
    self->lock_fd = -1;
}
