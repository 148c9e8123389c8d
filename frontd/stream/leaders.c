/* leaders: see the header. Must never send a request before one that was asked earlier about the
 * same stream. After a change of leader, unanswered publishes are sent a second time. The message
 * that was sent first may still arrive later. It cannot change the order, because it names the term
 * of the old leader, and leaders refuse other terms. */
#include "frontd/stream/leaders.h"

#include "common/base/bytes.h"
#include "common/base/err.h"
#include "common/base/rand.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/fields.h"
#include "common/wire/log.view.h"

#include "frontd/stream/channel.h"
#include "frontd/stream/ends.h"

enum { LOOK_MS = 100 };

struct leader {
    uint64_t log_group;
    uint64_t term;         /* term of the newest known leader */
    struct upstream *logd; /* the logd that leads; NULL: it is not known */
    struct list requests;  /* open requests, in the order they were asked */
    struct list of_busy;   /* linked while there are open requests */
    uint64_t producer;     /* for publishes without one; a new entry numbers them from 1 again */
    uint64_t last_publish; /* the last number given to a publish */
    struct buf lead;       /* the last LogLead of the newest leader */
};

struct leaders {
    struct frontd *frontd;
    struct hash64 *by_log_group; /* table of struct leader */
    struct list busy;            /* struct leader with open requests */
    size_t news;                 /* about leaders, since leaders_forget last looked */
    uint64_t count;
    leaders_news_fn *on_news;
    void *ud;
    struct wheel_timer timer; /* runs while requests are open */
};

static void leaders_on_timer(struct wheel_timer *timer, void *ud);

struct leaders *leaders_new(struct frontd *frontd)
{
    struct leaders *self = MEM_NEW(struct leaders);
    self->frontd = frontd;
    self->by_log_group = hash64_new();
    list_init(&self->busy);
    wheel_timer_init(&self->timer, leaders_on_timer, self);
    return self;
}

static struct leader *leader_of(struct leaders *self, uint64_t log_group)
{
    struct leader *leader = hash64_get(self->by_log_group, log_group);
    if (leader == NULL) {
        leader = MEM_NEW(struct leader);
        leader->log_group = log_group;
        leader->producer = entropy_u64();
        list_init(&leader->requests);
        list_init(&leader->of_busy);
        (void) hash64_put(self->by_log_group, log_group, leader); /* the key was not in the table */
    }
    return leader;
}

struct upstream *leaders_find(const struct leaders *self, uint64_t log_group)
{
    const struct leader *leader = hash64_get(self->by_log_group, log_group);
    return leader != NULL ? leader->logd : NULL;
}

bool leaders_know(const struct leaders *self, uint64_t log_group)
{
    const struct leader *leader = hash64_get(self->by_log_group, log_group);
    return leader != NULL && leader->term != 0;
}

bool leaders_is_behind(const struct leaders *self, uint64_t log_group, uint32_t node)
{
    const struct leader *leader = hash64_get(self->by_log_group, log_group);
    struct view_list in_sync =
        log_lead_view(leader != NULL ? buf_span(&leader->lead) : span_of("")).in_sync;
    return in_sync.count != 0 && !view_has_number(in_sync, node);
}

uint64_t leaders_waiting_count(const struct leaders *self)
{
    uint64_t count = 0;
    LIST_EACH (struct leader, leader, &self->busy, of_busy) {
        LIST_EACH (struct request, request, &leader->requests, of_leader) {
            count += request->upstream == NULL;
        }
    }
    return count;
}

/* --- outcomes --- */

/* Remove the request from the stream, and give its outcome to whoever asked. */
static void request_finish(struct request *request, enum bus_outcome outcome,
                           const struct bus_message *reply)
{
    struct leaders *self = request->frontd->leaders;
    request->is_held = false;
    list_remove(&request->of_leader);
    if (list_is_empty(&request->leader->requests)) {
        list_remove(&request->leader->of_busy);
    }
    self->count--;
    request->is_kept = false;
    request->then(request, outcome, reply);
}

/* End a request that no logd has at the moment: nobody would answer it. */
static void request_give_up(struct request *request)
{
    struct frontd *frontd = request->frontd;
    request_finish(request, request->was_sent ? BUS_UNKNOWN : BUS_FAILED, NULL);
    if (!request->is_held) {
        frontd_request_end(frontd, request);
    }
}

static bool is_late(const struct request *request)
{
    return loop_now_ms(request->frontd->loop) >= request->until_ms;
}

static void leader_end(struct leader *leader);

static void request_answered(struct request *request, enum bus_outcome outcome,
                             const struct bus_message *reply)
{
    struct leader *leader = request->leader;
    bool is_refused = outcome == BUS_OK && reply->status == ERR_NOT_LEADER;
    bool is_lost = outcome == BUS_FAILED || (outcome == BUS_UNKNOWN && request->is_safe);
    if (is_late(request) || (!is_refused && !is_lost)) {
        request_finish(request, outcome, reply);
        return;
    }
    request->was_sent = request->was_sent || outcome == BUS_UNKNOWN;
    request->upstream = NULL;
    request_hold(request);
    request_copy_body(request);
    /* If a new leader is known already, leaders_on_timer soon sends it the request. */
    if (is_refused && leader->logd != NULL && leader->term == request->term) {
        leader_end(leader); /* a new leader will be announced */
    }
}

/* --- sending --- */

static void request_send(struct leader *leader, struct request *request)
{
    uint64_t now_ms = loop_now_ms(request->frontd->loop);
    /* the term is the last field of the request */
    if (request->type == RAILGUN__BUS_TYPE__BUS_LOG_PUBLISH) {
        bytes_put_u64(request->meta.data + request->meta.size - 8, leader->term);
    }
    struct bus_outgoing out = {.type = request->type,
                               .subject = request->subject,
                               .meta = buf_span(&request->meta),
                               .body = request->body};
    request->is_held = false;
    request->term = leader->term;
    upstream_ask(leader->logd, request, &out,
                 request->until_ms > now_ms ? request->until_ms - now_ms : 1);
}

/* Send the requests that no logd has. Leave out late ones: if this process was suspended for long,
 * the leader may have forgotten that it stored such a publish, and would store it again. */
static void leader_send(struct leader *leader)
{
    LIST_EACH (struct request, request, &leader->requests, of_leader) {
        if (request->upstream == NULL && !is_late(request)) {
            request_send(leader, request);
        }
    }
}

/* The logd no longer leads the stream. Take back its unanswered requests, so that the next leader
 * gets them in order. Leave a request there if it was sent and must not be repeated. */
static void leader_end(struct leader *leader)
{
    struct upstream *logd = leader->logd;
    leader->logd = NULL;
    LIST_EACH (struct request, request, &leader->requests, of_leader) {
        if (request->upstream != logd) {
            continue;
        }
        bool was_sent = request->bus_id != 0;
        if (was_sent && !request->is_safe) {
            continue; /* the request may still be answered */
        }
        upstream_recall(logd, request);
        request->was_sent = request->was_sent || was_sent;
        request->upstream = NULL;
        request_copy_body(request);
    }
}

static void leaders_add(struct leaders *self, struct request *request,
                        const struct bus_outgoing *out, uint64_t timeout_ms, bool is_safe)
{
    struct leader *leader = leader_of(self, out->subject);
    request->leader = leader;
    request->then = request->done;
    request->done = request_answered;
    request->until_ms = loop_now_ms(self->frontd->loop) + timeout_ms;
    request->is_safe = is_safe;
    request->type = out->type;
    request->subject = out->subject;
    request->body = slice_ref(&out->body);
    request->is_kept = true;
    list_push_back(&leader->requests, &request->of_leader);
    list_push_once(&self->busy, &leader->of_busy);
    self->count++;
    loop_timer_ensure(self->frontd->loop, &self->timer, LOOK_MS);
    if (leader->logd != NULL) {
        request_send(leader, request);
    } else {
        request_copy_body(request);
    }
}

void leaders_ask(struct leaders *self, struct request *request, const struct bus_outgoing *out,
                 uint64_t timeout_ms, bool is_safe)
{
    buf_append(&request->meta, out->meta);
    leaders_add(self, request, out, timeout_ms, is_safe);
}

/* The number of the oldest unanswered publish, of those that this frontd has numbered. */
static uint64_t leader_oldest(const struct leader *leader)
{
    LIST_EACH (struct request, request, &leader->requests, of_leader) {
        if (request->publish != 0) {
            return request->publish;
        }
    }
    return leader->last_publish;
}

void leaders_put_origin(struct buf *meta, struct leaders_origin origin)
{
    VIEW_WRITE(meta, log_publish, WITH(producer, origin.producer), WITH(number, origin.number),
               WITH(oldest, origin.oldest));
}

void leaders_publish(struct leaders *self, struct request *request, const struct bus_outgoing *out,
                     struct leaders_origin origin, uint64_t timeout_ms)
{
    struct buf *meta = &request->meta;
    if (origin.producer == 0 || origin.number == 0) {
        struct leader *leader = leader_of(self, out->subject);
        origin.producer = leader->producer;
        origin.number = request->publish = ++leader->last_publish;
        origin.oldest = leader_oldest(leader);
    }
    buf_append(meta, out->meta);
    leaders_put_origin(meta, origin);
    pb_append_fixed64(meta, LOG_PUBLISH__TERM, 0); /* set when it is sent */
    leaders_add(self, request, out, timeout_ms, true);
}

/* --- time --- */

static void leaders_on_timer(struct wheel_timer *timer, void *ud)
{
    struct leaders *self = ud;
    struct list late;
    list_init(&late);
    LIST_EACH (struct leader, leader, &self->busy, of_busy) {
        LIST_EACH (struct request, request, &leader->requests, of_leader) {
            if (request->upstream == NULL && is_late(request)) {
                list_move_back(&late, &request->of_leader);
            }
        }
        if (leader->logd != NULL) {
            leader_send(leader);
        }
    }
    while (!list_is_empty(&late)) {
        /* removes the request from the list */
        request_give_up(LIST_ENTRY(late.next, struct request, of_leader));
    }
    if (self->count > 0) {
        loop_timer_start(self->frontd->loop, timer, LOOK_MS);
    }
}

/* --- what the logds say --- */

static void leader_change(struct leader *leader, struct upstream *logd, uint64_t term)
{
    if (leader->logd != NULL) {
        leader_end(leader);
    }
    leader->logd = logd;
    leader->term = term;
    if (logd != NULL) {
        leader_send(leader);
    }
}

/* Forget deleted streams. One that has a leader may only be too new for this frontd's catalogue. */
static void leaders_forget(struct leaders *self)
{
    if (self->news < hash64_count(self->by_log_group) / 4) {
        return;
    }
    self->news = 0;
    HASH64_EACH (struct leader, leader, self->by_log_group) {
        if (leader->logd == NULL && list_is_empty(&leader->requests) &&
            !catalog_has_log_group(self->frontd->catalog, leader->log_group)) {
            buf_release(&leader->lead);
            mem_free(hash64_remove(self->by_log_group, leader->log_group));
        }
    }
    (void) hash64_shrink(self->by_log_group); /* if that is worth it */
}

void leaders_follow(struct leaders *self, leaders_news_fn *on_news, void *ud)
{
    self->on_news = on_news;
    self->ud = ud;
}

static void tell(const struct leaders *self, const struct leader *leader, enum leaders_news news)
{
    if (self->on_news != NULL) {
        self->on_news(self->ud, leader->log_group, news);
    }
}

void leaders_learn(struct leaders *self, struct upstream *logd, struct span leads)
{
    struct view_list streams = log_leads_view(leads).streams;
    for (struct span item; view_next_bytes(&streams, &item);) {
        struct log_lead_view lead;
        if (log_lead_view_read(item, &lead) != 0) {
            continue;
        }
        struct leader *leader = leader_of(self, lead.log_group);
        uint64_t term = lead.term;
        uint64_t old_term = leader->term;
        self->news++;
        if (lead.ended) {
            if (leader->logd == logd && leader->term <= term) {
                leader_change(leader, NULL, leader->term);
                tell(self, leader, LEADERS_LOST);
            }
        } else if (term > leader->term || (term == leader->term && leader->logd == NULL)) {
            leader_change(leader, logd, term);
            ends_forget(self->frontd, lead.log_group, true); /* the old leader may hang */
        }
        if (leader->logd == logd && leader->term == term) {
            buf_set(&leader->lead, item);
        }
        if (leader->term != old_term) {
            tell(self, leader, old_term == 0 ? LEADERS_FIRST : LEADERS_ELECTED);
        }
    }
    leaders_forget(self);
    channels_follow_leaders(self->frontd->channels);
}

void leaders_lose(struct leaders *self, const struct upstream *logd)
{
    HASH64_EACH (struct leader, leader, self->by_log_group) {
        if (leader->logd == logd) {
            leader_change(leader, NULL, leader->term);
            tell(self, leader, LEADERS_LOST);
        }
    }
    channels_follow_leaders(self->frontd->channels);
}

void leaders_destroy(struct leaders **self)
{
    struct leaders *leaders = *self;
    if (leaders == NULL) {
        return;
    }
    HASH64_EACH (struct leader, leader, leaders->by_log_group) {
        while (!list_is_empty(&leader->requests)) {
            struct request *request = LIST_ENTRY(leader->requests.next, struct request, of_leader);
            if (request->upstream != NULL) {
                upstream_recall(request->upstream, request);
                request->was_sent = true;
            }
            request_give_up(request);
        }
        buf_release(&leader->lead);
        mem_free(leader);
    }
    hash64_destroy(&leaders->by_log_group);
    wheel_cancel(loop_wheel(leaders->frontd->loop), &leaders->timer);
    MEM_FREE(*self);
}
