/* get: reads the requests for stored messages, and finds a single one. */
#include "frontd/nats/jetstream/private.h"

#include "common/base/err.h"
#include "common/base/minmax.h"
#include "common/base/topic.h"
#include "common/gateways/nats_header.h"

#include "frontd/session/auth.h"

enum { BATCH_BYTES_DEFAULT = 64 << 20, US_DIGITS = 6 };

static void get_release(void *state)
{
    struct jet_get *self = state;
    buf_release(&self->subjects);
    buf_release(&self->matchers);
}

static const struct jet_job job = {sizeof(struct jet_get), get_release};

static void json_answer(struct jet_call *call, const struct jet_get *self,
                        const struct record_walk *walk)
{
    LOCAL_JSON(out);
    struct span headers = jet_headers_of(call->jet, buf_span(&call->stream), &walk->record, "");
    LOCAL_BUF(stream);
    LOCAL_BUF(escaped);
    headers = nats_headers_in(call->jet->host->charset(call->jet->client), headers, &escaped);
    jet_show_name(&stream, buf_span(&call->stream), false);
    JSON_OBJECT (&out, "message") {
        json_put_text(&out, "subject", jet_subject_of(&walk->record, buf_span(&stream)));
        json_put_number(&out, "seq", walk->offset);
        if (headers.size != 0 && !self->omits_headers) {
            json_put_base64(&out, "hdrs", headers);
        }
        json_put_base64(&out, "data", walk->record.payload);
        jet_time_put(&out, "time", walk->ts_us);
    }
    call->is_counted = false; /* no advisory may show a message */
    jet_answer(call, &out);
}

static void got(struct jet_call *call, const struct gateway_answer *answer)
{
    struct record_walk walk = record_walk_of(answer);
    bool in_timers = call->scan.options.in_timers;
    if (answer->error == 0 && record_walk_next(&walk) && !(in_timers && walk.record.is_null)) {
        walk.offset += in_timers ? JET_SCHEDULE_BASE : 0;
        (call->is_direct ? jet_direct_send : json_answer)(call, jet_state(call, &job), &walk);
    } else if (answer->error == ERR_OUT_OF_RANGE || !jet_has_failed(call, answer)) {
        jet_refuse(call, JET_NO_MESSAGE, "");
    }
}

static void got_at(struct jet_call *call, const struct gateway_answer *answer)
{
    const struct jet_get *self = jet_state(call, &job);
    static const struct gateway_answer none = {.error = ERR_OUT_OF_RANGE};
    if (answer->error != 0 || call->scan.last == call->scan.options.from) {
        got(call, answer);
    } else if (call->scan.options.in_timers || !jet_retention_is_acked(call) ||
               !jet_dead_find(call, self->from, got)) {
        got(call, &none);
    }
}

/* A subject without messages may be that of a schedule. */
static void got_last(struct jet_call *call, const struct gateway_answer *answer)
{
    const struct jet_get *self = jet_state(call, &job);
    if (answer->error != 0 || call->scan.last != 0 || !jet_has_timers(call)) {
        got(call, answer);
        return;
    }
    jet_last_find(call, got,
                  (struct jet_scan_options){
                      .filter = buf_span(&self->matchers), .is_subject = true, .in_timers = true});
}

static void search(struct jet_call *call)
{
    const struct jet_get *self = jet_state(call, &job);
    struct rules_wish reading = {ACCESS_SUB, RULES_STREAM, buf_span(&call->stream), {0}};
    struct jet_scan_options one = {.from = self->from,
                                   .filter = buf_span(&self->matchers),
                                   .is_subject = true,
                                   .needs_one = true};
    if (self->kind == GET_MULTI) {
        jet_direct_multi(call, self);
    } else if (self->kind == GET_LAST) {
        jet_last_find(call, got_last, one);
    } else if (self->kind == GET_AT && jet_schedule_offset(self->from) != 0 &&
               jet_has_timers(call)) {
        JET_SCAN(call, got_at, .from = jet_schedule_offset(self->from), .in_timers = true,
                 .needs_one = true);
    } else if (self->kind != GET_BATCH) {
        jet_scan(call, self->kind == GET_AT ? got_at : got, one);
    } else if (auth_may(call->jet->session, &reading)) { /* counting needs no right */
        jet_direct_batch(call, self);
    } else { /* the session refuses this, and logs it */
        JET_SCAN(call, got, .from = 0);
    }
}

/* --- times --- */

static void time_found(struct jet_call *call, const struct gateway_answer *answer)
{
    struct jet_get *self = jet_state(call, &job);
    if (jet_has_failed(call, answer)) {
        return;
    }
    uint64_t offset = read_ok_view(answer->body).base_offset;
    if (self->kind != GET_MULTI) {
        self->from = offset;
        search(call);
    } else if (offset > 1) {
        self->up_to = offset - 1;
        search(call);
    } else {
        jet_send_status(call->jet, buf_span(&call->reply), "404 No Results");
    }
}

/* Rounded up, because programs go on one nanosecond after their last message. */
static uint64_t us_of(struct span time)
{
    size_t dot = span_find(time, '.');
    bool has_ns = false;
    for (size_t i = dot + 1; i < time.size && time.data[i] >= '0' && time.data[i] <= '9'; i++) {
        has_ns |= i > dot + US_DIGITS && time.data[i] != '0';
    }
    return jet_time_read(time) + has_ns;
}

static void time_find(struct jet_call *call, struct span time)
{
    LOCAL_BUF(body);
    VIEW_WRITE(&body, read, WITH(stream, buf_span(&call->stream)), .max_records = 1, .max_bytes = 1,
               .takes_skips = true);
    gateway_put_start(&body, READ__START, RAILGUN__START__AT__AT_TIMESTAMP, us_of(time));
    jet_ask(call, 0, BODY(READ), buf_span(&body), time_found);
}

/* --- the request --- */

/* A subject that is not valid has no messages, so it is left out. */
static void subject_add(struct jet_get *self, struct span subject)
{
    size_t size = self->matchers.size;
    buf_append_text(&self->matchers, size != 0 ? " " : "");
    if (!jet_matcher_append(&self->matchers, subject)) {
        self->matchers.size = size;
        return;
    }
    self->has_comma |= span_find(subject, ',') != subject.size;
    if (self->kind == GET_MULTI) {
        buf_append(&self->subjects, subject);
        buf_append_byte(&self->subjects, ' ');
    }
}

/* Returns false if it is no array of texts. */
static bool subjects_read(struct jet_get *self, struct span array)
{
    LOCAL_TEXTS(subjects);
    bool is_valid = jet_texts_read(&subjects, array, false);
    for (size_t i = 0; i < subjects.count; i++) {
        self->kind = GET_MULTI;
        subject_add(self, subjects.items[i]);
    }
    return is_valid;
}

/* Check the type of a member, and take the subjects of multi_last. */
static bool member_read(struct jet_get *self, const struct jet_field *member)
{
    struct span name = member->name;
    uint64_t number = 0;
    if (span_is(member->json, "null") || span_is(member->json, "\"\"") ||
        span_is(member->json, "-1")) {
        return true;
    }
    if (span_is(name, "seq") || span_is(name, "up_to_seq") || span_is(name, "batch") ||
        span_is(name, "max_bytes")) {
        return str_to_u64(member->json, &number) == 0;
    }
    if (span_is(name, "start_time") || span_is(name, "up_to_time")) {
        return jet_time_read(member->text) != 0;
    }
    if (span_is(name, "last_by_subj") || span_is(name, "next_by_subj")) {
        return member->text.size != 0;
    }
    return !span_is(name, "multi_last") || subjects_read(self, member->json);
}

/* Numbers beyond any stream's end stay beyond it. */
static uint64_t sequence_of(const struct jet_object *request, const char *name)
{
    uint64_t number = 0;
    return str_to_u64(jet_json(request, name), &number) == 0 ? min_u64(number, INT64_MAX) : 0;
}

/* Returns false after a refusal. */
static bool request_read(struct jet_call *call, struct jet_object *request, struct span json)
{
    struct jet_get *self = jet_state(call, &job);
    if (!jet_request_read(call, request, json,
                          "seq last_by_subj next_by_subj batch max_bytes start_time multi_last "
                          "up_to_seq up_to_time no_hdr")) {
        return false;
    }
    for (size_t i = 0; i < request->count; i++) {
        if (!member_read(self, &request->members[i])) {
            jet_refuse(call, JET_BAD_JSON, "a member has the wrong type");
            return false;
        }
    }
    self->from = sequence_of(request, "seq");
    self->up_to = sequence_of(request, "up_to_seq");
    self->batch = jet_number(request, "batch");
    self->bytes_max = jet_number(request, "max_bytes");
    self->omits_headers = jet_flag(request, "no_hdr");
    return true;
}

/* `key` is the end of the request's own subject. Returns NULL, or the hint of a refusal. */
static const char *problem_of(struct jet_call *call, const struct jet_object *request,
                              struct span key)
{
    const struct jet_get *self = jet_state(call, &job);
    int lasts = (key.size != 0) + (jet_text(request, "last_by_subj").size != 0);
    int subjects =
        lasts + (jet_text(request, "next_by_subj").size != 0) + (self->kind == GET_MULTI);
    int starts = lasts + (self->from != 0) + (jet_text(request, "start_time").size != 0);
    int ends = (key.size != 0) + (self->up_to != 0) + (jet_text(request, "up_to_time").size != 0);
    bool conflicts = subjects > 1 || starts > 1 || ends > 1 || (lasts != 0 && self->batch != 0);
    if (call->is_direct) {
        return subjects + starts == 0 ? "Empty Request" : conflicts ? "Bad Request" : NULL;
    }
    bool wants_many = self->batch != 0 || self->bytes_max != 0 || self->kind == GET_MULTI;
    return subjects + starts == 0 || conflicts || wants_many ? "" : NULL;
}

/* Choose the kind for a request with at most one subject. Returns false after a refusal. */
static bool subject_read(struct jet_call *call, const struct jet_object *request, struct span key)
{
    struct jet_get *self = jet_state(call, &job);
    struct span last = key.size != 0 ? key : jet_text(request, "last_by_subj");
    struct span subject = last.size != 0 ? last : jet_text(request, "next_by_subj");
    self->kind = last.size != 0                         ? GET_LAST
                 : self->batch != 0                     ? GET_BATCH
                 : subject.size != 0 || self->from == 0 ? GET_NEXT
                                                        : GET_AT;
    if (subject.size == 0 || (last.size == 0 && span_is(subject, ">"))) {
        return true; /* also records without a key */
    }
    subject_add(self, subject);
    if (self->matchers.size == 0) {
        jet_refuse(call, JET_NO_MESSAGE, "");
    } else if (self->has_comma && topic_has_wildcard(buf_span(&self->matchers))) {
        jet_refuse(call, JET_REFUSED, "a subject with a wildcard and a comma" JET_UNSUPPORTED);
    } else {
        return true;
    }
    return false;
}

static void get_as_asked(struct jet_call *call, struct span json, struct span subject)
{
    LOCAL_OBJECT(request);
    struct jet_get *self = jet_state(call, &job);
    if (!request_read(call, &request, json)) {
        return;
    }
    const char *problem = problem_of(call, &request, subject);
    struct span time = jet_text(&request, self->kind == GET_MULTI ? "up_to_time" : "start_time");
    self->bytes_max = self->bytes_max != 0 ? self->bytes_max : BATCH_BYTES_DEFAULT;
    if (problem != NULL) {
        jet_refuse(call, call->is_direct ? JET_BAD_REQUEST : JET_BAD_CHOICE, problem);
    } else if (self->kind == GET_MULTI && self->matchers.size == 0) {
        jet_send_status(call->jet, buf_span(&call->reply), "404 No Results");
    } else if (self->kind != GET_MULTI && !subject_read(call, &request, subject)) {
        return;
    } else if (time.size != 0) {
        time_find(call, time);
    } else {
        search(call);
    }
}

static bool value_take(struct jet_call *call, const struct record_walk *walk)
{
    static const struct jet_get plain = {.kind = GET_LAST};
    jet_direct_send(call, &plain, walk);
    return false;
}

static void value_sought(struct jet_call *call, const struct gateway_answer *answer)
{
    if (call->scan.last == 0) {
        struct jet_get *self = jet_state(call, &job);
        buf_append(&self->matchers, read_view(buf_span(&call->scan.read)).key);
        got_last(call, answer);
    }
}

void jet_get(struct jet_call *call, struct span json, struct span subject)
{
    if (call->reply.size == 0) {
        return;
    }
    if (json.size == 0 && subject.size != 0 && topic_check_subject(subject) == NULL) {
        /* the get of a bucket has no options */
        JET_SCAN(call, value_sought, .take = value_take, .filter = subject, .is_subject = true,
                 .needs_one = true, .is_last_per_key = true);
    } else {
        get_as_asked(call, json, subject);
    }
}
