/* control: commands of operators for a group. logd executes them and answers when they are durable.
 * A group that is not in the catalogue may be an in-memory one. */
#include "frontd/rgp/handle.h"

#include "common/base/err.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/fields.h"
#include "common/wire/log.pb-c.h"
#include "common/wire/pb.h"
#include "common/wire/scan.h"

#include "frontd/stream/to_logd.h"

static void control_done(struct request *request, enum bus_outcome outcome,
                         const struct bus_message *reply)
{
    session_pass_reply(request, outcome, reply, RAILGUN__FRAME__BODY_GROUP_CONTROL_OK, true);
}

static int control_ask(struct session *self, const struct frame_view *view,
                       Railgun__GroupControl *control)
{
    const struct catalog_stream *stream = NULL;
    const struct catalog_group *group = NULL;
    Railgun__LogGroupControl message = RAILGUN__LOG_GROUP_CONTROL__INIT;
    struct buf meta = {0};
    struct span name = span_of(control->group != NULL ? control->group : "");
    int result =
        session_find_stream(self, view, span_of(control->stream != NULL ? control->stream : ""),
                            (struct span){0}, ERR_NOT_FOUND, &stream);
    if (result == 0 && name.size == 0) {
        return session_refuse(self, view, ERR_BAD_REQUEST, "which group?");
    }
    if (result == 0 && control->op == RAILGUN__GROUP_CONTROL__OP__SET_FLOOR) {
        return session_refuse(self, view, ERR_BAD_REQUEST, "op: not valid"); /* it has extra bits */
    }
    if (result == 0 && control->op == RAILGUN__GROUP_CONTROL__OP__REPORT && !self->is_owner) {
        return session_refuse(self, view, ERR_DENIED, "only pushd reports on a push");
    }
    if (result == 0) {
        group = catalog_find_group(self->frontd->catalog, stream, name);
    }
    if (control->report != NULL && control->report->answer != NULL &&
        catalog_mode(self->frontd->catalog)->level < CLUSTER_LEVEL_JOBS) {
        control->report->answer[0] = '\0'; /* an older frontd would show it to everybody */
    }
    message.has_group_id = group != NULL;
    message.group_id = group != NULL ? group->group_id : 0;
    message.control = control;
    scan_pack(&meta, &message.base);
    if (group != NULL) {
        pb_append_bytes(&meta, LOG_GROUP_CONTROL__SPEC, group->spec);
    }
    return to_logd_query(self, view, result, stream, RAILGUN__BUS_TYPE__BUS_LOG_GROUP_CONTROL,
                         &meta, control_done);
}

int handle_group_control(struct session *self, const struct frame_view *view, struct payload *owner)
{
    LOCAL_MESSAGE(Railgun__GroupControl, control);
    (void) owner;
    int result = SCAN_UNPACK(view->body, railgun__group_control, &control);
    if (result == 0) {
        result = control_ask(self, view, control);
    }
    return result;
}
