/* gauges: see the header. */
#include "raftd/gauges.h"

#include <inttypes.h>

#include "common/base/clock.h"
#include "common/http/prometheus.h"
#include "common/wire/client.view.h"
#include "common/wire/report.view.h"
#include "raftd/health/erasures.h"
#include "raftd/health/reasons.h"
#include "raftd/base/raftd.h"
#include "raftd/health/survey.h"
#include "raftd/leader/reconciler.h"
#include "raftd/spec/push.h"

static uint64_t read_pushes(void *ud)
{
    uint64_t count = 0;
    WALK_EACH (const struct catalog_group, group, catalog_next_group, raftd_catalog(ud)) {
        count += group->stream->deleted_us == 0 && spec_is_push(&group->spec);
    }
    return count;
}

static struct span verdict_of(const struct raftd *raftd)
{
    return raftd_survey(raftd) != NULL ? survey_verdict(raftd_survey(raftd)) : (struct span){0};
}

static uint64_t read_health(void *ud)
{
    struct span state = health_view(verdict_view(verdict_of(ud)).health).state;
    return span_is(state, health_state_name(HEALTH_OK))          ? HEALTH_OK
           : span_is(state, health_state_name(HEALTH_NO_QUORUM)) ? HEALTH_NO_QUORUM
                                                                 : HEALTH_DEGRADED;
}

void gauges_put_health(void *ud, struct buf *out)
{
    static const char name[] = "railgun_health_reason";
    prometheus_begin(out, name,
                     "Reasons of this kind why the cluster is not ok; see adminctl cluster status.",
                     "gauge");
    struct health_view health = health_view(verdict_view(verdict_of(ud)).health);
    for (enum reason_kind kind = 0; kind < REASON_KINDS; kind++) {
        uint64_t count = 0;
        VIEW_EACH (health_reason, reason, health.reasons) {
            count += span_is(reason.kind, reason_name(kind));
        }
        buf_printf(out, "%s{reason=\"%s\"} %" PRIu64 "\n", name, reason_name(kind), count);
    }
    reconciler_put_metrics(raftd_reconciler(ud), out);
}

static uint64_t erasure_age_s(const struct cluster_mode *mode)
{
    uint64_t since_us = mode->erasures.since_us;
    uint64_t now_us = clock_real_us();
    return since_us != 0 && now_us > since_us ? (now_us - since_us + 999999) / 1000000 : 0;
}

static void put_metrics(void *ud, const struct metrics_out *out)
{
    struct verdict_view verdict = verdict_view(verdict_of(ud));
    metrics_put(out, "railgun_catalog_revision", catalog_revision(raftd_catalog(ud)),
                "Revision of the catalogue. It rises with each change.");
    metrics_put(out, "railgun_catalog_streams", catalog_stream_count(raftd_catalog(ud)),
                "Streams in the catalogue.");
    metrics_put(out, "railgun_catalog_streams_deleted", catalog_deleted_count(raftd_catalog(ud)),
                "Deleted streams that can still be undeleted.");
    metrics_put(out, "railgun_catalog_groups", catalog_group_count(raftd_catalog(ud)),
                "Consumer groups in the catalogue.");
    metrics_put(out, "railgun_catalog_pushes", read_pushes(ud), "Pushes in the catalogue.");
    metrics_put(out, "railgun_catalog_exchanges", catalog_exchange_count(raftd_catalog(ud)),
                "Exchanges in the catalogue.");
    metrics_put(out, "railgun_catalog_watchers", watch_count(raftd_watch(ud)),
                "Daemons that receive changes of the catalogue.");
    metrics_put(out, "railgun_catalog_leader", raftd_leads(ud),
                "1 if this node leads the catalogue.");
    metrics_put(out, "railgun_health", read_health(ud),
                "State of the cluster: 0 ok, 1 degraded, 2 no quorum.");
    metrics_put(out, "railgun_nodes", verdict.nodes, "Nodes of the cluster.");
    metrics_put(out, "railgun_nodes_up", verdict.nodes_up, "Nodes whose raftd answers.");
    metrics_put(out, "railgun_streams_without_leader", verdict.leaderless,
                "Streams of the cluster that have no leader.");
    metrics_put(out, "railgun_streams_lacking_replicas", verdict.incomplete,
                "Streams of the cluster with a replica that is missing or catching up.");
    const struct cluster_mode *mode = catalog_mode(raftd_catalog(ud));
    metrics_put(out, "railgun_erasure_age_seconds", erasure_age_s(mode),
                "Age of the oldest unfinished erasure; 0: there is none.");
    metrics_put(out, "railgun_erasure_overdue", erasures_are_overdue(mode, clock_real_us()),
                "1 if an erasure has taken longer than erase_within.");
}

void gauges_add(struct metrics *metrics, struct raftd *raftd)
{
    metrics_source(metrics, put_metrics, raftd);
}
