/* control: the messages for logd with which operators control a group, and list, replay or drop
 * its dead letters. logd executes them and answers when they are durable. */
#include "frontd/rgp/handle.h"

#include "common/base/err.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/fields.h"
#include "common/wire/log.pb-c.h"
#include "common/wire/message.h"
#include "common/wire/pb.h"
#include "common/wire/scan.h"

#include "frontd/session/pushes.h"

/* A group that is not in the catalogue may be an in-memory one. */
int wrap_group_control(struct session *self, const struct frame_view *view,
                       const Railgun__Frame *frame, const struct catalog_stream *stream,
                       struct buf *meta)
{
    Railgun__GroupControl *control = frame->group_control;
    struct span name = span_of_field(control->group);
    if (name.size == 0) {
        return session_refuse_step(self, view, ERR_BAD_REQUEST, "which group?");
    }
    if (control->op == RAILGUN__GROUP_CONTROL__OP__SET_FLOOR) { /* it has its own row and rights */
        return session_refuse_step(self, view, ERR_BAD_REQUEST, "op: not valid");
    }
    if (control->op == RAILGUN__GROUP_CONTROL__OP__REPORT && !self->is_owner) {
        return session_refuse_step(self, view, ERR_DENIED, "only pushd reports on a push");
    }
    if (control->report != NULL && control->report->answer != NULL &&
        catalog_mode(self->frontd->catalog)->level < CLUSTER_LEVEL_JOBS) {
        control->report->answer[0] = '\0'; /* an older frontd would show it to everybody */
    }
    const struct catalog_group *group = catalog_find_group(self->frontd->catalog, stream, name);
    Railgun__LogGroupControl message = RAILGUN__LOG_GROUP_CONTROL__INIT;
    message.has_group_id = group != NULL;
    message.group_id = group != NULL ? group->group_id : 0;
    message.control = control;
    scan_pack(meta, &message.base);
    if (group != NULL) {
        pb_append_bytes(meta, LOG_GROUP_CONTROL__SPEC, group->spec);
    }
    return 0;
}

/* In-memory groups have no dead letters. */
int wrap_dead_letters(struct session *self, const struct frame_view *view,
                      const Railgun__Frame *frame, const struct catalog_stream *stream,
                      struct buf *meta)
{
    Railgun__DeadLetters *ask = frame->dead_letters;
    const struct catalog_group *group = NULL;
    if (session_find_group(self, view, stream, span_of_field(ask->group), &group) != 0) {
        return 1;
    }
    if (ask->op == RAILGUN__DEAD_LETTERS__OP__REPLAY && pushes_posts_batches(group)) {
        return session_refuse_step(self, view, ERR_BAD_REQUEST,
                                   "the receiver of this push takes records only in order: publish "
                                   "the dead letter again");
    }
    Railgun__LogDeadLetters message = {MESSAGE(log_dead_letters), WITH(group_id, group->group_id),
                                       .ask = ask};
    scan_pack(meta, &message.base);
    return 0;
}
