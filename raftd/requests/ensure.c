/* ensure: BUS_CATALOG_ENSURE. If nothing changes, it is answered from the current state.
 * Otherwise a command is proposed, and the answer is the decision made when it is applied. */
#include "raftd/requests/ensure.h"

#include <inttypes.h>

#include "common/base/err.h"
#include "common/base/uuid.h"
#include "common/chunk/relatives.h"
#include "common/wire/machines.h"
#include "raftd/base/level.h"
#include "raftd/catalog/origins.h"
#include "raftd/catalog/succession.h"
#include "raftd/leader/reconciler.h"
#include "raftd/base/raftd.h"
#include "raftd/store/catch_up.h"
#include "raftd/store/claim.h"
#include "raftd/spec/mirror.h"
#include "raftd/spec/no_effect.h"
#include "raftd/spec/queues.h"

static const uint64_t HANDLE_VERSION_MAX = UINT64_C(1) << 62;

/* Choose the node of a single replica. Returns 0, or an error with the reason in `problem`. */
static int handle_ensure_place_one(struct raftd *self, const struct cluster_table *nodes,
                                   bool grows, struct founding *ret_founding, struct buf *problem)
{
    *ret_founding = (struct founding){0};
    reconciler_found(raftd_reconciler(self), 1, &ret_founding->founders);
    ret_founding->grows = grows && ret_founding->founders.count != 0;
    if (ret_founding->founders.count == 0 && cluster_table_find(nodes, CLUSTER_FOUNDER) == NULL) {
        buf_append_text(problem, "no logd has started yet");
        return ERR_NO_QUORUM;
    }
    return 0;
}

static size_t machines_with_disk(const struct cluster_table *nodes)
{
    uint16_t machines[CLUSTER_NODES_MAX];
    bool has_disk[CLUSTER_NODES_MAX] = {false};
    size_t count = 0;
    (void) cluster_machines(nodes, machines); /* that count includes those without a disk */
    for (size_t i = 0; i < nodes->node_count; i++) {
        size_t machine = cluster_machine_index(i, machines[i]);
        if (!has_disk[machine] && !uuid_is_nil(&nodes->nodes[i].disk) &&
            succession_successor(nodes, &nodes->nodes[i]) == NULL) {
            has_disk[machine] = true;
            count++;
        }
    }
    return count;
}

/* Choose the replicas of the stream that this request may create. A group or a promotion may
 * create dead-letter streams. `wanted` is their number; 0: the usual one. Returns 0, or an error
 * with the reason in `problem`. */
static int handle_ensure_place(struct raftd *self, uint32_t wanted, struct founding *ret_founding,
                               struct buf *problem)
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
    return handle_ensure_place_one(self, nodes, grows, ret_founding, problem);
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
        return 0;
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
    if (request->binding_change != NULL) {
        return false;
    }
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

/* Returns the feature of level 7 that the request asks for, as a text for people; or NULL. */
static const char *level_seven_feature(const struct ensure_request *request,
                                       const struct catalog_growth *growth)
{
    if (growth->has_push) {
        return "adding partitions to a topic with a push";
    }
    if (request->kind != SPEC_STREAM) {
        return NULL;
    }
    if (request->wanted.numbers[SPEC_STREAM_DEDUP_MODE] == RAILGUN__DEDUP_SPEC__MODE__DEDUP_OFF) {
        return "a stream that refuses message IDs";
    }
    if (request->wanted.numbers[SPEC_STREAM_MOVED_TO] != 0) {
        return "a stream with moved_to";
    }
    return request->wanted.numbers[SPEC_STREAM_AWAITS] != 0 ? "a stream that is on hold" : NULL;
}

int handle_ensure_prepare(struct raftd *self, const struct ensure_request *request,
                          const struct ensure_decision *decision, struct founding *ret_founding,
                          struct buf *problem)
{
    bool creates = decision->action == ENSURE_DO_CREATE;
    if (creates || decision->action == ENSURE_DO_UPDATE) {
        int error = catch_up_admit(claim_catch_up(raftd_claim(self)), request, creates, problem);
        if (error != 0) {
            return error;
        }
    }
    struct catalog_growth growth = catalog_topics_growth(raftd_catalog(self), request);
    const char *feature = level_seven_feature(request, &growth);
    if (feature != NULL && level_need_seven(raftd_catalog(self), feature, problem) != 0) {
        return ERR_UNSUPPORTED;
    }
    if (growth.is_too_much) {
        buf_append_text(problem, "with the topic's groups in its new partitions, there would be "
                                 "more groups than the cluster or the quota allows");
        return ERR_QUOTA;
    }
    uint32_t replicas = 0;
    return may_create(self, request, decision, &replicas)
               ? handle_ensure_place(self, replicas, ret_founding, problem)
               : 0;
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
    bool adds_origins = decision.error == 0 && catalog_origins_are_new(raftd_catalog(self), request,
                                                                       ensure->ensure->origins);
    if (!handle_ensure_may_change(self, request, &decision) && !adds_origins) {
        handle_unchanged(self, ticket,
                         (struct catalog_outcome){.command = CATALOG_ENSURE, .ensure = decision});
    } else {
        error = handle_ensure_prepare(self, request, &decision, &founding, problem);
        if (error == 0) {
            struct ensure_command command;
            handle_ensure_command(ensure, &founding, &command);
            raftd_propose(self, &command.message, ticket, buf_span(&key));
        }
    }
    ensure_decision_release(&decision);
    return error;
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

/* Check the request's form and values. Applying the request must not do that: later versions may
 * accept more, but a replay must decide the same. */
static int handle_ensure_check(struct raftd *self, const Railgun__Ensure *ensure,
                               const struct ensure_request *request, struct buf *problem)
{
    if (request->kind != SPEC_EXCHANGE && ensure->exchange != NULL) {
        buf_append_text(problem, "exchange: the specification is for another kind");
        return ERR_BAD_REQUEST;
    }
    if (request->version > HANDLE_VERSION_MAX) {
        /* Refuse the highest number: the next change must be able to have a higher version. */
        buf_printf(problem, "version: at most %" PRIu64, HANDLE_VERSION_MAX);
        return ERR_BAD_REQUEST;
    }
    if (!catalog_origins_are_valid(ensure->origins)) {
        buf_append_text(problem, "origins: at most 32 KiB of names, each with a space after it");
        return ERR_BAD_REQUEST;
    }
    if (start_lacks_at(ensure->group_spec)) {
        buf_append_text(problem, "start.at: missing; the other fields of start need it");
        return ERR_BAD_CONFIG;
    }
    if (request->binding_change != NULL) {
        const char *reason = spec_binding_change_problem(request);
        buf_append(problem, span_or_empty(reason));
        return reason != NULL ? ERR_BAD_REQUEST
                              : level_need_seven(raftd_catalog(self), "binding_change", problem);
    }
    int error = spec_check(&request->wanted, problem);
    if (error != 0) {
        return error;
    }
    error = spec_mirror_check(request, problem);
    if (error != 0) {
        return error;
    }
    error = handle_ensure_check_replicas(self, request, problem);
    if (error != 0) {
        return error;
    }
    return handle_ensure_check_effect(self, ensure, request, problem);
}

int handle_ensure_read(struct raftd *self, Railgun__CatalogEnsure *ensure,
                       struct ensure_request *ret_request, struct buf *problem)
{
    struct ensure_request request;
    int error = ensure_read(ensure->namespace_, ensure->ensure, &request, problem);
    if (error != 0) {
        return error;
    }
    error = handle_ensure_check(self, ensure->ensure, &request, problem);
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
