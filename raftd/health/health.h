/* health: decides whether the cluster is ok, degraded or has no quorum, and why. Everything that
 * shows the state of the cluster shows this result. Reads no clock, and sends nothing. */
#ifndef RAFTD_HEALTH_HEALTH_H
#define RAFTD_HEALTH_HEALTH_H

#include "raftd/catalog/catalog.h"
#include "raftd/health/reports.h"

/* An election takes a moment. Until this time has passed, a missing leader only means degraded. */
enum { HEALTH_ELECTION_MS = 5000 };

struct health_input {
    const struct catalog *catalog;
    const struct reports *reports;
    uint64_t now_ms;
    uint64_t now_us;         /* by the wall clock */
    uint32_t refused_by;     /* a node that does not know the key of this one; 0: none */
    uint64_t authority_days; /* the age of the oldest certificate authority */
};

/* Since when leaders are missing, and commands are left half done. Zeroed: none was. */
struct health_memory {
    struct hash64 *since_ms; /* uint64_t by log group and what it waits for */
};
void health_memory_release(struct health_memory *self);

/* Append the fields of a Verdict (report.proto), except `valid_ms`, and update the memory. */
void health_decide(const struct health_input *input, struct health_memory *memory, struct buf *out);

/* Can the catalogue be changed from the node that has collected the reports? */
bool health_has_catalog_leader(const struct reports *reports);
/* Was that node removed from the cluster? */
bool health_is_removed(const struct health_input *input);

#endif
