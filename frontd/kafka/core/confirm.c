/* confirm: lets a call wait at the catalogue's read barrier (frontd/catalog/barrier.h). */
#include "frontd/kafka/core/private.h"

#include "frontd/kafka/core/brokers.h"

static void await_leader(struct kafka_call *call, uint64_t patience_ms, kafka_step_fn *next)
{
    struct open_call *self = open_call_of(call);
    call->is_catalog_confirmed = false;
    self->tells_doubt = true;
    self->wait = (struct barrier_wait){0};
    self->patience_ms = self->client->login == LOGIN_ASKED ? patience_ms : 0;
    kafka_then(call, next);
}

void kafka_confirm_catalog(struct kafka_call *call, kafka_step_fn *next)
{
    if (kafka_is_in_cluster(call->frontd)) {
        kafka_prepare_change(call, next);
        open_call_of(call)->tells_doubt = false; /* the caller chooses its own errors */
    } else {
        call->is_catalog_confirmed = true;
        kafka_then(call, next);
    }
}

void kafka_prepare_change(struct kafka_call *call, kafka_step_fn *next)
{
    await_leader(call, call->frontd->settings->request_timeout_ms, next);
}

void kafka_refresh_catalog(struct kafka_call *call, kafka_step_fn *next)
{
    await_leader(call, BARRIER_BRIEF_MS, next);
}

bool kafka_awaits_leader(struct open_call *self)
{
    if (self->patience_ms == 0) {
        return false;
    }
    enum barrier_state state =
        session_check_barrier(self->call.session, &self->wait, self->patience_ms);
    if (state == BARRIER_WAITS) {
        return true;
    }
    self->patience_ms = 0;
    self->call.is_catalog_confirmed = state == BARRIER_PASSED;
    self->call.is_catalog_in_doubt = state == BARRIER_FAILED && self->tells_doubt;
    return false;
}
