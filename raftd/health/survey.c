/* survey: see the header. Owns the rounds and those who wait for them. Rounds may overlap, so that
 * a hung daemon delays each request only once. The result of a round never replaces that of a round
 * that began later. */
#include "raftd/health/survey.h"

#include "common/base/clock.h"
#include "common/base/search.h"
#include "common/base/str.h"
#include "common/run/log.h"
#include "common/run/turns.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/machines.h"
#include "raftd/base/level.h"
#include "raftd/base/to_leader.h"
#include "raftd/health/erasures.h"
#include "raftd/health/health.h"
#include "raftd/health/readiness.h"
#include "raftd/cluster/authorities.h"
#include "raftd/cluster/membership.h"
#include "raftd/cluster/quorum.h"
#include "raftd/base/raftd.h"

enum {
    EVERY_MS = 1000,
    EVERY_MS_MAX = 5000,
    STREAMS_PER_MS = 2, /* each stream makes the pause between two rounds longer */
    MS_PER_NODE = 100,  /* so does each node of a large cluster */
    SOON_MS = 100,
    ROUNDS_MAX = 8,
};

struct survey {
    struct raftd *raftd;
    struct daemon_context *context;
    struct loop *loop;
    struct bus *bus;
    struct wheel_timer next;   /* when the next round is due */
    struct wheel_timer settle; /* ends rounds, and begins one for those who wait */
    struct wheel_timer change; /* a session has ended */
    struct list rounds;
    unsigned round_count;
    struct list waiters; /* in the order of their rounds */
    uint64_t begun;      /* number of the newest round */
    uint64_t taken;      /* number of the round that `reports` are from */
    uint64_t taken_ms;
    struct reports *reports; /* NULL: none yet */
    struct health_memory memory;
    struct buf verdict;
    uint64_t told_until_ms; /* until then, the leader's verdict is valid */
    struct readiness *readiness;
};

struct round {
    struct list link;
    struct survey *survey;
    uint64_t number;
    struct reports *reports;
    struct question *questions; /* one for each report */
    size_t open;
};

struct question {
    struct round *round;
    struct report *report;
};

struct waiter {
    struct list link;
    uint64_t round; /* this round or a later one */
    survey_fn *done;
    void *ud;
};

static bool is_ok(struct span verdict)
{
    return span_is(health_view(verdict_view(verdict).health).state, "ok");
}

static bool is_large(const struct survey *self)
{
    const struct catalog *catalog = raftd_catalog(self->raftd);
    const struct cluster_table *table = catalog_nodes(catalog);
    return table != NULL && cluster_is_large(catalog_mode(catalog), table->node_count);
}

static uint64_t pause_ms(const struct survey *self)
{
    uint64_t ms = catalog_stream_count(raftd_catalog(self->raftd)) / STREAMS_PER_MS;
    ms += is_large(self) ? MS_PER_NODE * catalog_nodes(raftd_catalog(self->raftd))->node_count : 0;
    return ms < EVERY_MS ? EVERY_MS : ms > EVERY_MS_MAX ? EVERY_MS_MAX : ms;
}

/* --- the verdict --- */

static void log_change(struct span before, struct span after)
{
    struct health_view health = health_view(verdict_view(after).health);
    struct span first = {0};
    if (span_equal(health.state, health_view(verdict_view(before).health).state)) {
        return;
    }
    (void) view_next_bytes(&health.reasons, &first); /* a healthy cluster has none */
    log_info("the state of the cluster has changed", "state=\"%s\" reason=\"%s\"",
             STR_ESCAPE(32, health.state), STR_ESCAPE(512, health_reason_view(first).text));
}

static void take_verdict(struct survey *self, struct span verdict, bool is_removed)
{
    log_change(buf_span(&self->verdict), verdict);
    buf_set(&self->verdict, verdict);
    readiness_update(self->readiness, verdict, is_removed);
}

static uint32_t refused_by(const struct survey *self)
{
    for (size_t i = 0; i < self->reports->count; i++) {
        if (membership_is_refused_by(raftd_membership(self->raftd), self->reports->nodes[i].node)) {
            return self->reports->nodes[i].node;
        }
    }
    return 0;
}

/* If all nodes have finished further erasures, store that in the catalogue. */
static void propose_erased(const struct survey *self)
{
    const struct catalog *catalog = raftd_catalog(self->raftd);
    Railgun__CatalogModeChange change = {MESSAGE(catalog_mode_change),
                                         WITH(erased, erasures_finished(catalog, self->reports))};
    if (change.erased > catalog_mode(catalog)->erasures.done && !raftd_hands_over(self->raftd)) {
        /* if this fails, the next round tries again */
        (void) raftd_propose_own(self->raftd, RAFTD_COMMAND(.mode = &change));
    }
}

static void decide(struct survey *self)
{
    struct reports *reports = self->reports;
    const struct replica *replica = raftd_replica(self->raftd);
    const struct health_input input = {.catalog = raftd_catalog(self->raftd),
                                       .reports = reports,
                                       .now_ms = loop_now_ms(self->loop),
                                       .now_us = clock_real_us(),
                                       .refused_by = refused_by(self),
                                       .authority_days =
                                           authorities_age_days(raftd_authorities(self->raftd))};
    bool leads = raftd_leads(self->raftd);
    LOCAL_BUF(verdict);
    reports->leader = leads ? reports->own : raftd_leader_node(self->raftd);
    replica_voters_read(replica, &reports->voters);
    reports->voters.caught_up |= leads ? 0 : UINT32_MAX;
    reports_seal(reports);
    if (input.now_ms > self->taken_ms + EVERY_MS_MAX + 2 * (uint64_t) SURVEY_ROUND_MS_MAX) {
        health_memory_release(&self->memory); /* leaders may have come and gone meanwhile */
    }
    self->taken_ms = input.now_ms;
    health_decide(&input, &self->memory, &verdict);
    pb_append_varint(&verdict, VERDICT__VALID_MS, pause_ms(self) + SURVEY_ROUND_MS_MAX);
    if (leads) {
        leader_tell(raftd_leader(self->raftd), RAILGUN__BUS_TYPE__BUS_HEALTH_VERDICT,
                    buf_span(&verdict));
        propose_erased(self);
    }
    take_verdict(self, buf_span(&verdict), health_is_removed(&input));
}

/* --- a round --- */

static void question_end(const struct question *self)
{
    struct survey *survey = self->round->survey;
    if (--self->round->open == 0) {
        loop_timer_start(survey->loop, &survey->settle, 0);
    }
}

static void on_report(void *ud, struct span message)
{
    const struct question *self = ud;
    self->report->is_up = true;
    buf_append(&self->report->message, message);
    question_end(self);
}

static void on_answer(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    if (outcome == BUS_OK && reply->status == 0) {
        on_report(ud, reply->meta);
    } else {
        question_end(ud);
    }
}

static void question_ask(struct question *self, struct span ask)
{
    struct survey *survey = self->round->survey;
    struct bus_outgoing out = {.type = RAILGUN__BUS_TYPE__BUS_HEALTH_NODE, .meta = ask};
    struct bus_link *link = leader_link_to(survey->bus, self->report->node);
    bool is_own = self->report->node == raftd_node(survey->raftd);
    struct span version = span_of(is_own         ? RAILGUN_VERSION
                                  : link != NULL ? bus_link_version(link)
                                                 : "");
    if (!pb_is_text(version) ||
        str_copy(self->report->version, REPORT_VERSION_SIZE, version) != 0) {
        self->report->version[0] = '\0';
    }
    self->report->has_session = link != NULL;
    if (is_own) {
        reporter_collect(survey->raftd, survey->context, ask, on_report, self);
    } else if ((self->round->reports->has_only_voters &&
                !raftd_votes(survey->raftd, self->report->node)) ||
               bus_request(link, &out, SURVEY_ROUND_MS_MAX, on_answer, self, NULL) != 0) {
        question_end(self);
    }
}

static struct reports *reports_for(const struct survey *self)
{
    const struct cluster_table *table = catalog_nodes(raftd_catalog(self->raftd));
    size_t count = table != NULL ? table->node_count : 0;
    struct reports *reports = reports_new(count != 0 ? count : 1);
    uint16_t machines[CLUSTER_NODES_MAX];
    reports->siblings = reports->count - cluster_machines(table, machines);
    reports->own = raftd_node(self->raftd);
    reports->nodes[0].node = reports->own;
    reports->is_large = cluster_is_large(catalog_mode(raftd_catalog(self->raftd)), count);
    for (size_t i = 0; i < count; i++) {
        reports->nodes[i].index = i;
        reports->nodes[i].machine = machines[i];
        reports->nodes[i].node = table->nodes[i].node;
        reports->nodes[i].is_drained = table->nodes[i].drained != 0;
    }
    SORT_BY(reports->nodes, reports->count, node);
    return reports;
}

static void round_begin(struct survey *self)
{
    struct round *round = MEM_NEW(struct round);
    LOCAL_BUF(ask);
    round->survey = self;
    round->number = ++self->begun;
    round->reports = reports_for(self);
    /* If all nodes asked each other, an overload that has cost the leader would never end. */
    round->reports->has_only_voters =
        is_large(self) && !raftd_leads(self->raftd) && list_is_empty(&self->waiters);
    round->open = round->reports->count;
    round->questions = MEM_NEW_ARRAY(round->open, struct question);
    list_push_back(&self->rounds, &round->link);
    self->round_count++;
    for (size_t i = 0; i < round->reports->count; i++) {
        uint32_t node = round->reports->nodes[i].node;
        const struct report *last =
            self->reports != NULL ? reports_find(self->reports, node) : NULL;
        if (last == NULL || last->logd != REPORT_LOGD_REPORTS ||
            (node != raftd_node(self->raftd) && leader_link_to(self->bus, node) == NULL)) {
            pb_append_varint(&ask, REPORT_ASK__SILENT, node);
        }
    }
    for (size_t i = 0; i < round->reports->count; i++) {
        round->questions[i] = (struct question){round, &round->reports->nodes[i]};
        question_ask(&round->questions[i], buf_span(&ask));
    }
}

static void round_free(struct round *self)
{
    self->survey->round_count--;
    list_remove(&self->link);
    reports_destroy(&self->reports);
    mem_free(self->questions);
    mem_free(self);
}

/* Were the same nodes asked, and are the same ones drained, as the catalogue says now? */
static bool has_current_nodes(const struct survey *self, const struct reports *reports)
{
    struct reports *now = reports_for(self);
    bool is_same = now->count == reports->count;
    for (size_t i = 0; is_same && i < now->count; i++) {
        is_same = now->nodes[i].node == reports->nodes[i].node &&
                  now->nodes[i].is_drained == reports->nodes[i].is_drained;
    }
    reports_destroy(&now);
    return is_same;
}

static void round_end(struct round *round)
{
    struct survey *self = round->survey;
    if (round->number > self->taken && has_current_nodes(self, round->reports)) {
        reports_destroy(&self->reports);
        self->reports = round->reports;
        round->reports = NULL;
        self->taken = round->number;
        decide(self);
    }
    round_free(round);
}

/* --- time --- */

static void waiters_call(struct survey *self, uint64_t round, const struct reports *reports)
{
    while (!list_is_empty(&self->waiters)) {
        struct waiter *waiter = LIST_ENTRY(self->waiters.next, struct waiter, link);
        if (waiter->round > round) {
            break;
        }
        list_remove(&waiter->link);
        waiter->done(waiter->ud, reports);
        mem_free(waiter);
    }
}

static void on_settle(struct wheel_timer *timer, void *ud)
{
    TURN_JOB("judging the cluster's health");
    struct survey *self = ud;
    (void) timer;
    LIST_EACH (struct round, round, &self->rounds, link) {
        if (round->open == 0) {
            round_end(round);
        }
    }
    waiters_call(self, self->taken, self->reports);
    if (!list_is_empty(&self->waiters) && self->round_count < ROUNDS_MAX &&
        (self->round_count == 0 ||
         LIST_ENTRY(self->waiters.previous, struct waiter, link)->round > self->begun)) {
        round_begin(self);
    }
}

static bool is_told(const struct survey *self)
{
    return !raftd_leads(self->raftd) && leader_link(raftd_leader(self->raftd)) != NULL &&
           loop_now_ms(self->loop) < self->told_until_ms;
}

static void on_next(struct wheel_timer *timer, void *ud)
{
    struct survey *self = ud;
    bool begins = !is_told(self) && self->round_count < (is_large(self) ? 1 : ROUNDS_MAX / 2) &&
                  quorum_reaches_out(raftd_quorum(self->raftd)) &&
                  catalog_revision(raftd_catalog(self->raftd)) != 0;
    if (begins) {
        round_begin(self);
    }
    loop_timer_start(self->loop, timer,
                     begins && (is_large(self) || is_ok(buf_span(&self->verdict))) ? pause_ms(self)
                                                                                   : EVERY_MS);
}

void survey_ask(struct survey *self, survey_fn *done, void *ud)
{
    struct waiter *waiter = MEM_NEW(struct waiter);
    *waiter = (struct waiter){.round = self->begun + 1, .done = done, .ud = ud};
    list_push_back(&self->waiters, &waiter->link);
    loop_timer_start(self->loop, &self->settle, 0);
}

void survey_look(struct survey *self)
{
    struct bus_outgoing out = {.type = RAILGUN__BUS_TYPE__BUS_HEALTH_CHANGED};
    if (self == NULL) {
        return;
    }
    if (is_told(self)) {
        /* if this fails, the leader's next round shows the change */
        (void) bus_event(leader_link(raftd_leader(self->raftd)), &out);
    } else if (!is_large(self) && self->next.due_ms > loop_now_ms(self->loop) + SOON_MS) {
        /* in a large cluster, some session begins or ends all the time */
        loop_timer_start(self->loop, &self->next, SOON_MS);
    }
}

static void on_change(struct wheel_timer *timer, void *ud)
{
    (void) timer;
    survey_look(ud);
}

/* --- the bus --- */

struct asker {
    struct bus *bus;
    uint64_t ticket;
};

static void answer_asker(void *ud, struct span report)
{
    struct asker *asker = ud;
    bus_answer(asker->bus, asker->ticket, RAILGUN__BUS_TYPE__BUS_HEALTH_NODE, report);
    mem_free(asker);
}

void survey_on_up(struct survey *self, struct bus_link *link)
{
    if (self != NULL && bus_link_node(link) == 0) {
        readiness_tell(self->readiness, link);
    }
    survey_look(self);
}

void survey_on_down(struct survey *self)
{
    if (self != NULL) { /* send nothing now: the bus may be closing */
        loop_timer_start(self->loop, &self->change, 0);
    }
}

bool survey_on_message(struct survey *self, struct bus_link *link,
                       const struct bus_message *message)
{
    if (self == NULL || bus_link_node(link) == 0) {
        return false;
    }
    if (message->type == RAILGUN__BUS_TYPE__BUS_HEALTH_NODE && message->is_request) {
        struct asker asker = {self->bus, message->ticket};
        reporter_collect(self->raftd, self->context, message->meta, answer_asker,
                         mem_copy(&asker, sizeof(asker)));
    } else if (message->type == RAILGUN__BUS_TYPE__BUS_HEALTH_VERDICT && !message->is_request) {
        if (raftd_leader_node(self->raftd) == bus_link_node(link) &&
            !level_is_old(raftd_catalog(self->raftd))) {
            self->told_until_ms = loop_now_ms(self->loop) + verdict_view(message->meta).valid_ms;
            take_verdict(self, message->meta, false);
        }
    } else if (message->type == RAILGUN__BUS_TYPE__BUS_HEALTH_CHANGED && !message->is_request) {
        survey_look(raftd_leads(self->raftd) ? self : NULL);
    } else {
        return false;
    }
    return true;
}

/* --- results --- */

const struct reports *survey_reports(const struct survey *self)
{
    return self->reports;
}

struct span survey_verdict(const struct survey *self)
{
    return buf_span(&self->verdict);
}

bool survey_can_take_replicas(const struct survey *self, uint32_t node)
{
    const struct report *report = self->reports != NULL ? reports_find(self->reports, node) : NULL;
    bool is_current =
        loop_now_ms(self->loop) <= self->taken_ms + EVERY_MS_MAX + SURVEY_ROUND_MS_MAX;
    return (node == raftd_node(self->raftd) || leader_link_to(self->bus, node) != NULL) &&
           (report == NULL || !is_current || reports_can_take_replicas(self->reports, node));
}

/* --- life --- */

static void on_end(void *ud)
{
    struct survey *self = ud;
    waiters_call(self, UINT64_MAX, NULL);
    LIST_EACH (struct round, round, &self->rounds, link) {
        round_free(round);
    }
    reports_destroy(&self->reports);
    health_memory_release(&self->memory);
    buf_release(&self->verdict);
}

struct survey *survey_new(struct owner *owner, struct raftd *raftd, struct daemon_context *context)
{
    struct survey *self = OWNER_NEW(owner, struct survey);
    owner_on_end(owner, on_end, self);
    self->raftd = raftd;
    self->context = context;
    self->loop = daemon_loop(context);
    self->bus = daemon_bus(context);
    self->readiness = readiness_new(owner, raftd, context);
    list_init(&self->rounds);
    list_init(&self->waiters);
    owner_timer(owner, &self->next, on_next, self);
    owner_timer(owner, &self->change, on_change, self);
    owner_timer(owner, &self->settle, on_settle, self);
    loop_timer_start(self->loop, &self->next, SOON_MS);
    (void) bus_connect(self->bus, "routerd-0"); /* so that the first round has a session */
    (void) bus_connect(self->bus, "pushd-0");
    return self;
}
