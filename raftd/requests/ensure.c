/* ensure: BUS_CATALOG_ENSURE. If nothing changes, it is answered from the current state.
 * Otherwise a command is proposed, and the answer is the decision made when it is applied. */
#include "raftd/requests/ensure.h"

#include <inttypes.h>

#include "common/base/err.h"
#include "common/base/uuid.h"
#include "common/chunk/relatives.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/machines.h"
#include "raftd/catalog/origins.h"
#include "raftd/leader/reconciler.h"
#include "raftd/base/raftd.h"
#include "raftd/store/catch_up.h"
#include "raftd/store/claim.h"
#include "raftd/spec/gateway.h"
#include "raftd/spec/jobs.h"
#include "raftd/spec/mirror.h"
#include "raftd/spec/no_effect.h"
#include "raftd/spec/push.h"
#include "raftd/spec/queues.h"

static const uint64_t HANDLE_VERSION_MAX = UINT64_C(1) << 62;

static void put_diffs(const struct ensure_decision *decision, uint32_t field, struct buf *out)
{
    for (unsigned i = 0; i < decision->diff_count; i++) {
        const struct ensure_diff *diff = &decision->diffs[i];
        size_t item = pb_begin(out, field);
        VIEW_WRITE(out, diff, .path = span_of(diff->path), .effect = span_of(diff->class_),
                   WITH(current, span_of(diff->current)), WITH(wanted, span_of(diff->wanted)));
        pb_end(out, item);
    }
}

void handle_ensure_write(const struct raftd *self, const struct ensure_decision *decision,
                         struct buf *out)
{
    const struct uuid *id = &decision->stream_id;
    if (decision->error == 0) {
        VIEW_WRITE(out, ensure_ok, .result = decision->result);
        put_diffs(decision, ENSURE_OK__DIFF, out);
        VIEW_WRITE(out, ensure_ok, WITH(version, decision->version),
                   .stream_id = uuid_is_nil(id) ? span_of("") : uuid_span(id),
                   WITH(revision, catalog_revision(raftd_catalog(self))));
    } else {
        VIEW_WRITE(out, error, .code = (uint32_t) -decision->error,
                   .text = span_of(err_text(decision->error)),
                   .detail = span_of(decision->detail != NULL ? decision->detail : ""));
        put_diffs(decision, ERROR__DIFF, out);
    }
}

void handle_ensure_reply(struct raftd *self, uint64_t ticket,
                         const struct ensure_decision *decision)
{
    LOCAL_BUF(meta);
    handle_ensure_write(self, decision, &meta);
    struct bus_outgoing out = {.type = RAILGUN__BUS_TYPE__BUS_CATALOG_ENSURE,
                               .status = decision->error,
                               .meta = buf_span(&meta)};
    (void) bus_reply(raftd_bus(self), ticket, &out); /* the sender may be gone */
}

/* Choose the node of a single replica. Returns 0, or an error with the reason in `problem`. */
static int handle_ensure_place_one(struct raftd *self, const struct cluster_table *nodes,
                                   bool grows, level_fn *need, struct founding *ret_founding,
                                   struct buf *problem)
{
    const struct cluster_node *first = cluster_table_find(nodes, CLUSTER_FOUNDER);
    *ret_founding = (struct founding){0};
    if (first != NULL && catalog_level(raftd_catalog(self)) == CLUSTER_LEVEL_OLDEST) {
        /* older releases look for a single replica only there */
        ret_founding->founders.items[0] = (struct catalog_replica){first->node, 1, first->disk};
        ret_founding->founders.count = !grows && !uuid_is_nil(&first->disk);
        return 0;
    }
    int error =
        need(self, CLUSTER_LEVEL_PLAN, "without node 1, a stream with one replica", problem);
    reconciler_found(raftd_reconciler(self), 1, &ret_founding->founders);
    ret_founding->grows = grows && ret_founding->founders.count != 0;
    if (error == 0 && ret_founding->founders.count == 0 && first == NULL) {
        buf_append_text(problem, "no logd has started yet");
        error = ERR_NO_QUORUM;
    }
    return error;
}

static size_t machines_with_disk(const struct cluster_table *nodes)
{
    uint16_t machines[CLUSTER_NODES_MAX];
    bool has_disk[CLUSTER_NODES_MAX] = {false};
    size_t count = 0;
    (void) cluster_machines(nodes, machines); /* that count includes those without a disk */
    for (size_t i = 0; i < nodes->node_count; i++) {
        size_t machine = cluster_machine_index(i, machines[i]);
        if (!has_disk[machine] && !uuid_is_nil(&nodes->nodes[i].disk)) {
            has_disk[machine] = true;
            count++;
        }
    }
    return count;
}

/* Choose the replicas of the stream that this request may create. A group or a promotion may
 * create dead-letter streams. `wanted` is their number; 0: the usual one. Returns 0, or an error
 * with the reason in `problem`. */
static int handle_ensure_place(struct raftd *self, uint32_t wanted, level_fn *need,
                               struct founding *ret_founding, struct buf *problem)
{
    const struct cluster_table *nodes = catalog_nodes(raftd_catalog(self));
    *ret_founding = (struct founding){0};
    if (nodes == NULL) {
        return 0;
    }
    if (wanted != 1) {
        reconciler_found(raftd_reconciler(self),
                         wanted == CATALOG_REPLICAS_MAX ? wanted : CATALOG_REPLICAS_USUAL,
                         &ret_founding->founders);
    }
    if (ret_founding->founders.count != 0) {
        return 0;
    }
    if (wanted > 1) {
        buf_printf(problem,
                   "replicas: %" PRIu32 " given, but logd has not started on %s %s yet; "
                   "`adminctl cluster status` says where",
                   wanted, wanted == CATALOG_REPLICAS_MAX ? "five" : "three",
                   cluster_machines(nodes, NULL) < nodes->node_count ? "machines" : "nodes");
        return ERR_NO_QUORUM;
    }
    bool grows = machines_with_disk(nodes) < CATALOG_REPLICAS_USUAL;
    return handle_ensure_place_one(self, nodes, grows, need, ret_founding, problem);
}

void handle_ensure_command(Railgun__CatalogEnsure *ensure, struct founding *founding,
                           struct ensure_command *ret_command)
{
    struct ensure_command *command = ret_command;
    struct uuid origin;
    command->fresh = uuid_from_bytes(bytes_of(ensure->ensure->origin), &origin) == 0
                         ? relatives_new(&origin)
                         : uuid_random();
    command->fresh_dlq = uuid_random();
    catalog_replicas_pack(&founding->founders, &command->founders);
    command->message = (Railgun__CatalogCommand){
        MESSAGE(catalog_command),
        .ensure = ensure,
        WITH(fresh_id, binary_of(&command->fresh, sizeof(struct uuid))),
        .has_fresh_dlq_id = ensure->ensure->kind == RAILGUN__KIND__KIND_GROUP,
        .fresh_dlq_id = binary_of(&command->fresh_dlq, sizeof(struct uuid)),
        UNLESS_0(grows, founding->grows),
        .n_founders = founding->founders.count,
        .founders = command->founders.pointers,
    };
}

static bool has_replicas(const struct catalog *catalog, const struct ensure_request *request,
                         uint64_t count)
{
    LOCAL_BUF(key);
    name_join(&key, request->namespace_, request->name);
    const struct catalog_stream *stream = catalog_find_stream(catalog, buf_span(&key));
    return stream != NULL && stream->spec.numbers[SPEC_STREAM_REPLICAS] == count;
}

/* Can the stream have as many replicas as the request says? It may keep its number: a program that
 * ensures its streams must also start while a removed node is not replaced yet. */
static int handle_ensure_check_replicas(struct raftd *self, const struct ensure_request *request,
                                        struct buf *problem)
{
    const struct cluster_table *nodes = catalog_nodes(raftd_catalog(self));
    if (request->kind != SPEC_STREAM || !spec_is_given(&request->wanted, SPEC_STREAM_REPLICAS)) {
        return 0;
    }
    uint64_t wanted = request->wanted.numbers[SPEC_STREAM_REPLICAS];
    size_t count = cluster_machines(nodes, NULL);
    if (wanted % 2 == 1 &&
        (wanted <= count || has_replicas(raftd_catalog(self), request, wanted))) {
        return wanted == CATALOG_REPLICAS_MAX
                   ? level_check(self, CLUSTER_LEVEL_PLAN, "replicas: 5", problem)
                   : 0;
    }
    buf_printf(problem, "replicas: %" PRIu64 " given; only 1%s possible", wanted,
               count >= CATALOG_REPLICAS_MAX     ? ", 3 or 5 are"
               : count >= CATALOG_REPLICAS_USUAL ? " or 3 are"
                                                 : " is");
    if (nodes != NULL && count < nodes->node_count) {
        buf_printf(problem, ": each replica needs a machine of its own, and the cluster has %zu",
                   count);
    }
    return ERR_BAD_CONFIG;
}

static bool has_pending(const struct raftd *self, const struct ensure_request *request)
{
    LOCAL_BUF(key);
    name_join(&key, request->namespace_, request->name);
    return raftd_is_pending(self, buf_span(&key));
}

bool handle_ensure_may_change(const struct raftd *self, const struct ensure_request *request,
                              const struct ensure_decision *decision)
{
    return decision->action != ENSURE_DO_NOTHING || has_pending(self, request);
}

/* May the request create a stream? *replicas stays 0 for the usual number. */
static bool may_create(const struct raftd *self, const struct ensure_request *request,
                       const struct ensure_decision *decision, uint32_t *replicas)
{
    bool is_pending = has_pending(self, request);
    if (request->kind != SPEC_STREAM) {
        return request->kind == SPEC_GROUP && (is_pending || catalog_dead_is_named(decision));
    }
    if (decision->action == ENSURE_DO_CREATE || is_pending ||
        spec_is_given(&request->wanted, SPEC_STREAM_COPY_OF)) {
        *replicas = (uint32_t) request->wanted.numbers[SPEC_STREAM_REPLICAS];
        return true;
    }
    bool has_one = false;
    bool makes_table = catalog_timers_may_create(raftd_catalog(self), request, &has_one);
    *replicas = has_one ? 1 : 0;
    return makes_table;
}

/* Returns NULL if the request asks for no stream setting of level 7. */
static const char *level_seven_feature(const struct ensure_request *request)
{
    if (request->kind != SPEC_STREAM) {
        return NULL;
    }
    if (request->wanted.numbers[SPEC_STREAM_DEDUP_MODE] == RAILGUN__DEDUP_SPEC__MODE__DEDUP_OFF) {
        return "a stream that refuses message IDs";
    }
    return request->wanted.numbers[SPEC_STREAM_AWAITS] != 0 ? "a stream that is on hold" : NULL;
}

int handle_ensure_prepare(struct raftd *self, const struct ensure_request *request,
                          const struct ensure_decision *decision, level_fn *need,
                          struct founding *ret_founding, struct buf *problem)
{
    int error =
        spec_is_push(&request->wanted) ? need(self, CLUSTER_LEVEL_GROUPS, "a push", problem) : 0;
    bool creates = decision->action == ENSURE_DO_CREATE;
    if (error == 0 && (creates || decision->action == ENSURE_DO_UPDATE)) {
        error = catch_up_admit(claim_catch_up(raftd_claim(self)), request, creates, problem);
    }
    if (error == 0 && spec_push_has_headers(&request->wanted)) {
        error = need(self, CLUSTER_LEVEL_FOUR, "a push with headers", problem);
    }
    if (error == 0 && spec_uses_removal(&request->wanted)) {
        error = need(self, CLUSTER_LEVEL_FOUR,
                     "a stream with table, per_key, refuse_when_full or remove_acked", problem);
    }
    if (error == 0 && spec_uses_mirrors(&request->wanted)) {
        error = need(self, CLUSTER_LEVEL_FOUR, "a mirror or a frozen stream", problem);
    }
    if (error == 0 && spec_is_mirror(&request->wanted) &&
        strncmp(spec_text(&request->wanted, SPEC_STREAM_MIRROR_FROM), "tls:", 4) == 0) {
        error = need(self, CLUSTER_LEVEL_FIVE, "a mirror from tls://", problem);
    }
    if (error == 0 && spec_has_long_filter(&request->wanted)) {
        error = need(self, CLUSTER_LEVEL_FIVE, "such a long filter", problem);
    }
    if (error == 0 && request->wanted.kind == SPEC_STREAM &&
        request->wanted.numbers[SPEC_STREAM_RECOMPRESS] != 0) {
        error = need(self, CLUSTER_LEVEL_FIVE, "a stream with recompress", problem);
    }
    if (error == 0 && request->wanted.kind == SPEC_STREAM &&
        request->wanted.numbers[SPEC_STREAM_MIRROR_EXCLUDE] != 0) {
        error = need(self, CLUSTER_LEVEL_FIVE, "mirror.exclude", problem);
    }
    if (error == 0 && spec_uses_keys(&request->wanted)) {
        error = need(self, CLUSTER_LEVEL_GROUPS, "a keyed or filtered group", problem);
    }
    if (error == 0 && spec_has_crash_rules(&request->wanted)) {
        error = need(self, CLUSTER_LEVEL_FIVE, "on_crash or isolate", problem);
    }
    const char *setting = spec_gateway_new_setting(&request->wanted);
    if (error == 0 && setting != NULL) {
        error = need(self, CLUSTER_LEVEL_FIVE, setting, problem);
    }
    if (error == 0 && spec_uses_labels(&request->wanted)) {
        error =
            need(self, CLUSTER_LEVEL_GROUPS, "a specification with labels or subjects", problem);
    }
    if (error == 0 && request->wanted.kind == SPEC_STREAM &&
        request->wanted.numbers[SPEC_STREAM_RETENTION] ==
            RAILGUN__STREAM_SPEC__RETENTION__INTEREST) {
        error = need(self, CLUSTER_LEVEL_GROUPS, "the retention interest", problem);
    }
    if (error == 0 && spec_uses_jobs(&request->wanted)) {
        error = need(self, CLUSTER_LEVEL_JOBS,
                     request->kind == SPEC_STREAM ? "a stream with timers"
                                                  : "a group with priorities or a rate",
                     problem);
    }
    if (error == 0 && spec_uses_queues(request)) {
        error = need(self, CLUSTER_LEVEL_QUEUES, "a queue or a binding", problem);
    }
    struct catalog_growth growth = catalog_topics_growth(raftd_catalog(self), request);
    if (error == 0 && growth.has_push) {
        error =
            need(self, CLUSTER_LEVEL_SEVEN, "adding partitions to a topic with a push", problem);
    }
    if (error == 0 && growth.is_too_much) {
        buf_append_text(problem, "with the topic's groups in its new partitions, there would be "
                                 "more groups than the cluster or the quota allows");
        error = ERR_QUOTA;
    }
    if (error == 0 && level_seven_feature(request) != NULL) {
        error = need(self, CLUSTER_LEVEL_SEVEN, level_seven_feature(request), problem);
    }
    uint32_t replicas = 0;
    if (error == 0 && may_create(self, request, decision, &replicas)) {
        error = handle_ensure_place(self, replicas, need, ret_founding, problem);
    }
    return error;
}

/* Returns an error, with the reason in `problem`, if the request was not answered or proposed. */
static int handle_ensure_decide(struct raftd *self, Railgun__CatalogEnsure *ensure,
                                const struct ensure_request *request, uint64_t ticket,
                                struct buf *problem)
{
    struct founding founding = {0};
    int error = 0;
    LOCAL_BUF(key);
    name_join(&key, request->namespace_, request->name);
    struct ensure_decision decision;
    catalog_decide(raftd_catalog(self), request, &decision);
    catalog_dead_decide(raftd_catalog(self), request, &decision);
    bool for_transactions = ensure->for_transactions;
    ensure->has_for_transactions = 0; /* it does not belong into the log */
    bool adds_origins = decision.error == 0 && catalog_origins_are_new(raftd_catalog(self), request,
                                                                       ensure->ensure->origins);
    if (!handle_ensure_may_change(self, request, &decision) && !for_transactions && !adds_origins) {
        handle_ensure_reply(self, ticket, &decision);
    } else {
        if (for_transactions) { /* see to_raftd_raise_level in frontd */
            bool names_level = request->kind == SPEC_EXCHANGE &&
                               request->version >= CLUSTER_LEVEL_FOUR &&
                               request->version <= CLUSTER_LEVEL_NEWEST;
            uint32_t level = names_level ? (uint32_t) request->version : CLUSTER_LEVEL_GROUPS;
            error = level_need(self, level, "this request", problem);
        }
        if (error == 0) {
            error = handle_ensure_prepare(self, request, &decision, level_need, &founding, problem);
        }
        if (error == 0) {
            struct ensure_command command;
            handle_ensure_command(ensure, &founding, &command);
            raftd_propose(self, &command.message, ticket, buf_span(&key));
        }
    }
    ensure_decision_release(&decision);
    return error;
}

/* Replicas of the catalogue with the previous release would not know these fields. */
static void handle_ensure_limit_to_level(const struct raftd *self, Railgun__Ensure *ensure)
{
    uint32_t level = catalog_level(raftd_catalog(self));
    if (ensure != NULL && ensure->stream != NULL && level < CLUSTER_LEVEL_FOUR) {
        ensure->stream->has_restored_end = 0;
    }
    if (ensure != NULL && level < CLUSTER_LEVEL_FIVE) {
        ensure->has_one_replica = 0;
    }
    if (ensure != NULL && level == CLUSTER_LEVEL_OLDEST) {
        ensure->has_origin = 0;
        ensure->origin.len = 0;
        if (ensure->stream != NULL) {
            ensure->stream->has_epochs_above = 0;
        }
    }
}

/* Without `at`, the other fields of a start position would be ignored. */
static bool start_lacks_at(const Railgun__GroupSpec *spec)
{
    const Railgun__Start *start = spec != NULL ? spec->start : NULL;
    return start != NULL && start->at == RAILGUN__START__AT__AT_DEFAULT &&
           (start->offset != 0 || start->ts_us != 0 || start->allow_future);
}

/* Refuse settings without effect, if the request may store them. A restore brings back whatever its
 * stream and that stream's groups had. */
static int handle_ensure_check_effect(const struct raftd *self, const Railgun__Ensure *ensure,
                                      const struct ensure_request *request, struct buf *problem)
{
    LOCAL_BUF(key);
    name_join(&key, request->namespace_, request->name);
    const struct catalog_stream *stream = catalog_find_stream(raftd_catalog(self), buf_span(&key));
    const struct spec *stored = NULL;
    uint64_t version = catalog_stored(raftd_catalog(self), request->namespace_, ensure, &stored);
    bool may_store = stored == NULL
                         ? request->mode != ENSURE_MODE_UPDATE_ONLY
                         : request->version > version && request->mode != ENSURE_MODE_CREATE_ONLY;
    bool is_restored = stream != NULL ? stream->spec.numbers[SPEC_STREAM_RESTORING] != 0
                                      : ensure->stream != NULL && ensure->stream->restoring;
    return may_store && !is_restored && !ensure->as_stored
               ? spec_check_effect(stored, &request->wanted, problem)
               : 0;
}

int handle_ensure_read(struct raftd *self, Railgun__CatalogEnsure *ensure,
                       struct ensure_request *ret_request, struct buf *problem)
{
    struct ensure_request request;
    handle_ensure_limit_to_level(self, ensure->ensure);
    int error = ensure_read(ensure->namespace_, ensure->ensure, &request, problem);
    if (error != 0) {
        return error;
    }
    if (request.kind != SPEC_EXCHANGE && ensure->ensure->exchange != NULL) {
        buf_append_text(problem, "exchange: the specification is for another kind");
        error = ERR_BAD_REQUEST;
    } else if (request.version > HANDLE_VERSION_MAX) {
        /* Refuse the highest number: the next change must be able to have a higher version. */
        buf_printf(problem, "version: at most %" PRIu64, HANDLE_VERSION_MAX);
        error = ERR_BAD_REQUEST;
    } else if (!catalog_origins_are_valid(ensure->ensure->origins)) {
        buf_append_text(problem, "origins: at most 32 KiB of names, each with a space after it");
        error = ERR_BAD_REQUEST;
    } else if (start_lacks_at(ensure->ensure->group_spec)) {
        buf_append_text(problem, "start.at: missing; the other fields of start need it");
        error = ERR_BAD_CONFIG;
    }
    /* Check this only here, not when it is applied: later versions may accept more, but a replay
     * must decide the same. */
    error = error != 0 ? error : spec_check(&request.wanted, problem);
    error = error != 0 ? error : spec_mirror_check(&request, problem);
    error = error != 0
                ? error
                : spec_gateway_check(catalog_level(raftd_catalog(self)), &request.wanted, problem);
    error = error != 0 ? error : handle_ensure_check_replicas(self, &request, problem);
    error =
        error != 0 ? error : handle_ensure_check_effect(self, ensure->ensure, &request, problem);
    /* these two do not belong into the log */
    ensure->ensure->has_as_stored = ensure->ensure->has_scope = false;
    if (error != 0) {
        ensure_request_release(&request);
        return error;
    }
    *ret_request = request;
    return 0;
}

int handle_ensure(struct raftd *self, struct call *call)
{
    struct ensure_request request;
    int error = handle_ensure_read(self, call->ensure, &request, &call->detail);
    if (error == 0) {
        error = handle_ensure_decide(self, call->ensure, &request, call->ticket, &call->detail);
        ensure_request_release(&request);
    }
    return error;
}
