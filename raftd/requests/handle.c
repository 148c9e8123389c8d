/* handle: how every request is answered. The sender may be gone: then nothing happens. */
#include "raftd/requests/handle.h"

#include "common/base/err.h"
#include "common/wire/catalog.view.h"
#include "common/wire/scan.h"
#include "common/wire/fields.h"
#include "raftd/base/changes.h"
#include "raftd/base/level.h"
#include "raftd/catalog/replies.h"
#include "raftd/cluster/joining.h"
#include "raftd/base/raftd.h"
#include "raftd/base/to_leader.h"

void handle_refuse(struct raftd *self, uint64_t ticket, int error, const char *detail)
{
    LOCAL_BUF(meta);
    struct result result = catalog_refusal(error, detail, &meta);
    (void) changes_answer(raftd_changes(self), ticket, &result); /* the sender may be gone */
}

int call_refuse(struct call *self, int error, const char *reason)
{
    buf_append_text(&self->detail, reason);
    return error;
}

static int handle_revision(struct raftd *self, struct call *call)
{
    LOCAL_BUF(meta);
    leader_note_confirmed(raftd_leader(self), catalog_revision(raftd_catalog(self)));
    VIEW_WRITE(&meta, catalog_watch_ok, WITH(revision, catalog_revision(raftd_catalog(self))));
    raftd_reply(self, call->ticket, RAILGUN__BUS_TYPE__BUS_CATALOG_REVISION, buf_span(&meta));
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
    [RAILGUN__BUS_TYPE__BUS_CATALOG_ERASE] = {handle_erase, &railgun__catalog_erase__descriptor,
                                              false},
    [RAILGUN__BUS_TYPE__BUS_CATALOG_ERASURES] = {handle_erasures, NULL, false},
    [RAILGUN__BUS_TYPE__BUS_CATALOG_ENSURE_ALL] = {handle_ensure_all, NULL, false},
    [RAILGUN__BUS_TYPE__BUS_CATALOG_REVISION] = {handle_revision, NULL, true},
    [RAILGUN__BUS_TYPE__BUS_CATALOG_ROSTER] = {handle_roster, NULL, false},
    [RAILGUN__BUS_TYPE__BUS_CATALOG_SIGN] = {handle_sign, NULL, true},
    [RAILGUN__BUS_TYPE__BUS_CATALOG_JOIN] = {handle_join, NULL, true},
};

/* Returns false if the request is answered already. */
static bool admit(struct raftd *self, struct call *call)
{
    const struct bus_message *message = call->message;
    struct change_request request = {.ticket = message->ticket,
                                     .deadline_ms = message->deadline_ms,
                                     .stamp = stamp_read(message->meta)};
    struct subjects subjects = {0};
    if (request.stamp.origin != 0 && catalog_level(raftd_catalog(self)) < CLUSTER_LEVEL_SEVEN) {
        handle_refuse(self, call->ticket, ERR_OVERLOADED, "the leader is not at level 7 yet");
        return false;
    }
    if (request.stamp.origin != 0) {
        subjects_find(&subjects, message);
    }
    request.keeps_result = subjects.keeps_result;
    request.subjects = buf_span(&subjects.changed);
    request.conditions = buf_span(&subjects.conditions);
    bool is_admitted = changes_admit(raftd_changes(self), &request);
    buf_release(&subjects.changed);
    buf_release(&subjects.conditions);
    /* A change that does not go through the log gets no check from its proposal. */
    int error =
        is_admitted && !request.keeps_result ? changes_check(raftd_changes(self), call->ticket) : 0;
    if (error != 0) {
        handle_refuse(self, call->ticket, error, NULL);
    }
    return is_admitted && error == 0;
}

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
    if (!admit(self, &call)) {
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

void handle_applied(struct raftd *self, uint64_t ticket, const struct catalog_outcome *outcome)
{
    LOCAL_SECRET(token);
    LOCAL_BUF(meta);
    struct result result =
        catalog_reply(raftd_catalog(self), outcome, CATALOG_SENT_DIFFS_MAX, &meta);
    if (joining_token(raftd_joining(self), ticket, &token) && result.status == 0) {
        pb_append_bytes(&meta, CLUSTER_OK__TOKEN, buf_span(&token));
        result.reply = buf_span(&meta);
    }
    if (catalog_lacks_room(outcome)) {
        (void) changes_answer(raftd_changes(self), ticket, &result); /* the sender may be gone */
    } else {
        changes_applied(raftd_changes(self), ticket, &result);
    }
}

void handle_unchanged(struct raftd *self, uint64_t ticket, struct catalog_outcome outcome)
{
    LOCAL_BUF(meta);
    outcome.is_unchanged = true;
    struct result result =
        catalog_reply(raftd_catalog(self), &outcome, CATALOG_SENT_DIFFS_MAX, &meta);
    (void) changes_answer(raftd_changes(self), ticket, &result); /* the sender may be gone */
}
