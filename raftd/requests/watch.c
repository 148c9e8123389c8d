/* watch: BUS_CATALOG_WATCH. The answer is sent first, changes follow at the end of the
 * turn. */
#include "raftd/base/holds.h"
#include "raftd/requests/handle.h"

#include <inttypes.h>

#include "common/base/err.h"
#include "common/run/log.h"
#include "common/run/small_file.h"
#include "common/wire/catalog.view.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "common/wire/scan.h"
#include "raftd/cluster/joining.h"
#include "raftd/cluster/membership.h"
#include "raftd/base/raftd.h"
#include "raftd/base/to_leader.h"
#include "raftd/catalog/catalog.h"
#include "raftd/store/catch_up.h"
#include "raftd/store/claim.h"

/* Does the watcher belong to another cluster? */
static bool handle_watch_is_foreign(const struct raftd *self, const Railgun__CatalogWatch *request)
{
    struct span theirs = bytes_of(request->cluster);
    const struct uuid *ours = catalog_cluster(raftd_catalog(self));
    return request->has_cluster && theirs.size > 0 && !span_equal(theirs, uuid_span(ours));
}

/* If logd has numbers that this catalogue has not assigned, record them as lost before logd gets
 * any changes. */
static int handle_watch_lost(struct raftd *self, Railgun__CatalogNumbers *known)
{
    if (known == NULL || catalog_gave_out(raftd_catalog(self), known)) {
        return 0;
    }
    if (!raftd_leads(self)) {
        return ERR_AGAIN; /* the rest of the log may still come */
    }
    log_error("raftd's data are from an older copy than logd's",
              "log_group=%" PRIu64 " group_id=%" PRIu64
              " action=\"logd keeps what raftd does not know; the cluster goes on hold\" "
              "remedy=\"restore a newer copy of raftd's data, or follow adminctl cluster status\"",
              known->log_group, known->group_id);
    if (!holds_begin(self, HOLD_OLD_COPY)) {
        return ERR_AGAIN;
    }
    (void) raftd_propose_own(self,
                             RAFTD_COMMAND(.lost = known)); /* if this fails, logd asks again */
    return ERR_AGAIN;
}

/* Which disk this node's logd had when each stream was created. The catalogue does not say that of
 * streams that began with one replica on node 1. A logd with an empty disk could not tell such a
 * stream from a new one, and would begin it again with offset 1. The list is in
 * DATA_DIR/logd-disks. Owns the file. Must never count a stream for a disk if an earlier disk may
 * have begun it. */

static const char FILE_NAME[] = "logd-disks";

static void append_disk(struct buf *list, uint64_t log_group, struct span disk)
{
    VIEW_WRITE(list, logd_disks,
               WITH_MESSAGE(disks, logd_disk, WITH(log_group, log_group), .disk = disk));
}

/* The disk that the cluster knows of this node; empty: none. */
static struct span known_disk(const struct catalog *catalog)
{
    const struct cluster_node *node =
        cluster_table_find(catalog_nodes(catalog), (uint32_t) catalog_node(catalog));
    return node != NULL && !uuid_is_nil(&node->disk) ? uuid_span(&node->disk) : (struct span){0};
}

static struct logd_disk_view last_disk(const struct buf *list)
{
    return logd_disk_view(view_last_bytes(logd_disks_view(buf_span(list)).disks));
}

/* The first logd connects. Streams from before the list were created by an earlier release. They
 * are on the disk that the cluster knows; or on this one, unless it is empty. */
static void note_first(struct buf *list, const struct catalog *catalog,
                       const Railgun__CatalogWatch *watch)
{
    struct span known = known_disk(catalog);
    bool is_empty = watch->known == NULL || watch->known->log_group == 0;
    uint64_t since = last_disk(list).log_group;
    buf_reset(list);
    if (known.size != 0) {
        append_disk(list, 0, known);
    } else {
        append_disk(list, is_empty ? since : 0, span_make(watch->disk.data, watch->disk.len));
    }
}

/* Returns false if the watcher's disk cannot be listed yet. After a start, the catalogue of a node
 * in a cluster may lack streams that logd's last disk has begun. It has them all when it names the
 * new disk. */
static bool note(struct buf *list, const struct catalog *catalog,
                 const Railgun__CatalogWatch *watch)
{
    struct span disk = span_make(watch->disk.data, watch->disk.len);
    struct span known = known_disk(catalog);
    if (list->size == 0) {
        append_disk(list, catalog_next_log_group(catalog), (struct span){0});
    }
    if (watch->has_disk && last_disk(list).disk.size == 0) {
        note_first(list, catalog, watch);
    }
    if (!watch->has_disk || span_equal(last_disk(list).disk, disk)) {
        return true;
    }
    if (known.size != 0 && !span_equal(known, disk)) {
        return false;
    }
    append_disk(list, catalog_next_log_group(catalog), disk);
    return true;
}

/* Call it for each watch that is accepted. Returns the list for the answer (free it with
 * scan_free), or NULL if the watcher is no logd. */
static Railgun__LogdDisks *logd_disks_note(const char *data_dir, const struct catalog *catalog,
                                           const Railgun__CatalogWatch *watch)
{
    Railgun__LogdDisks *disks = NULL;
    LOCAL_BUF(before);
    LOCAL_BUF(list);
    int error = small_file_load(data_dir, FILE_NAME, &before);
    if (error == 0 &&
        scan_check(buf_span(&before), &railgun__logd_disks__descriptor, &scan_own) == 0) {
        buf_append(&list, buf_span(&before)); /* a damaged list begins again */
    }
    bool is_complete = note(&list, catalog, watch);
    if (!span_equal(buf_span(&list), buf_span(&before))) {
        error = small_file_save(data_dir, FILE_NAME, buf_span(&list));
    }
    if (error != 0) {
        log_warn("the list of logd's disks cannot be written",
                 "file=%s/%s error=%s action=\"tried again when a daemon connects\"", data_dir,
                 FILE_NAME, err_name(error));
    }
    if (watch->has_disk) {
        pb_append_varint(&list, LOGD_DISKS__INCOMPLETE, !is_complete);
        (void) SCAN_UNPACK(buf_span(&list), railgun__logd_disks, &disks); /* it was checked */
    }
    return disks;
}

void handle_watch(struct raftd *self, struct bus_link *link, const struct bus_message *message)
{
    LOCAL_MESSAGE(Railgun__CatalogWatch, request);
    int error = SCAN_UNPACK(message->meta, railgun__catalog_watch, &request);
    if (error == 0 && handle_watch_is_foreign(self, request)) {
        error = ERR_WRONG_CLUSTER;
    }
    if (error == 0 && !raftd_leads(self) &&
        request->after_revision > catalog_revision(raftd_catalog(self))) {
        error = ERR_AGAIN; /* the watcher must not go back to an older state */
    }
    if (error == 0 && catch_up_is_unnoted(claim_catch_up(raftd_claim(self)))) {
        error = ERR_AGAIN; /* the watcher would serve clients by the old catalogue */
    }
    struct uuid disk;
    if (error == 0 && request->has_disk) {
        error = uuid_from_bytes(bytes_of(request->disk), &disk);
    }
    if (error == 0 && request->has_disk) {
        membership_set_disk(raftd_membership(self), &disk);
    }
    if (error == 0 && request->client != NULL) {
        membership_set_client(raftd_membership(self), request->client);
        joining_set_everywhere(raftd_joining(self), request->everywhere);
    }
    if (error == 0 && (request->nats != NULL || request->kafka != NULL || request->amqp != NULL)) {
        membership_set_gateways(raftd_membership(self), request->nats, request->nats_websocket,
                                request->kafka, request->amqp);
    }
    if (error == 0) {
        error = handle_watch_lost(self, request->known);
    }
    if (error != 0) {
        handle_refuse(self, message->ticket, error, NULL);
        return;
    }
    struct uuid cluster = *catalog_cluster(raftd_catalog(self));
    Railgun__CatalogNumbers lost = catalog_lost(raftd_catalog(self));
    Railgun__CatalogWatchOk ok = {
        MESSAGE(catalog_watch_ok), WITH(cluster, binary_of(&cluster, sizeof(cluster))),
        WITH(node, raftd_node(self)), WITH(revision, catalog_revision(raftd_catalog(self))),
        .lost = &lost};
    ok.has_has_caught_up = ok.has_caught_up = leader_was_reached(raftd_leader(self), ok.revision);
    ok.disks = logd_disks_note(raftd_data_dir(self), raftd_catalog(self), request);
    LOCAL_BUF(meta);
    scan_pack(&meta, &ok.base);
    if (raftd_reply(self, message->ticket, RAILGUN__BUS_TYPE__BUS_CATALOG_WATCH, buf_span(&meta))) {
        watch_add(raftd_watch(self), link, request->after_revision);
    }
    SCAN_FREE(&ok.disks);
}
