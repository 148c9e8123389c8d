/* probes: the health checks. An alarm is a full disk. raftd asks all nodes about that, so calls
 * share its answer. Must never say "ok" without one. */
#include "frontd/amqp/monitor/private.h"

#include "common/wire/client.view.h"
#include "common/wire/reason_kinds.h"

#include "frontd/http/api/health.h"
#include "frontd/http/api/shared_status.h"

enum { LOOK_MS = 10 };

struct probe {
    struct wheel_timer timer;
    bool is_local;
};

void *probes_new(struct frontd *frontd, struct owner *owner)
{
    return shared_status_new(frontd, owner);
}

/* `problem` is NULL if there is none. */
static void answer(struct web_call *call, const char *problem)
{
    if (problem != NULL) {
        caller_refuse(call, 503, "status", "failed", span_of(problem));
    } else {
        web_respond(call, 200, WEB_JSON, span_of("{\"status\":\"ok\"}"));
    }
}

void probe_ready(struct web_call *call)
{
    answer(call, api_health_problem(call->frontd));
}

static void look(struct wheel_timer *timer, void *ud)
{
    struct web_call *call = ud;
    const struct probe *self = call->ud;
    const struct shared_status *status = call->part;
    if (status->is_asking) {
        loop_timer_start(call->frontd->loop, timer, LOOK_MS);
        return;
    }
    struct cluster_ok_view cluster = cluster_ok_view(buf_span(&status->answer));
    const char *problem = cluster.has_health ? NULL : "raftd does not answer";
    VIEW_EACH (health_reason, reason, health_view(cluster.health).reasons) {
        if (span_is(reason.kind, reason_kinds[REASON_DISK_FULL].name) &&
            (!self->is_local || cluster.nodes.count <= 1 || reason.node == call->frontd->node)) {
            problem = "a disk is full";
        }
    }
    answer(call, problem);
}

static void on_answer(struct web_call *call, const struct gateway_answer *frame)
{
    struct probe *self = call->ud;
    if (frame->type == BODY(HELLO_OK)) {
        shared_status_ask(call->part);
        look(&self->timer, call);
    }
}

static void on_end(struct web_call *call)
{
    struct probe *self = call->ud;
    wheel_cancel(loop_wheel(call->frontd->loop), &self->timer);
}

static void begin(struct web_call *call, bool is_local)
{
    static const struct web_events events = {.on_answer = on_answer, .on_end = on_end};
    struct probe *self = web_use_state(call, &events, sizeof(*self));
    self->is_local = is_local;
    wheel_timer_init(&self->timer, look, call);
    caller_log_in(call);
}

void probe_alarms(struct web_call *call)
{
    begin(call, false);
}

void probe_local_alarms(struct web_call *call)
{
    begin(call, true);
}
