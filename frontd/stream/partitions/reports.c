/* reports: passes a client's Ack, Extend and Txn to the members whose partitions they concern. Must
 * never settle a message of another partition, or one that the client has not got. */
#include "frontd/stream/partitions/consumer.h"

#include "common/wire/hot.h"
#include "common/wire/offset_set.h"

struct reporting {
    struct consumer_job of;
    uint32_t type; /* of the answer */
    struct buf results;
};

/* The two answers have the same fields. */
static void on_answer(struct job *job, uint32_t partition, const struct frame_view *answer,
                      const struct slice *batch)
{
    struct reporting *self = (struct reporting *) job;
    (void) batch;
    if (answer->field == BODY(ERROR)) {
        return;
    }
    VIEW_EACH (ack_result, result, ack_ok_view(answer->body).results) {
        result.first = position_make(partition, result.first);
        result.last = position_make(partition, result.last);
        VIEW_WRITE(&self->results, ack_ok, .results_view = &result);
    }
}

static void on_done(struct job *job)
{
    struct reporting *self = (struct reporting *) job;
    if (!job_has_failed(job)) {
        job_answer(job, self->type, buf_span(&self->results));
    }
}

static void on_end(struct job *job)
{
    buf_release(&((struct reporting *) job)->results);
    consumer_job_end(job);
}

/* The frames for the members, while they are written. */
struct splitting {
    struct consumer *consumer;
    struct buf *bodies;
    struct reporting *job; /* NULL: the client wants no answer */
};

static bool has_joined(const struct member *member)
{
    return member->state != MEMBER_OPENING && member->state != MEMBER_AWAY;
}

/* Turn the positions into offsets. Returns the frame of their member, or NULL if there is none. */
static struct buf *body_for(struct splitting *self, struct offset_range_view *range)
{
    const struct consumer *consumer = self->consumer;
    uint64_t partition = position_partition(range->first);
    if (partition < consumer->count && has_joined(consumer->members[partition]) &&
        position_partition(range->last) == partition) {
        range->first = position_offset(range->first);
        range->last = position_offset(range->last);
        return &self->bodies[partition];
    }
    if (self->job != NULL) {
        VIEW_WRITE(&self->job->results, ack_ok,
                   WITH_MESSAGE(results, ack_result, .first = range->first, .last = range->last,
                                .code = (uint32_t) -ERR_NOT_DELIVERED));
    }
    return NULL;
}

static void split_ranges(struct splitting *self, struct view_list ranges)
{
    VIEW_EACH (offset_range, range, ranges) {
        struct buf *body = body_for(self, &range);
        if (body != NULL) {
            range_append(body, ranges.number, range.first, range.last);
        }
    }
}

static void split_ack(struct splitting *self, const struct ack_view *ack)
{
    struct consumer *consumer = self->consumer;
    bool is_empty = ack->ranges.count == 0 && ack->nacks.count == 0 && !ack->has_up_to;
    split_ranges(self, ack->ranges);
    VIEW_EACH (nack, nack, ack->nacks) {
        struct offset_range_view range = offset_range_view(nack.range);
        struct buf *body = body_for(self, &range);
        nack.range_view = &range;
        if (body != NULL) {
            VIEW_WRITE(body, ack, .nacks_view = &nack);
        }
    }
    struct offset_range_view up_to = {.first = ack->up_to, .last = ack->up_to};
    struct buf *body = ack->has_up_to ? body_for(self, &up_to) : NULL;
    if (body != NULL && !consumer->is_strict) { /* its surplus may have lower offsets */
        flow_give_back(consumer->members[position_partition(ack->up_to)]);
    }
    if (body != NULL) {
        pb_append_varint(body, ACK__UP_TO, up_to.last);
    }
    for (uint32_t i = 0; i < consumer->count; i++) {
        if (self->bodies[i].size != 0 || (is_empty && consumer->members[i]->state == MEMBER_OPEN)) {
            VIEW_WRITE(&self->bodies[i], ack, WITH(sync, ack->sync), .late = ack->late,
                       .epoch = consumer->members[i]->epoch);
        }
    }
}

static uint32_t flags_of(const struct extend_view *extend)
{
    const bool flags[] = {extend->has_busy,     extend->busy,           extend->has_among_others,
                          extend->among_others, extend->has_in_handler, extend->in_handler};
    uint32_t bits = 0;
    for (size_t i = 0; i < sizeof(flags) / sizeof(flags[0]); i++) {
        bits |= (uint32_t) flags[i] << i;
    }
    return bits;
}

/* What an Extend says about the program concerns all members, but only if it is news to them. */
static void split_extend(struct splitting *self, struct extend_view extend)
{
    /* An active member that is busy without a message at work is replaced. So work in one
     * partition must not make the other members busy. */
    bool are_all_busy = extend.busy && !(self->consumer->is_exclusive && extend.ranges.count != 0);
    bool is_busy = extend.busy;
    if (self->consumer->count > 1 && (extend.has_busy || extend.has_among_others)) {
        /* A message of any partition may crash the program. */
        extend.has_among_others = extend.among_others = true;
    }
    split_ranges(self, extend.ranges);
    extend.ranges = (struct view_list){0};
    for (uint32_t i = 0; i < self->consumer->count; i++) {
        struct member *member = self->consumer->members[i];
        bool has_ranges = self->bodies[i].size != 0;
        extend.busy = has_ranges ? is_busy : are_all_busy;
        uint32_t bits = flags_of(&extend);
        bool has_news = bits != 0 && member->state == MEMBER_OPEN &&
                        (bits != member->extend_flags || member->has_busy_ranges);
        if (has_ranges || has_news) {
            (void) extend_view_write(&self->bodies[i], &extend); /* returns the body */
            member->extend_flags = bits != 0 ? bits : member->extend_flags;
            member->has_busy_ranges = extend.has_busy ? has_ranges : member->has_busy_ranges;
        }
    }
}

int reports_pass(struct consumer *self, const struct frame_view *view)
{
    static const struct job_kind kind = {sizeof(struct reporting), on_answer, on_done, on_end};
    bool is_ack = view->field == BODY(ACK);
    struct ack_view ack;
    struct extend_view extend;
    if ((is_ack ? ack_view_check(view->body, &ack) : extend_view_check(view->body, &extend)) != 0) {
        return ERR_PROTOCOL;
    }
    struct splitting split = {self, MEM_NEW_ARRAY(self->count, struct buf),
                              view->corr != 0 ? consumer_job_new(self, view, &kind) : NULL};
    if (is_ack) {
        split_ack(&split, &ack);
    } else {
        split_extend(&split, extend);
    }
    for (uint32_t i = 0; i < self->count; i++) {
        struct span body = buf_span(&split.bodies[i]);
        if (body.size != 0 && split.job != NULL) {
            member_ask(self->members[i], &split.job->of.job, view->field, body);
        } else if (body.size != 0) {
            fanout_tell(self->fanout, self->members[i]->channel, view->field, body);
        }
        buf_release(&split.bodies[i]);
    }
    mem_free(split.bodies);
    if (split.job != NULL) {
        split.job->type = is_ack ? BODY(ACK_OK) : BODY(EXTEND_OK);
        job_start(&split.job->of.job);
    }
    return 0;
}

int reports_commit(struct consumer *self, const struct frame_view *view)
{
    struct txn_view txn = txn_view(view->body);
    uint64_t partition = position_partition(offset_range_view(view_last_bytes(txn.ranges)).first);
    bool is_one = partition < self->count;
    LOCAL_BUF(inputs);
    VIEW_EACH (offset_range, range, txn.ranges) {
        is_one = is_one && position_partition(range.first) == partition &&
                 position_partition(range.last) == partition;
        range_append(&inputs, TXN__RANGES, position_offset(range.first),
                     position_offset(range.last));
    }
    if (!is_one) {
        return frame_refuse(self->fanout->session, view, ERR_BAD_REQUEST, COMMIT_SPANS_PARTITIONS);
    }
    const struct member *member = self->members[partition];
    if (!has_joined(member)) {
        return frame_refuse(self->fanout->session, view, ERR_STALE_DELIVERY,
                            "the partition's leader was lost: its messages come again");
    }
    return commit_send(self->fanout, view, member->channel,
                       VIEW_WRITE(&inputs, txn, .epoch = member->epoch));
}
