/* delete: BUS_CATALOG_DELETE. A deleted stream keeps its groups and data until its grace period
 * ends; then logd, which watches the catalogue, removes the data. Also undoes the deletion of a
 * stream. */
#include "raftd/requests/handle.h"

#include "common/base/err.h"
#include "raftd/base/raftd.h"
#include "raftd/store/catch_up.h"
#include "raftd/store/claim.h"

/* Check the form. Returns NULL with the kind of what to delete, or the reason for a refusal. */
static const char *handle_delete_problem(const Railgun__Delete *what, enum spec_kind *ret_kind)
{
    if (what == NULL || !what->has_kind) {
        return "kind: missing";
    }
    if (!ensure_kind(what->kind, ret_kind)) {
        return "kind: must be stream, group or exchange";
    }
    if (ensure_name_problem(what->name) != NULL) {
        return "name: not a valid name";
    }
    if (*ret_kind == SPEC_GROUP && ensure_name_problem(what->group) != NULL) {
        return "group: not a valid name";
    }
    if (*ret_kind != SPEC_GROUP && what->group != NULL && what->group[0] != '\0') {
        return "group: for groups only";
    }
    bool has_bad_id = what->has_stream_id && what->stream_id.len != sizeof(struct uuid);
    return has_bad_id ? "stream_id: must have 16 bytes" : NULL;
}

/* `key` is the key of the exchange, of the stream, or of the group's stream. */
static bool handle_delete_exists(const struct raftd *self, enum spec_kind kind,
                                 const Railgun__Delete *what, struct span key)
{
    const struct catalog *catalog = raftd_catalog(self);
    if (kind == SPEC_STREAM) { /* with `now`, the command also finds and removes a deleted stream */
        return what->now || catalog_find_stream(catalog, key) != NULL;
    }
    if (kind == SPEC_EXCHANGE) {
        return catalog_find_exchange(catalog, key) != NULL;
    }
    LOCAL_BUF(group_key);
    name_join(&group_key, key, span_of(what->group));
    return catalog_find_group(catalog, buf_span(&group_key)) != NULL;
}

int handle_delete(struct raftd *self, struct call *call)
{
    const Railgun__CatalogDelete *request = call->delete_;
    enum spec_kind kind = SPEC_STREAM;
    const char *namespace_ = NULL;
    const char *problem = handle_delete_problem(request->delete_, &kind);
    if (problem != NULL) {
        return call_refuse(call, ERR_BAD_REQUEST, problem);
    }
    if (ensure_namespace(request->namespace_, &namespace_, &problem) != 0) {
        return call_refuse(call, ERR_BAD_REQUEST, "namespace: not a valid name");
    }
    if (request->has_deleted_us && catch_up_is_due(claim_catch_up(raftd_claim(self)))) {
        return call_refuse(call, ERR_DIFFERS, "a lost change may have undeleted the stream");
    }
    bool has_condition = request->delete_->has_unchanged_since;
    LOCAL_BUF(key);
    name_join(&key, span_of(namespace_), span_of(request->delete_->name));
    if (has_condition || handle_delete_exists(self, kind, request->delete_, buf_span(&key)) ||
        raftd_is_pending(self, buf_span(&key))) {
        Railgun__CatalogDelete command = {MESSAGE(catalog_delete),
                                          .namespace_ = borrowed(namespace_),
                                          .delete_ = request->delete_,
                                          WITH(grace, true),
                                          .has_group_id = request->has_group_id,
                                          .group_id = request->group_id,
                                          .has_epochs_above = request->has_epochs_above,
                                          .epochs_above = request->epochs_above,
                                          .has_deleted_us = request->has_deleted_us,
                                          .deleted_us = request->deleted_us};
        raftd_propose(self, RAFTD_COMMAND(.delete_ = &command), call->ticket, buf_span(&key));
        return 0;
    }
    bool is_streamless =
        kind == SPEC_GROUP && catalog_find_stream(raftd_catalog(self), buf_span(&key)) == NULL;
    return is_streamless ? catalog_missing(raftd_catalog(self), span_of(namespace_),
                                           span_of(request->delete_->name))
                         : ERR_NOT_FOUND;
}

/* BUS_CATALOG_UNDELETE. Restores a deleted stream in its grace period, if its name is free. */
int handle_undelete(struct raftd *self, struct call *call)
{
    Railgun__Undelete *what = call->undelete->undelete;
    const char *namespace_ = NULL;
    const char *problem = NULL;
    if (what == NULL || ensure_name_problem(what->name) != NULL) {
        return call_refuse(call, ERR_BAD_REQUEST, "name: not a valid name");
    }
    if (what->new_name != NULL && ensure_name_problem(what->new_name) != NULL) {
        return call_refuse(call, ERR_BAD_REQUEST, "new_name: not a valid name");
    }
    if (what->has_stream_id && what->stream_id.len != sizeof(struct uuid)) {
        return call_refuse(call, ERR_BAD_REQUEST, "stream_id: must have 16 bytes");
    }
    if (ensure_namespace(call->undelete->namespace_, &namespace_, &problem) != 0) {
        return call_refuse(call, ERR_BAD_REQUEST, problem);
    }
    const struct catalog *newer = NULL;
    LOCAL_BUF(unread);
    if (catch_up_saved(claim_catch_up(raftd_claim(self)), &newer, &unread) == 0 && newer != NULL) {
        return call_refuse(call, ERR_READ_ONLY,
                           "the object store has a newer catalogue, which could delete the stream "
                           "again: first run `adminctl stream repair --all`");
    }
    LOCAL_BUF(key);
    name_join(&key, span_of(namespace_),
              span_of(what->new_name != NULL ? what->new_name : what->name));
    Railgun__CatalogUndelete command = {MESSAGE(catalog_undelete),
                                        .namespace_ = borrowed(namespace_), .undelete = what};
    raftd_propose(self, RAFTD_COMMAND(.undelete = &command), call->ticket, buf_span(&key));
    return 0;
}
