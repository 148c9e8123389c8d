/* shared_status: see the header. Must never have two questions open. */
#include "frontd/http/api/shared_status.h"

#include "common/wire/bus.pb-c.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/client.view.h"

#include "frontd/base/upstream.h"
#include "frontd/catalog/to_raftd.h"

enum { FRESH_MS = 2000 };

struct shared_status *shared_status_new(struct frontd *frontd, struct owner *owner)
{
    struct shared_status *self = OWNER_NEW(owner, struct shared_status);
    owner_buf(owner, &self->answer);
    self->frontd = frontd;
    return self;
}

static void on_status(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct shared_status *self = ud;
    self->is_asking = false;
    buf_set(&self->answer, outcome == BUS_OK && reply->status == 0 ? reply->meta : span_of(""));
}

void shared_status_ask(struct shared_status *self)
{
    const struct frontd *frontd = self->frontd;
    uint64_t now_ms = loop_now_ms(frontd->loop);
    LOCAL_BUF(body);
    if (self->is_asking || now_ms < self->asked_ms + FRESH_MS) {
        return;
    }
    VIEW_WRITE(&body, cluster, WITH(op, RAILGUN__CLUSTER__OP__STATUS));
    struct bus_outgoing out = {.type = RAILGUN__BUS_TYPE__BUS_CATALOG_CLUSTER,
                               .meta = buf_span(&body)};
    self->asked_ms = now_ms;
    self->is_asking = true;
    if (bus_request(upstream_link(to_raftd_own(frontd->raftd)), &out,
                    frontd->settings->request_timeout_ms, on_status, self, NULL) != 0) {
        on_status(self, BUS_FAILED, NULL);
    }
}
