/* access: BUS_CATALOG_ACCESS: changes of users, their roles and tokens. frontd has checked
 * that the client may make them. */
#include "raftd/requests/handle.h"

#include "common/access/users.h"
#include "common/base/clock.h"
#include "common/wire/client.view.h"
#include "raftd/requests/level.h"
#include "raftd/base/raftd.h"

static const char KEY[] = "users"; /* changes of users wait for each other */

/* Does a restore bring what the levels below 5 would leave out? */
static bool restores_level_5(const Railgun__Access *request)
{
    bool has_current_rules =
        request->n_rules != 0 && request->has_earlier_rules && !request->earlier_rules;
    return request->op == RAILGUN__ACCESS__OP__ADD_USER &&
           (request->n_bindings + request->n_acls != 0 || has_current_rules);
}

/* Would the request be refused? Then do not write it to the log: older versions, which do not know
 * users, can read the log only while it contains no such request. */
static int access_try(struct raftd *self, const Railgun__Access *request, struct buf *problem)
{
    const struct users *users = catalog_users(raftd_catalog(self));
    uint64_t now_us = timesource_real_us(timesource_system());
    LOCAL_BUF(change);
    const char *feature = NULL; /* why the level before this one is not enough */
    uint32_t level = catalog_level(raftd_catalog(self));
    if (level < CLUSTER_LEVEL_FIVE && restores_level_5(request)) {
        level = CLUSTER_LEVEL_FIVE;
        feature = "a user that was saved at level 5";
    }
    for (;; level++) {
        const char *detail = NULL;
        int error = users_decide(users, request, now_us, level, &change, &detail);
        if (error == 0) {
            return feature != NULL ? level_need(self, level, feature, problem) : 0;
        }
        if (level >= CLUSTER_LEVEL_NEWEST) {
            buf_append_text(problem, detail);
            return error;
        }
        feature = detail;
    }
}

int handle_access(struct raftd *self, struct call *call)
{
    int error = 0;
    if (!raftd_is_pending(self, span_of(KEY))) {
        error = access_try(self, call->access, &call->detail);
    } else if (users_need_level_6(call->access)) {
        error = level_need(self, CLUSTER_LEVEL_QUEUES, USERS_OF_LEVEL_6, &call->detail);
    }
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
