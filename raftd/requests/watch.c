/* watch: BUS_CATALOG_WATCH. The answer is sent first, changes follow at the end of the
 * turn. */
#include "raftd/requests/handle.h"

#include <inttypes.h>

#include "common/base/err.h"
#include "common/run/log.h"
#include "common/wire/scan.h"
#include "raftd/cluster/logd_disks.h"
#include "raftd/cluster/joining.h"
#include "raftd/cluster/membership.h"
#include "raftd/base/raftd.h"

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
              " action=\"logd keeps what raftd does not know\" remedy=\"restore a newer copy of "
              "raftd's data, or ensure what is missing\"",
              known->log_group, known->group_id);
    (void) raftd_propose_own(self,
                             RAFTD_COMMAND(.lost = known)); /* if this fails, logd asks again */
    return ERR_AGAIN;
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
    if (error == 0 && (request->nats != NULL || request->kafka != NULL)) {
        membership_set_gateways(raftd_membership(self), request->nats, request->kafka);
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
        WITH(node, catalog_node(raftd_catalog(self))),
        WITH(revision, catalog_revision(raftd_catalog(self))), .lost = &lost};
    ok.disks = logd_disks_note(raftd_data_dir(self), raftd_catalog(self), request);
    LOCAL_BUF(meta);
    scan_pack(&meta, &ok.base);
    if (raftd_reply(self, message->ticket, RAILGUN__BUS_TYPE__BUS_CATALOG_WATCH, buf_span(&meta))) {
        watch_add(raftd_watch(self), link, request->after_revision);
    }
    SCAN_FREE(&ok.disks);
}
