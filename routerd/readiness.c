/* readiness: decides when the tables are complete. After a start, or after this process was
 * suspended, they are complete when each running frontd has sent all its subscriptions. Frontds
 * that are silent for longer than their lease are not waited for. */
#include <inttypes.h>
#include <stdio.h>

#include "common/wire/route_lease.h"

#include "routerd/router_private.h"

enum { NOBODY = TABLE_FRONTDS_MAX, NOT_TOLD };

static bool readiness_wants(const struct router *self, const struct frontd *frontd)
{
    return (frontd->is_live || frontd->is_up) && !frontd->is_synced &&
           frontd_is_waited_for(self, frontd);
}

/* Assume that frontds of other nodes have ended if they have not connected by now. What they
 * registered before is dead. */
static void readiness_expect_no_more(struct router *self)
{
    for (unsigned i = 0; i < self->frontd_count; i++) {
        if (router_is_remote(self, &self->frontds[i])) {
            router_frontd_live(self, i, false);
        }
    }
}

void readiness_check(struct router *self)
{
    if (self->is_ready || !self->is_started) {
        return;
    }
    unsigned wanted = 0;
    while (wanted < self->frontd_count && !readiness_wants(self, &self->frontds[wanted])) {
        wanted++;
    }
    if (wanted < self->frontd_count) {
        if (self->waiting_for != wanted) {
            char reason[64];
            uint32_t name = numbers_name(&self->numbers, wanted);
            int size =
                snprintf(reason, sizeof(reason), "waiting for frontd-%u", name_instance(name));
            if (name_node(name) != 0) {
                (void) snprintf(reason + size, sizeof(reason) - (size_t) size, " of node %" PRIu32,
                                name_node(name));
            }
            self->out.on_ready(self->out.ud, reason);
        }
        self->waiting_for = wanted;
        return;
    }
    readiness_expect_no_more(self);
    self->is_ready = true;
    self->waiting_for = NOBODY;
    self->changes.is_wanted = true;
    self->out.on_ready(self->out.ud, NULL);
}

void readiness_pause(struct router *self, uint64_t stood_still_ms)
{
    bool has_sessions = false;
    for (unsigned i = 0; i < self->frontd_count; i++) {
        struct frontd *frontd = &self->frontds[i];
        frontd->quiet_ms = self->now_ms; /* we read nothing while suspended: count from now */
        if (frontd->is_up) {
            has_sessions = true;
            frontd->is_synced = false;
            frontd_close(self, frontd, "this process was suspended");
        }
    }
    log_warn("this process was suspended", "ms=%" PRIu64 " action=\"%s\"", stood_still_ms,
             has_sessions ? "the tables are rebuilt" : "none: there is no session");
    self->counts.resets++;
    if (self->is_started) {
        self->is_ready = false;
        self->waiting_for = NOT_TOLD;
    }
}

void readiness_check_leases(struct router *self)
{
    for (unsigned i = 0; i < self->frontd_count; i++) {
        struct frontd *frontd = &self->frontds[i];
        if (!frontd_is_owing(frontd) || frontd_is_waited_for(self, frontd)) {
            continue;
        }
        if (!frontd->is_given_up) {
            frontd->is_given_up = true;
            self->counts.given_up++;
            uint32_t name = numbers_name(&self->numbers, i);
            log_warn("a frontd is silent",
                     "frontd=%u node=%" PRIu32 " for_ms=%u action=\"not waiting for it\"",
                     name_instance(name), name_node(name), (unsigned) ROUTE_LEASE_MS);
        }
    }
}
