/* delete: BUS_CATALOG_DELETE. A deleted stream keeps its groups and data until its grace
 * period ends; then logd, which watches the catalogue, removes the data. */
#include "raftd/requests/handle.h"

#include "common/base/err.h"
#include "common/wire/client.view.h"
#include "raftd/base/raftd.h"

void handle_delete_reply(struct raftd *self, uint64_t ticket, const struct catalog_outcome *outcome)
{
    const struct uuid *id = &outcome->stream_id;
    LOCAL_BUF(meta);
    VIEW_WRITE(&meta, delete_ok, WITH(revision, catalog_revision(raftd_catalog(self))),
               .stream_id = uuid_is_nil(id) ? (struct span){0} : uuid_span(id),
               .undelete_until_us = outcome->due_us);
    raftd_reply(self, ticket, RAILGUN__BUS_TYPE__BUS_CATALOG_DELETE, buf_span(&meta));
}

/* Check the form. Returns 0 with what to delete, or an error with its reason. */
static int handle_delete_read(const Railgun__CatalogDelete *message, enum spec_kind *ret_kind,
                              const char **ret_namespace, const char **ret_problem)
{
    const Railgun__Delete *what = message->delete_;
    *ret_problem = NULL;
    if (what == NULL || !what->has_kind) {
        *ret_problem = "kind: missing";
    } else if (!ensure_kind(what->kind, ret_kind)) {
        *ret_problem = "kind: must be stream, group or exchange";
    } else if (ensure_name_problem(what->name) != NULL) {
        *ret_problem = "name: not a valid name";
    } else if (*ret_kind == SPEC_GROUP && ensure_name_problem(what->group) != NULL) {
        *ret_problem = "group: not a valid name";
    } else if (*ret_kind != SPEC_GROUP && what->group != NULL && what->group[0] != '\0') {
        *ret_problem = "group: for groups only";
    } else if (what->has_stream_id && what->stream_id.len != sizeof(struct uuid)) {
        *ret_problem = "stream_id: must have 16 bytes";
    }
    if (*ret_problem != NULL) {
        return ERR_BAD_REQUEST;
    }
    int error = ensure_namespace(message->namespace_, ret_namespace, ret_problem);
    if (error != 0) {
        *ret_problem = "namespace: not a valid name";
    }
    return error;
}

/* `key` is the key of the exchange, of the stream, or of the group's stream. */
static bool handle_delete_exists(const struct raftd *self, enum spec_kind kind,
                                 const Railgun__Delete *what, struct span key)
{
    const struct catalog *catalog = raftd_catalog(self);
    LOCAL_BUF(group_key);
    bool exists = false;
    switch (kind) {
    case SPEC_STREAM: /* with `now`, the command also finds and removes a deleted stream */
        exists = (what->has_now && what->now) || catalog_find_stream(catalog, key) != NULL;
        break;
    case SPEC_GROUP:
        catalog_group_key(&group_key, key, span_of(what->group));
        exists = catalog_find_group(catalog, buf_span(&group_key)) != NULL;
        break;
    case SPEC_EXCHANGE:
        exists = catalog_find_exchange(catalog, key) != NULL;
        break;
    }
    return exists;
}

int handle_delete(struct raftd *self, struct call *call)
{
    const Railgun__CatalogDelete *request = call->delete_;
    enum spec_kind kind = SPEC_STREAM;
    const char *namespace_ = NULL;
    const char *problem = NULL;
    int error = handle_delete_read(request, &kind, &namespace_, &problem);
    if (error != 0) {
        return call_refuse(call, error, problem);
    }
    LOCAL_BUF(key);
    catalog_stream_key(&key, span_of(namespace_), span_of(request->delete_->name));
    if (handle_delete_exists(self, kind, request->delete_, buf_span(&key)) ||
        raftd_is_pending(self, buf_span(&key))) {
        Railgun__CatalogDelete delete_ = RAILGUN__CATALOG_DELETE__INIT;
        delete_.namespace_ = (char *) (uintptr_t) namespace_; /* protobuf-c has no const */
        delete_.delete_ = request->delete_;
        delete_.has_grace = 1;
        delete_.grace = 1;
        delete_.has_group_id = request->has_group_id;
        delete_.group_id = request->group_id;
        delete_.has_deleted_us = request->has_deleted_us;
        delete_.deleted_us = request->deleted_us;
        Railgun__CatalogCommand command = RAILGUN__CATALOG_COMMAND__INIT;
        command.delete_ = &delete_;
        raftd_propose(self, &command, call->ticket, buf_span(&key));
        return 0;
    }
    bool is_streamless =
        kind == SPEC_GROUP && catalog_find_stream(raftd_catalog(self), buf_span(&key)) == NULL;
    return is_streamless ? catalog_missing(raftd_catalog(self), span_of(namespace_),
                                           span_of(request->delete_->name))
                         : ERR_NOT_FOUND;
}
