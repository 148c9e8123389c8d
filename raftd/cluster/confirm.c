/* confirm: see the header. A round owns itself until its last request has ended. Must never name a
 * node whose logd has not confirmed the revision, for itself and its frontds. */
#include "raftd/cluster/confirm.h"

#include "common/base/bits.h"
#include "common/base/mem.h"
#include "common/daemon/freshness.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/fields.h"
#include "common/wire/log.view.h"
#include "common/wire/pb.h"
#include "raftd/base/raftd.h"
#include "raftd/base/to_leader.h"

enum {
    ONLY_HERE = 1, /* the subject of the leader's question */
    /* Whoever needs longer is not named. A node that lags still has time when frontd asks it. */
    WAIT_MS = FRESHNESS_GRACE_MS,
};

struct round {
    struct bus *bus;
    uint64_t ticket;
    uint32_t own;
    unsigned open;
    struct buf nodes; /* a LogSeen */
};

static void round_step(struct round *self)
{
    if (--self->open == 0) {
        bus_answer(self->bus, self->ticket, RAILGUN__BUS_TYPE__BUS_CATALOG_CONFIRM,
                   buf_span(&self->nodes));
        buf_release(&self->nodes);
        mem_free(self);
    }
}

static void on_logd(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct round *self = ud;
    if (outcome == BUS_OK && reply->status == 0 && !log_seen_ok_view(reply->meta).is_outdated &&
        !log_seen_ok_view(reply->meta).others_lag) {
        pb_append_varint(&self->nodes, LOG_SEEN__NODES, self->own);
    }
    round_step(self);
}

static void on_raftd(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct round *self = ud;
    if (outcome == BUS_OK && reply->status == 0) {
        buf_append(&self->nodes, reply->meta);
    }
    round_step(self);
}

bool confirm_answer(struct raftd *raftd, const struct bus_message *message)
{
    if (message->subject != ONLY_HERE && !raftd_leads(raftd)) {
        return false;
    }
    const struct bus_outgoing to_logd = {.type = RAILGUN__BUS_TYPE__BUS_LOG_SEEN,
                                         .meta = message->meta};
    const struct bus_outgoing to_raftd = {
        .type = message->type, .subject = ONLY_HERE, .meta = message->meta};
    struct round *self = MEM_NEW(struct round);
    struct bits asked = {0};
    *self = (struct round){
        .bus = raftd_bus(raftd), .ticket = message->ticket, .own = raftd_node(raftd), .open = 1};
    WALK_EACH (struct bus_link, link, bus_link_next, self->bus) {
        if (bus_link_node(link) == 0 && strcmp(bus_link_name(link), "logd-0") == 0) {
            self->open += bus_request(link, &to_logd, WAIT_MS, on_logd, self, NULL) == 0;
        } else if (message->subject != ONLY_HERE && link_is_other_raftd(link) &&
                   !bits_has(&asked, bus_link_node(link))) {
            bits_add(&asked, bus_link_node(link));
            self->open += bus_request(link, &to_raftd, WAIT_MS, on_raftd, self, NULL) == 0;
        }
    }
    bits_release(&asked);
    round_step(self);
    return true;
}
