/* undelete: BUS_CATALOG_UNDELETE. Restores a deleted stream in its grace period, if its name
 * is free. */
#include "raftd/requests/handle.h"

#include "common/base/err.h"
#include "common/wire/scan.h"
#include "raftd/base/raftd.h"

void handle_undelete_reply(struct raftd *self, uint64_t ticket,
                           const struct catalog_outcome *outcome)
{
    if (outcome->error != 0) {
        handle_refuse(self, ticket, outcome->error, outcome->detail);
        return;
    }
    struct uuid id = outcome->stream_id;
    Railgun__UndeleteOk ok = RAILGUN__UNDELETE_OK__INIT;
    ok.has_stream_id = 1;
    ok.stream_id = (ProtobufCBinaryData){sizeof(id.bytes), id.bytes};
    ok.has_revision = 1;
    ok.revision = catalog_revision(raftd_catalog(self));
    (void) handle_answer(self, ticket, RAILGUN__BUS_TYPE__BUS_CATALOG_UNDELETE, 0, &ok.base);
}

static int handle_undelete_read(const Railgun__CatalogUndelete *request, const char **ret_namespace,
                                const char **ret_problem)
{
    const Railgun__Undelete *what = request->undelete;
    if (what == NULL || ensure_name_problem(what->name) != NULL) {
        *ret_problem = "name: not a valid name";
        return ERR_BAD_REQUEST;
    }
    if (what->has_stream_id && what->stream_id.len != sizeof(struct uuid)) {
        *ret_problem = "stream_id: must have 16 bytes";
        return ERR_BAD_REQUEST;
    }
    return ensure_namespace(request->namespace_, ret_namespace, ret_problem);
}

void handle_undelete(struct raftd *self, const struct bus_message *message)
{
    LOCAL_MESSAGE(Railgun__CatalogUndelete, request);
    const char *namespace_ = NULL;
    const char *problem = NULL;
    int error = SCAN_UNPACK(message->meta, railgun__catalog_undelete, &request);
    if (error == 0) {
        error = handle_undelete_read(request, &namespace_, &problem);
    }
    if (error != 0) {
        handle_refuse(self, message->ticket, error, problem);
        return;
    }
    LOCAL_BUF(key);
    catalog_stream_key(&key, span_of(namespace_), span_of(request->undelete->name));
    Railgun__CatalogUndelete undelete = RAILGUN__CATALOG_UNDELETE__INIT;
    undelete.namespace_ = (char *) (uintptr_t) namespace_; /* protobuf-c has no const */
    undelete.undelete = request->undelete;
    Railgun__CatalogCommand command = RAILGUN__CATALOG_COMMAND__INIT;
    command.undelete = &undelete;
    raftd_propose(self, &command, message->ticket, buf_span(&key));
}
