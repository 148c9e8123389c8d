/* gauges: see the header. */
#include "raftd/gauges.h"

#include <inttypes.h>

#include "common/http/prometheus.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "common/wire/report.view.h"
#include "raftd/health/reasons.h"
#include "raftd/base/raftd.h"
#include "raftd/health/survey.h"
#include "raftd/leader/reconciler.h"
#include "raftd/spec/push.h"

static uint64_t read_revision(void *ud)
{
    return catalog_revision(raftd_catalog(ud));
}

static uint64_t read_streams(void *ud)
{
    return catalog_stream_count(raftd_catalog(ud));
}

static uint64_t read_deleted(void *ud)
{
    return catalog_deleted_count(raftd_catalog(ud));
}

static uint64_t read_groups(void *ud)
{
    return catalog_group_count(raftd_catalog(ud));
}

static uint64_t read_pushes(void *ud)
{
    uint64_t count = 0;
    const struct catalog_group *group;
    for (size_t at = 0; (group = catalog_next_group(raftd_catalog(ud), &at)) != NULL;) {
        count += group->stream->deleted_us == 0 && spec_is_push(&group->spec);
    }
    return count;
}

static uint64_t read_exchanges(void *ud)
{
    return catalog_exchange_count(raftd_catalog(ud));
}

static uint64_t read_watchers(void *ud)
{
    return watch_count(raftd_watch(ud));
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

static uint64_t read_leads(void *ud)
{
    return raftd_leads(ud);
}

#define READ_VERDICT(name, field)                                                                  \
    static uint64_t read_##name(void *ud)                                                          \
    {                                                                                              \
        return pb_find_varint(verdict_of(ud), field);                                              \
    }
READ_VERDICT(nodes, VERDICT__NODES)
READ_VERDICT(nodes_up, VERDICT__NODES_UP)
READ_VERDICT(leaderless, VERDICT__LEADERLESS)
READ_VERDICT(incomplete, VERDICT__INCOMPLETE)

void gauges_put_health(void *ud, struct buf *out)
{
    static const char name[] = "railgun_health_reason";
    prometheus_begin(out, name, metrics_help(name), "gauge");
    for (enum reason_kind kind = 0; kind < REASON_KINDS; kind++) {
        struct span rest = verdict_view(verdict_of(ud)).health;
        struct pb_field field;
        uint64_t count = 0;
        while (pb_next(&rest, &field) == 1) {
            count += field.number == HEALTH__REASONS &&
                     span_is(health_reason_view(field.bytes).kind, reason_name(kind));
        }
        buf_printf(out, "%s{reason=\"%s\"} %" PRIu64 "\n", name, reason_name(kind), count);
    }
    reconciler_put_metrics(raftd_reconciler(ud), out);
}

void gauges_add(struct metrics *metrics, struct raftd *raftd)
{
    metrics_gauge(metrics, "railgun_catalog_revision", read_revision, raftd);
    metrics_gauge(metrics, "railgun_catalog_streams", read_streams, raftd);
    metrics_gauge(metrics, "railgun_catalog_streams_deleted", read_deleted, raftd);
    metrics_gauge(metrics, "railgun_catalog_groups", read_groups, raftd);
    metrics_gauge(metrics, "railgun_catalog_pushes", read_pushes, raftd);
    metrics_gauge(metrics, "railgun_catalog_exchanges", read_exchanges, raftd);
    metrics_gauge(metrics, "railgun_catalog_watchers", read_watchers, raftd);
    metrics_gauge(metrics, "railgun_catalog_leader", read_leads, raftd);
    metrics_gauge(metrics, "railgun_health", read_health, raftd);
    metrics_gauge(metrics, "railgun_nodes", read_nodes, raftd);
    metrics_gauge(metrics, "railgun_nodes_up", read_nodes_up, raftd);
    metrics_gauge(metrics, "railgun_streams_without_leader", read_leaderless, raftd);
    metrics_gauge(metrics, "railgun_streams_lacking_replicas", read_incomplete, raftd);
}
