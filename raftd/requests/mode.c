/* mode: the operations of BUS_CATALOG_CLUSTER that change the cluster's mode (common/wire/mode.h):
 * `cluster upgrade`, and the beginning and end of a hold. Must never raise the level to 7 while a
 * daemon of an older release may run, because that daemon would be shut out. */
#include "raftd/requests/handle.h"

#include <inttypes.h>

#include "common/base/clock.h"
#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/wire/report.view.h"
#include "raftd/base/holds.h"
#include "raftd/base/level.h"
#include "raftd/base/raftd.h"
#include "raftd/health/survey.h"

/* Is this node up, and does each of its running daemons support the newest level? */
static int check_node(const struct report *report, struct buf *detail)
{
    if (!report->is_up) {
        buf_printf(detail, "node %" PRIu32 " is down. Start it, or remove it", report->node);
        return ERR_NO_QUORUM;
    }
    struct daemon_report_view daemon;
    for (struct view_list rest = report_daemons(report); report_next_daemon(&rest, &daemon);) {
        bool is_down = span_is(daemon.state, "down");
        if (is_down ? span_is(daemon.daemon, "logd-0") : !daemon_report_answers(&daemon)) {
            buf_printf(detail, "%.*s of node %" PRIu32 " does not answer. Start it again",
                       (int) daemon.daemon.size, daemon.daemon.data, report->node);
            return ERR_NO_QUORUM;
        }
        if (!is_down && daemon.level < CLUSTER_LEVEL_NEWEST) {
            buf_printf(detail,
                       "%.*s of node %" PRIu32
                       " has an older version. Install version " RAILGUN_VERSION
                       " there, and restart it",
                       (int) daemon.daemon.size, daemon.daemon.data, report->node);
            return ERR_UNSUPPORTED;
        }
    }
    return 0;
}

/* A request that waits for the reports of the nodes. */
struct upgrade {
    struct raftd *raftd;
    uint64_t ticket;
};

static void on_reports(void *ud, const struct reports *reports)
{
    struct upgrade *upgrade = ud;
    LOCAL_BUF(detail);
    int error = 0;
    for (size_t i = 0; reports != NULL && error == 0 && i < reports->count; i++) {
        error = check_node(&reports->nodes[i], &detail);
    }
    if (error != 0) {
        handle_refuse(upgrade->raftd, upgrade->ticket, error, buf_text(&detail));
    } else if (reports != NULL) {
        Railgun__CatalogModeChange change = {MESSAGE(catalog_mode_change),
                                             WITH(level, CLUSTER_LEVEL_NEWEST)};
        raftd_propose(upgrade->raftd, RAFTD_COMMAND(.mode = &change), upgrade->ticket,
                      span_of("cluster"));
    }
    mem_free(upgrade);
}

int handle_upgrade(struct raftd *self, struct call *call)
{
    if (catalog_level(raftd_catalog(self)) == CLUSTER_LEVEL_NEWEST) {
        handle_unchanged(self, call->ticket, (struct catalog_outcome){.command = CATALOG_MODE});
    } else {
        struct upgrade *upgrade = MEM_NEW(struct upgrade);
        *upgrade = (struct upgrade){self, call->ticket};
        survey_ask(raftd_survey(self), on_reports, upgrade);
    }
    return 0;
}

int handle_hold(struct raftd *self, struct call *call)
{
    Railgun__CatalogModeChange change = holds_change(HOLD_RESTORE);
    int error = level_need_seven(raftd_catalog(self), "a restore", &call->detail);
    if (error == 0) { /* if raftd_propose fails, it has answered with the error */
        (void) raftd_propose(self, RAFTD_COMMAND(.mode = &change), call->ticket,
                             span_of("cluster"));
    }
    return error;
}

int handle_mirror_report(struct raftd *self, struct call *call)
{
    Railgun__CatalogModeChange change = {MESSAGE(catalog_mode_change),
                                         WITH(mirrored_us, clock_real_us()),
                                         WITH(mirror_users, call->cluster->mirror_users)};
    if (catalog_level(raftd_catalog(self)) < CLUSTER_LEVEL_SEVEN) {
        return ERR_UNSUPPORTED;
    }
    raftd_propose(self, RAFTD_COMMAND(.mode = &change), call->ticket, span_of("cluster"));
    return 0;
}

int handle_resume(struct raftd *self, struct call *call)
{
    const struct cluster_mode *mode = catalog_mode(raftd_catalog(self));
    uint32_t strongest = call->cluster->hold;
    Railgun__CatalogModeChange change = {MESSAGE(catalog_mode_change), WITH(resume, true),
                                         .has_hold = strongest != HOLD_RECOVERY, .hold = strongest};
    if (mode->is_on_hold && mode->hold_cause >= strongest) {
        raftd_propose(self, RAFTD_COMMAND(.mode = &change), call->ticket, span_of("cluster"));
    } else {
        handle_unchanged(self, call->ticket, (struct catalog_outcome){.command = CATALOG_MODE});
    }
    return 0;
}
