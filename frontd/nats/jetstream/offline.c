/* offline: see the header. Must never blame a stream while this node is cut off. */
#include "frontd/nats/jetstream/offline.h"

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

static bool is_out_of_reach(struct jet *jet, struct span name)
{
    const struct to_logd *logd = jet->frontd->logd;
    const struct catalog_stream *stream = jet_is_clustered(jet) ? jet_find_stream(jet, name) : NULL;
    if (stream == NULL || to_logd_reaches(logd, stream)) {
        return false;
    }
    reach_stream(to_logd_reach(logd), stream);
    return true;
}

bool jet_lacks_leader(struct jet *jet, struct span name)
{
    return is_out_of_reach(jet, name) && !to_logd_is_cut_off(jet->frontd->logd);
}

bool jet_lacks_majority(struct jet *jet, struct span name, uint64_t ms)
{
    if (!jet_lacks_leader(jet, name)) {
        return false;
    }
    struct tally tally = tally_of(jet, name, ms);
    return 2 * tally.away >= tally.all;
}

/* Each publish asks, so a good answer is kept for this millisecond. */
static bool reaches_all(struct jet *jet)
{
    uint64_t now_ms = loop_now_ms(jet->frontd->loop);
    if (jet->shared->linked_ms != now_ms && to_logd_reaches_all(jet->frontd->logd)) {
        jet->shared->linked_ms = now_ms;
    }
    return jet->shared->linked_ms == now_ms;
}

bool jet_is_cut_off(const struct jet *jet)
{
    return jet->host->is_isolated(jet->client) && to_logd_is_cut_off(jet->frontd->logd);
}

void jet_note_miss(struct jet *jet)
{
    if (jet_is_cut_off(jet)) {
        jet->host->miss(jet->client);
    }
}

bool jet_is_unavailable(struct jet *jet, struct span name)
{
    if (reaches_all(jet)) {
        return false;
    }
    return jet_is_cut_off(jet)
               ? is_out_of_reach(jet, name)
               : jet_lacks_majority(jet, name, jet->frontd->settings->request_timeout_ms);
}

bool jet_is_offline(struct jet *jet, struct span name)
{
    if (reaches_all(jet) || !jet_lacks_leader(jet, name)) {
        return false;
    }
    struct tally tally = tally_of(jet, name, jet->frontd->settings->request_timeout_ms);
    return tally.away == tally.all;
}
