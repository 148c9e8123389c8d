/* daemon_report: see the header. Only reads. */
#include "common/daemon/report.h"

#include <unistd.h>

#include "common/bus/nodes.h"
#include "common/wire/report.view.h"

void daemon_report_unreachable(struct buf *out, uint32_t node, const char *daemon)
{
    VIEW_WRITE(
        out, daemon_report,
        WITH_MESSAGE(unreachable, daemon_peer, WITH(node, node), WITH(daemon, span_of(daemon))));
}

void daemon_report_problem(struct buf *out, Railgun__DaemonProblem__Kind kind, uint64_t number)
{
    if (number != 0) {
        VIEW_WRITE(out, daemon_report,
                   WITH_MESSAGE(problems, daemon_problem, WITH(kind, kind), WITH(number, number)));
    }
}

void daemon_report_cause(struct buf *out, Railgun__DaemonProblem__Kind kind, const char *cause)
{
    if (cause[0] != '\0') {
        VIEW_WRITE(
            out, daemon_report,
            WITH_MESSAGE(problems, daemon_problem, WITH(kind, kind), WITH(cause, span_of(cause))));
    }
}

void daemon_report_write(const struct daemon_status *status, const struct bus *bus, struct buf *out)
{
    VIEW_WRITE(out, daemon_report, WITH(daemon, span_of(status->daemon)),
               WITH(version, span_of(RAILGUN_VERSION)), WITH(level, BUS_LEVEL),
               WITH(state, span_of(status->state)), WITH(detail, span_of(status->detail)));
    VIEW_WRITE(out, daemon_report, .pid = (uint32_t) getpid(), .uptime_ms = status->uptime_ms,
               .rss_bytes = daemon_rss_bytes(), .http = span_or_empty(status->http));
    for (const struct bus_peer *peer = NULL; (peer = bus_peer_next(bus, peer)) != NULL;) {
        if (bus_peer_node(peer) != 0 && bus_peer_link(peer) == NULL) {
            daemon_report_unreachable(out, bus_peer_node(peer), bus_peer_name(peer));
        }
    }
}
