/* catalog_client: watches the catalogue of raftd. Owns the revision that this process has seen,
 * and, while a snapshot arrives, the set of streams and groups it names. A stream is deleted only
 * if a change says so, or if it is missing in a snapshot. Such a snapshot must be complete, of the
 * right cluster, and not older than anything seen before. A deleted stream that can still be
 * undeleted is only closed. */
#include "logd/catalog/client.h"

#include "common/base/bytes.h"
#include "common/base/name.h"
#include "common/daemon/freshness.h"
#include "common/daemon/nodes.h"
#include "common/wire/catalog.view.h"
#include "common/wire/client.pb-c.h"
#include "logd/base/clocks.h"
#include "logd/catalog/configs.h"
#include "logd/catalog/intake.h"
#include "logd/consumers/remote.h"
#include "logd/consumers/groups.h"
#include "logd/consumers/queue.h"
#include "logd/erase/eraser.h"
#include "logd/txn/outputs.h"
#include "logd/stream/group_index.h"
#include "logd/catalog/deleted.h"
#include "logd/catalog/grace.h"
#include "logd/catalog/parking.h"
#include "logd/chunk/chunks.h"
#include "logd/cluster/fitness.h"
#include "logd/cluster/handover.h"
#include "logd/cluster/neighbours.h"
#include "logd/cluster/regroup.h"
#include "logd/cluster/removed.h"
#include "logd/cluster/replicas.h"
#include "logd/stream/retention.h"
#include "logd/recovery/database.h"
#include "logd/repair/survivor.h"
#include "logd/stream/body.h"

enum { CATALOG_WATCH_TIMEOUT_MS = 10000, CATALOG_RETRY_MS = 500, CATALOG_LATER_MS = 20 };

struct catalog_client {
    struct logd *logd;
    struct catalog_progress *progress; /* in struct logd */
    struct configs *configs;
    struct deleted *deleted;
    struct grace *grace;
    struct intake *intake;
    struct bus_peer *peer;
    struct bus_link *link; /* NULL: no session */
    uint64_t request;      /* the watch request in flight */
    bool wrong_cluster;
    bool awaits_level; /* the catalogue is below level 6 */
    uint32_t node;     /* the number of this node */
    /* the cluster does not know our disk yet: new streams get no replica here */
    bool is_hidden;
    /* streams were skipped because of is_hidden: ask for them again when the disk is known */
    bool has_skipped;
    /* a catalogue that went back has caught up, and its snapshot was asked for again */
    bool looks_again;
    bool lacks_some; /* that snapshot lacked streams or groups of this logd */
    /* All that it has named since it went back; else NULL. If that snapshot omits one of these, it
     * was deleted meanwhile. */
    struct hash64 *known_streams;
    struct hash64 *known_groups;
    /* It also knows the groups below this number, from before it went back. A stream's log brings
     * deleted ones back while it is replayed. */
    uint64_t known_groups_end;
    /* while a snapshot arrives */
    struct hash64 *named_streams; /* a set of log groups */
    struct hash64 *named_groups;
    struct hash64 *named_ids; /* hashes of the IDs of streams */
    struct wheel_timer retry;
    /* struct buf by log group: the newest CatalogStream of replicas that cannot be opened yet */
    struct hash64 *later;
    struct wheel_timer later_timer;
};

static void catalog_watch(struct catalog_client *self);
static void catalog_on_later(struct wheel_timer *timer, void *ud);
static void catalog_make_stream(void *ud, struct span bytes);
static void catalog_apply(void *ud, struct span changes, size_t made);

static void later_free(struct buf *told)
{
    if (told != NULL) {
        buf_release(told);
        mem_free(told);
    }
}

static void catalog_on_retry(struct wheel_timer *timer, void *ud)
{
    (void) timer;
    catalog_watch(ud);
}

static void catalog_on_freshness(void *ud)
{
    struct logd *logd = ud;
    fitness_set(logd->fitness, FITNESS_OLD_CATALOG, logd_catalog_is_stuck(logd));
    if (logd_catalog_is_leased(logd)) {
        retention_resume(logd->retention);
    }
    parking_wake(logd->parking);
    bool has_held = logd->catalog_progress.has_held;
    logd->catalog_progress.has_held = false;
    STREAM_EACH_WHILE (logd, stream, has_held) {
        logd_mark_dirty(logd, stream);
    }
}

static void catalog_client_on_end(void *ud)
{
    struct catalog_client *self = ud;
    logd_cancel_request(self->logd, &self->request);
    HASH64_EACH (struct buf, told, self->later) {
        later_free(told);
    }
    hash64_destroy(&self->later);
    freshness_destroy(&self->logd->freshness);
    hash64_destroy(&self->progress->log_groups);
    hash64_destroy(&self->named_streams);
    hash64_destroy(&self->named_groups);
    hash64_destroy(&self->named_ids);
    hash64_destroy(&self->known_streams);
    hash64_destroy(&self->known_groups);
    self->logd->catalog = NULL;
}

struct catalog_client *catalog_client_new(struct logd *logd, const char *peer)
{
    struct catalog_client *self = OWNER_NEW(logd->owner, struct catalog_client);
    self->logd = logd;
    self->progress = &logd->catalog_progress;
    self->progress->log_groups = hash64_new();
    owner_timer(logd->owner, &self->retry, catalog_on_retry, self);
    owner_timer(logd->owner, &self->later_timer, catalog_on_later, self);
    self->later = hash64_new();
    logd->freshness = freshness_new(&(struct freshness_options){
        .loop = logd->loop,
        .bus = logd->bus,
        .is_logd = true,
        .revision = database_revision(logd->database),
        .on_change = catalog_on_freshness,
        .ud = logd,
    });
    self->configs = configs_new(logd);
    self->deleted = deleted_new(logd);
    self->intake =
        intake_new(logd, (struct intake_events){catalog_make_stream, catalog_apply, self});
    self->peer = bus_connect(logd->bus, peer);
    self->grace = grace_new(logd, self->peer);
    owner_on_end(logd->workers, catalog_client_on_end, self);
    return self;
}

uint64_t catalog_client_revision(const struct catalog_client *self)
{
    return self != NULL ? self->progress->revision : 0;
}

void catalog_client_note_revision(struct catalog_client *self, uint64_t revision)
{
    if (self != NULL && revision > self->progress->revision_heard) {
        self->progress->revision_heard = revision;
    }
}

bool logd_catalog_is_stuck(const struct logd *self)
{
    return self->catalog != NULL && freshness_is_stuck(self->freshness) &&
           !intake_is_busy(self->catalog->intake);
}

struct grace *catalog_client_grace(const struct catalog_client *self)
{
    return self != NULL ? self->grace : NULL;
}

bool catalog_client_is_creating(const struct catalog_client *self, uint64_t log_group)
{
    return self != NULL && intake_holds(self->intake, log_group);
}

/* --- the watch --- */

/* Read raftd's answer to the watch. Returns 0, or an error that has been logged. */
static int catalog_take_watch_ok(struct catalog_client *self, struct span meta)
{
    struct logd *logd = self->logd;
    struct uuid cluster = {0};
    struct catalog_watch_ok_view ok = catalog_watch_ok_view(meta);
    self->node = ok.has_node ? (uint32_t) ok.node : CLUSTER_FOUNDER;
    if (ok.has_revision) {
        self->progress->revision_watched = ok.revision;
    }
    if (ok.has_lost) {
        self->progress->lost_log_group = catalog_numbers_view(ok.lost).log_group;
    }
    if (uuid_from_bytes(ok.cluster, &cluster) != 0 || uuid_is_nil(&cluster)) {
        log_error("the catalogue does not know its cluster",
                  "peer=%s action=\"its changes are ignored; streams are served as they are\"",
                  bus_peer_name(self->peer));
        return ERR_PROTOCOL;
    }
    int error = logd->callbacks->adopt_cluster(logd, &cluster);
    if (error == ERR_WRONG_CLUSTER) {
        log_error("the catalogue belongs to another cluster",
                  "peer=%s ours=%s theirs=%s action=\"its changes are ignored; check run_dir and "
                  "data_dir\"",
                  bus_peer_name(self->peer), UUID_TEXT(&logd->cluster), UUID_TEXT(&cluster));
        self->wrong_cluster = true;
    }
    return error;
}

static void catalog_on_watch_done(void *ud, enum bus_outcome outcome,
                                  const struct bus_message *reply)
{
    struct catalog_client *self = ud;
    self->request = 0;
    if (self->link == NULL) {
        return; /* the next session asks again */
    }
    if (outcome != BUS_OK || reply->status != 0) {
        if (outcome == BUS_OK) {
            log_warn("the catalogue refuses the watch", "peer=%s error=%s action=\"asked again\"",
                     bus_peer_name(self->peer), err_name(reply->status));
        }
        loop_timer_start(self->logd->loop, &self->retry, CATALOG_RETRY_MS);
        return;
    }
    self->progress->is_watching = catalog_take_watch_ok(self, reply->meta) == 0;
    self->has_skipped =
        self->has_skipped && !self->progress->is_watching; /* raftd sends all streams again */
    if (self->progress->is_watching && !place_take_disks(self->logd, reply->meta)) {
        self->has_skipped = true;
    }
    if (!self->progress->is_watching && !self->wrong_cluster) {
        loop_timer_start(self->logd->loop, &self->retry, CATALOG_RETRY_MS);
    }
    /* Usually the next message from raftd resumes retention. But if nothing has changed, there is
     * none. */
    retention_resume(self->logd->retention);
}

/* Append the numbers of the newest stream and group that logd knows. */
static void catalog_put_known(const struct logd *logd, struct buf *meta)
{
    LOCAL_BUF(groups);
    uint64_t newest = 0;
    group_index_list(logd->groups, &groups);
    for (size_t at = 0; at + 8 <= groups.size; at += 8) {
        uint64_t group_id = bytes_get_u64(groups.data + at);
        newest = group_id > newest ? group_id : newest;
    }
    VIEW_WRITE(meta, catalog_watch,
               WITH_MESSAGE(known, catalog_numbers, WITH(log_group, logd->log_group_max),
                            WITH(group_id, newest)));
}

static void catalog_watch(struct catalog_client *self)
{
    struct logd *logd = self->logd;
    if (self->link == NULL || self->request != 0) {
        return;
    }
    intake_finish(self->intake);
    self->progress->is_watching = false;
    self->progress->in_snapshot = false;
    struct buf *meta = &logd->scratch;
    buf_reset(meta);
    pb_append_varint(meta, CATALOG_WATCH__AFTER_REVISION,
                     self->has_skipped ? 0 : self->progress->revision);
    if (!uuid_is_nil(&logd->cluster)) {
        pb_append_bytes(meta, CATALOG_WATCH__CLUSTER, uuid_span(&logd->cluster));
    }
    catalog_put_known(logd, meta);
    pb_append_bytes(meta, CATALOG_WATCH__DISK, uuid_span(&logd->disk));
    struct bus_outgoing out = {
        .type = RAILGUN__BUS_TYPE__BUS_CATALOG_WATCH,
        .meta = buf_span(meta),
    };
    int error = bus_request(self->link, &out, CATALOG_WATCH_TIMEOUT_MS, catalog_on_watch_done, self,
                            &self->request);
    if (error != 0) {
        self->request = 0;
        loop_timer_start(logd->loop, &self->retry, CATALOG_RETRY_MS);
    }
}

void catalog_client_on_up(struct catalog_client *self, struct bus_link *link)
{
    if (self == NULL) {
        return;
    }
    if (link != bus_peer_link(self->peer)) {
        freshness_greet(self->logd->freshness, link);
        return;
    }
    freshness_set_raftd(self->logd->freshness, link);
    self->link = link;
    self->wrong_cluster = false;
    catalog_watch(self);
}

void catalog_client_on_down(struct catalog_client *self, struct bus_link *link)
{
    if (self == NULL || link != self->link) {
        return;
    }
    freshness_set_raftd(self->logd->freshness, NULL);
    self->link = NULL;
    self->progress->is_watching = false;
    self->progress->in_snapshot = false;
    wheel_cancel(loop_wheel(self->logd->loop), &self->retry);
    logd_cancel_request(self->logd, &self->request);
}

/* --- streams --- */

static bool is_deleted_here(const struct logd *logd, uint64_t log_group)
{
    const struct stream *stream = streams_find(logd, log_group);
    return stream != NULL ? stream_is_ending(stream) : removed_is_deleted(logd, log_group);
}

static void take_later(struct catalog_client *self, uint64_t log_group, struct span told)
{
    struct buf *copy = MEM_NEW(struct buf);
    buf_append(copy, told);
    (void) hash64_put(self->later, log_group, copy); /* it was just removed */
    /* many may wait for the object store, and for long */
    loop_timer_start(self->logd->loop, &self->later_timer,
                     CATALOG_LATER_MS + hash64_count(self->later) / 4);
}

/* Create or configure a stream of the catalogue. */
static void catalog_take_stream(struct catalog_client *self, struct span bytes)
{
    struct logd *logd = self->logd;
    struct catalog_stream_view told;
    struct uuid id;
    uint8_t room[NAME_PATH_SIZE_MAX];
    if (catalog_stream_view_read(bytes, &told) != 0 || told.log_group == 0 ||
        uuid_from_bytes(told.stream_id, &id) != 0) {
        log_error("the catalogue has a stream that cannot be read",
                  "revision=%" PRIu64 " action=\"skipped\"", self->progress->revision);
        return;
    }
    if (self->progress->in_snapshot) {
        (void) hash64_put(self->named_streams, told.log_group, self); /* the set needs no value */
        (void) hash64_put(self->named_ids, hash_bytes(told.stream_id, 0), self);
    }
    if (self->known_streams != NULL) {
        (void) hash64_put(self->known_streams, told.log_group, self); /* a set, too */
    }
    (void) hash64_put(self->progress->log_groups, told.log_group, self); /* a set, too */
    eraser_take_stream(logd->eraser, told.log_group, &id, told.erasure);
    struct span path =
        name_path(told.has_namespace_ ? told.namespace_ : span_of(NAME_NAMESPACE), told.name, room);
    enum place place = place_of(bytes, self->node);
    enum place_next next = place_leave(logd, bytes, told.log_group, self->node);
    deleted_note_place(self->deleted, told.log_group, next == PLACE_STAYS_CLOSED);
    later_free(hash64_remove(self->later, told.log_group));
    if (next == PLACE_OPENS_LATER) {
        take_later(self, told.log_group, bytes);
    }
    if (place != PLACE_ALONE) {
        remote_put(logd->remote_streams, told.log_group, path, bytes, self->node);
    } else {
        remote_remove(logd->remote_streams, told.log_group);
    }
    if (place != PLACE_ELSEWHERE && is_deleted_here(logd, told.log_group)) {
        log_error("the catalogue has a stream that was deleted here",
                  "log_group=%" PRIu64 " action=\"it stays deleted: numbers are never re-used\"",
                  told.log_group);
        return;
    }
    if (next != PLACE_OPENS || place == PLACE_ELSEWHERE) {
        if (place == PLACE_ELSEWHERE) {
            place_clean(logd, told.stream_id, told.log_group);
        }
        return;
    }
    if (place == PLACE_ALONE && (self->is_hidden || self->has_skipped) &&
        streams_find(logd, told.log_group) == NULL) {
        /* This disk is new, and the catalogue may be old: the stream may have replicas
         * elsewhere. */
        self->has_skipped = true;
        return;
    }
    struct stream *stream = streams_get_or_make(logd, told.log_group);
    if (!uuid_is_nil(&stream->id) && !span_equal(told.stream_id, uuid_span(&stream->id))) {
        log_error("the catalogue gives a stream another id",
                  "log_group=%" PRIu64 " action=\"ignored: ids never change\"", told.log_group);
        return;
    }
    if (!place_begin(stream, bytes, self->node)) {
        take_later(self, told.log_group, bytes);
    }
    pending_repairs_take(logd->pending_repairs, stream, bytes, self->node);
    configs_give(self->configs, stream, &told, path);
    if (stream_is_closed(stream) != (told.deleted_us != 0)) {
        log_info(told.deleted_us != 0 ? "stream deleted, its grace period begins"
                                      : "stream undeleted",
                 "log_group=%" PRIu64 " next_offset=%" PRIu64, told.log_group, stream->next_offset);
        stream_set_closed(stream, told.deleted_us != 0);
    }
    stream->closed_us = told.deleted_us;
    if (stream_is_closed(stream)) {
        grace_look(self->grace);
    }
    INVARIANT_SLOW(stream_invariant(stream));
}

static void catalog_make_stream(void *ud, struct span bytes)
{
    catalog_take_stream(ud, bytes);
}

static void catalog_on_later(struct wheel_timer *timer, void *ud)
{
    struct catalog_client *self = ud;
    struct hash64 *later = self->later;
    if (self->progress->in_snapshot || self->logd->failed) { /* the snapshot has newer ones */
        loop_timer_start(self->logd->loop, timer, CATALOG_RETRY_MS);
        return;
    }
    size_t count = hash64_count(later);
    self->later = hash64_new();
    HASH64_EACH (struct buf, told, later) {
        catalog_take_stream(self, buf_span(told));
        later_free(told);
    }
    hash64_destroy(&later);
    if (hash64_count(self->later) != count) { /* replicas have begun */
        place_end(self->logd);
    }
}

static void catalog_delete_stream(struct catalog_client *self, uint64_t log_group)
{
    later_free(hash64_remove(self->later, log_group));
    configs_forget(self->configs, log_group);
    (void) hash64_remove(self->progress->log_groups, log_group); /* it may be absent */
    remote_remove(self->logd->remote_streams, log_group);
    struct stream *stream = streams_find(self->logd, log_group);
    if (stream != NULL) {
        deleted_add(self->deleted, stream);
    }
}

/* --- consumer groups --- */

static void catalog_take_group(struct catalog_client *self, struct span bytes, uint64_t revision)
{
    struct catalog_group_view group;
    if (catalog_group_view_read(bytes, &group) != 0 || group.group_id == 0) {
        return;
    }
    if (self->progress->in_snapshot) {
        (void) hash64_put(self->named_groups, group.group_id, self); /* the set needs no value */
    }
    if (self->known_groups != NULL) {
        (void) hash64_put(self->known_groups, group.group_id, self); /* a set, too */
    }
    struct stream *stream = streams_find(self->logd, group.log_group);
    if (stream != NULL) {
        group_index_put(self->logd->groups, group.group_id, stream, max_u64(group.version, 1));
    }
    if (stream != NULL && stream->groups != NULL && group.name.size != 0 &&
        groups_configure(stream->groups, group.group_id, group.name, group.spec, revision)) {
        stream->ship.has_new_groups = true;
        stream->groups_version++;
        /* Otherwise the creation may have been answered, and records published, meanwhile. */
        bool is_news = !self->progress->in_snapshot &&
                       revision > self->progress->revision_watched &&
                       stream_date_of_us(stream, stream_wait_ms(stream)) <
                           group.created_us + FRESHNESS_GRACE_MS * UINT64_C(1000);
        groups_created(stream->groups, group.group_id, group.created_us, is_news);
    }
}

static void catalog_delete_group(struct catalog_client *self, uint64_t group_id)
{
    if (self->known_groups != NULL) {
        (void) hash64_put(self->known_groups, group_id, self); /* a set */
    }
    struct stream *stream = group_index_find(self->logd->groups, group_id);
    if (stream != NULL) {
        group_index_remove(self->logd->groups, group_id);
        if (stream->groups != NULL) {
            groups_drop(stream->groups, group_id);
            stream->ship.has_new_groups = true;
            stream->groups_version++;
        }
        if (stream->retained != NULL) {
            retention_touch(stream); /* the group may have kept records from being removed */
        }
    }
}

/* --- snapshots --- */

static void catalog_begin_snapshot(struct catalog_client *self)
{
    self->progress->in_snapshot = true;
    hash64_destroy(&self->named_streams);
    hash64_destroy(&self->named_groups);
    hash64_destroy(&self->named_ids);
    self->named_streams = hash64_new();
    self->named_groups = hash64_new();
    self->named_ids = hash64_new();
}

/* May everything that this snapshot does not contain be deleted? Only if the snapshot is as new as
 * everything that logd knows. */
static bool catalog_may_forget(const struct catalog_client *self, uint64_t revision)
{
    uint64_t seen =
        max_u64(database_revision(self->logd->database), self->progress->revision_heard);
    if (hash64_count(self->logd->streams) == 0 && chunks_files(self->logd->chunks) == 0) {
        return true; /* there is nothing to delete */
    }
    if (revision == 0 || revision < seen) {
        log_error("the catalogue is older than the one seen before",
                  "revision=%" PRIu64 " seen=%" PRIu64 " action=\"streams that it lacks are kept\"",
                  revision, seen);
        return false;
    }
    return true;
}

/* Does raftd lack this stream because its newest changes were lost? */
static bool catalog_has_lost(const struct catalog_client *self, const struct stream *stream)
{
    return logd_catalog_may_have_lost(self->logd, stream->log_group) &&
           hash64_get(self->named_streams, stream->log_group) == NULL;
}

/* Has the catalogue that went back named every stream and group of this logd? */
static bool catalog_names_all(const struct catalog_client *self)
{
    bool names_all = true;
    STREAM_EACH (self->logd, stream) {
        names_all &=
            stream_is_deleted(stream) || hash64_get(self->known_streams, stream->log_group) != NULL;
    }
    LOCAL_BUF(ids);
    group_index_list(self->logd->groups, &ids);
    for (size_t at = 0; at + 8 <= ids.size; at += 8) {
        uint64_t id = bytes_get_u64(ids.data + at);
        names_all &=
            hash64_get(self->known_groups, id) != NULL ||
            (id < self->known_groups_end && !cluster_skipped_has(&self->logd->mode.group_ids, id));
    }
    return names_all;
}

/* After a crash, raftd may begin a few revisions behind. When it has caught up, it is trusted again
 * if it lacks nothing. A catalogue that was really set back must still delete nothing. What it
 * lacks may go later, when a stream's log deletes it. */
static void catalog_look_again(struct catalog_client *self, uint64_t revision)
{
    if (self->progress->went_back && !self->looks_again &&
        (!self->lacks_some || catalog_names_all(self)) &&
        revision >=
            max_u64(database_revision(self->logd->database), self->progress->revision_heard)) {
        self->looks_again = true;
        self->has_skipped = true;
        loop_timer_start(self->logd->loop, &self->retry, 0);
    }
}

static bool is_known_id(void *ud, const struct uuid *id)
{
    const struct catalog_client *self = ud;
    return hash_get(self->logd->stream_ids, uuid_span(id)) != NULL ||
           hash64_get(self->named_ids, hash_bytes(uuid_span(id), 0)) != NULL;
}

/* Each start finds chunks of forgotten streams, in files that they share with others. But a chunk
 * may also belong to a stream that the catalogue has lost, and whose journal has lost its ID. */
static void catalog_drop_chunks(struct catalog_client *self)
{
    bool is_sure = !self->logd->mode.is_on_hold;
    STREAM_EACH_WHILE (self->logd, stream, is_sure) {
        is_sure = !uuid_is_nil(&stream->id) || !catalog_has_lost(self, stream);
    }
    if (is_sure) {
        chunks_drop_unknown(self->logd->chunks, is_known_id, self);
    }
}

/* A replica also learns of groups from its stream's log, which may be ahead of the snapshot. Those
 * have numbers from `next_group_id` on. */
static void catalog_end_snapshot(struct catalog_client *self, uint64_t revision,
                                 uint64_t next_group_id)
{
    struct logd *logd = self->logd;
    self->progress->went_back = !catalog_may_forget(self, revision);
    self->lacks_some = self->looks_again && !self->progress->went_back && !catalog_names_all(self);
    self->looks_again = false;
    self->progress->went_back |= self->lacks_some;
    if (!self->lacks_some) {
        hash64_destroy(&self->known_streams);
        hash64_destroy(&self->known_groups);
    }
    if (self->progress->went_back && !self->lacks_some) {
        self->known_groups_end = next_group_id;
        self->known_streams = self->named_streams;
        self->known_groups = self->named_groups;
        self->named_streams = self->named_groups = NULL;
    } else if (!self->progress->went_back) {
        catalog_drop_chunks(self);
        remote_keep(logd->remote_streams, self->named_streams);
        STREAM_EACH (logd, stream) {
            if (!catalog_has_lost(self, stream) &&
                hash64_get(self->named_streams, stream->log_group) == NULL) {
                catalog_delete_stream(self, stream->log_group);
            }
        }
        LOCAL_BUF(gone); /* a copy, because deleting a group changes the table */
        group_index_list(logd->groups, &gone);
        for (size_t at = 0; at + 8 <= gone.size; at += 8) {
            uint64_t group_id = bytes_get_u64(gone.data + at);
            if (hash64_get(self->named_groups, group_id) == NULL && group_id < next_group_id &&
                !cluster_skipped_has(&logd->mode.group_ids, group_id) &&
                !catalog_has_lost(self, group_index_find(logd->groups, group_id))) {
                catalog_delete_group(self, group_id);
            }
        }
        hash64_destroy(&self->progress->log_groups);
        self->progress->log_groups = self->named_streams;
        self->named_streams = NULL;
    }
    self->progress->in_snapshot = false;
    hash64_destroy(&self->named_streams);
    hash64_destroy(&self->named_groups);
    hash64_destroy(&self->named_ids);
}

/* --- changes --- */

/* Does the cluster know our disk? `cluster` is a ClusterTable. */
static void catalog_take_own_node(struct catalog_client *self, struct span cluster)
{
    VIEW_EACH (cluster_node, node, cluster_table_view(cluster).nodes) {
        if (node.node == self->node) {
            self->is_hidden = !span_equal(node.disk, uuid_span(&self->logd->disk));
            self->logd->is_removing = node.removing;
        }
    }
    if (self->has_skipped && !self->is_hidden) {
        loop_timer_start(self->logd->loop, &self->retry, 0);
    }
}

static void catalog_tell_ready(const struct catalog_client *self)
{
    struct logd *logd = self->logd;
    if (!self->is_hidden) {
        logd->callbacks->became_ready(logd);
    } else if (!logd->ready && !wheel_timer_is_running(&logd->ready_timer)) {
        loop_timer_start(logd->loop, &logd->ready_timer, logd->options.catalog_wait_ms);
    }
}

/* Ignore the catalogue's changes until its level is at least 6. Returns true if `changes` must be
 * ignored. When the level arrives, logd asks for a new snapshot, which has all that it ignored. */
static bool ignores_old_level(struct catalog_client *self, struct span changes, bool is_snapshot)
{
    struct logd *logd = self->logd;
    struct cluster_mode mode;
    if (!cluster_mode_learn(&mode, changes)) {
        return self->awaits_level;
    }
    bool has_waited = self->awaits_level;
    self->awaits_level = mode.level < CLUSTER_LEVEL_SIX;
    self->has_skipped |= self->awaits_level || (has_waited && !is_snapshot);
    if (self->awaits_level) {
        wheel_cancel(loop_wheel(logd->loop), &logd->ready_timer);
        if (!has_waited && !logd->ready && logd->options.on_old_level != NULL) {
            logd->options.on_old_level(logd->options.ud);
        }
    } else if (has_waited && !is_snapshot) {
        catalog_watch(self);
        return true;
    }
    return self->awaits_level;
}

/* Remove what groups have acknowledged before they are deleted, or their successors would get it
 * again. This comes before all other changes: they are complete only together. */
static void trim_before_deleting(struct logd *logd, struct span changes)
{
    struct view_list deleted = catalog_changes_view(changes).groups_deleted;
    for (uint64_t id; !logd->draining && view_next_number(&deleted, &id);) {
        struct stream *stream = group_index_find(logd->groups, id);
        if (stream != NULL) {
            retention_look(stream);
        }
    }
}

void catalog_client_on_changes(struct catalog_client *self, struct bus_link *link,
                               struct span changes)
{
    if (self == NULL || link != self->link || !self->progress->is_watching) {
        return;
    }
    struct catalog_changes_view head;
    if (catalog_changes_view_read(changes, &head) != 0) {
        log_error("the catalogue's changes cannot be read", "action=\"ignored\"");
        return;
    }
    if (ignores_old_level(self, changes, head.reset)) {
        return;
    }
    if (!head.reset && !head.more && !self->progress->in_snapshot &&
        intake_take(self->intake, changes)) {
        catalog_client_note_revision(self, head.revision); /* so the catalogue is not complete */
    } else {
        intake_finish(self->intake);
        catalog_apply(self, changes, 0);
    }
}

/* stream_may_expire has changed for all streams. */
static void wake_streams(struct logd *logd)
{
    STREAM_EACH (logd, stream) {
        logd_mark_dirty(logd, stream);
    }
}

static void catalog_apply(void *ud, struct span changes, size_t made)
{
    struct catalog_client *self = ud;
    struct logd *logd = self->logd;
    struct catalog_changes_view head = catalog_changes_view(changes);
    trim_before_deleting(logd, changes);
    if (head.reset) {
        catalog_begin_snapshot(self);
    }
    bool was_on_hold = logd->mode.is_on_hold;
    if (cluster_mode_learn(&logd->mode, changes)) {
        bus_require_level(logd->bus, logd->mode.level);
        handover_look(logd->handover); /* other nodes may have to lead now */
        logd->look_at_erasures = true;
        if (!logd_raise_level(logd, logd->mode.level)) {
            return;
        }
    }
    if (was_on_hold && !logd->mode.is_on_hold) { /* read all streams again: see place_leave */
        self->has_skipped = true;
        loop_timer_start(logd->loop, &self->retry, 0);
    }
    if (was_on_hold != logd->mode.is_on_hold) {
        wake_streams(logd);
    }
    nodes_learn(logd->bus, changes);
    neighbours_learn(logd->neighbours, changes);
    VIEW_EACH_ITEM (catalog_changes, item, &head) {
        if (item.list == &head.streams) {
            configs_note_stream(self->configs, item.bytes, self->node);
        }
        if (item.list == &head.streams && made != 0) {
            made--;
        } else if (item.list == &head.streams) {
            catalog_take_stream(self, item.bytes);
        } else if (item.list == &head.bindings) {
            configs_note_bindings(self->configs, item.bytes);
        } else if (item.list == &head.streams_deleted) {
            catalog_delete_stream(self, item.number);
        } else if (item.list == &head.groups) {
            catalog_take_group(self, item.bytes, head.revision);
        } else if (item.list == &head.groups_deleted) {
            catalog_delete_group(self, item.number);
        } else if (item.list == &head.cluster) {
            catalog_take_own_node(self, item.bytes);
            handover_take_nodes(logd->handover, item.bytes);
            regroup_take_nodes(logd->regroup, item.bytes);
            eraser_take_nodes(logd->eraser, item.bytes);
            clocks_take_nodes(logd->clocks, item.bytes, self->node);
        }
    }
    place_end(logd);
    if (!head.more) {
        if (self->progress->in_snapshot) {
            catalog_end_snapshot(self, head.revision, head.next_group_id);
        } else {
            catalog_look_again(self, head.revision);
        }
        self->progress->revision = max_u64(self->progress->revision, head.revision);
        if (head.revision > database_revision(logd->database)) {
            database_set_revision(logd->database, head.revision);
        }
        if (!self->progress->has_read) {
            self->progress->read_ms = loop_now_ms(logd->loop);
            wake_streams(logd);
        }
        self->progress->has_read = true;
        deleted_look(self->deleted);
        catalog_tell_ready(self);
        outputs_catalog_changed(logd);
        retention_resume(logd->retention);
    }
    streams_propose_configs(logd);
    freshness_apply(logd->freshness, changes);
    parking_wake(logd->parking);
    logd_start_saving(logd);
}

/* --- unused groups --- */

struct expiry {
    struct logd *logd;
    uint64_t group_id;
};

static void expiry_done(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct expiry *expiry = ud;
    if (outcome == BUS_FAILED || (outcome == BUS_OK && reply->status == ERR_NOT_FOUND)) {
        const struct stream *stream = group_index_find(expiry->logd->groups, expiry->group_id);
        if (stream != NULL && stream->groups != NULL) {
            groups_expiry_refused(stream->groups, expiry->group_id);
        }
    }
    mem_free(expiry);
}

bool catalog_client_expire_group(struct logd *logd, struct stream *stream, uint64_t group_id,
                                 const char *name)
{
    struct catalog_client *self = logd->catalog;
    LOCAL_BUF(meta);
    uint64_t request;
    if (stream_is_gone(stream)) {
        return false; /* keep the group: it must still exist if the stream is undeleted */
    }
    if (self == NULL || !logd_catalog_is_current(logd) || logd->mode.is_on_hold ||
        stream_name(stream).size == 0) {
        return false;
    }
    bool is_queue = stream->spec.queue; /* the request must not outlast an undelete */
    VIEW_WRITE(&meta, catalog_delete, WITH(namespace_, name_path_namespace(stream_path(stream))),
               WITH_MESSAGE(delete_, delete, WITH(kind, RAILGUN__KIND__KIND_GROUP),
                            WITH(name, stream_name(stream)), WITH(group, span_of(name)),
                            .now = is_queue && queue_needs_no_grace(stream->groups),
                            .stream_id = is_queue ? uuid_span(stream_id(stream)) : span_of("")),
               WITH(group_id, group_id));
    if (is_queue) {
        VIEW_WRITE(&meta, catalog_delete, .grace = true,
                   WITH(epochs_above, stream->spec.epochs_above));
    }
    struct expiry *expiry = MEM_NEW(struct expiry);
    *expiry = (struct expiry){self->logd, group_id};
    struct bus_outgoing out = {.type = RAILGUN__BUS_TYPE__BUS_CATALOG_DELETE,
                               .meta = buf_span(&meta)};
    int error =
        bus_request(self->link, &out, CATALOG_WATCH_TIMEOUT_MS, expiry_done, expiry, &request);
    if (error != 0) {
        mem_free(expiry);
    }
    return error == 0;
}
