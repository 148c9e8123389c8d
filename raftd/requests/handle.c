/* handle: how every request is answered. The sender may be gone: then nothing happens. */
#include "raftd/requests/handle.h"

#include "common/base/err.h"
#include "common/wire/scan.h"
#include "raftd/cluster/joining.h"
#include "raftd/base/raftd.h"

void handle_refuse(struct raftd *self, uint64_t ticket, int error, const char *detail)
{
    (void) bus_reply_error(raftd_bus(self), ticket, error, detail);
}

bool handle_answer(struct raftd *self, uint64_t ticket, Railgun__BusType type, int status,
                   const ProtobufCMessage *message)
{
    LOCAL_BUF(meta);
    scan_pack(&meta, message);
    struct bus_outgoing out = {.type = (uint16_t) type, .status = status, .meta = buf_span(&meta)};
    return bus_reply(raftd_bus(self), ticket, &out) == 0;
}

void handle_request(struct raftd *self, const struct bus_message *message)
{
    switch ((int) message->type) {
    case RAILGUN__BUS_TYPE__BUS_CATALOG_ENSURE:
        handle_ensure(self, message);
        break;
    case RAILGUN__BUS_TYPE__BUS_CATALOG_DELETE:
        handle_delete(self, message);
        break;
    case RAILGUN__BUS_TYPE__BUS_CATALOG_UNDELETE:
        handle_undelete(self, message);
        break;
    case RAILGUN__BUS_TYPE__BUS_CATALOG_LOCK:
        handle_lock(self, message);
        break;
    case RAILGUN__BUS_TYPE__BUS_CATALOG_REGISTER:
        handle_register(self, message);
        break;
    case RAILGUN__BUS_TYPE__BUS_CATALOG_CLUSTER:
        handle_cluster(self, message);
        break;
    case RAILGUN__BUS_TYPE__BUS_CATALOG_REVISION:
        handle_revision(self, message->ticket);
        break;
    case RAILGUN__BUS_TYPE__BUS_CATALOG_ROSTER:
        handle_roster(self, message);
        break;
    case RAILGUN__BUS_TYPE__BUS_CATALOG_SIGN:
        (void) handle_sign(self, message); /* as the leader, this node always answers */
        break;
    case RAILGUN__BUS_TYPE__BUS_CATALOG_JOIN:
        joining_ask(raftd_joining(self), message);
        break;
    case RAILGUN__BUS_TYPE__BUS_CATALOG_ACCESS:
        handle_access(self, message);
        break;
    case RAILGUN__BUS_TYPE__BUS_CATALOG_REPLICAS:
        handle_replicas(self, message);
        break;
    default:
        /* the sender may be gone */
        (void) bus_reply_error(raftd_bus(self), message->ticket, ERR_UNKNOWN_FRAME, NULL);
        break;
    }
}
