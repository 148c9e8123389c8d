/* describe_node: see the header. Asks all daemons at once. A daemon without a link or an answer in
 * time is "down", or "waiting" if it waits for other nodes. */
#include "frontd/rgp/describe_node.h"

#include "common/base/err.h"
#include "common/base/str.h"
#include "common/bus/dir.h"
#include "common/bus/nodes.h"
#include "common/bus/presence.h"
#include "common/daemon/status.h"
#include "common/daemon/waiting.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/catalog.view.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"

#include "frontd/rgp/gathering.h"
#include "frontd/topics/neighbours/neighbours.h"
#include "frontd/topics/routers/routers.h"
#include "frontd/stream/to_logd.h"
#include "frontd/catalog/to_raftd.h"
#include "frontd/base/upstream.h"

enum { STATUS_TIMEOUT_MS = 500, MOVES_MAX = 100 };

/* --- the answer: its parts are NODE_INFO__DAEMONS fields --- */

void describe_node_own_status(struct buf *out, struct frontd *frontd)
{
    const char *state = frontd->is_ready ? "ready" : "starting";
    const struct http *http = daemon_http(frontd->context);
    struct daemon_status status = {
        .daemon = frontd->name,
        .state = frontd->is_draining ? "draining" : state,
        .detail = "",
        .uptime_ms = loop_now_ms(frontd->loop) - frontd->started_ms,
        .epoch = bus_epoch(frontd->bus),
        .http = http != NULL ? http_address(http) : "",
        .metrics = daemon_metrics(frontd->context),
    };
    size_t info = pb_begin(out, NODE_INFO__DAEMONS);
    daemon_status_write(&status, out);
    pb_end(out, info);
}

static void append_nodes(struct buf *out, uint32_t field, struct view_list replicas)
{
    VIEW_EACH (catalog_replica, replica, replicas) {
        pb_append_varint(out, field, replica.node);
    }
}

static void append_moves(struct buf *out, const struct catalog *catalog)
{
    uint64_t count = 0;
    WALK_EACH (const struct catalog_stream, stream, catalog_walk_streams, catalog) {
        struct catalog_stream_view entry = catalog_stream_view(stream->message);
        if (entry.placement.count == 0 || entry.settled || count++ >= MOVES_MAX) {
            continue;
        }
        size_t move = pb_begin(out, NODE_INFO__MOVES);
        VIEW_WRITE(out, stream_move, WITH(namespace_, stream->namespace_),
                   WITH(stream, stream->name));
        append_nodes(out, STREAM_MOVE__MEMBERS,
                     entry.members.count != 0 ? entry.members : entry.founders);
        append_nodes(out, STREAM_MOVE__NODES, entry.placement);
        pb_end(out, move);
    }
    pb_append_varint(out, NODE_INFO__MOVE_COUNT, count);
}

static void node_answer(struct request *asker, struct span parts)
{
    struct frontd *frontd = asker->frontd;
    LOCAL_BUF(body);
    size_t node = pb_begin(&body, DESCRIBE_OK__NODE);
    if (!uuid_is_nil(&frontd->cluster)) {
        VIEW_WRITE(&body, node_info, WITH(cluster, uuid_span(&frontd->cluster)),
                   WITH(node, frontd->node));
    }
    describe_node_own_status(&body, frontd);
    buf_append(&body, parts);
    VIEW_WRITE(&body, node_info, WITH(revision, catalog_revision(frontd->catalog)),
               WITH(streams, catalog_stream_count(frontd->catalog)),
               WITH(groups, catalog_group_count(frontd->catalog)),
               WITH(connections, conn_set_count(frontd->conns)));
    if (asker->number == RAILGUN__KIND__KIND_CLUSTER) {
        append_moves(&body, frontd->catalog);
    }
    pb_end(&body, node);
    session_answer(asker, RAILGUN__FRAME__BODY_DESCRIBE_OK, buf_span(&body));
}

/* --- the parts --- */

/* Returns 0 if the daemon does not run. */
static uint32_t pid_of(const char *run_dir, const char *name)
{
    struct bus_dir dir;
    if (bus_dir_open(&dir, run_dir) != 0) {
        return 0;
    }
    uint32_t pid = bus_dir_pid(&dir, name);
    bus_dir_close(&dir);
    return pid;
}

static void add_down(struct gathering *gathering, const char *name)
{
    const char *run_dir = gathering->asker->frontd->settings->daemon.run_dir;
    LOCAL_BUF(reason);
    bool waits = waiting_read(run_dir, name, &reason);
    uint32_t pid = pid_of(run_dir, name);
    struct daemon_info_view info = {
        .daemon = span_of(name),
        .pid = pid,
        .state = span_of(waits ? "waiting" : "down"),
        .has_detail = waits,
        .detail = waits ? buf_span(&reason) : span_of(pid != 0 ? "runs, but does not answer" : ""),
    };
    VIEW_WRITE(&gathering->parts, node_info, .daemons_view = &info);
}

static void append_remote(struct buf *parts, uint64_t node, const char *name, struct span status)
{
    size_t info = pb_begin(parts, NODE_INFO__DAEMONS);
    VIEW_WRITE(parts, daemon_info, WITH(daemon, span_of(name)), WITH(node, (uint32_t) node));
    buf_append(parts, status);
    if (status.size == 0) { /* it may be down, or only cut off from this node */
        pb_append_bytes(parts, DAEMON_INFO__STATE, span_of("unknown"));
    }
    pb_end(parts, info);
}

static void status_done(struct request *part, enum bus_outcome outcome,
                        const struct bus_message *reply)
{
    bool is_ok = outcome == BUS_OK && reply->status == 0;
    if (part->number != 0) {
        append_remote(&part->gathering->parts, part->number, buf_text(&part->keep),
                      is_ok ? reply->meta : (struct span){0});
    } else if (is_ok) {
        pb_append_bytes(&part->gathering->parts, NODE_INFO__DAEMONS, reply->meta);
    } else {
        add_down(part->gathering, buf_text(&part->keep));
    }
    gathering_part_over(part->gathering);
}

/* The part keeps the name of the daemon. `node` is 0 for a daemon of this node. */
static struct request *status_part(struct gathering *gathering, uint32_t node, const char *name)
{
    struct request *part = gathering_part(gathering, status_done);
    part->number = node;
    buf_append_text(&part->keep, name);
    return part;
}

static void ask_neighbour(struct gathering *gathering, unsigned number)
{
    struct frontd *frontd = gathering->asker->frontd;
    uint32_t name = numbers_name(&frontd->frontds, number);
    struct request *part = status_part(gathering, name_node(name), "frontd-");
    buf_printf(&part->keep, "%u", name_instance(name));
    neighbours_ask(frontd->neighbours, number, part, RAILGUN__BUS_TYPE__BUS_STATUS,
                   (struct span){0}, NULL, STATUS_TIMEOUT_MS);
}

static void ask_upstream(struct gathering *gathering, struct upstream *upstream)
{
    struct bus_outgoing out = {.type = RAILGUN__BUS_TYPE__BUS_STATUS};
    if (upstream_link(upstream) == NULL) {
        add_down(gathering, upstream_name(upstream));
        return;
    }
    upstream_ask(upstream, status_part(gathering, 0, upstream_name(upstream)), &out,
                 STATUS_TIMEOUT_MS);
}

static void daemon_done(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct request *part = ud;
    status_done(part, outcome, reply);
    frontd_request_end(part->frontd, part);
}

/* Ask a daemon of this node, even if frontd itself uses the one on another node. */
static void ask_daemon(struct gathering *gathering, const char *name)
{
    struct frontd *frontd = gathering->asker->frontd;
    struct bus_outgoing out = {.type = RAILGUN__BUS_TYPE__BUS_STATUS};
    struct bus_link *link = bus_peer_link(bus_connect(frontd->bus, name));
    struct request *part = status_part(gathering, 0, name);
    if (bus_request(link, &out, STATUS_TIMEOUT_MS, daemon_done, part, NULL) != 0) {
        daemon_done(part, BUS_FAILED, NULL);
    }
}

/* Ask the routerds that are running. Every node has the first routerd, so report it as down if it
 * does not run. Leave out others that do not run: they may have been removed for good. */
static void ask_routerds(struct gathering *gathering)
{
    static const char first[] = "routerd-0";
    const struct routers *routers = gathering->asker->frontd->routers;
    const char *name = NULL;
    bool has_first = false;
    for (unsigned k = 0; (name = routers_name(routers, k)) != NULL; k++) {
        if (routers_is_there(routers, k)) {
            ask_daemon(gathering, name);
            has_first = has_first || strcmp(name, first) == 0;
        }
    }
    if (!has_first) {
        add_down(gathering, first);
    }
}

/* Ask a daemon that not every node has, if it has run since the machine started. */
static void ask_optional(struct gathering *gathering, const struct frontd *frontd, const char *name)
{
    if (access(STR_FORMAT(4096, "%s/%s.lock", frontd->settings->daemon.run_dir, name), F_OK) == 0) {
        ask_daemon(gathering, name);
    }
}

/* Ask the other frontds of this node. Of those that do not run, report only the gateway. */
static void ask_neighbours(struct gathering *gathering, struct frontd *frontd)
{
    static const char gateway[] = PRESENCE_GATEWAY_NAME;
    bool has_gateway = strcmp(frontd->name, gateway) == 0;
    int instance = 0;
    for (unsigned cursor = 0; (instance = neighbours_next(frontd->neighbours, &cursor)) >= 0;) {
        if (!numbers_is_remote(&frontd->frontds, (unsigned) instance)) {
            ask_neighbour(gathering, (unsigned) instance);
            has_gateway = has_gateway || instance == PRESENCE_GATEWAY;
        }
    }
    if (!has_gateway && presence_is_gateway(frontd->settings->daemon.run_dir, gateway)) {
        add_down(gathering, gateway);
    }
}

static void ask_other_nodes(struct gathering *gathering)
{
    struct frontd *frontd = gathering->asker->frontd;
    struct bus_outgoing out = {.type = RAILGUN__BUS_TYPE__BUS_STATUS};
    struct upstream *logd = NULL;
    int number = 0;
    for (size_t cursor = 1; (logd = to_logd_next(frontd->logd, &cursor)) != NULL;) {
        uint32_t node = upstream_node(logd);
        if (upstream_link(logd) != NULL) {
            struct request *part = status_part(gathering, node, upstream_name(logd));
            upstream_ask(logd, part, &out, STATUS_TIMEOUT_MS);
        } else if (!bus_node_is_removed(frontd->bus, node)) {
            append_remote(&gathering->parts, node, upstream_name(logd), (struct span){0});
        }
    }
    for (unsigned cursor = 0; (number = neighbours_next(frontd->neighbours, &cursor)) >= 0;) {
        if (numbers_is_remote(&frontd->frontds, (unsigned) number)) {
            ask_neighbour(gathering, (unsigned) number);
        }
    }
}

int describe_node(struct session *self, const struct frame_view *view, bool is_cluster)
{
    struct frontd *frontd = self->frontd;
    struct gathering *gathering = NULL;
    if (is_cluster && !reach_all(to_logd_reach(frontd->logd))) {
        return ERR_AGAIN;
    }
    int result = gathering_begin(self, view, node_answer, &gathering);
    if (result != 0) {
        return result;
    }
    ask_upstream(gathering, to_raftd_own(frontd->raftd));
    size_t first = 0; /* the first logd is the one of our own node */
    ask_upstream(gathering, to_logd_next(frontd->logd, &first));
    ask_routerds(gathering);
    ask_optional(gathering, frontd, "tierd-0");
    ask_optional(gathering, frontd, "pushd-0");
    ask_neighbours(gathering, frontd);
    if (is_cluster) {
        gathering->asker->number = RAILGUN__KIND__KIND_CLUSTER;
        ask_other_nodes(gathering);
    }
    gathering_part_over(gathering);
    return 0;
}
