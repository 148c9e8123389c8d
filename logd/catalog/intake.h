/* intake: a change of the catalogue may create thousands of streams. They are made in steps. Then
 * the rest of the change is applied at once, and only then does logd have its revision. Until then,
 * requests for the new streams must wait: their groups may be missing. */
#ifndef LOGD_CATALOG_INTAKE_H
#define LOGD_CATALOG_INTAKE_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/span.h"

enum { INTAKE_STREAMS_MIN = 512, INTAKE_STEP_STREAMS = 32 };

struct intake;
struct logd;

struct intake_events {
    void (*make)(void *ud, struct span stream); /* a CatalogStream */
    /* Apply the CatalogChanges, except for their first `made` streams. */
    void (*apply)(void *ud, struct span changes, size_t made);
    void *ud;
};

struct intake *intake_new(struct logd *logd, struct intake_events events);

/* Copy valid CatalogChanges that are no part of a snapshot, if they have many streams or must wait
 * for such ones. Otherwise returns false: the intake is idle, and the caller applies them. */
bool intake_take(struct intake *self, struct span changes);
/* Do what is left, if anything. */
void intake_finish(struct intake *self);

bool intake_is_busy(const struct intake *self);
/* Is the stream one of those that wait for the rest of their change? */
bool intake_holds(const struct intake *self, uint64_t log_group);

#endif
