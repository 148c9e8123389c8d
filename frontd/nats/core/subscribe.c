/* subscribe: SUB and UNSUB, and the way from EsDeliver to MSG and HMSG. Each SUB is a channel with
 * the policy WAIT. Owns the subscriptions. Frees them only in nats_subscriptions_sweep, because
 * they may end while messages are being written. */
#include "common/base/chore.h"
#include "frontd/nats/core/private.h"

#include "common/access/overlap.h"
#include "common/base/err.h"
#include "common/base/minmax.h"
#include "common/base/str.h"
#include "common/base/topic.h"
#include "common/gateways/folded.h"
#include "common/gateways/jet_config.h"
#include "common/gateways/nats_header.h"
#include "common/wire/fields.h"

#include "frontd/session/auth.h"

enum {
    OUT_BYTES = 96 << 10,    /* written to the connection at once */
    COPIED_BYTES_MAX = 4000, /* a larger payload is not collected, and more output not copied */
    LINE_OVERHEAD = 64,      /* the operation, spaces and sizes */
    SID_SIZE_MAX = 255,
};

struct nats_subscription {
    struct list of_index; /* `ended` of the client, or the ring of those with the same key */
    struct span sid;
    struct span subject;
    struct span queue;
    struct span key; /* the subject up to its first wildcard */
    struct buf group;
    struct buf unused; /* messages for its group that came after the end */
    uint64_t sent;
    uint64_t max; /* 0: no limit */
    uint32_t channel;
    bool is_long;    /* its matcher is wider than its subject */
    bool has_denied; /* a `subject:` rule denies some of its subjects */
    bool is_confirmed;
    bool is_ended;
    uint8_t texts[];
};

/* --- the tables --- */

static void index_add(struct nats_client *self, struct nats_subscription *one)
{
    one->key = one->subject;
    for (struct span rest = one->subject; rest.size != 0;) {
        struct span word = str_take(&rest, '.');
        if (span_is(word, "*") || span_is(word, ">")) {
            one->key.size = (size_t) (word.data - one->subject.data);
            self->wild_sizes |= UINT64_C(1) << one->key.size % 64;
            break;
        }
    }
    struct nats_subscription *same = hash_get(self->by_subject, one->key);
    (void) hash_put(self->by_sid, one->sid, one); /* the keys are new */
    (void) hash64_put(self->by_channel, one->channel, one);
    list_init(&one->of_index);
    if (same != NULL) {
        list_push_back(&same->of_index, &one->of_index);
    } else {
        (void) hash_put(self->by_subject, one->key, one);
    }
}

static void end(struct nats_client *self, struct nats_subscription *one)
{
    if (one->is_ended) {
        return;
    }
    one->is_ended = true;
    (void) hash_remove(self->by_sid, one->sid);
    if (hash_get(self->by_subject, one->key) == one) {
        struct nats_subscription *next =
            LIST_ENTRY(one->of_index.next, struct nats_subscription, of_index);
        (void) hash_remove(self->by_subject, one->key);
        if (next != one) {
            (void) hash_put(self->by_subject, next->key, next);
        }
    }
    list_move_back(&self->ended, &one->of_index);
    gateway_wake(&self->gateway);
    jet_interest(self->jet, one->subject);
}

static void confirm(struct nats_client *self, struct nats_subscription *one)
{
    if (!one->is_confirmed) {
        one->is_confirmed = true;
        self->unconfirmed--;
        self->unconfirmed_watchers -= span_begins_with(one->subject, span_of("$JS."));
        self->unconfirmed_inboxes -= span_begins_with(one->subject, span_of(TOPIC_INBOX));
    }
}

static void subscription_free(struct nats_subscription *self)
{
    buf_release(&self->group);
    buf_release(&self->unused);
    mem_free(self);
}

void nats_subscriptions_sweep(struct nats_client *self)
{
    LIST_POP_EACH (struct nats_subscription, one, &self->ended, of_index) {
        gateway_send(&self->gateway, one->channel, 0, BODY(CANCEL), (struct span){0});
        if (one->unused.size != 0) {
            LOCAL_BUF(head);
            pb_append_bytes(&head, ES_RETURN__GROUP, buf_span(&one->group));
            buf_append(&head, buf_span(&one->unused));
            gateway_send(&self->gateway, 0, 0, BODY(ES_RETURN), buf_span(&head));
        }
        confirm(self, one);
        (void) hash64_remove(self->by_channel, one->channel);
        subscription_free(one);
    }
}

/* The subscriptions of a client that has left. */
struct remains {
    struct hash64 *by_channel;
    size_t cursor;
};

static bool remains_free_some(void *ud)
{
    struct remains *self = ud;
    for (unsigned i = 0; i < CHORE_ITEMS; i++) {
        struct nats_subscription *one = hash64_next(self->by_channel, &self->cursor);
        if (one == NULL) {
            hash64_destroy(&self->by_channel);
            mem_free(self);
            return false;
        }
        subscription_free(one);
    }
    return true;
}

void nats_subscriptions_free(struct nats_client *self)
{
    hash_destroy(&self->by_sid);
    hash_destroy(&self->by_subject);
    if (self->by_channel != NULL) {
        struct remains *remains = MEM_NEW(struct remains);
        remains->by_channel = self->by_channel;
        self->by_channel = NULL;
        chore_discard(remains_free_some, remains);
    }
}

/* --- commands --- */

/* Members of a group get whole inboxes. So those with other subjects in one must be in another.
 * The switch reads its name, and gives a message to only one of those that overlap. */
static void name_group(struct buf *out, const struct nats_command *command)
{
    LOCAL_BUF(name);
    struct span key;
    (void) topic_split_inbox(command->message.subject, &key);
    buf_append(&name, command->queue);
    if (span_is(command->message.subject, TOPIC_INBOX ">")) {
        buf_append_text(&name, " #");
    } else if (key.size != 0) {
        LOCAL_BUF(matcher);
        bool is_valid =
            nats_matcher(key, &matcher) == NULL && !span_begins_with(key, span_of(TOPIC_INBOX));
        buf_append_byte(&name, ' ');
        buf_append(&name, is_valid ? buf_span(&matcher) : key);
    }
    foreign_name_encode(out, buf_span(&name));
}

/* Rules judge only short matchers. So a long one needs the right for all that begins like it. */
static bool may_subscribe(const struct nats_client *self, struct span matcher)
{
    LOCAL_BUF(wider);
    if (topic_check_matcher(matcher) == NULL || !topic_has_wildcard(matcher)) {
        return auth_allows_topic(self->gateway.session, ACCESS_SUB, matcher);
    }
    for (size_t count = 2; matcher.size != 0; count++) {
        struct span word = str_take(&matcher, '.');
        if (!nats_has_room_for_word(count, wider.size + word.size + strlen(".*"))) {
            break;
        }
        buf_append(&wider, word);
        buf_append_byte(&wider, '.');
    }
    buf_append_text(&wider, "*.#");
    return auth_allows_topic(self->gateway.session, ACCESS_SUB, buf_span(&wider));
}

/* Append the `matchers` of an EsSubscribe: one for topics, and one for folded subjects if that
 * differs. Returns NULL, or the reason for a refusal. */
static const char *matchers_append(const struct nats_client *self, struct span subject,
                                   struct buf *out)
{
    LOCAL_BUF(plain);
    LOCAL_BUF(whole);
    LOCAL_BUF(folded);
    const char *problem = nats_matcher(subject, &plain);
    bool folds = (problem != NULL || topic_has_wildcard(buf_span(&plain))) &&
                 !span_begins_with(subject, span_of(TOPIC_INBOX)) &&
                 jet_matcher_append(&whole, subject);
    if (problem != NULL && !folds) {
        return problem;
    }
    if (!may_subscribe(self, buf_span(problem == NULL ? &plain : &whole))) {
        return "matcher: no rule allows all its topics";
    }
    if (problem == NULL) {
        pb_append_bytes(out, ES_SUBSCRIBE__MATCHERS, buf_span(&plain));
    }
    if (folds) { /* the session drops a repeated matcher */
        folded_matcher_append(&folded, subject);
        pb_append_bytes(out, ES_SUBSCRIBE__MATCHERS, buf_span(&folded));
    }
    return NULL;
}

static void send_subscribe(struct nats_client *self, const struct nats_subscription *one,
                           struct span matchers)
{
    LOCAL_BUF(body);
    buf_append(&body, matchers);
    if (one->group.size != 0) {
        pb_append_bytes(&body, ES_SUBSCRIBE__GROUP, buf_span(&one->group));
    }
    VIEW_WRITE(&body, es_subscribe, WITH(policy, RAILGUN__ES_SUBSCRIBE__POLICY__WAIT),
               WITH(no_echo, !self->options.has_echo));
    gateway_send(&self->gateway, one->channel, one->channel, BODY(ES_SUBSCRIBE), buf_span(&body));
}

static bool has_many_words(struct span subject)
{
    for (size_t count = 0; count < TOPIC_WORDS_MAX && subject.size != 0; count++) {
        (void) str_take(&subject, '.');
    }
    return subject.size != 0;
}

void nats_subscribe(struct nats_client *self, const struct nats_command *command)
{
    struct span subject = command->message.subject;
    struct span sid = command->sid;
    struct span queue = command->queue;
    const struct rules_wish wish = {ACCESS_SUB, RULES_SUBJECT, subject, queue};
    enum rules_reach reach = nats_reach(self, &wish);
    if (reach == RULES_NONE) {
        nats_deny(self, &wish, (struct span){0});
        return;
    }
    LOCAL_BUF(matchers);
    const char *problem =
        sid.size > SID_SIZE_MAX ? "the sid is too long" : matchers_append(self, subject, &matchers);
    if (problem != NULL) {
        nats_refuse(self, "Subscription", subject, span_of(problem));
    } else if (hash_get(self->by_sid, sid) == NULL) { /* NATS ignores a repeated sid, too */
        struct nats_subscription *one =
            mem_new(sizeof(*one) + subject.size + sid.size + queue.size);
        one->subject = span_make(memcpy(one->texts, subject.data, subject.size), subject.size);
        one->sid = span_make(memcpy(one->texts + subject.size, sid.data, sid.size), sid.size);
        one->queue = span_make(one->texts + subject.size + sid.size, queue.size);
        span_copy(one->texts + subject.size + sid.size, queue);
        one->has_denied = reach == RULES_SOME;
        self->hides_stored |= overlap_with_deny(self->gateway.session->who.rules, &wish);
        one->is_long = has_many_words(subject);
        one->channel = nats_next_number(self);
        if (command->queue.size != 0) {
            name_group(&one->group, command);
        }
        index_add(self, one);
        self->unconfirmed++;
        self->unconfirmed_watchers += span_begins_with(subject, span_of("$JS."));
        self->unconfirmed_inboxes += span_begins_with(subject, span_of(TOPIC_INBOX));
        send_subscribe(self, one, buf_span(&matchers));
        jet_interest(self->jet, subject);
    }
}

void nats_unsubscribe(struct nats_client *self, const struct nats_command *command)
{
    struct nats_subscription *one = hash_get(self->by_sid, command->sid);
    if (one != NULL && command->max > one->sent) {
        one->max = command->max;
    } else if (one != NULL) {
        end(self, one);
        nats_subscriptions_sweep(self);
    }
}

void nats_subscriptions_check(struct nats_client *self)
{
    HASH64_EACH (struct nats_subscription, one, self->by_channel) {
        const struct rules_wish wish = {ACCESS_SUB, RULES_SUBJECT, one->subject, one->queue};
        LOCAL_BUF(matchers);
        if (one->is_ended) {
            continue;
        }
        enum rules_reach reach = nats_reach(self, &wish);
        one->has_denied = reach == RULES_SOME;
        self->hides_stored |= overlap_with_deny(self->gateway.session->who.rules, &wish);
        if (reach == RULES_NONE || matchers_append(self, one->subject, &matchers) != NULL) {
            nats_deny(self, &wish, one->sid);
            end(self, one);
        } else {
            jet_start_pushes(self->jet, one->subject); /* they may be allowed now */
        }
    }
}

struct span nats_subject_of(const struct nats_client *self, struct span sid)
{
    const struct nats_subscription *one = hash_get(self->by_sid, sid);
    return one != NULL ? one->subject : span_of("");
}

void nats_each_subscription(const struct nats_client *self, nats_interest_fn *visit, void *ud)
{
    HASH_EACH (const struct nats_subscription, one, self->by_sid) {
        visit(ud, &(struct nats_interest){one->subject, one->queue, one->sid, one->sent, one->max});
    }
}

struct span nats_channel_subject(const struct session *session, uint32_t channel)
{
    const struct nats_client *self = session->outlet_ud;
    const struct nats_subscription *one = hash64_get(self->by_channel, channel);
    return one != NULL && !one->is_ended ? one->subject : span_of("");
}

struct span nats_key_start(const struct session *session, uint32_t channel)
{
    const struct nats_client *self = session->outlet_ud;
    const struct nats_subscription *one = hash64_get(self->by_channel, channel);
    struct span words = {0};
    if (one != NULL) {
        (void) topic_split_inbox(one->key, &words);
        words.size -= words.size != 0 && one->key.size != one->subject.size; /* the last dot */
    }
    return words;
}

/* --- messages --- */

static uint8_t *put_word(uint8_t *at, struct span word)
{
    if (word.size == 0) {
        return at;
    }
    *at = ' ';
    return mempcpy(at + 1, word.data, word.size);
}

static uint8_t *put_size(uint8_t *at, size_t size)
{
    uint8_t digits[20];
    size_t first = sizeof(digits);
    do {
        digits[--first] = (uint8_t) ('0' + size % 10);
        size /= 10;
    } while (size != 0);
    return put_word(at, span_make(digits + first, sizeof(digits) - first));
}

static void write_out(struct nats_client *self, struct span tail)
{
    struct buf *out = &self->nats->out;
    if (out->size > COPIED_BYTES_MAX) {
        out->data =
            mem_resize(out->data, out->size, 1); /* the connection counts only the content */
        out->capacity = out->size;
        struct slice whole = {payload_wrap(out->data, out->size, mem_free, out->data),
                              buf_span(out)};
        if (whole.owner != NULL) {
            *out = (struct buf){0};
            nats_write(self, span_of(""), span_of(""), &whole);
            slice_release(&whole);
        }
    }
    if (out->size + tail.size != 0) {
        nats_write(self, buf_span(out), tail, NULL);
    }
    buf_reset(out);
}

/* Call write_out after the last one. */
static void write_message(struct nats_client *self, struct nats_subscription *one,
                          const struct nats_message *message)
{
    struct buf *out = &self->nats->out;
    struct span headers = message->headers;
    LOCAL_BUF(escaped);
    headers.size = self->options.takes_headers ? headers.size : 0;
    if (self->options.charset != NATS_ANY_BYTES) {
        headers = nats_headers_in(self->options.charset, headers, &escaped);
    }
    uint8_t *start = buf_reserve(out, message->subject.size + one->sid.size + message->reply.size +
                                          LINE_OVERHEAD);
    uint8_t *at = headers.size != 0 ? mempcpy(start, "HMSG", 4) : mempcpy(start, "MSG", 3);
    at = put_word(put_word(put_word(at, message->subject), one->sid), message->reply);
    at = headers.size != 0 ? put_size(at, headers.size) : at;
    at = mempcpy(put_size(at, headers.size + message->payload.size), "\r\n", 2);
    buf_advance(out, (size_t) (at - start));
    buf_append(out, headers);
    if (message->payload.size > COPIED_BYTES_MAX || out->size >= OUT_BYTES) {
        write_out(self, message->payload);
    } else {
        buf_append(out, message->payload);
    }
    buf_append(out, span_make("\r\n", 2));
    if (self->answers != NULL && message->reply.size != 0) {
        nats_answers_await(self, message->reply);
    }
    ++*self->nats->sent;
    self->figures.traffic.out_messages++;
    self->figures.traffic.out_bytes += headers.size + message->payload.size;
    if (++one->sent == one->max) {
        end(self, one);
    }
}

/* The subject of a message in an inbox: its topic and its key. Empty if that is not valid. */
static struct span inbox_subject(const struct es_message *message, uint8_t room[TOPIC_SIZE_MAX])
{
    if (message->key.size == 0) {
        return message->topic;
    }
    struct span subject = {room, message->topic.size + 1 + message->key.size};
    if (subject.size > TOPIC_SIZE_MAX) {
        return (struct span){0};
    }
    uint8_t *at = mempcpy(room, message->topic.data, message->topic.size);
    *at = '.';
    memcpy(at + 1, message->key.data, message->key.size);
    subject.size = topic_check(subject) == NULL ? subject.size : 0;
    return subject;
}

static void deliver(struct nats_client *self, struct nats_subscription *one, struct span messages)
{
    struct buf *block = &self->nats->block;
    struct es_limits limits = es_limits_accepted();
    struct es_message native;
    uint8_t room[TOPIC_SIZE_MAX];
    (void) buf_reserve(&self->nats->out, min_u64(messages.size * 2, OUT_BYTES));
    while (!one->is_ended && es_next(&messages, &limits, &native) == 1) {
        struct nats_message message = {native.topic, native.reply_to, {0}, native.payload};
        struct span whole = native.headers != 0 ? folded_take_subject(&native) : (struct span){0};
        bool is_inbox = topic_is_inbox(native.topic);
        if (is_inbox || whole.size != 0) {
            message.subject = is_inbox ? inbox_subject(&native, room) : whole;
        }
        if ((is_inbox || whole.size != 0 || one->is_long) &&
            !nats_matches(one->subject, message.subject)) {
            continue;
        }
        if (topic_is_reply(message.reply)) {
            message.reply = span_make(message.reply.data + 1, message.reply.size - 1);
        }
        if (native.headers != 0 && !jet_copy_read(self->jet, &native, &message)) {
            nats_headers_write(native.raw, block);
            message.headers = buf_span(block);
        }
        if (message.subject.size != 0) {
            write_message(self, one, &message);
        }
        buf_reset(block);
    }
    write_out(self, (struct span){0});
    if (one->group.size != 0) {
        buf_append(&one->unused, messages);
    }
}

struct sending {
    struct span to;
    const struct nats_message *message;
    struct nats_subscription *worker; /* the one with a queue group that got it */
    bool is_found;
};

static bool is_denied(const struct nats_client *self, const struct nats_subscription *one,
                      struct span subject)
{
    const struct rules_wish wish = {ACCESS_SUB, RULES_SUBJECT, subject, one->queue};
    return rules_denial(self->gateway.session->who.rules, &wish) != NULL;
}

static void send_if_free(struct nats_client *self, struct list *node, struct sending *sending)
{
    struct nats_subscription *one = LIST_ENTRY(node, struct nats_subscription, of_index);
    if (one->key.size != one->subject.size && !nats_matches(one->subject, sending->to)) {
        return;
    }
    if (one->has_denied && is_denied(self, one, sending->to)) {
        return;
    }
    sending->is_found = true;
    if (sending->message != NULL && self->hides_stored &&
        is_denied(self, one, sending->message->subject)) {
        return;
    }
    if (sending->message != NULL && (one->group.size == 0 || sending->worker == NULL)) {
        sending->worker = one->group.size != 0 ? one : sending->worker;
        write_message(self, one, sending->message);
    }
}

static void send_by_key(struct nats_client *self, struct span key, struct sending *sending)
{
    struct nats_subscription *first = hash_get(self->by_subject, key);
    const struct nats_subscription *earlier = sending->worker;
    if (first == NULL) {
        return;
    }
    LIST_FOREACH (&first->of_index, node) {
        send_if_free(self, node, sending);
    }
    send_if_free(self, &first->of_index, sending);
    struct nats_subscription *worker = sending->worker;
    if (worker != earlier && worker != first && !worker->is_ended) { /* it is the last next time */
        (void) hash_remove(self->by_subject, key);
        (void) hash_put(self->by_subject, worker->key, worker);
    }
}

bool nats_send_here(struct nats_client *self, struct span to, const struct nats_message *message)
{
    struct sending sending = {.to = to, .message = message};
    send_by_key(self, to, &sending);
    for (uint64_t sizes = self->wild_sizes; sizes != 0; sizes &= sizes - 1) {
        for (size_t size = (size_t) __builtin_ctzll(sizes); size < to.size; size += 64) {
            if (size == 0 || to.data[size - 1] == '.') {
                send_by_key(self, span_make(to.data, size), &sending);
            }
        }
    }
    write_out(self, (struct span){0});
    return sending.is_found;
}

bool nats_is_bound(struct gateway_client *client, struct span subject, struct span queue)
{
    struct nats_subscription *first =
        hash_get(((struct nats_client *) client)->by_subject, subject);
    struct nats_subscription *one = first;
    LOCAL_BUF(group);
    if (queue.size != 0) {
        name_group(&group, &(struct nats_command){.message.subject = subject, .queue = queue});
    }
    while (one != NULL && !span_equal(buf_span(&one->group), buf_span(&group))) {
        one = LIST_ENTRY(one->of_index.next, struct nats_subscription, of_index);
        one = one != first ? one : NULL;
    }
    return one != NULL;
}

void nats_channel_frame(struct nats_client *self, const struct gateway_answer *frame)
{
    struct nats_subscription *one = hash64_get(self->by_channel, frame->channel);
    if (one == NULL) {
        return;
    }
    if (frame->type == BODY(ES_DELIVER)) {
        deliver(self, one, frame->body);
    } else if (frame->type == BODY(ES_SUBSCRIBE_OK)) {
        confirm(self, one);
    } else if (!one->is_ended && (frame->type == BODY(ERROR) || frame->type == BODY(CANCEL))) {
        const struct err_info *info = err_find((int) error_view(frame->body).code);
        if (frame->type == BODY(CANCEL) &&
            err_find((int) cancel_view(frame->body).code) == err_find(ERR_DENIED)) {
            nats_refuse(self, "Subscription", one->subject, cancel_view(frame->body).detail);
        } else if (frame->type == BODY(CANCEL) || info == NULL || info->class_ == ERR_CLASS_RETRY) {
            conn_finish(self->gateway.conn); /* only then do clients subscribe again */
        } else {
            nats_refuse(self, "Subscription", one->subject, frame->detail);
        }
        end(self, one);
    }
}
