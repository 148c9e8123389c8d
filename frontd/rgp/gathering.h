/* gathering: builds one answer from the answers of several daemons. Each part is a request of its
 * own; its answer becomes one field, or nothing. The client is answered when all parts are over. */
#ifndef FRONTD_RGP_GATHERING_H
#define FRONTD_RGP_GATHERING_H

#include "common/base/buf.h"

#include "frontd/session/session.h"

struct gathering {
    struct request *asker; /* the client's request, held until the answer; `keep` is free for use */
    unsigned open;         /* how many calls of gathering_part_over are still to come */
    struct buf parts;
    void (*answer)(struct request *asker, struct span parts);
};

/* Start to gather. Returns a frame result. After 0, call gathering_part_over once for each part,
 * and once after the last part was asked. Then `answer` is called, unless the client has gone. */
MUST_USE int gathering_begin(struct session *session, const struct frame_view *view,
                             void (*answer)(struct request *asker, struct span parts),
                             struct gathering **ret_gathering);
/* Create a part, to be sent to a daemon. Its `done` must call gathering_part_over. */
struct request *gathering_part(struct gathering *self, request_done_fn *done);
/* May free the gathering. */
void gathering_part_over(struct gathering *self);

#endif
