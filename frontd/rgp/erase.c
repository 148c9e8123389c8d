/* erase: the frames Erase and Erasures. An errand removes the chosen timers, waits for their runs,
 * removes the records with their dead letters, and asks raftd to begin the erasure. A request works
 * for about a second; its `resume` says where the next request goes on. Must never pass a key or a
 * filter to raftd or to a log. */
#include "frontd/rgp/handle.h"

#include "common/base/causes.h"
#include "common/base/mem.h"
#include "common/base/str.h"
#include "common/wire/batch.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/catalog.view.h"
#include "common/wire/fields.h"

#include "frontd/catalog/timer_tables.h"
#include "frontd/catalog/to_raftd.h"
#include "frontd/rgp/dead_copies.h"
#include "frontd/rgp/erase_choice.h"
#include "frontd/session/audit.h"

#define BODY(name) RAILGUN__FRAME__BODY_##name
#define BUS(name)  RAILGUN__BUS_TYPE__BUS_##name

enum { WORK_MS = 1000, RUNS_WAIT_MS = 2000, RUNS_POLL_MS = 20, TIMERS_AT_ONCE = 4000 };

enum stage { STAGE_TIMERS, STAGE_RUNS, STAGE_RECORDS, STAGE_CATALOG };

/* The fields of `resume`. */
enum {
    RESUME_STREAM_ID = 1,
    RESUME_STAGE,
    RESUME_AT,
    RESUME_OUTPUTS_WAIT,
    RESUME_REMOVE,
    RESUME_GROUP,
    RESUME_COPIES_AT,
};

struct erasing {
    struct removal removal;      /* begins with the errand */
    struct erase_choice *choice; /* NULL: the stream is deleted for good */
    struct buf table;            /* the name of the stream's table of timers; empty: it has none */
    bool hurries;
    uint64_t removed; /* by this request */
    enum stage stage;
    uint64_t at;       /* the next offset in the table, or the next Remove of the choice */
    bool outputs_wait; /* runs or outputs may arrive after the removal */
    uint64_t round;    /* of runs that is awaited; 0: not known yet */
    uint64_t runs_until_ms;
};

static errand_step_fn go_on;

static struct erasing *erasing_of(struct errand *errand)
{
    return (struct erasing *) errand;
}

static struct span answer_of(const struct errand *errand)
{
    return buf_span(&errand->answers[0].body);
}

static uint64_t now_ms(const struct errand *errand)
{
    return loop_now_ms(errand->session->frontd->loop);
}

/* If the last step has failed, pass its Error to the client and return true. */
static bool has_failed(struct errand *errand)
{
    bool is_error = errand->answer_count != 0 && errand->answers[0].error != 0;
    if (is_error) {
        errand_reply(errand, BODY(ERROR), answer_of(errand));
    }
    return is_error;
}

/* --- answering and resuming --- */

/* Give either `resume` or the erasure's number. */
static void reply(struct erasing *self, struct span resume, uint64_t erasure)
{
    struct errand *errand = &self->removal.errand;
    LOCAL_BUF(body);
    VIEW_WRITE(&body, erase_ok, WITH(removed, self->removed), .resume = resume, .erasure = erasure);
    audit_erased(errand_request(errand), buf_span(&body));
    errand_reply(errand, BODY(ERASE_OK), buf_span(&body));
}

static void reply_with_resume(struct erasing *self)
{
    const struct removal *removal = &self->removal;
    LOCAL_BUF(resume);
    pb_append_bytes(&resume, RESUME_STREAM_ID, uuid_span(&removal->stream_id));
    pb_append_varint(&resume, RESUME_STAGE, self->stage);
    pb_append_varint(&resume, RESUME_AT, self->at);
    pb_append_varint(&resume, RESUME_OUTPUTS_WAIT, self->outputs_wait);
    pb_append_bytes(&resume, RESUME_REMOVE, buf_span(&removal->resume));
    pb_append_bytes(&resume, RESUME_GROUP, buf_span(&removal->group));
    pb_append_varint(&resume, RESUME_COPIES_AT, removal->copies_at);
    reply(self, buf_span(&resume), 0);
}

/* Returns false unless the bytes are from an answer about this stream. */
static bool take_resume(struct erasing *self, struct span resume)
{
    struct pb_field fields[RESUME_COPIES_AT + 1] = {{0}};
    for (uint32_t i = RESUME_STREAM_ID; i <= RESUME_COPIES_AT; i++) {
        bool has_bytes = i == RESUME_STREAM_ID || i == RESUME_REMOVE || i == RESUME_GROUP;
        if (pb_next(&resume, &fields[i]) != 1 || fields[i].number != i ||
            fields[i].type != (has_bytes ? PB_BYTES : PB_VARINT)) {
            return false;
        }
    }
    if (!span_equal(fields[RESUME_STREAM_ID].bytes, uuid_span(&self->removal.stream_id)) ||
        fields[RESUME_STAGE].value > STAGE_CATALOG) {
        return false;
    }
    self->stage = (enum stage) fields[RESUME_STAGE].value;
    self->at = fields[RESUME_AT].value;
    self->outputs_wait = fields[RESUME_OUTPUTS_WAIT].value != 0;
    buf_set(&self->removal.resume, fields[RESUME_REMOVE].bytes);
    buf_set(&self->removal.group, fields[RESUME_GROUP].bytes);
    self->removal.copies_at = fields[RESUME_COPIES_AT].value;
    return true;
}

static void enter(struct erasing *self, enum stage stage)
{
    self->stage = stage;
    self->at = 0;
}

/* --- timers --- */

static void on_timers_removed(struct errand *errand)
{
    if (has_failed(errand)) {
        return;
    }
    if (errand->answer_count != 0) {
        erasing_of(errand)->removed += remove_ok_view(answer_of(errand)).removed;
    }
    go_on(errand);
}

static void on_timers(struct errand *errand)
{
    struct erasing *self = erasing_of(errand);
    if (errand->answers[0].error == ERR_OUT_OF_RANGE && self->at != 0) {
        self->at = 0; /* the timers up to there have fired meanwhile */
        go_on(errand);
        return;
    }
    if (has_failed(errand)) {
        return;
    }
    struct read_ok_view page = read_ok_view(answer_of(errand));
    struct span rest = buf_span(&errand->answers[0].batch);
    uint64_t at = page.base_offset;
    LOCAL_BUF(body);
    for (struct batch_record timer; batch_next(&rest, &timer) == 1; at++) {
        uint64_t skip = 0;
        at += view_next_number(&page.skips, &skip) ? skip : 0;
        if (erase_choice_has(self->choice, timer.key) ||
            erase_choice_has(self->choice, timer_view(timer.timer).key)) {
            VIEW_WRITE(&body, remove, WITH_MESSAGE(ranges, offset_range, .first = at, .last = at));
        }
    }
    if (body.size != 0) {
        VIEW_WRITE(&body, remove, .stream = buf_span(&self->table), .stream_id = page.stream_id);
        errand_ask_as_server(errand, 0, BODY(REMOVE), buf_span(&body));
    }
    self->at = page.next_offset;
    if (page.next_offset >= page.end_offset) {
        enter(self, STAGE_RUNS);
    }
    errand_then(errand, on_timers_removed);
}

static void read_timers(struct erasing *self)
{
    LOCAL_BUF(body);
    VIEW_WRITE(&body, read, .stream = buf_span(&self->table), .max_records = TIMERS_AT_ONCE,
               .takes_skips = true, WITH_MESSAGE(start, start, .offset = self->at));
    errand_ask_as_server(&self->removal.errand, 0, BODY(READ), buf_span(&body));
    errand_then(&self->removal.errand, on_timers);
}

/* Read at the end of a stream: the answer has that end. */
static void ask_end(struct errand *errand, const struct buf *stream, uint32_t wait_ms,
                    errand_step_fn *next)
{
    LOCAL_BUF(body);
    VIEW_WRITE(&body, read, .stream = buf_span(stream), .max_records = 1, .wait_ms = wait_ms,
               .uncommitted = true,
               WITH_MESSAGE(start, start, .at = RAILGUN__START__AT__AT_LATEST));
    errand_ask_as_server(errand, 0, BODY(READ), buf_span(&body));
    errand_then(errand, next);
}

static errand_step_fn ask_round;

/* Only one round of runs is on its way at a time, so any other number says that it has arrived. A
 * full stream may take the round only after the removal, so a late round does not stop that. */
static void on_round(struct errand *errand)
{
    struct erasing *self = erasing_of(errand);
    if (has_failed(errand)) {
        return;
    }
    uint64_t round = source_state_view(read_state_ok_view(answer_of(errand)).state).round;
    if (self->round == 0) {
        self->round = round;
        self->runs_until_ms = now_ms(errand) + RUNS_WAIT_MS;
    }
    bool is_on_its_way = round != 0 && round == self->round;
    if (is_on_its_way && now_ms(errand) < self->runs_until_ms) {
        ask_end(errand, &self->table, RUNS_POLL_MS, ask_round); /* serves as a pause */
        return;
    }
    self->outputs_wait = is_on_its_way;
    enter(self, STAGE_RECORDS);
    go_on(errand);
}

static void ask_round(struct errand *errand)
{
    LOCAL_BUF(body);
    VIEW_WRITE(&body, read_state, .stream = buf_span(&erasing_of(errand)->table), .has_known = true,
               .head_only = true, .takes_jobs = true);
    errand_ask_as_server(errand, 0, BODY(READ_STATE), buf_span(&body));
    errand_then(errand, on_round);
}

/* --- records --- */

static void on_records_removed(struct errand *errand)
{
    struct erasing *self = erasing_of(errand);
    self->removed += self->removal.removed;
    if (self->removal.is_gone || erase_choice_is_all(self->choice)) {
        if (removal_is_complete(&self->removal)) {
            enter(self, STAGE_CATALOG);
        }
    } else if (removal_is_complete(&self->removal)) {
        self->at++;
    }
    go_on(errand);
}

/* With `all`, `at` is the last offset to remove. */
static void on_end_known(struct errand *errand)
{
    struct erasing *self = erasing_of(errand);
    if (has_failed(errand)) {
        return;
    }
    uint64_t end = read_ok_view(answer_of(errand)).end_offset;
    if (end > 1) {
        self->at = end - 1;
    } else {
        enter(self, STAGE_CATALOG);
    }
    go_on(errand);
}

static void remove_records(struct erasing *self)
{
    struct errand *errand = &self->removal.errand;
    LOCAL_BUF(selector);
    if (self->removal.is_gone) {
        removal_run(&self->removal, span_of(""), on_records_removed);
        return;
    }
    if (!erase_choice_is_all(self->choice)) {
        buf_append(&selector, erase_choice_selector(self->choice, self->at));
    } else if (self->at != 0) {
        VIEW_WRITE(&selector, remove,
                   WITH_MESSAGE(ranges, offset_range, .first = 1, .last = self->at));
    } else {
        ask_end(errand, &self->removal.stream, 0, on_end_known);
        return;
    }
    if (selector.size != 0) {
        removal_run(&self->removal, buf_span(&selector), on_records_removed);
    } else {
        enter(self, STAGE_CATALOG);
        errand_then(errand, go_on);
    }
}

/* --- the catalogue --- */

static void on_begun(struct errand *errand)
{
    struct erasing *self = erasing_of(errand);
    int error = errand->answers[0].error;
    self->outputs_wait |=
        error != 0 && cause_is(CAUSE_OUTPUTS_WAIT, error_view(answer_of(errand)).detail);
    if ((error != 0 || self->outputs_wait) && self->removed != 0) {
        reply_with_resume(self); /* an Error has no count, so the next request gets the Error */
    } else if (self->outputs_wait) {
        errand_fail(errand, ERR_TIMEOUT, ERASURE_OUTPUTS_WAIT);
    } else if (error != 0) {
        errand_reply(errand, BODY(ERROR), answer_of(errand));
    } else {
        reply(self, span_of(""), erase_ok_view(answer_of(errand)).erasure);
    }
}

/* In a frame of the server, `all` stands for CatalogErase.by_content. */
static void begin_erasure(struct erasing *self)
{
    LOCAL_BUF(body);
    VIEW_WRITE(&body, erase, .stream = buf_span(&self->removal.stream),
               .stream_id = uuid_span(&self->removal.stream_id), .hurries = self->hurries,
               .all = !self->removal.is_gone && erase_choice_is_by_content(self->choice));
    errand_ask_as_server(&self->removal.errand, 0, BODY(ERASE), buf_span(&body));
    errand_then(&self->removal.errand, on_begun);
}

static void on_raftd_answer(struct request *request, enum bus_outcome outcome,
                            const struct bus_message *reply)
{
    if (outcome == BUS_OK && reply->status == 0) {
        audit_erased(request, reply->meta);
    }
    session_pass_answer(request, outcome, reply);
}

/* Open the request, and send it to raftd. Returns a frame result. */
static int ask_raftd(struct session *session, const struct frame_view *view, uint16_t type,
                     request_done_fn *done, struct span meta, struct span keep)
{
    struct to_raftd *raftd = session->frontd->raftd;
    struct request *request = NULL;
    int result =
        to_raftd_has_room(raftd) ? session_query(session, view, done, &request) : ERR_AGAIN;
    if (result == 0) {
        request->answer = view->field + 1;
        buf_set(&request->keep, keep);
        to_raftd_ask(raftd, request, type, meta);
    }
    return result;
}

/* --- Erase --- */

static void take_step(struct errand *errand)
{
    struct erasing *self = erasing_of(errand);
    if (self->stage < STAGE_RECORDS && self->table.size == 0) {
        enter(self, STAGE_RECORDS);
    }
    switch (self->stage) {
    case STAGE_TIMERS:
        read_timers(self);
        break;
    case STAGE_RUNS:
        ask_round(errand);
        break;
    case STAGE_RECORDS:
        remove_records(self);
        break;
    case STAGE_CATALOG:
        begin_erasure(self);
        break;
    }
}

static void go_on(struct errand *errand)
{
    struct erasing *self = erasing_of(errand);
    if (self->stage != STAGE_CATALOG && now_ms(errand) >= self->removal.until_ms) {
        reply_with_resume(self);
    } else {
        take_step(errand);
    }
}

static void release(struct errand *errand)
{
    struct erasing *self = erasing_of(errand);
    removal_release(errand);
    if (self->choice != NULL) {
        erase_choice_destroy(&self->choice);
    }
    buf_release(&self->table);
}

/* `stream` is NULL if it is deleted for good; the request then has its ID. */
static int begin_errand(struct session *session, const struct frame_view *view,
                        const struct erase_view *ask, const struct catalog_stream *stream)
{
    struct erasing *self = MEM_NEW(struct erasing);
    if (stream != NULL) {
        removal_init(&self->removal, stream->name, stream->id);
        self->choice = erase_choice_new(ask);
        const struct catalog_stream *table = timer_tables_find(session->frontd->catalog, stream);
        if (table != NULL && erase_choice_is_by_content(self->choice)) {
            buf_set(&self->table, table->name);
        }
    } else {
        struct uuid id = {{0}};
        (void) uuid_from_bytes(ask->stream_id, &id); /* the caller has checked its size */
        removal_init(&self->removal, ask->stream, id);
        self->removal.is_gone = true;
    }
    self->removal.is_for_erasure = true;
    self->removal.until_ms = loop_now_ms(session->frontd->loop) + WORK_MS;
    self->hurries = ask->hurries;
    int result = ask->resume.size == 0 || take_resume(self, ask->resume)
                     ? errand_begin(&self->removal.errand, session, view, take_step, release)
                     : frame_refuse(session, view, ERR_BAD_REQUEST,
                                    "resume: not from an answer about this stream");
    if (result != 0) {
        release(&self->removal.errand);
        mem_free(self);
    }
    return result;
}

static int erase_chosen(struct session *session, const struct frame_view *view,
                        const struct erase_view *ask)
{
    const struct catalog_stream *stream = NULL;
    int result =
        session_find_stream(session, view, ask->stream, ask->stream_id, ERR_NOT_FOUND, &stream);
    if (result != 0) {
        return result;
    }
    /* Timers and dead letters may have been turned on at another node. */
    result = frame_await_leader(session, view);
    return result != 0 ? result : begin_errand(session, view, ask, stream);
}

/* After a repair, a stream has two IDs. */
static bool has_id(const struct catalog_stream *stream, struct span id)
{
    return span_equal(id, uuid_span(&stream->id)) ||
           span_equal(id, catalog_stream_view(stream->message).stream_id);
}

/* Does no stream have this ID, not even one that can be undeleted? */
static bool is_gone(const struct catalog *catalog, struct span id)
{
    const struct catalog_stream *stream;
    bool is_found = false;
    for (size_t at = 0; !is_found && (stream = catalog_walk_streams(catalog, &at)) != NULL;) {
        is_found = has_id(stream, id);
    }
    for (size_t at = 0; !is_found && (stream = catalog_next_deleted(catalog, &at)) != NULL;) {
        is_found = has_id(stream, id);
    }
    return !is_found;
}

int handle_erase(struct session *self, const struct frame_view *view, const Railgun__Frame *frame)
{
    (void) frame;
    struct erase_view ask = erase_view(view->body);
    LOCAL_BUF(problem);
    if (erase_choice_problem(&ask, &problem)) {
        return frame_refuse(self, view, ERR_BAD_REQUEST, buf_text(&problem));
    }
    if (!catalog_has_level(self->frontd->catalog, CLUSTER_LEVEL_SEVEN)) {
        int result = frame_await_leader(self, view); /* the level may have been raised just now */
        return result != 0 ? result
                           : frame_refuse(self, view, ERR_UNSUPPORTED, "an erasure " NEEDS_UPGRADE);
    }
    if (erase_choice_is_given(&ask) && !self->is_own_frame) {
        return erase_chosen(self, view, &ask);
    }
    const struct catalog *catalog = self->frontd->catalog;
    if (ask.stream_id.size == sizeof(struct uuid) && !self->is_own_frame) {
        int result = frame_await_leader(self, view); /* the stream may have been deleted just now */
        if (result != 0) {
            return result;
        }
        if (dead_copies_may_be_left(self, ask.stream) && is_gone(catalog, ask.stream_id)) {
            return begin_errand(self, view, &ask, NULL);
        }
    }
    LOCAL_BUF(meta);
    VIEW_WRITE(&meta, catalog_erase, WITH(namespace_, self->namespace_), .by_content = ask.all,
               WITH_MESSAGE(erase, erase, .stream = ask.stream, .stream_id = ask.stream_id,
                            .hurries = ask.hurries));
    return ask_raftd(self, view, BUS(CATALOG_ERASE), on_raftd_answer, buf_span(&meta), span_of(""));
}

/* --- Erasures --- */

/* Returns the name that the client gets for raftd's "namespace/name"; empty: the client has asked
 * about another stream. */
static struct span name_to_show(const struct request *request, struct span key)
{
    struct span name = key;
    bool is_here = span_equal(str_take(&name, '/'), request->session->namespace_);
    if (request->keep.size == 0) {
        return is_here ? name : key;
    }
    return is_here && span_equal(name, buf_span(&request->keep)) ? name : span_of("");
}

/* Does the answer have this node's place without a stream's name already? */
static bool has_unnamed(struct span answer, const struct erasure_rest_view *wanted)
{
    VIEW_EACH (erasure_rest, rest, erasures_ok_view(answer).left) {
        if (rest.stream.size == 0 && rest.node == wanted->node && rest.place == wanted->place) {
            return true;
        }
    }
    return false;
}

/* `keep` has the stream that the client has named. */
static void on_erasures(struct request *request, enum bus_outcome outcome,
                        const struct bus_message *reply)
{
    if (request->session == NULL || outcome != BUS_OK || reply->status != 0) {
        session_pass_answer(request, outcome, reply);
        return;
    }
    LOCAL_BUF(body);
    pb_append_without(&body, reply->meta, ERASURES_OK__LEFT);
    VIEW_EACH (erasure_rest, rest, erasures_ok_view(reply->meta).left) {
        struct span name = name_to_show(request, rest.stream);
        if (name.size != 0 || !has_unnamed(buf_span(&body), &rest)) {
            VIEW_WRITE(&body, erasures_ok,
                       WITH_MESSAGE(left, erasure_rest, .node = rest.node, WITH(place, rest.place),
                                    .stream = name));
        }
    }
    session_answer(request, BODY(ERASURES_OK), buf_span(&body));
}

int handle_erasures(struct session *self, const struct frame_view *view,
                    const Railgun__Frame *frame)
{
    struct span stream = span_of_field(frame->erasures->stream);
    return ask_raftd(self, view, BUS(CATALOG_ERASURES), on_erasures, span_of(""), stream);
}
