/* level: see the header. Must never raise the level while a daemon of an older release may run:
 * that daemon would be shut out. */
#include "raftd/requests/level.h"

#include <inttypes.h>

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/run/log.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "raftd/requests/handle.h"
#include "raftd/base/raftd.h"
#include "raftd/health/survey.h"

_Static_assert((int) BUS_LEVEL == (int) CLUSTER_LEVEL_NEWEST, "HELLO names the newest level");

static const char RESTART[] = ". Install version " RAILGUN_VERSION " there, and restart it";

void level_enforce(struct raftd *raftd, struct catalog_log *log)
{
    uint32_t level = catalog_level(raftd_catalog(raftd));
    if (level == CLUSTER_LEVEL_OLDEST) {
        return;
    }
    bus_require_level(raftd_bus(raftd), level);
    int error = catalog_log_raise_version(log, cluster_journal_version(level));
    if (error != 0) {
        log_warn("the journal cannot get the version of this level",
                 "level=%" PRIu32 " error=%s action=\"its next file gets it\"", level,
                 err_name(error));
    }
}

/* Fill in a command that raises the level. With level 0, it ends the hold. */
static void command_init(uint32_t level, Railgun__CatalogModeChange *change,
                         Railgun__CatalogCommand *command)
{
    railgun__catalog_mode_change__init(change);
    railgun__catalog_command__init(command);
    change->has_resume = level == 0;
    change->resume = level == 0;
    change->has_level = level != 0;
    change->level = level;
    command->mode = change;
}

int level_need(struct raftd *raftd, uint32_t level, const char *feature, struct buf *detail)
{
    const struct cluster_table *nodes = catalog_nodes(raftd_catalog(raftd));
    const struct bus_link *link;
    Railgun__CatalogModeChange change;
    Railgun__CatalogCommand command;
    if (catalog_level(raftd_catalog(raftd)) >= level) {
        return 0;
    }
    if (nodes != NULL && nodes->node_count > 1) {
        buf_printf(detail,
                   "%s needs level %" PRIu32 ". When all nodes have version " RAILGUN_VERSION
                   ", run `adminctl cluster upgrade`",
                   feature, level);
        return ERR_UNSUPPORTED;
    }
    for (size_t at = 0; (link = bus_link_next(raftd_bus(raftd), &at)) != NULL;) {
        if (bus_link_level(link) < level) {
            buf_printf(detail, "%s needs level %" PRIu32 ", but %s has version %s%s", feature,
                       level, bus_link_name(link), bus_link_version(link), RESTART);
            return ERR_UNSUPPORTED;
        }
    }
    log_info("the level is raised", "level=%" PRIu32 " for=\"%s\"", level, feature);
    command_init(level, &change, &command);
    return raftd_propose_own(raftd, &command) == 0 ? 0 : ERR_OVERLOADED;
}

/* --- commands of the operator --- */

static void answer(struct raftd *raftd, uint64_t ticket, bool is_unchanged)
{
    LOCAL_BUF(meta);
    VIEW_WRITE(&meta, cluster_ok, WITH(level, catalog_level(raftd_catalog(raftd))),
               WITH(unchanged, is_unchanged),
               WITH(revision, catalog_revision(raftd_catalog(raftd))));
    cluster_settings_write(&catalog_mode(raftd_catalog(raftd))->settings, CLUSTER_OK__SETTINGS,
                           &meta);
    handle_cluster_answer(raftd, ticket, buf_span(&meta));
}

void level_reply(struct raftd *raftd, uint64_t ticket)
{
    answer(raftd, ticket, false);
}

static void propose(struct raftd *raftd, bool resumes, uint64_t ticket)
{
    Railgun__CatalogModeChange change;
    Railgun__CatalogCommand command;
    command_init(resumes ? 0 : CLUSTER_LEVEL_NEWEST, &change, &command);
    /* if this fails, it has answered with the error */
    (void) raftd_propose(raftd, &command, ticket, span_of("cluster"));
}

/* Is this node up, and does each of its running daemons support the newest level? */
static int check_node(const struct report *report, struct buf *detail)
{
    struct span rest = buf_span(&report->message);
    struct daemon_report daemon;
    if (!report->is_up) {
        buf_printf(detail, "node %" PRIu32 " is down. Start it, or remove it", report->node);
        return ERR_NO_QUORUM;
    }
    if (rest.size == 0) {
        buf_printf(detail, "node %" PRIu32 " has an older version%s", report->node, RESTART);
        return ERR_UNSUPPORTED;
    }
    while (report_next_daemon(&rest, &daemon)) {
        bool is_down = span_is(daemon.state, "down");
        if (is_down ? span_is(daemon.name, "logd-0") : !daemon_report_answers(&daemon)) {
            buf_printf(detail, "%.*s of node %" PRIu32 " does not answer. Start it again",
                       (int) daemon.name.size, daemon.name.data, report->node);
            return ERR_NO_QUORUM;
        }
        if (!is_down && daemon.level < CLUSTER_LEVEL_NEWEST) {
            buf_printf(detail, "%.*s of node %" PRIu32 " has an older version%s",
                       (int) daemon.name.size, daemon.name.data, report->node, RESTART);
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
        propose(upgrade->raftd, false, upgrade->ticket);
    }
    mem_free(upgrade);
}

void level_handle(struct raftd *raftd, const Railgun__Cluster *request, uint64_t ticket)
{
    const struct catalog *catalog = raftd_catalog(raftd);
    bool resumes = request->op == RAILGUN__CLUSTER__OP__RESUME;
    if (resumes ? !catalog_is_on_hold(catalog) : catalog_level(catalog) == CLUSTER_LEVEL_NEWEST) {
        answer(raftd, ticket, true);
    } else if (resumes) {
        propose(raftd, true, ticket);
    } else {
        struct upgrade *upgrade = MEM_NEW(struct upgrade);
        *upgrade = (struct upgrade){raftd, ticket};
        survey_ask(raftd_survey(raftd), on_reports, upgrade);
    }
}
