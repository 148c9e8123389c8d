/* replicas: how many replicas a stream gets for its num_replicas, and requests for another leader.
 * Must never take replicas away because of a client's default. */
#include "frontd/nats/jetstream/private.h"

#include <inttypes.h>

#include "common/base/minmax.h"
#include "common/gateways/jet_cluster.h"
#include "common/wire/catalog.view.h"

#include "frontd/catalog/peers.h"
#include "frontd/session/audit.h"
#include "frontd/stream/to_logd.h"

enum { DEFAULT_REPLICAS = 3, LOOK_MS = 50, LOOKS_PER_TRY = 20, LOOKS_MAX = 80 };

/* --- num_replicas --- */

static bool has_nodes(struct jet_call *call, uint64_t count)
{
    const struct peers *peers = call->jet->frontd->peers;
    bool has = count <= max_u64(peers->machine_count, 1);
    if (!has) {
        jet_refuse(call, jet_is_clustered(call->jet) ? JET_TOO_FEW_NODES : JET_NOT_CLUSTERED,
                   STR_FORMAT(128,
                              "this num_replicas needs a cluster of %" PRIu64
                              " %s: a stream has 1, 3 or 5 replicas",
                              count,
                              peers->machine_count < peers->node_count ? "machines" : "nodes"));
    }
    return has;
}

/* The stored number is what clients have asked for. The stream may have another one: from an
 * operator, from the growth of the cluster, or as a mirror's copy. Then programs go on sending
 * their own number, and tools send back the one that they have read. Neither asks for a change. */
bool jet_replicas_choose(struct jet_call *call, struct buf *config, bool is_update,
                         struct jet_replicas *ret_replicas)
{
    LOCAL_OBJECT(given);
    LOCAL_OBJECT(stored);
    (void) jet_object_read(&given, buf_span(config)); /* it was checked */
    jet_stream_settings(call, &stored);
    uint32_t now = stream_spec_view(jet_spec_of(call->jet, buf_span(&call->stream))).replicas;
    uint64_t before = max_u64(jet_number(&stored, "num_replicas"), 1);
    if (before == now && jet_json(&stored, "consumer_limits").size == 0) {
        before = 1; /* old streams have also stored a number that the client only sent back */
    }
    uint64_t wanted = jet_number(&given, "num_replicas");
    wanted = wanted != 0 ? wanted : is_update ? before : 1;
    bool is_as_asked = jet_real_replicas(before) == now;
    bool is_exact =
        is_update && jet_flag(&given, "pedantic") && jet_number(&given, "num_replicas") != 0;
    if (now != 0 && ((wanted == before && !is_exact) || (wanted == now && !is_as_asked))) {
        jet_config_set(config, "num_replicas", (int64_t) before);
        *ret_replicas = (struct jet_replicas){.count = now};
        return true;
    }
    if (now == 0 && jet_number(&given, "num_replicas") == 0 &&
        call->jet->frontd->peers->machine_count >= DEFAULT_REPLICAS) {
        wanted = DEFAULT_REPLICAS; /* as for any other stream, so that it outlives a disk */
    }
    *ret_replicas = (struct jet_replicas){
        .count = (uint32_t) jet_real_replicas(wanted),
        .is_lowered = is_update && wanted == 1 && now > 1 && (is_as_asked || is_exact) &&
                      jet_may_manage(call),
    };
    return ret_replicas->count == now || has_nodes(call, ret_replicas->count);
}

/* A stream that never had more than one replica takes any number, and clients compare it. */
uint64_t jet_consumer_replicas(const struct jet_call *call, uint64_t stored)
{
    const struct catalog_stream *stream = jet_find_stream(call->jet, buf_span(&call->stream));
    uint64_t real = stream != NULL ? stream_spec_view(stream->spec).replicas : 0;
    return real > 1 || (real == 1 && catalog_stream_view(stream->message).lowered)
               ? min_u64(stored, real)
               : stored;
}

void jet_consumer_config_put(struct json_writer *out, const struct jet_call *call, struct span name,
                             struct span spec)
{
    LOCAL_BUF(json);
    LOCAL_OBJECT(config);
    jet_group_config(&json, name, spec);
    (void) jet_answer_read(&config, buf_span(&json)); /* it is in normal form */
    uint64_t shown = jet_consumer_replicas(call, jet_number(&config, "num_replicas"));
    json_put_name(out, span_of("config"));
    jet_object_put_with(out, &config, "num_replicas", span_of(STR_FORMAT(24, "%" PRIu64, shown)));
}

static bool has_replica(const struct stream_info_view *info, uint32_t node)
{
    VIEW_EACH (replica_behind, replica, info->behind) {
        if (replica.node == node) {
            return true;
        }
    }
    return false;
}

/* Nodes get new replicas only while they are up. If the stream needs all nodes, it is known before
 * which ones will follow. */
void jet_replicas_put(struct json_writer *out, const struct jet_call *call,
                      const struct stream_info_view *info)
{
    const struct frontd *frontd = call->jet->frontd;
    bool needs_all = stream_spec_view(info->spec).replicas >= frontd->peers->node_count;
    LOCAL_BUF(whole);
    buf_append(&whole, info->encoded);
    for (size_t i = 0; needs_all && i < frontd->peers->node_count; i++) {
        uint32_t node = frontd->peers->nodes[i];
        if (!has_replica(info, node)) {
            VIEW_WRITE(&whole, stream_info,
                       WITH_MESSAGE(behind, replica_behind, .node = node, .lags = true,
                                    .down = upstream_is_away(to_logd_at(frontd->logd, node), 0)));
        }
    }
    jet_cluster_put(out, buf_span(&whole), jet_is_clustered(call->jet));
}

void jet_stream_describe(struct jet_call *call, jet_done_fn *done)
{
    LOCAL_BUF(body);
    VIEW_WRITE(&body, describe, WITH(kind, RAILGUN__KIND__KIND_STREAM),
               WITH(name, buf_span(&call->stream)));
    jet_ask(call, 0, BODY(DESCRIBE), buf_span(&body), done);
}

/* --- stepping down --- */

struct step_down {
    struct span preferred; /* the name of a server; empty: any */
    uint64_t old_term;     /* 0: the leader was not asked yet */
    unsigned looks;
};

static const struct jet_job job = {sizeof(struct step_down), NULL};

static jet_done_fn described;

static void look(struct jet_call *call, const struct gateway_answer *answer)
{
    if (!jet_has_failed(call, answer)) {
        jet_stream_describe(call, described);
    }
}

static bool is_preferred(const struct step_down *self, uint32_t node)
{
    return self->preferred.size == 0 ||
           span_is(self->preferred, STR_FORMAT(32, NATS_SERVER_PREFIX "%" PRIu32, node));
}

/* Returns false if no successor is current yet. Just after an election, none is. */
static bool hand_over(struct jet_call *call, const struct stream_info_view *info)
{
    struct step_down *self = jet_state(call, &job);
    LOCAL_BUF(body);
    bool has_follower = false;
    VIEW_EACH (replica_behind, replica, info->behind) {
        bool may_follow = replica.node != info->leader && is_preferred(self, replica.node);
        has_follower = has_follower || may_follow;
        if (may_follow && !replica.lags) {
            pb_append_varint(&body, CLUSTER__NODES, replica.node);
        }
    }
    if (!has_follower) {
        jet_refuse(call, JET_NO_SUCCESSOR, "the preferred server is no follower of this stream");
    }
    if (body.size == 0) {
        return !has_follower;
    }
    VIEW_WRITE(&body, cluster, WITH(op, RAILGUN__CLUSTER__OP__STEP_DOWN),
               WITH(log_group, info->log_group), WITH(term, info->term));
    self->old_term = info->term;
    if (jet_may_manage(call)) {
        jet_ask_own(call, BODY(CLUSTER), buf_span(&body), look);
    } else if ((call->jet->session->who.verbs & ACCESS_OPERATE) != 0) {
        jet_ask(call, 0, BODY(CLUSTER), buf_span(&body), look);
    } else {
        struct rules_wish wish = {ACCESS_MANAGE, RULES_STREAM, buf_span(&call->stream), {0}};
        audit_denial(call->jet->session, &wish, "a step-down needs manage");
        jet_refuse(call, JET_BAD_REQUEST,
                   "no permission: a step-down needs manage, which the role admin has");
    }
    return true;
}

static void described(struct jet_call *call, const struct gateway_answer *answer)
{
    struct step_down *self = jet_state(call, &job);
    if (self->old_term == 0 && jet_has_failed(call, answer)) {
        return;
    }
    struct stream_info_view info =
        stream_info_view(answer->error == 0 ? describe_ok_view(answer->body).stream : span_of(""));
    bool has_changed = info.term > self->old_term && is_preferred(self, info.leader);
    /* The leader gives up a handover whose successor stalls, and another replica may win. */
    bool is_due = self->old_term == 0 ||
                  (self->looks % LOOKS_PER_TRY == 0 && info.leader != 0 && info.behind.count > 1);
    if (self->old_term != 0 ? has_changed : info.behind.count <= 1) {
        jet_confirm(call, answer);
    } else if (++self->looks > LOOKS_MAX) {
        jet_refuse(call, JET_UNAVAILABLE, "no other replica has taken over yet");
    } else if (!is_due || !hand_over(call, &info)) {
        jet_pause(call, LOOK_MS, look);
    }
}

void jet_step_down(struct jet_call *call, struct span json)
{
    struct step_down *self = jet_state(call, &job);
    LOCAL_OBJECT(request);
    LOCAL_OBJECT(placement);
    if (!jet_is_clustered(call->jet)) {
        jet_refuse(call, JET_NEEDS_CLUSTER, "a step-down needs a cluster");
    } else if (call->group.size != 0 &&
               jet_find_group(call->jet, buf_span(&call->stream), buf_span(&call->group)) == NULL) {
        jet_refuse(call, JET_NO_CONSUMER, "");
    } else if (jet_request_read(call, &request, json, "placement") &&
               jet_request_read(call, &placement, jet_json(&request, "placement"),
                                "preferred cluster")) {
        struct span cluster = jet_text(&placement, "cluster");
        if (cluster.size != 0 && !span_is(cluster, NATS_CLUSTER_NAME)) {
            jet_refuse(call, JET_NO_SUCCESSOR, "there is no such cluster");
            return;
        }
        self->preferred = jet_keep(call, jet_text(&placement, "preferred"));
        jet_stream_describe(call, described);
    }
}
