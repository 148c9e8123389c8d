/* get: the requests for a single record. */
#include "frontd/jetstream/private.h"

#include <inttypes.h>

#include "common/base/err.h"
#include "common/base/json.h"

static void get_answer(struct jet_call *call, const struct jet_walk *walk)
{
    LOCAL_BUF(stream);
    LOCAL_BUF(out);
    LOCAL_BUF(headers);
    jet_show_name(&stream, buf_span(&call->stream), false);
    struct span subject = jet_subject_of(&walk->record, buf_span(&stream));
    if (call->is_direct) {
        buf_printf(&out, "Nats-Stream: %s\r\nNats-Subject: ", buf_text(&stream));
        buf_append(&out, jet_subject_of(&walk->record, buf_span(&stream)));
        buf_printf(&out, "\r\nNats-Sequence: %" PRIu64 "\r\nNats-Time-Stamp: ", walk->offset);
        jet_time_append(&out, walk->ts_us);
        buf_append_text(&out, "\r\n");
        jet_headers_append(&headers, &walk->record, buf_text(&out));
        struct nats_message message = {
            buf_span(&call->reply), {0}, buf_span(&headers), walk->record.payload};
        (void) call->jet->host->send(call->jet->client, message.subject, &message);
    } else {
        jet_headers_append(&headers, &walk->record, "");
        buf_append_text(&out, "{\"message\":{\"subject\":");
        json_string(&out, subject);
        buf_printf(&out, ",\"seq\":%" PRIu64 "%s", walk->offset,
                   headers.size != 0 ? ",\"hdrs\":\"" : "");
        json_base64(&out, buf_span(&headers));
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
    } else if (answer->error != 0 && answer->error != ERR_OUT_OF_RANGE && call->is_direct) {
        jet_send_status(call->jet, buf_span(&call->reply), "503");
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
    if (answer->error != ERR_OUT_OF_RANGE ||
        call->scan.from >= error_view(answer->body).first_offset || !jet_retention_is_acked(call) ||
        !jet_dead_find(call, call->scan.from, got)) {
        got(call, answer);
    }
}

static void get_at(struct jet_call *call, uint64_t offset)
{
    static const uint8_t one[] = {PB_TAG(READ__MAX_RECORDS, PB_VARINT), 1};
    jet_read(call, offset, span_make(one, sizeof(one)), got_at);
}

static void get_found(struct jet_call *call, const struct gateway_answer *answer)
{
    if (answer->error == ERR_OUT_OF_RANGE &&
        call->scan.from < error_view(answer->body).first_offset) {
        jet_scan_from(call, 0);
    } else if (answer->error == 0 && call->scan.last != 0) {
        get_at(call, call->scan.last);
    } else {
        got(call, answer);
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
        call->scan.needs_one = subject.size == 0;
        if (subject.size == 0 && next.size == 0 && offset != 0) {
            get_at(call, offset);
        } else if (jet_matcher_append(&filter, subject.size != 0 ? subject : next)) {
            jet_scan(call, offset, buf_span(&filter), subject.size != 0, get_found);
        } else {
            jet_refuse(call, JET_BAD_REQUEST, "a sequence or a valid subject is needed");
        }
    }
}
