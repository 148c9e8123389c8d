/* authorities: BUS_CATALOG_SIGN, and the parts of BUS_CATALOG_CLUSTER about certificate
 * authorities. */
#include "raftd/requests/handle.h"

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "common/wire/stamp.h"
#include "raftd/cluster/authorities.h"
#include "raftd/cluster/membership.h"
#include "raftd/base/raftd.h"
#include "raftd/health/survey.h"

int handle_sign(struct raftd *self, struct call *call)
{
    LOCAL_BUF(meta);
    const char *host = membership_advertised(raftd_membership(self));
    int error = authorities_sign(raftd_authorities(self), call->message->meta, host, &meta);
    if (error == 0) {
        raftd_reply(self, call->ticket, RAILGUN__BUS_TYPE__BUS_CATALOG_SIGN, buf_span(&meta));
    }
    return error;
}

struct change {
    struct raftd *raftd;
    uint64_t ticket;
};

/* The round has begun after the change was sent, so a raftd that has answered has the change. */
static void on_reports(void *ud, const struct reports *reports)
{
    struct change *self = ud;
    LOCAL_BUF(meta);
    if (reports != NULL) {
        authorities_list(raftd_authorities(self->raftd), &meta);
        for (size_t i = 0; i < reports->count; i++) {
            if (!reports->nodes[i].is_up) {
                pb_append_varint(&meta, CLUSTER_OK__UNCONFIRMED, reports->nodes[i].node);
            }
        }
        handle_cluster_answer(self->raftd, self->ticket, buf_span(&meta));
    }
    mem_free(self);
}

static int confirm_change(struct raftd *self, const struct call *call)
{
    struct change *change = MEM_NEW(struct change);
    *change = (struct change){self, call->ticket};
    survey_ask(raftd_survey(self), on_reports, change);
    return 0;
}

/* The authorities are not in the log, so they themselves must show an earlier attempt's effect. */
int handle_add_authority(struct raftd *self, struct call *call)
{
    struct stamp stamp = stamp_read(call->message->meta);
    uint64_t age_ms =
        stamp.patience_ms - bus_deadline_left_ms(call->message->deadline_ms, stamp.patience_ms);
    bool is_done = stamp.again && authorities_has_new(raftd_authorities(self), age_ms);
    int error = is_done ? 0 : authorities_add(raftd_authorities(self));
    const char *reason = error == ERR_QUOTA ? "there are 8 authorities: retire some" : "";
    return error != 0 ? call_refuse(call, error, reason) : confirm_change(self, call);
}

int handle_retire_authority(struct raftd *self, struct call *call)
{
    struct span pin = span_or_empty(call->cluster->pin);
    bool is_done = stamp_read(call->message->meta).again &&
                   authorities_is_retired(raftd_authorities(self), pin);
    int error = is_done ? 0 : authorities_retire(raftd_authorities(self), pin);
    const char *reason = error == ERR_NOT_FOUND ? "no authority has this pin"
                         : error == ERR_BAD_REQUEST
                             ? "it is the last authority: add another one first"
                             : "";
    return error != 0 ? call_refuse(call, error, reason) : confirm_change(self, call);
}

int handle_authorities(struct raftd *self, struct call *call)
{
    LOCAL_BUF(meta);
    authorities_list(raftd_authorities(self), &meta);
    handle_cluster_answer(self, call->ticket, buf_span(&meta));
    return 0;
}
