/* lock: locks and unlocks fields of a stream's or group's specification. Safe to repeat after a
 * lost connection. */
#include <string.h>

#include "common/base/mem.h"

#include "client/admin/admin.h"
#include "client/base/to_wire.h"

static void locked_fill(const Railgun__LockOk *ok, struct rg_locked *ret_locked)
{
    ret_locked->count = ok->n_locked;
    ret_locked->paths = mem_new_array(ok->n_locked, sizeof(*ret_locked->paths));
    for (size_t i = 0; i < ok->n_locked; i++) {
        ret_locked->paths[i] = mem_strdup(ok->locked[i]);
    }
}

static int lock_change(struct rg_client *client, const char *stream, const char *group,
                       const char *const *paths, size_t count, bool unlock,
                       struct rg_locked *ret_locked)
{
    bool is_complete = stream != NULL && (count == 0 || paths != NULL);
    for (size_t i = 0; is_complete && i < count; i++) {
        is_complete = paths[i] != NULL;
    }
    int result = admin_check(client, "rg_lock", is_complete);
    if (result < 0) {
        return result;
    }
    Railgun__Kind kind = group != NULL ? RAILGUN__KIND__KIND_GROUP : RAILGUN__KIND__KIND_STREAM;
    Railgun__Lock request = {MESSAGE(lock),
                             WITH(scope, admin_scope(0)),
                             WITH(kind, kind),
                             .name = borrowed(stream),
                             .group = borrowed(group),
                             .n_paths = count,
                             UNLESS_0(unlock, unlock)};
    LOCAL_MESSAGE(Railgun__LockOk, ok);
    memcpy(&request.paths, &paths, sizeof(request.paths));
    result = ADMIN_ASK(client, LOCK, &request, &ok);
    if (result == 0 && ret_locked != NULL) {
        locked_fill(ok, ret_locked);
    }
    return result;
}

int rg_lock(struct rg_client *client, const char *stream, const char *group,
            const char *const *paths, size_t count, struct rg_locked *ret_locked)
{
    return lock_change(client, stream, group, paths, count, false, ret_locked);
}

int rg_unlock(struct rg_client *client, const char *stream, const char *group,
              const char *const *paths, size_t count, struct rg_locked *ret_locked)
{
    return lock_change(client, stream, group, paths, count, true, ret_locked);
}

void rg_locked_free(struct rg_locked *locked)
{
    if (locked == NULL) {
        return;
    }
    for (size_t i = 0; i < locked->count; i++) {
        mem_free(locked->paths[i]);
    }
    mem_free(locked->paths);
    *locked = (struct rg_locked){0};
}
