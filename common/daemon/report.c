/* daemon_report: see the header. Only reads. */
#include "common/daemon/report.h"

#include "common/bus/nodes.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"

void daemon_report_unreachable(struct buf *out, uint32_t node, const char *daemon)
{
    size_t item = pb_begin(out, DAEMON_REPORT__UNREACHABLE);
    pb_append_varint(out, DAEMON_PEER__NODE, node);
    pb_append_bytes(out, DAEMON_PEER__DAEMON, span_of(daemon));
    pb_end(out, item);
}

void daemon_report_problem(struct buf *out, Railgun__DaemonProblem__Kind kind, uint64_t number)
{
    if (number != 0) {
        size_t item = pb_begin(out, DAEMON_REPORT__PROBLEMS);
        pb_append_varint(out, DAEMON_PROBLEM__KIND, kind);
        pb_append_varint(out, DAEMON_PROBLEM__NUMBER, number);
        pb_end(out, item);
    }
}

void daemon_report_cause(struct buf *out, Railgun__DaemonProblem__Kind kind, const char *cause)
{
    if (cause[0] != '\0') {
        size_t item = pb_begin(out, DAEMON_REPORT__PROBLEMS);
        pb_append_varint(out, DAEMON_PROBLEM__KIND, kind);
        pb_append_bytes(out, DAEMON_PROBLEM__CAUSE, span_of(cause));
        pb_end(out, item);
    }
}

void daemon_report_write(const struct daemon_status *status, const struct bus *bus, struct buf *out)
{
    pb_append_bytes(out, DAEMON_REPORT__DAEMON, span_of(status->daemon));
    pb_append_bytes(out, DAEMON_REPORT__VERSION, span_of(RAILGUN_VERSION));
    pb_append_varint(out, DAEMON_REPORT__LEVEL, BUS_LEVEL);
    pb_append_bytes(out, DAEMON_REPORT__STATE, span_of(status->state));
    pb_append_bytes(out, DAEMON_REPORT__DETAIL, span_of(status->detail));
    for (const struct bus_peer *peer = NULL; (peer = bus_peer_next(bus, peer)) != NULL;) {
        if (bus_peer_node(peer) != 0 && bus_peer_link(peer) == NULL) {
            daemon_report_unreachable(out, bus_peer_node(peer), bus_peer_name(peer));
        }
    }
}
