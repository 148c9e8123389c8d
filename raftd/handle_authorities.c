/* handle_authorities: BUS_CATALOG_SIGN, and the parts of BUS_CATALOG_CLUSTER about certificate
 * authorities. */
#include "raftd/handle.h"

#include "common/base/err.h"
#include "common/wire/client.pb-c.h"
#include "raftd/cluster/authorities.h"
#include "raftd/membership.h"
#include "raftd/raftd.h"

static void answer(struct raftd *self, uint64_t ticket, uint16_t type, struct buf *meta)
{
    struct bus_outgoing out = {.type = type, .meta = buf_span(meta)};
    (void) bus_reply(raftd_bus(self), ticket, &out); /* the sender may be gone */
    buf_release(meta);
}

bool handle_sign(struct raftd *self, const struct bus_message *message)
{
    struct buf meta = {0};
    if (!raftd_leads(self) && !authorities_exist(raftd_authorities(self))) {
        return false;
    }
    const char *host = membership_advertised(raftd_membership(self));
    int error = authorities_sign(raftd_authorities(self), message->meta, host, &meta);
    if (error != 0) {
        buf_release(&meta);
        handle_refuse(self, message->ticket, error, NULL);
        return true;
    }
    answer(self, message->ticket, message->type, &meta);
    return true;
}

void handle_authorities(struct raftd *self, const struct bus_message *message,
                        const Railgun__Cluster *request)
{
    struct authorities *authorities = raftd_authorities(self);
    struct buf meta = {0};
    const char *detail = NULL;
    int error = 0;
    if (request->op == RAILGUN__CLUSTER__OP__ADD_AUTHORITY) {
        error = authorities_add(authorities);
        detail = error == ERR_QUOTA ? "there are 8 authorities: retire some" : NULL;
    } else if (request->op == RAILGUN__CLUSTER__OP__RETIRE_AUTHORITY) {
        error = authorities_retire(authorities, span_of(request->pin != NULL ? request->pin : ""));
        detail = error == ERR_NOT_FOUND     ? "no authority has this pin"
                 : error == ERR_BAD_REQUEST ? "it is the last authority: add another one first"
                                            : NULL;
    }
    if (error != 0) {
        handle_refuse(self, message->ticket, error, detail);
        return;
    }
    authorities_list(authorities, &meta);
    answer(self, message->ticket, message->type, &meta);
}
