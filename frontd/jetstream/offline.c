/* offline: see the header. Must never blame a stream while this node is cut off. */
#include "frontd/jetstream/offline.h"

#include "common/wire/catalog.view.h"

#include "frontd/stream/to_logd.h"

struct tally {
    unsigned all;
    unsigned away;
};

static struct tally tally_of(struct jet *jet, struct span name, uint64_t ms)
{
    struct to_logd *logd = jet->frontd->logd;
    const struct catalog_stream *stream = jet_find_stream(jet, name);
    struct tally tally = {0};
    if (!stream->is_replicated) {
        return (struct tally){1, upstream_is_away(to_logd_at(logd, stream->home), ms)};
    }
    struct catalog_stream_view entry = catalog_stream_view(stream->message);
    VIEW_EACH (catalog_replica, replica,
               entry.members.count != 0 ? entry.members : entry.founders) {
        tally.all++;
        tally.away += upstream_is_away(to_logd_at(logd, replica.node), ms);
    }
    return tally;
}

bool jet_lacks_leader(struct jet *jet, struct span name)
{
    const struct to_logd *logd = jet->frontd->logd;
    const struct catalog_stream *stream = jet_is_clustered(jet) ? jet_find_stream(jet, name) : NULL;
    if (stream == NULL || to_logd_reaches(logd, stream) || to_logd_is_cut_off(logd)) {
        return false;
    }
    reach_stream(to_logd_reach(logd), stream);
    return true;
}

bool jet_lacks_majority(struct jet *jet, struct span name, uint64_t ms)
{
    if (!jet_lacks_leader(jet, name)) {
        return false;
    }
    struct tally tally = tally_of(jet, name, ms);
    return 2 * tally.away >= tally.all;
}

bool jet_is_offline(struct jet *jet, struct span name)
{
    uint64_t now_ms = loop_now_ms(jet->frontd->loop);
    if (jet->shared->linked_ms == now_ms || to_logd_reaches_all(jet->frontd->logd)) {
        jet->shared->linked_ms = now_ms; /* each publish asks */
        return false;
    }
    if (!jet_lacks_leader(jet, name)) {
        return false;
    }
    struct tally tally = tally_of(jet, name, jet->frontd->settings->request_timeout_ms);
    return tally.away == tally.all;
}
