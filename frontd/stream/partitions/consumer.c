/* consumer: see the header. Opens and closes the members, and tells the client of their events. A
 * member whose partition has no leader joins again until it succeeds. If a member ends for another
 * reason, all do: a consumer must never give up a part of its topic. */
#include "frontd/stream/partitions/consumer.h"

#include "common/wire/hot.h"

#include "frontd/base/answer.h"
#include "frontd/stream/attach.h"
#include "frontd/stream/channel.h"

#define EVENT(name) RAILGUN__GROUP_EVENT__TYPE__EVENT_##name
#define START(name) RAILGUN__START__AT__AT_##name

#define OFFSETS_TOO_HIGH                                                                           \
    "a partition has offsets above 2^40: consume each partition by its name, such as NAME._p0"
#define TOO_MANY_PARTITIONS "a consumer of more than 8,192 partitions"

enum {
    OPEN_MS =
        2000, /* after this time, the partitions that have answered begin without the others */
    REJOIN_MS = 250,
};

static void on_join_timer(struct wheel_timer *timer, void *ud);

/* --- life cycle --- */

static struct member *member_add(struct consumer *self)
{
    struct fanout *fanout = self->fanout;
    struct member *member = MEM_NEW(struct member);
    *member = (struct member){self, self->count, self->channel, .state = MEMBER_OPENING};
    /* Clients count their channels from 1, so these count down from the highest number. */
    while (member->partition != 0 &&
           (member->channel == 0 || hash64_get(fanout->members, member->channel) != NULL ||
            session_find_channel(fanout->session, member->channel) != NULL)) {
        member->channel = --fanout->last_channel | UINT32_C(1) << 31;
    }
    self->members[self->count++] = member;
    (void) hash64_put(fanout->members, member->channel, member); /* the key is new */
    return member;
}

static void make_room(struct consumer *self, uint32_t count)
{
    struct member **members = MEM_NEW_ARRAY(count, struct member *);
    for (uint32_t i = 0; i < self->count; i++) {
        members[i] = self->members[i];
    }
    mem_free(self->members);
    self->members = members;
}

static struct consumer *consumer_new(struct fanout *fanout, uint32_t channel, struct span consume,
                                     const struct topic *topic)
{
    struct consumer *self = MEM_NEW(struct consumer);
    *self = (struct consumer){fanout, .channel = channel, .log_group = topic->first->log_group};
    buf_append(&self->consume, consume);
    make_room(self, topic->count);
    flow_init(self);
    wheel_timer_init(&self->join_timer, on_join_timer, self);
    list_push_back(&fanout->consumers, &self->of_fanout);
    return self;
}

/* The client may now use the channel number again. */
static void forget_channels(struct consumer *self)
{
    for (uint32_t i = 0; i < self->count; i++) {
        if (hash64_get(self->fanout->members, self->members[i]->channel) == self->members[i]) {
            (void) hash64_remove(self->fanout->members, self->members[i]->channel);
        }
    }
}

static void consumer_free(struct consumer *self)
{
    forget_channels(self);
    flow_release(self);
    wheel_cancel(loop_wheel(self->fanout->session->frontd->loop), &self->join_timer);
    for (uint32_t i = 0; i < self->count; i++) {
        mem_free(self->members[i]);
    }
    mem_free(self->members);
    buf_release(&self->consume);
    buf_release(&self->first_ok);
    buf_release(&self->early_events);
    list_remove(&self->of_fanout);
    mem_free(self);
}

void consumers_free(struct fanout *fanout)
{
    LIST_EACH (struct consumer, consumer, &fanout->consumers, of_fanout) {
        consumer_free(consumer);
    }
}

void *consumer_job_new(struct consumer *self, const struct frame_view *view,
                       const struct job_kind *kind)
{
    const struct frame_view none = {.channel = self->channel};
    struct consumer_job *job = job_new(self->fanout, view != NULL ? view : &none, kind);
    job->job.marks = self->marks;
    job->consumer = self;
    self->jobs++;
    return job;
}

void consumer_job_end(struct job *job)
{
    struct consumer *self = ((struct consumer_job *) job)->consumer;
    if (--self->jobs == 0 && self->is_cancelled) {
        consumer_free(self);
    }
}

void member_ask(const struct member *self, struct job *job, uint32_t type, struct span body)
{
    job_ask(job, self->partition, self->channel, type, body, 0);
}

static void take_spec(struct consumer *self, struct span group_spec)
{
    struct group_spec_view spec = group_spec_view(group_spec);
    self->is_exclusive = spec.mode == RAILGUN__GROUP_SPEC__MODE__MODE_EXCLUSIVE;
    self->is_strict = self->is_exclusive && spec.order == RAILGUN__GROUP_SPEC__ORDER__ORDER_STRICT;
    self->ack_wait_ms = spec.ack_wait_ms;
}

/* --- leaving --- */

struct leaving {
    struct consumer_job of;
    struct buf cancel; /* for the members */
    bool has_asked;
    /* what the client is told in the end */
    uint32_t type;
    struct buf answer;
    struct buf *leases; /* for each partition; NULL: the client has asked for none */
    uint64_t lease_ms;
};

static void leaving_answer(struct job *job, uint32_t partition, const struct frame_view *answer,
                           const struct slice *batch)
{
    struct leaving *self = (struct leaving *) job;
    struct member *member = self->of.consumer->members[partition];
    (void) batch;
    if (!self->has_asked) {
        flow_credit_ended(member);
        return;
    }
    member->state = MEMBER_CLOSED;
    if (self->leases != NULL && answer->field == BODY(CANCEL_OK)) {
        struct cancel_ok_view ok = cancel_ok_view(answer->body);
        buf_append(&self->leases[partition], ok.lease);
        self->lease_ms = ok.lease.size != 0 ? ok.lease_ms : self->lease_ms;
    }
}

static void leaving_ask(struct leaving *self)
{
    struct consumer *consumer = self->of.consumer;
    self->has_asked = true;
    consumer->is_closed = true;
    buf_reset(&self->of.job.error);
    for (uint32_t i = 0; i < consumer->count; i++) {
        struct member *member = consumer->members[i];
        if (member->state == MEMBER_OPENING || member->state == MEMBER_OPEN) {
            flow_give_back(member);
            member_ask(member, &self->of.job, BODY(CANCEL), buf_span(&self->cancel));
        }
    }
    job_start(&self->of.job);
}

static void leaving_done(struct job *job)
{
    struct leaving *self = (struct leaving *) job;
    struct consumer *consumer = self->of.consumer;
    bool was_cancelled = consumer->is_cancelled;
    if (!self->has_asked) {
        leaving_ask(self);
        return;
    }
    consumer->is_cancelled = true;
    forget_channels(consumer);
    if (self->type == BODY(CANCEL) && !was_cancelled) {
        const struct frame_view frame = {job->channel, 0, self->type, buf_span(&self->answer)};
        fanout_send(job->fanout, &frame, NULL);
    }
    if (self->leases != NULL && self->lease_ms == 0 && job_has_failed(job)) {
        return;
    }
    for (uint32_t i = 0; self->leases != NULL && i < consumer->count; i++) {
        pb_append_bytes(&self->answer, CANCEL_OK__LEASES, buf_span(&self->leases[i]));
    }
    job_answer(job, self->type, VIEW_WRITE(&self->answer, cancel_ok, .lease_ms = self->lease_ms));
}

static void leaving_end(struct job *job)
{
    struct leaving *self = (struct leaving *) job;
    for (uint32_t i = 0; self->leases != NULL && i < self->of.consumer->count; i++) {
        buf_release(&self->leases[i]);
    }
    mem_free(self->leases);
    buf_release(&self->cancel);
    buf_release(&self->answer);
    consumer_job_end(job);
}

static struct leaving *leaving_new(struct consumer *consumer, const struct frame_view *view,
                                   uint32_t type)
{
    static const struct job_kind kind = {sizeof(struct leaving), leaving_answer, leaving_done,
                                         leaving_end};
    struct leaving *self = consumer_job_new(consumer, view, &kind);
    self->type = type;
    consumer->is_leaving = true;
    flow_hurry(consumer);
    return self;
}

/* End the consumer, and then send the client this Cancel. */
static void consumer_end(struct consumer *self, uint32_t code, struct span detail)
{
    if (!self->is_leaving) {
        struct leaving *leaving = leaving_new(self, NULL, BODY(CANCEL));
        VIEW_WRITE(&leaving->answer, cancel, .code = code, .detail = detail);
        leaving_ask(leaving);
    }
}

static int consumer_cancel(struct consumer *self, const struct frame_view *view)
{
    struct cancel_view cancel;
    if (cancel_view_check(view->body, &cancel) != 0) {
        return ERR_PROTOCOL;
    }
    if (self->is_leaving && (cancel.drain || cancel.lease)) {
        return frame_refuse(self->fanout->session, view, ERR_CHANNEL,
                            "nothing is open on this channel");
    }
    struct leaving *leaving = leaving_new(self, view, BODY(CANCEL_OK));
    (void) cancel_view_write(&leaving->cancel, &cancel); /* returns the bytes */
    if (!cancel.lease) {
        leaving_ask(leaving);
        return 0;
    }
    /* A lease covers all that is on its way, so the surplus must have arrived and gone back. */
    leaving->leases = MEM_NEW_ARRAY(self->count, struct buf);
    for (uint32_t i = 0; i < self->count; i++) {
        flow_end_credit(self->members[i], &leaving->of.job);
    }
    job_start(&leaving->of.job);
    return 0;
}

/* --- joining --- */

struct joining {
    struct consumer_job of;
    uint64_t backlog;
    struct buf refusal; /* the first Error that ends the consumer */
};

static void joining_refuse(struct joining *self, int error, const char *detail)
{
    if (self->refusal.size == 0) {
        answer_error_body(&self->refusal, error, detail);
    }
}

static bool is_outage(uint32_t code)
{
    return code == (uint32_t) -ERR_NO_QUORUM || code == (uint32_t) -ERR_TIMEOUT;
}

static bool has_open_member(const struct consumer *self)
{
    for (uint32_t i = 0; i < self->count; i++) {
        if (self->members[i]->state == MEMBER_OPEN) {
            return true;
        }
    }
    return false;
}

static void member_go_away(struct member *self)
{
    struct consumer *consumer = self->consumer;
    self->state = MEMBER_AWAY;
    self->epoch = self->extend_flags = 0;
    flow_credit_ended(self);
    loop_timer_ensure(consumer->fanout->session->frontd->loop, &consumer->join_timer, REJOIN_MS);
}

static void member_joined(struct member *member, struct joining *joining, struct span answer)
{
    struct consumer *consumer = member->consumer;
    struct consume_ok_view ok = consume_ok_view(answer);
    struct group_spec_view spec = group_spec_view(ok.spec);
    member->state = MEMBER_OPEN;
    member->floor = ok.floor;
    joining->backlog += ok.end_offset - min_u64(ok.end_offset, ok.floor + 1);
    bool is_exclusive = spec.mode == RAILGUN__GROUP_SPEC__MODE__MODE_EXCLUSIVE;
    consumer->modes |= 1U << (is_exclusive ? 1 + (spec.order & 1) : 0);
    if (!consumer->is_open && (member->partition == 0 || consumer->first_ok.size == 0)) {
        buf_set(&consumer->first_ok, answer);
        take_spec(consumer, ok.spec);
    }
    if (ok.end_offset > POSITION_OFFSET_MAX) {
        joining_refuse(joining, ERR_BAD_REQUEST, OFFSETS_TOO_HIGH);
    }
    if ((consumer->modes & (consumer->modes - 1)) != 0) {
        joining_refuse(joining, ERR_DIFFERS,
                       "the group has different modes in the topic's partitions: choose another "
                       "group, or consume each partition by its name, such as NAME._p0");
    }
}

static void joining_answer(struct job *job, uint32_t partition, const struct frame_view *answer,
                           const struct slice *batch)
{
    struct joining *self = (struct joining *) job;
    struct consumer *consumer = self->of.consumer;
    struct member *member = consumer->members[partition];
    (void) batch;
    if (answer->field == BODY(CONSUME_OK)) {
        member_joined(member, self, answer->body);
    } else if (is_outage(error_view(answer->body).code) &&
               (consumer->is_open || !consumer->needs_all)) {
        member_go_away(member);
    } else {
        member->state = MEMBER_CLOSED;
        buf_append(&self->refusal, self->refusal.size == 0 ? answer->body : span_of(""));
    }
    if (consumer->is_open && self->refusal.size != 0) {
        struct error_view error = error_view(buf_span(&self->refusal));
        consumer_end(consumer, error.code, error.detail);
    }
    if (job->open > 1 && consumer->is_open && member->state == MEMBER_OPEN) {
        loop_timer_ensure(job->fanout->session->frontd->loop, &consumer->join_timer, REJOIN_MS);
    }
}

static void send_event(struct consumer *self, struct span event)
{
    if (self->is_open) {
        fanout_send(self->fanout, &(struct frame_view){self->channel, 0, BODY(GROUP_EVENT), event},
                    NULL);
    } else {
        pb_append_bytes(&self->early_events, 1, event);
    }
}

static void send_consume_ok(struct consumer *self)
{
    struct topic topic = session_topic(self->fanout->session, self->log_group);
    uint64_t corr = self->opening->of.job.corr;
    uint64_t backlog = self->opening->backlog;
    struct consume_ok_view first = consume_ok_view(buf_span(&self->first_ok));
    struct span events = buf_span(&self->early_events);
    LOCAL_BUF(body);
    VIEW_WRITE(&body, consume_ok, .member = first.member, .created = first.created,
               .start_ignored = first.start_ignored, WITH(spec, first.spec),
               .differs = first.differs,
               .stream_id = topic.count != 0 ? uuid_span(&topic.first->id) : first.stream_id,
               .active = self->role == EVENT(ACTIVE), .group = first.group,
               .transactional = first.transactional, .paused = first.paused,
               .partitions = self->count, .end_offset = backlog + 1); /* as if the floor were 0 */
    size_t floors = pb_begin(&body, CONSUME_OK__FLOORS);
    for (uint32_t i = 0; i < self->count; i++) {
        append_number(&body, self->members[i]->floor);
    }
    pb_end(&body, floors);
    fanout_send(self->fanout,
                &(struct frame_view){self->channel, corr, BODY(CONSUME_OK), buf_span(&body)}, NULL);
    self->is_open = true;
    self->opening = NULL;
    for (struct pb_field event; pb_next(&events, &event) == 1;) {
        send_event(self, event.bytes);
    }
    buf_release(&self->early_events);
    buf_release(&self->first_ok);
}

static void joining_done(struct job *job)
{
    struct joining *self = (struct joining *) job;
    struct consumer *consumer = self->of.consumer;
    if (consumer->opening == self && (consumer->is_leaving || !has_open_member(consumer))) {
        buf_append(&self->refusal, self->refusal.size == 0 ? buf_span(&job->error) : span_of(""));
        joining_refuse(self, ERR_NO_QUORUM, "the consumer has ended while it joined its groups");
    }
    if (consumer->opening == self && self->refusal.size == 0) {
        send_consume_ok(consumer);
    } else if (consumer->opening == self) {
        const struct frame_view view = {.channel = job->channel, .corr = job->corr};
        struct leaving *leaving = leaving_new(consumer, &view, BODY(ERROR));
        consumer->opening = NULL;
        buf_append(&leaving->answer, buf_span(&self->refusal));
        leaving_ask(leaving);
    }
    flow_go_on(consumer);
    job_end(job);
}

static void joining_end(struct job *job)
{
    buf_release(&((struct joining *) job)->refusal);
    consumer_job_end(job);
}

static const struct job_kind JOINING = {sizeof(struct joining), joining_answer, joining_done,
                                        joining_end};

static void member_join(struct member *member, struct job *job, const struct topic *topic)
{
    const struct consume_view asked = consume_view(buf_span(&member->consumer->consume));
    const struct comeback_view comeback = {WITH(planned, comeback_view(asked.comeback).planned)};
    const struct start_view start = {.at = member->resume != 0 ? START(OFFSET) : START(FIRST),
                                     .offset = member->resume};
    struct consume_view consume = asked;
    char room[NAME_SIZE_MAX];
    LOCAL_BUF(body);
    if (asked.resume.count != 0 || member->is_added) {
        consume.start_view = &start;
    }
    consume.stream = topic_stream_name(topic, member->partition, room);
    consume.comeback_view = asked.has_comeback || member->consumer->is_open ? &comeback : NULL;
    consume.has_stream_id = consume.has_credit = consume.returns = consume.whole_topic = false;
    consume.stream_id = consume.credit = (struct span){0};
    consume.resume = (struct view_list){0};
    member->state = MEMBER_OPENING;
    member_ask(member, job, BODY(CONSUME), consume_view_write(&body, &consume));
}

/* Join the partitions below `count` that have no member yet. */
static void join(struct consumer *self, struct job *job, const struct topic *topic, uint32_t count)
{
    struct view_list resume =
        self->is_open ? (struct view_list){0} : consume_view(buf_span(&self->consume)).resume;
    while (self->count < count) {
        struct member *member = member_add(self);
        (void) view_next_number(&resume, &member->resume); /* beyond the list, it stays 0 */
        member->floor = max_u64(member->resume, 1) - 1;
        member->is_added = self->is_open;
        member_join(member, job, topic);
    }
}

/* Open the channel without the partitions that are slow, and let the away members join again. */
static void on_join_timer(struct wheel_timer *timer, void *ud)
{
    struct consumer *self = ud;
    const struct session *session = self->fanout->session;
    struct topic topic = session_topic(session, self->log_group);
    struct job *job = NULL;
    if (self->is_leaving || conn_state(session->conn) != CONN_READY) {
        return;
    }
    if (self->opening != NULL && self->opening->refusal.size == 0 && has_open_member(self)) {
        send_consume_ok(self);
    }
    if (!self->is_open) {
        loop_timer_start(session->frontd->loop, timer, REJOIN_MS);
        return;
    }
    if (topic.count < self->count) {
        consumer_end(self, (uint32_t) -ERR_STREAM_DELETED, span_of(""));
        return;
    }
    for (uint32_t i = 0; i < self->count; i++) {
        if (self->members[i]->state == MEMBER_AWAY) {
            job = job != NULL ? job : consumer_job_new(self, NULL, &JOINING);
            member_join(self->members[i], job, &topic);
        }
    }
    flow_go_on(self);
}

/* "Latest" means now, and the client of an in-memory group must learn each partition's floor. */
static bool needs_all_partitions(const struct consumer *self, const struct consume_view *consume,
                                 bool has_group)
{
    uint32_t at =
        start_view(consume->has_start ? consume->start : group_spec_view(consume->spec).start).at;
    return !has_group && consume->resume.count == 0 &&
           (at == START(LATEST) || (self->is_in_memory && at == START(TIMESTAMP)));
}

/* What it is about the Consume that needs one partition, or NULL. */
static const char *consume_problem(const struct consume_view *consume, const struct topic *topic)
{
    const uint32_t starts[] = {start_view(consume->start).at,
                               start_view(group_spec_view(consume->spec).start).at};
    if (!consume->whole_topic) {
        return "this client";
    }
    for (size_t i = 0; i < 2 && consume->resume.count == 0; i++) {
        if (starts[i] == START(OFFSET) || starts[i] == START(LAST_N)) {
            return "a start at an offset, or at the last records,";
        }
    }
    return topic->count > POSITION_PARTITIONS_MAX ? TOO_MANY_PARTITIONS : NULL;
}

int whole_consume(const struct whole *whole)
{
    const struct frame_view *view = whole->view;
    struct consume_view consume;
    if (consume_view_check(view->body, &consume) != 0) {
        return ERR_PROTOCOL;
    }
    if (view->corr == 0 || view->channel == 0 ||
        session_find_channel(whole->session, view->channel) != NULL ||
        (!consume.whole_topic && !session_must_name_partition(whole->session))) {
        return whole_pass(whole);
    }
    const char *problem = consume_problem(&consume, &whole->topic);
    if (problem != NULL) {
        return whole_refuse(whole, problem);
    }
    int result = whole_check_pin(whole, consume.stream_id);
    if (result != 0) {
        return result;
    }
    struct consumer *self = consumer_new(fanout_of(whole->session, whole->handle), view->channel,
                                         view->body, &whole->topic);
    self->marks =
        session_is_marked(whole->session, view->corr, SESSION_CORR_OWN) ? SESSION_CORR_OWN : 0;
    bool has_group = catalog_find_group(whole->session->frontd->catalog, whole->topic.first,
                                        consume.group) != NULL;
    self->is_in_memory = !has_group && (consume.group.size == 0 || consume.ephemeral);
    self->needs_all = needs_all_partitions(self, &consume, has_group);
    self->opening = consumer_job_new(self, view, &JOINING);
    flow_grant(self, consume.credit);
    join(self, &self->opening->of.job, &whole->topic, whole->topic.count);
    if (!self->needs_all) {
        loop_timer_start(whole->session->frontd->loop, &self->join_timer, OPEN_MS);
    }
    return 0;
}

/* --- following --- */

/* The channel's stream has become a topic. */
static void adopt(struct fanout *fanout, const struct channel *channel, const struct topic *topic)
{
    const struct credit *credit = &channel->credit;
    const struct catalog_group *group =
        catalog_find_group(fanout->session->frontd->catalog, topic->first, channel->consume.group);
    struct consumer *self =
        consumer_new(fanout, channel->number, buf_span(&channel->consume_bytes), topic);
    struct member *member = member_add(self);
    take_spec(self, group != NULL ? group->spec : channel->consume.spec);
    self->marks = channel->is_servers_own ? SESSION_CORR_OWN : 0;
    self->is_open = true;
    self->is_in_memory = channel->is_ephemeral;
    self->credit =
        (struct allowed){(int64_t) credit->granted_messages - (int64_t) credit->delivered_messages,
                         (int64_t) credit->granted_bytes - (int64_t) credit->delivered_bytes};
    member->state = MEMBER_OPEN;
    member->credit = self->credit;
    member->epoch = channel->comeback.epoch;
    member->is_active = member->epoch != 0;
    self->role = member->is_active ? EVENT(ACTIVE) : EVENT(STANDBY);
}

/* Returns false if the channel is busy with something else. */
static bool follow_channel(struct fanout *fanout, struct channel *channel)
{
    const struct consume_view *consume = &channel->consume;
    const struct catalog_stream *stream = session_stream(fanout->session, consume->stream);
    bool names_partition = consume->has_whole_topic ? !consume->whole_topic
                                                    : !session_must_name_partition(fanout->session);
    if (stream == NULL || names_partition || hash64_get(fanout->members, channel->number) != NULL) {
        return true;
    }
    struct topic topic = topic_begun_by(stream);
    if (topic.count == 1 || channel->sm.state == CHANNEL_DRAINING ||
        channel->sm.state == CHANNEL_CLOSING || channel->is_leaving) {
        return true;
    }
    if (channel->sm.state != CHANNEL_OPEN || (consume->whole_topic && channel->pull != NULL)) {
        return false;
    }
    if (consume->whole_topic) {
        adopt(fanout, channel, &topic);
        return true;
    }
    LOCAL_BUF(detail);
    channel_detach(fanout->session->frontd, channel->logd, channel->consumer, false);
    attach_refuse(channel, ERR_BAD_REQUEST,
                  topic_explain(fanout->session, &topic, "this client", &detail));
    return true;
}

/* Returns false if the consumer is still opening. */
static bool follow_topic(struct consumer *self)
{
    const struct session *session = self->fanout->session;
    struct topic topic = session_topic(session, self->log_group);
    uint32_t count = self->count;
    LOCAL_BUF(detail);
    while (count < topic.count &&
           topic_partition(session->frontd->catalog, &topic, count) != NULL) {
        count++;
    }
    if (count == self->count || self->is_leaving) {
        return true;
    }
    if (!self->is_open) {
        return false;
    }
    if (count > POSITION_PARTITIONS_MAX) {
        consumer_end(self, (uint32_t) -ERR_BAD_REQUEST,
                     span_of(topic_explain(session, &topic, TOO_MANY_PARTITIONS, &detail)));
        return true;
    }
    make_room(self, count);
    join(self, consumer_job_new(self, NULL, &JOINING), &topic, count);
    return true;
}

bool consumers_follow(struct fanout *fanout)
{
    bool is_done = true;
    if (conn_state(fanout->session->conn) != CONN_READY) {
        return true; /* its consumers are about to attach elsewhere */
    }
    LIST_EACH (struct channel, channel, &fanout->session->channels, of_session) {
        is_done &= follow_channel(fanout, channel);
    }
    LIST_EACH (struct consumer, consumer, &fanout->consumers, of_fanout) {
        is_done &= follow_topic(consumer);
    }
    return is_done;
}

/* --- from the members --- */

static bool has_active_member(const struct consumer *self)
{
    for (uint32_t i = 0; i < self->count; i++) {
        if (self->members[i]->is_active) {
            return true;
        }
    }
    return false;
}

/* The client is active while any member is. Returns the type of the event that it gets, or 0. */
static uint32_t change_role(struct member *member, const struct group_event_view *event)
{
    struct consumer *self = member->consumer;
    bool is_active = event->type == EVENT(ACTIVE);
    bool has_lost = member->is_active && (!is_active || event->epoch != member->epoch);
    member->is_active = is_active;
    member->epoch = member->epoch != 0 ? member->epoch : event->epoch;
    if (has_lost) {
        flow_void_from(member, 0);
    }
    uint32_t role = has_active_member(self) ? EVENT(ACTIVE) : EVENT(STANDBY);
    if (role != self->role) {
        self->role = role;
        return role;
    }
    return has_lost ? EVENT(REWOUND) : 0;
}

static void member_event(struct member *member, struct span bytes)
{
    struct consumer *self = member->consumer;
    struct group_event_view event = group_event_view(bytes);
    struct offset_range_view range = offset_range_view(event.range);
    bool takes_back = event.type == EVENT(DEADLINE) || event.is_withdrawn;
    LOCAL_BUF(body);
    if (event.type == EVENT(ACTIVE) || event.type == EVENT(STANDBY)) {
        event.type = change_role(member, &event);
        event.has_range = event.type == EVENT(REWOUND);
        range = (struct offset_range_view){.first = 1, .last = POSITION_OFFSET_MAX};
    } else if (event.type == EVENT(ACK_WAIT)) {
        self->ack_wait_ms = event.count;
        flow_go_on(self);
    } else if (event.type == EVENT(SEEK) || event.type == EVENT(REWOUND)) {
        flow_void_from(member, event.type == EVENT(SEEK) ? 0 : range.first);
    } else if (takes_back && !self->is_strict) {
        flow_give_back(member);
    }
    if (event.type == EVENT(NONE)) {
        return; /* at most a token, which the client cannot use */
    }
    range.first = position_make(member->partition, min_u64(range.first, POSITION_OFFSET_MAX));
    range.last = position_make(member->partition, min_u64(range.last, POSITION_OFFSET_MAX));
    event.range_view = event.has_range ? &range : NULL;
    event.has_token = false;
    event.token = 0;
    event.has_partition = true;
    event.partition = member->partition;
    send_event(self, group_event_view_write(&body, &event));
}

/* The member's channel has ended, so its messages come again. An in-memory group has lost its
 * position, which only the client knows. Without any member, another node may serve it better. */
static void member_cancelled(struct member *self, const struct cancel_view *cancel)
{
    struct consumer *consumer = self->consumer;
    LOCAL_BUF(event);
    self->state = MEMBER_CLOSED;
    flow_void_from(self, 0);
    if (!is_outage(cancel->code) || consumer->is_in_memory || consumer->is_leaving ||
        !has_open_member(consumer)) {
        consumer_end(consumer, cancel->code, cancel->detail);
        return;
    }
    member_event(
        self,
        VIEW_WRITE(&event, group_event, .type = self->is_active ? EVENT(STANDBY) : EVENT(REWOUND),
                   WITH_MESSAGE(range, offset_range, .first = 1, .last = POSITION_OFFSET_MAX)));
    member_go_away(self);
}

void member_take(struct member *self, const struct frame_view *frame, const struct slice *batch)
{
    struct hot_delivery delivery;
    if (frame->field == BODY(GROUP_EVENT)) {
        member_event(self, frame->body);
    } else if (frame->field == BODY(CANCEL)) {
        struct cancel_view cancel = cancel_view(frame->body);
        member_cancelled(self, &cancel);
    } else if (frame->field != BODY(DELIVER) || hot_deliver_read(frame->body, &delivery) != 0) {
        return;
    } else if (delivery.last_offset > POSITION_OFFSET_MAX) {
        consumer_end(self->consumer, (uint32_t) -ERR_BAD_REQUEST, span_of(OFFSETS_TOO_HIGH));
    } else {
        flow_deliver(self, frame->body, batch);
    }
}

/* --- from the client --- */

int consumer_frame(struct member *member, const struct frame_view *view)
{
    struct consumer *self = member->consumer;
    struct credit_view credit;
    if (member->partition == 0 && view->field == BODY(CANCEL)) {
        return consumer_cancel(self, view);
    }
    if (member->partition == 0 && view->field == BODY(CREDIT)) {
        if (credit_view_check(view->body, &credit) != 0) {
            return ERR_PROTOCOL;
        }
        flow_grant(self, view->body);
        flow_go_on(self);
        return 0;
    }
    switch (member->partition == 0 && self->is_open ? view->field : 0) {
    case BODY(ACK):
    case BODY(EXTEND):
        return reports_pass(self, view);
    case BODY(TXN):
        return reports_commit(self, view);
    case BODY(PULL):
        return flow_pull(self, view);
    default:
        return frame_refuse(self->fanout->session, view, ERR_CHANNEL, "the channel is in use");
    }
}
