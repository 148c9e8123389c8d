/* access: BUS_CATALOG_ACCESS: changes of users, their roles and tokens. frontd has checked
 * that the client may make them. */
#include "raftd/requests/handle.h"

#include "common/access/users.h"
#include "common/base/clock.h"
#include "common/base/err.h"
#include "common/wire/scan.h"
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

void handle_access(struct raftd *self, const struct bus_message *message)
{
    Railgun__Access *change = NULL;
    LOCAL_BUF(problem);
    int error = SCAN_UNPACK(message->meta, railgun__access, &change);
    if (error == 0 && !raftd_is_pending(self, span_of(KEY))) {
        error = access_try(self, change, &problem);
    }
    if (error == 0) {
        Railgun__CatalogCommand command = RAILGUN__CATALOG_COMMAND__INIT;
        command.access = change;
        /* if raftd_propose fails, it has answered with the error */
        (void) raftd_propose(self, &command, message->ticket, span_of(KEY));
    } else {
        handle_refuse(self, message->ticket, error, problem.size != 0 ? buf_text(&problem) : NULL);
    }
    SCAN_FREE(&change);
}

void handle_access_reply(struct raftd *self, uint64_t ticket, const struct catalog_outcome *outcome)
{
    Railgun__AccessOk answer = RAILGUN__ACCESS_OK__INIT;
    if (outcome->error != 0) {
        handle_refuse(self, ticket, outcome->error, outcome->detail);
        return;
    }
    answer.has_revision = 1;
    answer.revision = catalog_revision(raftd_catalog(self));
    (void) handle_answer(self, ticket, RAILGUN__BUS_TYPE__BUS_CATALOG_ACCESS, 0, &answer.base);
}
