/* confirm: asks the catalogue's leader whether this node's copy is new enough. Unlike
 * to_raftd_is_fresh, it never takes silence for a yes. */
#include "frontd/kafka/core/private.h"

#include "common/daemon/freshness.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/catalog.view.h"

#include "frontd/base/upstream.h"
#include "frontd/catalog/to_raftd.h"
#include "frontd/kafka/core/brokers.h"

/* request->ud is the call, or NULL if that has ended. request->number is the leader's revision, or
 * 0 if it is not known. */
static void confirm_end(struct request *request)
{
    struct open_call *self = request->ud;
    if (self != NULL) {
        self->confirming = NULL;
        self->call.is_catalog_confirmed =
            request->number != 0 && request->number <= catalog_revision(request->frontd->catalog);
        kafka_then(&self->call, self->next);
    }
}

static void confirm_answered(struct request *request, enum bus_outcome outcome,
                             const struct bus_message *reply)
{
    if (outcome != BUS_OK || reply->status != 0 || request->ud == NULL) {
        confirm_end(request);
        return;
    }
    request->resume = confirm_end;
    to_raftd_when(request->frontd->raftd, request, catalog_watch_ok_view(reply->meta).revision);
}

static void confirm_ask(struct kafka_call *call)
{
    struct frontd *frontd = call->frontd;
    if (open_call_of(call)->client->login == LOGIN_ASKED &&
        upstream_link(to_raftd_upstream(frontd->raftd)) != NULL &&
        to_raftd_has_room(frontd->raftd)) {
        struct request *request = open_call_of(call)->confirming =
            frontd_request_new(frontd, confirm_answered);
        request->ud = open_call_of(call);
        to_raftd_ask(frontd->raftd, request, RAILGUN__BUS_TYPE__BUS_CATALOG_REVISION,
                     (struct span){0});
    }
}

void kafka_confirm_catalog(struct kafka_call *call, kafka_step_fn *next)
{
    call->is_catalog_confirmed = !kafka_is_in_cluster(call->frontd);
    kafka_then(call, next);
    if (!call->is_catalog_confirmed) {
        confirm_ask(call);
    }
}

void kafka_refresh_catalog(struct kafka_call *call, kafka_step_fn *next)
{
    kafka_then(call, next);
    if (!freshness_is_stuck(call->frontd->freshness)) {
        confirm_ask(call);
    }
}
