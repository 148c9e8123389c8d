/* subscription: passes messages to one subscriber. While the connection's output is short, they go
 * there directly. Otherwise they wait in the queue until there is room and credit again. Owns the
 * queue. Must never exceed the client's credit or reorder messages. */
#include "frontd/topics/switch/subscription.h"

#include "common/base/err.h"
#include "common/base/minmax.h"
#include "common/base/str.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/client.view.h"
#include "common/wire/es.h"

#include "frontd/session/inboxes.h"
#include "frontd/topics/switch/messages.h"
#include "frontd/topics/switch/reroute.h"
#include "frontd/topics/switch/returnable.h"
#include "frontd/topics/switch/screen.h"
#include "frontd/topics/switch/sieve.h"
#include "frontd/topics/switch/slow_subscriber.h"
#include "frontd/topics/switch/subscription_private.h"
#include "frontd/topics/switch/switch.h"

enum {
    /* a smaller run is copied, because a reference to it would keep its whole chunk in memory */
    REFER_BYTES_MIN = 32 << 10,
    /* if all connections together have more output than this, a run that is less than half of its
     * chunk is copied, too */
    REFER_TOTAL_MAX = 16 << 20,
    SHARE_BYTES_MIN = 1 << 10, /* several subscribers share one copy of runs from this size on */
    OUTPUT_PART = 4,   /* ephemeral messages may fill 1/4 of the output of all connections */
    OUTPUT_SHARES = 8, /* one connection may fill 1/8 of the free space in that part */
    OUTPUT_BYTES_MIN = 64 << 10, /* one connection may fill this much while there is any space */
    FRAME_OVERHEAD = 64,
    /* how much to take from one queue before the next queue of the connection has its turn */
    QUANTUM_BYTES = 64 << 10,
    GATHER_BYTES_MAX = 32 << 10, /* most bytes of small queued pieces in one frame */
    GATHER_PIECE_MAX = 2 << 10,
};

void run_release(struct run *run)
{
    payload_unref(&run->copy);
}

struct run run_take_one(const struct run *run, struct span *rest)
{
    struct run one = *run;
    one.messages = messages_first(*rest, messages_prefix(*rest, 1, UINT64_MAX, &one.count));
    one.last = NULL;
    one.copy = NULL;
    *rest = span_after(*rest, one.messages.size);
    return one;
}

/* --- room and credit --- */

static bool subscription_is_receiving(const struct subscription *self)
{
    enum conn_state state = conn_state(self->session->conn);
    return state == CONN_READY || state == CONN_DRAINING;
}

/* How much output may be queued for the session's connection: a share of the free space, so that
 * clients that do not read leave room for those that do. */
static uint64_t session_output_max(const struct session *session)
{
    const struct settings *settings = session->frontd->settings;
    uint64_t total = conn_set_outbound_bytes(session->frontd->conns);
    uint64_t total_max = settings->outbound_total_bytes_max;
    uint64_t part = total_max / OUTPUT_PART;
    uint64_t max = total < part ? (part - total) / OUTPUT_SHARES : 0;
    if (max < OUTPUT_BYTES_MIN && total < total_max - part) {
        max = OUTPUT_BYTES_MIN;
    }
    max = min_u64(max, settings->es_outbound_bytes);
    max = min_u64(max, settings->frame_bytes_max - FRAME_OVERHEAD);
    return min_u64(max, settings->outbound_bytes_max / 2);
}

/* Returns how many bytes can be sent now. */
static uint64_t subscription_room(const struct subscription *self)
{
    bool waits = self->policy == SUBSCRIPTION_WAIT;
    uint64_t max = waits ? self->session->frontd->settings->frame_bytes_max - FRAME_OVERHEAD
                         : session_output_max(self->session);
    uint64_t bytes = waits ? 0 : conn_outbound_bytes(self->session->conn);
    if (self->state != SUBSCRIPTION_OPEN || bytes >= max || !subscription_is_receiving(self)) {
        return 0;
    }
    return max - bytes;
}

/* How large a single message may be to be sent now. If the output is empty, it may have any
 * size. */
static uint64_t subscription_room_for_one(const struct subscription *self, uint64_t room)
{
    bool is_clear = self->state == SUBSCRIPTION_OPEN &&
                    conn_outbound_bytes(self->session->conn) == 0 &&
                    subscription_is_receiving(self);
    return is_clear ? UINT64_MAX : room;
}

static uint32_t credit_messages(const struct subscription *self)
{
    if (self->credit == NULL || self->credit->messages > UINT32_MAX) {
        return UINT32_MAX;
    }
    return (uint32_t) self->credit->messages;
}

static uint64_t credit_bytes(const struct subscription *self)
{
    return self->credit != NULL ? self->credit->bytes : UINT64_MAX;
}

/* The longest prefix that can be sent now. */
static size_t subscription_fits(const struct subscription *self, struct span messages,
                                uint32_t count, uint32_t *ret_count)
{
    uint64_t room = subscription_room(self);
    uint32_t count_max = credit_messages(self) < count ? credit_messages(self) : count;
    size_t size =
        messages_prefix(messages, count_max, min_u64(room, credit_bytes(self)), ret_count);
    if (*ret_count == 0 && count_max != 0) {
        uint64_t alone = subscription_room_for_one(self, room);
        size = messages_prefix(messages, 1, min_u64(alone, credit_bytes(self)), ret_count);
    }
    return size;
}

/* --- output --- */

/* Update counters and credit for sent messages. */
static void subscription_account_out(struct subscription *self, size_t size, uint32_t count)
{
    self->registration.exchange->counts.delivered += count;
    if (self->credit != NULL) {
        self->credit->messages -= count;
        self->credit->bytes -= size;
    }
}

/* Send messages to the client. They are copied unless they have an `owner`. */
static void subscription_send(struct subscription *self, struct span messages,
                              struct payload *owner)
{
    inboxes_note_requests(self->session, messages);
    if (self->registration.group.size != 0) {
        returnable_note(self->session, self->registration.exchange, self->registration.group,
                        messages);
    }
    self->session->outlet->send_messages(self->session, self->number, messages, owner);
}

static void subscription_tell_request(const struct subscription *self, unsigned origin,
                                      uint64_t request, uint32_t timeout_ms)
{
    const struct frontd *frontd = self->session->frontd;
    if (request != 0) {
        frontd->request_events->on_delivered(
            frontd->responses, self->session, origin, request, timeout_ms,
            self->registration.group.size != 0 ? self->registration.id : 0);
    }
}

/* May the output refer to the received bytes instead of copying them? That keeps their whole chunk
 * in memory. */
static bool run_is_to_refer(const struct subscription *self, const struct run *run, size_t size)
{
    if (size < REFER_BYTES_MIN || run->owner == NULL) {
        return false;
    }
    return size >= payload_size(run->owner) / 2 ||
           conn_set_outbound_bytes(self->session->frontd->conns) < REFER_TOTAL_MAX;
}

/* Send the first messages of a run. */
static void subscription_put(struct subscription *self, struct run *run, size_t size,
                             uint32_t count)
{
    struct span messages = messages_first(run->messages, size);
    struct payload *owner = NULL;
    if (run_is_to_refer(self, run, size)) {
        owner = run->owner;
    } else if (size >= SHARE_BYTES_MIN && (run->copy != NULL || run->is_shared)) {
        if (run->copy == NULL) {
            run->copy = subscription_queue_pool_copy(self->session->frontd->subscriptions->pool,
                                                     run->messages);
        }
        if (run->copy != NULL) {
            owner = run->copy;
            messages = messages_first(payload_span(owner), size);
        }
    }
    subscription_send(self, messages, owner);
    subscription_account_out(self, size, count);
    subscription_tell_request(self, run->origin, run->request, run->timeout_ms);
    if (self->policy == SUBSCRIPTION_WAIT) {
        slow_subscriber_sent(self->session, run, size);
        if (self->session->slow_since_ms != 0) {
            subscription_track_load(self);
            subscription_check_load(self);
        }
    }
}

/* --- the queue --- */

static struct subscriptions *subscription_table(const struct subscription *self)
{
    return self->session->frontd->subscriptions;
}

/* Update the counters after the queue has changed. */
static void subscription_account_queue(struct subscription *self, uint64_t bytes_before,
                                       uint32_t messages_before)
{
    struct subscriptions *table = subscription_table(self);
    uint64_t bytes = self->queue != NULL ? subscription_queue_bytes(self->queue) : 0;
    uint32_t messages = self->queue != NULL ? subscription_queue_messages(self->queue) : 0;
    table->counts.queued_bytes += bytes - bytes_before;
    table->counts.queued_messages += messages - (uint64_t) messages_before;
    self->registration.exchange->queued += messages - (uint64_t) messages_before;
}

static void subscription_account_dropped(struct subscription *self, uint64_t count)
{
    self->registration.exchange->counts.dropped += count;
    subscription_table(self)->counts.dropped += count;
}

static void subscription_move(struct subscription *self, bool has_queue)
{
    list_remove(&self->of_session);
    if (has_queue) {
        list_push_front(&self->session->subscriptions, &self->of_session);
    } else {
        list_push_back(&self->session->subscriptions, &self->of_session);
    }
}

static void subscription_free_queue(struct subscription *self)
{
    if (self->queue != NULL && subscription_queue_is_empty(self->queue)) {
        subscription_queue_destroy(&self->queue);
        subscription_move(self, false);
    }
}

void subscription_drop_queue(struct subscription *self)
{
    if (self->queue == NULL) {
        return;
    }
    uint64_t bytes = subscription_queue_bytes(self->queue);
    uint32_t messages = subscription_queue_messages(self->queue);
    subscription_queue_destroy(&self->queue);
    subscription_account_queue(self, bytes, messages);
    subscription_account_dropped(self, messages);
}

/* Have on_room called as soon as the output is half empty and has room for the first queued
 * message. */
static void subscription_want_room(struct subscription *self)
{
    if (self->queue == NULL || self->state != SUBSCRIPTION_OPEN ||
        !subscription_is_receiving(self)) {
        return;
    }
    struct subscription_queue_part part;
    uint64_t max = session_output_max(self->session);
    uint64_t below = max / 2;
    if (subscription_queue_next(self->queue, 1, UINT64_MAX, &part)) {
        below = min_u64(below, max > part.messages.size ? max - part.messages.size : 1);
    }
    conn_want_room_below(self->session->conn, below != 0 ? below : 1);
}

static void subscription_disconnect(struct subscription *self)
{
    const char *detail =
        STR_FORMAT(96, "channel %" PRIu32 ": the queue of subscription %" PRIu64 " is full",
                   self->number, self->registration.id);
    conn_fail(self->session->conn, ERR_OVERLOADED, detail);
}

/* Queue the last messages of a run. Returns how many are queued. */
static uint32_t subscription_enqueue(struct subscription *self, struct run *run,
                                     struct span messages, uint32_t count,
                                     enum subscription_policy policy)
{
    uint64_t bytes_before = 0;
    uint32_t messages_before = 0;
    uint32_t dropped_old = 0;
    bool is_new = self->queue == NULL;
    if (is_new) {
        self->queue = subscription_queue_new(subscription_table(self)->pool);
        subscription_move(self, true);
    } else {
        bytes_before = subscription_queue_bytes(self->queue);
        messages_before = subscription_queue_messages(self->queue);
    }
    struct subscription_queue_limits limits = {
        .messages_max = self->messages_max,
        .bytes_max = self->bytes_max,
        .policy = policy,
    };
    uint32_t taken =
        subscription_queue_offer(self->queue, &limits, run, messages, count, &dropped_old);
    subscription_account_queue(self, bytes_before, messages_before);
    subscription_account_dropped(self, count - taken + dropped_old);
    if (is_new) {
        subscription_want_room(self);
    }
    return taken;
}

/* --- in --- */

static __attribute__((noinline)) uint32_t subscription_offer_slowly(struct subscription *self,
                                                                    struct run *run)
{
    uint32_t put = 0;
    size_t size = 0;
    if (!subscription_is_receiving(self)) {
        subscription_account_dropped(self, run->count);
        return 0;
    }
    if (self->queue == NULL) {
        size = subscription_fits(self, run->messages, run->count, &put);
        if (put != 0) {
            subscription_put(self, run, size, put);
        }
    }
    uint32_t queued = 0;
    if (put != run->count) {
        queued = subscription_enqueue(self, run, span_after(run->messages, size), run->count - put,
                                      (enum subscription_policy) self->policy);
        if (put + queued != run->count && self->policy == SUBSCRIPTION_DISCONNECT) {
            subscription_disconnect(self);
        }
    }
    subscription_check_load(self);
    return put + queued;
}

static bool is_unwanted_echo(const struct subscription *self, const struct run *run)
{
    /* The publisher of a rerouted run is not known. The policy WAIT prefers an echo to a loss. */
    if (run->detours != 0) {
        return self->no_echo && self->policy != SUBSCRIPTION_WAIT;
    }
    return run->publisher == self->session && (self->no_echo || self->session->refuses_echo);
}

/* While this frontd stops, its responders take no more requests. Its own requesters are leaving,
 * too, and may have nobody else. So they are served as long as the responder is sure to stay. */
static bool is_late_request(const struct subscription *self, const struct run *run)
{
    const struct session *session = self->session;
    return run->request != 0 && session->frontd->is_draining && run->publisher != session &&
           (run->origin != ROUTE_LOCAL || session->leaves_by_ms != 0);
}

static bool is_checked(const struct subscription *self)
{
    return self->is_screened || subscription_sieve(self) != NULL;
}

bool subscription_may_get(const struct subscription *self, struct span messages)
{
    const struct sieve *sieve = subscription_sieve(self);
    return (!self->is_screened || screen_allows(self->session, messages_topic(messages))) &&
           (sieve == NULL ||
            sieve_passes(sieve, self->session, self->registration.exchange->name, messages));
}

/* No rule can tell such messages apart. */
static bool are_alike(const struct es_message *one, const struct es_message *other)
{
    return one->headers == 0 && other->headers == 0 && span_equal(one->topic, other->topic) &&
           span_equal(one->key, other->key);
}

struct run subscription_sort_out(const struct subscription *self, const struct run *run,
                                 struct span *rest)
{
    if (!is_checked(self)) {
        rest->size = 0;
        return *run;
    }
    struct run part = run_take_one(run, rest);
    part.is_barred = !subscription_may_get(self, part.messages);
    struct es_limits limits = es_limits_accepted();
    struct es_message judged = {.headers = 1}; /* it is like no message */
    struct es_message next;
    for (struct span after = *rest; es_next(&after, &limits, &next) == 1; *rest = after) {
        if (!are_alike(&judged, &next)) {
            if (subscription_may_get(self, *rest) == part.is_barred) {
                break;
            }
            judged = next;
        }
        part.messages.size += rest->size - after.size;
        part.count++;
    }
    return part;
}

static __attribute__((noinline)) uint32_t offer_checked(struct subscription *self,
                                                        const struct run *run)
{
    uint32_t taken = 0;
    for (struct span rest = run->messages; rest.size != 0;) {
        struct run part = subscription_sort_out(self, run, &rest);
        if (!part.is_barred) {
            self->registration.exchange->counts.matched += part.count;
            taken += subscription_offer_slowly(self, &part);
        }
        run_release(&part);
    }
    return taken;
}

/* A subscriber that only watches gets a request like any other message, so nobody awaits its
 * reply. */
static __attribute__((noinline)) void offer_to_watcher(struct subscription *self,
                                                       const struct run *run)
{
    struct span rest = run->messages;
    struct run message = run_take_one(run, &rest);
    message.request = 0;
    (void) offer_checked(self, &message); /* it counts a dropped message */
    run_release(&message);
}

uint32_t subscription_offer(struct subscription *self, struct run *run)
{
    if (is_unwanted_echo(self, run) || is_late_request(self, run)) {
        return 0;
    }
    if (run->request != 0 && self->only_watches) {
        offer_to_watcher(self, run);
        return 0;
    }
    if (is_checked(self) && (run->count != 1 || !subscription_may_get(self, run->messages))) {
        return offer_checked(self, run);
    }
    self->registration.exchange->counts.matched += run->count;
    if (self->queue == NULL && self->credit == NULL &&
        run->messages.size <= subscription_room(self)) {
        subscription_put(self, run, run->messages.size, run->count);
        return run->count;
    }
    return subscription_offer_slowly(self, run);
}

/* How many more messages can be taken: limited by credit and room, minus what is queued. */
static uint32_t spare_messages(const struct subscription *self)
{
    uint32_t queued = self->queue != NULL ? subscription_queue_messages(self->queue) : 0;
    uint32_t room = self->messages_max > queued ? self->messages_max - queued : 0;
    if (self->credit == NULL) {
        return room; /* does not count messages in the output, because they are few */
    }
    uint64_t left = self->credit->messages > queued ? self->credit->messages - queued : 0;
    return left < room ? (uint32_t) left : room;
}

static uint64_t spare_bytes(const struct subscription *self)
{
    uint64_t queued = self->queue != NULL ? subscription_queue_bytes(self->queue) : 0;
    uint64_t max =
        min_u64(self->bytes_max, subscription_queue_pool_share(subscription_table(self)->pool));
    uint64_t room = max > queued ? max - queued : 0;
    uint64_t left = credit_bytes(self) > queued ? credit_bytes(self) - queued : 0;
    return min_u64(left, room);
}

bool subscription_is_willing(const struct subscription *self)
{
    return spare_messages(self) != 0 && spare_bytes(self) != 0 && subscription_is_receiving(self);
}

bool subscription_has_credit(const struct subscription *self)
{
    return self->state == SUBSCRIPTION_OPEN && subscription_is_willing(self);
}

static uint32_t take_allowed(struct subscription *self, struct run *run)
{
    uint32_t put = 0;
    size_t size = 0;
    if (!subscription_is_receiving(self) || is_unwanted_echo(self, run) ||
        is_late_request(self, run)) {
        return 0;
    }
    health_watch(self);
    if (self->queue == NULL) {
        size = subscription_fits(self, run->messages, run->count, &put);
        if (put != 0) {
            self->registration.exchange->counts.matched += put;
            subscription_put(self, run, size, put);
        }
    }
    uint32_t queued = 0;
    if (put != run->count) {
        struct span rest = span_after(run->messages, size);
        uint32_t count = 0;
        uint32_t count_max = spare_messages(self);
        uint32_t left = run->count - put;
        size_t rest_size =
            messages_prefix(rest, count_max < left ? count_max : left, spare_bytes(self), &count);
        if (count != 0) {
            bool is_conflating = self->policy == SUBSCRIPTION_CONFLATE;
            self->registration.exchange->counts.matched += count;
            queued =
                subscription_enqueue(self, run, messages_first(rest, rest_size), count,
                                     is_conflating ? SUBSCRIPTION_CONFLATE : SUBSCRIPTION_DROP_NEW);
        }
    }
    subscription_check_load(self);
    return put + queued;
}

uint32_t subscription_take(struct subscription *self, struct run *run)
{
    if (!is_checked(self)) {
        return take_allowed(self, run);
    }
    struct span rest = run->messages;
    struct run part = subscription_sort_out(self, run, &rest);
    uint32_t taken = part.is_barred ? 0 : take_allowed(self, &part);
    run_release(&part);
    return taken;
}

uint64_t subscription_queued_bytes(const struct subscription *self)
{
    uint64_t queued = self->queue != NULL ? subscription_queue_bytes(self->queue) : 0;
    return queued + conn_outbound_bytes(self->session->conn);
}

void subscription_pass_on_queue(struct subscription *self)
{
    struct subscriptions *table = subscription_table(self);
    struct subscription_queue_part part;
    if (self->queue == NULL || self->member == NULL) {
        return;
    }
    uint64_t bytes_before = subscription_queue_bytes(self->queue);
    uint32_t messages_before = subscription_queue_messages(self->queue);
    subscription_queue_gap_told(self->queue); /* no client is left to report the gap to */
    while (subscription_queue_next(self->queue, UINT32_MAX, UINT64_MAX, &part)) {
        struct subscription *other = subscriptions_other_member(table, self->registration.id);
        struct run run = {
            .messages = part.messages,
            .count = part.count,
            .owner = part.owner,
            .request = part.request,
            .origin = part.origin,
            .timeout_ms = part.timeout_ms,
        };
        uint32_t taken = other != NULL ? subscription_take(other, &run) : 0;
        run_release(&run);
        if (taken == 0 && reroute_take(table->frontd, self->registration.id, &run, false)) {
            taken = run.count;
        }
        if (taken == 0) {
            break;
        }
        size_t size = messages_prefix(part.messages, taken, UINT64_MAX, &part.count);
        part.messages = messages_first(part.messages, size);
        subscription_queue_taken(self->queue, &part);
        self->registration.exchange->counts.matched -= taken; /* they are counted again */
    }
    subscription_account_queue(self, bytes_before, messages_before);
}

/* --- out of the queue --- */

/* Tell the client which messages were dropped, before it gets newer ones. */
static void subscription_tell_gap(struct subscription *self, const struct subscription_gap *gap)
{
    struct buf *body = &self->session->frontd->scratch;
    VIEW_WRITE(body, group_event, WITH(type, RAILGUN__GROUP_EVENT__TYPE__EVENT_DROPPED),
               WITH(count, gap->count),
               WITH(first_topic, span_make(gap->first_topic, gap->first_size)),
               WITH(last_topic, span_make(gap->last_topic, gap->last_size)));
    session_send(self->session, self->number, 0, RAILGUN__FRAME__BODY_GROUP_EVENT, buf_span(body));
    buf_reset(body);
    subscription_queue_gap_told(self->queue);
}

static bool subscription_next(const struct subscription *self,
                              struct subscription_queue_part *ret_part)
{
    uint64_t room = subscription_room(self);
    uint32_t count_max = credit_messages(self);
    if (count_max == 0) {
        return false;
    }
    if (subscription_queue_next(self->queue, count_max, min_u64(room, credit_bytes(self)),
                                ret_part)) {
        return true;
    }
    uint64_t alone = subscription_room_for_one(self, room);
    return subscription_queue_next(self->queue, 1, min_u64(alone, credit_bytes(self)), ret_part);
}

/* Remove a piece from the queue. */
static void subscription_part_out(struct subscription *self,
                                  const struct subscription_queue_part *part)
{
    unsigned origin = part->origin;
    uint64_t request = part->request;
    uint32_t timeout_ms = part->timeout_ms;
    subscription_account_out(self, part->messages.size, part->count);
    subscription_queue_taken(self->queue, part);
    subscription_tell_request(self, origin, request, timeout_ms);
}

/* Send small pieces together in one frame. */
static size_t subscription_send_gathered(struct subscription *self,
                                         struct subscription_queue_part *part)
{
    struct buf *gathered = &self->session->frontd->scratch;
    uint64_t room = subscription_room(self);
    uint64_t limit = room < GATHER_BYTES_MAX ? room : (uint64_t) GATHER_BYTES_MAX;
    bool is_more = true;
    while (is_more) {
        buf_append(gathered, part->messages);
        subscription_part_out(self, part);
        uint64_t left = limit > gathered->size ? limit - gathered->size : 0;
        is_more = credit_messages(self) != 0 &&
                  subscription_queue_next(self->queue, credit_messages(self),
                                          min_u64(left, credit_bytes(self)), part) &&
                  part->messages.size <= GATHER_PIECE_MAX && part->request == 0;
    }
    size_t size = gathered->size;
    subscription_send(self, buf_span(gathered), NULL);
    buf_reset(gathered);
    return size;
}

enum flush_result { FLUSH_DONE, FLUSH_MORE, FLUSH_STUCK, FLUSH_NO_ROOM };

/* Send about `quantum` bytes from the queue. */
static enum flush_result subscription_flush(struct subscription *self, uint64_t quantum)
{
    uint64_t sent = 0;
    enum flush_result result = FLUSH_MORE;
    uint64_t bytes_before = subscription_queue_bytes(self->queue);
    uint32_t messages_before = subscription_queue_messages(self->queue);
    while (sent < quantum) {
        struct subscription_queue_part part;
        const struct subscription_gap *gap = subscription_queue_gap_due(self->queue);
        bool is_clear = subscription_room_for_one(self, subscription_room(self)) != 0;
        bool may_send = credit_messages(self) != 0 && credit_bytes(self) != 0;
        if (!is_clear) {
            result = FLUSH_NO_ROOM;
            break;
        }
        if (gap != NULL && (may_send || subscription_queue_messages(self->queue) == 0)) {
            subscription_tell_gap(self, gap);
        }
        if (subscription_queue_is_empty(self->queue)) {
            result = FLUSH_DONE;
            break;
        }
        if (!may_send || !subscription_next(self, &part)) {
            bool has_credit =
                may_send && subscription_queue_next(self->queue, 1, credit_bytes(self), &part);
            result = has_credit ? FLUSH_NO_ROOM : FLUSH_STUCK;
            break;
        }
        if (part.messages.size <= GATHER_PIECE_MAX && part.request == 0) {
            sent += subscription_send_gathered(self, &part);
        } else {
            sent += part.messages.size;
            subscription_send(self, part.messages, part.owner);
            subscription_part_out(self, &part);
        }
    }
    subscription_account_queue(self, bytes_before, messages_before);
    return result;
}

void subscription_flush_all(struct subscription *self)
{
    if (self->queue == NULL) {
        return;
    }
    (void) subscription_flush(self, UINT64_MAX); /* what does not fit stays queued */
    subscription_free_queue(self);
    subscription_want_room(self);
    subscription_check_load(self);
}

/* Subscriptions with a queue are at the front of the session's list. They take turns, with one
 * quantum each. */
void subscriptions_session_room(struct session *session)
{
    struct list due;
    struct list stuck;
    struct subscription *last = NULL;
    list_init(&due);
    list_init(&stuck);
    if (slow_subscriber_has_caught_up(session)) {
        LIST_EACH (struct subscription, subscription, &session->subscriptions, of_session) {
            subscription_check_load(subscription);
        }
    }
    while (!list_is_empty(&session->subscriptions)) {
        struct list *node = session->subscriptions.next;
        if (LIST_ENTRY(node, struct subscription, of_session)->queue == NULL) {
            break;
        }
        list_move_back(&due, node);
    }
    struct list *node = NULL;
    LIST_POP_EACH (struct subscription, self, &due, of_session) {
        enum flush_result result = subscription_flush(self, QUANTUM_BYTES);
        if (result == FLUSH_DONE) {
            list_push_back(&session->subscriptions, &self->of_session);
            subscription_queue_destroy(&self->queue);
        } else if (result == FLUSH_MORE) {
            list_push_back(&due, &self->of_session);
        } else if (result == FLUSH_STUCK) {
            list_push_back(&stuck, &self->of_session);
        } else {
            list_push_front(&due, &self->of_session); /* this node is the first one next time */
            last = self;
        }
        subscription_check_load(self);
        if (result == FLUSH_NO_ROOM) {
            break;
        }
    }
    while (!list_is_empty(&due)) {
        node = due.previous;
        list_remove(node);
        list_push_front(&stuck, node);
    }
    while (!list_is_empty(&stuck)) {
        node = stuck.previous;
        list_remove(node);
        list_push_front(&session->subscriptions, node);
    }
    if (last != NULL) {
        subscription_want_room(last);
    }
}

void subscription_grant(struct subscription *self, uint64_t messages, uint64_t bytes)
{
    if (self->credit == NULL) {
        return; /* the subscription has unlimited credit */
    }
    uint64_t most = UINT64_MAX / 2;
    self->credit->messages = min_u64(self->credit->messages, most) + min_u64(messages, most);
    self->credit->bytes = min_u64(self->credit->bytes, most) + min_u64(bytes, most);
    subscription_flush_all(self);
    subscription_check_load(self);
}

/* --- load --- */

bool subscription_is_idle(const struct subscription *self)
{
    bool is_slow = self->policy == SUBSCRIPTION_WAIT && self->session->slow_since_ms != 0;
    return self->queue == NULL && !is_slow && subscription_is_willing(self);
}

void subscription_check_load(struct subscription *self)
{
    if (self->member != NULL && subscription_is_idle(self) != self->member->is_idle) {
        self->member->is_idle = !self->member->is_idle;
        switch_load_changed(self->session->frontd, self);
    }
}
