/* control: the messages for logd with which operators control a group, and list, replay or drop its
 * dead letters. logd executes them and answers when they are durable. Also sets floors. */
#include "frontd/rgp/handle.h"

#include "common/base/err.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/fields.h"
#include "common/wire/log.pb-c.h"
#include "common/wire/log.view.h"
#include "common/wire/message.h"
#include "common/wire/pb.h"
#include "common/wire/scan.h"

#include "frontd/catalog/to_raftd.h"
#include "frontd/rgp/admin.h"
#include "frontd/session/pushes.h"
#include "frontd/stream/to_logd.h"

/* A group that is not in the catalogue may be an in-memory one. */
int wrap_group_control(struct session *self, const struct frame_view *view,
                       const Railgun__Frame *frame, const struct catalog_stream *stream,
                       struct buf *meta)
{
    Railgun__GroupControl *control = frame->group_control;
    struct span name = span_of_field(control->group);
    if (name.size == 0) {
        return frame_refuse(self, view, ERR_BAD_REQUEST, "which group?");
    }
    if (control->op == RAILGUN__GROUP_CONTROL__OP__SET_FLOOR) { /* it has its own row and rights */
        return frame_refuse(self, view, ERR_BAD_REQUEST, "op: not valid");
    }
    if (control->op == RAILGUN__GROUP_CONTROL__OP__REPORT && !self->is_owner) {
        return frame_refuse(self, view, ERR_DENIED, "only pushd reports on a push");
    }
    /* A wrong `letters.end` would drop the queue's future dead letters. */
    if (control->letters != NULL && !self->is_owner &&
        !session_is_marked(self, view->corr, SESSION_CORR_OWN)) {
        return frame_refuse(self, view, ERR_DENIED, "letters: only for AMQP's gateway");
    }
    const struct catalog_group *group = NULL;
    int result = session_find_any_group(self, stream, name, &group);
    if (result != 0) {
        return result;
    }
    Railgun__LogGroupControl message = {MESSAGE(log_group_control), .has_group_id = group != NULL,
                                        .group_id = group != NULL ? group->group_id : 0,
                                        .control = control};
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
    int result = session_find_group(self, view, stream, span_of_field(ask->group), &group);
    if (result != 0) {
        return result;
    }
    if (ask->op == RAILGUN__DEAD_LETTERS__OP__REPLAY && pushes_posts_batches(group)) {
        return frame_refuse(self, view, ERR_BAD_REQUEST,
                            "the receiver of this push takes records only in order: publish "
                            "the dead letter again");
    }
    Railgun__LogDeadLetters message = {MESSAGE(log_dead_letters), WITH(group_id, group->group_id),
                                       .ask = ask};
    scan_pack(meta, &message.base);
    return 0;
}

/* GroupControl with SET_FLOOR, for programs that keep track of their position themselves. A missing
 * group is created first. */
enum { NOTE_SIZE_MAX = 8192 };

static void floor_refuse(struct request *request, int error, const char *detail)
{
    session_fail_request(request, error, detail);
    frontd_request_end(request->frontd, request);
}

/* Ask logd. The GroupControl is in `keep`, and the stream's log group in `consumer`. */
static void floor_ask(struct request *request)
{
    struct frontd *frontd = request->frontd;
    struct group_control_view control = group_control_view(buf_span(&request->keep));
    if (request->session == NULL || frontd->logd == NULL) {
        floor_refuse(request, ERR_NO_QUORUM, NULL);
        return;
    }
    const struct catalog_stream *stream = session_stream(request->session, control.stream);
    if (stream == NULL || stream->log_group != request->consumer) {
        floor_refuse(request, ERR_STREAM_DELETED, NULL);
        return;
    }
    const struct catalog_group *group = catalog_find_group(frontd->catalog, stream, control.group);
    if (group == NULL) {
        floor_refuse(request, ERR_NO_QUORUM, "raftd has not created the group");
        return;
    }
    if (group_spec_view(group->spec).push.size != 0) {
        floor_refuse(request, ERR_DENIED, "this group is a push: only a seek sets its position");
        return;
    }
    LOCAL_BUF(meta);
    VIEW_WRITE(&meta, log_group_control, WITH(group_id, group->group_id),
               WITH(control, control.encoded), WITH(spec, group->spec));
    to_logd_ask(frontd->logd, request, RAILGUN__BUS_TYPE__BUS_LOG_GROUP_CONTROL, stream,
                buf_span(&meta), 0);
}

/* The `ud` of the Ensure is the client's request, which waits for it. */
static void group_known(struct request *ensure)
{
    floor_ask(ensure->ud);
}

static void group_ensured(struct request *ensure, enum bus_outcome outcome,
                          const struct bus_message *reply)
{
    if (ensure_group_done(ensure, outcome, reply) != 0) {
        session_pass_answer(ensure->ud, outcome, reply);
        frontd_request_end(ensure->frontd, ensure->ud);
        return;
    }
    ensure->resume = group_known;
    to_raftd_when(ensure->frontd->raftd, ensure, ensure_ok_view(reply->meta).revision);
}

/* Running members of Kafka would overwrite the floor, as they would a seek. Their own commits pass,
 * and so does the position that frontd gives their group before a pause. */
static bool would_be_overwritten(const struct session *self, const struct catalog_stream *stream,
                                 struct span group)
{
    return !self->is_on_errand && !self->outlet->is_coordinator &&
           !stream_spec_view(stream->spec).restoring &&
           admin_kafka_problem(self, RAILGUN__FRAME__BODY_GROUP_CONTROL,
                               RAILGUN__GROUP_CONTROL__OP__SEEK, stream, group) != NULL;
}

int handle_set_floor(struct session *self, const struct frame_view *view,
                     const Railgun__Frame *frame)
{
    const Railgun__GroupControl *control = frame->group_control;
    const struct catalog_stream *stream = NULL;
    struct request *request = NULL;
    struct span group = span_of_field(control->group);
    if (control->op != RAILGUN__GROUP_CONTROL__OP__SET_FLOOR) {
        return frame_refuse(self, view, ERR_BAD_REQUEST, "op: not valid");
    }
    if (control->note.len > NOTE_SIZE_MAX) {
        return frame_refuse(self, view, ERR_BAD_REQUEST, "note: at most 8 KiB");
    }
    if (frame_check_name(self, view, "group", group) != 0) {
        return FRAME_ANSWERED;
    }
    int result = session_find_stream(self, view, span_of_field(control->stream),
                                     span_make(control->stream_id.data, control->stream_id.len),
                                     ERR_NOT_FOUND, &stream);
    if (result != 0) {
        return result;
    }
    if (control->has_floor && would_be_overwritten(self, stream, group)) {
        return frame_refuse(self, view, ERR_DIFFERS,
                            "the group has running Kafka members, which ignore a new floor: "
                            "pause the group, set the floor, and resume the group");
    }
    if (control->transaction != NULL && transact_admit(self, view) != 0) {
        return FRAME_ANSWERED;
    }
    result = to_logd_admit(self, view, stream, SHARE_QUESTIONS, ERR_NO_QUORUM);
    if (result != 0) {
        return result;
    }
    bool is_new = catalog_find_group(self->frontd->catalog, stream, group) == NULL;
    if (is_new && !to_raftd_has_room(self->frontd->raftd)) {
        return ERR_AGAIN;
    }
    result = session_query(self, view, session_pass_answer, &request);
    if (result != 0) {
        return result;
    }
    request->answer = RAILGUN__FRAME__BODY_GROUP_CONTROL_OK;
    request->consumer = stream->log_group;
    scan_pack(&request->keep, &control->base);
    if (is_new) {
        struct request *ensure = frontd_request_new(self->frontd, group_ensured);
        ensure->ud = request;
        ensure_group(self, ensure, stream->name, group, span_of(""));
    } else {
        floor_ask(request);
    }
    return 0;
}
