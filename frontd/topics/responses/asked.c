/* asked: see the header. Owns the requests, their timers and names. Whatever comes first ends a
 * request: the last reply, the timeout, the loss of the last receiver, or a cancel. Must never send
 * more than one final Result, nor any after the connection has closed. */
#include "frontd/topics/responses/asked.h"

#include "common/base/clock.h"
#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/base/rand.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/fields.h"

#include "frontd/topics/neighbours/neighbours.h"
#include "frontd/topics/switch/inlet.h"
#include "frontd/topics/switch/messages.h"
#include "frontd/topics/responses/given.h"
#include "frontd/topics/switch/open_requests.h"
#include "frontd/topics/switch/switch.h"

enum {
    SPARE_MAX = 4096,
    AGAIN_MS = 50,
    KEPT_BYTES_MAX = 64 << 20,
    SECRETS = 256, /* how many secrets are read from the system at once */
};

static const struct sm_state asked_states[ASKED_STATE_COUNT] = {
    [ASKED_UNSENT] = {"unsent", SM_TO(ASKED_SENT) | SM_TO(ASKED_ENDED)},
    [ASKED_SENT] = {"sent", SM_TO(ASKED_ENDED)},
    [ASKED_ENDED] = {"ended", 0},
};

struct asked_set {
    struct frontd *frontd;
    struct hash64 *by_number; /* requests that have not ended */
    struct hash *by_name;     /* requests with a name, including names being claimed */
    struct list spare;
    size_t spare_count;
    uint64_t last_number;
    uint64_t kept_bytes; /* of all `message`s */
    struct responses_counts counts;
    /* separate from frontd->scratch, which may be in use while queued messages are dropped */
    struct buf scratch;
    uint64_t secrets[SECRETS];
    unsigned secret_count; /* how many prepared secrets are unused */
};

static void asked_send_again(struct asked *self);

static void asked_free(struct asked *self)
{
    mem_free(self->remotes);
    mem_free(self->members);
    buf_release(&self->name);
    mem_free(self);
}

static void asked_set_end(void *ud)
{
    struct asked_set *self = ud;
    INVARIANT(hash64_count(self->by_number) == 0);
    LIST_EACH (struct asked, asked, &self->spare, of_session) {
        asked_free(asked);
    }
}

struct asked_set *asked_set_new(struct owner *owner, struct frontd *frontd)
{
    struct asked_set *self = OWNER_NEW(owner, struct asked_set);
    self->frontd = frontd;
    self->by_number = owner_hash64(owner, NULL);
    self->by_name = owner_hash(owner, NULL);
    list_init(&self->spare);
    /* Start above all numbers that earlier processes of this frontd can have used. */
    self->last_number = (timesource_real_us(timesource_system()) / 1000000) << 32;
    owner_buf(owner, &self->scratch);
    owner_on_end(owner, asked_set_end, self);
    return self;
}

void asked_set_count(const struct asked_set *self, struct responses_counts *ret_counts)
{
    *ret_counts = self->counts;
    ret_counts->open = hash64_count(self->by_number);
}

/* --- results --- */

static void result_send(struct session *session, uint32_t channel, uint64_t corr,
                        const struct buf *head, const struct slice *message)
{
    static const struct slice nothing = {0};
    session_send_batch(session, channel, corr, RAILGUN__FRAME__BODY_RESULT, buf_span(head),
                       message != NULL ? message : &nothing);
}

static void result_head(struct buf *out, int error, bool is_more, uint32_t replies,
                        const char *detail)
{
    if (error != 0) {
        const struct err_info *info = err_find(error);
        if (info == NULL || info->class_ == ERR_CLASS_LOCAL) {
            info = err_find(ERR_INTERNAL);
        }
        pb_append_varint(out, RESULT__CODE, (uint64_t) info->number);
    }
    VIEW_WRITE(out, result, .more = is_more, .replies = replies);
    if (detail != NULL) {
        pb_append_bytes(out, RESULT__DETAIL, span_of(detail));
    }
}

void asked_refuse(struct session *session, const struct frame_view *view, int error,
                  const char *detail)
{
    LOCAL_BUF(head); /* this allocates memory each time, but refusals are rare */
    result_head(&head, error, false, 0, detail);
    result_send(session, view->channel, view->corr, &head, NULL);
    ++*session->frontd->counters.errors;
}

static void asked_count_end(struct asked_set *self, int error)
{
    if (error == 0) {
        self->counts.ok++;
    } else if (error == ERR_RS_TIMEOUT) {
        self->counts.timeouts++;
    } else if (error == ERR_NO_RESPONDERS) {
        self->counts.no_responders++;
    } else if (error == ERR_RESPONDER_LOST) {
        self->counts.lost++;
    }
}

/* --- life cycle --- */

static uint64_t asked_secret(struct asked_set *self)
{
    if (self->secret_count == 0) {
        entropy_fill(self->secrets, sizeof(self->secrets));
        self->secret_count = SECRETS;
    }
    return self->secrets[--self->secret_count];
}

static void asked_give(struct asked *self)
{
    struct asked_set *set = self->set;
    list_remove(&self->of_session);
    if (set->spare_count == SPARE_MAX) {
        asked_free(self);
        return;
    }
    list_push_front(&set->spare, &self->of_session);
    set->spare_count++;
}

static void asked_forget_members(struct asked *self)
{
    while (self->member_count != 0) {
        open_requests_remove(self->set->frontd->open_requests, self->members[--self->member_count]);
    }
}

/* The request has ended: free its correlation number, and remove it from all tables. */
static void asked_unlink(struct asked *self)
{
    struct asked_set *set = self->set;
    struct frontd *frontd = set->frontd;
    sm_move(&self->sm, ASKED_ENDED);
    (void) hash64_remove(set->by_number, self->number);
    given_forget_all(&self->given);
    asked_forget_members(self);
    if (self->message != NULL) {
        set->kept_bytes -= payload_size(self->message);
        payload_unref(&self->message);
        exchanges_unref(frontd->exchanges, &self->exchange);
    }
    wheel_cancel(loop_wheel(frontd->loop), &self->timer);
    if (self->claim != NULL) {
        routers_release(frontd->routers, &self->claim);
    }
    if (self->name.size != 0) {
        (void) hash_remove(set->by_name, buf_span(&self->name));
        buf_release(&self->name);
    }
    session_corr_close(self->session, self->corr);
    self->session->request_count--;
}

static void asked_ended(struct asked *self, int error)
{
    struct frontd *frontd = self->set->frontd;
    bool was_sent = self->sm.state == ASKED_SENT;
    asked_count_end(self->set, error);
    asked_unlink(self);
    conn_retry(self->session->conn);
    if (was_sent) {
        asked_give(self);
    } else {
        inlets_progress(frontd->inlets); /* frames behind this one may have waited for it */
    }
}

void asked_end(struct asked *self, int error, const char *detail)
{
    struct buf *head = &self->set->scratch;
    result_head(head, error, false, self->replies, detail);
    result_send(self->session, self->channel, self->corr, head, NULL);
    buf_reset(head);
    asked_ended(self, error);
}

static void asked_on_timer(struct wheel_timer *timer, void *ud)
{
    struct asked *self = ud;
    (void) timer;
    if (loop_now_ms(self->set->frontd->loop) < self->due_ms) {
        asked_send_again(self);
        return;
    }
    for (size_t i = 0; self->replies == 0 && i < self->member_count; i++) {
        open_requests_expired(self->set->frontd->open_requests, self->members[i]);
    }
    bool is_alone = self->sm.state == ASKED_SENT && self->local_left + self->remote_left == 0;
    asked_end(self, is_alone ? ERR_NO_RESPONDERS : ERR_RS_TIMEOUT, NULL);
}

static struct asked *asked_take(struct asked_set *self)
{
    struct asked *asked = LIST_POP(&self->spare, struct asked, of_session);
    if (asked != NULL) {
        self->spare_count--;
        *asked = (struct asked){.remotes = asked->remotes,
                                .remote_capacity = asked->remote_capacity,
                                .members = asked->members,
                                .member_capacity = asked->member_capacity};
    } else {
        asked = MEM_NEW(struct asked);
    }
    asked->set = self;
    list_init(&asked->of_session);
    list_init(&asked->given);
    sm_init(&asked->sm, "request", asked_states, ASKED_UNSENT);
    wheel_timer_init(&asked->timer, asked_on_timer, asked);
    return asked;
}

struct asked *asked_open(struct asked_set *self, struct session *session,
                         const struct frame_view *view, const struct request_view *request)
{
    struct frontd *frontd = self->frontd;
    uint64_t timeout_ms =
        request->timeout_ms != 0 ? request->timeout_ms : (uint64_t) ASKED_TIMEOUT_DEFAULT_MS;
    if (hash64_count(self->by_number) >= frontd->settings->open_requests_max) {
        return NULL;
    }
    struct asked *asked = asked_take(self);
    asked->session = session;
    asked->number = ++self->last_number;
    asked->secret = asked_secret(self);
    asked->corr = view->corr;
    asked->channel = view->channel;
    asked->max_replies = request->max_replies != 0 ? request->max_replies : 1;
    asked->timeout_ms = timeout_ms;
    asked->due_ms = loop_now_ms(frontd->loop) + timeout_ms;
    loop_timer_start(frontd->loop, &asked->timer, timeout_ms);
    (void) hash64_put(self->by_number, asked->number, asked); /* the key was not in the table */
    session_corr_open(session, asked->corr);
    /* session_corr_open has stored the session as the value. Replace it with the request, which
     * asked_cancel needs. */
    (void) hash64_put(session->by_corr, asked->corr, asked);
    list_push_back(&session->unsent, &asked->of_session);
    session->request_count++;
    self->counts.total++;
    return asked;
}

struct asked *asked_first_unsent(const struct session *session)
{
    return LIST_PEEK(&session->unsent, struct asked, of_session);
}

void asked_forget(struct asked *self)
{
    if (self->sm.state != ASKED_ENDED) {
        self->set->counts.total--; /* a forgotten request does not count */
        asked_unlink(self);
    }
    asked_give(self);
}

void asked_cancel(struct session *session, uint64_t corr)
{
    void *open = corr != 0 && session->by_corr != NULL ? hash64_get(session->by_corr, corr) : NULL;
    /* a Request is stored as its struct asked, every other open frame as the session */
    if (open != NULL && open != session) {
        asked_end((struct asked *) open, ERR_RS_CANCELLED, NULL);
    }
}

static void asked_drop_all(struct list *all)
{
    while (!list_is_empty(all)) {
        struct asked *asked = LIST_ENTRY(all->next, struct asked, of_session);
        if (asked->sm.state != ASKED_ENDED) {
            asked_unlink(asked);
        }
        asked_give(asked);
    }
}

void asked_session_closed(struct session *session)
{
    asked_drop_all(&session->unsent);
    asked_drop_all(&session->asked);
}

void asked_session_drained(struct session *session)
{
    static const char detail[] = "this node drains";
    LIST_EACH (struct asked, asked, &session->unsent, of_session) {
        if (asked->sm.state != ASKED_ENDED) {
            asked_end(asked, ERR_RS_CANCELLED, detail); /* the request stays in the list */
        }
    }
    while (!list_is_empty(&session->asked)) {
        asked_end(LIST_ENTRY(session->asked.next, struct asked, of_session), ERR_RS_CANCELLED,
                  detail);
    }
}

/* --- names --- */

static void name_key(struct buf *out, struct span namespace_, struct span name)
{
    buf_append(out, namespace_);
    buf_append_byte(out, 0);
    buf_append(out, name);
}

static void claim_done(void *ud, int result)
{
    struct asked *self = ud;
    if (result != 0) {
        asked_end(self, result, result == ERR_NO_QUORUM ? "no routerd answers" : NULL);
        return;
    }
    self->is_claimed = true;
    inlets_progress(self->set->frontd->inlets);
}

static void claim_lost(void *ud)
{
    asked_end((struct asked *) ud, ERR_RS_IN_USE, "another request has the same name");
}

bool asked_claim(struct asked *self, struct span name)
{
    struct asked_set *set = self->set;
    struct span namespace_ = self->session->namespace_;
    struct buf key = {0};
    if (self->claim != NULL) {
        return self->is_claimed;
    }
    name_key(&key, namespace_, name);
    if (hash_get(set->by_name, buf_span(&key)) != NULL) {
        buf_release(&key);
        asked_end(self, ERR_RS_IN_USE, NULL);
        return false;
    }
    self->name = key;
    (void) hash_put(set->by_name, buf_span(&self->name), self); /* the key was not in the table */
    /* Use the stored copy of the name, as it must live as long as the claim. */
    struct span kept = span_make(self->name.data + namespace_.size + 1, name.size);
    self->claim = routers_claim(set->frontd->routers, span_make(self->name.data, namespace_.size),
                                kept, self->number, claim_done, claim_lost, self);
    return false;
}

struct asked *asked_find_named(const struct asked_set *self, struct span namespace_,
                               struct span name)
{
    LOCAL_BUF(key);
    name_key(&key, namespace_, name);
    struct asked *asked = hash_get(self->by_name, buf_span(&key));
    return asked != NULL && asked->is_claimed && asked->sm.state == ASKED_SENT ? asked : NULL;
}

/* --- receivers --- */

static void asked_end_if_alone(struct asked *self)
{
    const struct frontd *frontd = self->set->frontd;
    if (self->is_sending || self->local_left + self->remote_left != 0) {
        return;
    }
    if (!self->is_any_lost && self->replies == 0 && self->message != NULL &&
        loop_now_ms(frontd->loop) + AGAIN_MS < self->due_ms &&
        neighbours_expect_subscribers(frontd->neighbours)) {
        asked_forget_members(self);
        loop_timer_start(frontd->loop, &self->timer, AGAIN_MS);
    } else {
        asked_end(self, self->is_any_lost ? ERR_RESPONDER_LOST : ERR_NO_RESPONDERS, NULL);
    }
}

static struct switch_result asked_switch(struct asked *self, struct exchange *exchange,
                                         const struct route *route, struct payload *message)
{
    struct frontd *frontd = self->set->frontd;
    struct switch_result result = {0};
    uint64_t now_ms = loop_now_ms(frontd->loop);
    struct run run = {
        .messages = payload_span(message),
        .count = 1,
        .owner = message,
        .request = self->number,
        .origin = ROUTE_LOCAL,
        .publisher = self->session,
        /* at least 1, because the request may be due already */
        .timeout_ms = self->due_ms > now_ms ? (uint32_t) (self->due_ms - now_ms) : 1,
    };
    self->early = 0;
    self->is_sending = true;
    if (route->entities != 0) {
        switch_run(frontd, exchange, route, &run, &result);
    }
    self->is_sending = false;
    run_release(&run);
    uint64_t elsewhere_or_over = self->remote_left + self->early;
    self->local_left =
        result.receivers > elsewhere_or_over ? result.receivers - elsewhere_or_over : 0;
    return result;
}

uint32_t asked_send(struct asked *self, struct exchange *exchange, const struct route *route,
                    struct payload *message)
{
    sm_move(&self->sm, ASKED_SENT);
    list_move_back(&self->session->asked, &self->of_session);
    if (self->set->kept_bytes < KEPT_BYTES_MAX) {
        self->set->kept_bytes += payload_size(message);
        self->message = payload_ref(message);
        self->exchange = exchange;
        exchange->references++;
    }
    uint32_t outputs = asked_switch(self, exchange, route, message).outputs;
    asked_end_if_alone(self);
    return outputs;
}

static void asked_send_again(struct asked *self)
{
    struct frontd *frontd = self->set->frontd;
    struct exchange_counts counts = self->exchange->counts;
    struct span topic = messages_topic(payload_span(self->message));
    const struct route *route = NULL;
    wheel_add(loop_wheel(frontd->loop), &self->timer, self->due_ms);
    if (routes_find(frontd->routes, self->exchange, topic, &route) == ROUTES_FOUND &&
        switch_has_room(frontd, route) &&
        asked_switch(self, self->exchange, route, self->message).receivers == 0) {
        self->exchange->counts = counts; /* it counts as dropped only once */
    }
    asked_end_if_alone(self);
}

struct asked_remote {
    unsigned neighbour;
    uint32_t receivers; /* that may still reply */
};

static struct asked_remote *asked_remote(const struct asked *self, unsigned neighbour)
{
    for (size_t i = 0; i < self->remote_count; i++) {
        if (self->remotes[i].neighbour == neighbour) {
            return &self->remotes[i];
        }
    }
    return NULL;
}

void asked_forwarded(struct asked *self, unsigned neighbour, uint32_t receivers)
{
    struct asked_remote *remote = asked_remote(self, neighbour);
    if (remote == NULL) {
        MEM_GROW(self->remotes, self->remote_count, self->remote_capacity, 4);
        remote = &self->remotes[self->remote_count++];
        *remote = (struct asked_remote){neighbour, 0};
    }
    remote->receivers += receivers;
    self->remote_left += receivers;
}

void asked_chosen(struct asked *self, uint64_t member)
{
    MEM_GROW(self->members, self->member_count, self->member_capacity, 2);
    self->members[self->member_count++] = member;
    open_requests_add(self->set->frontd->open_requests, member);
}

void asked_returned(struct asked *self)
{
    self->local_left++;
}

/* Remove up to `count` receivers at this neighbour. Returns how many were removed. */
static uint32_t asked_take_remote(struct asked *self, unsigned neighbour, uint32_t count)
{
    struct asked_remote *remote = asked_remote(self, neighbour);
    if (remote == NULL) {
        return 0;
    }
    uint32_t taken = count < remote->receivers ? count : remote->receivers;
    remote->receivers -= taken;
    self->remote_left -= taken;
    return taken;
}

void asked_receivers_gone(struct asked *self, unsigned neighbour, uint32_t count,
                          bool is_undelivered)
{
    uint64_t taken = 0;
    if (neighbour != ROUTE_LOCAL) {
        taken = asked_take_remote(self, neighbour, count);
    } else if (self->is_sending) {
        self->early += count; /* the number of receivers is not known yet */
    } else {
        taken = count < self->local_left ? count : self->local_left;
        self->local_left -= taken;
    }
    if (taken != 0) {
        self->is_any_lost = self->is_any_lost || !is_undelivered;
        asked_end_if_alone(self);
    }
}

void asked_neighbour_lost(struct asked_set *self, unsigned neighbour)
{
    HASH64_EACH (struct asked, asked, self->by_number) {
        /* asked_receivers_gone may remove the current request */
        asked_receivers_gone(asked, neighbour, UINT32_MAX, false);
    }
}

/* --- replies --- */

struct asked *asked_find(const struct asked_set *self, uint64_t number)
{
    struct asked *asked = hash64_get(self->by_number, number);
    return asked != NULL && asked->sm.state == ASKED_SENT ? asked : NULL;
}

int asked_reply(struct asked *self, const struct slice *message, bool *ret_is_more_wanted)
{
    struct frontd *frontd = self->set->frontd;
    struct session *session = self->session;
    struct buf *head = &self->set->scratch;
    if (conn_outbound_bytes(session->conn) + message->bytes.size >
        frontd->settings->outbound_bytes_max) {
        asked_end(self, ERR_OVERLOADED, "replies are not read fast enough");
        return ERR_RS_CLOSED;
    }
    bool is_last = ++self->replies == self->max_replies;
    result_head(head, 0, !is_last, self->replies, NULL);
    if (message->bytes.size == 0) {
        pb_append_bytes(head, RESULT__MESSAGE, message->bytes);
    }
    result_send(session, self->channel, self->corr, head, message);
    buf_reset(head);
    if (is_last) {
        asked_ended(self, 0);
    }
    *ret_is_more_wanted = !is_last;
    return 0;
}
