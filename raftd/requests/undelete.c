/* undelete: BUS_CATALOG_UNDELETE. Restores a deleted stream in its grace period, if its name
 * is free. */
#include "raftd/requests/handle.h"

#include "common/base/err.h"
#include "common/wire/client.view.h"
#include "raftd/base/raftd.h"

void handle_undelete_reply(struct raftd *self, uint64_t ticket,
                           const struct catalog_outcome *outcome)
{
    LOCAL_BUF(meta);
    VIEW_WRITE(&meta, undelete_ok, .stream_id = uuid_span(&outcome->stream_id),
               WITH(revision, catalog_revision(raftd_catalog(self))));
    raftd_reply(self, ticket, RAILGUN__BUS_TYPE__BUS_CATALOG_UNDELETE, buf_span(&meta));
}

int handle_undelete(struct raftd *self, struct call *call)
{
    Railgun__Undelete *what = call->undelete->undelete;
    const char *namespace_ = NULL;
    const char *problem = NULL;
    if (what == NULL || ensure_name_problem(what->name) != NULL) {
        return call_refuse(call, ERR_BAD_REQUEST, "name: not a valid name");
    }
    if (what->has_stream_id && what->stream_id.len != sizeof(struct uuid)) {
        return call_refuse(call, ERR_BAD_REQUEST, "stream_id: must have 16 bytes");
    }
    if (ensure_namespace(call->undelete->namespace_, &namespace_, &problem) != 0) {
        return call_refuse(call, ERR_BAD_REQUEST, problem);
    }
    LOCAL_BUF(key);
    catalog_stream_key(&key, span_of(namespace_), span_of(what->name));
    Railgun__CatalogUndelete undelete = {MESSAGE(catalog_undelete),
                                         .namespace_ = borrowed(namespace_), .undelete = what};
    raftd_propose(self, RAFTD_COMMAND(.undelete = &undelete), call->ticket, buf_span(&key));
    return 0;
}
