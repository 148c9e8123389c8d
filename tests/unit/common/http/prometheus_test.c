/* prometheus: names, types and units of the text. */
#include "common/http/prometheus.h"

#include <string.h>

#include "tests/lib/test.h"

static void put_number(void *ud, const struct metrics_out *out)
{
    metrics_put(out, "railgun_journal_sync_us_max", *(const uint64_t *) ud,
                "Longest sync of the journal since the start.");
}

static void refresh(void *ud, struct histogram *histogram)
{
    histogram_add(histogram, *(const uint64_t *) ud);
}

TEST(metrics_are_written_with_type_help_and_base_units)
{
    struct metrics *metrics = metrics_new();
    struct buf out = {0};
    uint64_t us = 1500000;
    *metrics_counter(metrics, "railgun_reads_total", "Requests to read records.") = 7;
    metrics_source(metrics, put_number, &us);
    histogram_add(
        metrics_histogram(metrics, "railgun_publish_latency_seconds",
                          "Time from the arrival of a batch in logd until it is on stable storage.",
                          refresh, &us),
        100);
    histogram_add(
        metrics_histogram(metrics, "railgun_publish_latency_seconds",
                          "Time from the arrival of a batch in logd until it is on stable storage.",
                          NULL, NULL),
        101);
    histogram_add(
        metrics_histogram(metrics, "railgun_publish_latency_seconds",
                          "Time from the arrival of a batch in logd until it is on stable storage.",
                          NULL, NULL),
        60000000);
    prometheus_write(metrics, &out);
    const char *text = buf_text(&out);
    ck_assert(strstr(text, "# HELP railgun_reads_total Requests to read records.\n"
                           "# TYPE railgun_reads_total counter\n"
                           "railgun_reads_total 7\n") != NULL);
    ck_assert(strstr(text, "# TYPE railgun_journal_sync_seconds_max gauge\n"
                           "railgun_journal_sync_seconds_max 1.500000\n") != NULL);
    ck_assert(strstr(text, "_bucket{le=\"0.0001\"} 1\n") != NULL);
    ck_assert(strstr(text, "_bucket{le=\"0.00025\"} 2\n") != NULL);
    ck_assert(strstr(text, "_bucket{le=\"1\"} 2\n") != NULL);
    ck_assert(strstr(text, "_bucket{le=\"10\"} 3\n") != NULL);
    ck_assert(strstr(text, "_bucket{le=\"+Inf\"} 4\n") != NULL);
    ck_assert(strstr(text, "_seconds_sum 61.500201\n") != NULL);
    ck_assert(strstr(text, "_seconds_count 4\n") != NULL);
    buf_release(&out);
    metrics_destroy(&metrics);
}
