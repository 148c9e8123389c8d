/* health: see the header. Everybody may ask, so it must never cause work for another daemon. */
#include "frontd/http/api/health.h"

#include "common/base/err.h"
#include "common/daemon/freshness.h"

#include "frontd/session/auth.h"
#include "frontd/session/away.h"
#include "frontd/stream/to_logd.h"

WEB_FILE(health_openapi, "frontd/http/api/health.json");

const char *api_health_problem(const struct frontd *frontd)
{
    static const struct session remote;
    if (frontd->is_draining || !frontd->is_ready) {
        return frontd->is_draining ? "this node is stopping" : "this node is starting";
    }
    if (to_logd_is_cut_off(frontd->logd)) {
        return "this node does not reach most nodes";
    }
    if (!to_logd_is_linked(frontd->logd)) {
        return "logd is not reachable";
    }
    if (freshness_is_stuck(frontd->freshness)) {
        return "this node's catalogue is outdated";
    }
    const char *refusal = away_refusal(frontd->away, &remote);
    return refusal == NULL && auth_is_unconfirmed(frontd) ? AUTH_UNCONFIRMED : refusal;
}

static void answer(struct web_call *call)
{
    const char *problem = api_health_problem(call->frontd);
    if (problem != NULL) {
        web_fail_as(call, 503, ERR_NO_QUORUM, problem);
    } else {
        web_respond(call, 200, WEB_JSON, span_of("{\"state\":\"ready\"}\n"));
    }
}

static const struct web_route routes[] = {
    {"GET", "/v1/health", answer, NULL, WEB_PUBLIC},
    {"OPTIONS", "/v1/health", answer, NULL, WEB_PUBLIC}, /* the default method of HAProxy */
    {0},
};

const struct web_part api_health = {.routes = routes, .openapi = health_openapi};
