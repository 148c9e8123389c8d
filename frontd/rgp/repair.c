/* repair: passes the steps of `adminctl stream repair` that are for a logd to that of the node they
 * name (repair.proto). */
#include "frontd/rgp/handle.h"

#include "common/base/err.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/client.view.h"
#include "common/wire/repair.pb-c.h"
#include "common/wire/repair.view.h"

#include "frontd/stream/to_logd.h"

static void repair_done(struct request *request, enum bus_outcome outcome,
                        const struct bus_message *reply)
{
    session_pass_reply(request, outcome, reply, RAILGUN__FRAME__BODY_CLUSTER_OK, false);
}

bool repair_is_for_logd(struct span cluster)
{
    return cluster_view(cluster).op == RAILGUN__CLUSTER__OP__REPAIR_STREAM &&
           repair_view(cluster_view(cluster).repair).node != 0;
}

bool repair_only_asks(struct span cluster)
{
    /* raftd reads only the low 32 bits of the step */
    return cluster_view(cluster).op == RAILGUN__CLUSTER__OP__REPAIR_STREAM &&
           repair_view(cluster_view(cluster).repair).step != RAILGUN__REPAIR__STEP__CHOOSE;
}

int repair_ask_logd(struct session *self, const struct frame_view *view)
{
    struct frontd *frontd = self->frontd;
    struct span repair = cluster_view(view->body).repair;
    struct upstream *logd = verify_find_logd(frontd, repair_view(repair).node);
    struct request *request = NULL;
    if (!reach_node(to_logd_reach(frontd->logd), repair_view(repair).node)) {
        return ERR_AGAIN;
    }
    if (logd == NULL) {
        return session_refuse(self, view, ERR_NO_QUORUM, "its logd cannot be reached");
    }
    int result =
        upstream_has_room(logd) ? session_query(self, view, repair_done, &request) : ERR_AGAIN;
    if (result != 0) {
        return result == ERR_AGAIN ? ERR_AGAIN : 0;
    }
    struct bus_outgoing out = {.type = RAILGUN__BUS_TYPE__BUS_LOG_REPAIR, .meta = repair};
    upstream_ask(logd, request, &out, frontd->settings->request_timeout_ms);
    return 0;
}
