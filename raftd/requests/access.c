/* access: BUS_CATALOG_ACCESS: changes of users, their roles and tokens. frontd has checked
 * that the client may make them. */
#include "raftd/requests/handle.h"

#include "common/access/users.h"
#include "common/base/clock.h"
#include "common/wire/client.view.h"
#include "raftd/requests/level.h"
#include "raftd/base/raftd.h"

static const char KEY[] = "users"; /* changes of users wait for each other */

/* Would the request be refused? Then do not write it to the log: older versions, which do not know
 * users, can read the log only while it contains no such request. */
static int access_try(struct raftd *self, const Railgun__Access *request, struct buf *problem)
{
    const struct users *users = catalog_users(raftd_catalog(self));
    uint64_t now_us = timesource_real_us(timesource_system());
    LOCAL_BUF(change);
    const char *detail = NULL;
    uint32_t level = catalog_level(raftd_catalog(self));
    uint32_t next = level == CLUSTER_LEVEL_OLDEST ? CLUSTER_LEVEL_GROUPS : level;
    int error = users_decide(users, request, now_us, next, &change, &detail);
    if (error != 0) {
        buf_append_text(problem, detail);
    } else if (level != next &&
               users_decide(users, request, now_us, level, &change, &detail) != 0) {
        error = level_need(self, CLUSTER_LEVEL_GROUPS, detail, problem);
    }
    return error;
}

int handle_access(struct raftd *self, struct call *call)
{
    int error =
        raftd_is_pending(self, span_of(KEY)) ? 0 : access_try(self, call->access, &call->detail);
    if (error == 0) {
        raftd_propose(self, RAFTD_COMMAND(.access = call->access), call->ticket, span_of(KEY));
    }
    return error;
}

void handle_access_reply(struct raftd *self, uint64_t ticket)
{
    LOCAL_BUF(meta);
    VIEW_WRITE(&meta, access_ok, WITH(revision, catalog_revision(raftd_catalog(self))));
    raftd_reply(self, ticket, RAILGUN__BUS_TYPE__BUS_CATALOG_ACCESS, buf_span(&meta));
}
