/* set_floor: GroupControl with SET_FLOOR, for programs that keep track of their position
 * themselves. A missing group is created first. */
#include "frontd/rgp/handle.h"

#include "common/base/err.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/catalog.view.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/client.view.h"
#include "common/wire/log.view.h"
#include "common/wire/scan.h"

#include "frontd/catalog/to_raftd.h"
#include "frontd/session/audit.h"
#include "frontd/stream/to_logd.h"

enum { NOTE_SIZE_MAX = 8192 };

static void floor_done(struct request *request, enum bus_outcome outcome,
                       const struct bus_message *reply)
{
    session_pass_reply(request, outcome, reply, RAILGUN__FRAME__BODY_GROUP_CONTROL_OK, true);
}

static void floor_refuse(struct request *request, int error, const char *detail)
{
    if (request->session != NULL) {
        session_send_error(request->session, request->channel, request->corr, error, detail);
    }
    frontd_request_end(request->frontd, request);
}

/* Ask logd. The GroupControl is in `keep`, and the stream's log group in `consumer`. */
static void floor_ask(struct request *request)
{
    struct frontd *frontd = request->frontd;
    struct span control = buf_span(&request->keep);
    if (request->session == NULL || frontd->logd == NULL) {
        floor_refuse(request, ERR_NO_QUORUM, NULL);
        return;
    }
    const struct catalog_stream *stream = catalog_find_stream(
        frontd->catalog, request->session->namespace_, group_control_view(control).stream);
    if (stream == NULL || stream->log_group != request->consumer) {
        floor_refuse(request, ERR_STREAM_DELETED, NULL);
        return;
    }
    const struct catalog_group *group =
        catalog_find_group(frontd->catalog, stream, group_control_view(control).group);
    if (group == NULL) {
        floor_refuse(request, ERR_NO_QUORUM, "raftd has not created the group");
        return;
    }
    if (group_spec_view(group->spec).push.size != 0) {
        floor_refuse(request, ERR_DENIED, "this group is a push: only a seek sets its position");
        return;
    }
    LOCAL_BUF(meta);
    VIEW_WRITE(&meta, log_group_control, WITH(group_id, group->group_id), WITH(control, control),
               WITH(spec, group->spec));
    to_logd_ask(frontd->logd, request, RAILGUN__BUS_TYPE__BUS_LOG_GROUP_CONTROL, stream,
                buf_span(&meta), 0);
}

/* The client's request, which waits for this Ensure. */
static struct request *waiting_for(const struct request *ensure)
{
    return (struct request *) (uintptr_t) ensure->consumer;
}

static void group_known(struct request *ensure)
{
    floor_ask(waiting_for(ensure));
}

static void group_ensured(struct request *ensure, enum bus_outcome outcome,
                          const struct bus_message *reply)
{
    ensure->error = outcome == BUS_OK        ? reply->status
                    : outcome == BUS_UNKNOWN ? ERR_TIMEOUT
                                             : ERR_NO_QUORUM;
    if (ensure->error != 0) {
        floor_done(waiting_for(ensure), outcome, reply);
        frontd_request_end(ensure->frontd, waiting_for(ensure));
        return;
    }
    audit_ensured(ensure, reply->meta);
    ensure->resume = group_known;
    to_raftd_when(ensure->frontd->raftd, ensure, ensure_ok_view(reply->meta).revision);
}

static void group_ensure(struct session *self, struct request *waiting, struct span stream,
                         struct span group)
{
    struct request *request = request_take(self->frontd->requests);
    struct rules_wish about = {ACCESS_CONSUME, RULES_STREAM, stream, group};
    LOCAL_BUF(meta);
    VIEW_WRITE(&meta, catalog_ensure, WITH(namespace_, self->namespace_),
               WITH_MESSAGE(ensure, ensure, WITH(kind, RAILGUN__KIND__KIND_GROUP),
                            WITH(name, stream), WITH(group, group), .version = 1,
                            WITH(mode, RAILGUN__ENSURE__MODE__MODE_CREATE_ONLY),
                            WITH(group_spec, span_of(""))));
    request->frontd = self->frontd;
    request->consumer = (uintptr_t) waiting;
    request->done = group_ensured;
    audit_change(self, request, "change", &about, "a consumer's new group");
    to_raftd_ask(self->frontd->raftd, request, RAILGUN__BUS_TYPE__BUS_CATALOG_ENSURE,
                 buf_span(&meta));
}

static int floor_set(struct session *self, const struct frame_view *view,
                     const Railgun__GroupControl *control)
{
    const struct catalog_stream *stream = NULL;
    struct request *request = NULL;
    struct span group = span_of(control->group != NULL ? control->group : "");
    char text[128];
    const char *problem = control->op != RAILGUN__GROUP_CONTROL__OP__SET_FLOOR ? "op: not valid"
                          : control->note.len > NOTE_SIZE_MAX
                              ? "note: at most 8 KiB"
                              : session_name_problem("group", group, text, sizeof(text));
    if (problem != NULL) {
        return session_refuse(self, view, ERR_BAD_REQUEST, problem);
    }
    int result =
        session_find_stream(self, view, span_of(control->stream != NULL ? control->stream : ""),
                            (struct span){0}, ERR_NOT_FOUND, &stream);
    result = result == 0 ? session_need_level(self, view, "setting a floor") : result;
    if (result == 0) {
        result = to_logd_admit(self, view, stream, SHARE_QUESTIONS, ERR_NO_QUORUM);
    }
    bool is_new = result == 0 && catalog_find_group(self->frontd->catalog, stream, group) == NULL;
    if (is_new && !to_raftd_has_room(self->frontd->raftd)) {
        return ERR_AGAIN;
    }
    result = result == 0 ? session_query(self, view, floor_done, &request) : result;
    if (result != 0) {
        return result == ERR_AGAIN ? ERR_AGAIN : 0;
    }
    request->consumer = stream->log_group;
    scan_pack(&request->keep, &control->base);
    if (is_new) {
        group_ensure(self, request, stream->name, group);
    } else {
        floor_ask(request);
    }
    return 0;
}

int handle_set_floor(struct session *self, const struct frame_view *view, struct payload *owner)
{
    LOCAL_MESSAGE(Railgun__GroupControl, control);
    (void) owner;
    int result = SCAN_UNPACK(view->body, railgun__group_control, &control);
    if (result == 0) {
        result = floor_set(self, view, control);
    }
    return result;
}
