/* lock: BUS_CATALOG_LOCK. Without paths, it only returns the locked fields. */
#include "raftd/requests/handle.h"

#include "common/base/err.h"
#include "raftd/base/level.h"
#include "raftd/base/raftd.h"

/* Does the mask have a field that release 0.5.0 does not know? Its raftd would stop at such a lock.
 * Later fields have higher numbers. */
static bool has_field_of_level_seven(enum spec_kind kind, uint64_t mask)
{
    return mask >> (kind == SPEC_STREAM ? SPEC_STREAM_TRANSIENT : SPEC_GROUP_DLQ_READY_BELOW) > 1;
}

/* Check the form. Returns 0, or an error with its reason in `problem`. */
static int handle_lock_read(struct raftd *self, const Railgun__CatalogLock *request,
                            enum spec_kind *ret_kind, const char **ret_namespace,
                            struct buf *problem)
{
    const Railgun__Lock *what = request->lock;
    const char *reason = NULL;
    uint64_t mask;
    if (what == NULL || !what->has_kind || !ensure_kind(what->kind, ret_kind) ||
        *ret_kind == SPEC_EXCHANGE) {
        buf_append_text(problem, "kind: must be stream or group");
        return ERR_BAD_REQUEST;
    }
    if (ensure_name_problem(what->name) != NULL ||
        (*ret_kind == SPEC_GROUP && ensure_name_problem(what->group) != NULL)) {
        buf_append_text(problem, "name or group: not a valid name");
        return ERR_BAD_REQUEST;
    }
    int error = ensure_namespace(request->namespace_, ret_namespace, &reason);
    if (error != 0) {
        buf_printf(problem, "namespace: %s", reason);
        return error;
    }
    error = lock_read(*ret_kind, what->paths, what->n_paths, &mask, &reason);
    if (error != 0) {
        buf_printf(problem, "paths: unknown field \"%s\"", reason);
    } else if (has_field_of_level_seven(*ret_kind, mask)) {
        error = level_need_seven(raftd_catalog(self), "a lock of this field", problem);
    }
    return error;
}

/* Answer with the fields that are locked now, or with an error if the object does not exist. */
static void handle_lock_look(const struct raftd *self, const Railgun__Lock *what,
                             enum spec_kind kind, const char *namespace_, struct span key,
                             struct catalog_outcome *outcome)
{
    const struct catalog_stream *stream = catalog_find_stream(raftd_catalog(self), key);
    const struct catalog_group *group = NULL;
    outcome->kind = kind;
    if (kind == SPEC_GROUP) {
        LOCAL_BUF(group_key);
        name_join(&group_key, key, span_of(what->group));
        group = catalog_find_group(raftd_catalog(self), buf_span(&group_key));
    }
    if (stream == NULL) {
        outcome->error =
            catalog_missing(raftd_catalog(self), span_of(namespace_), span_of(what->name));
    } else if (kind == SPEC_GROUP && group == NULL) {
        outcome->error = ERR_NOT_FOUND;
    } else {
        outcome->locked = group != NULL ? group->locked : stream->locked;
    }
}

int handle_lock(struct raftd *self, struct call *call)
{
    Railgun__Lock *what = call->lock->lock;
    enum spec_kind kind = SPEC_STREAM;
    const char *namespace_ = NULL;
    int error = handle_lock_read(self, call->lock, &kind, &namespace_, &call->detail);
    if (error != 0) {
        return error;
    }
    LOCAL_BUF(key);
    struct catalog_outcome now = {.command = CATALOG_LOCK};
    name_join(&key, span_of(namespace_), span_of(what->name));
    handle_lock_look(self, what, kind, namespace_, buf_span(&key), &now);
    if ((now.error == 0 && what->n_paths > 0) || raftd_is_pending(self, buf_span(&key))) {
        Railgun__CatalogLock command = {MESSAGE(catalog_lock), .namespace_ = borrowed(namespace_),
                                        .lock = what};
        raftd_propose(self, RAFTD_COMMAND(.lock = &command), call->ticket, buf_span(&key));
    } else {
        handle_unchanged(self, call->ticket, now);
    }
    return 0;
}
