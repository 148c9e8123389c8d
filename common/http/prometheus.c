/* prometheus: see the header. Names that break Prometheus's rules are translated only here: the
 * status shows them unchanged. */
#include "common/http/prometheus.h"

#include <inttypes.h>
#include <stdio.h>

#include "common/base/str.h"

enum { NAME_MAX_BYTES = 128, US_PER_S = 1000000 };

void prometheus_begin(struct buf *out, const char *name, const char *help, const char *type)
{
    buf_printf(out, "# HELP %s %s\n# TYPE %s %s\n", name, help, name, type);
}

static void put_seconds(struct buf *out, uint64_t us)
{
    buf_printf(out, "%" PRIu64 ".%06" PRIu64, us / US_PER_S, us % US_PER_S);
}

static void put_metric(void *ud, const char *name, uint64_t value, const char *help)
{
    static const char us[] = "_us_";
    struct buf *out = ud;
    char shown[NAME_MAX_BYTES];
    const char *unit = strstr(name, us);
    if (unit != NULL) {
        (void) snprintf(shown, sizeof(shown), "%.*s_seconds_%s", (int) (unit - name), name,
                        unit + strlen(us));
    } else {
        (void) snprintf(shown, sizeof(shown), "%s", name);
    }
    prometheus_begin(out, shown, help, str_ends_with(name, "_total") ? "counter" : "gauge");
    buf_printf(out, "%s ", shown);
    if (unit != NULL) {
        put_seconds(out, value);
    } else {
        buf_printf(out, "%" PRIu64, value);
    }
    buf_append_byte(out, '\n');
}

static void put_histogram(void *ud, const char *name, const struct histogram *histogram,
                          const char *help)
{
    struct buf *out = ud;
    uint64_t count = 0;
    prometheus_begin(out, name, help, "histogram");
    for (unsigned i = 0; i < HISTOGRAM_BUCKETS; i++) {
        count += histogram->counts[i];
        buf_printf(out, "%s_bucket{le=\"%g\"} %" PRIu64 "\n", name,
                   (double) histogram_limits_us[i] / US_PER_S, count);
    }
    count += histogram->counts[HISTOGRAM_BUCKETS];
    buf_printf(out, "%s_bucket{le=\"+Inf\"} %" PRIu64 "\n%s_sum ", name, count, name);
    put_seconds(out, histogram->sum_us);
    buf_printf(out, "\n%s_count %" PRIu64 "\n", name, count);
}

void prometheus_write(struct metrics *metrics, struct buf *out)
{
    static const char build[] = "railgun_build_info";
    prometheus_begin(out, build, "The version that runs. The value is always 1.", "gauge");
    buf_printf(out, "%s{version=\"%s\"} 1\n", build, RAILGUN_VERSION);
    metrics_list(metrics, put_metric, out);
    metrics_list_histograms(metrics, put_histogram, out);
}
