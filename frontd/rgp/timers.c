/* timers: see the header. Setting and cancelling are publishes to the stream's table. Owns one
 * struct sequel for each answer that waits for a further question to a table. Must never hide that
 * a cancelled timer may still have a run on its way. */
#include "frontd/rgp/timers.h"

#include "common/base/err.h"
#include "common/base/key_filter.h"
#include "common/base/mem.h"
#include "common/wire/batch.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/fields.h"
#include "common/wire/packed_summary.h"
#include "common/wire/pb.h"

#include "frontd/catalog/timer_tables.h"
#include "frontd/rgp/handle.h"
#include "frontd/rgp/namesakes.h"
#include "frontd/session/auth.h"
#include "frontd/session/named_rules.h"
#include "frontd/stream/to_logd.h"
#include "common/base/invariant.h"

#define OP(name)  RAILGUN__TIMERS__OP__##name
#define BUS(name) RAILGUN__BUS_TYPE__BUS_##name

enum { SET_RECORDS_MAX = 1000, SEQUEL_MS = 2000, POLL_MS = 20 };

/* --- answers that wait for a further question --- */

struct sequel {
    struct request *asker;    /* held. `keep` has the answer as it is so far */
    struct request *question; /* NULL: none is open */
    uint64_t table;           /* its log group */
    uint16_t type;
    struct buf meta;
    /* Improves the answer with a reply. Returns false to ask again. */
    bool (*take)(struct sequel *self, struct span reply);
    uint64_t round; /* for a cancel: the one that is awaited; 0: not known yet */
    struct wheel_timer pause;
    struct wheel_timer deadline;
};

static void sequel_end(struct sequel *self)
{
    struct request *asker = self->asker;
    struct frontd *frontd = asker->frontd;
    if (self->question != NULL) {
        self->question->ud = NULL;
    }
    if (asker->session != NULL) {
        session_answer(asker, asker->answer, buf_span(&asker->keep));
    }
    wheel_cancel(loop_wheel(frontd->loop), &self->pause);
    wheel_cancel(loop_wheel(frontd->loop), &self->deadline);
    frontd_request_end(frontd, asker);
    buf_release(&self->meta);
    mem_free(self);
}

static void sequel_give_up(struct wheel_timer *timer, void *ud)
{
    (void) timer;
    sequel_end(ud);
}

static void sequel_ask_done(struct request *question, enum bus_outcome outcome,
                            const struct bus_message *reply)
{
    struct sequel *self = question->ud;
    if (self == NULL) {
        return;
    }
    self->question = NULL;
    if (outcome != BUS_OK || reply->status != 0 || self->take(self, reply->meta) ||
        question->frontd->is_draining) {
        sequel_end(self);
    } else {
        loop_timer_start(question->frontd->loop, &self->pause, POLL_MS);
    }
}

static void sequel_ask(struct wheel_timer *timer, void *ud)
{
    (void) timer;
    struct sequel *self = ud;
    struct frontd *frontd = self->asker->frontd;
    const struct catalog_stream *table = catalog_find_log_group(frontd->catalog, self->table);
    if (table == NULL || self->asker->session == NULL) {
        sequel_end(self);
        return;
    }
    self->question = frontd_request_new(frontd, sequel_ask_done);
    self->question->ud = self;
    to_logd_ask(frontd->logd, self->question, self->type, table, buf_span(&self->meta), 0);
}

/* Takes the `meta` of `plan`. */
static void sequel_begin(const struct sequel *plan)
{
    struct sequel *self = mem_copy(plan, sizeof(*plan));
    struct loop *loop = self->asker->frontd->loop;
    request_hold(self->asker);
    wheel_timer_init(&self->pause, sequel_ask, self);
    wheel_timer_init(&self->deadline, sequel_give_up, self);
    loop_timer_start(loop, &self->pause, 0);
    loop_timer_start(loop, &self->deadline, SEQUEL_MS);
}

/* --- Describe --- */

/* Keep a DescribeOk with this StreamInfo and TimersState. */
static void keep_description(struct request *request, struct span info, struct span state)
{
    LOCAL_BUF(whole);
    pb_append_without(&whole, info, STREAM_INFO__TIMERS);
    pb_append_bytes(&whole, STREAM_INFO__TIMERS, state);
    buf_reset(&request->keep);
    pb_append_bytes(&request->keep, DESCRIBE_OK__STREAM, buf_span(&whole));
}

static bool take_state(struct sequel *self, struct span reply)
{
    keep_description(self->asker, describe_ok_view(buf_span(&self->asker->keep)).stream,
                     stream_info_view(reply).timers);
    return true;
}

bool timers_describe(struct request *request, struct span info)
{
    const struct frontd *frontd = request->frontd;
    if (frontd->ports != NULL || frontd->is_draining) { /* gateways do not show the state */
        return false;
    }
    const struct catalog_stream *stream =
        catalog_find_log_group(frontd->catalog, stream_info_view(info).log_group);
    const struct catalog_stream *table =
        stream != NULL ? timer_tables_find(frontd->catalog, stream) : NULL;
    if (table == NULL) {
        return false;
    }
    LOCAL_BUF(unknown);
    VIEW_WRITE(&unknown, timers_state, .held = span_of("their table does not answer"));
    keep_description(request, info, buf_span(&unknown));
    request->answer = FRAME__DESCRIBE_OK;
    sequel_begin(&(struct sequel){.asker = request,
                                  .table = table->log_group,
                                  .type = BUS(LOG_STREAM_INFO),
                                  .take = take_state});
    return true;
}

/* --- setting and cancelling --- */

/* Only one round is on its way at a time, so any other number says that it has arrived. */
static bool take_round(struct sequel *self, struct span reply)
{
    uint64_t round = source_state_view(read_state_ok_view(reply).state).round;
    self->round = self->round != 0 ? self->round : round;
    if (round != 0 && round == self->round) {
        return false;
    }
    LOCAL_BUF(info);
    struct buf *answer = &self->asker->keep;
    pb_append_without(&info, view_last_bytes(timers_ok_view(buf_span(answer)).timers),
                      TIMER_INFO__RUN_ON_ITS_WAY);
    buf_reset(answer);
    pb_append_bytes(answer, TIMERS_OK__TIMERS, buf_span(&info));
    return true;
}

/* `number` is the table's log group. */
static void publish_done(struct request *request, enum bus_outcome outcome,
                         const struct bus_message *reply)
{
    if (outcome != BUS_OK || reply->status != 0) {
        session_pass_answer(request, outcome, reply);
        return;
    }
    struct view_list infos = publish_ok_view(reply->meta).timers;
    LOCAL_BUF(answer);
    VIEW_WRITE(&answer, timers_ok, .timers = infos);
    if (namesakes_remove(request, reply->meta, buf_span(&answer)) || request->session == NULL) {
        return;
    }
    buf_set(&request->keep, buf_span(&answer));
    if (infos.count != 1 || !timer_info_view(view_last_bytes(infos)).run_on_its_way ||
        request->frontd->is_draining) {
        session_answer(request, request->answer, buf_span(&request->keep));
        return;
    }
    struct sequel plan = {.asker = request,
                          .table = request->number,
                          .type = BUS(LOG_READ_STATE),
                          .take = take_round};
    VIEW_WRITE(&plan.meta, read_state, .has_known = true, .head_only = true, .takes_jobs = true);
    sequel_begin(&plan);
}

/* Borrows the batch. */
static int publish(struct session *self, const struct frame_view *view,
                   const struct catalog_stream *table, const struct slice *batch,
                   struct span expect)
{
    struct frontd *frontd = self->frontd;
    struct request *request = NULL;
    int result = publish_admit_records(self, view, table, batch->bytes, false);
    if (result != 0) {
        return result;
    }
    result = to_logd_admit(self, view, table, SHARE_PUBLISHES, ERR_NO_QUORUM);
    if (result != 0) {
        return result;
    }
    result = session_query(self, view, publish_done, &request);
    if (result != 0) {
        return result;
    }
    const struct publish_view how = {
        .atomic = true, .has_expect = expect.size != 0, .expect = expect};
    request->answer = FRAME__TIMERS_OK;
    request->number = table->log_group;
    ++*frontd->counters.publishes;
    *frontd->counters.publish_bytes += batch->bytes.size;
    if (!how.has_expect) { /* whole_timers sends a cancel to each partition */
        namesakes_note(request, table, batch->bytes);
    }
    to_logd_publish(frontd->logd, request, table, &how, batch);
    return 0;
}

static int cancel(struct session *self, const struct frame_view *view,
                  const struct catalog_stream *table, const struct timers_view *ask)
{
    LOCAL_BUF(tombstone);
    LOCAL_BUF(expect);
    VIEW_WRITE(&tombstone, record_batch,
               WITH_MESSAGE(records, record, .id = ask->id, .key = ask->name, .is_null = true));
    VIEW_WRITE(&expect, expect, .cancels_timer = true);
    struct payload *owner = payload_copy(buf_span(&tombstone));
    if (owner == NULL) {
        return frame_refuse(self, view, ERR_OVERLOADED, NULL);
    }
    struct slice batch = {owner, payload_span(owner)};
    int result = publish(self, view, table, &batch, buf_span(&expect));
    slice_release(&batch);
    return result;
}

/* --- the request --- */

bool timers_only_asks(uint32_t op)
{
    return op == OP(GET) || op == OP(LIST);
}

static const char *batch_problem(struct span batch)
{
    struct batch_record record;
    size_t count = 0;
    while (count < SET_RECORDS_MAX && batch_next(&batch, &record) == 1) {
        if (!record.has_timer || record.is_null) {
            return "batch: each record needs `timer`, and none may be a tombstone";
        }
        count++;
    }
    return count == 0 || batch.size != 0 ? "batch: must have 1 to 1,000 valid records" : NULL;
}

static const char *request_problem(const struct timers_view *ask)
{
    if (ask->name.size > KEY_READ_SIZE_MAX || ask->after.size > KEY_READ_SIZE_MAX) {
        return "name or after is too long";
    }
    switch (ask->op) {
    case OP(SET):
        return batch_problem(ask->batch);
    case OP(CANCEL):
    case OP(GET):
        return ask->name.size == 0 ? "name: missing" : NULL;
    case OP(LIST):
        return ask->by_due && ask->after.size != 0 ? "by_due: not with after" : NULL;
    default:
        return "op: must be set, cancel, get or list";
    }
}

/* Returns like session_find_stream. */
static int find_table(struct session *self, const struct frame_view *view, struct span name,
                      const struct catalog_stream **ret_table)
{
    const struct frontd *frontd = self->frontd;
    const struct catalog_stream *stream = NULL;
    int result = session_find_stream(self, view, name, span_of(""), ERR_NOT_FOUND, &stream);
    if (result != 0) {
        return result;
    }
    const struct catalog_stream *table = timer_tables_find(frontd->catalog, stream);
    if (table != NULL) {
        return session_find_stream(self, view, table->name, span_of(""), ERR_NOT_FOUND, ret_table);
    }
    result = frame_await_leader(self, view); /* timers may have been turned on at another node */
    if (result != 0) {
        return result;
    }
    LOCAL_BUF(why);
    return frame_refuse(self, view,
                        stream_spec_view(stream->spec).timers ? ERR_READ_ONLY : ERR_BAD_CONFIG,
                        timer_tables_explain(stream, &why));
}

int handle_timers(struct session *self, const struct frame_view *view, struct payload *owner)
{
    static const struct pass show = {BUS(LOG_TIMERS), .answer = FRAME__TIMERS_OK};
    const struct catalog_stream *table = NULL;
    struct timers_view ask;
    if (timers_view_check(view->body, &ask) != 0 || batch_is_packed(ask.batch)) {
        return ERR_PROTOCOL;
    }
    const char *problem = request_problem(&ask);
    if (problem != NULL) {
        return frame_refuse(self, view, ERR_BAD_REQUEST, problem);
    }
    if (ask.batch.size + ask.id.size > self->frontd->settings->batch_bytes_max &&
        !self->outlet->checks_limits) {
        return frame_refuse(self, view, ERR_TOO_LARGE, "batch");
    }
    int result = find_table(self, view, ask.stream, &table);
    if (result != 0) {
        return result;
    }
    INVARIANT(table != NULL);
    bool asks = timers_only_asks(ask.op);
    struct rules_wish wish = {asks ? ACCESS_SUB : ACCESS_PUB, RULES_STREAM, table->name, {0}};
    /* Nobody may write to the relay of AMQP. But who may purge it may also cancel one message. */
    if (ask.op == OP(CANCEL) && named_rules_is_relay(named_rules_of(self), table->name)) {
        wish.verb = ACCESS_MANAGE;
    }
    if (!session_is_marked(self, view->corr, SESSION_CORR_OWN) &&
        auth_require(self, view, &wish) != 0) {
        return FRAME_ANSWERED; /* a rule denies only the table */
    }
    if (asks) {
        LOCAL_BUF(meta);
        VIEW_WRITE(&meta, timers, .stream = ask.stream, .op = ask.op, .name = ask.name,
                   .after = ask.after, .limit = ask.limit, .by_due = ask.by_due);
        return pass_to_leader(self, view, &show, table, buf_span(&meta));
    }
    return ask.op == OP(SET)
               ? publish(self, view, table, &(struct slice){owner, ask.batch}, span_of(""))
               : cancel(self, view, table, &ask);
}
