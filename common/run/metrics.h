/* metrics: named counters, gauges and histograms of one thread, shown in the status and over HTTP.
 * Names look like railgun_publish_records_total. `help` says what the metric means, for people. */
#ifndef COMMON_RUN_METRICS_H
#define COMMON_RUN_METRICS_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/histogram.h"

struct metrics;
struct metrics *metrics_new(void);
void metrics_destroy(struct metrics **self);

/* The value of a counter: add to it directly. `name` and `help` must be literals; the same name
 * gives the same counter. Never NULL. There are at most 256 counters and sources. The pointer is
 * valid until metrics_destroy. */
uint64_t *metrics_counter(struct metrics *self, const char *name, const char *help);

/* A source of numbers that a part keeps anyway. Whenever the metrics are listed, `put` is called,
 * and calls metrics_put for each number. A second source with the same function replaces the first. */
struct metrics_out;
typedef void metrics_source_fn(void *ud, const struct metrics_out *out);
void metrics_source(struct metrics *self, metrics_source_fn *put, void *ud);
void metrics_put(const struct metrics_out *out, const char *name, uint64_t value, const char *help);

typedef void metrics_visit_fn(void *ud, const char *name, uint64_t value, const char *help);
void metrics_list(const struct metrics *self, metrics_visit_fn *visit, void *ud);

/* A histogram of durations, such as railgun_publish_latency_seconds: add to it directly. The same
 * name gives the same histogram. metrics_list_histograms first calls `refresh`, which can add
 * durations that were measured elsewhere. `refresh` may be NULL. There are at most 8 histograms. */
typedef void metrics_refresh_fn(void *ud, struct histogram *histogram);
struct histogram *metrics_histogram(struct metrics *self, const char *name, const char *help,
                                    metrics_refresh_fn *refresh, void *ud);

typedef void metrics_histogram_fn(void *ud, const char *name, const struct histogram *histogram,
                                  const char *help);
void metrics_list_histograms(struct metrics *self, metrics_histogram_fn *visit, void *ud);

#endif
