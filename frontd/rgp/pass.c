/* pass: see the header. Owns nothing. Must never leave the client's namespace. */
#include "frontd/rgp/pass.h"

#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/wire/catalog.view.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "common/wire/scan.h"

#include "frontd/catalog/dead_sources.h"
#include "frontd/catalog/to_raftd.h"
#include "frontd/rgp/effect.h"
#include "frontd/stream/to_logd.h"

/* The value of a string or bytes field; empty if `field` is NULL. */
static struct span value_of(const ProtobufCMessage *message, const ProtobufCFieldDescriptor *field)
{
    if (field == NULL) {
        return (struct span){0};
    }
    const void *member = (const char *) message + field->offset;
    if (field->type == PROTOBUF_C_TYPE_STRING) {
        return span_of_field(*(char *const *) member);
    }
    INVARIANT(field->type == PROTOBUF_C_TYPE_BYTES);
    const ProtobufCBinaryData *bytes = member;
    return span_make(bytes->data, bytes->len);
}

int pass_to_logd(struct session *self, const struct frame_view *view, const struct pass *pass,
                 const Railgun__Frame *frame, const ProtobufCMessage *message)
{
    if (pass->check != NULL && pass->check(self, view, frame) != 0) {
        return FRAME_ANSWERED;
    }
    const ProtobufCFieldDescriptor *name =
        protobuf_c_message_descriptor_get_field(message->descriptor, 1);
    const ProtobufCFieldDescriptor *pin =
        protobuf_c_message_descriptor_get_field_by_name(message->descriptor, "stream_id");
    const struct catalog_stream *stream = NULL;
    int result = session_find_stream(self, view, value_of(message, name), value_of(message, pin),
                                     ERR_NOT_FOUND, &stream);
    if (result != 0) {
        return result;
    }
    LOCAL_BUF(meta);
    if (pass->wrap != NULL) {
        result = pass->wrap(self, view, frame, stream, &meta);
    } else {
        scan_pack(&meta, message);
        if (pin != NULL) {
            /* this replaces the client's value: if a field appears twice, the last one counts */
            pb_append_bytes(&meta, pin->id, uuid_span(&stream->id));
        }
    }
    return result != 0 ? result : pass_to_leader(self, view, pass, stream, buf_span(&meta));
}

/* Only the catalogue knows a stream's origins, which a mirror's copy needs. */
static void pass_state(struct request *request, enum bus_outcome outcome,
                       const struct bus_message *reply)
{
    struct catalog *catalog = request->frontd->catalog;
    const struct catalog_stream *stream =
        request->session != NULL && outcome == BUS_OK && reply->status == 0
            ? catalog_find_stream_id(catalog, read_state_ok_view(reply->meta).stream_id)
            : NULL;
    if (stream == NULL) {
        session_pass_answer(request, outcome, reply);
        return;
    }
    LOCAL_BUF(meta);
    struct bus_message whole = *reply;
    buf_append(&meta, reply->meta);
    dead_sources_put_origins(catalog_dead_sources(catalog), stream, READ_STATE_OK__ORIGINS, &meta);
    whole.meta = buf_span(&meta);
    session_pass_answer(request, outcome, &whole);
}

int pass_to_leader(struct session *self, const struct frame_view *view, const struct pass *pass,
                   const struct catalog_stream *stream, struct span meta)
{
    struct request *request = NULL;
    request_done_fn *done = pass->answer == FRAME__READ_STATE_OK ? pass_state : session_pass_answer;
    int result = to_logd_admit(self, view, stream, SHARE_QUESTIONS, ERR_NO_QUORUM);
    result = result == 0 ? session_query(self, view, done, &request) : result;
    if (result == 0) {
        request->answer = pass->answer;
        to_logd_ask(self->frontd->logd, request, pass->type, stream, meta, 0);
    }
    return result;
}

/* Returns the logd of this node; NULL if it is away. */
static struct upstream *find_logd(const struct frontd *frontd, uint64_t node)
{
    WALK_EACH (struct upstream, logd, to_logd_next, frontd->logd) {
        if (to_logd_node(frontd, logd) == node && to_logd_is_near(logd)) {
            return logd;
        }
    }
    return NULL;
}

int pass_to_node(struct session *self, const struct frame_view *view, uint32_t node,
                 const struct bus_outgoing *out, uint32_t answer, const char *if_down)
{
    struct frontd *frontd = self->frontd;
    struct request *request = NULL;
    if (!reach_node(to_logd_reach(frontd->logd), node)) {
        return ERR_AGAIN;
    }
    struct upstream *logd = find_logd(frontd, node);
    if (logd == NULL) {
        return frame_refuse(self, view, ERR_NO_QUORUM, if_down);
    }
    int result = upstream_has_room(logd) ? session_query(self, view, session_pass_answer, &request)
                                         : ERR_AGAIN;
    if (result == 0) {
        request->answer = answer;
        request->skips_absent = true;
        to_logd_ask_node(frontd->logd, logd, request, out);
    }
    return result;
}

int pass_to_raftd(struct session *self, const struct frame_view *view, const struct pass *pass,
                  request_done_fn *done, const struct catalog_stream *guarded)
{
    struct to_raftd *raftd = self->frontd->raftd;
    struct request *request = NULL;
    int result = to_raftd_has_room(raftd) ? session_query(self, view, done, &request) : ERR_AGAIN;
    if (result == 0) {
        LOCAL_BUF(meta);
        request->answer = pass->answer;
        effect_guard(request, guarded);
        VIEW_WRITE(&meta, catalog_ensure, WITH(namespace_, self->namespace_),
                   WITH(ensure, view->body));
        to_raftd_ask(raftd, request, pass->type, buf_span(&meta));
    }
    return result;
}
