/* catalog_copy: the whole catalogue in one message, for a node whose log does not begin at the
 * first entry. The objects are encoded as in a snapshot (follow.c), the rest as in the saved
 * state. */
#include "raftd/catalog/private.h"

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/wire/catalog.view.h"
#include "common/wire/fields.h"
#include "common/wire/message.h"
#include "common/wire/pb.h"
#include "common/wire/scan.h"

void catalog_pack_all(const struct catalog *self, catalog_pack_fn *put, void *ud)
{
    LOCAL_BUF(item);
    const struct catalog_stream *stream;
    cluster_mode_write(&self->mode, &item);
    put(ud, CATALOG_CHANGES__MODE, buf_span(&item));
    buf_reset(&item);
    if (self->nodes != NULL) { /* early, because logd begins streams only on a disk that is known */
        cluster_table_write(self->nodes, false, &item);
        put(ud, CATALOG_CHANGES__CLUSTER, buf_span(&item));
        buf_reset(&item);
    }
    for (size_t at = 0; (stream = catalog_next_stream(self, &at)) != NULL; buf_reset(&item)) {
        catalog_stream_pack(stream, &item);
        put(ud, CATALOG_CHANGES__STREAMS, buf_span(&item));
    }
    const struct catalog_group *group;
    for (size_t at = 0; (group = catalog_next_group(self, &at)) != NULL; buf_reset(&item)) {
        catalog_group_pack(group, &item);
        put(ud, CATALOG_CHANGES__GROUPS, buf_span(&item));
    }
    const struct catalog_exchange *exchange;
    for (size_t at = 0; (exchange = catalog_next_exchange(self, &at)) != NULL; buf_reset(&item)) {
        catalog_exchange_pack(exchange, &item);
        put(ud, CATALOG_CHANGES__EXCHANGES, buf_span(&item));
    }
    HASH_EACH (const struct roster, roster, self->rosters.by_key) {
        put(ud, CATALOG_CHANGES__ROSTERS, buf_span(&roster->message));
    }
    /* Always sent, so that readers notice when there are no users. */
    put(ud, CATALOG_CHANGES__USERS, users_bytes(self->users));
}

static void copy_put(void *ud, uint32_t field, struct span object)
{
    pb_append_bytes(ud, field, object);
}

void catalog_write_copy(const struct catalog *self, struct span base, struct buf *out)
{
    LOCAL_BUF(part);
    catalog_pack_state(self, &part);
    pb_append_bytes(out, CATALOG_COPY__STATE, buf_span(&part));
    buf_reset(&part);
    VIEW_WRITE(&part, catalog_changes, WITH(revision, self->applied), .reset = true);
    catalog_pack_all(self, copy_put, &part);
    VIEW_WRITE(out, catalog_copy, WITH(changes, buf_span(&part)), WITH(log, base));
}

uint64_t catalog_copy_revision(struct span copy)
{
    return catalog_state_view(catalog_copy_view(copy).state).applied_index;
}

int catalog_take_copy(struct catalog *self, struct span copy, struct span *ret_base)
{
    LOCAL_MESSAGE(Railgun__CatalogState, state);
    struct cluster_table *nodes = NULL;
    struct uuid cluster;
    struct catalog_copy_view parts = catalog_copy_view(copy);
    int error = SCAN_UNPACK(parts.state, railgun__catalog_state, &state);
    if (error == 0 &&
        (state->next_log_group < CATALOG_LOG_GROUP_FIRST ||
         state->next_group_id < CATALOG_GROUP_ID_FIRST || state->node == NULL ||
         uuid_from_bytes(bytes_of(state->node->cluster), &cluster) != 0 ||
         (state->cluster != NULL && (nodes = cluster_table_from(state->cluster)) == NULL))) {
        error = ERR_BAD_FORMAT;
    }
    self->follows = true;
    if (error == 0) {
        error = catalog_follow(self, parts.changes);
    }
    if (error == 0) {
        error = catalog_take_results(self, state);
    }
    if (error == 0) {
        if (state->cluster != NULL) {
            catalog_set_nodes(self, nodes); /* set the nodes again, now with the tokens */
            nodes = NULL;
        }
        self->cluster = cluster;
        self->node_created_us = state->node->created_us;
        catalog_take_numbers(self, state);
        *ret_base = parts.log;
    }
    mem_free(nodes);
    return error != 0 ? ERR_BAD_FORMAT : 0;
}
