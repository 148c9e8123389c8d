/* txn: see the header. Owns the requests that are not answered. Checks and proposes in one step, so
 * a refused transaction changes nothing. Once it is proposed, the only error is TIMEOUT. */
#include "logd/txn/txn.h"

#include "common/base/search.h"
#include "common/schedule/timer_record.h"
#include "common/wire/batch_limit.h"
#include "common/wire/hot.h"
#include "common/wire/txn.h"
#include "logd/consumers/remote.h"
#include "logd/txn/appends.h"
#include "logd/txn/outputs.h"
#include "logd/consumers/body.h"
#include "logd/group/txn.h"
#include "logd/ids/key.h"
#include "logd/stream/body.h"
#include "logd/stream/repeats.h"

enum {
    ROOM_WAIT_MS = 5000,
    VERDICT_WAIT_MS = 1000, /* meanwhile, all transactions of the stream wait */
    ANSWER_WAIT_MS = 60000, /* frontd has usually given up long before */
    SETTLE_WAIT_MS = 1000,
    ASK_AGAIN_MS = 5,
    OUTPUT_HEAD_BYTES_MAX = 64,
};

static const char OUTPUTS_DROPPED[] =
    "it is committed, but a target was deleted: outputs are dropped";

struct txn_request {
    struct list node;
    const struct bus_link *link; /* NULL: it has receipts */
    uint64_t consumer;
    uint64_t ticket;
    uint16_t type;
    struct span meta;
    struct slice body;
    uint64_t since_ms;
};

struct open_txn {
    struct list node;
    uint64_t index;
    uint64_t ticket;
    uint16_t type;
    uint32_t left; /* its entry, and its outputs, that are not stored yet */
    uint64_t since_ms;
    bool is_refused; /* its entry says that the condition of its append does not hold */
};

/* Messages that one member is said to hold. */
struct claim {
    struct member *member;
    uint64_t lease; /* of the member; 0: it has none */
    uint64_t first;
    uint64_t last;
};

/* One try to propose a request. */
struct attempt {
    struct groups *groups;
    const struct txn_request *request;
    struct log_txn_view meta;
    struct txn txn;
    struct hosted *hosted;
    struct claim *claims; /* in rising order */
    size_t claim_count;
    struct checked_output {
        struct log_target_view target;
        struct span batch;
        uint32_t count;
        uint64_t key_offset;
    } * outputs;
    struct answer_error error;
    struct buf *why; /* error.detail may point into it */
};

static int refuse(struct attempt *self, int error, const char *detail)
{
    self->error.detail = detail;
    return error;
}

/* --- the messages --- */

static int claim_ranges(struct attempt *self)
{
    const struct txn_request *request = self->request;
    struct member *member = members_find(logd_members(stream_logd(self->groups->stream)),
                                         request->link, request->consumer);
    struct hot_range range;
    if (member == NULL || member->hosted == NULL || member->groups != self->groups) {
        return refuse(self, ERR_STALE_DELIVERY, "the consumer has left its group");
    }
    if (!member->share.is_transactional) {
        return refuse(self, ERR_BAD_REQUEST, "the consumer did not attach as transactional");
    }
    self->hosted = member->hosted;
    while (hot_range_next(&self->txn.ranges, &range)) {
        self->claims[self->claim_count++] = (struct claim){member, 0, range.first, range.last};
    }
    return 0;
}

static int claim_receipts(struct attempt *self)
{
    self->hosted = groups_find(self->groups, self->meta.group_id);
    VIEW_EACH (receipt, receipt, self->txn.receipts) {
        uint64_t offset = receipt.offset;
        struct member *member = lease_holder(self->groups, self->hosted, receipt.lease, offset);
        if (member == NULL) {
            return refuse(self, ERR_STALE_DELIVERY,
                          "a message is settled already, or its lease is over");
        }
        member->share.is_transactional = true;
        self->claims[self->claim_count++] = (struct claim){member, member->lease, offset, offset};
    }
    SORT_BY(self->claims, self->claim_count, first);
    return 0;
}

/* Does an earlier transaction with an append stand in the way? */
static int check_undecided(struct attempt *self)
{
    struct group *group = self->hosted->group;
    const struct ranges *undecided = appends_undecided(self->groups, group_replicated(group)->id);
    if (undecided == NULL) {
        return 0;
    }
    bool is_taken = false;
    for (const struct claim *claim = self->claims; claim < self->claims + self->claim_count;
         claim++) {
        struct range next;
        is_taken |= ranges_find_from(undecided, claim->first, &next) && next.first <= claim->last;
    }
    if (!is_taken && !group_txn_is_ordered(group)) {
        return 0;
    }
    const char *why = outputs_why_waiting(self->groups->stream);
    if (!is_taken && why == NULL &&
        groups_now_ms(self->groups) < self->request->since_ms + VERDICT_WAIT_MS) {
        return ERR_AGAIN;
    }
    buf_printf(self->why, "the append of an earlier commit still waits: %s",
               why != NULL ? why : "its target has not answered yet");
    return refuse(self, ERR_OVERLOADED, buf_text(self->why));
}

static int check_claims(struct attempt *self)
{
    bool is_leased = self->request->link == NULL;
    size_t count = is_leased ? self->txn.receipts.count : self->txn.ranges.count;
    if (count == 0) {
        return refuse(self, ERR_BAD_REQUEST, "receipts belong on channel 0, ranges on any other");
    }
    self->claims = MEM_NEW_ARRAY(count, struct claim);
    int error = is_leased ? claim_receipts(self) : claim_ranges(self);
    if (error != 0) {
        return error;
    }
    struct group *group = self->hosted->group;
    if (groups_is_dropped(self->groups, group_replicated(group)->id)) {
        return refuse(self, ERR_STALE_DELIVERY, "the group was deleted");
    }
    error = check_undecided(self);
    if (error != 0) {
        return error;
    }
    uint64_t after = 0;
    for (size_t i = 0; i < self->claim_count; i++) {
        const struct claim *claim = &self->claims[i];
        const struct group_member *share = &claim->member->share;
        if (group_is_fenced(group, share, self->txn.epoch)) {
            return refuse(self, ERR_FENCED, "another consumer is active");
        }
        if (claim->first <= after) {
            return refuse(self, ERR_BAD_REQUEST, "a message is named twice");
        }
        const char *problem = group_txn_check(group, share, after, claim->first, claim->last);
        if (problem != NULL) {
            return refuse(self, ERR_STALE_DELIVERY, problem);
        }
        after = claim->last;
    }
    return 0;
}

/* --- the outputs: later, their targets take them as they are --- */

/* Is this the ID of a dead letter of an existing stream? */
static bool is_reserved(const struct logd *logd, struct span id)
{
    struct uuid stream_id;
    if (!deadletter_id_is(id, &stream_id)) {
        return false;
    }
    const struct stream *origin = hash_get(logd->stream_ids, uuid_span(&stream_id));
    return origin != NULL ? !stream_is_ending(origin)
                          : remote_has_id(logd->remote_streams, &stream_id);
}

static int check_ids(struct attempt *self, struct span batch, bool are_required)
{
    struct batch_record record;
    for (self->error.record = 0; batch_next(&batch, &record) == 1; self->error.record++) {
        if (record.id.size == 0 && are_required && !(record.is_null && record.key.size != 0)) {
            return refuse(self, ERR_BAD_REQUEST, "the stream requires message ids");
        }
        if (record.id.size != 0 && is_reserved(stream_logd(self->groups->stream), record.id)) {
            return refuse(self, ERR_BAD_REQUEST,
                          "message ids of this form are reserved for dead letters");
        }
    }
    return 0;
}

static int check_output(struct attempt *self, uint32_t i)
{
    struct stream *stream = self->groups->stream;
    const struct log_target_view *target = &self->outputs[i].target;
    struct span batch = self->outputs[i].batch;
    struct batch_limits limits = stream->logd->options.limits;
    struct batch_summary summary = {0};
    bool are_required = target->dedup == RAILGUN__DEDUP_SPEC__MODE__DEDUP_REQUIRED;
    bool are_optional = target->dedup == RAILGUN__DEDUP_SPEC__MODE__DEDUP_OPTIONAL;
    if (target->record_max_bytes != 0) {
        limits.record_bytes_max = min_u64(limits.record_bytes_max, target->record_max_bytes);
    }
    int error = batch_check(batch, &limits, &summary, &self->error.record);
    if (error == ERR_PROTOCOL) {
        error = refuse(self, ERR_BAD_REQUEST, "the record is malformed");
    } else if (error == ERR_TOO_LARGE) {
        error = refuse(self, error, batch_limit_exceeded(batch, &limits, self->error.record));
    } else if (error == 0 && (are_required || (are_optional && summary.with_id != 0))) {
        error = check_ids(self, batch, are_required);
    }
    if (error == 0 && (target->is_timers || summary.has_timers)) {
        struct timer_rules rules = {target->is_timers, &limits, stream_wall_us(stream),
                                    logd_has_level(stream->logd, CLUSTER_LEVEL_SEVEN)};
        error = timer_batch_check(batch, &rules, &self->error.record, self->why);
        self->error.detail = error != 0 ? buf_text(self->why) : NULL;
    }
    self->error.has_record = error != 0;
    self->outputs[i].count = summary.records;
    if (error == 0 && !outputs_have_room(stream, target->log_group)) {
        error = refuse(self, ERR_OVERLOADED, "too many earlier outputs wait for the stream");
    }
    return error;
}

static int check_outputs(struct attempt *self)
{
    const struct batch_limits *limits = &stream_logd(self->groups->stream)->options.limits;
    uint64_t records = 0;
    if (self->txn.batch_bytes > limits->batch_bytes_max) {
        return refuse(self, ERR_TOO_LARGE, "the outputs are larger than limits.batch_size");
    }
    struct view_list rest = self->txn.outputs;
    struct output_view output;
    self->outputs = MEM_NEW_ARRAY(self->txn.output_count + 1, struct checked_output);
    for (uint32_t i = 0; view_next_message(&rest, &output_view_type, &output); i++) {
        self->outputs[i].batch = output.batch;
        self->outputs[i].key_offset = output.key_offset;
        if (!view_next_message(&self->meta.targets, &log_target_view_type,
                               &self->outputs[i].target) ||
            self->outputs[i].target.log_group == 0 ||
            self->outputs[i].target.stream_id.size != sizeof(struct uuid)) {
            return refuse(self, ERR_BAD_REQUEST, "LogTxn");
        }
        int error = check_output(self, i);
        if (error != 0) {
            self->error.output = i + 1;
            return error;
        }
        records += self->outputs[i].count;
    }
    return records > limits->records_max
               ? refuse(self, ERR_TOO_LARGE, "the outputs have more than limits.batch_records")
               : 0;
}

static int check_request(struct attempt *self)
{
    int error = repeats_check(self->groups->stream, self->request->ticket, OBJECT_NONE);
    if (error != 0) {
        return error;
    }
    error = txn_read(self->request->body.bytes, &self->txn, &self->error.detail);
    if (error != 0) {
        return error;
    }
    error = check_claims(self);
    return error != 0 ? error : check_outputs(self);
}

/* --- proposing --- */

/* Returns the entry with the acknowledgements and all outputs but an append, without an owner if
 * there is no memory. The batches are copied only once. */
static struct slice entry_make(const struct attempt *self)
{
    struct buf *head = &self->groups->meta;
    struct group *group = self->hosted->group;
    buf_reset(head);
    size_t acks = pb_begin(head, ENTRY_TXN__ACKS);
    pb_append_varint(head, ENTRY_ACKS__OF_GROUP__GROUP_ID, group_replicated(group)->id);
    for (size_t i = 0; i < self->claim_count; i++) {
        range_append(head, ENTRY_ACKS__OF_GROUP__ACKED, self->claims[i].first,
                     self->claims[i].last);
    }
    pb_end(head, acks);
    LOCAL_BUF(change);
    VIEW_WRITE(head, entry_txn,
               .change = repeats_describe(self->groups->stream, self->request->ticket, span_of(""),
                                          &change));
    if (self->txn.output_count > (self->txn.append != 0)) {
        VIEW_WRITE(head, entry_txn, WITH(revision, self->meta.revision),
                   WITH(floor, self->claims[0].first - 1));
    }
    struct payload *entry = payload_new(head->size + self->txn.batch_bytes +
                                        (size_t) self->txn.output_count * OUTPUT_HEAD_BYTES_MAX);
    if (entry == NULL) {
        return (struct slice){0};
    }
    uint8_t *at = mempcpy(payload_data(entry), head->data, head->size);
    for (uint32_t i = 0; i < self->txn.output_count; i++) {
        struct span batch = self->outputs[i].batch;
        if (i + 1 == self->txn.append) {
            continue;
        }
        buf_reset(head);
        VIEW_WRITE(head, txn_output, WITH(log_group, self->outputs[i].target.log_group),
                   WITH(stream_id, self->outputs[i].target.stream_id),
                   WITH(count, self->outputs[i].count));
        at = pb_put_varint(pb_put_tag(at, ENTRY_TXN__OUTPUTS, PB_BYTES),
                           head->size + 1 + pb_varint_size(batch.size) + batch.size);
        at = mempcpy(at, head->data, head->size);
        at = pb_put_varint(pb_put_tag(at, TXN_OUTPUT__BATCH, PB_BYTES), batch.size);
        at = mempcpy(at, batch.data, batch.size);
    }
    return (struct slice){entry,
                          span_make(payload_data(entry), (size_t) (at - payload_data(entry)))};
}

/* Propose only the append. `rest` is the entry that follows if the target stores the append. */
static int propose_append(struct attempt *self, struct span rest, uint64_t *ret_index)
{
    const struct checked_output *append = &self->outputs[self->txn.append - 1];
    uint64_t first = self->claims[0].first;
    LOCAL_BUF(entry);
    VIEW_WRITE(&entry, entry_txn, .change = entry_txn_view(rest).change,
               WITH(revision, self->meta.revision),
               WITH_MESSAGE(outputs, txn_output, WITH(log_group, append->target.log_group),
                            WITH(stream_id, append->target.stream_id), WITH(count, append->count),
                            WITH(group_id, group_replicated(self->hosted->group)->id),
                            WITH(floor, first - 1), WITH(first, first),
                            WITH(last, self->claims[self->claim_count - 1].last),
                            WITH(key_offset, append->key_offset), WITH(rest, rest),
                            WITH(batch, append->batch)));
    int error =
        stream_propose_control(self->groups->stream, LOG_KIND_TXN, buf_span(&entry), ret_index);
    if (error == 0) {
        appends_proposed(self->groups, rest);
    }
    return error;
}

static int propose(struct attempt *self, uint64_t *ret_index)
{
    int error = groups_before_txn(self->groups, self->hosted);
    if (error != 0) {
        return error;
    }
    struct slice entry = entry_make(self);
    if (entry.owner == NULL) {
        return ERR_OVERLOADED;
    }
    uint8_t kind = self->txn.output_count != 0 ? LOG_KIND_TXN : LOG_KIND_ACKS;
    error = self->txn.append != 0
                ? propose_append(self, entry.bytes, ret_index)
                : stream_propose_shared(self->groups->stream, kind, &entry, ret_index);
    slice_release(&entry);
    return error;
}

/* Let the request wait for `left` parts of the entry `index`. */
static void open_new(struct groups *groups, uint64_t ticket, uint16_t type, uint64_t index,
                     uint32_t left)
{
    struct txns *txns = &groups->txns;
    struct open_txn *open = MEM_NEW(struct open_txn);
    *open = (struct open_txn){.index = index,
                              .ticket = ticket,
                              .type = type,
                              .left = left,
                              .since_ms = groups_now_ms(groups)};
    txns->by_index = txns->by_index != NULL ? txns->by_index : hash64_new();
    (void) hash64_put(txns->by_index, index, open); /* the index is new */
    list_push_back(&txns->open, &open->node);
}

static void proposed(struct attempt *self, uint64_t index)
{
    struct groups *groups = self->groups;
    struct hosted *hosted = self->hosted;
    if (self->txn.append != 0) { /* the request waits for its entry, and for txns_decided */
        open_new(groups, self->request->ticket, self->request->type, index, 2);
        return;
    }
    groups_tick(groups, hosted);
    for (size_t i = 0; i < self->claim_count; i++) {
        const struct claim *claim = &self->claims[i];
        group_txn_take(hosted->group, &claim->member->share, claim->first, claim->last);
        stall_note_acked(hosted, claim->last - claim->first + 1);
        if (self->txn.output_count != 0) {
            keep_note_inputs(groups->stream, group_replicated(hosted->group)->id, claim->first,
                             claim->last);
        }
    }
    groups_after_txn(groups, hosted, index);
    for (size_t i = 0; self->request->link == NULL && i < self->claim_count; i++) {
        struct member *member = hash64_get(groups->leases, self->claims[i].lease);
        if (member != NULL && ranges_total(member->share.held) == 0) {
            member_destroy(&member, false);
        }
    }
    open_new(groups, self->request->ticket, self->request->type, index, self->txn.output_count + 1);
}

/* The refusal when the leader ends. A lease goes on at the next leader. */
static int leader_error(const struct txn_request *request)
{
    return request->link == NULL ? ERR_NOT_LEADER : ERR_STALE_DELIVERY;
}

/* Returns false if the request must wait: then nothing has changed. */
static bool try_request(struct groups *groups, const struct txn_request *request)
{
    LOCAL_BUF(why);
    struct attempt attempt = {
        .groups = groups, .request = request, .meta = log_txn_view(request->meta), .why = &why};
    struct logd *logd = stream_logd(groups->stream);
    uint64_t index = 0;
    int error = check_request(&attempt);
    if (error == 0) {
        error = propose(&attempt, &index);
    }
    if (error == 0) {
        proposed(&attempt, index);
    }
    mem_free(attempt.claims);
    mem_free(attempt.outputs);
    if (error == ERR_AGAIN && groups_now_ms(groups) < request->since_ms + ROOM_WAIT_MS) {
        return false;
    }
    answer_release(logd, request->ticket);
    if (error == ERR_AGAIN) {
        error = refuse(&attempt, ERR_OVERLOADED, "the stream's log has no room");
    }
    if (error != 0) {
        (*groups->count->txns_refused)++;
        attempt.error.error = error == ERR_PROTOCOL     ? ERR_BAD_REQUEST
                              : error == ERR_NOT_LEADER ? leader_error(request)
                                                        : error;
        answer_error(logd, request->ticket, &attempt.error);
    }
    return true;
}

/* --- requests --- */

static void take_request(struct groups *self, struct bus_link *link, struct bus_message *message)
{
    struct txn_request request = {
        .link = link,
        .consumer = message->subject,
        .ticket = message->ticket,
        .type = message->type,
        .meta = message->meta,
        .body = message->body,
        .since_ms = groups_now_ms(self),
    };
    bus_message_hold(message);
    if (list_is_empty(&self->txns.waiting) && try_request(self, &request)) {
        return;
    }
    struct txn_request *own =
        mem_new(sizeof(request) + request.meta.size); /* the meta follows it */
    *own = request;
    if (request.meta.size != 0) {
        own->meta.data = memcpy(own + 1, request.meta.data, request.meta.size);
    }
    own->body = slice_ref(&message->body);
    list_push_back(&self->txns.waiting, &own->node);
    logd_mark_dirty(stream_logd(self->stream), self->stream);
}

static void request_free(struct txn_request *request)
{
    list_remove(&request->node);
    slice_release(&request->body);
    mem_free(request);
}

static void open_free(struct groups *groups, struct open_txn *open)
{
    (void) hash64_remove(groups->txns.by_index, open->index); /* it is `open` */
    list_remove(&open->node);
    mem_free(open);
}

/* The transaction may be committed. A repeat can learn more. */
static void ask_again(struct groups *groups, uint64_t ticket, const char *detail)
{
    answer_error(stream_logd(groups->stream), ticket,
                 &(struct answer_error){
                     .error = ERR_TIMEOUT, .detail = detail, .retry_after_ms = ASK_AGAIN_MS});
}

static void open_interrupt(struct groups *groups, struct open_txn *open, const char *detail)
{
    ask_again(groups, open->ticket, detail);
    open_free(groups, open);
}

static void refuse_append(struct groups *groups, uint64_t ticket)
{
    (*groups->count->txns_refused)++;
    groups_refuse(groups, ticket, ERR_WRONG_OFFSET,
                  "nothing was committed: the key of the append has another offset by now, or "
                  "cannot be read");
}

/* An earlier attempt was committed. Wait for those of its outputs that are not stored yet. */
static void resume(const struct request *request)
{
    struct groups *groups = request->groups;
    const struct outbox *outbox = &request->stream->outbox;
    const struct bus_message *message = request->message;
    struct txn_result_view result = txn_result_view(request->result);
    bool may_be_dropped = result.index != 0 && outbox->dropped != result.outputs_dropped;
    bool is_being_decided = false;
    uint32_t left = 0;
    LIST_EACH (const struct outbox_target, target, &outbox->targets, node) {
        const struct outbox_stored *stored = &target->progress.stored;
        const struct outbox_verdict *verdict = &target->progress.verdict;
        is_being_decided |= verdict->is_proposed && verdict->stored.index == result.index;
        for (const struct outbox_output *output = outbox_after(target, result.index - 1);
             output != NULL && output->index == result.index;
             output = outbox_next(target, output)) {
            left += output->index > stored->index;
            may_be_dropped |= output->index <= stored->index && stored->is_removed;
        }
    }
    if (result.has_refused_key_offset) {
        refuse_append(groups, message->ticket);
    } else if (is_being_decided) { /* the entry with the verdict replaces the result */
        ask_again(groups, message->ticket, "its append is being decided");
    } else if (may_be_dropped) {
        groups_refuse(groups, message->ticket, ERR_TIMEOUT, OUTPUTS_DROPPED);
    } else if (left == 0) {
        groups_answer(groups, message->ticket, message->type, NULL);
    } else {
        struct open_txn *earlier = !list_is_empty(&groups->txns.open)
                                       ? hash64_get(groups->txns.by_index, result.index)
                                       : NULL;
        if (earlier != NULL) {
            open_interrupt(groups, earlier, "a later attempt gets the answer");
        }
        open_new(groups, message->ticket, message->type, result.index, left);
        logd_mark_dirty(request->logd, request->stream);
    }
}

void txns_handle(const struct request *request)
{
    bool is_leased = request->message->type == RAILGUN__BUS_TYPE__BUS_LOG_TXN_LEASED;
    if (request->is_repeat) {
        resume(request);
    } else {
        take_request(request->groups, is_leased ? NULL : request->link, request->message);
    }
}

/* `doubt` is NULL if everything is stored. */
static void open_answer(struct groups *groups, struct open_txn *open, const char *doubt)
{
    if (doubt == NULL && open->is_refused) {
        refuse_append(groups, open->ticket);
    } else if (doubt == NULL) {
        groups_answer(groups, open->ticket, open->type, NULL);
    } else {
        groups_refuse(groups, open->ticket, ERR_TIMEOUT, doubt);
    }
    open_free(groups, open);
}

void txns_part_settled(struct groups *groups, uint64_t index, bool is_stored)
{
    struct txns *self = &groups->txns;
    struct open_txn *open = !list_is_empty(&self->open) ? hash64_get(self->by_index, index) : NULL;
    if (open != NULL && !is_stored) {
        open_answer(groups, open, OUTPUTS_DROPPED);
    } else if (open != NULL && --open->left == 0) {
        open_answer(groups, open, NULL);
    }
}

void txns_decided(struct groups *groups, const struct outbox_output *append, bool is_refused,
                  uint64_t index)
{
    struct txns *self = &groups->txns;
    struct open_txn *open =
        !list_is_empty(&self->open) ? hash64_remove(self->by_index, append->index) : NULL;
    if (open == NULL) {
        return;
    }
    open->index = index;
    open->is_refused = is_refused;
    open->left = 1 + (is_refused ? 0 : entry_txn_view(append->rest.bytes).outputs.count);
    (void) hash64_put(self->by_index, index, open); /* the index is new */
}

static uint64_t txns_turn(struct groups *groups)
{
    struct txns *self = &groups->txns;
    LIST_EACH (struct txn_request, request, &self->waiting, node) {
        if (!try_request(groups, request)) {
            return groups_now_ms(groups) + 1;
        }
        request_free(request);
    }
    LIST_EACH (struct open_txn, open, &self->open, node) {
        if (groups_now_ms(groups) < open->since_ms + ANSWER_WAIT_MS) {
            return open->since_ms + ANSWER_WAIT_MS;
        }
        open_answer(groups, open, "its outputs are not stored yet");
    }
    return UINT64_MAX;
}

static bool txns_are_settled(const struct groups *groups)
{
    const struct list *open = &groups->txns.open;
    return list_is_empty(open) ||
           groups_now_ms(groups) >=
               LIST_ENTRY(open->previous, struct open_txn, node)->since_ms + SETTLE_WAIT_MS;
}

/* --- life --- */

static void txns_link_down(struct groups *groups, const struct bus_link *link)
{
    LIST_EACH (struct txn_request, request, &groups->txns.waiting, node) {
        if (request->link == link) {
            repeats_close(stream_logd(groups->stream), request->ticket);
            request_free(request);
        }
    }
}

static void txns_end(struct groups *groups)
{
    struct txns *self = &groups->txns;
    LIST_EACH (struct txn_request, request, &self->waiting, node) {
        answer_release(stream_logd(groups->stream), request->ticket);
        groups_refuse(groups, request->ticket, leader_error(request),
                      "the stream's leader has ended");
        request_free(request);
    }
    LIST_EACH (struct open_txn, txn, &self->open, node) {
        open_interrupt(groups, txn,
                       "the stream's leader has ended before the outputs were confirmed");
    }
    hash64_destroy(&self->by_index);
    appends_end(groups);
    self->log_at_ms = 0;
}

static uint64_t turn(struct groups *groups, uint64_t now_ms)
{
    uint64_t again_ms = txns_turn(groups);
    return min_u64(again_ms, outputs_turn(groups, now_ms));
}

static bool has_undecided(struct groups *groups, uint64_t group_id)
{
    return appends_undecided(groups, group_id) != NULL;
}

const struct txn_listeners TXN_LISTENERS = {
    .has_undecided = has_undecided,
    .turn = turn,
    .joined = outputs_hold_group,
    .part_settled = txns_part_settled,
    .are_settled = txns_are_settled,
    .link_down = txns_link_down,
    .end = txns_end,
    .follow = outputs_follow,
};
