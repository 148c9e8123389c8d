/* jetstream: see the header. Owns the open calls, and answers for the other files. */
#include "frontd/jetstream/private.h"

#include "common/base/err.h"
#include "common/base/json.h"
#include "common/base/mem.h"
#include "common/base/rand.h"
#include "common/wire/client.view.h"

#include "frontd/catalog/to_raftd.h"

enum { CALLS_MAX = 1024 };

/* --- frames and calls --- */

void jet_tell(struct jet *self, uint32_t channel, uint64_t corr, uint32_t type, struct span body)
{
    gateway_send(self->client, channel, corr, type, body, (struct span){0});
}

void jet_flush(struct jet *self)
{
    jet_store_flush(self);
    while (!list_is_empty(&self->acking)) {
        jet_acks_flush(LIST_ENTRY(self->acking.next, struct jet_member, acking));
    }
}

static void pause_end(struct wheel_timer *timer, void *ud)
{
    const struct jet_call *call = ud;
    (void) timer;
    jet_output(call->jet, &(struct gateway_frame){.corr = call->corr});
}

struct jet_call *jet_call_new(struct jet *jet, struct span reply)
{
    struct jet_call *call = MEM_NEW(struct jet_call);
    call->jet = jet;
    list_init(&call->link);
    wheel_timer_init(&call->timer, pause_end, call);
    buf_append(&call->reply, reply);
    return call;
}

void jet_call_leave(struct jet_call *call)
{
    if (call->done != NULL) {
        return;
    }
    struct jet_member *member = hash64_get(call->jet->channels, call->channel);
    if (member != NULL && member->is_new) {
        member->is_new = false;
        jet_member_wake(member);
    }
    struct buf *bufs[] = {&call->reply,     &call->stream,       &call->group,
                          &call->items,     &call->data,         &call->info,
                          &call->scan.read, &call->scan.offsets, &call->spec};
    for (size_t i = 0; i < sizeof(bufs) / sizeof(bufs[0]); i++) {
        buf_release(bufs[i]);
    }
    list_remove(&call->link);
    wheel_cancel(loop_wheel(call->jet->frontd->loop), &call->timer);
    mem_free(call);
}

static void ask(struct jet_call *call, uint32_t channel, uint64_t mark, uint32_t type,
                struct buf *body)
{
    uint64_t corr = mark | ++call->jet->last_corr;
    (void) hash64_put(call->jet->calls, corr, call);
    jet_tell(call->jet, channel, corr, type, buf_span(body));
    buf_release(body);
}

void jet_ask(struct jet_call *call, uint32_t channel, uint32_t type, struct buf *body,
             jet_done_fn *done)
{
    call->done = done;
    ask(call, channel, 0, type, body);
}

void jet_ask_own(struct jet_call *call, uint32_t type, struct buf *body, jet_done_fn *done)
{
    call->done = done;
    ask(call, 0, SESSION_CORR_OWN, type, body);
}

void jet_pause(struct jet_call *call, uint64_t ms, jet_done_fn *done)
{
    call->done = done;
    call->corr = ++call->jet->last_corr;
    (void) hash64_put(call->jet->calls, call->corr, call);
    loop_timer_start(call->jet->frontd->loop, &call->timer, ms);
}

void jet_output(struct jet *self, const struct gateway_frame *frame)
{
    uint64_t corr = frame->corr;
    struct jet_answer answer = {frame->type, frame->body, frame->batch, 0};
    struct jet_call *call = corr != 0 ? hash64_remove(self->calls, corr) : NULL;
    struct jet_member *member = hash64_get(self->channels, frame->channel);
    if (frame->type == BODY(ERROR)) {
        answer.error = -(int) error_view(frame->body).code;
    }
    if (call != NULL) {
        jet_done_fn *done = call->done;
        call->done = NULL;
        done(call, &answer);
        jet_call_leave(call);
    } else if (member != NULL) {
        jet_member_output(member, corr, &answer);
    }
    if ((call != NULL && self->is_waiting) || !list_is_empty(&self->acking)) {
        self->is_waiting = false;
        gateway_wake(self->client);
    }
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

void jet_send_error(struct jet *self, struct span to, enum jet_code code, const char *text)
{
    LOCAL_BUF(out);
    if ((code == JET_NO_STREAM || code == JET_NO_CONSUMER) &&
        self->host->is_isolated(self->client)) {
        code = JET_UNAVAILABLE;
        text = "this node is cut off or outdated, and does not know the name";
    }
    bool is_missing = code == JET_NO_STREAM || code == JET_NO_CONSUMER || code == JET_NO_MESSAGE;
    int status = code == JET_UNAVAILABLE ? 503 : 400;
    buf_printf(&out, "{\"error\":{\"code\":%d,\"err_code\":%d,\"description\":",
               is_missing ? 404 : status, (int) code);
    json_string(&out, span_of(text));
    buf_append_text(&out, "}}");
    jet_send(self, to, buf_span(&out));
}

void jet_send_failure(struct jet *self, struct span to, int error, struct span detail)
{
    const struct err_info *info = err_find(error);
    enum jet_code code =
        info != NULL && info->class_ == ERR_CLASS_REJECT ? JET_BAD_REQUEST : JET_UNAVAILABLE;
    LOCAL_BUF(text);
    gateway_error_text(&text, error, detail);
    if (error == ERR_BAD_CONFIG || error == ERR_IMMUTABLE) {
        code = strstr(buf_text(&text), "overlap") != NULL ? JET_OVERLAP : JET_REFUSED;
    }
    if (error == ERR_NOT_FOUND || error == ERR_ENSURE_FIRST || error == ERR_STREAM_DELETED) {
        jet_send_error(self, to, JET_NO_STREAM, "stream not found");
    } else {
        jet_send_error(self, to, error == ERR_TOO_LARGE ? JET_TOO_LARGE : code, buf_text(&text));
    }
}

void jet_refuse(struct jet_call *call, enum jet_code code, const char *text)
{
    jet_send_error(call->jet, buf_span(&call->reply), code, text);
}

bool jet_has_failed(struct jet_call *call, const struct jet_answer *answer)
{
    if (answer->error == ERR_NOT_FOUND && call->group.size != 0 &&
        jet_find_stream(call->jet, buf_span(&call->stream)) != NULL) {
        jet_refuse(call, JET_NO_CONSUMER, "consumer not found");
    } else if (answer->error != 0) {
        jet_send_failure(call->jet, buf_span(&call->reply), answer->error,
                         error_view(answer->body).detail);
    }
    return answer->error != 0;
}

/* --- names --- */

static void append_replacing(struct buf *out, struct span name, uint8_t from, uint8_t to)
{
    for (size_t i = 0; i < name.size; i++) {
        buf_append_byte(out, name.data[i] == from ? to : name.data[i]);
    }
}

void jet_stream_name(struct buf *out, struct span shown)
{
    append_replacing(out, shown, '~', '.');
}

void jet_group_name(struct buf *out, struct span shown)
{
    LOCAL_BUF(name);
    append_replacing(&name, shown, '~', '.');
    if (name.size != 0) {
        foreign_name_encode(out, buf_span(&name));
    }
}

void jet_show_name(struct buf *out, struct span name, bool is_group)
{
    LOCAL_BUF(given);
    if (is_group) {
        foreign_name_decode(&given, name);
    }
    append_replacing(out, is_group ? buf_span(&given) : name, '.', '~');
}

const struct catalog_stream *jet_find_stream(const struct jet *self, struct span name)
{
    return catalog_find_stream(self->frontd->catalog, self->session->namespace_, name);
}

const struct catalog_group *jet_find_group(const struct jet *self, struct span stream,
                                           struct span name)
{
    const struct catalog_stream *found = jet_find_stream(self, stream);
    return found != NULL ? catalog_find_group(self->frontd->catalog, found, name) : NULL;
}

/* --- input --- */

static inline bool take_prefix(struct span *text, const char *prefix)
{
    size_t size = strlen(prefix);
    bool is_there = span_begins_with(*text, span_make(prefix, size));
    *text = is_there ? span_make(text->data + size, text->size - size) : *text;
    return is_there;
}

static enum jet_result api_publish(struct jet *self, struct span rest,
                                   const struct nats_message *message)
{
    if (take_prefix(&rest, "ACK.")) {
        self->is_waiting = !jet_ack(self, rest, message);
        return self->is_waiting ? JET_AGAIN : JET_TAKEN;
    }
    if (take_prefix(&rest, "FC.")) {
        jet_flow_answer(self, rest);
    } else {
        bool is_pull = take_prefix(&rest, "API.CONSUMER.MSG.NEXT.");
        /* another node may just have created or changed what the request names */
        if ((!is_pull || hash_get(self->members, rest) == NULL) &&
            !self->host->is_isolated(self->client) &&
            !to_raftd_is_fresh(self->frontd->raftd, &self->catalog_mark)) {
            conn_block(self->client->conn);
            return JET_AGAIN;
        }
        self->catalog_mark = 0;
        jet_flush(self);
        if (is_pull) {
            jet_pull_request(self, rest, message->reply, message->payload);
        } else {
            jet_api(self, rest, message);
        }
    }
    return JET_TAKEN;
}

enum jet_result jet_publish(struct jet *self, const struct nats_message *message)
{
    struct span rest = message->subject;
    bool is_api = take_prefix(&rest, "$JS.");
    struct span stream = is_api ? rest : jet_index_stream(self, rest, false);
    if (stream.size == 0) {
        return JET_NONE;
    }
    if (hash64_count(self->calls) >= CALLS_MAX ||
        (hash64_count(self->calls) != 0 &&
         self->session->publish_bytes + self->client->frames.bytes >
             self->frontd->settings->publish_window_bytes / 2)) {
        self->is_waiting = true;
        return JET_AGAIN;
    }
    if (is_api) {
        return api_publish(self, rest, message);
    }
    struct nats_message stored = *message;
    stored.reply.size = self->is_silent ? 0 : stored.reply.size;
    jet_store(self, stream, &stored);
    return JET_STORED;
}

bool jet_stores(struct jet *self, struct span subject)
{
    return jet_index_stream(self, subject, false).size != 0;
}

void jet_interest(struct jet *self, struct span subject)
{
    size_t cursor = 0;
    struct jet_member *member = NULL;
    while ((member = hash_next(self->members, &cursor)) != NULL) {
        if (span_equal(buf_span(&member->deliver_subject), subject)) {
            jet_member_wake(member);
        }
    }
    jet_index_attach(self, subject);
}

/* --- life cycle --- */

struct jet *jet_new(struct jetstream *shared, struct gateway_client *client,
                    const struct jet_host *host)
{
    struct jet *self = MEM_NEW(struct jet);
    *self = (struct jet){
        .shared = shared,
        .frontd = shared->frontd,
        .session = client->session,
        .host = host,
        .client = client,
        .id = entropy_u64(),
        .last_corr = JET_NUMBERS_FROM,
        .calls = hash64_new(),
        .members = hash_new(),
        .channels = hash64_new(),
    };
    self->session->has_marked_corrs = true;
    list_push_back(&shared->connections, &self->link);
    list_init(&self->batches);
    list_init(&self->acking);
    return self;
}

void jet_destroy(struct jet **self)
{
    struct jet *jet = *self;
    struct jet_member *member = NULL;
    struct jet_call *call = NULL;
    size_t cursor = 0;
    if (jet == NULL) {
        return;
    }
    jet_store_flush(jet);
    while ((member = hash_next(jet->members, &cursor)) != NULL) {
        jet_member_end(member, NULL);
    }
    for (cursor = 0; (call = hash64_next(jet->calls, &cursor)) != NULL;) {
        call->done = NULL;
        jet_call_leave(call);
    }
    list_remove(&jet->link);
    hash64_destroy(&jet->calls);
    hash_destroy(&jet->members);
    hash64_destroy(&jet->channels);
    buf_release(&jet->lost);
    buf_release(&jet->text);
    buf_release(&jet->headers);
    MEM_FREE(*self);
}
