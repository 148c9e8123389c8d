/* publish: PUB and HPUB. Consecutive messages form one EsPublish, whose receipt tells which
 * requests have no responders. The session refuses such a frame as a whole, so each message is
 * checked here first. Owns the batches until they are answered. */
#include "frontd/nats/core/private.h"

#include "common/base/topic.h"
#include "common/gateways/folded.h"
#include "common/gateways/jet_message.h"
#include "common/wire/fields.h"

#include "frontd/catalog/peers.h"
#include "frontd/topics/responses/reply_to.h"
#include "frontd/topics/routes/routes.h"
#include "frontd/session/auth.h"
#include "frontd/session/subject_rights.h"
#include "frontd/rgp/reply_rights.h"
#include "frontd/topics/switch/screen.h"

#define NATS_NO_SYS "$SYS, the system account," JET_UNSUPPORTED

enum {
    SMALL_BATCH_BYTES = 4 << 10,
    BATCH_BYTES = 64 << 10,
    BATCH_MESSAGES_MAX = 1000, /* their routes must fit into the smallest route cache */
};

struct batch {
    struct list of_client;
    uint32_t corr;
    uint32_t count;
    struct buf messages;
    bool has_requests;
    uint8_t is_request[BATCH_MESSAGES_MAX]; /* it gets a 503 if it has no receivers */
    size_t subject_size;
    uint8_t subject[TOPIC_SIZE_MAX]; /* of the last message */
};

static void batch_free(struct batch *self)
{
    list_remove(&self->of_client);
    buf_release(&self->messages);
    mem_free(self);
}

void nats_flush(struct nats_client *self)
{
    struct batch *batch = self->batch;
    if (batch != NULL) {
        self->batch = NULL;
        batch->corr = nats_next_number(self);
        list_push_back(&self->batches, &batch->of_client);
        gateway_send(&self->gateway, 0, batch->corr, BODY(ES_PUBLISH), buf_span(&batch->messages));
    }
}

/* Answer a native request. If it has ended, the reply is lost, as for an inbox without a SUB. */
static void reply(struct nats_client *self, const struct nats_message *message, struct span headers)
{
    LOCAL_BUF(body);
    struct span none = {0};
    nats_flush(self);
    pb_append_bytes(&body, REPLY__REPLY_TO, message->subject);
    es_append(&body, none, message->payload, none, headers, none);
    gateway_send(&self->gateway, 0, 0, BODY(REPLY), buf_span(&body));
}

static const char *subject_problem(const struct nats_client *self, struct span subject,
                                   struct span topic, struct span key)
{
    const struct batch *batch = self->batch;
    if (batch != NULL && span_equal(subject, span_make(batch->subject, batch->subject_size))) {
        return NULL;
    }
    const char *problem = topic_check(subject);
    if (problem == NULL && key.size > es_limits_default().key_bytes_max) {
        return "more than 128 bytes after the ID of the inbox";
    }
    if (problem == NULL && !inboxes_await_answer(self->gateway.session, topic, key) &&
        !auth_allows_topic(self->gateway.session, ACCESS_PUB, topic)) {
        return "no role or rule allows it";
    }
    return problem;
}

static bool may_be_mapped(const struct nats_client *self, struct span subject)
{
    return span_begins_with(subject, span_of("$JS.")) ||
           self->nats->frontd->settings->nats_api_prefix[0] != '\0';
}

static const char *reply_problem(const struct nats_client *self, struct span subject)
{
    bool is_topic = topic_check(subject) == NULL;
    if (!is_topic && topic_check_subject(subject) == NULL) {
        return "a reply subject over 255 bytes or 16 words" JET_UNSUPPORTED;
    }
    /* an answer must not acknowledge a message of JetStream */
    if (!is_topic || span_begins_with(subject, span_of("$JS.ACK."))) {
        return "the reply subject is not valid";
    }
    return reply_subject_is_allowed(self->gateway.session, subject)
               ? NULL
               : "no role or rule allows publishing to the reply subject";
}

/* `message` has a subject that fits into a topic, and that the client may use. */
static inline const char *add(struct nats_client *self, const struct nats_message *message,
                              struct span topic, struct span key, struct span headers,
                              bool is_stored)
{
    uint8_t address[1 + TOPIC_SIZE_MAX];
    struct span reply_to = {0};
    const char *problem = NULL;
    if (message->reply.size != 0 && (problem = reply_problem(self, message->reply)) == NULL) {
        address[0] = TOPIC_REPLY_PREFIX;
        memcpy(address + 1, message->reply.data, message->reply.size);
        reply_to = span_make(address, 1 + message->reply.size);
    } else if (problem != NULL && !is_stored) { /* a stream answers without that right */
        return problem;
    }
    if (self->batch == NULL) {
        self->batch = MEM_NEW(struct batch);
        list_init(&self->batch->of_client);
    }
    struct batch *batch = self->batch;
    if (reply_to.size != 0 && !is_stored && self->options.takes_no_responders) {
        batch->has_requests = true;
        batch->is_request[batch->count] = true;
    }
    batch->count++;
    batch->subject_size = message->subject.size;
    memcpy(batch->subject, message->subject.data, message->subject.size);
    es_append(&batch->messages, topic, message->payload, key, headers, reply_to);
    if (batch->messages.size >= BATCH_BYTES || batch->count == BATCH_MESSAGES_MAX) {
        nats_flush(self);
    } else if (batch->messages.size > SMALL_BATCH_BYTES && batch->messages.capacity < BATCH_BYTES) {
        (void) buf_reserve(&batch->messages, BATCH_BYTES); /* each step of growth would copy it */
    }
    return NULL;
}

static const char *add_folded(struct nats_client *self, const struct nats_message *message,
                              struct span headers, bool is_stored)
{
    struct nats_message folded = *message;
    LOCAL_BUF(topic);
    LOCAL_BUF(fields);
    if (!auth_allows_topic(self->gateway.session, ACCESS_PUB, message->subject)) {
        return "no role or rule allows it";
    }
    nats_fold(message->subject, &topic, &fields);
    buf_append(&fields, headers);
    folded.subject = buf_span(&topic);
    const char *problem =
        add(self, &folded, folded.subject, (struct span){0}, buf_span(&fields), is_stored);
    if (self->batch != NULL) {
        self->batch->subject_size = 0; /* the client must not use the folded topic unchecked */
    }
    return problem;
}

static const char *route(struct nats_client *self, const struct nats_message *message,
                         struct span headers, bool is_stored)
{
    struct span key;
    struct span topic = topic_split_inbox(message->subject, &key);
    const char *problem = subject_problem(self, message->subject, topic, key);
    if (problem == NULL) {
        return add(self, message, topic, key, headers, is_stored);
    }
    if (topic_check(message->subject) == NULL || topic_check_subject(message->subject) != NULL) {
        return problem;
    }
    if (!topic_is_inbox(topic)) {
        return add_folded(self, message, headers, is_stored);
    }
    return is_stored ? NULL : problem;
}

static void publish(struct nats_client *self, const struct nats_message *message, bool is_stored)
{
    struct buf *headers = &self->nats->headers;
    struct reply_to address;
    const char *problem =
        message->headers.size != 0 ? nats_headers_read(message->headers, headers) : NULL;
    if (problem == NULL && reply_to_read(message->subject, &address) == 0) {
        reply(self, message, buf_span(headers));
    } else if (problem == NULL) {
        problem = route(self, message, buf_span(headers), is_stored);
    }
    buf_reset(headers);
    if (problem != NULL) {
        nats_refuse(self, "Publish", message->subject, span_of(problem));
    }
}

/* --- JetStream --- */

static bool host_send(struct gateway_client *client, struct span to, const struct nats_message *it)
{
    return nats_send_here((struct nats_client *) client, to, it);
}

static void host_refuse(struct gateway_client *client, struct span subject, const char *reason)
{
    nats_refuse((struct nats_client *) client, "Publish", subject, span_of(reason));
}

static bool host_is_isolated(struct gateway_client *client)
{
    return nats_is_isolated(((struct nats_client *) client)->nats);
}

static void host_miss(struct gateway_client *client)
{
    ((struct nats_client *) client)->has_missed = true;
}

static enum nats_charset host_charset(struct gateway_client *client)
{
    return ((struct nats_client *) client)->options.charset;
}

const struct jet_host nats_jet_host = {
    .send = host_send,
    .is_bound = nats_is_bound,
    .is_isolated = host_is_isolated,
    .charset = host_charset,
    .miss = host_miss,
    .refuse = host_refuse,
};

/* A subscription must see the messages after it, and what they cause. But JetStream's answers need
 * no route, and a confirmation takes seconds while a node hangs. */
static bool must_wait(struct nats_client *self, struct span subject)
{
    return self->unconfirmed != 0 &&
           (self->unconfirmed_watchers != 0 || !screen_is_request(subject)) &&
           (self->unconfirmed != self->unconfirmed_inboxes || !jet_stores(self->jet, subject));
}

/* Whoever got a native request may answer it. Its address is a secret, which no rule can name. */
static bool is_permitted(struct nats_client *self, const struct nats_message *message)
{
    struct reply_to address;
    return (reply_to_read(message->subject, &address) == 0 &&
            !jet_stores(self->jet, message->subject)) ||
           (self->answers != NULL && nats_answers_allow(self, message->subject)) ||
           nats_permits_publish(self, message->subject);
}

static bool take(struct nats_client *self, const struct nats_message *message)
{
    struct rules_wish wish = {ACCESS_PUB, RULES_TOPIC, message->subject, {0}};
    if (subject_rights_apply(self->gateway.session) && !is_permitted(self, message)) {
        return true;
    }
    enum jet_result result =
        must_wait(self, message->subject) ? JET_AGAIN : jet_publish(self->jet, message);
    *self->nats->received += result != JET_AGAIN;
    if (self->answers != NULL && result != JET_AGAIN) {
        nats_answers_count(self, message->subject);
    }
    if (result == JET_NONE || (result == JET_STORED && auth_may(self->gateway.session, &wish))) {
        publish(self, message, result == JET_STORED);
    }
    if (result == JET_NONE && message->reply.size == 0) {
        nats_warn_if_isolated(self, message->subject);
    }
    return result != JET_AGAIN;
}

bool nats_publish(struct nats_client *self, const struct nats_message *message)
{
    const struct frontd *frontd = self->nats->frontd;
    if (message->headers.size != 0 && jet_is_only_traced(message->headers)) {
        nats_refuse(self, "Publish", message->subject, span_of("tracing" JET_UNSUPPORTED));
        return true;
    }
    if (!may_be_mapped(self, message->subject)) {
        return take(self, message);
    }
    struct nats_message mapped = *message;
    LOCAL_BUF(subject);
    if (jet_subject_map(frontd, message->subject, &subject)) {
        mapped.subject = buf_span(&subject);
    }
    return take(self, &mapped);
}

/* --- answers --- */

static void tell_no_responders(struct nats_client *self, struct es_message_view request)
{
    bool is_system = span_begins_with(request.topic, span_of("$SYS."));
    LOCAL_BUF(block);
    struct es_message native = {.topic = request.topic, .raw = request.encoded, .headers = 1};
    struct span whole = folded_take_subject(&native);
    buf_printf(&block, "NATS/1.0 503%s\r\nNats-Subject: ", is_system ? " " NATS_NO_SYS : "");
    buf_append(&block, whole.size != 0 ? whole : request.topic);
    buf_append_text(&block, request.key.size != 0 ? "." : "");
    buf_append(&block, request.key);
    buf_append_text(&block, "\r\n\r\n");
    struct nats_message status = {.subject = span_after(request.reply_to, 1),
                                  .headers = buf_span(&block)};
    /* Libraries do not show the text of this status. Tools ask for the user only in passing. */
    if (is_system && !span_is(request.topic, "$SYS.REQ.USER.INFO")) {
        nats_refuse(self, "Publish", request.topic, span_of(NATS_NO_SYS));
    }
    (void) nats_send_here(self, status.subject, &status); /* it may listen elsewhere */
}

static void read_receipt(struct nats_client *self, const struct batch *batch, struct span body)
{
    struct view_list matched = es_publish_ok_view(body).matched;
    struct view_list scanned = matched;
    struct span message;
    uint64_t receivers = 0;
    /* Usually each number is one byte, and no request lacks receivers. */
    if (view_next_number(&scanned, &receivers) && receivers != UINT32_MAX &&
        scanned.packed.size + 1 == batch->count &&
        (!batch->has_requests ||
         (receivers != 0 && memchr(scanned.packed.data, 0, scanned.packed.size) == NULL))) {
        return;
    }
    struct view_list messages = es_publish_view(buf_span(&batch->messages)).messages;
    for (uint32_t i = 0;
         view_next_number(&matched, &receivers) && view_next_bytes(&messages, &message); i++) {
        if (receivers == UINT32_MAX) {
            nats_refuse(self, "Publish", es_message_view(message).topic,
                        span_of("the message has too many receivers"));
        } else if (receivers == 0 && batch->is_request[i]) {
            tell_no_responders(self, es_message_view(message));
        }
    }
}

void nats_published(struct nats_client *self, const struct gateway_answer *frame)
{
    LIST_EACH (struct batch, batch, &self->batches, of_client) {
        if (batch->corr != frame->corr) {
            continue;
        }
        if (frame->type == BODY(ERROR)) {
            LOCAL_BUF(reason);
            buf_append(&reason,
                       frame->detail.size != 0 ? frame->detail : error_view(frame->body).text);
            if (batch->count > 1) {
                buf_printf(&reason, " (also for %u earlier messages)", batch->count - 1);
            }
            nats_refuse(self, "Publish", span_make(batch->subject, batch->subject_size),
                        buf_span(&reason));
        } else {
            read_receipt(self, batch, frame->body);
        }
        batch_free(batch);
        return;
    }
}

void nats_batches_free(struct nats_client *self)
{
    if (self->batch != NULL) {
        batch_free(self->batch);
    }
    LIST_EACH (struct batch, batch, &self->batches, of_client) {
        batch_free(batch);
    }
}
