/* mesh_metrics: see the header. Only reads. */
#include "common/daemon/mesh_metrics.h"

#include "common/bus/mesh.h"
#include "common/bus/nodes.h"
#include "common/http/prometheus.h"

static void put_metrics(void *ud, const struct metrics_out *out)
{
    struct bus_mesh_stats stats = bus_mesh_stats_read(ud);
    metrics_put(out, "railgun_mesh_reached", stats.reached,
                "Other nodes to which the mesh has a way.");
    metrics_put(out, "railgun_mesh_links", stats.links, "Links of this node that work.");
    metrics_put(out, "railgun_mesh_sessions", stats.sessions, "Relayed sessions of this daemon.");
    metrics_put(out, "railgun_mesh_kept_bytes", stats.kept_bytes,
                "Bytes of relayed sessions that are not acknowledged yet.");
    metrics_put(out, "railgun_mesh_repeats_total", stats.repeats,
                "Times that a relayed session began to repeat frames.");
    metrics_put(out, "railgun_mesh_states_total", stats.states,
                "New lists of a node's links and daemons that have arrived.");
    metrics_put(out, "railgun_mesh_frames_total", stats.frames,
                "Frames of the mesh that were given to a relay or a daemon.");
    metrics_put(out, "railgun_mesh_dropped_total", stats.dropped,
                "Frames of the mesh that had no way, or met a full queue.");
}

void mesh_metrics_add(struct metrics *metrics, struct bus *bus, const char *name)
{
    if (bus_port(0, name) == 0) {
        return;
    }
    metrics_source(metrics, put_metrics, bus);
}

/* Append a metric's lines, if it has any. */
static void put_lines(struct buf *out, const char *name, const char *help, struct buf *lines)
{
    if (lines->size != 0) {
        prometheus_begin(out, name, help, "gauge");
        buf_append(out, buf_span(lines));
    }
    buf_release(lines);
}

void mesh_metrics_put(const struct bus *bus, struct buf *out)
{
    struct buf lines = {0};
    for (uint32_t node = 0; (node = bus_next_node(bus, node)) != 0;) {
        struct bus_way way = bus_mesh_way(bus, node);
        if (way.has_link) {
            buf_printf(&lines, "railgun_mesh_link_up{peer=\"%" PRIu32 "\"} %d\n", node,
                       way.link_works);
        }
    }
    put_lines(out, "railgun_mesh_link_up", "1 if the link to this node works.", &lines);
    for (const struct bus_peer *peer = NULL; (peer = bus_peer_next(bus, peer)) != NULL;) {
        const struct bus_link *link = bus_peer_link(peer);
        if (link != NULL && bus_link_is_relayed(link)) {
            buf_printf(&lines,
                       "railgun_mesh_relayed{peer=\"%" PRIu32 "\",to=\"%s\",via=\"%" PRIu32
                       "\"} 1\n",
                       bus_link_node(link), bus_link_name(link),
                       bus_mesh_way(bus, bus_link_node(link)).next);
        }
    }
    put_lines(out, "railgun_mesh_relayed",
              "1 for each relayed session that this frontd has opened.", &lines);
}
