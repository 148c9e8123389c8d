/* member: creates the members of groups (member.h), takes the pull requests of their clients, and
 * runs their timers: heartbeats, expired requests and the next native Pull. */
#include "frontd/nats/jetstream/member.h"

#include "common/base/clock.h"
#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/base/minmax.h"
#include "common/base/topic.h"

enum {
    PULL_WAIT_MS = 10000,
    LIST_WAIT_MS = 500,
    LOOK_MS = 1000,
    BEAT_MS = 200,
    PULL_MESSAGES = 4096,
    PULL_BYTES = 4 << 20,
    PUSH_MESSAGES = 1024,
    PACED_MESSAGES = 32,     /* most of them may have to go back */
    MEMBER_PULLS_MAX = 1024, /* each run walks them */
    FEW_PULLS = 32,          /* with more, a burst of requests shares one run */
    CONNECTION_PULLS_MAX = 16384,
    ACK_SUBJECT_SIZE_MIN = 40,
    IDLE_MS = 1000,
    GRACE_MS = 90,
    ATTACHING_MS = 30000,
    EMPTY_PULLS_MAX = 3, /* after so many, the rest of a list must have been removed */
    HEARTBEAT_MS_MIN = 50,
    NO_WAIT_MS = 5000, /* so long may a request with no_wait wait for the stream's leader */
};

/* Shorten a wait, so that idle members wake the daemons together, and not one by one. */
static uint64_t to_beat(const struct jet_member *self, uint64_t wait_ms)
{
    return wait_ms - jet_now(self) % BEAT_MS;
}

/* --- life cycle --- */

static void member_fire(struct wheel_timer *timer, void *ud)
{
    (void) timer;
    jet_member_run(ud);
}

static struct jet_member *member_new(struct jet *jet, struct span stream, struct span group,
                                     struct span spec)
{
    const struct catalog_stream *found = jet_find_stream(jet, stream);
    struct jet_member *self = MEM_NEW(struct jet_member);
    self->consumer.of = &jet->consumers;
    self->jet = jet;
    self->used_ms = jet_now(self);
    if (found != NULL && stream_spec_view(found->spec).epochs_above == 0 &&
        stream_spec_view(found->spec).copy_of.size == 0) {
        self->since_us = found->created_us; /* a restored or copied stream has older records */
    }
    buf_append(&self->stream, stream);
    buf_append(&self->group, group);
    jet_key_append(&self->key, stream, group);
    list_init(&self->pulls);
    list_init(&self->acking);
    wheel_timer_init(&self->timer, member_fire, self);
    jet_member_set_spec(self, spec);
    (void) hash_put(jet->members, buf_span(&self->key), self);
    return self;
}

struct jet_member *jet_member_join(struct jet *jet, struct span stream, struct span group)
{
    struct jet_member *self = jet_member_find(jet, stream, group);
    const struct catalog_group *found = jet_find_group(jet, stream, group);
    if (self != NULL && !jet_member_is_current(self)) {
        jet_member_end(self, JET_DELETED);
        self = NULL;
    }
    if (self == NULL && found != NULL) {
        self = member_new(jet, stream, group, found->spec);
        self->group_id = found->group_id;
        jet_member_wake(self);
    }
    return self;
}

struct jet_member *jet_member_join_key(struct jet *jet, struct span key)
{
    LOCAL_BUF(stream);
    LOCAL_BUF(group);
    if (!jet_names_are_exact(jet, key, 2)) {
        return NULL;
    }
    jet_stream_name(&stream, str_take(&key, '.'));
    jet_group_name(&group, key);
    return jet_member_join(jet, buf_span(&stream), buf_span(&group));
}

struct span jet_ordered_stem(struct span name)
{
    const uint8_t *mark = name.size != 0 ? memrchr(name.data, '_', name.size) : NULL;
    size_t size = mark != NULL ? (size_t) (mark - name.data) + 1 : 0;
    uint64_t number = 0;
    return span_make(name.data,
                     size != 0 && str_to_u64(span_after(name, size), &number) == 0 ? size : 0);
}

static bool is_next_name(struct span old, struct span name)
{
    struct span stem = jet_ordered_stem(old);
    return stem.size != 0 && span_begins_with(name, stem) && !span_equal(old, name);
}

void jet_member_create(struct jet_call *call, struct span spec, bool is_in_memory)
{
    struct jet_member *self =
        member_new(call->jet, buf_span(&call->stream), buf_span(&call->group), spec);
    self->is_new = true;
    self->is_in_memory = is_in_memory;
    self->is_successor =
        is_in_memory && is_next_name(buf_span(&call->jet->lost), buf_span(&call->group));
    buf_reset(&call->jet->lost);
    self->created_us = clock_real_us();
    jet_channel_open(self, call);
}

/* --- pulls --- */

static void pull_add(struct jet_member *self, struct jet_pull wanted, struct span to)
{
    struct jet_pull *pull = mem_copy(&wanted, sizeof(wanted));
    pull->sent_ms = jet_now(self);
    pull->heartbeat_ms =
        pull->heartbeat_ms != 0 ? max_u64(pull->heartbeat_ms, HEARTBEAT_MS_MIN) : 0;
    buf_append(&pull->to, to);
    list_push_back(&self->pulls, &pull->link);
    self->pull_count++;
    self->jet->pull_count++;
}

bool jet_member_sends_to(const struct jet_member *self, struct span subject)
{
    return span_equal(buf_span(&self->deliver_subject), subject) ||
           (self->pull_count != 0 && span_equal(buf_span(&jet_first_pull(self)->to), subject));
}

/* nats.js takes a heartbeat for the end of a list, so none may interrupt one. */
static bool is_listing(const struct jet_member *self)
{
    return self->counted != 0 && self->empty_pulls < EMPTY_PULLS_MAX;
}

static void pull_ask(struct jet_member *self, struct jet_pull *pull)
{
    uint64_t messages = min_u64(pull->messages, pull->is_push ? PUSH_MESSAGES : PULL_MESSAGES);
    uint64_t bytes = pull->bytes != 0 ? min_u64(pull->bytes, PULL_BYTES) : PULL_BYTES;
    uint64_t wait_ms = pull->expires_ms != 0 ? pull->expires_ms - jet_now(self) : PULL_WAIT_MS;
    wait_ms = is_listing(self) ? min_u64(wait_ms, LIST_WAIT_MS) : wait_ms;
    messages = jet_is_paced(self) ? min_u64(messages, PACED_MESSAGES) : messages;
    self->pulled_ms = jet_now(self);
    self->is_last_pull = pull->is_no_wait && (!pull->needs_first || pull->has_got);
    if (pull->is_no_wait && !self->is_last_pull) {
        messages = 1;
    }
    if (self->may_not_fit && pull->has_got) { /* get the next record, to know its size */
        messages = 1;
        bytes = PULL_BYTES;
    }
    self->is_narrow = bytes < PULL_BYTES;
    self->pull_bytes = 0;
    jet_acks_flush(self);
    self->served = pull;
    self->is_giving_back = self->may_have_more = false;
    messages = min_u64(messages, bytes / ACK_SUBJECT_SIZE_MIN + 1);
    wait_ms = self->is_last_pull ? 0 : min_u64(wait_ms, to_beat(self, PULL_WAIT_MS));
    (void) gateway_consumer_pull(&self->consumer, NULL, messages, bytes, (uint32_t) wait_ms);
}

static void heartbeat(struct jet_member *self, struct jet_pull *pull)
{
    LOCAL_BUF(text);
    pull->sent_ms = jet_now(self);
    if (is_listing(self)) { /* it is stalled; a flow control request is a sign of life, too */
        jet_flow_ask(self);
        return;
    }
    buf_printf(&text,
               "100 Idle Heartbeat\r\nNats-Last-Consumer: %" PRIu64
               "\r\nNats-Last-Stream: %" PRIu64,
               self->sequence, self->last_offset);
    if (jet_is_stalled(self)) {
        buf_printf(&text, "\r\nNats-Consumer-Stalled: $JS.FC.%s.%" PRIu64, buf_text(&self->key),
                   self->flow_number);
    }
    jet_send_status(self->jet, buf_span(&pull->to), buf_text(&text));
}

/* End the pulls that are over, and send heartbeats, which tell that the leader is in reach. Returns
 * when the next of these is due. */
static uint64_t pulls_check(struct jet_member *self)
{
    const struct jet *jet = self->jet;
    bool is_attached = jet_member_is_attached(self);
    uint64_t due_ms = UINT64_MAX;
    LIST_EACH (struct jet_pull, pull, &self->pulls, link) {
        uint64_t end_ms = max_u64(pull->expires_ms, pull == self->served ? pull->grace_ms : 0);
        struct span to = buf_span(&pull->to);
        bool beats =
            is_attached && pull->heartbeat_ms != 0 && (!is_listing(self) || jet_is_stalled(self));
        if (pull->is_push
                ? !span_equal(to, buf_span(&self->deliver_subject)) || !jet_member_is_bound(self)
                : !jet->host->send(jet->client, to, NULL)) {
            jet_pull_end(self, pull, NULL);
            continue;
        }
        if (pull->expires_ms != 0 && jet_now(self) >= end_ms) {
            jet_pull_end(self, pull, "408 Request Timeout");
            continue;
        }
        if (beats && jet_now(self) >= pull->sent_ms + pull->heartbeat_ms) {
            heartbeat(self, pull);
        }
        due_ms = min_u64(due_ms, pull->expires_ms != 0 ? end_ms : UINT64_MAX);
        due_ms = min_u64(due_ms, beats ? pull->sent_ms + pull->heartbeat_ms : UINT64_MAX);
    }
    return due_ms;
}

/* A push consumer follows its subscription. Without one, the client may still acknowledge. */
static void push_check(struct jet_member *self)
{
    struct span to = buf_span(&self->deliver_subject);
    if (self->state == MEMBER_DRAINING && self->consumer.pull_corr != 0) {
        self->used_ms = jet_now(self); /* what is on its way must be given back on this channel */
    } else if (jet_member_is_bound(self)) {
        if (self->state == MEMBER_DRAINING || !self->is_pushing) {
            jet_channel_close(self, true);
        }
        self->flow_bytes = self->flow_number = 0;
        pull_add(self,
                 (struct jet_pull){
                     .messages = UINT64_MAX, .heartbeat_ms = self->heartbeat_ms, .is_push = true},
                 to);
    } else if (self->state == MEMBER_OPEN && self->is_pushing) {
        self->state = MEMBER_DRAINING;
        self->last_offset = 0; /* it may miss a reset from now on */
        jet_acks_flush(self);
        gateway_consumer_drain(&self->consumer);
    }
}

/* When a member without pulls leaves: after the time that the client has to acknowledge. */
static uint64_t idle_until_ms(const struct jet_member *self)
{
    uint64_t wait_ms = self->settings.ack_wait_ms;
    if (self->is_download) { /* nats.js deletes none, and a connection has only so many channels */
        return self->used_ms + IDLE_MS;
    }
    if (self->is_in_memory) {
        return self->used_ms + self->settings.inactive_ttl_ms;
    }
    if (self->ack_by_ms != 0) { /* a new member would let the connection wait again */
        return self->used_ms + ATTACHING_MS;
    }
    if (self->held_upto == 0 || self->state == MEMBER_CLOSED) {
        return self->used_ms + IDLE_MS;
    }
    return wait_ms != 0 ? self->used_ms + wait_ms + IDLE_MS : UINT64_MAX;
}

/* Attach, or ask for messages. Returns when to look again. */
static uint64_t channel_check(struct jet_member *self)
{
    uint64_t pause_ms = jet_member_pause_ms(self);
    if (jet_now(self) < self->retry_ms) {
        return self->retry_ms;
    }
    if (self->state == MEMBER_CLOSED && (self->pull_count != 0 || self->ack_by_ms != 0)) {
        struct jet_call *call = jet_call_new(self->jet, (struct span){0});
        buf_append(&call->stream, buf_span(&self->stream));
        jet_channel_open(self, call);
    } else if (self->state == MEMBER_OPEN && self->pull_count != 0 &&
               self->consumer.pull_corr == 0) {
        if (pause_ms != 0 || jet_is_stalled(self)) { /* look for changes now and then */
            return jet_now(self) + min_u64(pause_ms - 1, JET_RETRY_MS) + 1;
        }
        if (jet_copies_has_turn(self)) {
            pull_ask(self, jet_first_pull(self));
        }
    }
    if (self->state == MEMBER_OPEN) {
        jet_dead_check(self);
    }
    if (self->served == NULL) { /* an open Pull may take too much, or too long */
        gateway_consumer_hurry(&self->consumer);
    }
    /* a channel that has not got any message loses its leader without a word */
    return self->pull_count != 0 ? jet_now(self) + to_beat(self, LOOK_MS) : UINT64_MAX;
}

void jet_member_run(struct jet_member *self)
{
    struct jet *jet = self->jet;
    INVARIANT_SLOW(jet_member_invariant(self));
    if (self->is_new) {
        return;
    }
    if (!jet_member_is_current(self)) {
        jet_member_end(self, JET_DELETED);
        return;
    }
    uint64_t due_ms = pulls_check(self);
    if (self->pull_count == 0 && self->deliver_subject.size != 0) {
        push_check(self);
        due_ms = self->pull_count != 0 ? 0 : due_ms;
    }
    if (self->ack_by_ms > jet_now(self)) {
        due_ms = min_u64(due_ms, self->ack_by_ms);
    } else if (self->ack_by_ms != 0) {
        gateway_wake(jet->client);
    }
    if (self->pull_count == 0 && idle_until_ms(self) <= jet_now(self)) {
        jet_member_end(self, NULL);
        return;
    }
    due_ms = min_u64(due_ms, self->pull_count == 0 ? idle_until_ms(self) : UINT64_MAX);
    due_ms = min_u64(due_ms, channel_check(self));
    jet_pulls_report(self);
    wheel_cancel(loop_wheel(jet->frontd->loop), &self->timer);
    if (due_ms != UINT64_MAX) {
        wheel_add(loop_wheel(jet->frontd->loop), &self->timer, due_ms);
    }
    INVARIANT_SLOW(jet_member_invariant(self));
}

/* Pass a Deliver on to the client. End the Pull early if messages must go back, or if the next
 * record may exceed the Pull's remaining bytes. */
static void delivered(struct jet_member *self, const struct gateway_answer *answer)
{
    struct deliver_view deliver = deliver_view(answer->body);
    bool has_more = deliver.remaining != 0;
    self->pull_bytes += answer->batch.size;
    self->empty_pulls = 0;
    self->may_have_more |= has_more;
    self->has_backlog = has_more;
    self->may_not_fit = self->is_narrow && has_more;
    jet_deliver(self, &deliver, answer->batch);
    jet_copies_flush(self->jet);
    if (self->consumer.pull_corr == 0) {
        jet_returns_flush(self);
    } else if (self->is_giving_back || self->unsent != 0 || self->may_not_fit ||
               self->pull_bytes > PULL_BYTES / 2) {
        gateway_consumer_hurry(&self->consumer);
    }
    self->may_have_more |= self->is_giving_back;
    jet_pulls_report(self);
    if (self->pull_count == 0) {
        jet_member_wake(self);
    }
}

/* What the member has not reported yet belongs to the old position. */
static void group_moved(struct jet_member *self)
{
    self->last_offset = self->counted = self->sequence = self->unsent = 0;
    self->pace.ts_us = self->retry_ms = 0;
    gateway_consumer_drop(&self->consumer);
    if (self->until != 0 && self->lasts.size == 0) { /* it may need them now */
        jet_channel_close(self, true);
    }
}

static void event_take(struct jet_member *self, struct group_event_view event)
{
    struct offset_range_view range = offset_range_view(event.range);
    if (event.type == RAILGUN__GROUP_EVENT__TYPE__EVENT_SEEK) {
        group_moved(self);
    } else if (event.type == RAILGUN__GROUP_EVENT__TYPE__EVENT_SPENT) {
        for (uint64_t offset = range.first; offset <= range.last; offset++) {
            jet_give_up(self, offset, event.count);
        }
    }
    jet_member_wake(self); /* the leader may be lost */
}

/* For a request with no_wait. nats-server has another status after replicated deliveries. */
static const char *dry_status(const struct jet_member *self, const struct jet_pull *pull)
{
    bool is_replicated =
        self->policy != ACK_NONE && jet_is_clustered(self->jet) &&
        stream_spec_view(jet_spec_of(self->jet, buf_span(&self->stream))).replicas != 1;
    return pull->has_got && is_replicated ? "408 Request Timeout" : JET_DRY;
}

void jet_member_output(struct jet_member *self, const struct gateway_answer *answer)
{
    uint64_t corr = answer->corr;
    const struct span none = {0};
    struct jet_pull *served = self->served;
    if (answer->type == BODY(DELIVER)) {
        delivered(self, answer);
    } else if (answer->type == BODY(GROUP_EVENT)) {
        event_take(self, group_event_view(answer->body));
    } else if (answer->type == BODY(CANCEL)) {
        jet_channel_lost(self, -(int) cancel_view(answer->body).code, none, false);
    } else if (answer->type == BODY(CANCEL_OK) || (answer->error != 0 && corr == 0)) {
        jet_channel_lost(self, answer->error, none, false);
    } else if (corr != 0 && corr == self->consumer.pull_corr) {
        self->served = NULL;
        jet_returns_flush(self);
        if (answer->error != 0) {
            self->retry_ms = jet_now(self) + JET_RETRY_MS;
        } else if (served != NULL && self->is_last_pull && jet_member_is_attached(self) &&
                   !self->may_have_more) {
            jet_pull_end(self, served, dry_status(self, served));
        } else if (self->pull_bytes == 0 && jet_member_is_attached(self)) {
            /* a leader that cannot read yet ends a pull only after a timeout */
            self->empty_pulls += jet_now(self) < self->pulled_ms + LIST_WAIT_MS + LOOK_MS;
        }
        jet_member_run(self);
    }
}

/* Appends a status if the request is refused. */
static void pull_read(const struct jet_member *self, struct span json, struct jet_pull *pull,
                      struct buf *status)
{
    LOCAL_OBJECT(request);
    json = str_trim(json);
    bool is_count = str_to_u64(json, &pull->messages) == 0;
    bool is_valid = jet_object_read(&request, is_count ? span_of("") : json);
    uint64_t expires_ms = jet_ms(&request, "expires");
    pull->messages = max_u64(is_count ? pull->messages : jet_number(&request, "batch"), 1);
    pull->bytes = jet_number(&request, "max_bytes");
    pull->heartbeat_ms = jet_ms(&request, "idle_heartbeat");
    pull->is_no_wait = jet_flag(&request, "no_wait");
    pull->needs_first = expires_ms != 0;
    /* Rounded down: nats-py takes a 408 that comes after its own timeout for the next answer. */
    uint64_t whole_ms = max_u64(jet_number(&request, "expires") / JET_NS_PER_MS, 1);
    pull->grace_ms = jet_now(self) + GRACE_MS;
    pull->expires_ms = expires_ms != 0    ? jet_now(self) + whole_ms
                       : pull->is_no_wait ? jet_now(self) + NO_WAIT_MS
                                          : 0;
    if (self->deliver_subject.size != 0) {
        buf_append_text(status, "409 Consumer is push based");
    } else if (!is_valid) {
        buf_append_text(status, "400 Bad Request - invalid JSON");
    } else if (self->max_batch != 0 && pull->messages > self->max_batch) {
        buf_printf(status, "409 Exceeded MaxRequestBatch of %" PRIu64, self->max_batch);
    } else if (self->max_expires_ms != 0 && expires_ms > self->max_expires_ms) {
        buf_append_text(status, "409 Exceeded MaxRequestExpires of ");
        jet_duration_append(status, self->max_expires_ms);
    } else if (self->max_bytes != 0 && pull->bytes > self->max_bytes) {
        buf_printf(status, "409 Exceeded MaxRequestMaxBytes of %" PRIu64, self->max_bytes);
    } else if (jet_number(&request, "min_pending") != 0 ||
               jet_number(&request, "min_ack_pending") != 0 || jet_text(&request, "id").size != 0) {
        buf_append_text(status, "400 Bad Request - a priority group" JET_UNSUPPORTED);
    }
}

/* The status of a valid request that ends at once; or NULL. */
static const char *pull_end_at_once(const struct jet_member *self, const struct jet_pull *pull)
{
    bool cannot_wait = pull->is_no_wait && !pull->needs_first;
    if (cannot_wait && self->pull_count != 0 &&
        !LIST_ENTRY(self->pulls.previous, struct jet_pull, link)->is_no_wait) {
        return self->has_backlog ? "408 Requests Pending" : JET_DRY;
    }
    if (cannot_wait && jet_member_pause_ms(self) != 0) {
        return JET_DRY;
    }
    /* nats.js still counts on the request that was lost with its connection. It asks only for the
     * rest of its 100 messages, and would then wait for two missed heartbeats. So end both. */
    if (self->is_successor && pull->heartbeat_ms != 0 && pull->messages < 100) {
        return "408 Request Timeout\r\nNats-Pending-Messages: 100\r\nNats-Pending-Bytes: 0";
    }
    return NULL;
}

static bool has_room_for_pull(const struct jet_member *self)
{
    return self->pull_count < min_u64(self->max_waiting, MEMBER_PULLS_MAX) &&
           self->jet->pull_count < CONNECTION_PULLS_MAX;
}

void jet_pull_request(struct jet *jet, struct span key, struct span to, struct span json)
{
    struct jet_member *self = hash_get(jet->members, key);
    struct jet_pull pull = {0};
    if (self == NULL || !jet_member_is_current(self)) {
        self = jet_member_join_key(jet, key);
    }
    if (self == NULL) {
        jet_send_status(jet, to, "503"); /* as if nobody listened: clients then look again */
        return;
    }
    LOCAL_BUF(refusal);
    pull_read(self, json, &pull, &refusal);
    if (self->pull_count <= FEW_PULLS || pull.is_no_wait || !has_room_for_pull(self)) {
        (void) pulls_check(self);
    }
    const char *status = to.size > TOPIC_SIZE_MAX ? "400 Bad Request"
                         : refusal.size != 0      ? buf_text(&refusal)
                                                  : pull_end_at_once(self, &pull);
    self->is_successor = false;
    if (status != NULL) {
        jet_send_status(jet, to, status);
    } else if (has_room_for_pull(self)) {
        pull_add(self, pull, to);
    } else if (pull.heartbeat_ms == 0 || self->pull_count < self->max_waiting) {
        /* Like nats-server, ignore a request with heartbeats beyond max_waiting. Its client notices
         * that they are missing, and does not ask in a loop. */
        jet_send_status(jet, to, "409 Exceeded MaxWaiting");
    }
    if (self->pull_count <= FEW_PULLS) {
        jet_member_run(self);
    } else {
        jet_member_wake(self);
    }
}
