/* handle: how every request is answered. The sender may be gone: then nothing happens. */
#include "raftd/requests/handle.h"

#include "common/base/err.h"
#include "common/wire/catalog.view.h"
#include "common/wire/scan.h"
#include "raftd/base/level.h"
#include "raftd/cluster/joining.h"
#include "raftd/base/raftd.h"
#include "raftd/base/to_leader.h"

void handle_refuse(struct raftd *self, uint64_t ticket, int error, const char *detail)
{
    (void) bus_reply_error(raftd_bus(self), ticket, error, detail);
}

int call_refuse(struct call *self, int error, const char *reason)
{
    buf_append_text(&self->detail, reason);
    return error;
}

static void reply_revision(struct raftd *self, uint64_t ticket)
{
    LOCAL_BUF(meta);
    VIEW_WRITE(&meta, catalog_watch_ok, WITH(revision, catalog_revision(raftd_catalog(self))));
    raftd_reply(self, ticket, RAILGUN__BUS_TYPE__BUS_CATALOG_REVISION, buf_span(&meta));
}

static int handle_revision(struct raftd *self, struct call *call)
{
    leader_note_confirmed(raftd_leader(self), catalog_revision(raftd_catalog(self)));
    reply_revision(self, call->ticket);
    return 0;
}

static int handle_join(struct raftd *self, struct call *call)
{
    joining_ask(raftd_joining(self), call->message);
    return 0;
}

static const struct {
    handle_fn *handle;
    const ProtobufCMessageDescriptor *type; /* NULL: the handler takes the bytes */
    bool at_old_level;                      /* the leader need not wait for its raise to level 6 */
} requests[] = {
    [RAILGUN__BUS_TYPE__BUS_CATALOG_ENSURE] = {handle_ensure, &railgun__catalog_ensure__descriptor,
                                               false},
    [RAILGUN__BUS_TYPE__BUS_CATALOG_DELETE] = {handle_delete, &railgun__catalog_delete__descriptor,
                                               false},
    [RAILGUN__BUS_TYPE__BUS_CATALOG_UNDELETE] = {handle_undelete,
                                                 &railgun__catalog_undelete__descriptor, false},
    [RAILGUN__BUS_TYPE__BUS_CATALOG_LOCK] = {handle_lock, &railgun__catalog_lock__descriptor,
                                             false},
    [RAILGUN__BUS_TYPE__BUS_CATALOG_CLUSTER] = {handle_cluster, &railgun__cluster__descriptor,
                                                true},
    [RAILGUN__BUS_TYPE__BUS_CATALOG_ACCESS] = {handle_access, &railgun__access__descriptor, false},
    [RAILGUN__BUS_TYPE__BUS_CATALOG_REPLICAS] = {handle_replicas,
                                                 &railgun__catalog_replicas__descriptor, false},
    [RAILGUN__BUS_TYPE__BUS_CATALOG_ENSURE_ALL] = {handle_ensure_all, NULL, false},
    [RAILGUN__BUS_TYPE__BUS_CATALOG_REVISION] = {handle_revision, NULL, true},
    [RAILGUN__BUS_TYPE__BUS_CATALOG_ROSTER] = {handle_roster, NULL, false},
    [RAILGUN__BUS_TYPE__BUS_CATALOG_SIGN] = {handle_sign, NULL, true},
    [RAILGUN__BUS_TYPE__BUS_CATALOG_JOIN] = {handle_join, NULL, true},
};

void handle_request(struct raftd *self, const struct bus_message *message)
{
    struct call call = {.message = message, .ticket = message->ticket};
    size_t row = message->type;
    if (row >= sizeof(requests) / sizeof(requests[0]) || requests[row].handle == NULL) {
        handle_refuse(self, call.ticket, ERR_UNKNOWN_FRAME, NULL);
        return;
    }
    if (!requests[row].at_old_level && level_is_old(raftd_catalog(self))) {
        handle_refuse(self, call.ticket, ERR_OVERLOADED, "the cluster is being raised to level 6");
        return;
    }
    const ProtobufCMessageDescriptor *type = requests[row].type;
    int error = type != NULL ? scan_unpack(message->meta, type, NULL, &call.decoded) : 0;
    if (call.decoded != NULL) { /* a client's unknown fields must not get into the log */
        scan_drop_unknown(call.decoded);
    }
    error = error != 0 ? error : requests[row].handle(self, &call);
    if (error != 0) {
        handle_refuse(self, call.ticket, error,
                      call.detail.size != 0 ? buf_text(&call.detail) : NULL);
    }
    scan_free(&call.decoded);
    buf_release(&call.detail);
}

void handle_outcome(struct raftd *self, uint64_t ticket, const struct catalog_outcome *outcome)
{
    if (outcome->error != 0 && outcome->command != CATALOG_ENSURE &&
        outcome->command != CATALOG_CLUSTER) {
        handle_refuse(self, ticket, outcome->error, outcome->detail);
        return;
    }
    switch (outcome->command) {
    case CATALOG_BOOTSTRAP:
    case CATALOG_NOTHING:
    case CATALOG_REAP:
    case CATALOG_LOST:
        break; /* no requester waits for an answer */
    case CATALOG_ENSURE:
        handle_ensure_reply(self, ticket, &outcome->ensure);
        break;
    case CATALOG_STEPS:
        handle_ensure_all_reply(self, ticket, outcome);
        break;
    case CATALOG_CLUSTER:
        handle_cluster_reply(self, ticket, outcome);
        break;
    case CATALOG_DELETE:
        handle_delete_reply(self, ticket, outcome);
        break;
    case CATALOG_UNDELETE:
        handle_undelete_reply(self, ticket, outcome);
        break;
    case CATALOG_LOCK:
        handle_lock_reply(self, ticket, outcome);
        break;
    case CATALOG_MODE:
    case CATALOG_AMENDMENT:
        handle_mode_reply(self, ticket);
        break;
    case CATALOG_ROSTER:
        reply_revision(self, ticket);
        break;
    case CATALOG_ACCESS:
        handle_access_reply(self, ticket);
        break;
    case CATALOG_REPLICAS:
        raftd_reply(self, ticket, RAILGUN__BUS_TYPE__BUS_CATALOG_REPLICAS, (struct span){0});
        break;
    }
}
