/* channel: opens and closes the channel of a member, and ends the member. See member.h. */
#include "frontd/nats/jetstream/member.h"

#include "common/base/err.h"
#include "common/base/mem.h"

#include "frontd/stream/channel.h"

/* Acknowledgements that waited for the channel go before its first Pull. */
enum { ACKS_FIRST_MS = 20 };
enum { RENEWALS_MAX = 3 };

/* Later frames of the channel are dropped. The group takes back what the client holds. */
void jet_channel_close(struct jet_member *self, bool is_open)
{
    jet_returns_flush(self);
    jet_acks_flush(self);
    if (is_open) {
        gateway_consumer_close(&self->consumer);
    } else {
        gateway_consumer_forget(&self->consumer);
    }
    self->state = MEMBER_CLOSED;
    self->held_upto = 0;
    self->queued_pulls = 0;
    self->turn = TURN_UNKNOWN;
    self->served = NULL;
}

/* A channel that has lost its leader is not left to attach by itself: it would drop the
 * acknowledgements until then, and get their messages again. */
bool jet_member_is_attached(struct jet_member *self)
{
    const struct channel *channel =
        session_find_channel(self->jet->session, self->consumer.channel);
    if (self->is_new) { /* the request that creates it finds it by its channel */
        return self->state >= MEMBER_OPEN && channel != NULL && channel->logd != NULL;
    }
    if (self->state >= MEMBER_OPEN && (channel == NULL || channel->logd == NULL)) {
        jet_channel_close(self, true);
        jet_member_wake(self);
    } else if (self->state >= MEMBER_OPEN && channel->attach_serial != self->attach_serial) {
        self->attach_serial = channel->attach_serial;
        self->may_have_more = true;
        self->queued_pulls = 0;
        self->turn = TURN_UNKNOWN;
    }
    return self->state >= MEMBER_OPEN;
}

void jet_member_end(struct jet_member *self, const char *status)
{
    if (status != NULL && jet_now(self) < self->ack_by_ms) {
        self->jet->refuses_ack = true;
        gateway_wake(self->jet->client);
    }
    LIST_FOREACH (&self->pulls, node) {
        jet_pull_end(self, LIST_ENTRY(node, struct jet_pull, link), status);
    }
    jet_channel_close(self, true);
    jet_advise_member(self, CATALOG_DELETED);
    (void) hash_remove(self->jet->members, buf_span(&self->key));
    wheel_cancel(loop_wheel(self->jet->frontd->loop), &self->timer);
    struct buf *bufs[] = {&self->key,           &self->stream, &self->group,
                          &self->spec,          &self->lasts,  &self->deliver_subject,
                          &self->deliver_group, &self->backoff};
    for (size_t i = 0; i < sizeof(bufs) / sizeof(bufs[0]); i++) {
        buf_release(bufs[i]);
    }
    ranges_destroy(&self->samples);
    mem_free(self);
}

static void start_at(struct jet_member *self, uint64_t offset)
{
    LOCAL_BUF(start);
    LOCAL_BUF(spec);
    VIEW_WRITE(&start, start, WITH(at, RAILGUN__START__AT__AT_OFFSET), WITH(offset, offset),
               .allow_future = true);
    jet_spec_replace(&spec, buf_span(&self->spec), GROUP_SPEC__START, buf_span(&start));
    jet_member_set_spec(self, buf_span(&spec));
}

/* Is it a watcher or a download whose position this member knows? A freeze must not stop these. */
static bool may_read_on(const struct jet_member *self)
{
    LOCAL_OBJECT(config);
    jet_settings_read(&config, GATEWAY_GROUP, buf_span(&self->spec));
    return jet_may_be_ordered(self) && self->has_flow_control && !self->is_new &&
           jet_text(&config, "durable_name").size == 0 && self->state == MEMBER_OPEN;
}

/* The channel has ended. Try again unless that cannot help. */
void jet_channel_lost(struct jet_member *self, int error, struct span detail, bool is_open)
{
    const struct err_info *info = err_find(error);
    LOCAL_BUF(status);
    if (error == ERR_EPHEMERAL_LOST && self->is_new && self->state == MEMBER_OPEN) {
        return; /* it attaches again: in new_described, or for its first pull */
    }
    if (error == ERR_READ_ONLY && may_read_on(self)) {
        self->is_in_memory = self->is_unnamed = true;
        start_at(self, self->attached_at); /* unless it has got messages since */
    }
    jet_channel_close(self, is_open);
    if (error == ERR_NOT_FOUND || error == ERR_STREAM_DELETED || error == ERR_STREAM_CHANGED) {
        jet_member_end(self, JET_DELETED);
    } else if (self->is_new ||
               (info != NULL && info->class_ == ERR_CLASS_REJECT && error != ERR_STALE_DELIVERY &&
                error != ERR_FENCED && (error != ERR_QUOTA || !self->is_pushing))) {
        buf_append_text(&status, "400 ");
        gateway_error_text(&status, error, detail);
        jet_member_end(self, buf_text(&status));
    } else {
        self->retry_ms = error != 0 ? jet_now(self) + JET_RETRY_MS : 0;
        jet_member_wake(self);
    }
}

/* --- attaching --- */

static void consume_ask(struct jet_call *call, struct jet_member *self,
                        const struct gateway_consumer *consumer, jet_done_fn *done)
{
    LOCAL_BUF(name);
    jet_copies_name(self, &name);
    const struct gateway_membership membership = {
        .stream = buf_span(&self->stream),
        .group = self->is_unnamed ? span_of("") : buf_span(&self->group),
        .name = buf_span(&name),
        .spec = self->is_new || self->is_in_memory ? buf_span(&self->spec) : span_of(""),
        .is_in_memory = self->is_in_memory,
        .has_strict_deadlines = true,
    };
    if (jet_ask_begin(call, BODY(CONSUME), done)) {
        (void) gateway_consumer_open(consumer, &call->inner, &membership);
    }
}

/* The member that a step of attaching is for. Returns NULL if it has ended, or the step failed. */
static struct jet_member *member_after(struct jet_call *call, const struct gateway_answer *answer)
{
    struct jet_member *self = jet_member_at(call->jet, call->channel);
    if (jet_has_failed(call, answer) && self != NULL) {
        jet_channel_lost(self, answer->error, answer->detail, true);
    } else if (answer->error == 0 && self == NULL) {
        jet_refuse(call, JET_NO_CONSUMER, "");
    } else if (self != NULL && call->scan.offsets.size != 0) {
        self->lasts = call->scan.offsets;
        call->scan.offsets = (struct buf){0};
    }
    return answer->error == 0 ? self : NULL;
}

static bool is_watcher(const struct jet_member *self)
{
    return self->policy == ACK_NONE && self->has_flow_control &&
           self->settings.inactive_ttl_ms != 0 &&
           stream_spec_view(jet_spec_of(self->jet, buf_span(&self->stream))).table;
}

/* A user who may consume needs no right to read what the consumer would get. */
static bool may_consume(const struct jet_member *self)
{
    return jet_may_consume(self->jet, buf_span(&self->stream), buf_span(&self->group));
}

static void count_take(struct jet_member *self, const struct jet_scan *scan)
{
    self->counted = scan->count;
    self->counted_end = scan->end;
}

static void channel_begin(struct jet_member *self, struct jet_call *call)
{
    self->state = MEMBER_OPENING;
    gateway_consumer_begin(&self->consumer);
    call->channel = self->consumer.channel;
}

static jet_done_fn attached;

/* A group in memory ends with its stream's leader. If that has failed a step of its creation, make
 * it again at the next leader, and return true. */
static bool renew(struct jet_call *call, int error)
{
    struct jet_member *self = jet_member_at(call->jet, call->channel);
    if ((error != ERR_NOT_FOUND && error != ERR_EPHEMERAL_LOST) || self == NULL || !self->is_new ||
        !self->is_in_memory || self->renewals++ == RENEWALS_MAX) {
        return false;
    }
    jet_channel_close(self, true);
    channel_begin(self, call);
    consume_ask(call, self, &self->consumer, attached);
    return true;
}

static void new_described(struct jet_call *call, const struct gateway_answer *answer)
{
    if (!renew(call, answer->error)) {
        jet_consumer_described(call, answer);
    }
}

static void opened(struct jet_call *call, const struct gateway_answer *answer)
{
    struct jet_member *self = member_after(call, answer);
    if (self == NULL) {
        return;
    }
    if (call->scan.options.only_counts) {
        count_take(self, &call->scan);
    }
    self->state = MEMBER_OPEN;
    self->retry_ms = self->ack_by_ms != 0 ? jet_now(self) + ACKS_FIRST_MS : 0;
    self->ack_by_ms = 0;
    if (self->is_new) {
        jet_consumer_describe(call, new_described);
    } else {
        jet_member_wake(self);
    }
}

static void attached(struct jet_call *call, const struct gateway_answer *answer)
{
    if (renew(call, answer->error)) {
        return;
    }
    struct jet_member *self = member_after(call, answer);
    struct consume_ok_view ok = consume_ok_view(answer->body);
    uint64_t next = ok.floor + 1;
    if (self == NULL) {
        return;
    }
    const struct catalog_group *group =
        jet_find_group(self->jet, buf_span(&self->stream), buf_span(&self->group));
    if (self->is_in_memory) { /* "new" and "last" must not be resolved a second time */
        start_at(self, next);
    } else if (self->is_new && group != NULL) {
        self->group_id = group->group_id;
        if (!ok.created &&
            !jet_config_equal(jet_group_config, group->name, buf_span(&self->spec), group->spec)) {
            jet_refuse(call, JET_NAME_IN_USE, ""); /* another connection was faster */
            jet_member_end(self, NULL);
            return;
        }
    }
    self->attached_at = next;
    if (self->pace.replay_end == 0) {
        self->pace.replay_end = ok.end_offset;
    }
    if (self->sequence == 0) {
        /* So an ordered client goes on after a reconnect, unless a gap tells of lost messages. */
        self->sequence = ok.acked_total;
    }
    if (!self->is_new && next < self->until && self->lasts.size == 0) {
        JET_SCAN(call, opened, .filter = self->settings.filter, .is_last_per_key = true,
                 .last_before = self->until, .before = self->until, .keeps_offsets = true,
                 .needs_no_right = may_consume(self));
    } else if (!self->is_new && self->counted_end == 0 && next < ok.end_offset &&
               is_watcher(self)) {
        JET_SCAN(call, opened, .from = next, .filter = self->settings.filter, .only_counts = true,
                 .needs_no_right = true);
    } else {
        opened(call, answer);
    }
}

/* For a new consumer: its first match, or the last record of each subject, is known. */
static void start_found(struct jet_call *call, const struct gateway_answer *answer)
{
    struct jet_member *self = member_after(call, answer);
    uint64_t first = call->scan.count != 0 ? call->scan.first : call->scan.end;
    if (self == NULL) {
        return;
    }
    if (call->scan.options.keeps_offsets && is_watcher(self)) {
        count_take(self, &call->scan);
    }
    start_at(self, self->starts_at_last && call->scan.last != 0 ? call->scan.last : first);
    if (call->scan.options.keeps_offsets) {
        LOCAL_BUF(spec);
        jet_group_until(&spec, buf_span(&self->spec), call->scan.end);
        jet_member_set_spec(self, buf_span(&spec));
    }
    consume_ask(call, self, &self->consumer, attached);
}

/* Does the new watcher fetch an object of a single chunk for this connection? Storing and deleting
 * its group would cost as much as all the rest, and such a download has no position to keep. */
static bool is_small_download(const struct jet_member *self, struct jet_call *call)
{
    LOCAL_OBJECT(config);
    jet_settings_read(&config, GATEWAY_GROUP, buf_span(&self->spec));
    struct span subject = jet_text(&config, "filter_subject");
    bool is_object = span_is(str_take(&subject, '.'), "$O") && str_take(&subject, '.').size != 0 &&
                     span_is(str_take(&subject, '.'), "C") && !span_is(subject, ">") &&
                     !span_is(subject, "*");
    return is_object && call->scan.count == 1 && !self->has_guest &&
           jet_text(&config, "durable_name").size == 0 && self->deliver_group.size == 0 &&
           jet_member_is_bound(self) && !jet_retention_is_acked(call);
}

static void matches_counted(struct jet_call *call, const struct gateway_answer *answer)
{
    struct jet_member *self = jet_member_at(call->jet, call->channel);
    if (self != NULL && answer->error == 0 && is_small_download(self, call)) {
        self->is_in_memory = self->is_download = true;
    }
    if (answer->error == ERR_OUT_OF_RANGE) { /* it starts in the future */
        call->scan.end = call->scan.page_from;
        start_found(call, &(struct gateway_answer){0});
    } else {
        start_found(call, answer);
    }
}

void jet_channel_open(struct jet_member *self, struct jet_call *call)
{
    if (self->is_in_memory && self->last_offset != 0) {
        start_at(self, self->last_offset + 1);
    }
    struct span filter = self->settings.filter;
    channel_begin(self, call);
    self->is_pushing = self->deliver_subject.size != 0 && (self->is_new || self->pull_count != 0);
    struct stream_spec_view stream =
        stream_spec_view(jet_spec_of(self->jet, buf_span(&self->stream)));
    struct start_view start = start_view(self->settings.start);
    bool needs_lasts = self->is_last_per_subject && !(stream.table && stream.per_key == 1);
    if (self->is_new && needs_lasts) {
        JET_SCAN(call, start_found, .filter = filter, .is_last_per_key = true,
                 .keeps_offsets = true, .needs_no_right = may_consume(self));
    } else if (self->is_new && self->starts_at_last && filter.size != 0) {
        struct jet_scan_options options = {.filter = filter, .needs_no_right = may_consume(self)};
        jet_last_find(call, start_found, options);
    } else if (self->is_new && is_watcher(self) &&
               (start.at == RAILGUN__START__AT__AT_FIRST ||
                start.at == RAILGUN__START__AT__AT_OFFSET)) {
        JET_SCAN(call, matches_counted, .from = start.offset, .filter = filter, .only_counts = true,
                 .needs_no_right = true);
    } else {
        consume_ask(call, self, &self->consumer, attached);
    }
}

/* A second request joins the group on a channel that belongs to no member, and leaves at once. */
static struct gateway_consumer guest_of(const struct jet_call *call)
{
    return (struct gateway_consumer){.of = &call->jet->consumers, .channel = call->channel};
}

struct second_request {
    struct span spec; /* the GroupSpec that it wants */
};

static const struct jet_job job = {sizeof(struct second_request), NULL};

/* Even a refusal waits for the group, because clients then ask for its settings. */
static void created_too(struct jet_call *call, const struct gateway_answer *answer)
{
    const struct second_request *self = jet_state(call, &job);
    if (jet_has_failed(call, answer)) {
        return;
    }
    struct gateway_consumer guest = guest_of(call);
    gateway_consumer_close(&guest);
    if (jet_config_equal(jet_group_config, buf_span(&call->group), self->spec,
                         consume_ok_view(answer->body).spec)) {
        jet_consumer_info(call, (struct span){0});
    } else {
        jet_refuse(call, JET_NAME_IN_USE, "");
    }
}

void jet_member_create_too(struct jet_call *call, struct jet_member *member, struct span spec)
{
    struct second_request *self = jet_state(call, &job);
    self->spec = jet_keep(call, spec);
    member->has_guest = true;
    call->channel = gateway_consumers_next_channel(&call->jet->consumers);
    const struct gateway_consumer guest = guest_of(call);
    consume_ask(call, member, &guest, created_too);
}
