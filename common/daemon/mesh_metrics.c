/* mesh_metrics: see the header. Only reads. */
#include "common/daemon/mesh_metrics.h"

#include <inttypes.h>

#include "common/bus/mesh.h"
#include "common/bus/nodes.h"
#include "common/http/prometheus.h"

#define READ(field)                                                                                \
    static uint64_t read_##field(void *ud)                                                         \
    {                                                                                              \
        return bus_mesh_stats_read(ud).field;                                                      \
    }
READ(reached)
READ(links)
READ(sessions)
READ(kept_bytes)
READ(repeats)
READ(states)
READ(frames)
READ(dropped)

void mesh_metrics_add(struct metrics *metrics, struct bus *bus, const char *name)
{
    if (bus_port(0, name) == 0) {
        return;
    }
    metrics_gauge(metrics, "railgun_mesh_reached", read_reached, bus);
    metrics_gauge(metrics, "railgun_mesh_links", read_links, bus);
    metrics_gauge(metrics, "railgun_mesh_sessions", read_sessions, bus);
    metrics_gauge(metrics, "railgun_mesh_kept_bytes", read_kept_bytes, bus);
    metrics_gauge(metrics, "railgun_mesh_repeats_total", read_repeats, bus);
    metrics_gauge(metrics, "railgun_mesh_states_total", read_states, bus);
    metrics_gauge(metrics, "railgun_mesh_frames_total", read_frames, bus);
    metrics_gauge(metrics, "railgun_mesh_dropped_total", read_dropped, bus);
}

/* Append a metric's lines, if it has any. */
static void put_lines(struct buf *out, const char *name, struct buf *lines)
{
    if (lines->size != 0) {
        prometheus_begin(out, name, metrics_help(name), "gauge");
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
    put_lines(out, "railgun_mesh_link_up", &lines);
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
    put_lines(out, "railgun_mesh_relayed", &lines);
}
