/* cluster: BUS_CATALOG_CLUSTER: the nodes of the cluster and its join tokens. The leader
 * answers. See also status.c and drain.c. */
#include "raftd/requests/handle.h"

#include <inttypes.h>
#include <stdio.h>

#include "common/base/clock.h"
#include "common/base/err.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "common/wire/scan.h"
#include "raftd/cluster/joining.h"
#include "raftd/requests/level.h"
#include "raftd/cluster/membership.h"
#include "raftd/base/raftd.h"
#include "raftd/leader/reconciler.h"

static const uint64_t TTL_MS_DEFAULT = UINT64_C(24) * 3600 * 1000;
static const uint64_t TTL_MS_MAX = UINT64_C(10) * 365 * 24 * 3600 * 1000;
static const char NOT_THERE[] = "no such node or token";

void handle_cluster_answer(struct raftd *self, uint64_t ticket, struct span meta)
{
    struct bus_outgoing out = {.type = RAILGUN__BUS_TYPE__BUS_CATALOG_CLUSTER, .meta = meta};
    (void) bus_reply(raftd_bus(self), ticket, &out); /* the sender may be gone */
}

/* --- tokens --- */

static void tokens_answer(struct raftd *self, uint64_t ticket)
{
    const struct cluster_table *table = catalog_nodes(raftd_catalog(self));
    uint64_t now_us = timesource_real_us(timesource_system());
    LOCAL_BUF(meta);
    for (size_t i = 0; table != NULL && i < table->token_count; i++) {
        const struct cluster_token *token = &table->tokens[i];
        LOCAL_BUF(info);
        if (token->expires_us <= now_us) {
            continue;
        }
        VIEW_WRITE(&info, cluster_token_info, WITH(token_id, token->id),
                   WITH(created_us, token->created_us), WITH(expires_us, token->expires_us),
                   .uses_left = token->uses_left);
        pb_append_bytes(&meta, CLUSTER_OK__TOKENS, buf_span(&info));
    }
    handle_cluster_answer(self, ticket, buf_span(&meta));
}

static int invite(struct raftd *self, const Railgun__Cluster *request, uint64_t ticket,
                  struct buf *detail)
{
    uint64_t ttl_ms = request->has_ttl_ms ? request->ttl_ms : TTL_MS_DEFAULT;
    if (ttl_ms == 0 || ttl_ms > TTL_MS_MAX) {
        buf_printf(detail, "ttl_ms: from 1 ms to 10 years");
        return ERR_BAD_REQUEST;
    }
    int error = membership_begin(raftd_membership(self), detail);
    return error != 0 ? error
                      : joining_invite(raftd_joining(self), ticket, ttl_ms, request->uses, detail);
}

/* --- the plan and its settings --- */

static void plan_answer(struct raftd *self, uint64_t ticket)
{
    LOCAL_BUF(meta);
    size_t plan = pb_begin(&meta, CLUSTER_OK__PLAN);
    reconciler_write_plan(raftd_reconciler(self), &meta);
    pb_end(&meta, plan);
    cluster_settings_write(&catalog_mode(raftd_catalog(self))->settings, CLUSTER_OK__SETTINGS,
                           &meta);
    handle_cluster_answer(self, ticket, buf_span(&meta));
}

static int settings_change(struct raftd *self, const Railgun__Cluster *request, uint64_t ticket,
                           struct buf *detail)
{
    Railgun__CatalogModeChange change = RAILGUN__CATALOG_MODE_CHANGE__INIT;
    Railgun__CatalogCommand command = RAILGUN__CATALOG_COMMAND__INIT;
    struct cluster_settings settings = {0};
    LOCAL_BUF(packed);
    if (request->settings == NULL ||
        protobuf_c_message_get_packed_size(&request->settings->base) == 0) {
        level_reply(self, ticket);
        return 0;
    }
    scan_pack(&packed, &request->settings->base);
    const char *problem = cluster_settings_change(&settings, buf_span(&packed));
    if (problem != NULL) {
        buf_append_text(detail, problem);
        return ERR_BAD_CONFIG;
    }
    int error = level_need(self, CLUSTER_LEVEL_PLAN, "a setting of the cluster", detail);
    if (error == 0) {
        change.settings = request->settings;
        command.mode = &change;
        /* if raftd_propose fails, it has answered with the error */
        (void) raftd_propose(self, &command, ticket, span_of("cluster"));
    }
    return error;
}

/* --- changes --- */

int handle_find_node(const struct raftd *self, uint32_t number, struct buf *detail)
{
    const struct cluster_table *nodes = catalog_nodes(raftd_catalog(self));
    if (nodes != NULL ? cluster_table_find(nodes, number) != NULL : number == CLUSTER_FOUNDER) {
        return 0;
    }
    buf_printf(detail, "there is no node %" PRIu32, number);
    return ERR_NOT_FOUND;
}

static int revoke_token(struct raftd *self, const Railgun__Cluster *request, uint64_t ticket,
                        struct buf *detail)
{
    if (catalog_nodes(raftd_catalog(self)) == NULL) {
        buf_append_text(detail, NOT_THERE);
        return ERR_NOT_FOUND; /* this node has never been in a cluster */
    }
    Railgun__ClusterCommand change = RAILGUN__CLUSTER_COMMAND__INIT;
    Railgun__CatalogCommand command = RAILGUN__CATALOG_COMMAND__INIT;
    change.has_revoke_token = 1;
    change.revoke_token = request->token_id;
    command.cluster = &change;
    /* if raftd_propose fails, it has answered with the error */
    (void) raftd_propose(self, &command, ticket, span_of("cluster"));
    return 0;
}

void handle_cluster_reply(struct raftd *self, uint64_t ticket,
                          const struct catalog_outcome *outcome)
{
    LOCAL_BUF(token);
    LOCAL_BUF(meta);
    bool is_invitation = joining_token(raftd_joining(self), ticket, &token);
    if (outcome->error != 0) {
        const char *detail = outcome->error == ERR_QUOTA       ? "there are 64 tokens: revoke some"
                             : outcome->error == ERR_NOT_FOUND ? NOT_THERE
                                                               : NULL;
        handle_refuse(self, ticket, outcome->error, detail);
    } else {
        if (is_invitation) {
            pb_append_bytes(&meta, CLUSTER_OK__TOKEN, buf_span(&token));
        }
        if (outcome->is_drain) {
            drain_put_needed_by(self, outcome->node, &meta);
        }
        handle_cluster_answer(self, ticket, buf_span(&meta));
    }
}

void handle_cluster(struct raftd *self, const struct bus_message *message)
{
    LOCAL_MESSAGE(Railgun__Cluster, request);
    LOCAL_BUF(detail);
    int error = SCAN_UNPACK(message->meta, railgun__cluster, &request);
    if (error == 0) {
        switch ((int) request->op) {
        case RAILGUN__CLUSTER__OP__STATUS:
            handle_status(self, message);
            break;
        case RAILGUN__CLUSTER__OP__TOKENS:
            tokens_answer(self, message->ticket);
            break;
        case RAILGUN__CLUSTER__OP__AUTHORITIES:
        case RAILGUN__CLUSTER__OP__ADD_AUTHORITY:
        case RAILGUN__CLUSTER__OP__RETIRE_AUTHORITY:
            handle_authorities(self, message, request);
            break;
        case RAILGUN__CLUSTER__OP__INVITE:
            error = invite(self, request, message->ticket, &detail);
            break;
        case RAILGUN__CLUSTER__OP__REMOVE_NODE:
        case RAILGUN__CLUSTER__OP__DRAIN_NODE:
            handle_stop_node(self, message);
            break;
        case RAILGUN__CLUSTER__OP__PLAN:
            plan_answer(self, message->ticket);
            break;
        case RAILGUN__CLUSTER__OP__SET:
            error = settings_change(self, request, message->ticket, &detail);
            break;
        case RAILGUN__CLUSTER__OP__KEEP_NODE:
        case RAILGUN__CLUSTER__OP__UNDRAIN_NODE:
            error = handle_undrain(self, request, message->ticket, &detail);
            break;
        case RAILGUN__CLUSTER__OP__REPAIR_STREAM:
            error = handle_repair(self, request, message->ticket, &detail);
            break;
        case RAILGUN__CLUSTER__OP__MOVE_STREAM:
            error = handle_move(self, request, message->ticket, &detail);
            break;
        case RAILGUN__CLUSTER__OP__STORE:
        case RAILGUN__CLUSTER__OP__SET_STORE:
        case RAILGUN__CLUSTER__OP__UNSET_STORE:
        case RAILGUN__CLUSTER__OP__CHECK_STORE:
        case RAILGUN__CLUSTER__OP__STORE_KEY:
        case RAILGUN__CLUSTER__OP__STORE_LIST:
        case RAILGUN__CLUSTER__OP__STORE_READ:
        case RAILGUN__CLUSTER__OP__ROTATE_KEY:
        case RAILGUN__CLUSTER__OP__NOTE_RESTORE:
            error = handle_store(self, request, message->ticket, &detail);
            break;
        case RAILGUN__CLUSTER__OP__UPGRADE:
        case RAILGUN__CLUSTER__OP__RESUME:
            level_handle(self, request, message->ticket);
            break;
        case RAILGUN__CLUSTER__OP__REVOKE:
            error = revoke_token(self, request, message->ticket, &detail);
            break;
        default:
            error = ERR_BAD_REQUEST;
            break;
        }
    }
    if (error != 0) {
        handle_refuse(self, message->ticket, error, detail.size != 0 ? buf_text(&detail) : NULL);
    }
}
