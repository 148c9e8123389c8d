/* get: the requests for a single record. */
#include "frontd/jetstream/private.h"

#include "common/base/err.h"
#include "common/base/json.h"

static void get_answer(struct jet_call *call, const struct jet_walk *walk)
{
    LOCAL_BUF(stream);
    LOCAL_BUF(out);
    jet_show_name(&stream, buf_span(&call->stream), false);
    struct span subject = jet_subject_of(&walk->record, buf_span(&stream));
    if (call->is_direct) {
        buf_printf(&out, "Nats-Stream: %s\r\nNats-Subject: ", buf_text(&stream));
        buf_append(&out, jet_subject_of(&walk->record, buf_span(&stream)));
        buf_printf(&out, "\r\nNats-Sequence: %" PRIu64 "\r\nNats-Time-Stamp: ", walk->offset);
        jet_time_append(&out, walk->ts_us);
        buf_append_text(&out, "\r\n");
        struct span headers =
            jet_headers_of(call->jet, buf_span(&call->stream), &walk->record, buf_text(&out));
        struct nats_message message = {buf_span(&call->reply), {0}, headers, walk->record.payload};
        (void) call->jet->host->send(call->jet->client, message.subject, &message);
    } else {
        struct span headers = jet_headers_of(call->jet, buf_span(&call->stream), &walk->record, "");
        buf_append_text(&out, "{\"message\":{\"subject\":");
        json_string(&out, subject);
        buf_printf(&out, ",\"seq\":%" PRIu64 "%s", walk->offset,
                   headers.size != 0 ? ",\"hdrs\":\"" : "");
        json_base64(&out, headers);
        buf_printf(&out, "%s,\"data\":\"", headers.size != 0 ? "\"" : "");
        json_base64(&out, walk->record.payload);
        buf_append_text(&out, "\",\"time\":\"");
        jet_time_append(&out, walk->ts_us);
        buf_append_text(&out, "\"}}");
        buf_append(&call->data, buf_span(&out));
        jet_info_done(call);
    }
}

static void got(struct jet_call *call, const struct gateway_answer *answer)
{
    struct jet_walk walk = jet_walk_of(answer);
    if (answer->error == 0 && jet_walk_next(&walk)) {
        get_answer(call, &walk);
    } else if (answer->error != 0 && answer->error != ERR_OUT_OF_RANGE) {
        (void) jet_has_failed(call, answer);
    } else if (call->is_direct) {
        jet_send_status(call->jet, buf_span(&call->reply), "404 Message Not Found");
    } else {
        jet_refuse(call, JET_NO_MESSAGE, "no message found");
    }
}

static void got_at(struct jet_call *call, const struct gateway_answer *answer)
{
    static const struct gateway_answer none = {.error = ERR_OUT_OF_RANGE};
    if (answer->error != 0 || call->scan.last == call->offset) {
        got(call, answer);
    } else if (!jet_retention_is_acked(call) || !jet_dead_find(call, call->offset, got)) {
        got(call, &none);
    }
}

void jet_get(struct jet_call *call, struct span json, struct span subject)
{
    LOCAL_OBJECT(request);
    LOCAL_BUF(filter);
    if (jet_request_read(call, &request, json, "seq last_by_subj next_by_subj")) {
        uint64_t offset = jet_number(&request, "seq");
        struct span next = jet_text(&request, "next_by_subj");
        subject = subject.size != 0 ? subject : jet_text(&request, "last_by_subj");
        call->scan.is_subject = true;
        call->scan.needs_one = true;
        if (subject.size == 0 && next.size == 0 && offset != 0) {
            call->offset = offset;
            jet_scan(call, offset, span_of(""), false, got_at);
        } else if (subject.size != 0 && jet_matcher_append(&filter, subject)) {
            jet_last_find(call, offset, buf_span(&filter), got);
        } else if (subject.size == 0 && (span_is(next, ">") || /* also records without a key */
                                         jet_matcher_append(&filter, next))) {
            jet_scan(call, offset, buf_span(&filter), false, got);
        } else {
            jet_refuse(call, JET_BAD_REQUEST, "a sequence or a valid subject is needed");
        }
    }
}
