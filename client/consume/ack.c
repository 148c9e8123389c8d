/* ack: merges acknowledgements into ranges and sends them in the background. Sends only
 * offsets that were taken on this connection, or kept (away.h): other messages of an earlier
 * connection may belong to another consumer by now.
 *
 * A job often publishes its result in the background. So an acknowledgement waits until the
 * client's earlier publishes have their results. If one fails, the message is given back. */
#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/message.h"
#include "common/wire/pb.h"

#include "client/conn/call.h"
#include "client/conn/conn.h"
#include "client/consume/consume.h"
#include "client/consume/wakeup.h"
#include "client/publish/publish.h"

enum {
    ACK_PAUSE_US = 1000, /* least time between two Ack frames of a consumer */
    ACK_FRAME_BYTES = 64 << 10,
    SETTLED_RANGES_MAX = 1024,
    WAITING_LOOK_US = 100 * 1000,
    FAILED_PUBLISH_DELAY_MS = 1000, /* until the message comes again */
    DELAY_MS_MAX = 7 * 24 * 3600 * 1000,
};

void acks_init(struct ack_book *self)
{
    (void) pthread_mutex_init(&self->lock, NULL); /* cannot fail without attributes */
    self->acked = ranges_new();
    self->waiting = ranges_new();
    self->delivered = ranges_new();
    self->settled = ranges_new();
    self->done = ranges_new();
}

static void nacks_forget(struct ack_book *self)
{
    for (size_t i = 0; i < self->nack_count; i++) {
        mem_free(self->nacks[i].reason);
    }
    self->nack_count = 0;
}

void acks_release(struct ack_book *self)
{
    ranges_destroy(&self->acked);
    ranges_destroy(&self->waiting);
    ranges_destroy(&self->delivered);
    ranges_destroy(&self->settled);
    ranges_destroy(&self->done);
    nacks_forget(self);
    mem_free(self->nacks);
    mem_free(self->resumes);
    (void) pthread_mutex_destroy(&self->lock); /* no thread holds the lock */
}

void acks_untaken(struct ack_book *self, struct hot_runs runs)
{
    struct hot_range run;
    lock_take(&self->lock);
    while (hot_runs_next(&runs, &run)) {
        (void) ranges_clear_range(self->delivered, run.first, run.last);
    }
    lock_give(&self->lock);
}

static void tail_merge(struct ack_book *self)
{
    if (self->has_tail) {
        ranges_set(self->acked, self->tail.first, self->tail.last, 0);
        self->has_tail = false;
    }
}

void acks_void(struct ack_book *self, uint64_t first, uint64_t last)
{
    lock_take(&self->lock);
    tail_merge(self);
    (void) ranges_clear_range(self->acked, first, last);
    (void) ranges_clear_range(self->waiting, first, last);
    (void) ranges_clear_range(self->done, first, last);
    (void) ranges_clear_range(self->delivered, first, last);
    lock_give(&self->lock);
}

/* Book's lock held. */
static uint64_t *resume_of(struct ack_book *self, uint32_t partition)
{
    while (self->resume_count <= partition) {
        MEM_GROW(self->resumes, self->resume_count, self->resume_capacity, 1);
        self->resumes[self->resume_count++] = 1;
    }
    return &self->resumes[partition];
}

void acks_resume_at(struct ack_book *self, uint32_t partition, uint64_t offset)
{
    lock_take(&self->lock);
    uint64_t *resume = resume_of(self, partition);
    *resume = max_u64(*resume, offset);
    lock_give(&self->lock);
}

uint64_t acks_resume(struct ack_book *self, uint32_t partition)
{
    lock_take(&self->lock);
    uint64_t resume = partition < self->resume_count ? self->resumes[partition] : 0;
    lock_give(&self->lock);
    return resume;
}

bool acks_are_waiting(struct ack_book *self)
{
    lock_take(&self->lock);
    bool are_waiting = self->is_scheduled || ranges_count(self->waiting) != 0;
    lock_give(&self->lock);
    return are_waiting;
}

void acks_reset(struct ack_book *self)
{
    lock_take(&self->lock);
    self->is_scheduled = false;
    self->has_tail = false;
    nacks_forget(self);
    ranges_clear(self->acked);
    ranges_clear(self->waiting);
    ranges_clear(self->delivered);
    ranges_clear(self->settled);
    ranges_clear(self->done);
    lock_give(&self->lock);
}

/* --- encoding --- */

void acks_queue_frame(struct rg_consumer *consumer, struct buf *body)
{
    if (body->size != 0) {
        if (consumer->epoch != 0) {
            pb_append_varint(body, ACK__EPOCH, consumer->epoch);
        }
        consumer_expect_rewinds(consumer, buf_span(body));
        channel_send(&consumer->channel, RAILGUN__FRAME__BODY_ACK, buf_span(body));
        buf_reset(body);
    }
}

void acks_queue_if_long(struct rg_consumer *consumer, struct buf *body)
{
    if (body->size >= ACK_FRAME_BYTES) {
        acks_queue_frame(consumer, body);
    }
}

static void settle(struct rg_consumer *consumer, uint64_t first, uint64_t last)
{
    struct ack_book *self = &consumer->acks;
    struct range lowest;
    ranges_set(self->settled, first, last, 0);
    if (ranges_count(self->done) >= SETTLED_RANGES_MAX && ranges_lowest(self->done, &lowest)) {
        ranges_clear_range(self->done, lowest.first, lowest.last);
    }
    ranges_set(self->done, first, last, 0);
    uint64_t base = consumer_partition(consumer, first).first - 1;
    if (self->resume_count != 0 && base < PLACE_END) {
        uint64_t *resume = resume_of(self, (uint32_t) (base >> PLACE_SHIFT));
        *resume =
            ranges_find(self->settled, base + *resume, &lowest) ? lowest.last + 1 - base : *resume;
    }
    if (ranges_count(self->settled) > SETTLED_RANGES_MAX && ranges_lowest(self->settled, &lowest)) {
        /* cannot fail: the range is in the set */
        (void) ranges_clear_range(self->settled, lowest.first, lowest.last);
    }
}

/* Only delivered messages may be acknowledged. Find the first part of *first..last that was
 * delivered. Remove it from `delivered`, and move *first behind it. Returns false if nothing in the
 * range was delivered. */
static bool delivered_take(struct ack_book *self, uint64_t *first, uint64_t last,
                           uint64_t *ret_first, uint64_t *ret_last)
{
    struct range range;
    if (*first == 0 || *first > last || !ranges_find_from(self->delivered, *first, &range) ||
        range.first > last) {
        return false;
    }
    *ret_first = range.first > *first ? range.first : *first;
    *ret_last = range.last < last ? range.last : last;
    /* cannot fail: the range is in the set */
    (void) ranges_clear_range(self->delivered, *ret_first, *ret_last);
    *first = *ret_last + 1;
    return true;
}

bool acks_take_held(struct ack_book *self, uint64_t *first, uint64_t last,
                    struct hot_range *ret_held)
{
    lock_take(&self->lock);
    bool is_held = delivered_take(self, first, last, &ret_held->first, &ret_held->last);
    lock_give(&self->lock);
    return is_held;
}

bool acks_find_held(struct ack_book *self, uint64_t from, struct range *ret_held)
{
    lock_take(&self->lock);
    bool is_found = ranges_find_from(self->delivered, from, ret_held);
    lock_give(&self->lock);
    return is_found;
}

uint64_t acks_count_open(struct ack_book *self)
{
    lock_take(&self->lock);
    uint64_t unsent = ranges_total(self->acked) + self->nack_count +
                      (self->has_tail ? self->tail.last - self->tail.first + 1 : 0);
    uint64_t delivered = ranges_total(self->delivered);
    lock_give(&self->lock);
    return delivered - min_u64(unsent, delivered);
}

void acks_note_time(struct ack_book *self, struct range untaken, uint64_t now_us)
{
    struct range range;
    lock_take(&self->lock);
    for (uint64_t at = 0; ranges_find_from(self->delivered, at, &range); at = range.last + 1) {
        range.first = max_u64(range.first, at);
        if (range.first >= untaken.first && range.first <= untaken.last) {
            range.last = untaken.last;
        } else if (range.value == 0) {
            range.last =
                range.first < untaken.first ? min_u64(range.last, untaken.first - 1) : range.last;
            ranges_set(self->delivered, range.first, range.last, now_us);
        }
    }
    lock_give(&self->lock);
}

uint64_t acks_count_older(struct ack_book *self, uint64_t time_us)
{
    struct range range;
    uint64_t count = 0;
    lock_take(&self->lock);
    for (uint64_t at = 0; ranges_find_from(self->delivered, at, &range); at = range.last + 1) {
        count += range.value != 0 && range.value <= time_us ? range.last - range.first + 1 : 0;
    }
    lock_give(&self->lock);
    return count;
}

bool acks_take_older(struct ack_book *self, uint64_t *at, uint64_t time_us,
                     struct hot_range *ret_held)
{
    struct range range;
    bool is_found = false;
    lock_take(&self->lock);
    while (!is_found && ranges_find_from(self->delivered, *at, &range)) {
        is_found = range.value != 0 && range.value <= time_us &&
                   delivered_take(self, at, range.last, &ret_held->first, &ret_held->last);
        *at = range.last + 1;
    }
    lock_give(&self->lock);
    return is_found;
}

/* Encode all acknowledgements into `body`; long frames are sent at once. Book's lock held. */
static void acks_encode(struct rg_consumer *consumer, struct buf *body)
{
    struct ack_book *self = &consumer->acks;
    struct range range;
    uint64_t first = 0;
    uint64_t last = 0;
    LOCAL_BUF(covering); /* uint64_t: each also acknowledges the earlier ones of its partition */

    tail_merge(self);
    while (ranges_lowest(self->acked, &range)) {
        /* cannot fail: the range is in the set */
        (void) ranges_clear_range(self->acked, range.first, range.last);
        while (delivered_take(self, &range.first, range.last, &first, &last)) {
            acks_append_range(body, ACK__RANGES, first, last);
            settle(consumer, first, last);
            if (consumer_is_cumulative(consumer)) {
                buf_append(&covering, span_make(&last, sizeof(last)));
            }
            acks_queue_if_long(consumer, body);
        }
    }
    bool is_sent = self->nack_count == 0;
    for (size_t i = 0; i < self->nack_count; i++) {
        struct nack_item *nack = &self->nacks[i];
        while (delivered_take(self, &nack->first, nack->last, &first, &last)) {
            acks_append_nack(body, nack, first, last);
            is_sent = true;
            acks_queue_if_long(consumer, body);
        }
    }
    for (size_t i = 0; i < covering.size / sizeof(uint64_t); i++) {
        uint64_t highest = ((const uint64_t *) (const void *) covering.data)[i];
        for (uint64_t at = consumer_partition(consumer, highest).first;
             delivered_take(self, &at, highest, &first, &last);) {
            settle(consumer, first, last);
        }
    }
    nacks_forget(self);
    self->is_scheduled = false;
    if (!is_sent) { /* no nack is sent, so no answer will come */
        consumer_rewound(consumer);
    }
}

/* Is any of these offsets in an acknowledgement that was not sent yet? Book's lock held. */
static bool acks_cover(const struct ack_book *self, uint64_t first, uint64_t last)
{
    struct range range;
    bool result = (self->has_tail && self->tail.first <= last && self->tail.last >= first) ||
                  (ranges_find_from(self->acked, first, &range) && range.first <= last);
    for (size_t i = 0; i < self->nack_count && !result; i++) {
        result = self->nacks[i].first <= last && self->nacks[i].last >= first;
    }
    return result;
}

void acks_taken(struct rg_consumer *consumer, struct hot_runs runs, uint64_t limit)
{
    struct ack_book *self = &consumer->acks;
    LOCAL_BUF(body);
    struct hot_range run;
    lock_take(&self->lock);
    while (hot_runs_next(&runs, &run) && run.first < limit) {
        run.last = min_u64(run.last, limit - 1);
        if (acks_cover(self, run.first, run.last)) {
            /* send these acks now, because they belong to earlier deliveries */
            acks_encode(consumer, &body);
        }
        ranges_set(self->delivered, run.first, run.last, 0);
        (void) ranges_clear_range(self->settled, run.first, run.last); /* it was delivered again */
        ranges_clear_range(self->done, run.first, run.last);
        ranges_clear_range(self->waiting, run.first, run.last);
    }
    lock_give(&self->lock);
    acks_queue_frame(consumer, &body);
}

void acks_send(struct rg_consumer *consumer)
{
    LOCAL_BUF(body);
    list_remove(&consumer->of_acks);
    if (consumer_is_away(consumer)) {
        return;
    }
    lock_take(&consumer->acks.lock);
    acks_encode(consumer, &body);
    lock_give(&consumer->acks.lock);
    acks_queue_frame(consumer, &body);
    consumer->acks_due_us = client_now_us() + ACK_PAUSE_US;
}

void acks_hurry(struct rg_consumer *consumer)
{
    consumer->is_starved = consumer->is_keyed || consumer->window.is_sparing;
    if (consumer->is_starved && list_is_linked(&consumer->of_acks)) {
        acks_send(consumer);
        client_push_out(consumer->client);
    }
}

void consumers_send_acks(struct rg_client *client, uint64_t now_us)
{
    while (!list_is_empty(&client->acks)) {
        struct rg_consumer *consumer = LIST_ENTRY(client->acks.next, struct rg_consumer, of_acks);
        if (consumer->acks_due_us > now_us) {
            break; /* the list is sorted by the time when they are due */
        }
        acks_send(consumer);
    }
}

/* --- adding --- */

static void acks_schedule(struct rg_consumer *self)
{
    struct rg_client *client = self->client;
    client_lock(client);
    if (self->channel.state == CHANNEL_UP && !list_is_linked(&self->of_acks)) {
        uint64_t now_us = client_now_us();
        self->acks_due_us = max_u64(self->acks_due_us, now_us);
        list_push_back(&client->acks, &self->of_acks);
        if (self->is_starved) {
            acks_hurry(self);
        } else {
            client_wake_by(client, self->acks_due_us);
        }
    } else if (self->channel.state != CHANNEL_UP && !consumer_is_away(self)) {
        acks_reset(&self->acks); /* the caller no longer owns any messages */
    }
    client_unlock(client);
}

/* New acknowledgements were added: release the book's lock, and send them soon unless that is
 * already planned. */
static void acks_noted(struct rg_consumer *self)
{
    struct ack_book *book = &self->acks;
    bool is_first = !book->is_scheduled;
    book->is_scheduled = true;
    lock_give(&book->lock);
    if (is_first) {
        acks_schedule(self);
    }
}

void consumer_ack(struct rg_consumer *self, uint64_t first, uint64_t last)
{
    struct ack_book *book = &self->acks;
    struct publishing *pub = &self->client->pub;
    lock_take(&book->lock);
    uint64_t open_below = atomic_load(&pub->open_below);
    if (open_below != 0) {
        atomic_store(&pub->has_waiting_acks, true);
        open_below = atomic_load(&pub->open_below); /* the I/O thread may have missed the flag */
    }
    if (open_below != 0) {
        ranges_set(book->waiting, first, last, open_below);
    } else if (book->has_tail && first == book->tail.last + 1) {
        book->tail.last = last;
    } else {
        tail_merge(book);
        book->tail = (struct range){first, last, 0};
        book->has_tail = true;
    }
    acks_noted(self);
}

static void nack_put(struct rg_consumer *self, const struct nack_item *nack)
{
    struct ack_book *book = &self->acks;
    MEM_GROW(book->nacks, book->nack_count, book->nack_capacity, 16);
    book->nacks[book->nack_count++] = *nack;
    if (atomic_load(&self->is_strict)) {
        /* strict order: later messages are delivered again, too, so wait for them */
        atomic_store(&self->is_rewinding, true);
    }
}

void consumer_nack(struct rg_consumer *self, const struct nack_item *nack)
{
    lock_take(&self->acks.lock);
    nack_put(self, nack);
    acks_noted(self);
}

/* --- waiting for earlier publishes --- */

/* In strict order, an acknowledgement of `offset` also covers earlier messages. Returns the first
 * of them that no other acknowledgement covers, but at least `from`. Book's lock held. */
static uint64_t first_covered(struct rg_consumer *self, uint64_t from, uint64_t offset)
{
    if (!consumer_is_cumulative(self)) {
        return offset;
    }
    uint64_t first = max_u64(from, consumer_partition(self, offset).first);
    struct range acked;
    tail_merge(&self->acks);
    while (ranges_find_from(self->acks.acked, first, &acked) && acked.last < offset) {
        first = acked.last + 1;
    }
    return first;
}

/* `oldest_open` is from publish_oldest_open. Returns whether some acknowledgements still wait. */
static bool waiting_release(struct rg_consumer *self, uint64_t oldest_open)
{
    struct ack_book *book = &self->acks;
    const struct publishing *pub = &self->client->pub;
    bool has_released = false;
    struct range run;
    lock_take(&book->lock);
    for (uint64_t at = 0; ranges_find_from(book->waiting, at, &run); at = run.last + 1) {
        if (pub->failed_error != 0 && pub->failed_serial < run.value) {
            /* No failure is counted, because the publish may belong to another job. */
            uint64_t first = first_covered(self, at, run.first);
            nack_put(self, &(struct nack_item){first, run.last, FAILED_PUBLISH_DELAY_MS,
                                               .has_delay = true,
                                               .reason = mem_strdup(err_name(pub->failed_error))});
        } else if (run.value <= oldest_open) {
            ranges_set(book->acked, run.first, run.last, 0);
        } else {
            continue;
        }
        ranges_clear_range(book->waiting, run.first, run.last);
        has_released = book->is_scheduled = true;
    }
    bool has_more = ranges_count(book->waiting) != 0;
    lock_give(&book->lock);
    if (has_released) {
        acks_send(self);
        (void) pthread_cond_broadcast(&self->channel.changed);
    }
    return has_more;
}

void acks_follow_publishes(struct rg_client *client)
{
    struct publishing *pub = &client->pub;
    uint64_t oldest_open = publish_oldest_open(client);
    if (oldest_open == UINT64_MAX) {
        atomic_store(&pub->open_below, 0);
    }
    if (atomic_exchange(&pub->has_waiting_acks, false)) {
        LIST_EACH (struct channel, channel, &client->channels.all, of_client) {
            if (consumer_of(channel) != NULL &&
                waiting_release(consumer_of(channel), oldest_open)) {
                atomic_store(&pub->has_waiting_acks, true);
            }
        }
    }
    pub->failed_error = 0;
}

/* Does an acknowledgement wait that was made when publishing.open_below was at most this? */
static bool waiting_has(struct ack_book *self, uint64_t open_below)
{
    bool has_some = false;
    lock_take(&self->lock);
    RANGE_EACH (run, self->waiting) {
        has_some = has_some || run.value <= open_below;
    }
    lock_give(&self->lock);
    return has_some;
}

bool acks_hurry_publishes(struct rg_consumer *consumer, uint64_t open_below)
{
    struct rg_client *client = consumer->client;
    if (!waiting_has(&consumer->acks, open_below) || client->is_closing) {
        return false;
    }
    publish_seal_all(client);
    client_wake(client);
    return true;
}

void acks_await_publishes(struct rg_consumer *consumer)
{
    struct rg_client *client = consumer->client;
    uint64_t open_below = client->pub.next_serial;
    while (acks_hurry_publishes(consumer, open_below)) {
        /* the loop checks the condition; each publish has a deadline */
        (void) cond_wait_until(&consumer->channel.changed, &client->lock,
                               client_now_us() + WAITING_LOOK_US);
    }
}

/* --- the program's calls --- */

int ack_check(const struct rg_consumer *consumer, uint64_t first, uint64_t last,
              const char *function)
{
    if (consumer == NULL) {
        return error_note(ERR_USAGE, "%s: consumer is NULL", function);
    }
    if (first == 0 || first > last || last == UINT64_MAX) {
        return error_note(ERR_USAGE, "%s: %llu..%llu is not a range of offsets", function,
                          (unsigned long long) first, (unsigned long long) last);
    }
    if (last > PLACE_OFFSET_MASK && !consumer_orders_together(consumer, first, last)) {
        return error_note(ERR_USAGE, "%s: a range must stay in one partition", function);
    }
    return client_check(consumer->client, function);
}

int rg_ack(struct rg_consumer *consumer, uint64_t first, uint64_t last)
{
    int result = ack_check(consumer, first, last, "rg_ack");
    if (result == 0) {
        consumer_ack(consumer, first, last);
    }
    return result;
}

int nack_check(const struct rg_consumer *consumer, uint64_t first, uint64_t last,
               const struct rg_nack *nack, const char *function)
{
    int result = ack_check(consumer, first, last, function);
    if (result == 0 && nack != NULL && nack->reason != NULL && !pb_is_text(span_of(nack->reason))) {
        result = error_note(ERR_BAD_REQUEST, "%s: the reason is not UTF-8", function);
    }
    if (result == 0 && nack != NULL && nack->delay_ms > DELAY_MS_MAX &&
        nack->delay_ms != RG_BACKOFF) {
        result = error_note(ERR_BAD_REQUEST, "%s: a delay is at most 7 days", function);
    }
    return result;
}

static struct nack_item nack_item_of(uint64_t first, uint64_t last, const struct rg_nack *nack)
{
    return (struct nack_item){
        .first = first,
        .last = last,
        .delay_ms = nack->delay_ms,
        .has_delay = nack->delay_ms != RG_BACKOFF,
        .count = !nack->uncounted,
        .reject = nack->reject,
        .reason = nack->reason != NULL ? mem_strdup(nack->reason) : NULL,
    };
}

static void on_reject_checked(struct call *call)
{
    struct rg_consumer *self = call->ud;
    if (call->result == 0 && self->channel.state == CHANNEL_UP) {
        acks_send(self);
    }
    reject_check_done(call);
}

int consumer_nack_and_return(struct rg_consumer *consumer, uint64_t first, uint64_t last,
                             const struct rg_nack *nack, uint64_t returned_last)
{
    int result = nack_check(consumer, first, last, nack, "rg_nack");
    if (result == 0 && nack == NULL) {
        result = error_note(ERR_USAGE, "rg_nack: nack is NULL");
    }
    if (result < 0) {
        return result;
    }
    struct nack_item item = nack_item_of(first, last, nack);
    lock_take(&consumer->acks.lock);
    nack_put(consumer, &item);
    if (returned_last > last) {
        nack_put(consumer,
                 &(struct nack_item){.first = last + 1, .last = returned_last, .has_delay = true});
    }
    acks_noted(consumer);
    return nack->reject ? reject_check(consumer, on_reject_checked) : 0;
}

int rg_nack_with(struct rg_consumer *consumer, uint64_t first, uint64_t last,
                 const struct rg_nack *nack)
{
    return consumer_nack_and_return(consumer, first, last, nack, 0);
}

int rg_nack(struct rg_consumer *consumer, uint64_t first, uint64_t last, uint64_t delay_ms,
            bool count)
{
    const struct rg_nack nack = {.delay_ms = delay_ms, .uncounted = !count};
    return rg_nack_with(consumer, first, last, &nack);
}

int consumer_nack_unseen(struct rg_consumer *consumer, uint64_t first, uint64_t last,
                         uint64_t delay_ms)
{
    struct nack_item item = {
        .first = first, .last = last, .delay_ms = delay_ms, .has_delay = true, .is_unseen = true};
    int result = ack_check(consumer, first, last, "rg_nack");
    if (result == 0) {
        consumer_nack(consumer, &item);
    }
    return result;
}

/* --- for ack_sync.c --- */

bool acks_know(const struct ack_book *self, uint64_t first, uint64_t last)
{
    struct range range;
    while (first <= last) {
        if (!ranges_find(self->delivered, first, &range) &&
            !ranges_find(self->settled, first, &range)) {
            return false;
        }
        first = range.last + 1;
    }
    return true;
}

/* Prepare to report on first..last, also on what was acknowledged before. Returns false unless the
 * range was taken on this connection; if deliveries have gaps, at least its two ends. Book's lock
 * held. */
static bool acks_take_again(struct rg_consumer *consumer, uint64_t first, uint64_t last)
{
    struct ack_book *book = &consumer->acks;
    struct range range;
    if (consumer->has_gaps ? !acks_know(book, first, first) || !acks_know(book, last, last)
                           : !acks_know(book, first, last)) {
        return false;
    }
    for (; ranges_find_from(book->settled, first, &range) && range.first <= last && first <= last;
         first = range.last + 1) {
        ranges_set(book->delivered, max_u64(first, range.first), min_u64(last, range.last), 0);
    }
    return true;
}

bool acks_encode_with(struct rg_consumer *consumer, uint64_t first, uint64_t last,
                      const struct rg_nack *nack, struct buf *body)
{
    struct ack_book *book = &consumer->acks;
    lock_take(&book->lock);
    bool is_known = acks_take_again(consumer, first, last);
    if (is_known) {
        tail_merge(book);
        if (nack != NULL) {
            struct nack_item item = nack_item_of(first, last, nack);
            nack_put(consumer, &item);
        } else {
            ranges_set(book->acked, first, last, 0);
        }
        list_remove(&consumer->of_acks);
        acks_encode(consumer, body);
    }
    lock_give(&book->lock);
    return is_known;
}
