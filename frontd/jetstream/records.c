/* records: shows records as NATS messages, scans streams, and gets single records. */
#include "frontd/jetstream/private.h"

#include <inttypes.h>

#include "common/base/err.h"
#include "common/base/json.h"
#include "common/base/topic.h"
#include "common/wire/client.view.h"
#include "common/wire/hot.h"

#define AT(name) RAILGUN__START__AT__AT_##name

enum { OFFSETS_BYTES_MAX = 32 << 20, SCAN_RETRIES_MAX = 200, SCAN_RETRY_MS = 25 };

struct jet_walk jet_walk_of(const struct jet_answer *answer)
{
    bool is_page = answer->type == BODY(READ_OK);
    struct span body = answer->body;
    return (struct jet_walk){
        .batch = answer->batch,
        .skips = pb_find_bytes(body, is_page ? READ_OK__SKIPS : DELIVER__SKIPS),
        .times = body,
        .times_field = is_page ? READ_OK__TIMES : DELIVER__TIMES,
        .count = (uint32_t) pb_find_varint(body, is_page ? READ_OK__COUNT : DELIVER__COUNT),
        .offset = pb_find_varint(body, is_page ? READ_OK__BASE_OFFSET : DELIVER__BASE_OFFSET) - 1,
    };
}

bool jet_walk_next(struct jet_walk *self)
{
    struct span rest = self->times;
    struct span bytes;
    struct time_mark_view time;
    if (batch_next(&self->batch, &self->record) != 1) {
        return false;
    }
    while (self->next_time_at <= self->taken) {
        self->next_time_at = UINT32_MAX;
        if (pb_next_bytes(&rest, self->times_field, &bytes) &&
            time_mark_view_check(bytes, &time) == 0) {
            self->next_time_at = time.after;
            if (time.after <= self->taken) {
                self->ts_us = time.ts_us;
                self->times = rest;
            }
        }
    }
    self->offset += 1 + hot_skip_take(&self->skips);
    self->taken++;
    return true;
}

struct span jet_subject_of(const struct batch_record *record, struct span shown_stream)
{
    return record->key.size != 0 && topic_check(record->key) == NULL ? record->key : shown_stream;
}

static void header_append(struct buf *out, struct span name, struct span value)
{
    nats_header_encode(out, name, true);
    buf_append_text(out, ": ");
    nats_header_encode(out, value, false);
    buf_append_text(out, "\r\n");
}

void jet_headers_append(struct buf *out, const struct batch_record *record, const char *more)
{
    struct span rest = record->raw;
    struct span name;
    struct span value;
    bool lacks_id = record->id.size != 0 && pb_is_text(record->id);
    if (record->headers == 0 && !lacks_id && more[0] == '\0') {
        return;
    }
    buf_append_text(out, "NATS/1.0\r\n");
    while (batch_header_next(&rest, &name, &value) == 1) {
        lacks_id = lacks_id && !span_is(name, "Nats-Msg-Id");
        header_append(out, name, value);
    }
    if (lacks_id) {
        header_append(out, span_of("Nats-Msg-Id"), record->id);
    }
    buf_printf(out, "%s\r\n", more);
}

/* --- scans --- */

static void read_ask(struct jet_call *call, uint64_t from, struct span more, jet_done_fn *done)
{
    struct buf body = {0};
    VIEW_WRITE(&body, read, WITH(stream, buf_span(&call->stream)),
               WITH_MESSAGE(start, start, WITH(at, from != 0 ? AT(OFFSET) : AT(FIRST)),
                            WITH(offset, from)));
    buf_append(&body, more);
    call->scan.from = from;
    jet_ask(call, 0, BODY(READ), &body, done);
}

/* The memory of the connection's lists of offsets, without that of the current call. */
static uint64_t offsets_bytes(const struct jet *jet)
{
    const struct jet_member *member = NULL;
    const struct jet_call *call = NULL;
    uint64_t bytes = 0;
    for (size_t cursor = 0; (member = hash_next(jet->members, &cursor)) != NULL;) {
        bytes += member->lasts.size;
    }
    for (size_t cursor = 0; (call = hash64_next(jet->calls, &cursor)) != NULL;) {
        bytes += call->scan.offsets.size;
    }
    return bytes;
}

static jet_done_fn scanned;

static void scan_again(struct jet_call *call, const struct jet_answer *answer)
{
    (void) answer;
    read_ask(call, call->scan.from, buf_span(&call->scan.read), scanned);
}

static void scanned(struct jet_call *call, const struct jet_answer *answer)
{
    static const struct jet_answer too_many = {.type = BODY(ERROR), .error = ERR_QUOTA};
    struct jet_scan *scan = &call->scan;
    uint64_t next = read_ok_view(answer->body).next_offset;
    if (answer->error == ERR_OVERLOADED && ++scan->retries < SCAN_RETRIES_MAX) {
        /* logd is still building its table of keys */
        jet_pause(call, SCAN_RETRY_MS, scan_again);
        return;
    }
    scan->bytes += answer->batch.size;
    if (answer->error != 0 ||
        (scan->keeps_offsets &&
         offsets_bytes(call->jet) + scan->offsets.size > OFFSETS_BYTES_MAX) ||
        (scan->bytes_max != 0 && scan->bytes > scan->bytes_max)) {
        scan->done(call, answer->error != 0 ? answer : &too_many);
        return;
    }
    scan->end = scan->end != 0 ? scan->end : read_ok_view(answer->body).end_offset;
    for (struct jet_walk walk = jet_walk_of(answer); jet_walk_next(&walk); scan->count++) {
        scan->last = walk.offset;
        buf_append(&scan->offsets,
                   span_make(&walk.offset, scan->keeps_offsets ? sizeof(walk.offset) : 0));
    }
    if (next < scan->end && next > scan->from && !(scan->needs_one && scan->count != 0)) {
        read_ask(call, next, buf_span(&scan->read), scanned);
    } else {
        scan->done(call, answer);
    }
}

void jet_scan(struct jet_call *call, uint64_t from, struct span filter, bool is_last_per_key,
              jet_done_fn *done)
{
    struct jet_scan *scan = &call->scan;
    bool is_key = is_last_per_key && filter.size != 0 && topic_check(filter) == NULL &&
                  memchr(filter.data, ',', filter.size) == NULL;
    scan->done = done;
    scan->end = scan->count = scan->last = scan->bytes = 0;
    buf_reset(&scan->read);
    if (filter.size != 0) {
        pb_append_bytes(&scan->read, is_key ? READ__KEY : READ__FILTER, filter);
    }
    pb_append_varint(&scan->read, READ__LAST_PER_KEY, is_last_per_key);
    pb_append_varint(&scan->read, READ__MAX_RECORDS, scan->needs_one ? 1 : 10000);
    read_ask(call, from, buf_span(&scan->read), scanned);
}

/* --- one record --- */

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

static void got(struct jet_call *call, const struct jet_answer *answer)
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

static void got_at(struct jet_call *call, const struct jet_answer *answer)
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
    read_ask(call, offset, span_make(one, sizeof(one)), got_at);
}

static void get_found(struct jet_call *call, const struct jet_answer *answer)
{
    if (answer->error == ERR_OUT_OF_RANGE &&
        call->scan.from < error_view(answer->body).first_offset) {
        read_ask(call, 0, buf_span(&call->scan.read), scanned);
    } else if (answer->error == 0 && call->scan.last != 0) {
        get_at(call, call->scan.last);
    } else {
        got(call, answer);
    }
}

void jet_get(struct jet_call *call, struct span json, struct span subject)
{
    struct jet_object request;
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
    buf_release(&request.bytes);
}
