/* effect: see the header. Owns a struct effect for the changes that wait for the same answers of
 * the logds. Must never count a node as confirmed that has not said so itself. */
#include "frontd/rgp/effect.h"

#include <assert.h>

#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/bus/knock.h"
#include "common/bus/nodes.h"
#include "common/daemon/freshness.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/catalog.view.h"
#include "common/wire/cluster.h"
#include "common/wire/fields.h"
#include "common/wire/log.view.h"
#include "common/wire/pb.h"

#include "frontd/base/answer.h"
#include "frontd/base/upstream.h"
#include "frontd/catalog/to_raftd.h"
#include "frontd/session/audit.h"
#include "frontd/session/session.h"
#include "frontd/stream/to_logd.h"

enum {
    EFFECT_WAIT_MS = 2 * FRESHNESS_GRACE_MS, /* for the logds, and again if they have to relay */
    /* After this frontd has started, or the nodes have changed, sessions may be about to begin. */
    EFFECT_CONNECT_MS = 1500,
    EFFECT_LOOK_MS = 20,
    EFFECT_KNOCK_MS = 1500,
    EFFECT_LEADER_MS = FRESHNESS_GRACE_MS + 200,
};

static_assert(ENSURE_OK__UNCONFIRMED == DELETE_OK__UNCONFIRMED, "accept_change sends all of them");
static_assert(ENSURE_OK__UNCONFIRMED == UNDELETE_OK__UNCONFIRMED,
              "accept_change sends all of them");
static_assert(ENSURE_OK__UNCONFIRMED == LOCK_OK__UNCONFIRMED, "accept_change sends all of them");
static_assert(ENSURE_OK__UNCONFIRMED == ACCESS_OK__UNCONFIRMED, "accept_change sends all of them");
static_assert(ENSURE_OK__UNCONFIRMED == ENSURE_ALL_OK__UNCONFIRMED,
              "accept_change sends all of them");

enum state {
    UNREACHED, /* its logd has not answered, and may act on the old catalogue */
    OUTDATED,  /* its logd lacks the change, and has stopped */
    LOGD_ONLY, /* its logd has the change, but not all of its frontds */
    CONFIRMED,
};

struct node {
    struct effect *effect;
    uint32_t number;
    struct upstream *logd;
    enum state state;
    struct knock *knock; /* of an unreached node, for a revocation */
};

struct effect {
    struct request *request; /* the client's: `keep` has the guarded streams, `meta` the answer */
    struct list followers;   /* later requests of the same session, linked by of_queue */
    uint64_t revision;       /* the nodes are asked for it; no request has a higher one */
    uint64_t began_ms;
    struct node *nodes; /* the first one is this node */
    size_t count;
    unsigned open;
    uint64_t raftd_link_id; /* of the session with raftd when this effect began */
    bool is_connecting;     /* nobody was asked yet */
    uint64_t connect_until_ms;
    bool is_relaying;
    bool is_revocation;
    uint64_t knock_until_ms; /* 0: the knocks have not begun */
    struct wheel_timer timer;
};

/* --- the answer --- */

void effect_guard(struct request *request, const struct catalog_stream *stream)
{
    if (stream != NULL) {
        pb_append_bytes(&request->keep, CATALOG_CHANGES__STREAMS, stream->message);
    }
}

/* A removed node is refused by all others. */
static enum state state_of(const struct effect *self, uint64_t number)
{
    for (size_t i = 0; i < self->count; i++) {
        if (self->nodes[i].number == number) {
            return self->nodes[i].state;
        }
    }
    return OUTDATED;
}

/* May this guarded stream have a leader that has not heard of the change? Such a leader needs a
 * session with one of any majority, and would hear of it there. */
static bool may_have_old_leader(const struct effect *self, struct span message)
{
    struct catalog_stream_view stream = catalog_stream_view(message);
    struct view_list replicas = stream.members.count != 0 ? stream.members : stream.founders;
    bool is_on_founder = replicas.count == 0;
    bool has_unreached = is_on_founder && state_of(self, CLUSTER_FOUNDER) == UNREACHED;
    unsigned confirmed = 0;
    VIEW_EACH (catalog_replica, replica, replicas) {
        enum state state = state_of(self, replica.node);
        confirmed += state == LOGD_ONLY || state == CONFIRMED;
        has_unreached = has_unreached || state == UNREACHED;
    }
    return self->count > 1 && has_unreached && 2 * confirmed <= replicas.count;
}

static bool may_take_publishes(const struct effect *self, const struct request *request)
{
    struct view_list guarded = catalog_changes_view(buf_span(&request->keep)).streams;
    for (struct span stream; view_next_bytes(&guarded, &stream);) {
        if (may_have_old_leader(self, stream)) {
            return true;
        }
    }
    return false;
}

/* A node that is stopped accepts no login until it has caught up (frontd/catalog/catch_up.h). */
static bool may_run_unaware(const struct node *node)
{
    return node->state == UNREACHED &&
           (node->knock == NULL || knock_verdict(node->knock) != KNOCK_STOPPED);
}

/* The frontds of this node get the change from its raftd, which has it. */
static bool may_grant_old_rights(const struct effect *self)
{
    bool has_unreached = false;
    for (size_t i = 1; i < self->count; i++) {
        has_unreached = has_unreached || may_run_unaware(&self->nodes[i]);
    }
    return self->is_revocation && has_unreached;
}

static void refuse(const struct effect *self, struct request *request, const char *danger,
                   const char *remedy)
{
    LOCAL_BUF(detail);
    buf_printf(&detail, "the change is stored, but %s, because there is no answer from", danger);
    for (size_t i = 0, named = 0; i < self->count; i++) {
        if (may_run_unaware(&self->nodes[i])) {
            buf_printf(&detail, "%s node %" PRIu32, named++ != 0 ? "," : "", self->nodes[i].number);
        }
    }
    buf_append_text(&detail, remedy);
    session_fail_request(request, ERR_TIMEOUT, buf_text(&detail));
}

/* A recovery may set the catalogue back, but it restarts raftd. Returns 0 without a session. */
static uint64_t raftd_link_id(const struct frontd *frontd)
{
    const struct bus_link *link = upstream_link(to_raftd_upstream(frontd->raftd));
    return link != NULL ? bus_link_id(link) : 0;
}

static void note_confirmed(const struct effect *self, const struct request *request)
{
    struct frontd *frontd = request->frontd;
    size_t confirmed = 0;
    while (confirmed < self->count && self->nodes[confirmed].state == CONFIRMED) {
        confirmed++;
    }
    if (confirmed == self->count && catalog_revision(frontd->catalog) >= request->number) {
        frontd->confirmed_revision = request->number;
        frontd->confirmed_link_id = self->raftd_link_id;
    }
}

static void accept_change(const struct effect *self, const struct request *request)
{
    LOCAL_BUF(answer);
    buf_append(&answer, buf_span(&request->meta));
    for (size_t i = 0; i < self->count; i++) {
        const struct node *node = &self->nodes[i];
        /* The logd of a lone node reads the catalogue when it starts. */
        bool is_stopped = self->count == 1 && upstream_link(node->logd) == NULL;
        bool lags_here = i == 0 && catalog_revision(request->frontd->catalog) < request->number;
        if ((node->state != CONFIRMED && !is_stopped) || lags_here) {
            pb_append_varint(&answer, ENSURE_OK__UNCONFIRMED, node->number);
        }
    }
    session_answer(request, request->answer, buf_span(&answer));
}

static void answer_client(const struct effect *self, struct request *request)
{
    request->ud = NULL;
    if (request->session != NULL && may_take_publishes(self, request)) {
        refuse(self, request, "the stream may still accept publishes as before", "");
    } else if (request->session != NULL && may_grant_old_rights(self)) {
        refuse(self, request, "the old rights may still hold",
               ". If such a node runs, reconnect it or stop it");
    } else if (request->session != NULL) {
        note_confirmed(self, request);
        accept_change(self, request);
    }
}

static void effect_free(struct effect *self, const struct frontd *frontd)
{
    INVARIANT(list_is_empty(&self->followers));
    wheel_cancel(loop_wheel(frontd->loop), &self->timer);
    for (size_t i = 0; i < self->count; i++) {
        knock_destroy(&self->nodes[i].knock);
    }
    mem_free(self->nodes);
    mem_free(self);
}

/* --- asking the logds --- */

static void go_on(struct effect *self);

static void on_answer(struct request *question, enum bus_outcome outcome,
                      const struct bus_message *reply)
{
    struct node *node = question->ud;
    struct effect *self = node->effect;
    if (!self->is_relaying && outcome == BUS_OK && reply->status == 0) {
        struct log_seen_ok_view ok = log_seen_ok_view(reply->meta);
        node->state = ok.is_outdated ? OUTDATED : ok.others_lag ? LOGD_ONLY : CONFIRMED;
    }
    if (--self->open == 0) {
        go_on(self);
    }
}

static void on_timer(struct wheel_timer *timer, void *ud)
{
    (void) timer;
    go_on(ud);
}

static void ask(struct effect *self)
{
    struct frontd *frontd = self->request->frontd;
    LOCAL_BUF(meta);
    freshness_put_question(frontd->freshness, self->revision, &meta);
    for (size_t i = 0; self->is_relaying && i < self->count; i++) {
        if (self->nodes[i].state == UNREACHED) {
            pb_append_varint(&meta, LOG_SEEN__NODES, self->nodes[i].number);
        }
    }
    struct bus_outgoing out = {.type = RAILGUN__BUS_TYPE__BUS_LOG_SEEN, .meta = buf_span(&meta)};
    for (size_t i = 0; i < self->count; i++) {
        struct node *node = &self->nodes[i];
        if (!to_logd_is_near(node->logd) ||
            node->state == (self->is_relaying ? UNREACHED : CONFIRMED)) {
            continue;
        }
        struct request *question = frontd_request_new(frontd, on_answer);
        question->ud = node;
        self->open++;
        to_logd_ask_briefly(frontd->logd, node->logd, question, &out, EFFECT_WAIT_MS);
    }
}

static bool waits_for_sessions(const struct effect *self)
{
    const struct frontd *frontd = self->request->frontd;
    struct reach *reach = to_logd_reach(frontd->logd);
    bool has_all = true;
    bool is_reached = true;
    for (size_t i = 0; i < self->count; i++) {
        if (self->nodes[i].state != CONFIRMED) {
            has_all = has_all && upstream_link(self->nodes[i].logd) != NULL;
            is_reached = reach_node(reach, self->nodes[i].number) && is_reached;
        }
    }
    return !is_reached ||
           (!has_all && self->count > 1 && loop_now_ms(frontd->loop) < self->connect_until_ms);
}

/* Find out which of the unreached nodes are stopped. Returns true while that is under way. */
static bool waits_for_knocks(struct effect *self)
{
    const struct frontd *frontd = self->request->frontd;
    bool is_open = false;
    if (self->request->session == NULL || !may_grant_old_rights(self)) {
        return false;
    }
    if (self->knock_until_ms == 0) {
        self->knock_until_ms = loop_now_ms(frontd->loop) + EFFECT_KNOCK_MS;
    }
    for (size_t i = 1; i < self->count; i++) {
        struct node *node = &self->nodes[i];
        if (node->state == UNREACHED && node->knock == NULL) {
            node->knock = knock_start(frontd->bus, node->number);
        }
        is_open = is_open || (node->knock != NULL && knock_verdict(node->knock) == KNOCK_OPEN);
    }
    return is_open && loop_now_ms(frontd->loop) < self->knock_until_ms;
}

/* No question is open: take the next step. Returns false if there is none. */
static bool step(struct effect *self)
{
    if (self->is_connecting && waits_for_sessions(self)) {
        loop_timer_start(self->request->frontd->loop, &self->timer, EFFECT_LOOK_MS);
        return true;
    }
    if (self->is_connecting) {
        self->is_connecting = false;
        ask(self);
    }
    bool has_unreached = false;
    for (size_t i = 0; i < self->count; i++) {
        has_unreached = has_unreached || self->nodes[i].state == UNREACHED;
    }
    if (self->open == 0 && has_unreached && !self->is_relaying && self->request->session != NULL) {
        self->is_relaying = true;
        ask(self);
    }
    if (self->open != 0) {
        return true;
    }
    if (waits_for_knocks(self)) {
        loop_timer_start(self->request->frontd->loop, &self->timer, EFFECT_LOOK_MS);
        return true;
    }
    return false;
}

static void go_on(struct effect *self)
{
    struct frontd *frontd = self->request->frontd;
    if (step(self)) {
        return;
    }
    answer_client(self, self->request);
    frontd_request_end(frontd, self->request);
    LIST_POP_EACH (struct request, follower, &self->followers, of_queue) {
        answer_client(self, follower);
        frontd_request_end(frontd, follower);
    }
    effect_free(self, frontd);
}

static void on_confirmed(struct request *question, enum bus_outcome outcome,
                         const struct bus_message *reply)
{
    struct effect *self = question->ud;
    struct span seen = outcome == BUS_OK && reply->status == 0 ? reply->meta : (struct span){0};
    struct view_list nodes = log_seen_view(seen).nodes;
    /* while the bus closes, no session can begin, and nobody is asked */
    self->is_connecting = outcome == BUS_OK || !question->frontd->is_draining;
    for (uint64_t node = 0; view_next_number(&nodes, &node);) {
        for (size_t i = 0; i < self->count; i++) {
            if (self->nodes[i].number == node) {
                self->nodes[i].state = CONFIRMED;
            }
        }
    }
    go_on(self);
}

/* In a large cluster, the catalogue's leader asks the nodes first: it has sessions with all. */
static bool ask_leader(struct effect *self)
{
    struct frontd *frontd = self->request->frontd;
    struct upstream *raftd = to_raftd_upstream(frontd->raftd);
    LOCAL_BUF(meta);
    if (!reach_is_partial(to_logd_reach(frontd->logd)) || upstream_link(raftd) == NULL) {
        return false;
    }
    freshness_put_question(frontd->freshness, self->revision, &meta);
    struct bus_outgoing out = {.type = RAILGUN__BUS_TYPE__BUS_CATALOG_CONFIRM,
                               .meta = buf_span(&meta)};
    struct request *question = frontd_request_new(frontd, on_confirmed);
    question->ud = self;
    question->is_session_bound = true;
    upstream_ask(raftd, question, &out, EFFECT_LEADER_MS);
    return true;
}

/* On a lone node, a stored change is never refused. So log the change while the logd answers. */
static void audit_early(const struct effect *self, struct request *request)
{
    if (self->count == 1) {
        audit_stored(request->frontd->audit, request);
    }
}

/* Returns the effect of the session's previous request, if that effect has just begun to ask for a
 * revision that includes this request's change. Otherwise NULL. A request that waits in an effect
 * has that effect as its `ud`. */
static struct effect *find_shared(const struct request *request, uint64_t link_id)
{
    struct list *link = request->of_session.previous;
    if (link == &request->session->requests) {
        return NULL;
    }
    const struct request *previous = LIST_ENTRY(link, struct request, of_session);
    struct effect *effect = previous->resume == request->resume ? previous->ud : NULL;
    bool fits = effect != NULL && request->number <= effect->revision &&
                effect->raftd_link_id == link_id &&
                effect->began_ms == loop_now_ms(request->frontd->loop);
    return fits ? effect : NULL;
}

/* This frontd has the change, or has waited too long for it. */
static void begin(struct request *request, bool is_revocation)
{
    struct frontd *frontd = request->frontd;
    if (request->session == NULL) {
        return; /* the logds announce their revision anyway */
    }
    uint64_t link_id = raftd_link_id(frontd);
    if (link_id != 0 && link_id == frontd->confirmed_link_id && request->number != 0 &&
        request->number == frontd->confirmed_revision) { /* the request has changed nothing */
        session_answer(request, request->answer, buf_span(&request->meta));
        return;
    }
    struct effect *self = request->ud = find_shared(request, link_id);
    if (self != NULL) {
        list_push_back(&self->followers, &request->of_queue);
        audit_early(self, request);
        request_hold(request);
        return;
    }
    self = request->ud = MEM_NEW(struct effect);
    self->request = request;
    list_init(&self->followers);
    self->revision = max_u64(request->number, catalog_revision(frontd->catalog));
    self->began_ms = loop_now_ms(frontd->loop);
    self->raftd_link_id = link_id;
    self->is_revocation = is_revocation;
    self->is_connecting = true;
    self->connect_until_ms = to_raftd_nodes_ms(frontd->raftd) + EFFECT_CONNECT_MS;
    wheel_timer_init(&self->timer, on_timer, self);
    WALK_EACH (struct upstream, logd, to_logd_next, frontd->logd) {
        uint32_t number = upstream_node(logd);
        if (number == 0 || bus_next_node(frontd->bus, number - 1) == number) {
            self->nodes = mem_resize(self->nodes, self->count + 1, sizeof(struct node));
            self->nodes[self->count++] = (struct node){
                .effect = self,
                .number = number != 0 ? number : (uint32_t) frontd->node,
                .logd = logd,
            };
        }
    }
    audit_early(self, request);
    if (ask_leader(self) || step(self)) {
        request_hold(request);
        return;
    }
    answer_client(self, request);
    effect_free(self, frontd);
}

static void begin_change(struct request *request)
{
    begin(request, false);
}

static void begin_revocation(struct request *request)
{
    begin(request, true);
}

static void await_change(struct request *request, enum bus_outcome outcome,
                         const struct bus_message *reply, void (*then)(struct request *request))
{
    if (request->session == NULL || outcome != BUS_OK || reply->status != 0) {
        session_pass_answer(request, outcome, reply);
        return;
    }
    buf_set(&request->meta, reply->meta);
    request->resume = then;
    request->ud = NULL;
    to_raftd_when(request->frontd->raftd, request,
                  answer_find_number(request->answer, reply->meta, "revision"));
}

void effect_answer(struct request *request, enum bus_outcome outcome,
                   const struct bus_message *reply)
{
    await_change(request, outcome, reply, begin_change);
}

void effect_answer_revocation(struct request *request, enum bus_outcome outcome,
                              const struct bus_message *reply)
{
    await_change(request, outcome, reply, begin_revocation);
}
