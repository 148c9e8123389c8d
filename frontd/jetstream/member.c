/* member: a connection as a member of a group. Owns its channel and what waits for messages. One
 * Pull is open at a time. It ends with the request that it serves, so that a client that has
 * stopped asking takes no messages from others. */
#include "frontd/jetstream/private.h"

#include <inttypes.h>

#include "common/base/clock.h"
#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/base/str.h"
#include "common/base/topic.h"
#include "common/wire/client.view.h"

#include "frontd/stream/channel.h"

enum {
    PULL_WAIT_MS = 10000,
    LOOK_MS = 1000,
    BEAT_MS = 200,
    PULL_MESSAGES = 4096,
    PULL_BYTES = 4 << 20,
    PUSH_MESSAGES = 1024,
    MEMBER_PULLS_MAX = 1024, /* each request walks them */
    CONNECTION_PULLS_MAX = 16384,
    ACK_SUBJECT_SIZE_MIN = 40,
    RETRY_MS = 250,
    IDLE_MS = 1000,
    GRACE_MS = 90,
    ATTACHING_MS = 30000,
    ACKS_FIRST_MS = 20, /* acknowledgements that waited for the channel go before its first Pull */
    HEARTBEAT_MS_MIN = 50,
    NO_WAIT_MS = 5000, /* so long may a request with no_wait wait for the stream's leader */
};

static uint64_t now_of(const struct jet_member *self)
{
    return loop_now_ms(self->jet->frontd->loop);
}

/* Shorten a wait, so that idle members wake the daemons together, and not one by one. */
static uint64_t to_beat(const struct jet_member *self, uint64_t wait_ms)
{
    return wait_ms - now_of(self) % BEAT_MS;
}

void jet_member_wake(struct jet_member *self)
{
    loop_timer_start(self->jet->frontd->loop, &self->timer, 0);
}

/* --- life cycle --- */

static void set_spec(struct jet_member *self, struct span spec)
{
    struct jet_object config;
    LOCAL_BUF(json);
    buf_reset(&self->spec);
    buf_append(&self->spec, spec);
    jet_group_config(&json, buf_span(&self->group), spec);
    (void) jet_object_read(&config, buf_span(&json));
    struct span policy = jet_text(&config, "ack_policy");
    self->policy = span_is(policy, "none")  ? ACK_NONE
                   : span_is(policy, "all") ? ACK_ALL
                                            : ACK_EXPLICIT;
    buf_reset(&self->deliver_subject);
    buf_append(&self->deliver_subject, jet_text(&config, "deliver_subject"));
    buf_reset(&self->deliver_group);
    buf_append(&self->deliver_group, jet_text(&config, "deliver_group"));
    buf_reset(&self->backoff);
    if (group_spec_view(spec).mode == RAILGUN__GROUP_SPEC__MODE__MODE_SHARED) {
        buf_append(&self->backoff, jet_json(&config, "backoff"));
    }
    self->paused_until_us = jet_time_read(jet_text(&config, "pause_until"));
    self->heartbeat_ms = jet_ms(&config, "idle_heartbeat");
    self->max_deliver = jet_number(&config, "max_deliver");
    self->max_waiting = min_u64(jet_number(&config, "max_waiting") - 1, MEMBER_PULLS_MAX - 1) + 1;
    self->max_batch = jet_number(&config, "max_batch");
    self->max_expires_ms = jet_ms(&config, "max_expires");
    self->max_bytes = jet_number(&config, "max_bytes");
    self->has_flow_control = jet_flag(&config, "flow_control");
    self->is_headers_only = jet_flag(&config, "headers_only");
    self->starts_at_last = span_is(jet_text(&config, "deliver_policy"), "last");
    self->is_last_per_subject = span_is(jet_text(&config, "deliver_policy"), "last_per_subject");
    (void) str_to_u64(jet_label(group_spec_view(spec).labels, JET_LABEL_UNTIL), &self->until);
    buf_release(&config.bytes);
}

static void key_append(struct buf *out, struct span stream, struct span group)
{
    jet_show_name(out, stream, false);
    buf_append_byte(out, '.');
    size_t size = out->size;
    jet_show_name(out, group, true);
    for (size_t i = size; i < out->size; i++) {
        if (out->data[i] <= ' ') { /* such a name cannot be a word of a subject */
            out->size = size;
            buf_append(out, group);
            return;
        }
    }
}

struct jet_member *jet_member_find(struct jet *jet, struct span stream, struct span group)
{
    LOCAL_BUF(key);
    key_append(&key, stream, group);
    struct jet_member *member = hash_get(jet->members, buf_span(&key));
    return member;
}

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
    self->jet = jet;
    self->used_ms = now_of(self);
    if (found != NULL && stream_spec_view(found->spec).epochs_above == 0) {
        self->since_us = found->created_us; /* a restored stream has older records */
    }
    buf_append(&self->stream, stream);
    buf_append(&self->group, group);
    key_append(&self->key, stream, group);
    list_init(&self->pulls);
    list_init(&self->acking);
    wheel_timer_init(&self->timer, member_fire, self);
    set_spec(self, spec);
    (void) hash_put(jet->members, buf_span(&self->key), self);
    return self;
}

bool jet_member_is_current(struct jet_member *self)
{
    const struct catalog_group *group =
        jet_find_group(self->jet, buf_span(&self->stream), buf_span(&self->group));
    if (self->is_in_memory || self->is_new) {
        return true;
    }
    if (group == NULL || group->group_id != self->group_id) {
        return false;
    }
    if (!span_equal(group->spec, buf_span(&self->spec))) {
        set_spec(self, group->spec);
    }
    return true;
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
    jet_stream_name(&stream, str_take(&key, '.'));
    jet_group_name(&group, key);
    struct jet_member *self = jet_member_join(jet, buf_span(&stream), buf_span(&group));
    return self;
}

uint64_t jet_member_pause_ms(const struct jet_member *self)
{
    uint64_t now_us = self->paused_until_us != 0 ? timesource_real_us(timesource_system()) : 0;
    return self->paused_until_us > now_us ? (self->paused_until_us - now_us) / 1000 + 1 : 0;
}

/* Later frames of the channel are dropped. The group takes back what the client holds. */
static void channel_close(struct jet_member *self, bool is_open)
{
    jet_returns_flush(self);
    jet_acks_flush(self);
    if (is_open && self->state != MEMBER_CLOSED) {
        jet_tell(self->jet, self->channel, ++self->jet->last_corr, BODY(CANCEL), (struct span){0});
    }
    (void) hash64_remove(self->jet->channels, self->channel);
    self->state = MEMBER_CLOSED;
    self->channel = 0;
    self->may_hold = false;
    self->turn = TURN_UNKNOWN;
    self->pull_corr = 0;
    self->served = NULL;
}

/* A channel that has lost its leader is not left to attach by itself: it would drop the
 * acknowledgements until then, and get their messages again. */
bool jet_member_is_attached(struct jet_member *self)
{
    const struct channel *channel = session_find_channel(self->jet->session, self->channel);
    if (self->state >= MEMBER_OPEN && (channel == NULL || channel->logd == NULL)) {
        channel_close(self, true);
        jet_member_wake(self);
    } else if (self->state >= MEMBER_OPEN && channel->attach_serial != self->attach_serial) {
        self->attach_serial = channel->attach_serial;
        self->may_have_more = true;
        self->turn = TURN_UNKNOWN;
    }
    return self->state >= MEMBER_OPEN;
}

void jet_member_end(struct jet_member *self, const char *status)
{
    if (status != NULL && now_of(self) < self->ack_by_ms) {
        self->jet->refuses_ack = true;
        gateway_wake(self->jet->client);
    }
    LIST_FOREACH (&self->pulls, node) {
        jet_pull_end(self, LIST_ENTRY(node, struct jet_pull, link), status);
    }
    channel_close(self, true);
    (void) hash_remove(self->jet->members, buf_span(&self->key));
    wheel_cancel(loop_wheel(self->jet->frontd->loop), &self->timer);
    struct buf *bufs[] = {
        &self->key,  &self->stream,          &self->group,         &self->spec,    &self->lasts,
        &self->acks, &self->deliver_subject, &self->deliver_group, &self->backoff, &self->returns};
    for (size_t i = 0; i < sizeof(bufs) / sizeof(bufs[0]); i++) {
        buf_release(bufs[i]);
    }
    mem_free(self);
}

/* The channel has ended. Try again unless that cannot help. */
static void channel_lost(struct jet_member *self, int error, struct span detail, bool is_open)
{
    const struct err_info *info = err_find(error);
    LOCAL_BUF(status);
    channel_close(self, is_open);
    if (error == ERR_NOT_FOUND || error == ERR_STREAM_DELETED || error == ERR_STREAM_CHANGED) {
        jet_member_end(self, JET_DELETED);
    } else if (self->is_new ||
               (info != NULL && info->class_ == ERR_CLASS_REJECT && error != ERR_STALE_DELIVERY &&
                error != ERR_FENCED && (error != ERR_QUOTA || !self->is_pushing))) {
        buf_append_text(&status, "400 ");
        gateway_error_text(&status, error, detail);
        jet_member_end(self, buf_text(&status));
    } else {
        self->retry_ms = error != 0 ? now_of(self) + RETRY_MS : 0;
        jet_member_wake(self);
    }
}

/* --- attaching --- */

static void spec_replace(struct jet_member *self, uint32_t number, struct span bytes)
{
    LOCAL_BUF(spec);
    jet_spec_replace(&spec, buf_span(&self->spec), number, bytes);
    set_spec(self, buf_span(&spec));
}

static void start_at(struct jet_member *self, uint64_t offset)
{
    struct buf start = {0};
    VIEW_WRITE(&start, start, WITH(at, RAILGUN__START__AT__AT_OFFSET), WITH(offset, offset),
               .allow_future = true);
    spec_replace(self, GROUP_SPEC__START, buf_span(&start));
    buf_release(&start);
}

static void consume_ask(struct jet_call *call, struct jet_member *self, uint32_t channel,
                        jet_done_fn *done)
{
    struct buf body = {0};
    VIEW_WRITE(&body, consume, WITH(stream, buf_span(&self->stream)),
               WITH(group, buf_span(&self->group)));
    size_t name = pb_begin(&body, CONSUME__CONSUMER);
    jet_copies_name(self, &body);
    pb_end(&body, name);
    if (self->is_new || self->is_in_memory) {
        pb_append_bytes(&body, CONSUME__SPEC, buf_span(&self->spec));
    }
    pb_append_varint(&body, CONSUME__EPHEMERAL, self->is_in_memory);
    VIEW_WRITE(&body, consume, WITH(on_gap, RAILGUN__CONSUME__ON_GAP__GAP_FIRST),
               .takes_skips = true, .counts_remaining = true);
    jet_ask(call, channel, BODY(CONSUME), &body, done);
}

/* The member that a step of attaching is for. Returns NULL if it has ended, or the step failed. */
static struct jet_member *member_after(struct jet_call *call, const struct jet_answer *answer)
{
    struct jet_member *self = hash64_get(call->jet->channels, call->channel);
    if (jet_has_failed(call, answer) && self != NULL) {
        channel_lost(self, answer->error, error_view(answer->body).detail, true);
    } else if (answer->error == 0 && self == NULL) {
        jet_refuse(call, JET_NO_CONSUMER, "consumer not found");
    } else if (self != NULL && call->scan.offsets.size != 0) {
        self->lasts = call->scan.offsets;
        call->scan.offsets = (struct buf){0};
    }
    return answer->error == 0 ? self : NULL;
}

static void opened(struct jet_call *call, const struct jet_answer *answer)
{
    struct jet_member *self = member_after(call, answer);
    if (self == NULL) {
        return;
    }
    self->state = MEMBER_OPEN;
    self->retry_ms = self->ack_by_ms != 0 ? now_of(self) + ACKS_FIRST_MS : 0;
    self->ack_by_ms = 0;
    if (self->is_new) {
        jet_consumer_info(call, (struct span){0});
    } else {
        jet_member_wake(self);
    }
}

static void attached(struct jet_call *call, const struct jet_answer *answer)
{
    struct jet_member *self = member_after(call, answer);
    uint64_t next = consume_ok_view(answer->body).floor + 1;
    if (self == NULL) {
        return;
    }
    const struct catalog_group *group =
        jet_find_group(self->jet, buf_span(&self->stream), buf_span(&self->group));
    if (self->is_in_memory) { /* "new" and "last" must not be resolved a second time */
        start_at(self, next);
    } else if (self->is_new && group != NULL) {
        self->group_id = group->group_id;
        if (!consume_ok_view(answer->body).created &&
            !jet_config_equal(jet_group_config, group->name, buf_span(&self->spec), group->spec)) {
            jet_refuse(call, JET_NAME_IN_USE, JET_IN_USE); /* another connection was faster */
            jet_member_end(self, NULL);
            return;
        }
    }
    if (self->sequence == 0) {
        /* So an ordered client goes on after a reconnect, unless a gap tells of lost messages. */
        self->sequence = consume_ok_view(answer->body).acked_total;
    }
    if (!self->is_new && next < self->until && self->lasts.size == 0) {
        call->scan.keeps_offsets = true;
        jet_scan(call, 0, group_spec_view(buf_span(&self->spec)).filter, true, opened);
    } else {
        opened(call, answer);
    }
}

/* For a new consumer: the last record of each subject is known. */
static void lasts_found(struct jet_call *call, const struct jet_answer *answer)
{
    struct jet_member *self = member_after(call, answer);
    LOCAL_BUF(labels);
    uint64_t first = call->scan.end;
    if (self == NULL) {
        return;
    }
    if (self->lasts.size != 0) {
        memcpy(&first, self->lasts.data, sizeof(first));
    }
    start_at(self, self->starts_at_last && call->scan.last != 0 ? call->scan.last : first);
    if (self->is_last_per_subject) {
        buf_append(&labels, group_spec_view(buf_span(&self->spec)).labels);
        buf_printf(&labels, "\n" JET_LABEL_UNTIL "=%" PRIu64, call->scan.end);
        spec_replace(self, GROUP_SPEC__LABELS, buf_span(&labels));
    }
    consume_ask(call, self, self->channel, attached);
}

static uint32_t channel_next(struct jet *jet)
{
    return JET_NUMBERS_FROM + ++jet->last_channel % JET_NUMBERS_FROM;
}

static void attach(struct jet_member *self, struct jet_call *call)
{
    struct span filter = group_spec_view(buf_span(&self->spec)).filter;
    self->state = MEMBER_OPENING;
    self->channel = call->channel = channel_next(self->jet);
    (void) hash64_put(self->jet->channels, self->channel, self);
    self->is_pushing = self->deliver_subject.size != 0 && (self->is_new || self->pull_count != 0);
    if (self->is_new && (self->is_last_per_subject || (self->starts_at_last && filter.size != 0))) {
        call->scan.keeps_offsets = self->is_last_per_subject;
        jet_scan(call, 0, filter, true, lasts_found);
    } else {
        consume_ask(call, self, self->channel, attached);
    }
}

/* Clients number the consumers of one ordered consumer: NAME_1, NAME_2. */
static bool is_next_name(struct span old, const struct buf *name)
{
    const uint8_t *end = old.size != 0 ? memrchr(old.data, '_', old.size) : NULL;
    return end != NULL && !span_equal(old, buf_span(name)) &&
           span_begins_with(buf_span(name), span_make(old.data, (size_t) (end - old.data) + 1));
}

void jet_member_create(struct jet_call *call, struct span spec, bool is_in_memory)
{
    struct jet_member *self =
        member_new(call->jet, buf_span(&call->stream), buf_span(&call->group), spec);
    self->is_new = true;
    self->is_in_memory = is_in_memory;
    self->is_successor = is_in_memory && is_next_name(buf_span(&call->jet->lost), &call->group);
    buf_reset(&call->jet->lost);
    self->created_us = timesource_real_us(timesource_system());
    attach(self, call);
}

/* Even a refusal waits for the group, because clients then ask for its settings. */
static void created_too(struct jet_call *call, const struct jet_answer *answer)
{
    if (jet_has_failed(call, answer)) {
        return;
    }
    jet_tell(call->jet, call->channel, ++call->jet->last_corr, BODY(CANCEL), (struct span){0});
    if (jet_config_equal(jet_group_config, buf_span(&call->group), buf_span(&call->spec),
                         consume_ok_view(answer->body).spec)) {
        jet_consumer_info(call, (struct span){0});
    } else {
        jet_refuse(call, JET_NAME_IN_USE, JET_IN_USE);
    }
}

void jet_member_create_too(struct jet_call *call, struct jet_member *member)
{
    call->channel = channel_next(call->jet);
    consume_ask(call, member, call->channel, created_too);
}

/* --- pulls --- */

void jet_pull_end(struct jet_member *member, struct jet_pull *pull, const char *status)
{
    LOCAL_BUF(text);
    if (status != NULL) {
        buf_append_text(&text, status);
        if (!pull->is_push) {
            buf_printf(&text,
                       "\r\nNats-Pending-Messages: %" PRIu64 "\r\nNats-Pending-Bytes: %" PRIu64,
                       pull->messages, pull->bytes);
        }
        jet_send_status(member->jet, buf_span(&pull->to), buf_text(&text));
    }
    member->served = member->served == pull ? NULL : member->served;
    member->pull_count--;
    member->jet->pull_count--;
    member->used_ms = now_of(member);
    list_remove(&pull->link);
    buf_release(&pull->to);
    mem_free(pull);
}

static void pull_add(struct jet_member *self, struct jet_pull wanted, struct span to)
{
    struct jet_pull *pull = mem_copy(&wanted, sizeof(wanted));
    pull->sent_ms = now_of(self);
    pull->heartbeat_ms =
        pull->heartbeat_ms != 0 ? max_u64(pull->heartbeat_ms, HEARTBEAT_MS_MIN) : 0;
    buf_append(&pull->to, to);
    list_push_back(&self->pulls, &pull->link);
    self->pull_count++;
    self->jet->pull_count++;
}

static void pull_ask(struct jet_member *self, struct jet_pull *pull)
{
    LOCAL_BUF(body);
    uint64_t messages = min_u64(pull->messages, pull->is_push ? PUSH_MESSAGES : PULL_MESSAGES);
    uint64_t bytes = pull->bytes != 0 ? min_u64(pull->bytes, PULL_BYTES) : PULL_BYTES;
    uint64_t wait_ms = pull->expires_ms != 0 ? pull->expires_ms - now_of(self) : PULL_WAIT_MS;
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
    VIEW_WRITE(
        &body, pull, WITH(messages, min_u64(messages, bytes / ACK_SUBJECT_SIZE_MIN + 1)),
        WITH(bytes, bytes),
        WITH(wait_ms,
             (uint32_t) (self->is_last_pull ? 0 : min_u64(wait_ms, to_beat(self, PULL_WAIT_MS)))));
    self->served = pull;
    self->is_giving_back = self->may_have_more = false;
    self->pull_corr = ++self->jet->last_corr;
    jet_tell(self->jet, self->channel, self->pull_corr, BODY(PULL), buf_span(&body));
}

static void heartbeat(struct jet_member *self, struct jet_pull *pull)
{
    LOCAL_BUF(text);
    buf_printf(&text,
               "100 Idle Heartbeat\r\nNats-Last-Consumer: %" PRIu64
               "\r\nNats-Last-Stream: %" PRIu64,
               self->sequence, self->last_offset);
    if (jet_is_stalled(self)) {
        buf_printf(&text, "\r\nNats-Consumer-Stalled: $JS.FC.%s.%" PRIu64, buf_text(&self->key),
                   self->flow_number);
    }
    jet_send_status(self->jet, buf_span(&pull->to), buf_text(&text));
    pull->sent_ms = now_of(self);
}

static bool is_bound(const struct jet_member *self)
{
    return self->jet->host->is_bound(self->jet->client, buf_span(&self->deliver_subject),
                                     buf_span(&self->deliver_group));
}

/* End the pulls that are over, and send heartbeats, which tell that the leader is in reach. Returns
 * when the next of these is due. */
static uint64_t pulls_check(struct jet_member *self)
{
    const struct jet *jet = self->jet;
    bool is_attached = jet_member_is_attached(self);
    uint64_t due_ms = UINT64_MAX;
    LIST_FOREACH (&self->pulls, node) {
        struct jet_pull *pull = LIST_ENTRY(node, struct jet_pull, link);
        uint64_t end_ms = max_u64(pull->expires_ms, pull == self->served ? pull->grace_ms : 0);
        struct span to = buf_span(&pull->to);
        bool beats = is_attached && pull->heartbeat_ms != 0;
        if (pull->is_push ? !span_equal(to, buf_span(&self->deliver_subject)) || !is_bound(self)
                          : !jet->host->send(jet->client, to, NULL)) {
            jet_pull_end(self, pull, NULL);
            continue;
        }
        if (pull->expires_ms != 0 && now_of(self) >= end_ms) {
            jet_pull_end(self, pull, "408 Request Timeout");
            continue;
        }
        if (beats && now_of(self) >= pull->sent_ms + pull->heartbeat_ms) {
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
    struct buf body = {0};
    if (self->state == MEMBER_DRAINING && self->pull_corr != 0) {
        self->used_ms = now_of(self); /* what is on its way must be given back on this channel */
    } else if (is_bound(self)) {
        if (self->state == MEMBER_DRAINING || !self->is_pushing) {
            channel_close(self, true);
        }
        self->flow_bytes = self->flow_number = 0;
        pull_add(self,
                 (struct jet_pull){
                     .messages = UINT64_MAX, .heartbeat_ms = self->heartbeat_ms, .is_push = true},
                 to);
        jet_member_wake(self);
    } else if (self->state == MEMBER_OPEN && self->is_pushing) {
        self->state = MEMBER_DRAINING;
        jet_acks_flush(self);
        pb_append_varint(&body, CANCEL__DRAIN, 1);
        jet_tell(self->jet, self->channel, ++self->jet->last_corr, BODY(CANCEL), buf_span(&body));
        buf_release(&body);
    }
}

/* When a member without pulls leaves: after the time that the client has to acknowledge. */
static uint64_t idle_until_ms(const struct jet_member *self)
{
    struct span spec = buf_span(&self->spec);
    uint64_t wait_ms = group_spec_view(spec).ack_wait_ms;
    if (self->is_in_memory) {
        return self->used_ms + group_spec_view(spec).inactive_ttl_ms;
    }
    if (self->ack_by_ms != 0) { /* a new member would let the connection wait again */
        return self->used_ms + ATTACHING_MS;
    }
    if (!self->may_hold || self->state == MEMBER_CLOSED) {
        return self->used_ms + IDLE_MS;
    }
    return wait_ms != 0 ? self->used_ms + wait_ms + IDLE_MS : UINT64_MAX;
}

/* Attach, or ask for messages. Returns when to look again. */
static uint64_t channel_check(struct jet_member *self)
{
    uint64_t pause_ms = jet_member_pause_ms(self);
    if (now_of(self) < self->retry_ms) {
        return self->retry_ms;
    }
    if (self->state == MEMBER_CLOSED && (self->pull_count != 0 || self->ack_by_ms != 0)) {
        struct jet_call *call = jet_call_new(self->jet, (struct span){0});
        buf_append(&call->stream, buf_span(&self->stream));
        if (self->is_in_memory && self->last_offset != 0) {
            start_at(self, self->last_offset + 1);
        }
        attach(self, call);
    } else if (self->state == MEMBER_OPEN && self->pull_count != 0 && self->pull_corr == 0) {
        if (pause_ms != 0 || jet_is_stalled(self)) { /* look for changes now and then */
            return now_of(self) + min_u64(pause_ms - 1, RETRY_MS) + 1;
        }
        if (jet_copies_has_turn(self)) {
            pull_ask(self, LIST_ENTRY(self->pulls.next, struct jet_pull, link));
        }
    }
    if (self->state == MEMBER_OPEN) {
        jet_dead_check(self);
    }
    if (self->pull_corr != 0 && self->served == NULL) { /* it may take too much, or too long */
        pull_end_now(session_find_channel(self->jet->session, self->channel));
    }
    /* a channel that has not got any message loses its leader without a word */
    return self->pull_count != 0 ? now_of(self) + to_beat(self, LOOK_MS) : UINT64_MAX;
}

void jet_member_run(struct jet_member *self)
{
    struct jet *jet = self->jet;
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
    if (self->ack_by_ms > now_of(self)) {
        due_ms = min_u64(due_ms, self->ack_by_ms);
    } else if (self->ack_by_ms != 0) {
        gateway_wake(jet->client);
    }
    if (self->pull_count == 0 && idle_until_ms(self) <= now_of(self)) {
        jet_member_end(self, NULL);
        return;
    }
    due_ms = min_u64(due_ms, self->pull_count == 0 ? idle_until_ms(self) : UINT64_MAX);
    due_ms = min_u64(due_ms, channel_check(self));
    wheel_cancel(loop_wheel(jet->frontd->loop), &self->timer);
    if (due_ms != UINT64_MAX) {
        wheel_add(loop_wheel(jet->frontd->loop), &self->timer, due_ms);
    }
}

/* logd waits if the next record does not fit the bytes that are left. So a Pull is ended before. */
static void delivered(struct jet_member *self, const struct jet_answer *answer)
{
    bool has_more = deliver_view(answer->body).remaining != 0;
    self->pull_bytes += answer->batch.size;
    self->may_have_more |= has_more;
    self->may_not_fit = self->is_narrow && has_more;
    jet_deliver(self, answer);
    jet_copies_flush(self->jet);
    if (self->pull_corr == 0) {
        jet_returns_flush(self);
    } else if (self->is_giving_back || self->may_not_fit || self->pull_bytes > PULL_BYTES / 2) {
        pull_end_now(session_find_channel(self->jet->session, self->channel));
    }
    if (self->pull_count == 0) {
        jet_member_wake(self);
    }
}

void jet_member_output(struct jet_member *self, uint64_t corr, const struct jet_answer *answer)
{
    const struct span none = {0};
    struct jet_pull *served = self->served;
    if (answer->type == BODY(DELIVER)) {
        delivered(self, answer);
    } else if (answer->type == BODY(GROUP_EVENT)) {
        if (group_event_view(answer->body).type == RAILGUN__GROUP_EVENT__TYPE__EVENT_SEEK) {
            self->last_offset = 0;
            if (self->until != 0 && self->lasts.size == 0) { /* it may need them now */
                channel_close(self, true);
            }
        }
        jet_member_wake(self); /* the leader may be lost */
    } else if (answer->type == BODY(CANCEL)) {
        channel_lost(self, -(int) cancel_view(answer->body).code, none, false);
    } else if (answer->type == BODY(CANCEL_OK) || (answer->error != 0 && corr == 0)) {
        channel_lost(self, answer->error, none, false);
    } else if (corr != 0 && corr == self->pull_corr) {
        self->pull_corr = 0;
        self->served = NULL;
        jet_returns_flush(self);
        if (answer->error == ERR_UNKNOWN_FRAME || answer->error == ERR_UNSUPPORTED) {
            channel_lost(self, answer->error, none, true);
            return;
        }
        if (answer->error != 0) {
            self->retry_ms = now_of(self) + RETRY_MS;
        } else if (served != NULL && self->is_last_pull && jet_member_is_attached(self) &&
                   !self->may_have_more) {
            jet_pull_end(self, served, served->has_got ? "408 Request Timeout" : "404 No Messages");
        }
        jet_member_run(self);
    }
}

/* Returns NULL, or the status that refuses the request. */
static const char *pull_read(const struct jet_member *self, struct span json, struct jet_pull *pull)
{
    struct jet_object request;
    struct buf problem = {0};
    bool is_count = str_to_u64(json, &pull->messages) == 0;
    bool is_valid =
        jet_object_read(&request, is_count ? span_of("") : json) &&
        jet_object_has_only(&request, "batch max_bytes expires no_wait idle_heartbeat", &problem);
    uint64_t expires_ms = jet_ms(&request, "expires");
    pull->messages = max_u64(is_count ? pull->messages : jet_number(&request, "batch"), 1);
    pull->bytes = jet_number(&request, "max_bytes");
    pull->heartbeat_ms = jet_ms(&request, "idle_heartbeat");
    pull->is_no_wait = jet_flag(&request, "no_wait");
    pull->needs_first = expires_ms != 0;
    /* Rounded down: nats-py takes a 408 that comes after its own timeout for the next answer. */
    uint64_t whole_ms = max_u64(jet_number(&request, "expires") / JET_NS_PER_MS, 1);
    pull->grace_ms = now_of(self) + GRACE_MS;
    pull->expires_ms = expires_ms != 0    ? now_of(self) + whole_ms
                       : pull->is_no_wait ? now_of(self) + NO_WAIT_MS
                                          : 0;
    buf_release(&request.bytes);
    buf_release(&problem);
    if (!is_valid) {
        return "400 Bad Request";
    }
    if (self->deliver_subject.size != 0) {
        return "409 Consumer is push based";
    }
    if (self->max_batch != 0 && pull->messages > self->max_batch) {
        return "409 Exceeded MaxRequestBatch";
    }
    if (self->max_expires_ms != 0 && expires_ms > self->max_expires_ms) {
        return "409 Exceeded MaxRequestExpires";
    }
    if (self->max_bytes != 0 && pull->bytes > self->max_bytes) {
        return "409 Exceeded MaxRequestMaxBytes";
    }
    if (pull->is_no_wait && !pull->needs_first && self->pull_count != 0 &&
        !LIST_ENTRY(self->pulls.previous, struct jet_pull, link)->is_no_wait) {
        return "408 Requests Pending";
    }
    return self->pull_count >= self->max_waiting || self->jet->pull_count >= CONNECTION_PULLS_MAX
               ? "409 Exceeded MaxWaiting"
               : NULL;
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
    (void) pulls_check(self);
    const char *status =
        to.size > TOPIC_SIZE_MAX ? "400 Bad Request" : pull_read(self, json, &pull);
    /* nats.js still counts on the request that was lost with its connection. It asks only for the
     * rest of its 100 messages, and would then wait for two missed heartbeats. So end both. */
    if (status == NULL && self->is_successor && pull.heartbeat_ms != 0 && pull.messages < 100) {
        status = "408 Request Timeout\r\nNats-Pending-Messages: 100\r\nNats-Pending-Bytes: 0";
    }
    self->is_successor = false;
    if (status != NULL) {
        jet_send_status(jet, to, status);
    } else {
        pull_add(self, pull, to);
    }
    jet_member_run(self);
}
