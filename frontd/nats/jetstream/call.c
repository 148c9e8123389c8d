/* call: a request as a chain of frames, and the answers to the client. Owns the open calls. */
#include "frontd/nats/jetstream/member.h"

#include "common/base/causes.h"
#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/base/mem.h"
#include "common/base/str.h"
#include "common/gateways/nats_header.h"

#include "frontd/nats/jetstream/offline.h"
#include "frontd/session/auth.h"

/* --- frames and calls --- */

static void on_answer(struct gateway_call *inner, void *note, const struct gateway_answer *answer)
{
    struct jet_call *call = (struct jet_call *) inner;
    struct jet *jet = call->jet;
    (void) note;
    if (answer->type == BODY(PURGE_OK) || answer->type == BODY(REMOVE_OK)) {
        jet->writes.others_ms = loop_now_ms(jet->frontd->loop);
    }
    call->done(call, answer);
    jet_call_leave(call);
    if (!list_is_empty(&jet->acking)) {
        gateway_wake(jet->client);
    }
}

struct jet_call *jet_call_new(struct jet *jet, struct span reply)
{
    struct jet_call *call = MEM_NEW(struct jet_call);
    gateway_call_begin(&call->inner, jet->client, on_answer);
    call->jet = jet;
    buf_append(&call->reply, reply);
    return call;
}

struct jet_call *jet_call_of(const struct gateway_frame *frame)
{
    return frame->call->on_answer == on_answer ? (struct jet_call *) frame->call : NULL;
}

void jet_call_leave(struct jet_call *call)
{
    if (!list_is_empty(&call->inner.frames)) {
        return;
    }
    struct jet_member *member = jet_member_at(call->jet, call->channel);
    if (member != NULL && member->is_new) {
        member->is_new = false;
        jet_advise_member(member, CATALOG_CREATED);
        jet_member_wake(member);
    }
    INVARIANT_SLOW(jet_member_invariant(member));
    buf_release(&call->reply);
    buf_release(&call->stream);
    buf_release(&call->group);
    jet_scan_release(&call->scan);
    jet_states_release(call);
    gateway_call_end(&call->inner);
    mem_free(call);
}

/* A frame would wait longer than the client of the API does. */
static bool is_in_vain(struct jet_call *call, uint32_t type)
{
    bool is_for_catalog = type == BODY(ENSURE) || type == BODY(DELETE);
    return call->type != NULL &&
           (is_for_catalog ? jet_is_cut_off(call->jet)
                           : jet_is_unavailable(call->jet, buf_span(&call->stream)));
}

bool jet_ask_begin(struct jet_call *call, uint32_t type, jet_done_fn *done)
{
    call->done = done;
    if (is_in_vain(call, type)) {
        jet_note_miss(call->jet);
        (void) gateway_pause(&call->inner, 0, ERR_NO_QUORUM);
        return false;
    }
    return true;
}

static void ask(struct jet_call *call, uint32_t channel, uint64_t marks, uint32_t type,
                struct span body, jet_done_fn *done)
{
    if (jet_ask_begin(call, type, done)) {
        (void) gateway_ask(&call->inner, channel, marks, type, body);
    }
}

void jet_ask(struct jet_call *call, uint32_t channel, uint32_t type, struct span body,
             jet_done_fn *done)
{
    ask(call, channel, 0, type, body, done);
}

void jet_ask_own(struct jet_call *call, uint32_t type, struct span body, jet_done_fn *done)
{
    ask(call, 0, SESSION_CORR_OWN, type, body, done);
}

void jet_pause(struct jet_call *call, uint64_t ms, jet_done_fn *done)
{
    call->done = done;
    (void) gateway_pause(&call->inner, ms, 0);
}

/* --- answers --- */

void jet_send(struct jet *self, struct span to, struct span payload)
{
    struct nats_message message = {.subject = to, .payload = payload};
    if (to.size != 0) {
        (void) self->host->send(self->client, to, &message);
    }
}

void jet_send_status(struct jet *self, struct span to, const char *status)
{
    LOCAL_BUF(headers);
    buf_printf(&headers, "NATS/1.0 %s\r\n\r\n", status);
    struct nats_message message = {.subject = to, .headers = buf_span(&headers)};
    if (to.size != 0) {
        (void) self->host->send(self->client, to, &message);
    }
}

static void error_put(struct json_writer *out, struct jet *self, enum jet_refusal refusal,
                      const char *hint)
{
    if ((refusal == JET_NO_STREAM || refusal == JET_NO_CONSUMER) &&
        (self->host->is_isolated(self->client) || barrier_is_in_doubt(self->frontd->barrier))) {
        jet_note_miss(self);
        refusal = JET_UNAVAILABLE;
        hint = "this node is cut off or outdated, and does not know the name";
    }
    LOCAL_BUF(description);
    jet_description_append(&description, refusal, hint);
    JSON_OBJECT (out, "error") {
        json_put_number(out, "code", jet_status(refusal));
        json_put_number(out, "err_code", jet_err_code(refusal));
        json_put_text(out, "description", buf_span(&description));
    }
}

void jet_refuse_publish(struct jet *self, struct span to, struct span stream,
                        enum jet_refusal refusal, const char *hint)
{
    LOCAL_JSON(out);
    JSON_OBJECT (&out, NULL) {
        error_put(&out, self, refusal, hint);
        jet_name_put(&out, "stream", auth_sees(self->session, stream) ? stream : span_of(""),
                     false);
        json_put_number(&out, "seq", 0);
    }
    jet_send(self, to, json_written(&out));
}

enum jet_refusal jet_refusal_of(int error, struct span detail, struct buf *hint)
{
    const struct err_info *info = err_find(error);
    if (error == ERR_NOT_FOUND || error == ERR_ENSURE_FIRST || error == ERR_STREAM_DELETED) {
        return JET_NO_STREAM;
    }
    if (error == ERR_BAD_CONFIG && cause_is(CAUSE_GATEWAY_TOO_LARGE, detail)) {
        buf_append_text(hint, "a configuration above 8 KiB, with its metadata," JET_UNSUPPORTED);
        return JET_REFUSED;
    }
    gateway_error_text(hint, error, detail);
    if (error == ERR_BAD_CONFIG || error == ERR_IMMUTABLE) {
        return cause_is(CAUSE_SUBJECTS_OVERLAP, detail) ? JET_OVERLAP : JET_REFUSED;
    }
    if (error == ERR_TOO_LARGE) {
        return JET_TOO_LARGE;
    }
    return info != NULL && info->class_ == ERR_CLASS_REJECT ? JET_BAD_REQUEST : JET_UNAVAILABLE;
}

static void answer_send(struct jet_call *call, const struct json_writer *members, bool is_error)
{
    LOCAL_JSON(out);
    JSON_OBJECT (&out, NULL) {
        json_put_part(&out, members);
        if (call->type != NULL) {
            json_put_string(&out, "type",
                            STR_FORMAT(96, "io.nats.jetstream.api.v1.%s_response", call->type));
        }
    }
    jet_send(call->jet, buf_span(&call->reply), json_written(&out));
    jet_audit_end(call, json_written(&out), is_error);
}

/* Only an absent message may have the status 404: clients take it for an absent key. */
static void status_append(struct buf *out, enum jet_refusal refusal, const char *hint)
{
    if (refusal == JET_NO_MESSAGE) {
        buf_append_text(out, "404 Message Not Found");
    } else if (refusal == JET_BAD_JSON) {
        buf_append_text(out, "408 Malformed Request");
    } else if (refusal == JET_LEVEL_TOO_LOW) {
        buf_append_text(out, "412 Required Api Level");
    } else if (refusal == JET_BAD_REQUEST || refusal == JET_REFUSED) {
        buf_append_text(out, "408 ");
        nats_header_write_text(out, span_of(hint));
    } else {
        buf_append_text(out, "503");
    }
}

void jet_refuse(struct jet_call *call, enum jet_refusal refusal, const char *hint)
{
    if (call->is_direct) {
        LOCAL_BUF(out);
        status_append(&out, refusal, hint);
        jet_send_status(call->jet, buf_span(&call->reply), buf_text(&out));
    } else {
        LOCAL_JSON(out);
        error_put(&out, call->jet, refusal, hint);
        answer_send(call, &out, true);
    }
}

bool jet_refuse_offline(struct jet_call *call)
{
    struct span stream = buf_span(&call->stream);
    if (stream.size == 0 || !jet_is_offline(call->jet, stream)) {
        return false;
    }
    if (call->group.size != 0 &&
        jet_find_group(call->jet, stream, buf_span(&call->group)) != NULL) {
        jet_refuse(call, JET_CONSUMER_OFFLINE, "");
    } else {
        jet_refuse(call, JET_STREAM_OFFLINE, "");
    }
    return true;
}

bool jet_has_failed(struct jet_call *call, const struct gateway_answer *answer)
{
    if (answer->error == ERR_NO_QUORUM && jet_refuse_offline(call)) {
        return true;
    }
    if (answer->error != 0 && call->is_direct) {
        jet_send_status(call->jet, buf_span(&call->reply),
                        answer->error == ERR_DENIED ? "403 no permission" : "503");
    } else if (answer->error == ERR_NOT_FOUND && call->group.size != 0 &&
               jet_find_stream(call->jet, buf_span(&call->stream)) != NULL) {
        jet_refuse(call, JET_NO_CONSUMER, "");
    } else if (answer->error != 0) {
        LOCAL_BUF(hint);
        enum jet_refusal refusal = jet_refusal_of(answer->error, answer->detail, &hint);
        jet_refuse(call, refusal, buf_text(&hint));
    }
    return answer->error != 0;
}

bool jet_request_read(struct jet_call *call, struct jet_object *request, struct span json,
                      const char *names)
{
    LOCAL_BUF(problem);
    bool is_valid = jet_object_read(request, json);
    if (!is_valid) {
        jet_refuse(call, JET_BAD_JSON, "");
    } else if (!jet_object_has_only(request, names, &problem)) {
        jet_refuse(call, JET_REFUSED, buf_text(&problem));
        is_valid = false;
    }
    return is_valid;
}

void jet_answer(struct jet_call *call, const struct json_writer *members)
{
    if (call->take_item != NULL) {
        call->take_item(call, members);
    } else {
        answer_send(call, members, false);
    }
}

void jet_confirm(struct jet_call *call, const struct gateway_answer *answer)
{
    if (!jet_has_failed(call, answer)) {
        LOCAL_JSON(out);
        json_put_flag(&out, "success", true);
        jet_answer(call, &out);
    }
}

void jet_consumer_describe(struct jet_call *call, jet_done_fn *done)
{
    LOCAL_BUF(body);
    VIEW_WRITE(&body, describe, WITH(kind, RAILGUN__KIND__KIND_GROUP),
               WITH(name, buf_span(&call->stream)), WITH(group, buf_span(&call->group)));
    jet_ask(call, 0, BODY(DESCRIBE), buf_span(&body), done);
}
