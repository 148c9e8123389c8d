/* readiness: see the header. Owns the last Readiness message. Its text is public, so it must name no
 * stream. */
#include "raftd/health/readiness.h"

#include <inttypes.h>

#include "common/base/clock.h"
#include "common/bus/nodes.h"
#include "common/wire/client.view.h"
#include "common/wire/report.view.h"
#include "raftd/base/raftd.h"
#include "raftd/catalog/succession.h"
#include "raftd/cluster/belonging.h"
#include "raftd/health/health.h"
#include "raftd/health/reasons.h"

struct readiness {
    struct raftd *raftd;
    struct daemon_context *context;
    uint64_t started_ms;
    bool has_caught_up;
    struct buf message; /* for the other daemons */
};

/* Returns true, and appends the reason, if the node has not caught up. `verdict` may be empty. */
static bool lags(const struct readiness *self, struct span verdict, struct buf *why)
{
    const struct catalog *catalog = raftd_catalog(self->raftd);
    const struct cluster_table *table = catalog_nodes(catalog);
    uint32_t number = raftd_node(self->raftd);
    const struct cluster_node *own = cluster_table_find(table, number);
    struct replica_voters voters;
    bool is_alone = table == NULL || table->node_count == 0
                        ? number == CLUSTER_FOUNDER && catalog_revision(catalog) != 0
                        : own != NULL && table->node_count == 1;
    if (is_alone) {
        return false;
    }
    replica_voters_read(raftd_replica(self->raftd), &voters);
    uint32_t former = own != NULL ? succession_awaited(catalog, &voters, own) : 0;
    if (former != 0) {
        buf_printf(why,
                   "this node does not have the vote and the replicas of node %" PRIu32
                   " yet, which had the same address; see adminctl cluster status",
                   former);
        return true;
    }
    /* Right after the start, this node may only not have found the leaders yet. */
    bool knows_leaders =
        verdict_view(verdict).leaderless == 0 ||
        loop_now_ms(daemon_loop(self->context)) >= self->started_ms + HEALTH_ELECTION_MS;
    if (verdict.size == 0 || own == NULL || !knows_leaders ||
        view_has_number(verdict_view(verdict).catching_up, number)) {
        buf_append_text(why, "this node is catching up on its streams");
        return true;
    }
    return false;
}

static bool lacks_quorum(struct span verdict)
{
    VIEW_EACH (health_reason, reason, health_view(verdict_view(verdict).health).reasons) {
        if (span_is(reason.kind, reason_name(REASON_NO_CATALOG_LEADER)) &&
            span_is(reason.state, health_state_name(HEALTH_NO_QUORUM))) {
            return true;
        }
    }
    return false;
}

void readiness_tell(const struct readiness *self, struct bus_link *link)
{
    struct bus_outgoing out = {.type = RAILGUN__BUS_TYPE__BUS_HEALTH_READINESS,
                               .meta = buf_span(&self->message)};
    (void) bus_event(link, &out); /* if this fails, the daemon hangs, and the session ends */
}

static void publish(struct readiness *self, struct span message)
{
    if (span_equal(message, buf_span(&self->message))) {
        return;
    }
    buf_set(&self->message, message);
    WALK_EACH (struct bus_link, link, bus_link_next, raftd_bus(self->raftd)) {
        if (bus_link_node(link) == 0) {
            readiness_tell(self, link);
        }
    }
}

void readiness_update(struct readiness *self, struct span verdict, bool is_removed)
{
    const struct belonging *belonging = raftd_belonging(self->raftd);
    bool is_stray = belonging_is_stray(belonging);
    LOCAL_BUF(lag);
    LOCAL_BUF(message);
    self->has_caught_up = self->has_caught_up || !lags(self, verdict, &lag);
    const char *detail = is_removed ? "this node was removed from its cluster"
                         : is_stray ? belonging_problem(belonging)
                                    : buf_text(&lag);
    VIEW_WRITE(&message, readiness, WITH(catching_up, !self->has_caught_up),
               WITH(removed, is_removed), WITH(stray, is_stray), WITH(detail, span_of(detail)));
    publish(self, buf_span(&message));
    if (!is_removed && !is_stray && lacks_quorum(verdict)) { /* later fields replace earlier ones */
        VIEW_WRITE(&message, readiness, WITH(stray, true),
                   WITH(detail, span_of("the catalogue has no quorum that this node can reach")));
    }
    daemon_set_readiness(self->context, buf_span(&message));
}

static void on_end(void *ud)
{
    struct readiness *self = ud;
    buf_release(&self->message);
}

struct readiness *readiness_new(struct owner *owner, struct raftd *raftd,
                                struct daemon_context *context)
{
    struct readiness *self = OWNER_NEW(owner, struct readiness);
    owner_on_end(owner, on_end, self);
    self->raftd = raftd;
    self->context = context;
    self->started_ms = timesource_monotonic_ms(timesource_system());
    readiness_update(self, (struct span){0}, false);
    return self;
}
