/* describe: streams, groups and what is pending in a group. The catalogue has the configuration,
 * logd the numbers. See also describe_node.c and describe_exchange.c. */
#include "frontd/rgp/handle.h"

#include <inttypes.h>

#include "common/base/err.h"
#include "common/base/name.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/catalog.view.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/client.view.h"
#include "common/wire/cluster.h"
#include "common/wire/fields.h"
#include "common/wire/log.view.h"
#include "common/wire/pb.h"
#include "common/wire/scan.h"

#include "frontd/base/answer.h"
#include "frontd/base/upstream.h"
#include "frontd/catalog/peers.h"
#include "frontd/rgp/describe_connections.h"
#include "frontd/rgp/describe_exchange.h"
#include "frontd/rgp/describe_node.h"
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
    struct pb_field field;
    unsigned count = 0;
    bool moves = stream_info_view(buf_span(&request->keep)).copying;
    for (struct span rest = buf_span(&request->keep); pb_next(&rest, &field) == 1;) {
        if (field.number == STREAM_INFO__NODES) {
            buf_printf(&nodes, "%s%" PRIu64, count++ == 0 ? "" : ", ", field.value);
        }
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
               count == 1 ? "replica is on node" : "replicas are on nodes", buf_text(&nodes));
    if (moves) {
        buf_append_text(&detail, " when its move has ended. Until then, `adminctl cluster status` "
                                 "names the nodes that have its records");
    }
    request->error = ERR_NO_QUORUM;
    session_send_error(request->session, request->channel, request->corr, ERR_NO_QUORUM,
                       buf_text(&detail));
}

/* The leader is the logd that has answered. When the request began, the stream may have had another
 * leader, or none yet. */
static void leader_append(struct request *request)
{
    uint32_t node = upstream_node(request->upstream);
    pb_append_varint(&request->keep, STREAM_INFO__LEADER, node != 0 ? node : request->frontd->node);
}

static void describe_done(struct request *request, enum bus_outcome outcome,
                          const struct bus_message *reply)
{
    if (request->session != NULL && outcome == BUS_OK && reply->status == 0) {
        if (request->number == DESCRIBE_OK__STREAM) {
            leader_append(request);
        }
        describe_send(request, (uint32_t) request->number, reply->meta);
    } else if (request->session != NULL && request->number == DESCRIBE_OK__STREAM &&
               (outcome != BUS_OK || reply->status == ERR_NO_QUORUM)) {
        refuse_with_nodes(request, outcome, reply);
    } else {
        session_pass_reply(request, outcome, reply, RAILGUN__FRAME__BODY_DESCRIBE_OK, false);
    }
}

static void pending_done(struct request *request, enum bus_outcome outcome,
                         const struct bus_message *reply)
{
    session_pass_reply(request, outcome, reply, RAILGUN__FRAME__BODY_PENDING_OK, false);
}

static void locked_append(struct buf *out, uint32_t to, struct span message, uint32_t from)
{
    struct span item;
    while (pb_next_bytes(&message, from, &item)) {
        pb_append_bytes(out, to, item);
    }
}

static void node_append(struct buf *out, const struct frontd *frontd, uint64_t node)
{
    pb_append_varint(out, STREAM_INFO__NODES, node);
    if (peers_is_removed(frontd->peers, node)) {
        pb_append_varint(out, STREAM_INFO__REMOVED_NODES, node);
    }
}

/* Append the node of each replica in a CatalogStream. `from` is the number of the field with the
 * replicas. Returns false if there are none. */
static bool nodes_append(struct buf *out, const struct frontd *frontd, struct span message,
                         uint32_t from)
{
    struct span item;
    bool has_any = false;
    while (pb_next_bytes(&message, from, &item)) {
        node_append(out, frontd, catalog_replica_view(item).node);
        has_any = true;
    }
    return has_any;
}

static void replicas_append(struct buf *out, const struct frontd *frontd,
                            const struct catalog_stream *stream)
{
    if (nodes_append(out, frontd, stream->message, CATALOG_STREAM__PLACEMENT)) {
        if (!catalog_stream_view(stream->message).settled) {
            pb_append_varint(out, STREAM_INFO__COPYING, 1);
        }
    } else if (!nodes_append(out, frontd, stream->message, CATALOG_STREAM__FOUNDERS)) {
        node_append(out, frontd, CLUSTER_FOUNDER);
    }
}

static void stream_head(struct buf *out, const struct catalog_stream *stream)
{
    VIEW_WRITE(out, stream_info, WITH(name, stream->name), WITH(stream_id, uuid_span(&stream->id)),
               WITH(version, stream->version), WITH(spec, stream->spec),
               WITH(created_us, stream->created_us), WITH(groups, (uint32_t) stream->group_count),
               WITH(log_group, stream->log_group));
    locked_append(out, STREAM_INFO__LOCKED, stream->message, CATALOG_STREAM__LOCKED);
}

static void group_head(struct buf *out, const struct catalog_stream *stream,
                       const struct catalog_group *group)
{
    if (group == NULL) { /* in memory only: logd adds the name and the configuration */
        pb_append_bytes(out, GROUP_INFO__STREAM, stream->name);
        return;
    }
    VIEW_WRITE(out, group_info, WITH(stream, group->stream), WITH(name, group->name),
               WITH(version, group->version), WITH(spec, group->spec));
    locked_append(out, GROUP_INFO__LOCKED, group->message, CATALOG_GROUP__LOCKED);
}

uint64_t describe_kafka_members(const struct frontd *frontd, struct span namespace_,
                                struct span stream, struct span group, struct buf *out)
{
    uint8_t room[NAME_PATH_SIZE_MAX];
    uint64_t count = 0;
    const struct roster *roster =
        hash_get(catalog_rosters(frontd->catalog)->by_key, name_path(namespace_, group, room));
    struct span rest = roster != NULL ? buf_span(&roster->message) : span_of("");
    struct span member;
    for (uint64_t number = 1; pb_next_bytes(&rest, CATALOG_ROSTER__MEMBERS, &member); number++) {
        struct span partitions = span_of("");
        bool is_idle = true;
        for (struct span topic, topics = member;
             pb_next_bytes(&topics, ROSTER_MEMBER__TOPICS, &topic);) {
            struct span name = roster_topic_view(topic).name;
            struct span its = roster_topic_view(topic).partitions;
            is_idle &= its.size == 0;
            if (span_begins_with(stream, name) &&
                (name.size == stream.size ||
                 span_begins_with(span_make(stream.data + name.size, stream.size - name.size),
                                  span_of("._p")))) {
                partitions = its;
            }
        }
        bool is_shown = is_idle || partitions.size != 0;
        count += is_shown;
        if (is_shown && out != NULL) {
            VIEW_WRITE(out, group_info,
                       WITH_MESSAGE(members, member_info, WITH(member, number),
                                    WITH(consumer, roster_member_view(member).client),
                                    WITH(address, roster_member_view(member).host),
                                    WITH(partitions, partitions)));
        }
    }
    return count;
}

/* Find a group in the catalogue. *ret_group is NULL for a group that may be in memory only. Returns
 * 0, or 1 if the request was refused and answered. */
static int find_group(struct session *self, const struct frame_view *view,
                      const struct catalog_stream *stream, struct span name,
                      const struct catalog_group **ret_group)
{
    *ret_group = catalog_find_group(self->frontd->catalog, stream, name);
    return *ret_group == NULL && name.size == 0
               ? session_find_group(self, view, stream, name, ret_group)
               : 0;
}

static void group_ref(struct buf *out, const struct catalog_group *group, struct span name)
{
    if (group != NULL) {
        pb_append_varint(out, LOG_GROUP_REF__GROUP_ID, group->group_id);
    } else {
        pb_append_bytes(out, LOG_GROUP_REF__GROUP, name);
    }
}

/* Ask logd. Return values: see session_handler_fn. */
static int describe_ask(struct session *self, const struct frame_view *view,
                        const Railgun__Describe *describe)
{
    struct frontd *frontd = self->frontd;
    const struct catalog_stream *stream = NULL;
    const struct catalog_group *group = NULL;
    struct request *request = NULL;
    bool is_group = describe->kind == RAILGUN__KIND__KIND_GROUP;
    int result =
        session_find_stream(self, view, span_of(describe->name != NULL ? describe->name : ""),
                            (struct span){0}, ERR_NOT_FOUND, &stream);
    struct span name = span_of(describe->group != NULL ? describe->group : "");
    if (result == 0 && is_group) {
        result = find_group(self, view, stream, name, &group);
    }
    if (result == 0) {
        result = to_logd_admit(self, view, stream, SHARE_QUESTIONS, ERR_NO_QUORUM);
    }
    if (result == 0) {
        result = session_query(self, view, describe_done, &request);
    }
    if (result != 0) {
        return result == ERR_AGAIN ? ERR_AGAIN : 0;
    }
    LOCAL_BUF(ref);
    if (is_group) {
        request->number = DESCRIBE_OK__GROUP;
        group_ref(&ref, group, name);
        group_head(&request->keep, stream, group);
        pushes_append_info(frontd, stream, group, &request->keep);
        if (frontd->ports == NULL) { /* gateways ask in order to find native consumers */
            (void) describe_kafka_members(frontd, stream->namespace_, stream->name, name,
                                          &request->keep);
        }
    } else {
        request->number = DESCRIBE_OK__STREAM;
        stream_head(&request->keep, stream);
        replicas_append(&request->keep, frontd, stream);
        VIEW_WRITE(&ref, log_stream_info, WITH(ship, describe->ship != 0),
                   WITH(check, describe->check));
    }
    to_logd_ask(frontd->logd, request,
                is_group ? RAILGUN__BUS_TYPE__BUS_LOG_GROUP_INFO
                         : RAILGUN__BUS_TYPE__BUS_LOG_STREAM_INFO,
                stream, buf_span(&ref), 0);
    return 0;
}

int handle_describe(struct session *self, const struct frame_view *view, struct payload *owner)
{
    LOCAL_MESSAGE(Railgun__Describe, describe);
    (void) owner;
    int result = SCAN_UNPACK(view->body, railgun__describe, &describe);
    if (result != 0) {
        return result;
    }
    bool is_cluster = describe->kind == RAILGUN__KIND__KIND_CLUSTER;
    bool is_stream =
        describe->kind == RAILGUN__KIND__KIND_STREAM || describe->kind == RAILGUN__KIND__KIND_GROUP;
    if (((describe->ship || describe->check != 0) && !auth_allows(self, view, ACCESS_OPERATE)) ||
        (is_stream &&
         !auth_allows_look(self, view, span_of(describe->name != NULL ? describe->name : "")))) {
        result = 0; /* answered */
    } else if (is_stream) {
        result = describe_ask(self, view, describe);
    } else if (describe->kind == RAILGUN__KIND__KIND_NODE || is_cluster) {
        result =
            auth_allows(self, view, ACCESS_OPERATE) ? describe_node(self, view, is_cluster) : 0;
    } else if (describe->kind == RAILGUN__KIND__KIND_CONNECTIONS) {
        result = auth_allows(self, view, ACCESS_OPERATE) ? describe_connections(self, view) : 0;
    } else if (describe->kind == RAILGUN__KIND__KIND_EXCHANGE) {
        result =
            describe_exchange(self, view, span_of(describe->name != NULL ? describe->name : ""));
    } else {
        result = session_refuse(self, view, ERR_BAD_REQUEST,
                                "kind: stream, group, node or exchange is needed");
    }
    return result;
}

static int pending_ask(struct session *self, const struct frame_view *view,
                       const Railgun__Pending *pending)
{
    const struct catalog_stream *stream = NULL;
    const struct catalog_group *group = NULL;
    struct buf ref = {0};
    int result = session_find_stream(
        self, view, span_of(pending->stream != NULL ? pending->stream : ""),
        span_make(pending->stream_id.data, pending->stream_id.len), ERR_NOT_FOUND, &stream);
    struct span name = span_of(pending->group != NULL ? pending->group : "");
    if (result == 0) {
        result = find_group(self, view, stream, name, &group);
    }
    group_ref(&ref, group, name);
    pb_append_varint(&ref, LOG_GROUP_REF__AFTER, pending->after);
    if (pending->has_limit) {
        pb_append_varint(&ref, LOG_GROUP_REF__LIMIT, pending->limit);
    }
    return to_logd_query(self, view, result, stream, RAILGUN__BUS_TYPE__BUS_LOG_PENDING, &ref,
                         pending_done);
}

int handle_pending(struct session *self, const struct frame_view *view, struct payload *owner)
{
    LOCAL_MESSAGE(Railgun__Pending, pending);
    (void) owner;
    int result = SCAN_UNPACK(view->body, railgun__pending, &pending);
    if (result == 0) {
        result = pending_ask(self, view, pending);
    }
    return result;
}
