/* deliver: sends a group's messages to the client, and passes its acknowledgements on. A message
 * that nobody waits for any more goes back to the group, and that is no failure.
 *
 * An acknowledgement counts at any time and from any connection, but not for a later group or
 * stream of the same name. So its subject has a tag of the group's ID: the last three digits are
 * the nanoseconds of the time, and the next ten bits are counts of zeros before other numbers.
 * (Some clients misread the longer form of the subject, which has room for an ID.) */
#include "frontd/nats/jetstream/member.h"

#include <inttypes.h>

#include "common/base/json.h"
#include "common/base/minmax.h"
#include "common/base/str.h"
#include "common/base/mem.h"

enum { FLOW_BYTES = 1 << 20, ACKS_SIZE = 32 << 10 };
static const unsigned tag_bits[NUMBER_COUNT] = {
    [NUMBER_ATTEMPT] = 4, [NUMBER_OFFSET] = 3, [NUMBER_PENDING] = 3};

/* --- acknowledgements for the group --- */

void jet_acks_flush(struct jet_member *self)
{
    bool has_acks = gateway_consumer_has_acks(&self->consumer);
    if (has_acks && jet_member_is_current(self)) {
        (void) gateway_consumer_ack(&self->consumer, NULL);
    } else if (has_acks) {
        gateway_consumer_drop(&self->consumer);
    }
    list_remove(&self->acking);
}

/* Call it before adding to the next Ack. */
static void acks_begin(struct jet_member *self)
{
    if (self->consumer.verdicts.ack.size > ACKS_SIZE) {
        jet_acks_flush(self);
    }
    list_push_once(&self->jet->acking, &self->acking);
}

static void acknowledge(struct jet_member *self, uint64_t offset)
{
    acks_begin(self);
    if (self->policy == ACK_ALL) {
        gateway_consumer_accept_up_to(&self->consumer, offset);
    } else {
        gateway_consumer_accept(&self->consumer, offset);
    }
}

static void postpone(struct jet_member *self, uint64_t offset, uint64_t ms)
{
    acks_begin(self);
    verdicts_retry(&self->consumer.verdicts, offset, offset, min_u64(ms, JET_DELAY_MS_MAX));
}

static void give_back(struct jet_member *self, uint64_t offset)
{
    gateway_consumer_give_back(&self->consumer, offset, self->is_numbered);
    self->is_giving_back = true; /* also the rest, to keep the order */
}

void jet_returns_end(struct jet_member *self)
{
    if (self->policy != ACK_NONE) {
        gateway_consumer_break_pull(&self->consumer, self->held_upto + 1);
    }
}

void jet_returns_flush(struct jet_member *self)
{
    if (gateway_consumer_has_returns(&self->consumer)) {
        acks_begin(self);
    }
    gateway_consumer_end_pull(&self->consumer);
    if (self->unsent != 0) {
        gateway_consumer_note_unsent(&self->consumer, self->unsent);
        self->unsent = 0;
        jet_acks_flush(self);
    }
}

void jet_pulls_report(struct jet_member *self)
{
    uint64_t queued = self->pull_count - (self->pull_count != 0 && self->consumer.pull_corr != 0);
    if (self->state == MEMBER_OPEN && !self->is_pushing && queued != self->queued_pulls) {
        self->queued_pulls = queued;
        gateway_consumer_note_queued(&self->consumer, queued);
        jet_acks_flush(self);
    }
}

/* Never deliver this message again. It becomes a dead letter if the group has them. */
static void terminate(struct jet_member *self, uint64_t offset, bool may_be_dead)
{
    self->may_have_more = true;
    if (may_be_dead && dlq_spec_view(self->settings.dlq).stream.size != 0) {
        jet_dead_check(self);
        acks_begin(self);
        verdicts_reject(&self->consumer.verdicts, offset, offset);
    } else {
        acks_begin(self);
        verdicts_accept(&self->consumer.verdicts, offset, offset);
    }
}

void jet_give_up(struct jet_member *self, uint64_t offset, uint64_t deliveries)
{
    jet_advise(self, &(struct jet_advisory){JET_SPENT, offset, .deliveries = deliveries});
    terminate(self, offset, true);
}

/* --- deliveries --- */

static void pull_tell(struct jet *jet, const struct jet_pull *pull, const char *status)
{
    if (pull->is_push && strcmp(status, JET_DELETED) == 0) {
        return; /* as in nats-server: some libraries would pass it on as an empty message */
    }
    LOCAL_BUF(text);
    buf_append_text(&text, status);
    if (!pull->is_push && strcmp(status, JET_DELETED) != 0 && strcmp(status, JET_DRY) != 0) {
        buf_printf(&text, "\r\nNats-Pending-Messages: %" PRIu64 "\r\nNats-Pending-Bytes: %" PRIu64,
                   pull->messages, pull->bytes);
    }
    jet_send_status(jet, buf_span(&pull->to), buf_text(&text));
}

/* It frees nothing, because a connection may finish in the middle of other work. */
void jet_shutdown(struct jet *self)
{
    HASH_EACH (struct jet_member, member, self->members) {
        LIST_EACH (struct jet_pull, pull, &member->pulls, link) {
            if (!pull->is_push) {
                pull_tell(self, pull, "409 Server Shutdown");
            }
        }
    }
}

void jet_pull_end(struct jet_member *member, struct jet_pull *pull, const char *status)
{
    if (status != NULL) {
        pull_tell(member->jet, pull, status);
    }
    member->served = member->served == pull ? NULL : member->served;
    member->pull_count--;
    member->jet->pull_count--;
    member->used_ms = jet_now(member);
    list_remove(&pull->link);
    buf_release(&pull->to);
    mem_free(pull);
}

bool jet_is_stalled(const struct jet_member *self)
{
    return self->flow_number != 0 && self->flow_bytes >= FLOW_BYTES;
}

void jet_flow_ask(struct jet_member *self)
{
    struct span to = buf_span(&self->deliver_subject);
    LOCAL_BUF(reply);
    buf_printf(&reply, "$JS.FC.%s.%" PRIu64, buf_text(&self->key), self->flow_number);
    struct nats_message message = {
        to, buf_span(&reply), span_of("NATS/1.0 100 FlowControl Request\r\n\r\n"), {0}};
    (void) self->jet->host->send(self->jet->client, to, &message);
}

void jet_flow_check(struct jet_member *self)
{
    if (self->has_flow_control && self->flow_number == 0 && self->flow_bytes >= FLOW_BYTES) {
        self->flow_number = self->sequence;
        self->flow_bytes = 0;
        jet_flow_ask(self);
    }
}

static void message_make(struct jet_member *self, const struct record_walk *walk, uint64_t attempt,
                         uint64_t pending, struct nats_message *ret_message)
{
    struct jet *jet = self->jet;
    const uint64_t numbers[] = {attempt, walk->offset, self->sequence + 1,
                                walk->ts_us * JET_NS_PER_US + self->group_id % JET_NS_PER_US,
                                pending};
    buf_reset(&jet->text);
    if (self->is_headers_only) {
        buf_append_text(&jet->text, "Nats-Msg-Size: ");
        json_unsigned(&jet->text, walk->record.payload.size);
        buf_append_text(&jet->text, "\r\n");
    }
    struct span headers = jet_headers_of(jet, buf_span(&self->stream), &walk->record,
                                         self->is_headers_only ? buf_text(&jet->text) : "");
    buf_reset(&jet->text);
    buf_append_text(&jet->text, "$JS.ACK.");
    buf_append(&jet->text, buf_span(&self->key));
    for (uint64_t i = 0, tag = self->group_id / JET_NS_PER_US; i < NUMBER_COUNT;
         tag >>= tag_bits[i++]) {
        buf_append(&jet->text, span_make(".000000000000000", 1 + tag % (1U << tag_bits[i])));
        json_unsigned(&jet->text, numbers[i]);
    }
    *ret_message = (struct nats_message){
        jet_subject_of(&walk->record, span_make(self->key.data, self->stream.size)),
        buf_span(&jet->text),
        headers,
        self->is_headers_only ? span_of("") : walk->record.payload,
    };
}

/* The pulls take turns. Returns false if none takes the message. */
static bool message_send(struct jet_member *self, const struct nats_message *message)
{
    struct jet *jet = self->jet;
    uint64_t size =
        message->subject.size + message->reply.size + message->headers.size + message->payload.size;
    while (!list_is_empty(&self->pulls)) {
        struct jet_pull *pull = jet_first_pull(self);
        bool has_limit = pull->bytes != 0;
        if (has_limit && size > pull->bytes) {
            jet_pull_end(self, pull, "409 Message Size Exceeds MaxBytes");
        } else if (!jet->host->send(jet->client, buf_span(&pull->to), message)) {
            jet_pull_end(self, pull, NULL);
        } else {
            pull->messages--;
            pull->bytes -= has_limit ? size : 0;
            pull->has_got = true;
            pull->sent_ms = jet_now(self);
            self->flow_bytes += pull->is_push ? size : 0;
            list_move_back(&self->pulls, &pull->link);
            if (pull->messages == 0 || (has_limit && pull->bytes == 0)) {
                jet_pull_end(self, pull, pull->bytes != 0 ? "409 Batch Completed" : NULL);
            }
            return true;
        }
    }
    return false;
}

/* How many of `lasts` are below the offset. */
static size_t lasts_below(const struct jet_member *self, uint64_t offset)
{
    size_t low = 0;
    for (size_t high = self->lasts.size / sizeof(offset); low < high;) {
        size_t middle = low + (high - low) / 2;
        uint64_t last;
        memcpy(&last, self->lasts.data + middle * sizeof(last), sizeof(last));
        if (last < offset) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

/* Had a newer record of its subject been stored when a consumer with last_per_subject began? */
static bool is_replaced(const struct jet_member *self, uint64_t offset)
{
    return offset < self->until && lasts_below(self, offset) == lasts_below(self, offset + 1);
}

/* logd's count after `offset` includes the replaced records. The result may lack records that are
 * newer than the consumer, but it is 0 only if logd's count is. */
static uint64_t without_replaced(const struct jet_member *self, uint64_t offset, uint64_t pending)
{
    if (offset >= self->until) {
        return pending;
    }
    uint64_t listed = lasts_below(self, self->until) - lasts_below(self, offset + 1);
    uint64_t newer = pending - min_u64(pending, self->until - 1 - offset);
    return listed != 0 ? min_u64(pending, listed + newer) : pending;
}

/* The pending count for this message. `most` is logd's upper bound. */
static uint64_t pending_after(const struct jet_member *self, const struct record_walk *walk,
                              uint64_t most)
{
    /* If a counted record was displaced, the count stays above 0: its successor must come. */
    bool is_counted = walk->offset < self->counted_end && self->counted != 0;
    return is_counted ? min_u64(most, self->counted - 1)
                      : without_replaced(self, max_u64(walk->offset, self->last_offset), most);
}

/* The attempt whose failure makes a dead letter must not be returned early. */
static bool backs_off(const struct jet_member *self, uint64_t attempt)
{
    if (self->backoff.size == 0) {
        return false;
    }
    struct dlq_spec_view dlq = dlq_spec_view(self->settings.dlq);
    return dlq.stream.size == 0 || dlq.max_failed == 0 || attempt < dlq.max_failed;
}

/* `backoff` is the ack_wait for each attempt; the group knows only the first. A later attempt is
 * therefore returned with its delay at once, and its acknowledgement is a late one. */
static void back_off(struct jet_member *self, uint64_t offset, uint64_t attempt)
{
    postpone(self, offset, jet_backoff_ms(buf_span(&self->backoff), attempt));
}

/* How many of its records have failed before. They do not count as pending. */
static uint64_t count_repeated(const struct deliver_view *deliver)
{
    uint64_t count = 0;
    VIEW_EACH (redelivered, again, deliver->redelivered) {
        count += again.failed != 0 ? again.last - again.first + 1 : 0;
    }
    return count;
}

static void note_sent(struct jet_member *self, const struct record_walk *walk, uint64_t attempt)
{
    self->sequence++;
    self->unsent -= self->is_numbered;
    self->last_offset = max_u64(self->last_offset, walk->offset);
    if (self->policy == ACK_NONE) {
        acknowledge(self, walk->offset);
    } else {
        self->held_upto = max_u64(self->held_upto, walk->offset);
        self->since_us = min_u64(self->since_us, walk->ts_us);
        jet_sample_begin(self, walk->offset);
    }
    if (self->policy != ACK_NONE && attempt > 1 && backs_off(self, attempt)) {
        back_off(self, walk->offset, attempt);
    }
    jet_flow_check(self);
}

void jet_deliver(struct jet_member *self, const struct deliver_view *deliver, struct span batch)
{
    struct record_walk walk = record_walk_of_delivery(deliver, batch);
    struct nats_message message;
    self->is_giving_back |= !jet_member_is_current(self) || jet_member_pause_ms(self) != 0;
    self->is_numbered = deliver->sequence != 0;
    if (deliver->sequence > self->unsent && !jet_may_be_ordered(self)) {
        self->sequence = deliver->sequence - self->unsent - 1;
        /* the group may have been reset while this member had no channel */
        self->last_offset = self->sequence != 0 ? self->last_offset : 0;
    }
    self->unsent += self->is_numbered ? walk.count : 0;
    uint64_t fresh = walk.count - count_repeated(deliver);
    while (record_walk_next(&walk)) {
        uint64_t attempt = (uint64_t) walk.failed + 1;
        fresh -= attempt == 1;
        /* another member of a durable group may have given back an earlier offset */
        bool was_sent = self->policy == ACK_NONE && walk.offset <= self->last_offset &&
                        (self->is_in_memory || !walk.is_again || attempt > 1);
        if (self->policy != ACK_NONE && self->max_deliver != 0 && attempt > self->max_deliver) {
            jet_give_up(self, walk.offset, attempt - 1);
            continue;
        }
        if (was_sent || is_replaced(self, walk.offset)) {
            terminate(self, walk.offset, false);
            continue;
        }
        uint64_t pending = pending_after(self, &walk, deliver->remaining + fresh);
        message_make(self, &walk, attempt, pending, &message);
        if (self->is_giving_back || (jet_is_paced(self) && !jet_pace_allows(self, &walk)) ||
            !message_send(self, &message)) {
            give_back(self, walk.offset);
            continue;
        }
        if (self->copies) {
            jet_copies_add(self, &message);
        }
        self->counted = self->counted != 0 ? pending : 0;
        note_sent(self, &walk, attempt);
    }
}

/* --- answers of the client --- */

/* Clients take every answer as success, except the status 503. */
static void confirmed(struct jet_call *call, const struct gateway_answer *answer)
{
    if (verdicts_are_taken(answer)) {
        jet_send(call->jet, buf_span(&call->reply), (struct span){0});
    } else {
        jet_send_status(call->jet, buf_span(&call->reply), "503");
    }
}

/* A call that tells the client whether its Ack or Extend counts; NULL if it does not ask. */
static struct gateway_call *confirmation_new(struct jet *jet, struct span reply)
{
    if (reply.size == 0) {
        return NULL;
    }
    struct jet_call *call = jet_call_new(jet, reply);
    call->done = confirmed;
    return &call->inner;
}

static uint64_t delay_ms_of(struct span text)
{
    LOCAL_OBJECT(request);
    return jet_object_read(&request, text) ? jet_ms(&request, "delay")
                                           : jet_duration_ms(str_trim(text));
}

static void extend(struct jet_member *self, uint64_t offset, struct span reply)
{
    jet_acks_flush(self);
    self->held_upto = max_u64(self->held_upto, offset);
    verdicts_extend(&self->consumer.verdicts, offset, offset);
    (void) gateway_consumer_extend(&self->consumer, confirmation_new(self->jet, reply));
}

uint64_t jet_numbers_read(struct span subject, uint64_t ret_numbers[NUMBER_COUNT])
{
    uint64_t tag = 0;
    for (unsigned i = 0, shift = 0; i < NUMBER_COUNT; shift += tag_bits[i++]) {
        struct span word = str_take(&subject, '.');
        (void) str_to_u64(word, &ret_numbers[i]); /* else it stays as it is */
        for (size_t at = 0; at + 1 < word.size && word.data[at] == '0'; at++) {
            tag += UINT64_C(1) << shift;
        }
    }
    return tag * JET_NS_PER_US + ret_numbers[NUMBER_NS] % JET_NS_PER_US;
}

bool jet_ack_apply(struct jet_member *self, const uint64_t numbers[NUMBER_COUNT], struct span word,
                   struct span more, struct span reply)
{
    bool is_next = span_is(word, "+NXT");
    uint64_t offset = numbers[NUMBER_OFFSET];
    if (span_is(word, "+WPI") && !backs_off(self, numbers[NUMBER_ATTEMPT])) {
        extend(self, offset, reply);
        return false;
    }
    if (reply.size != 0) { /* the answer must be about this message alone */
        jet_acks_flush(self);
    }
    if (span_is(word, "-NAK")) {
        jet_advise(self, &(struct jet_advisory){JET_NAKED, offset, numbers[NUMBER_ATTEMPT],
                                                .sequence = numbers[NUMBER_SEQUENCE]});
        postpone(self, offset, delay_ms_of(more));
    } else if (span_is(word, "+WPI")) {
        back_off(self, offset, max_u64(numbers[NUMBER_ATTEMPT], 1));
    } else if (span_is(word, "+TERM")) {
        jet_advise(self,
                   &(struct jet_advisory){JET_TERMINATED, offset, numbers[NUMBER_ATTEMPT],
                                          numbers[NUMBER_SEQUENCE], .reason = str_trim(more)});
        terminate(self, offset, true);
        if (self->policy == ACK_ALL) {
            acknowledge(self, offset);
        }
    } else if (word.size == 0 || span_is(word, "+ACK") || span_is(word, "+OK") || is_next) {
        jet_sample_end(self, numbers);
        acknowledge(self, offset);
    } else {
        jet_send_status(self->jet, reply, "503");
        return false;
    }
    if (!is_next && reply.size != 0) {
        list_remove(&self->acking);
        (void) gateway_consumer_ack(&self->consumer, confirmation_new(self->jet, reply));
    }
    return is_next;
}
