/* metrics: the named numbers of one thread. Owns the values, in one block that never moves, so that
 * counting is one addition. Borrows the names. There are few names, all in our own sources, so a
 * plain array is enough. */
#include "common/run/metrics.h"

#include <string.h>

#include "common/base/invariant.h"
#include "common/base/mem.h"

enum { METRICS_MAX = 256, METRICS_HISTOGRAMS_MAX = 8 };

/* A counter, or a source. */
struct metric {
    const char *name;
    const char *help;
    uint64_t value;
    metrics_source_fn *put; /* NULL for a counter */
    void *ud;
};

struct metrics_out {
    metrics_visit_fn *visit;
    void *ud;
};

struct metric_histogram {
    const char *name;
    const char *help;
    struct histogram histogram;
    metrics_refresh_fn *refresh; /* may be NULL */
    void *ud;
};

struct metrics {
    size_t count;
    struct metric entries[METRICS_MAX];
    size_t histogram_count;
    struct metric_histogram histograms[METRICS_HISTOGRAMS_MAX];
};

struct metrics *metrics_new(void)
{
    return MEM_NEW(struct metrics);
}

void metrics_destroy(struct metrics **self)
{
    MEM_FREE(*self);
}

static struct metric *metrics_entry(struct metrics *self, struct metric wanted)
{
    for (size_t i = 0; i < self->count; i++) {
        if (self->entries[i].put == wanted.put && strcmp(self->entries[i].name, wanted.name) == 0) {
            return &self->entries[i];
        }
    }
    INVARIANT(self->count < METRICS_MAX);
    self->entries[self->count] = wanted;
    return &self->entries[self->count++];
}

uint64_t *metrics_counter(struct metrics *self, const char *name, const char *help)
{
    return &metrics_entry(self, (struct metric){.name = name, .help = help})->value;
}

void metrics_source(struct metrics *self, metrics_source_fn *put, void *ud)
{
    metrics_entry(self, (struct metric){.name = "", .put = put})->ud = ud;
}

void metrics_put(const struct metrics_out *out, const char *name, uint64_t value, const char *help)
{
    out->visit(out->ud, name, value, help);
}

void metrics_list(const struct metrics *self, metrics_visit_fn *visit, void *ud)
{
    for (size_t i = 0; i < self->count; i++) {
        const struct metric *entry = &self->entries[i];
        if (entry->put != NULL) {
            entry->put(entry->ud, &(struct metrics_out){visit, ud});
        } else {
            visit(ud, entry->name, entry->value, entry->help);
        }
    }
}

struct histogram *metrics_histogram(struct metrics *self, const char *name, const char *help,
                                    metrics_refresh_fn *refresh, void *ud)
{
    for (size_t i = 0; i < self->histogram_count; i++) {
        if (strcmp(self->histograms[i].name, name) == 0) {
            return &self->histograms[i].histogram;
        }
    }
    INVARIANT(self->histogram_count < METRICS_HISTOGRAMS_MAX);
    struct metric_histogram *entry = &self->histograms[self->histogram_count++];
    *entry = (struct metric_histogram){.name = name, .help = help, .refresh = refresh, .ud = ud};
    return &entry->histogram;
}

void metrics_list_histograms(struct metrics *self, metrics_histogram_fn *visit, void *ud)
{
    for (size_t i = 0; i < self->histogram_count; i++) {
        struct metric_histogram *entry = &self->histograms[i];
        if (entry->refresh != NULL) {
            entry->refresh(entry->ud, &entry->histogram);
        }
        visit(ud, entry->name, &entry->histogram, entry->help);
    }
}
