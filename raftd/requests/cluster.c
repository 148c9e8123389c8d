/* cluster: BUS_CATALOG_CLUSTER: the nodes of the cluster and its join tokens. The leader
 * answers. See also status.c and drain.c. */
#include "raftd/requests/handle.h"

#include "common/base/clock.h"
#include "common/base/err.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "common/wire/scan.h"
#include "raftd/catalog/replies.h"
#include "raftd/cluster/joining.h"
#include "raftd/cluster/membership.h"
#include "raftd/base/level.h"
#include "raftd/base/raftd.h"
#include "raftd/leader/reconciler.h"

static const uint64_t TTL_MS_DEFAULT = UINT64_C(24) * 3600 * 1000;
static const uint64_t TTL_MS_MAX = UINT64_C(10) * 365 * 24 * 3600 * 1000;

void handle_cluster_answer(struct raftd *self, uint64_t ticket, struct span meta)
{
    raftd_reply(self, ticket, RAILGUN__BUS_TYPE__BUS_CATALOG_CLUSTER, meta);
}

/* --- tokens --- */

static int tokens_answer(struct raftd *self, struct call *call)
{
    const struct cluster_table *table = catalog_nodes(raftd_catalog(self));
    uint64_t now_us = timesource_real_us(timesource_system());
    LOCAL_BUF(meta);
    for (size_t i = 0; table != NULL && i < table->token_count; i++) {
        const struct cluster_token *token = &table->tokens[i];
        if (token->expires_us > now_us) {
            VIEW_WRITE(&meta, cluster_ok,
                       WITH_MESSAGE(tokens, cluster_token_info, WITH(token_id, token->id),
                                    WITH(created_us, token->created_us),
                                    WITH(expires_us, token->expires_us),
                                    .uses_left = token->uses_left));
        }
    }
    handle_cluster_answer(self, call->ticket, buf_span(&meta));
    return 0;
}

static int invite(struct raftd *self, struct call *call)
{
    uint64_t ttl_ms = call->cluster->has_ttl_ms ? call->cluster->ttl_ms : TTL_MS_DEFAULT;
    if (ttl_ms == 0 || ttl_ms > TTL_MS_MAX) {
        return call_refuse(call, ERR_BAD_REQUEST, "ttl_ms: from 1 ms to 10 years");
    }
    int error = membership_begin(raftd_membership(self), &call->detail);
    return error != 0 ? error
                      : joining_invite(raftd_joining(self), call->ticket, ttl_ms,
                                       call->cluster->uses, &call->detail);
}

/* --- the plan and its settings --- */

static int plan_answer(struct raftd *self, struct call *call)
{
    LOCAL_BUF(meta);
    size_t plan = pb_begin(&meta, CLUSTER_OK__PLAN);
    reconciler_write_plan(raftd_reconciler(self), &meta);
    pb_end(&meta, plan);
    cluster_settings_write(&catalog_mode(raftd_catalog(self))->settings, CLUSTER_OK__SETTINGS,
                           &meta);
    handle_cluster_answer(self, call->ticket, buf_span(&meta));
    return 0;
}

static int settings_change(struct raftd *self, struct call *call)
{
    const Railgun__Cluster *request = call->cluster;
    Railgun__CatalogModeChange change = RAILGUN__CATALOG_MODE_CHANGE__INIT;
    struct cluster_settings settings = {0};
    LOCAL_BUF(packed);
    if (request->settings == NULL ||
        protobuf_c_message_get_packed_size(&request->settings->base) == 0) {
        handle_applied(self, call->ticket, &(struct catalog_outcome){.command = CATALOG_MODE});
        return 0;
    }
    scan_pack(&packed, &request->settings->base);
    const char *problem = cluster_settings_change(&settings, buf_span(&packed));
    if (problem != NULL) {
        return call_refuse(call, ERR_BAD_CONFIG, problem);
    }
    int error = request->settings->has_erase_within_ms
                    ? level_need_seven(raftd_catalog(self), "erase_within", &call->detail)
                    : 0;
    if (error != 0) {
        return error;
    }
    change.settings = request->settings;
    raftd_propose(self, RAFTD_COMMAND(.mode = &change), call->ticket, span_of("cluster"));
    return 0;
}

/* --- changes --- */

static int revoke_token(struct raftd *self, struct call *call)
{
    if (catalog_nodes(raftd_catalog(self)) == NULL) {
        buf_append_text(&call->detail, CATALOG_NO_NODE_OR_TOKEN);
        return ERR_NOT_FOUND; /* this node has never been in a cluster */
    }
    raftd_propose(self, RAFTD_CLUSTER_COMMAND(WITH(revoke_token, call->cluster->token_id)),
                  call->ticket, span_of("cluster"));
    return 0;
}

/* Each node answers RECOVER itself (raftd/recover), and frontd answers CLOSE_CONNECTION. */
static const struct {
    handle_fn *handle;
    bool only_reads; /* any node answers while there is no leader */
} operations[] = {
    [RAILGUN__CLUSTER__OP__STATUS] = {.handle = handle_status},
    [RAILGUN__CLUSTER__OP__INVITE] = {.handle = invite},
    [RAILGUN__CLUSTER__OP__TOKENS] = {.handle = tokens_answer, .only_reads = true},
    [RAILGUN__CLUSTER__OP__REVOKE] = {.handle = revoke_token},
    [RAILGUN__CLUSTER__OP__DRAIN_NODE] = {.handle = handle_stop_node},
    [RAILGUN__CLUSTER__OP__UNDRAIN_NODE] = {.handle = handle_undrain},
    [RAILGUN__CLUSTER__OP__REMOVE_NODE] = {.handle = handle_stop_node},
    [RAILGUN__CLUSTER__OP__KEEP_NODE] = {.handle = handle_undrain},
    [RAILGUN__CLUSTER__OP__PLAN] = {.handle = plan_answer},
    [RAILGUN__CLUSTER__OP__SET] = {.handle = settings_change},
    [RAILGUN__CLUSTER__OP__UPGRADE] = {.handle = handle_upgrade},
    [RAILGUN__CLUSTER__OP__RESUME] = {.handle = handle_resume},
    [RAILGUN__CLUSTER__OP__HOLD] = {.handle = handle_hold},
    [RAILGUN__CLUSTER__OP__MIRROR_REPORT] = {.handle = handle_mirror_report},
    [RAILGUN__CLUSTER__OP__MOVE_STREAM] = {.handle = handle_move},
    [RAILGUN__CLUSTER__OP__STEP_DOWN] = {.handle = handle_step_down},
    [RAILGUN__CLUSTER__OP__REPAIR_STREAM] = {.handle = handle_repair},
    [RAILGUN__CLUSTER__OP__AUTHORITIES] = {.handle = handle_authorities, .only_reads = true},
    [RAILGUN__CLUSTER__OP__ADD_AUTHORITY] = {.handle = handle_add_authority},
    [RAILGUN__CLUSTER__OP__RETIRE_AUTHORITY] = {.handle = handle_retire_authority},
    [RAILGUN__CLUSTER__OP__STORE] = {.handle = handle_store, .only_reads = true},
    [RAILGUN__CLUSTER__OP__STORE_KEY] = {.handle = handle_store, .only_reads = true},
    [RAILGUN__CLUSTER__OP__STORE_LIST] = {.handle = handle_store_objects, .only_reads = true},
    [RAILGUN__CLUSTER__OP__STORE_READ] = {.handle = handle_store_objects, .only_reads = true},
    [RAILGUN__CLUSTER__OP__SET_STORE] = {.handle = handle_set_store},
    [RAILGUN__CLUSTER__OP__UNSET_STORE] = {.handle = handle_unset_store},
    [RAILGUN__CLUSTER__OP__CHECK_STORE] = {.handle = handle_check_store},
    [RAILGUN__CLUSTER__OP__ROTATE_KEY] = {.handle = handle_rotate_key},
    [RAILGUN__CLUSTER__OP__NOTE_RESTORE] = {.handle = handle_note_restore},
};
enum { OPERATIONS = sizeof(operations) / sizeof(operations[0]) };

bool handle_cluster_only_reads(uint32_t op)
{
    return op < OPERATIONS && operations[op].only_reads;
}

int handle_cluster(struct raftd *self, struct call *call)
{
    uint32_t op = (uint32_t) call->cluster->op;
    handle_fn *handle = op < OPERATIONS ? operations[op].handle : NULL;
    return handle != NULL ? handle(self, call) : ERR_BAD_REQUEST;
}
