/* settle: reports on messages that are held under a lease. The stream's leader keeps the leases, so
 * any frontd can pass a report on. */
#include "frontd/rgp/handle.h"

#include "common/base/err.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/log.view.h"
#include "common/wire/scan.h"

#include "frontd/catalog/to_raftd.h"

enum { SETTLE_BYTES_MAX = 48 << 10 }; /* 1,000 receipts and a reason fit */

static const struct pass SETTLE = {.type = RAILGUN__BUS_TYPE__BUS_LOG_SETTLE,
                                   .answer = RAILGUN__FRAME__BODY_SETTLE_OK};

int handle_settle(struct session *self, const struct frame_view *view, struct payload *owner)
{
    const struct catalog_stream *stream = NULL;
    const struct catalog_group *group = NULL;
    struct settle_view settle = settle_view(view->body);
    (void) owner;
    if (view->body.size > SETTLE_BYTES_MAX) {
        return session_refuse(self, view, ERR_TOO_LARGE, "too many receipts, or a long reason");
    }
    int result = scan_check(view->body, &railgun__settle__descriptor, NULL);
    if (result != 0) {
        return result;
    }
    uint64_t mark = self->catalog_mark;
    result =
        session_find_stream(self, view, settle.stream, (struct span){0}, ERR_NOT_FOUND, &stream);
    if (result == 0 && catalog_find_group(self->frontd->catalog, stream, settle.group) == NULL) {
        /* A fetch at another frontd may have created the group a moment ago. */
        self->catalog_mark = mark;
        if (!to_raftd_is_fresh(self->frontd->raftd, &self->catalog_mark)) {
            return ERR_AGAIN;
        }
    }
    if (result == 0) {
        result = session_find_group(self, view, stream, settle.group, &group);
    }
    if (result != 0) {
        return result;
    }
    LOCAL_BUF(meta);
    VIEW_WRITE(&meta, log_settle, WITH(group_id, group->group_id), WITH(settle, view->body));
    return pass_to_leader(self, view, &SETTLE, stream, buf_span(&meta));
}
