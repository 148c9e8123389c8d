/* flow: shares a client's credit among the partitions of its topic. Must never deliver more than
 * the client has granted.
 *
 * Nobody knows which partition gets the next record, so each member gets some credit, and together
 * they have more than the client. What arrives beyond the client's credit is the *surplus*. A busy
 * client soon grants more. Otherwise the surplus goes back to its group, for other consumers, and
 * does not count as delivered. In an exclusive group there are no others, so it stays. */
#include "frontd/stream/partitions/consumer.h"

#include "common/wire/batch.h"
#include "common/wire/hot.h"
#include "common/wire/offset_set.h"

#include "frontd/stream/channel.h"

enum {
    SURPLUS_MS = 50,
    FAVOUR_MS = 20, /* for so long, members that have given messages back get all the credit */
    BUSY_MS = 1000, /* a member counts as busy for so long after a delivery */
    EXTENDS_IN_WAIT = 3,
    MEMBER_BYTES_MAX = 8 << 20,
};
#define CREDIT_MAX (INT64_C(1) << 61)

/* A delivery, of which the records from number `taken` to before `end` are left. */
struct surplus {
    struct list of_consumer;
    struct member *member;
    struct buf meta;
    struct slice batch; /* begins with record `taken` */
    uint32_t taken;
    uint32_t end;
};

static struct loop *loop_of(const struct consumer *self)
{
    return self->fanout->session->frontd->loop;
}

static bool has_credit(const struct allowed *credit)
{
    return credit->messages > 0 && credit->bytes > 0;
}

/* --- the surplus --- */

static void surplus_free(struct surplus *self)
{
    list_remove(&self->of_consumer);
    buf_release(&self->meta);
    slice_release(&self->batch);
    mem_free(self);
}

/* Call `visit` for each run of offsets of the next `count` records. */
static void surplus_runs(const struct surplus *self, uint32_t count,
                         void (*visit)(void *ud, struct hot_range run), void *ud)
{
    struct hot_delivery delivery;
    uint64_t number = 0;
    (void) hot_deliver_read(buf_span(&self->meta), &delivery); /* deliver.c has checked it */
    struct hot_runs runs = hot_runs_of(&delivery);
    for (struct hot_range run; number < self->taken + count && hot_runs_next(&runs, &run);) {
        uint64_t size = run.last - run.first + 1;
        uint64_t from = max_u64(number, self->taken);
        uint64_t to = min_u64(number + size, self->taken + count);
        if (from < to) {
            visit(ud, (struct hot_range){run.first + from - number, run.first + to - number - 1});
        }
        number += size;
    }
}

struct extent {
    uint64_t first;
    uint64_t last;
    struct buf *skips;
};

static void extent_add(void *ud, struct hot_range run)
{
    struct extent *self = ud;
    uint8_t *at = buf_reserve(self->skips, PB_VARINT_SIZE_MAX + run.last - run.first);
    uint8_t *end = pb_put_varint(at, self->first != 0 ? run.first - self->last - 1 : 0);
    memset(end, 0, run.last - run.first);
    buf_advance(self->skips, (size_t) (end - at) + run.last - run.first);
    self->first = self->first != 0 ? self->first : run.first;
    self->last = run.last;
}

/* Write the Deliver for the next `count` records, with positions. */
static struct span surplus_write(const struct surplus *self, uint32_t count, struct buf *out)
{
    struct deliver_view deliver = deliver_view(buf_span(&self->meta));
    uint64_t base = position_make(self->member->partition, 0);
    uint64_t first_us = 0;
    LOCAL_BUF(skips);
    struct extent extent = {.skips = &skips};
    surplus_runs(self, count, extent_add, &extent);
    VIEW_EACH (time_mark, mark, deliver.times) {
        first_us = mark.after <= self->taken ? mark.ts_us : first_us;
    }
    VIEW_WRITE(out, deliver, WITH_MESSAGE(times, time_mark, WITH(after, 0), WITH(ts_us, first_us)));
    VIEW_EACH (time_mark, mark, deliver.times) {
        if (mark.after > self->taken && mark.after < self->taken + count) {
            mark.after -= self->taken;
            VIEW_WRITE(out, deliver, .times_view = &mark);
        }
    }
    VIEW_EACH (redelivered, again, deliver.redelivered) {
        if (again.last >= extent.first && again.first <= extent.last) {
            again.first = base + max_u64(again.first, extent.first);
            again.last = base + min_u64(again.last, extent.last);
            VIEW_WRITE(out, deliver, .redelivered_view = &again);
        }
    }
    if (deliver.skips.count != 0) {
        pb_append_bytes(out, DELIVER__SKIPS, buf_span(&skips));
    }
    self->member->epoch = deliver.epoch;
    deliver.times = deliver.redelivered = deliver.skips = (struct view_list){0};
    deliver.base_offset = base + extent.first;
    deliver.count = count;
    deliver.has_partition = true;
    deliver.partition = self->member->partition;
    return deliver_view_write(out, &deliver);
}

/* Send the client as much as it has credit for. */
static void surplus_send(struct surplus *self)
{
    struct consumer *consumer = self->member->consumer;
    struct slice batch = self->batch;
    uint32_t count = 0;
    LOCAL_BUF(meta);
    uint64_t most = min_u64(self->end - self->taken, (uint64_t) consumer->credit.messages);
    if (batch_slice(self->batch.bytes, 0, (uint32_t) most, (uint64_t) consumer->credit.bytes,
                    &batch.bytes, &count) != 0) {
        conn_fail(consumer->fanout->session->conn, ERR_INTERNAL, "logd has sent a malformed batch");
        surplus_free(self);
        return;
    }
    const struct frame_view frame = {consumer->channel, 0, BODY(DELIVER),
                                     surplus_write(self, count, &meta)};
    consumer->credit.messages -= count;
    consumer->credit.bytes -= (int64_t) batch.bytes.size;
    fanout_send(consumer->fanout, &frame, &batch);
    self->batch.bytes = span_after(self->batch.bytes, batch.bytes.size);
    self->taken += count;
    if (self->taken == self->end) {
        surplus_free(self);
    }
}

static void append_nack(void *ud, struct hot_range run)
{
    VIEW_WRITE((struct buf *) ud, ack,
               WITH_MESSAGE(nacks, nack,
                            WITH_MESSAGE(range, offset_range, .first = run.first, .last = run.last),
                            WITH(delay_ms, 0), .no_count = true, .unseen = true));
}

static void append_range(void *ud, struct hot_range run)
{
    range_append(ud, EXTEND__RANGES, run.first, run.last);
}

void flow_give_back(struct member *member)
{
    struct consumer *self = member->consumer;
    LIST_EACH (struct surplus, surplus, &self->surplus, of_consumer) {
        LOCAL_BUF(ack);
        if (surplus->member == member) {
            surplus_runs(surplus, surplus->end - surplus->taken, append_nack, &ack);
            VIEW_WRITE(&ack, ack, .epoch = deliver_view(buf_span(&surplus->meta)).epoch);
            fanout_tell(self->fanout, member->channel, BODY(ACK), buf_span(&ack));
            member->has_given_back = true;
            surplus_free(surplus);
        }
    }
}

struct counting {
    uint64_t before;
    uint32_t count;
};

static void count_before(void *ud, struct hot_range run)
{
    struct counting *self = ud;
    if (run.first < self->before) {
        self->count += (uint32_t) (min_u64(run.last + 1, self->before) - run.first);
    }
}

void flow_void_from(struct member *member, uint64_t offset)
{
    LIST_EACH (struct surplus, surplus, &member->consumer->surplus, of_consumer) {
        struct counting valid = {.before = offset};
        if (surplus->member == member) {
            surplus_runs(surplus, surplus->end - surplus->taken, count_before, &valid);
            surplus->end = surplus->taken + valid.count;
        }
        if (surplus->end == surplus->taken) {
            surplus_free(surplus);
        }
    }
}

/* --- the members' credit --- */

static void member_grant(struct member *self, struct allowed target)
{
    struct channel *channel = session_find_channel(self->consumer->fanout->session, self->channel);
    struct allowed *credit = &self->credit;
    if (channel == NULL ||
        (credit->messages > target.messages / 2 && credit->bytes > target.bytes / 2)) {
        return;
    }
    int64_t messages = target.messages > credit->messages ? target.messages - credit->messages : 0;
    int64_t bytes = target.bytes > credit->bytes ? target.bytes - credit->bytes : 0;
    credit_grant(&channel->credit, (uint64_t) messages, (uint64_t) bytes);
    channel_touch(channel);
    credit->messages += messages;
    credit->bytes += bytes;
}

static struct allowed share_of(const struct allowed *credit, int64_t members)
{
    int64_t bytes = (credit->bytes + members - 1) / members;
    return (struct allowed){(credit->messages + members - 1) / members,
                            bytes < MEMBER_BYTES_MAX ? bytes : MEMBER_BYTES_MAX};
}

static bool is_busy(const struct member *self, uint64_t now_ms)
{
    return self->delivered_ms != 0 && self->delivered_ms + BUSY_MS > now_ms;
}

static void share_credit(struct consumer *self)
{
    uint64_t now_ms = loop_now_ms(loop_of(self));
    bool has_favourites = wheel_timer_is_running(&self->favour_timer);
    int64_t busy = 0;
    for (uint32_t i = 0; i < self->count; i++) {
        busy += is_busy(self->members[i], now_ms);
    }
    for (uint32_t i = 0; i < self->count; i++) {
        struct member *member = self->members[i];
        if (member->state == MEMBER_OPEN && !member->is_pulling &&
            (!has_favourites || member->is_favoured)) {
            struct allowed share =
                share_of(&self->credit, is_busy(member, now_ms) ? busy : (int64_t) self->count);
            /* In strict order, a member holds no more messages than its largest credit. */
            share.messages = self->is_strict ? self->credit.messages : share.messages;
            member_grant(member, share);
        }
    }
}

/* If all members got credit at once, the nearest partition would always answer first. */
static void choose_favourites(struct consumer *self)
{
    int64_t chosen = 0;
    uint32_t after = self->turn;
    for (uint32_t i = 1; i <= self->count; i++) {
        struct member *member = self->members[(after + i) % self->count];
        member->is_favoured = member->has_given_back && chosen < self->credit.messages;
        if (member->is_favoured) {
            member->has_given_back = false;
            self->turn = member->partition;
            chosen++;
        }
    }
    wheel_cancel(loop_wheel(loop_of(self)), &self->favour_timer);
    if (chosen != 0) {
        loop_timer_start(loop_of(self), &self->favour_timer, FAVOUR_MS);
    }
}

static void on_favour_timer(struct wheel_timer *timer, void *ud)
{
    (void) timer;
    flow_go_on(ud);
}

static int64_t add_limited(int64_t credit, uint64_t more)
{
    int64_t sum = credit + (int64_t) min_u64(more, CREDIT_MAX);
    return sum < CREDIT_MAX ? sum : CREDIT_MAX;
}

void flow_grant(struct consumer *self, struct span credit)
{
    struct credit_view more = credit_view(credit);
    bool had_credit = has_credit(&self->credit);
    self->credit.messages = add_limited(self->credit.messages, more.messages);
    self->credit.bytes = add_limited(
        self->credit.bytes, credit_bytes_granted(more.messages, more.has_bytes, more.bytes));
    if (!had_credit && list_is_empty(&self->surplus)) {
        choose_favourites(self);
    }
}

void flow_go_on(struct consumer *self)
{
    if (!self->is_open || self->is_closed) {
        return;
    }
    while (has_credit(&self->credit) && !list_is_empty(&self->surplus)) {
        surplus_send(LIST_ENTRY(self->surplus.next, struct surplus, of_consumer));
    }
    if (!has_credit(&self->credit)) {
        flow_hurry(self);
    } else if (!self->is_leaving) {
        share_credit(self);
    }
    if (list_is_empty(&self->surplus)) {
        wheel_cancel(loop_wheel(loop_of(self)), &self->surplus_timer);
    } else {
        loop_timer_ensure(loop_of(self), &self->surplus_timer, SURPLUS_MS);
    }
}

void flow_deliver(struct member *member, struct span meta, const struct slice *batch)
{
    struct consumer *self = member->consumer;
    struct surplus *surplus = MEM_NEW(struct surplus);
    *surplus = (struct surplus){
        .member = member, .batch = slice_ref(batch), .end = deliver_view(meta).count};
    buf_append(&surplus->meta, meta);
    list_push_back(&self->surplus, &surplus->of_consumer);
    member->credit.messages -= surplus->end;
    member->credit.bytes -= (int64_t) batch->bytes.size;
    member->delivered_ms = loop_now_ms(loop_of(self));
    if (self->is_closed) {
        flow_give_back(member);
    }
    flow_go_on(self);
}

/* --- ending credit --- */

void flow_end_credit(struct member *member, struct job *job)
{
    if (member->state == MEMBER_OPEN && !member->is_pulling) {
        member->is_pulling = true;
        member_ask(member, job, BODY(PULL), span_of(""));
    }
}

void flow_credit_ended(struct member *member)
{
    member->is_pulling = false;
    member->credit = (struct allowed){0};
}

/* While the member has credit, what it gives back would come straight back. */
static void on_credit_ended(struct job *job, uint32_t partition, const struct frame_view *answer,
                            const struct slice *batch)
{
    struct consumer *consumer = ((struct consumer_job *) job)->consumer;
    (void) answer;
    (void) batch;
    flow_credit_ended(consumer->members[partition]);
    if (!consumer->is_exclusive) {
        flow_give_back(consumer->members[partition]);
    }
}

static void resting_done(struct job *job)
{
    flow_go_on(((struct consumer_job *) job)->consumer);
    job_end(job);
}

static void keep_surplus(struct consumer *self)
{
    if (self->ack_wait_ms == 0) {
        return;
    }
    LIST_EACH (struct surplus, surplus, &self->surplus, of_consumer) {
        LOCAL_BUF(extend);
        surplus_runs(surplus, surplus->end - surplus->taken, append_range, &extend);
        fanout_tell(self->fanout, surplus->member->channel, BODY(EXTEND), buf_span(&extend));
    }
    loop_timer_start(loop_of(self), &self->surplus_timer,
                     max_u64(self->ack_wait_ms / EXTENDS_IN_WAIT, 1));
}

static void on_surplus_timer(struct wheel_timer *timer, void *ud)
{
    static const struct job_kind kind = {sizeof(struct consumer_job), on_credit_ended, resting_done,
                                         consumer_job_end};
    struct consumer *self = ud;
    (void) timer;
    if (list_is_empty(&self->surplus)) {
        return;
    }
    if (self->is_exclusive) {
        keep_surplus(self);
        return;
    }
    struct job *job = consumer_job_new(self, NULL, &kind);
    LIST_EACH (struct surplus, surplus, &self->surplus, of_consumer) {
        flow_end_credit(surplus->member, job);
    }
    job_start(job);
}

/* --- Pull --- */

struct pulling {
    struct consumer_job of;
    struct allowed granted; /* the client's credit at the beginning */
    int64_t left;           /* its messages when the members were last asked */
    struct wheel_timer timer;
};

static void pulling_ask(struct wheel_timer *timer, void *ud)
{
    struct pulling *self = ud;
    struct consumer *consumer = self->of.consumer;
    (void) timer;
    wheel_cancel(loop_wheel(loop_of(consumer)), &consumer->favour_timer);
    if (has_credit(&consumer->credit) && !consumer->is_leaving) {
        share_credit(consumer);
    }
    self->left = consumer->credit.messages;
    for (uint32_t i = 0; i < consumer->count; i++) {
        flow_end_credit(consumer->members[i], &self->of.job);
    }
    job_start(&self->of.job);
}

static void pulling_done(struct job *job)
{
    struct pulling *self = (struct pulling *) job;
    struct consumer *consumer = self->of.consumer;
    struct allowed left = consumer->credit;
    LOCAL_BUF(body);
    if (has_credit(&left) && left.messages < self->left && !consumer->is_leaving) {
        loop_timer_start(loop_of(consumer), &self->timer, 0); /* a partition may have more */
        return;
    }
    consumer->credit = (struct allowed){0};
    int64_t messages = self->granted.messages - left.messages;
    int64_t bytes = self->granted.bytes - left.bytes;
    job_answer(job, BODY(PULL_OK),
               VIEW_WRITE(&body, pull_ok, WITH(messages, messages > 0 ? (uint64_t) messages : 0),
                          WITH(bytes, bytes > 0 ? (uint64_t) bytes : 0)));
}

static void pulling_end(struct job *job)
{
    struct pulling *self = (struct pulling *) job;
    wheel_cancel(loop_wheel(loop_of(self->of.consumer)), &self->timer);
    self->of.consumer->pull = NULL;
    consumer_job_end(job);
}

void flow_hurry(struct consumer *self)
{
    if (self->pull != NULL && self->pull->of.job.open == 0) {
        loop_timer_start(loop_of(self), &self->pull->timer, 0);
    }
}

int flow_pull(struct consumer *self, const struct frame_view *view)
{
    static const struct job_kind kind = {sizeof(struct pulling), on_credit_ended, pulling_done,
                                         pulling_end};
    struct pull_view pull;
    if (pull_view_check(view->body, &pull) != 0) {
        return ERR_PROTOCOL;
    }
    if (view->corr == 0 || self->pull != NULL) {
        return frame_refuse(self->fanout->session, view, ERR_BAD_REQUEST,
                            "a Pull needs a free corr, and the last one must be answered");
    }
    flow_grant(self, view->body);
    self->pull = consumer_job_new(self, view, &kind);
    self->pull->granted = self->credit;
    wheel_timer_init(&self->pull->timer, pulling_ask, self->pull);
    loop_timer_start(loop_of(self), &self->pull->timer, self->is_leaving ? 0 : pull.wait_ms);
    flow_go_on(self);
    return 0;
}

/* --- life cycle --- */

void flow_init(struct consumer *self)
{
    list_init(&self->surplus);
    wheel_timer_init(&self->surplus_timer, on_surplus_timer, self);
    wheel_timer_init(&self->favour_timer, on_favour_timer, self);
}

void flow_release(struct consumer *self)
{
    LIST_EACH (struct surplus, surplus, &self->surplus, of_consumer) {
        surplus_free(surplus);
    }
    wheel_cancel(loop_wheel(loop_of(self)), &self->surplus_timer);
    wheel_cancel(loop_wheel(loop_of(self)), &self->favour_timer);
}
