/* spare: see the header. Computes values, and changes nothing. */
#include "raftd/health/spare.h"
#include "common/base/causes.h"
#include "common/base/search.h"
#include "common/wire/machines.h"

#include <inttypes.h>

enum { NAMED_MAX = 5, VOTERS = 3 };

struct obstacle {
    uint32_t node;      /* a node that does not count; 0: none */
    uint32_t unreached; /* the cause is that it cannot reach this node; 0: it is another one */
};

/* The voters of a group, without the node in question. */
struct tally {
    bool has_node;
    unsigned staying;   /* they are up, and not drained */
    unsigned caught_up; /* of these, the most that one of them is connected with, and itself */
    struct obstacle obstacle;
};

static bool is_up(const struct report *report, bool is_catalog)
{
    return is_catalog ? report->is_up : report->logd != REPORT_LOGD_DOWN;
}

static bool misses(const struct reports *reports, uint32_t from, uint32_t to, bool is_catalog)
{
    struct span name = span_of(is_catalog ? "raftd-0" : "logd-0");
    struct daemon_report_view daemon;
    return report_find_daemon(reports_find(reports, from), name, &daemon) &&
           daemon_report_misses(&daemon, to, name);
}

/* The most votes that one of these nodes can get. Sets *cut if a link between them is cut. */
static unsigned most_votes(const struct reports *reports, const uint32_t *nodes, unsigned count,
                           bool is_catalog, struct obstacle *cut)
{
    unsigned most = 0;
    for (unsigned i = 0; i < count; i++) {
        unsigned votes = 0;
        for (unsigned k = 0; k < count; k++) {
            if (misses(reports, nodes[i], nodes[k], is_catalog)) {
                *cut = (struct obstacle){nodes[i], nodes[k]};
            } else {
                votes += !misses(reports, nodes[k], nodes[i], is_catalog);
            }
        }
        most = votes > most ? votes : most;
    }
    return most;
}

static struct tally tally_of(const struct reports *reports, const struct replica_voters *voters,
                             uint32_t node, bool is_catalog)
{
    struct tally tally = {.has_node = search_u32(voters->nodes, voters->count, node)};
    uint32_t caught_up[RAFT_MEMBERS_MAX] = {0};
    unsigned count = 0;
    for (unsigned i = 0; i < voters->count; i++) {
        if (voters->nodes[i] == node) {
            continue;
        }
        const struct report *report = reports_find(reports, voters->nodes[i]);
        bool stays = report != NULL && is_up(report, is_catalog) && !report->is_drained;
        bool is_caught_up = stays && (voters->caught_up >> i & 1) != 0;
        tally.staying += stays;
        if (is_caught_up) {
            caught_up[count++] = voters->nodes[i];
        }
        if (!stays || (!is_caught_up && tally.obstacle.node == 0)) {
            tally.obstacle.node = voters->nodes[i];
        }
    }
    tally.caught_up = most_votes(reports, caught_up, count, is_catalog, &tally.obstacle);
    return tally;
}

/* Will the stream have a majority without the node, once it has the replicas that it wants? */
static bool will_have_majority(const struct reports *reports, const struct catalog_stream *stream,
                               uint32_t node)
{
    struct replica_voters wanted = {0};
    wanted.count = stream_wanted_nodes(stream, wanted.nodes);
    return 2 * tally_of(reports, &wanted, node, false).staying > wanted.count;
}

/* A move has a moment without a leader, when its source hands over. */
static bool can_elect(const struct reports *reports, const struct replica_voters *voters)
{
    unsigned up = 0;
    for (unsigned i = 0; i < voters->count; i++) {
        up += reports_logd_is_up(reports, voters->nodes[i]);
    }
    return 2 * up > voters->count;
}

static enum spare spare_for_stream(const struct reports *reports,
                                   const struct catalog_stream *stream, uint32_t node,
                                   struct obstacle *ret_obstacle)
{
    struct stream_state state;
    reports_stream(reports, stream, &state);
    struct tally tally = tally_of(reports, &state.voters, node, false);
    if (!tally.has_node || state.voters.count == 1 ||
        (state.leader != 0 && !state.voters.is_changing &&
         2 * tally.caught_up > state.voters.count)) {
        return SPARE_YES;
    }
    *ret_obstacle = tally.obstacle;
    bool can_move = state.leader != 0 || can_elect(reports, &state.voters);
    return 2 * tally.staying > state.voters.count ||
                   (can_move && will_have_majority(reports, stream, node))
               ? SPARE_SOON
               : SPARE_NO;
}

/* With two machines, the vote of a drained node passes to any other node. Will those that stay get
 * a majority in this way? */
static bool will_get_votes(const struct catalog *catalog, const struct reports *reports,
                           uint32_t node)
{
    unsigned staying = 0;
    for (size_t i = 0; i < reports->count; i++) {
        const struct report *report = &reports->nodes[i];
        staying += report->is_up && !report->is_drained && report->node != node;
    }
    return reports->count > VOTERS && 2 * staying > VOTERS &&
           cluster_machines(catalog_nodes(catalog), NULL) == 2;
}

static enum spare spare_for_catalog(const struct reports *reports, uint32_t node,
                                    struct obstacle *ret_obstacle)
{
    const struct replica_voters *voters = &reports->voters;
    struct tally tally = tally_of(reports, voters, node, true);
    unsigned up = 0;
    for (size_t i = 0; i < reports->count; i++) {
        up += reports->nodes[i].is_up;
    }
    *ret_obstacle = tally.obstacle;
    if (!tally.has_node) {
        return SPARE_YES;
    }
    if (voters->is_changing || (voters->count < VOTERS && up >= VOTERS)) {
        return SPARE_SOON;
    }
    return voters->count == 1 || 2 * tally.caught_up > voters->count ? SPARE_YES
           : 2 * tally.staying > voters->count                       ? SPARE_SOON
                                                                     : SPARE_NO;
}

/* Append what follows "because". */
static void put_obstacle(const struct reports *reports, struct obstacle obstacle, bool is_catalog,
                         struct buf *reason)
{
    uint32_t node = obstacle.node;
    const struct report *report = reports_find(reports, node);
    if (node == 0) {
        buf_append_text(reason, " voters are being added or elected");
    } else if (obstacle.unreached != 0) {
        buf_printf(reason, " node %" PRIu32 " cannot reach node %" PRIu32, node,
                   obstacle.unreached);
    } else if (report == NULL) {
        buf_printf(reason, " node %" PRIu32 " was removed and " PHRASE_NOT_REPLACED, node);
    } else if (is_catalog && !report->is_up && reports_reach(reports, node, span_of("raftd-0"))) {
        buf_printf(reason, " node %" PRIu32 " cannot reach node %" PRIu32, reports->own, node);
    } else if (!is_up(report, is_catalog)) {
        buf_printf(reason, " %s of node %" PRIu32 " is down", is_catalog ? "raftd" : "logd", node);
    } else {
        buf_printf(reason, " node %" PRIu32 " is %s", node,
                   report->is_drained ? "drained" : "not caught up");
    }
}

enum spare spare_node(const struct catalog *catalog, const struct reports *reports, uint32_t node,
                      bool for_good, struct buf *reason)
{
    LOCAL_BUF(names);
    struct obstacle obstacle = {0};
    uint64_t count = 0;
    enum spare worst = SPARE_YES;
    WALK_EACH (const struct catalog_stream, stream, catalog_next_stream, catalog) {
        struct obstacle other = {0};
        enum spare spare = for_good || stream->deleted_us == 0
                               ? spare_for_stream(reports, stream, node, &other)
                               : SPARE_YES;
        if (spare > worst) {
            worst = spare;
            obstacle = other;
            count = 0;
            buf_reset(&names);
        }
        if (spare == worst && spare != SPARE_YES && count++ < NAMED_MAX) {
            buf_printf(&names, "%s%s%s", count == 1 ? "" : ", ", stream->key,
                       stream->deleted_us != 0 ? " (deleted)" : "");
        }
    }
    struct obstacle voter = {0};
    enum spare for_catalog = spare_for_catalog(reports, node, &voter);
    const struct report *other = reports_find(reports, voter.node);
    if (for_catalog == SPARE_NO && other != NULL && other->is_drained &&
        will_get_votes(catalog, reports, node)) {
        for_catalog = SPARE_SOON;
    }
    if (for_catalog > worst) {
        worst = for_catalog;
        buf_append_text(reason, "the catalogue " PHRASE_MAJORITY_NEEDED);
        put_obstacle(reports, voter, true, reason);
    } else if (worst != SPARE_YES) {
        buf_printf(reason, "%" PRIu64 " stream%s (%s%s) " PHRASE_MAJORITY_NEEDED, count,
                   count == 1 ? "" : "s", buf_text(&names), count > NAMED_MAX ? ", ..." : "");
        put_obstacle(reports, obstacle, false, reason);
    }
    return worst;
}

bool spare_is_needed(const struct reports *reports, const struct catalog_stream *stream,
                     uint32_t node)
{
    struct stream_state state;
    reports_stream(reports, stream, &state);
    struct tally tally = tally_of(reports, &state.voters, node, false);
    return tally.has_node && 2 * tally.caught_up <= state.voters.count;
}
