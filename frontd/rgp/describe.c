/* describe: streams, groups and what is pending in a group. The catalogue has the configuration,
 * logd the numbers. See also describe_node.c and describe_exchange.c. */
#include "frontd/catalog/topic.h"
#include "frontd/rgp/handle.h"

#include <inttypes.h>

#include "common/base/err.h"
#include "common/base/name.h"
#include "common/gateways/kafka_topic.h"
#include "common/wire/bindings.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/catalog.view.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/cluster.h"
#include "common/wire/fields.h"
#include "common/wire/log.view.h"
#include "common/wire/pb.h"

#include "frontd/base/answer.h"
#include "frontd/base/upstream.h"
#include "frontd/catalog/dead_sources.h"
#include "frontd/catalog/peers.h"
#include "frontd/rgp/describe_connections.h"
#include "frontd/rgp/describe_exchange.h"
#include "frontd/rgp/describe_node.h"
#include "frontd/rgp/group_stall.h"
#include "frontd/rgp/timers.h"
#include "frontd/session/auth.h"
#include "frontd/session/pushes.h"
#include "frontd/stream/to_logd.h"

/* Returns a bit for each field that the catalogue has set. These fields of logd's answer are left
 * out. */
static uint64_t fields_known(struct span kept)
{
    uint64_t known = 0;
    struct pb_field field;
    while (pb_next(&kept, &field) == 1) {
        known |= field.number < 64 ? UINT64_C(1) << field.number : 0;
    }
    return known;
}

/* Send the catalogue's fields, which are in `keep`, then logd's numbers. */
static void describe_send(struct request *request, uint32_t field, struct span numbers)
{
    LOCAL_BUF(body);
    LOCAL_BUF(named);
    if (field == DESCRIBE_OK__GROUP && group_info_view(numbers).has_stall) {
        group_stall_append_named(&named, numbers, GROUP_INFO__STALL, group_info_view(numbers).stall,
                                 group_stall_find_owner(buf_span(&request->keep)));
        numbers = buf_span(&named);
    }
    size_t info = pb_begin(&body, field);
    size_t start = body.size;
    buf_append(&body, buf_span(&request->keep));
    uint64_t from_both = field == DESCRIBE_OK__GROUP ? UINT64_C(1) << GROUP_INFO__MEMBERS : 0;
    uint64_t hidden = field == DESCRIBE_OK__GROUP ? UINT64_C(1) << GROUP_INFO__PUSH_ANSWER : 0;
    answer_append_without(&body, numbers,
                          (fields_known(buf_span(&request->keep)) & ~from_both) | hidden);
    if (field == DESCRIBE_OK__GROUP) {
        pushes_finish_info(request->session, numbers, start, &body);
    }
    if (field == DESCRIBE_OK__STREAM &&
        timers_describe(request, span_after(buf_span(&body), start))) {
        return;
    }
    pb_end(&body, info);
    session_send(request->session, request->channel, request->corr,
                 RAILGUN__FRAME__BODY_DESCRIBE_OK, buf_span(&body));
}

/* Refuse with NO_QUORUM, and name the nodes of the stream: they are needed most when it is
 * unavailable. */
static void refuse_with_nodes(struct request *request, enum bus_outcome outcome,
                              const struct bus_message *reply)
{
    LOCAL_BUF(detail);
    LOCAL_BUF(nodes);
    struct stream_info_view info = stream_info_view(buf_span(&request->keep));
    for (uint64_t node = 0; view_next_number(&info.nodes, &node);) {
        buf_printf(&nodes, "%s%" PRIu64, nodes.size == 0 ? "" : ", ", node);
    }
    if (outcome == BUS_OK) {
        buf_append(&detail, error_view(reply->meta).detail);
    } else if (request->upstream == NULL) {
        buf_append_text(&detail, "no node leads the stream");
    } else {
        buf_printf(&detail, outcome == BUS_FAILED ? "%s is not reachable" : "no answer from %s",
                   upstream_name(request->upstream));
    }
    buf_printf(&detail, "%sthe stream's %s %s", detail.size != 0 ? "; " : "",
               info.nodes.count == 1 ? "replica is on node" : "replicas are on nodes",
               buf_text(&nodes));
    if (info.copying) {
        buf_append_text(&detail, " when its move has ended. Until then, `adminctl cluster status` "
                                 "names the nodes that have its records");
    }
    session_fail_request(request, ERR_NO_QUORUM, buf_text(&detail));
}

static void describe_done(struct request *request, enum bus_outcome outcome,
                          const struct bus_message *reply)
{
    if (request->session != NULL && outcome == BUS_OK && reply->status == 0) {
        bool is_stream = request->number == DESCRIBE_OK__STREAM;
        struct span numbers = reply->meta;
        LOCAL_BUF(fewer);
        if (is_stream || request->frontd->ports != NULL) {
            /* The leader is the logd that has answered. When the request began, the stream may have
             * had another leader, or none yet. */
            pb_append_varint(&request->keep, is_stream ? STREAM_INFO__LEADER : GROUP_INFO__LEADER,
                             to_logd_node(request->frontd, request->upstream));
        } else {
            pb_append_without(&fewer, numbers, GROUP_INFO__BEHIND);
            numbers = buf_span(&fewer);
        }
        describe_send(request, (uint32_t) request->number, numbers);
    } else if (request->session != NULL && request->number == DESCRIBE_OK__STREAM &&
               (outcome != BUS_OK || reply->status == ERR_NO_QUORUM)) {
        refuse_with_nodes(request, outcome, reply);
    } else {
        session_pass_reply(request, outcome, reply, RAILGUN__FRAME__BODY_DESCRIBE_OK);
    }
}

static void node_append(struct buf *out, const struct frontd *frontd, uint64_t node)
{
    pb_append_varint(out, STREAM_INFO__NODES, node);
    if (peers_is_removed(frontd->peers, node)) {
        pb_append_varint(out, STREAM_INFO__REMOVED_NODES, node);
    }
}

static void replicas_append(struct buf *out, const struct frontd *frontd,
                            const struct catalog_stream *stream)
{
    struct catalog_stream_view entry = catalog_stream_view(stream->message);
    bool is_placed = entry.placement.count != 0;
    VIEW_EACH (catalog_replica, replica, is_placed ? entry.placement : entry.founders) {
        node_append(out, frontd, replica.node);
    }
    if (!is_placed && entry.founders.count == 0) {
        node_append(out, frontd, CLUSTER_FOUNDER);
    }
    VIEW_WRITE(out, stream_info, .copying = is_placed && !entry.settled);
}

static void stream_head(struct buf *out, const struct session *session,
                        const struct catalog_stream *stream)
{
    LOCAL_BUF(room);
    LOCAL_BUF(spec);
    VIEW_WRITE(
        out, stream_info, WITH(name, stream->name), WITH(stream_id, uuid_span(&stream->id)),
        WITH(version, stream->version),
        WITH(spec,
             bindings_put_spec(&spec, gateway_spec_in_fields(GATEWAY_STREAM, stream->spec, &room),
                               line_set_text(stream->bindings))),
        WITH(created_us, stream->created_us), WITH(groups, (uint32_t) stream->group_count),
        WITH(log_group, stream->log_group), .locked = catalog_stream_view(stream->message).locked);
    dead_sources_put_origins(catalog_dead_sources(session->frontd->catalog), stream,
                             STREAM_INFO__ORIGINS, out);
}

static void group_head(struct buf *out, const struct catalog_stream *stream,
                       const struct catalog_group *group)
{
    if (group == NULL) { /* in memory only: logd adds the name and the configuration */
        pb_append_bytes(out, GROUP_INFO__STREAM, stream->name);
        return;
    }
    LOCAL_BUF(room);
    VIEW_WRITE(out, group_info, WITH(stream, group->stream), WITH(name, group->name),
               WITH(version, group->version),
               WITH(spec, gateway_spec_in_fields(GATEWAY_GROUP, group->spec, &room)),
               .locked = catalog_group_view(group->message).locked);
}

uint64_t describe_kafka_members(const struct frontd *frontd, struct span namespace_,
                                struct span stream, struct span group, struct buf *out)
{
    uint8_t room[NAME_PATH_SIZE_MAX];
    uint64_t count = 0;
    const struct roster *roster =
        hash_get(catalog_rosters(frontd->catalog)->by_key, name_path(namespace_, group, room));
    struct span message = roster != NULL ? buf_span(&roster->message) : span_of("");
    uint64_t number = 0;
    struct span first;
    int64_t partition = kafka_partition_of(stream, &first);
    VIEW_EACH (roster_member, member, catalog_roster_view(message).members) {
        number++;
        struct span partitions = span_of("");
        bool is_idle = true;
        VIEW_EACH (roster_topic, topic, member.topics) {
            char name[NAME_SIZE_MAX];
            is_idle &= topic.partitions.size == 0;
            if (span_equal(kafka_partition_name(topic.name, partition, name), stream)) {
                partitions = topic.partitions;
            }
        }
        bool is_shown = is_idle || partitions.size != 0;
        count += is_shown;
        if (is_shown && out != NULL) {
            VIEW_WRITE(out, group_info,
                       WITH_MESSAGE(members, member_info, WITH(member, number),
                                    WITH(consumer, member.client), WITH(address, member.host),
                                    WITH(partitions, partitions)));
        }
    }
    return count;
}

/* Find the group, and append its LogGroupRef. *ret_group is NULL for a group that may be in memory
 * only. Returns a frame result. */
static int group_ref(struct session *self, const struct frame_view *view,
                     const struct catalog_stream *stream, struct span name, struct buf *out,
                     const struct catalog_group **ret_group)
{
    if (name.size == 0) { /* not frame_refuse: even a newer catalogue has no such group */
        session_send_refusal(self, view, ERR_NOT_FOUND, "no such group");
        return FRAME_ANSWERED;
    }
    int result = session_find_any_group(self, stream, name, ret_group);
    if (*ret_group != NULL) {
        pb_append_varint(out, LOG_GROUP_REF__GROUP_ID, (*ret_group)->group_id);
    } else {
        pb_append_bytes(out, LOG_GROUP_REF__GROUP, name);
    }
    return result;
}

static void partitions_append(struct buf *out, const struct catalog_stream *stream)
{
    struct topic topic = topic_begun_by(stream);
    for (uint32_t i = 0; i < topic.count; i++) {
        char room[NAME_SIZE_MAX];
        size_t name = pb_begin(out, STREAM_INFO__PARTITION_STREAMS);
        buf_append(out, topic_stream_name(&topic, i, room));
        buf_append_text(out, i == 0 && topic.count > 1 ? TOPIC_FIRST_SUFFIX : "");
        pb_end(out, name);
    }
}

/* Answer without logd. `group` is NULL for the stream itself. */
static void describe_settings(struct session *self, const struct frame_view *view,
                              const struct catalog_stream *stream,
                              const struct catalog_group *group)
{
    LOCAL_BUF(body);
    size_t info = pb_begin(&body, group != NULL ? DESCRIBE_OK__GROUP : DESCRIBE_OK__STREAM);
    if (group != NULL) {
        group_head(&body, stream, group);
        (void) describe_kafka_members(self->frontd, stream->namespace_, stream->name, group->name,
                                      &body); /* their number is not needed */
    } else {
        stream_head(&body, self, stream);
    }
    if (group == NULL && describe_view(view->body).partitions) {
        partitions_append(&body, stream);
    }
    pb_end(&body, info);
    session_send(self, view->channel, view->corr, RAILGUN__FRAME__BODY_DESCRIBE_OK,
                 buf_span(&body));
}

/* Ask logd. Returns a frame result. */
static int describe_ask(struct session *self, const struct frame_view *view,
                        const Railgun__Describe *describe)
{
    struct frontd *frontd = self->frontd;
    const struct catalog_stream *stream = NULL;
    const struct catalog_group *group = NULL;
    struct request *request = NULL;
    bool is_group = describe->kind == RAILGUN__KIND__KIND_GROUP;
    struct span name = span_of_field(describe->group);
    int result = session_find_stream(self, view, span_of_field(describe->name), (struct span){0},
                                     ERR_NOT_FOUND, &stream);
    LOCAL_BUF(ref);
    if (result == 0 && is_group) {
        result = group_ref(self, view, stream, name, &ref, &group);
    }
    if (result == 0 && describe->only_settings && (!is_group || group != NULL)) {
        describe_settings(self, view, stream, group);
        return 0;
    }
    if (result == 0) {
        result = to_logd_admit(self, view, stream, SHARE_QUESTIONS, ERR_NO_QUORUM);
    }
    if (result == 0) {
        result = session_query(self, view, describe_done, &request);
    }
    if (result != 0) {
        return result;
    }
    if (is_group) {
        request->number = DESCRIBE_OK__GROUP;
        group_head(&request->keep, stream, group);
        pushes_append_info(frontd, stream, group, &request->keep);
        if (frontd->ports == NULL) { /* gateways ask in order to find native consumers */
            (void) describe_kafka_members(frontd, stream->namespace_, stream->name, name,
                                          &request->keep);
        }
    } else {
        request->number = DESCRIBE_OK__STREAM;
        stream_head(&request->keep, self, stream);
        replicas_append(&request->keep, frontd, stream);
        if (describe->partitions) {
            partitions_append(&request->keep, stream);
        }
        VIEW_WRITE(&ref, log_stream_info, WITH(ship, describe->ship != 0),
                   WITH(check, describe->check));
    }
    to_logd_ask(frontd->logd, request,
                is_group ? RAILGUN__BUS_TYPE__BUS_LOG_GROUP_INFO
                         : RAILGUN__BUS_TYPE__BUS_LOG_STREAM_INFO,
                stream, buf_span(&ref), 0);
    return 0;
}

int handle_describe(struct session *self, const struct frame_view *view,
                    const Railgun__Frame *frame)
{
    const Railgun__Describe *describe = frame->describe;
    struct span name = span_of_field(describe->name);
    Railgun__Kind kind = describe->kind;
    bool is_cluster = kind == RAILGUN__KIND__KIND_CLUSTER;
    /* A gateway that asks for connections itself shows its client only some of them. */
    bool is_own = session_is_marked(self, view->corr, SESSION_CORR_OWN);
    bool needs_operator = describe->ship || describe->check != 0 || is_cluster ||
                          kind == RAILGUN__KIND__KIND_NODE ||
                          (kind == RAILGUN__KIND__KIND_CONNECTIONS && !is_own);
    if (needs_operator && auth_require_verb(self, view, ACCESS_OPERATE) != 0) {
        return FRAME_ANSWERED;
    }
    if (kind == RAILGUN__KIND__KIND_STREAM || kind == RAILGUN__KIND__KIND_GROUP) {
        if (!is_own && auth_require_look(self, view, name) != 0) {
            return FRAME_ANSWERED;
        }
        return describe_ask(self, view, describe);
    }
    if (kind == RAILGUN__KIND__KIND_NODE || is_cluster) {
        return describe_node(self, view, is_cluster);
    }
    if (kind == RAILGUN__KIND__KIND_CONNECTIONS) {
        return describe_connections(self, view);
    }
    if (kind == RAILGUN__KIND__KIND_EXCHANGE) {
        return describe_exchange(self, view, name);
    }
    return frame_refuse(self, view, ERR_BAD_REQUEST,
                        "kind: stream, group, node or exchange is needed");
}

int wrap_pending(struct session *self, const struct frame_view *view, const Railgun__Frame *frame,
                 const struct catalog_stream *stream, struct buf *meta)
{
    const Railgun__Pending *pending = frame->pending;
    const struct catalog_group *group = NULL;
    int result = group_ref(self, view, stream, span_of_field(pending->group), meta, &group);
    VIEW_WRITE(meta, log_group_ref, WITH(after, pending->after), .has_limit = pending->has_limit,
               .limit = pending->limit);
    for (size_t i = 0; i < pending->n_offsets; i++) {
        pb_append_varint(meta, LOG_GROUP_REF__OFFSETS, pending->offsets[i]);
    }
    return result;
}
