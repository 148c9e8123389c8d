/* repair: the steps of `adminctl stream repair` that the catalogue's leader answers
 * (repair.proto). adminctl asks the logds and chooses the replica; the catalogue makes the choice
 * known to all. */
#include "raftd/requests/handle.h"

#include <stdlib.h>

#include "common/base/clock.h"
#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/wire/bindings.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "common/wire/repair.pb-c.h"
#include "common/wire/repair.view.h"
#include "common/wire/scan.h"
#include "raftd/catalog/lost_changes.h"
#include "raftd/catalog/repair.h"
#include "raftd/base/raftd.h"
#include "raftd/store/catch_up.h"
#include "raftd/store/claim.h"

enum { PAGE_MAX = 256, PAGE_BYTES = 1 << 20 };

static int compare_streams(const void *a, const void *b)
{
    uint64_t left = (*(const struct catalog_stream *const *) a)->log_group;
    uint64_t right = (*(const struct catalog_stream *const *) b)->log_group;
    return (left > right) - (left < right);
}

/* With `lacking`, only the streams that this other catalogue has lost. */
static void put_streams(struct buf *out, const struct catalog *catalog,
                        const struct catalog *lacking, uint64_t after)
{
    size_t most = catalog_stream_count(catalog) + catalog_deleted_count(catalog) + 1;
    const struct catalog_stream **streams = MEM_NEW_ARRAY(most, const struct catalog_stream *);
    size_t count = 0;
    WALK_EACH (const struct catalog_stream, stream, catalog_next_stream, catalog) {
        if (stream->log_group > after &&
            (lacking == NULL || lost_changes_has_stream(lacking, stream))) {
            streams[count++] = stream;
        }
    }
    qsort((void *) streams, count, sizeof(*streams), compare_streams);
    size_t listed = 0;
    for (size_t start = out->size;
         listed < count && listed < PAGE_MAX && out->size - start < PAGE_BYTES;) {
        size_t item = pb_begin(out, REPAIR_OK__STREAMS);
        struct catalog_stream shown = *streams[listed++];
        shown.spec.given &= ~SPEC_BIT(SPEC_STREAM_MIRROR_SECRET);
        catalog_stream_pack(&shown, out);
        pb_end(out, item);
    }
    pb_append_varint(out, REPAIR_OK__MORE, listed < count);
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

struct telling {
    struct buf *out;
    size_t count;
};

static void put_change(void *ud, const struct lost_change *change)
{
    struct telling *self = ud;
    LOCAL_BUF(text);
    if (change->text != NULL && ++self->count <= PAGE_MAX) {
        buf_append_text(&text, change->text);
        if (self->count == PAGE_MAX) {
            buf_append_text(&text, "; further changes are not shown");
        }
        VIEW_WRITE(self->out, repair_ok,
                   WITH_MESSAGE(changes, lost_change, .log_group = change->log_group,
                                .text = buf_span(&text)));
    }
}

/* Are these settings of a replica newer than the catalogue's, and can it take them? */
static bool has_lost_settings(struct raftd *self, const Railgun__CatalogReplicas *choice)
{
    const struct catalog_stream *own =
        catalog_find_log_group(raftd_catalog(self), choice->log_group);
    return own != NULL && choice->stream != NULL && choice->stream->version > own->version;
}

static void put_lost(struct raftd *self, const Railgun__Repair *repair, struct buf *out)
{
    const struct catalog *catalog = raftd_catalog(self);
    const Railgun__CatalogReplicas *choice = repair->choice;
    VIEW_WRITE(out, repair_ok, WITH(is_lost, catalog_has_lost_stream(catalog, repair->log_group)),
               .lost_settings = choice != NULL && has_lost_settings(self, choice));
    for (size_t i = 0; choice != NULL && i < choice->n_groups; i++) {
        if (catalog_has_lost_group(catalog, repair->log_group, choice->groups[i])) {
            pb_append_varint(out, REPAIR_OK__LOST_GROUPS, choice->groups[i]->group_id);
        }
    }
}

static int answer(struct raftd *self, const Railgun__Repair *repair, struct call *call)
{
    const struct catalog *catalog = raftd_catalog(self);
    struct catch_up *catch_up = claim_catch_up(raftd_claim(self));
    const struct catalog *saved = NULL;
    LOCAL_BUF(meta);
    int error = repair->step == RAILGUN__REPAIR__STEP__COMPARE
                    ? catch_up_saved(catch_up, &saved, &call->detail)
                    : 0;
    if (error != 0) {
        return error;
    }
    size_t ok = pb_begin(&meta, CLUSTER_OK__REPAIR);
    if (repair->step == RAILGUN__REPAIR__STEP__LIST) {
        put_nodes(&meta, catalog);
        put_streams(&meta, catalog, NULL, repair->after);
    } else if (saved != NULL) {
        if (repair->after == 0) {
            struct telling telling = {&meta, 0};
            lost_changes_visit(&(struct lost_changes){catalog, saved, put_change, &telling});
        }
        put_streams(&meta, saved, catalog, repair->after);
    } else {
        put_lost(self, repair, &meta);
    }
    VIEW_WRITE(&meta, repair_ok, WITH(revision, catalog_revision(catalog)),
               WITH(on_hold, catalog_is_on_hold(catalog)), .set_back = catch_up_is_due(catch_up),
               .holds_old_copy = raftd_incarnation(self) == 0 &&
                                 catalog_mode(catalog)->hold_cause == HOLD_OLD_COPY);
    pb_end(&meta, ok);
    handle_cluster_answer(self, call->ticket, buf_span(&meta));
    return 0;
}

/* --- changes. If raftd_propose fails, it has answered with the error --- */

static int take_settings(struct raftd *self, const Railgun__CatalogReplicas *choice,
                         struct call *call)
{
    const Railgun__CatalogStream *given = choice->stream;
    if (given == NULL || given->spec == NULL) {
        return ERR_BAD_REQUEST;
    }
    Railgun__CatalogStream stream = {MESSAGE(catalog_stream), WITH(log_group, choice->log_group),
                                     WITH(stream_id, given->stream_id),
                                     WITH(version, given->version), .spec = given->spec};
    Railgun__CatalogAmendment amendment = {MESSAGE(catalog_amendment), .stream = &stream};
    (void) raftd_propose(self, RAFTD_COMMAND(.amendment = &amendment), call->ticket,
                         span_of("replicas"));
    return 0;
}

/* The stream gets the store's settings, groups and deletion before it gets the store's records. */
static int choose_with_store(struct raftd *self, Railgun__CatalogReplicas choice, struct call *call)
{
    struct catch_up *catch_up = claim_catch_up(raftd_claim(self));
    const struct catalog *saved = NULL;
    Railgun__CatalogStream stream;
    char name[NAME_SIZE_MAX + 1];
    int error = catch_up_saved(catch_up, &saved, &call->detail);
    error = error == 0 ? catch_up_propose(catch_up, choice.log_group, &call->detail) : error;
    const struct catalog_stream *lost = saved != NULL && choice.stream != NULL
                                            ? catalog_find_log_group(saved, choice.log_group)
                                            : NULL;
    if (lost != NULL && catalog_find_stream(raftd_catalog(self), span_of(lost->key)) != NULL) {
        catalog_numbered_name(lost->name, lost->log_group, name); /* until its amendment */
        stream = *choice.stream;
        stream.name = name;
        choice.stream = &stream;
    }
    if (error == 0 &&
        raftd_propose(self, RAFTD_COMMAND(.replicas = &choice), call->ticket,
                      span_of("replicas")) &&
        lost != NULL) {
        (void) catch_up_propose(catch_up, choice.log_group, &call->detail); /* or CATCH_UP does */
    }
    return error;
}

static int end_set_back(struct raftd *self, bool takes_changes, struct call *call)
{
    Railgun__CatalogModeChange change = {MESSAGE(catalog_mode_change), WITH(set_back, false)};
    int error =
        takes_changes ? catch_up_propose(claim_catch_up(raftd_claim(self)), 0, &call->detail) : 0;
    if (error == 0) {
        (void) raftd_propose(self, RAFTD_COMMAND(.mode = &change), call->ticket,
                             span_of("cluster"));
    }
    return error;
}

static int choose(struct raftd *self, Railgun__CatalogReplicas *choice, struct call *call)
{
    uint64_t now_us = timesource_real_us(timesource_system());
    if (choice == NULL || choice->log_group == 0 ||
        choice->n_nodes + choice->n_adds + choice->n_members != 0) {
        return ERR_BAD_REQUEST;
    }
    Railgun__StreamSpec *spec = choice->stream != NULL ? choice->stream->spec : NULL;
    if (spec != NULL && span_or_empty(spec->bindings).size > BINDINGS_REQUEST_MAX) {
        MEM_FREE(spec->bindings); /* they are from the store, and amendments will bring them */
    }
    if (choice->repair == NULL && choice->n_groups == 0) {
        return take_settings(self, choice, call);
    }
    if (choice->stream != NULL) {
        choice->stream->has_created_us = 1;
        choice->stream->created_us = now_us;
    }
    for (size_t i = 0; i < choice->n_groups; i++) {
        choice->groups[i]->has_created_us = 1;
        choice->groups[i]->created_us = now_us;
    }
    if (choice->repair != NULL && choice->repair->with_store) {
        return choose_with_store(self, *choice, call);
    }
    (void) raftd_propose(self, RAFTD_COMMAND(.replicas = choice), call->ticket,
                         span_of("replicas"));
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
    bool chooses = repair->step == RAILGUN__REPAIR__STEP__CHOOSE;
    bool catches_up = repair->step == RAILGUN__REPAIR__STEP__CATCH_UP;
    bool changes = chooses || catches_up || repair->step == RAILGUN__REPAIR__STEP__GIVE_UP;
    if (!changes) {
        return answer(self, repair, call);
    }
    if (!call->cluster->accept_loss) {
        return ERR_BAD_REQUEST;
    }
    return chooses ? choose(self, repair->choice, call) : end_set_back(self, catches_up, call);
}
