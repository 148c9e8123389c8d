/* jetstream: see the header. Passes each message and frame to the file that handles it. */
#include "frontd/nats/jetstream/member.h"

#include "common/base/invariant.h"
#include "common/base/mem.h"
#include "common/base/rand.h"
#include "common/base/str.h"

#include "frontd/catalog/peers.h"
#include "frontd/nats/jetstream/offline.h"
#include "frontd/session/auth.h"

enum { CALLS_MAX = 1024 };

static bool apply_held_ack(void *ud, const struct nats_message *message)
{
    return jet_ack(ud, message->subject, message);
}

void jet_flush(struct jet *self)
{
    gateway_publisher_flush(self->store.publisher);
    held_acks_apply(&self->store.held, apply_held_ack, self);
    while (!list_is_empty(&self->acking)) {
        jet_acks_flush(LIST_ENTRY(self->acking.next, struct jet_member, acking));
    }
}

void jet_output(struct jet *self, const struct gateway_answer *frame)
{
    struct jet_member *member = jet_member_at(self, frame->channel);
    if (member != NULL) {
        jet_member_output(member, frame);
        INVARIANT_SLOW(jet_member_invariant(jet_member_at(self, frame->channel)));
    }
    if (!list_is_empty(&self->acking)) {
        gateway_wake(self->client);
    }
}

/* --- input --- */

static inline bool take_prefix(struct span *text, const char *prefix)
{
    size_t size = strlen(prefix);
    bool is_there = span_begins_with(*text, span_make(prefix, size));
    *text = is_there ? span_make(text->data + size, text->size - size) : *text;
    return is_there;
}

/* Like a publish, a get from a known table needs only the stream's leader. */
static bool gets_from_table(struct jet *self, struct span rest)
{
    if (!take_prefix(&rest, "API.DIRECT.GET.") && !take_prefix(&rest, "API.STREAM.MSG.GET.")) {
        return false;
    }
    buf_reset(&self->text);
    jet_stream_name(&self->text, str_take(&rest, '.'));
    const struct catalog_stream *stream = jet_find_stream(self, buf_span(&self->text));
    if (stream == NULL) {
        return false;
    }
    if (!uuid_equal(&stream->id, &self->table.id) || stream->version != self->table.version) {
        if (!stream_spec_view(stream->spec).table) {
            return false;
        }
        self->table.id = stream->id;
        self->table.version = stream->version;
    }
    return true;
}

/* Must the request wait at the read barrier? Another node may just have created or changed what it
 * names. On a lone node, only a group that a consumer has created can be missing. */
static bool awaits_leader(struct jet *self, struct span rest, bool is_pull)
{
    if ((is_pull ? hash_get(self->members, rest) != NULL : gets_from_table(self, rest)) ||
        self->host->is_isolated(self->client)) {
        return false;
    }
    if (self->frontd->peers->node_count <= 1 && !jet_may_miss_group(self, rest, is_pull)) {
        return false;
    }
    return session_check_barrier(self->session, &self->wait, BARRIER_BRIEF_MS) == BARRIER_WAITS;
}

static bool pulls_offline(struct jet *self, struct span rest)
{
    buf_reset(&self->text);
    jet_stream_name(&self->text, str_take(&rest, '.'));
    return jet_is_offline(self, buf_span(&self->text)) &&
           auth_sees(self->session, buf_span(&self->text));
}

/* Returns false if the input must wait. */
static bool take_ack(struct jet *self, struct span rest, const struct nats_message *message)
{
    struct span word = message->payload;
    if (!held_acks_must_wait(&self->store.held) || take_prefix(&word, "-NAK") ||
        take_prefix(&word, "+WPI")) {
        return jet_ack(self, rest, message);
    }
    return held_acks_add(&self->store.held, &(struct nats_message){.subject = rest,
                                                                   .reply = message->reply,
                                                                   .payload = message->payload});
}

static enum jet_result api_publish(struct jet *self, struct span rest,
                                   const struct nats_message *message)
{
    if (take_prefix(&rest, "ACK.")) {
        if (!take_ack(self, rest, message)) {
            return JET_AGAIN;
        }
        jet_trace(self, message);
    } else if (take_prefix(&rest, "FC.")) {
        jet_trace(self, message);
        jet_flow_answer(self, rest);
    } else {
        bool is_pull = take_prefix(&rest, "API.CONSUMER.MSG.NEXT.");
        if (awaits_leader(self, rest, is_pull)) {
            conn_block(self->client->conn);
            return JET_AGAIN;
        }
        self->wait = (struct barrier_wait){0};
        jet_flush(self);
        jet_trace(self, message);
        if (is_pull && pulls_offline(self, rest)) {
            jet_send_status(self, message->reply, "503");
        } else if (is_pull) {
            jet_pull_request(self, rest, message->reply, message->payload);
        } else {
            jet_api(self, rest, message);
        }
    }
    return JET_TAKEN;
}

bool jet_subject_map(const struct frontd *frontd, struct span subject, struct buf *out)
{
    const char *domain = frontd->settings->nats_domain;
    const char *prefix = frontd->settings->nats_api_prefix;
    struct span rest = subject;
    bool is_usual = take_prefix(&rest, "$JS.API.");
    if (!is_usual && !(domain[0] != '\0' && take_prefix(&rest, "$JS.") &&
                       take_prefix(&rest, domain) && take_prefix(&rest, ".API."))) {
        rest = subject;
        if (prefix[0] == '\0' || !take_prefix(&rest, prefix) || !take_prefix(&rest, ".")) {
            return false;
        }
    }
    bool is_stored = span_begins_with(rest, span_of("$KV.")) ||
                     span_begins_with(rest, span_of("$O.")) ||
                     span_begins_with(rest, span_of("$OBJ."));
    if (is_usual && !is_stored) {
        return false;
    }
    buf_append_text(out, is_stored ? "" : "$JS.API.");
    buf_append(out, rest);
    return true;
}

static enum jet_result refuse_unavailable(struct jet *self, struct span stream,
                                          const struct nats_message *message)
{
    struct rules_wish wish = {ACCESS_PUB, RULES_TOPIC, message->subject, {0}};
    if (!jet_is_offline(self, stream)) {
        jet_note_miss(self);
        jet_refuse_publish(self, message->reply, stream, JET_UNAVAILABLE, JET_TOO_FEW);
        return JET_STORED;
    }
    if (auth_may(self->session, &wish)) {
        return JET_NONE; /* only subscribers can respond */
    }
    jet_send_status(self, message->reply, "503");
    return JET_TAKEN;
}

enum jet_result jet_publish(struct jet *self, const struct nats_message *message)
{
    struct span rest = message->subject;
    bool is_api = screen_is_request(rest) && take_prefix(&rest, "$JS.");
    struct span stream = is_api ? rest : jet_index_stream(self, rest, false);
    if (!is_api && self->subject_problem != NULL && message->reply.size != 0) {
        jet_refuse_publish(self, message->reply, stream, JET_BAD_REQUEST, self->subject_problem);
        return JET_TAKEN;
    }
    if (stream.size == 0) {
        return JET_NONE;
    }
    /* A message that gets no answer still waits: its sender would not try again. */
    if (!is_api && message->reply.size != 0 && !self->traits.is_silent &&
        jet_is_unavailable(self, stream)) {
        return refuse_unavailable(self, stream, message);
    }
    if (hash64_count(self->client->asked) >= CALLS_MAX ||
        gateway_publisher_is_full(self->store.publisher)) {
        return JET_AGAIN;
    }
    if (is_api) {
        return api_publish(self, rest, message);
    }
    if (jet_store_is_blocked(self, stream, message->reply.size != 0)) {
        return JET_AGAIN;
    }
    struct nats_message stored = *message;
    stored.reply.size = self->traits.is_silent ? 0 : stored.reply.size;
    jet_store(self, stream, &stored);
    return JET_STORED;
}

bool jet_stores(struct jet *self, struct span subject)
{
    return jet_index_stream(self, subject, false).size != 0;
}

void jet_start_pushes(struct jet *self, struct span subject)
{
    jet_index_attach(self, subject);
}

void jet_interest(struct jet *self, struct span subject)
{
    HASH_EACH (struct jet_member, member, self->members) {
        if (jet_member_sends_to(member, subject)) {
            jet_member_wake(member);
        }
    }
    jet_index_attach(self, subject);
}

void jet_rights_changed(struct jet *self)
{
    HASH_EACH (struct jet_member, member, self->members) {
        if (member->copies && !member->is_new && !jet_copies_are_allowed(member)) {
            jet_channel_close(member, true); /* another subscriber must get the turn */
        }
        if (member->deliver_subject.size == 0 &&
            !jet_may_request(self, "CONSUMER.MSG.NEXT", buf_span(&member->key))) {
            LIST_EACH (struct jet_pull, pull, &member->pulls, link) {
                jet_pull_end(member, pull, "400 no permission");
            }
        }
        jet_member_wake(member);
    }
}

/* --- life cycle --- */

static void push_attach(struct jet *jet, struct span subject, struct span stream, struct span group)
{
    struct jet_member *member =
        jet->host->send(jet->client, subject, NULL) ? jet_member_join(jet, stream, group) : NULL;
    if (member != NULL) {
        jet_member_wake(member);
    }
}

struct jetstream *jetstream_new(struct frontd *frontd, struct owner *owner)
{
    struct jetstream *self = jet_index_new(frontd, owner, push_attach);
    self->events = jet_events_new(self, owner);
    self->announcer = jet_announcer_new(self, owner);
    self->api_counts = owner_hash(owner, mem_free);
    self->totals = jet_totals_new(owner);
    self->accounts = jet_accounts_new(owner);
    jet_changes_follow(self, owner);
    return self;
}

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
        .members = hash_new(),
        .consumers = {.client = client,
                      .channels_above = JET_NUMBERS_FROM,
                      .channel_count = JET_NUMBERS_FROM - 1,
                      .acks_late = true},
    };
    client->corr = JET_NUMBERS_FROM;
    self->session->has_marked_corrs = true;
    list_push_back(&shared->connections, &self->link);
    gateway_consumers_init(&self->consumers);
    jet_store_begin(self);
    list_init(&self->acking);
    return self;
}

bool jet_is_busy(const struct jet *self)
{
    return self->store.rollups != 0;
}

bool jet_holds_acks(const struct jet *self)
{
    return !held_acks_are_empty(&self->store.held);
}

void jet_abandon(struct jet *self)
{
    HASH64_EACH (const struct gateway_frame, open, self->client->asked) {
        struct jet_call *call = jet_call_of(open);
        if (call != NULL && call->type != NULL) {
            jet_refuse(call, JET_UNAVAILABLE, JET_CLOSING);
            buf_reset(&call->reply);
        }
    }
    jet_store_abandon(self);
}

void jet_destroy(struct jet **self)
{
    struct jet *jet = *self;
    if (jet == NULL) {
        return;
    }
    jet_store_end(jet); /* so all frames that are left belong to a struct jet_call */
    HASH_EACH (struct jet_member, member, jet->members) {
        jet_returns_end(member);
        jet_member_end(member, NULL);
    }
    HASH64_EACH (const struct gateway_frame, open, jet->client->asked) {
        struct jet_call *call = (struct jet_call *) open->call;
        gateway_call_end(&call->inner);
        jet_call_leave(call);
    }
    list_remove(&jet->link);
    hash_destroy(&jet->members);
    gateway_consumers_release(&jet->consumers);
    buf_release(&jet->writes.stream);
    buf_release(&jet->lost);
    buf_release(&jet->text);
    buf_release(&jet->headers);
    MEM_FREE(*self);
}
