/* repair: the steps of `adminctl stream repair` that the catalogue's leader answers
 * (repair.proto). adminctl asks the logds and chooses the replica; the catalogue makes the choice
 * known to all. */
#include "raftd/requests/handle.h"

#include <stdlib.h>

#include "common/base/clock.h"
#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "common/wire/repair.pb-c.h"
#include "common/wire/repair.view.h"
#include "common/wire/scan.h"
#include "raftd/catalog/repair.h"
#include "raftd/requests/level.h"
#include "raftd/base/raftd.h"

enum { PAGE_MAX = 256 };

static int compare_streams(const void *a, const void *b)
{
    uint64_t left = (*(const struct catalog_stream *const *) a)->log_group;
    uint64_t right = (*(const struct catalog_stream *const *) b)->log_group;
    return (left > right) - (left < right);
}

static void put_streams(struct buf *out, const struct catalog *catalog, uint64_t after)
{
    size_t most = catalog_stream_count(catalog) + catalog_deleted_count(catalog) + 1;
    const struct catalog_stream **streams = MEM_NEW_ARRAY(most, const struct catalog_stream *);
    size_t count = 0;
    WALK_EACH (const struct catalog_stream, stream, catalog_next_stream, catalog) {
        if (stream->log_group > after) {
            streams[count++] = stream;
        }
    }
    qsort((void *) streams, count, sizeof(*streams), compare_streams);
    for (size_t i = 0; i < count && i < PAGE_MAX; i++) {
        size_t item = pb_begin(out, REPAIR_OK__STREAMS);
        struct catalog_stream shown = *streams[i];
        shown.spec.given &= ~SPEC_BIT(SPEC_STREAM_MIRROR_SECRET);
        catalog_stream_pack(&shown, out);
        pb_end(out, item);
    }
    pb_append_varint(out, REPAIR_OK__MORE, count > PAGE_MAX);
    mem_free((void *) streams);
}

static void put_nodes(struct buf *out, const struct catalog *catalog)
{
    const struct cluster_table *nodes = catalog_nodes(catalog);
    for (size_t i = 0; nodes != NULL && i < nodes->node_count; i++) {
        pb_append_varint(out, REPAIR_OK__NODES, nodes->nodes[i].node);
    }
    if (nodes == NULL) {
        pb_append_varint(out, REPAIR_OK__NODES, catalog_node(catalog));
    }
}

static void answer(struct raftd *self, const Railgun__Repair *repair, uint64_t ticket)
{
    const struct catalog *catalog = raftd_catalog(self);
    LOCAL_BUF(meta);
    size_t ok = pb_begin(&meta, CLUSTER_OK__REPAIR);
    if (repair->step == RAILGUN__REPAIR__STEP__LIST) {
        put_nodes(&meta, catalog);
        put_streams(&meta, catalog, repair->after);
    } else {
        pb_append_varint(&meta, REPAIR_OK__IS_LOST,
                         catalog_has_lost_stream(catalog, repair->log_group));
        for (size_t i = 0; repair->choice != NULL && i < repair->choice->n_groups; i++) {
            const Railgun__CatalogGroup *group = repair->choice->groups[i];
            if (catalog_has_lost_group(catalog, repair->log_group, group)) {
                pb_append_varint(&meta, REPAIR_OK__LOST_GROUPS, group->group_id);
            }
        }
    }
    VIEW_WRITE(&meta, repair_ok, WITH(revision, catalog_revision(catalog)),
               WITH(on_hold, catalog_is_on_hold(catalog)));
    pb_end(&meta, ok);
    handle_cluster_answer(self, ticket, buf_span(&meta));
}

static int choose(struct raftd *self, Railgun__CatalogReplicas *choice, uint64_t ticket)
{
    uint64_t now_us = timesource_real_us(timesource_system());
    if (choice == NULL || choice->n_nodes + choice->n_adds + choice->n_members != 0 ||
        (choice->repair == NULL && choice->n_groups == 0)) {
        return ERR_BAD_REQUEST;
    }
    if (choice->stream != NULL) {
        choice->stream->has_created_us = 1;
        choice->stream->created_us = now_us;
    }
    for (size_t i = 0; i < choice->n_groups; i++) {
        choice->groups[i]->has_created_us = 1;
        choice->groups[i]->created_us = now_us;
    }
    /* if raftd_propose fails, it has answered with the error */
    (void) raftd_propose(self, RAFTD_COMMAND(.replicas = choice), ticket, span_of("replicas"));
    return 0;
}

int handle_repair(struct raftd *self, struct call *call)
{
    LOCAL_MESSAGE(Railgun__Repair, repair);
    if (SCAN_UNPACK(span_make(call->cluster->repair.data, call->cluster->repair.len),
                    railgun__repair, &repair) != 0) {
        return ERR_BAD_REQUEST;
    }
    scan_drop_unknown(&repair->base);
    bool changes = repair->step == RAILGUN__REPAIR__STEP__CHOOSE;
    /* A lone node raises its level for the change only. In a cluster, older logds cannot report. */
    bool is_alone = catalog_nodes(raftd_catalog(self)) == NULL;
    int error = changes || !is_alone
                    ? level_need(self, CLUSTER_LEVEL_REPAIR, "stream repair", &call->detail)
                    : 0;
    if (error == 0 && changes) {
        error = call->cluster->accept_loss ? choose(self, repair->choice, call->ticket)
                                           : ERR_BAD_REQUEST;
    } else if (error == 0) {
        answer(self, repair, call->ticket);
    }
    return error;
}
