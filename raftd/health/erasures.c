/* erasures: see the header. Must never count a node as finished that has not said so itself. */
#include "raftd/health/erasures.h"

#include <inttypes.h>

#include "common/base/minmax.h"
#include "common/wire/client.view.h"
#include "common/wire/erasure_places.h"

#define PLACE(name) RAILGUN__ERASURE_REST__PLACE__##name

enum { LEFT_OF_NODE_MAX = 16, LEFT_MAX = 256 };

/* Empty if the node's logd has not answered. */
static struct daemon_report_view logd_of(const struct report *report)
{
    struct daemon_report_view logd;
    return report_find_daemon(report, span_of("logd-0"), &logd) ? logd
                                                                : (struct daemon_report_view){0};
}

uint64_t erasures_finished(const struct catalog *catalog, const struct reports *reports)
{
    uint64_t lowest = catalog_mode(catalog)->erasures.newest;
    for (size_t i = 0; i < reports->count && lowest != 0; i++) {
        lowest = min_u64(lowest, logd_of(&reports->nodes[i]).erased);
    }
    return lowest;
}

uint64_t erasures_due_us(const struct cluster_mode *mode)
{
    uint64_t within_us = (uint64_t) cluster_erase_within_ms(&mode->settings) * 1000;
    return mode->erasures.done < mode->erasures.newest ? mode->erasures.since_us + within_us : 0;
}

bool erasures_are_overdue(const struct cluster_mode *mode, uint64_t now_us)
{
    return erasures_due_us(mode) != 0 && now_us > erasures_due_us(mode);
}

bool erasures_target_refuses(const struct reports *reports, uint64_t log_group)
{
    for (size_t i = 0; i < reports->count; i++) {
        if (view_has_number(logd_of(&reports->nodes[i]).refusing, log_group)) {
            return true;
        }
    }
    return false;
}

/* Append what one node has left, as fields of an ErasuresOk. Returns the number of items. */
static size_t put_left(const struct catalog *catalog, const struct report *report, struct buf *out)
{
    struct daemon_report_view logd = logd_of(report);
    size_t count = 0;
    if (logd.erased >= catalog_mode(catalog)->erasures.newest) {
        return 0;
    }
    for (struct span item; count < LEFT_OF_NODE_MAX && view_next_bytes(&logd.erasure_left, &item);
         count++) {
        struct erasure_rest_view rest = erasure_rest_view(item);
        const struct catalog_stream *stream = catalog_find_log_group(catalog, rest.log_group);
        VIEW_WRITE(out, erasures_ok,
                   WITH_MESSAGE(left, erasure_rest, .node = report->node, WITH(place, rest.place),
                                .stream = span_of(stream != NULL ? stream->key : "")));
    }
    if (count == 0) { /* a logd that answers has not heard of the newest erasure yet */
        VIEW_WRITE(out, erasures_ok,
                   WITH_MESSAGE(left, erasure_rest, .node = report->node,
                                WITH(place, logd.has_erased ? PLACE(TURN) : PLACE(NODE))));
    }
    return max_u64(count, 1);
}

void erasures_write(const struct catalog *catalog, const struct reports *reports, struct buf *out)
{
    const struct cluster_mode *mode = catalog_mode(catalog);
    VIEW_WRITE(out, erasures_ok, WITH(newest, mode->erasures.newest),
               WITH(done, mode->erasures.done), .due_us = erasures_due_us(mode));
    size_t count = 0;
    for (size_t i = 0; erasures_due_us(mode) != 0 && i < reports->count && count < LEFT_MAX; i++) {
        count += put_left(catalog, &reports->nodes[i], out);
    }
}

void erasures_check(struct decision *decision)
{
    const struct catalog *catalog = decision->input->catalog;
    if (!erasures_are_overdue(catalog_mode(catalog), decision->input->now_us)) {
        return;
    }
    LOCAL_BUF(state);
    erasures_write(catalog, decision->reports, &state);
    VIEW_EACH (erasure_rest, rest, erasures_ok_view(buf_span(&state)).left) {
        const struct erasure_place *place = erasure_place(rest.place);
        struct reason reason = about(REASON_ERASURE_OVERDUE, rest.node);
        reason.remedy = place->remedy;
        reasons_add(decision->reasons, reason, "an erasure is overdue on node %" PRIu32 " (%s): %s",
                    rest.node, place->name, place->meaning);
    }
}
